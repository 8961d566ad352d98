//! Tests of credentials and TLS.

use anyhow::ensure;
use portolan_testkit::etcd::EtcdCluster;

use super::fixture::{Site, corefile, host, key};
use crate::problems::{await_cleared, await_raised};

#[test]
#[ignore = "needs dig, etcd"]
fn a_wrong_password_is_a_problem_and_no_password_is_shown() -> anyhow::Result<()> {
    let mut etcd = EtcdCluster::start(1)?;
    etcd.put(&key("web"), &host("192.0.2.1"))?;
    etcd.enable_auth("right-horse")?;
    let site = Site::serve(etcd, "credentials root wrong-horse", "")?;
    let problem = await_raised(&site.server, "etcd_unreachable", "Check 'credentials'")?;
    site.expect("web.example.org A", "SERVFAIL", &[])?;
    site.server
        .reload(&corefile(&site.etcd, "credentials root right-horse", ""))?;
    site.await_answer("web.example.org A", "NOERROR", &["A 192.0.2.1"])?;
    await_cleared(&site.server, "etcd_unreachable")?;
    for text in [
        problem.to_string(),
        site.server.output(),
        site.server.metrics()?,
    ] {
        ensure!(!text.contains("horse"), "{text}");
    }
    Ok(())
}

#[test]
#[ignore = "needs dig, etcd"]
fn tls_uses_the_client_certificate_and_the_authority() -> anyhow::Result<()> {
    let etcd = EtcdCluster::start_with_tls()?;
    etcd.put(&key("web"), &host("192.0.2.1"))?;
    let tls = etcd.tls_property();
    let authority = tls.rsplit(' ').next().unwrap_or_default();
    let site = Site::serve(etcd, &format!("tls {authority}"), "")?;
    await_raised(&site.server, "etcd_unreachable", "https://")?;
    site.server.reload(&corefile(&site.etcd, &tls, ""))?;
    site.await_answer("web.example.org A", "NOERROR", &["A 192.0.2.1"])
}
