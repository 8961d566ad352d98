//! Tests of skipped keys, limits, and the output of `status`, `explain` and `records`.

use anyhow::ensure;
use hickory_proto::rr::RecordType;
use portolan_testkit::etcd::EtcdCluster;

use super::fixture::{Site, corefile, host, key};
use crate::problems::{await_cleared, await_raised};
use crate::server::TestServer;

#[test]
#[ignore = "needs dig, etcd"]
fn a_bad_key_is_skipped_and_reported_once() -> anyhow::Result<()> {
    let large = format!(r#"{{"host":"192.0.2.4","x":"{}"}}"#, "x".repeat(64 << 10));
    let site = Site::start(&[
        ("web/good", &host("192.0.2.1")),
        ("web/json", r#"{"host":"192.0.2.2""#),
        ("web/port", r#"{"host":"192.0.2.3","port":70000}"#),
        ("web/large", &large),
        ("web/new\nline", &host("192.0.2.5")),
    ])?;
    let server = &site.server;
    site.expect("web.example.org A", "NOERROR", &["A 192.0.2.1"])?;
    site.expect("port.web.example.org SRV", "NXDOMAIN", &[])?;
    await_raised(server, "etcd_bad_keys", "4 keys")?;
    let reasons = [
        "not valid JSON",
        "port must be a whole number from 0 to 65535",
        "64 KiB",
    ];
    server.await_output("explain web.example.org", &reasons)?;
    server.await_output("status", &["5 keys at revision 6, 4 skipped"])?;
    site.etcd.put(&key("web/json"), r#"{"host":"192.0.2.2""#)?;
    site.etcd.put(&key("web/port"), &host("192.0.2.3"))?;
    site.await_answer(
        "web.example.org A",
        "NOERROR",
        &["A 192.0.2.1", "A 192.0.2.3"],
    )?;
    ensure!(server.metric("portolan_etcd_skipped_keys")? == 3.0);
    ensure!(server.count("skipped a key") == 4, "{}", server.output());
    site.etcd.delete_prefix(&key("web"))?;
    await_cleared(server, "etcd_bad_keys")
}

#[test]
#[ignore = "needs etcd"]
fn status_explain_and_records_name_the_keys() -> anyhow::Result<()> {
    let site = Site::start(&[
        ("web/x1", r#"{"host":"192.0.2.21","targetstrip":1}"#),
        ("db/sub", &host("192.0.2.22")),
    ])?;
    let server = &site.server;
    let lease = site.etcd.grant_lease(600)?;
    site.etcd
        .put_leased(&key("leased"), &host("192.0.2.23"), lease)?;
    let contact = format!("Last contact with {} at", site.etcd.urls()[0]);
    server.await_output(
        "status",
        &["All is well. 3 keys in etcd.", "revision 4.", &contact],
    )?;
    for (query, text) in [
        ("web.example.org", "web.example.org is 192.0.2.21."),
        (
            "web.example.org",
            "comes from /skydns/org/example/web/x1 (revision 2).",
        ),
        (
            "db.example.org",
            "/skydns/org/example/db/sub (revision 3, below the name)",
        ),
        (
            "leased.example.org",
            &format!("(revision 4, lease {lease:x} of 600 s)"),
        ),
        (
            "web.example.org TXT",
            "No key for this name provides TXT records.",
        ),
        (
            "new.example.org",
            "no valid key at or below /skydns/org/example/new.",
        ),
    ] {
        server.await_output(&format!("explain {query}"), &[text])?;
    }
    let row = "web.example.org A 192.0.2.21 300 etcd key /skydns/org/example/web/x1 served";
    server.await_output("records", &[row])?;
    ensure!(server.metric("portolan_etcd_up")? == 1.0);
    Ok(())
}

#[test]
#[ignore = "needs etcd"]
fn a_key_is_listed_as_hidden_if_a_zone_denies_its_name_first() -> anyhow::Result<()> {
    let etcd = EtcdCluster::start(1)?;
    etcd.put(&key("web"), &host("192.0.2.21"))?;
    let endpoint = etcd.endpoint_property();
    for zone in [
        "zone example.org {\nns ns.test.\n}".to_owned(),
        format!("etcd example.org {{\n{endpoint}\npath /other\nexact\n}}"),
    ] {
        let server = TestServer::start(&corefile(&etcd, "", &zone))?;
        server.await_output("records", &["etcd key /skydns/org/example/web hidden"])?;
        let response = server.udp().query("web.example.org", RecordType::A)?;
        ensure!(response.answers.is_empty(), "{zone}: {response:?}");
    }
    Ok(())
}

/// The tests of `portolan-etcd-client` exceed smaller limits in every run.
#[test]
#[ignore = "writes 128 MiB to etcd, and waits 30 s for the next full read: just test-long"]
fn beyond_the_size_limit_the_last_complete_copy_is_served() -> anyhow::Result<()> {
    let site = Site::start(&[("web", &host("192.0.2.1"))])?;
    let value = "x".repeat(1 << 20);
    for number in 0..129 {
        site.etcd.put(&key(&format!("large/{number}")), &value)?;
    }
    await_raised(&site.server, "etcd_too_large", "larger than")?;
    site.etcd.delete(&key("web"))?;
    site.expect("web.example.org A", "NOERROR", &["A 192.0.2.1"])?;
    site.etcd.delete_prefix(&key("large/"))?;
    site.await_answer("web.example.org A", "NXDOMAIN", &[])?;
    await_cleared(&site.server, "etcd_too_large")
}
