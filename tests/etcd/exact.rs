//! Tests of `exact`, which makes the keys a source of a zone.

use anyhow::{Context as _, ensure};
use portolan_testkit::program;
use portolan_testkit::program::require;

use super::fixture::{Site, host, key};
use crate::dns::dnssec::keys::{DnssecKeyFiles, run};

#[test]
#[ignore = "needs dig, etcd"]
fn a_key_belongs_only_to_its_own_name() -> anyhow::Result<()> {
    let keys = [
        ("parent", r#"{"host":"192.0.2.1"}"#),
        ("parent/child", r#"{"host":"192.0.2.2"}"#),
        (
            "web/x1",
            r#"{"host":"192.0.2.3","targetstrip":1,"group":"a"}"#,
        ),
        (
            "web/x2",
            r#"{"host":"192.0.2.4","targetstrip":1,"group":"b"}"#,
        ),
        (
            "_tcp/_http/x",
            r#"{"host":"web.example.org","port":80,"targetstrip":1}"#,
        ),
        (
            "apps/*/x",
            r#"{"host":"parent.example.org","targetstrip":1}"#,
        ),
    ];
    let site = Site::start_with(&keys, "exact", "hosts {\n192.0.2.9 nas.example.org\n}")?;
    site.expect("parent.example.org A", "NOERROR", &["A 192.0.2.1"])?;
    site.expect(
        "web.example.org A",
        "NOERROR",
        &["A 192.0.2.3", "A 192.0.2.4"],
    )?;
    site.expect("x1.web.example.org A", "NXDOMAIN", &[])?;
    site.expect("child.any.example.org A", "NXDOMAIN", &[])?;
    site.expect(
        "_http._tcp.example.org SRV",
        "NOERROR",
        &["SRV 10 100 80 web.example.org."],
    )?;
    let alias = ["CNAME parent.example.org.", "A 192.0.2.1"];
    site.expect("x.apps.example.org A", "NOERROR", &alias)?;
    site.expect("nas.example.org A", "NOERROR", &["A 192.0.2.9"])?;
    let lease = site.etcd.grant_lease(900)?;
    site.etcd
        .put_leased(&key("web/x1"), &host("192.0.2.5"), lease)?;
    site.await_text("x1.web.example.org A", "900 IN A 192.0.2.5")?;
    site.expect("web.example.org A", "NOERROR", &["A 192.0.2.4"])?;
    let server = &site.server;
    server.await_output(
        "explain web.example.org",
        &["comes from /skydns/org/example/web/x2 ("],
    )?;
    server.await_output("explain nas.example.org", &["comes from line"])?;
    server.await_output(
        "records",
        &["192.0.2.4 300 etcd key /skydns/org/example/web/x2 served"],
    )?;
    Ok(())
}

#[test]
#[ignore = "needs bind, dig, etcd"]
fn the_zone_is_signed_and_transferred_with_its_changes() -> anyhow::Result<()> {
    require(&["dnssec-keygen", "dnssec-verify"])?;
    let signing = DnssecKeyFiles::recommended()?;
    let directives = format!(
        "zone example.org {{\nns ns.example.net\n}}\ndnssec example.org {{\nkey file {}\n}}\n\
         transfer {{\nto 127.0.0.0/8\n}}",
        signing.stem
    );
    let keys = [("web", &*host("192.0.2.1")), ("old", &*host("192.0.2.2"))];
    let site = Site::start_with(&keys, "exact", &directives)?;
    site.await_text("web.example.org A +dnssec", "IN RRSIG A 13 3 300")?;
    site.await_text("example.org AXFR", "old.example.org. 300 IN A 192.0.2.2")?;
    let soa = site.dig("example.org SOA +short")?;
    let serial = soa.split(' ').nth(2).context("no serial")?;
    site.etcd.delete(&key("old"))?;
    site.etcd.put(&key("new"), &host("192.0.2.3"))?;
    site.await_text(
        &format!("example.org IXFR={serial}"),
        "new.example.org. 300 IN A 192.0.2.3",
    )?;
    let zone = site.dig("example.org AXFR +onesoa")?;
    ensure!(
        zone.contains("192.0.2.3") && !zone.contains("old.example.org"),
        "{zone}"
    );
    let file = signing.directory.path().join("zone");
    std::fs::write(&file, zone + "\n")?;
    run(program::command("dnssec-verify")
        .args(["-z", "-o", "example.org"])
        .arg(file))?;
    Ok(())
}
