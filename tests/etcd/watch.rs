//! Tests of changes, leases and outages.

use std::time::Duration;

use anyhow::ensure;
use portolan_testkit::etcd::EtcdCluster;
use portolan_testkit::wait::{clock, eventually, time_limit};

use super::fixture::{Site, corefile, host, key};
use crate::problems::{await_cleared, await_raised};

#[test]
#[ignore = "needs dig, etcd"]
fn timing_changes_and_the_end_of_a_lease_are_visible_within_a_second() -> anyhow::Result<()> {
    let site = Site::start(&[("web", &host("192.0.2.1"))])?;
    let ports = site.server.ports;
    let limit = time_limit(Duration::from_secs(1));
    let lease = site.etcd.grant_lease(600)?;
    site.etcd
        .put_leased(&key("web"), &host("192.0.2.2"), lease)?;
    let start = clock();
    ports.await_address("web.example.org", [192, 0, 2, 2])?;
    ensure!(start.elapsed() < limit, "{:?}", start.elapsed());
    site.etcd.revoke_lease(lease)?;
    let start = clock();
    ensure!(eventually(|| matches!(
        ports.address("web.example.org"),
        Ok(None)
    )));
    ensure!(start.elapsed() < limit, "{:?}", start.elapsed());
    // The key gets its short lease only after it has been seen.
    let brief = key("brief");
    let value = host("192.0.2.3");
    site.etcd.put(&brief, &value)?;
    ports.await_address("brief.example.org", [192, 0, 2, 3])?;
    site.etcd
        .put_leased(&brief, &value, site.etcd.grant_lease(5)?)?;
    site.await_answer("brief.example.org A", "NXDOMAIN", &[])
}

#[test]
#[ignore = "needs dig, etcd"]
fn the_ttl_of_a_leased_key_is_the_granted_time_within_the_limits() -> anyhow::Result<()> {
    let site = Site::start_with(&[], "min-lease-ttl 200\nmax-lease-ttl 1h", "")?;
    for (name, granted, ttl) in [
        ("short", 150, 200),
        ("middle", 900, 900),
        ("long", 9_000, 3_600),
    ] {
        let lease = site.etcd.grant_lease(granted)?;
        site.etcd
            .put_leased(&key(name), &host("192.0.2.1"), lease)?;
        let own = r#"{"text":"x","ttl":250}"#;
        site.etcd
            .put_leased(&key(&format!("{name}/own")), own, lease)?;
        site.await_text(&format!("{name}.example.org A"), &format!(" {ttl} IN A"))?;
        let text = format!(" {} IN TXT", ttl.min(250));
        site.await_text(&format!("{name}.example.org TXT"), &text)?;
    }
    ensure!(eventually(|| site
        .calls("LeaseTimeToLive")
        .is_ok_and(|calls| calls == 3)));
    Ok(())
}

#[test]
#[ignore = "needs dig, etcd"]
fn all_names_are_answered_while_etcd_is_frozen_and_across_a_reload() -> anyhow::Result<()> {
    let mut site = Site::start(&[("web", &host("192.0.2.1"))])?;
    let lease = site.etcd.grant_lease(600)?;
    site.etcd
        .put_leased(&key("leased"), &host("192.0.2.2"), lease)?;
    site.await_answer("leased.example.org A", "NOERROR", &["A 192.0.2.2"])?;
    site.etcd.freeze(0)?;
    site.expect("web.example.org A", "NOERROR", &["A 192.0.2.1"])?;
    await_raised(
        &site.server,
        "etcd_unreachable",
        "The last complete copy is served",
    )?;
    let texts = ["is 192.0.2.1", "etcd has been unreachable since"];
    site.server
        .await_output("explain web.example.org", &texts)?;
    for properties in ["fallthrough", "exact"] {
        site.server.reload(&corefile(&site.etcd, properties, ""))?;
        site.expect("web.example.org A", "NOERROR", &["A 192.0.2.1"])?;
        site.expect("leased.example.org A", "NOERROR", &["A 192.0.2.2"])?;
    }
    ensure!(site.server.ready()?.0 == 200);
    site.etcd.thaw(0)?;
    eventually(|| site.etcd.put(&key("web"), &host("192.0.2.3")))?;
    site.await_answer("web.example.org A", "NOERROR", &["A 192.0.2.3"])?;
    await_cleared(&site.server, "etcd_unreachable")
}

#[test]
#[ignore = "needs dig, etcd"]
fn deletions_that_were_compacted_during_a_disconnect_apply_without_a_gap() -> anyhow::Result<()> {
    let mut site = Site::start(&[("kept", &host("192.0.2.1")), ("old", &host("192.0.2.2"))])?;
    let ports = site.server.ports;
    site.etcd.hide(0)?;
    site.etcd.delete(&key("old"))?;
    site.etcd.put(&key("new"), &host("192.0.2.3"))?;
    site.etcd.compact()?;
    site.expect("old.example.org A", "NOERROR", &["A 192.0.2.2"])?;
    site.etcd.restart(0)?;
    let start = clock();
    while ports.address("old.example.org")?.is_some() {
        ensure!(ports.address("kept.example.org")?.is_some(), "a gap");
        ensure!(
            start.elapsed() < Duration::from_secs(60),
            "the deletion is not applied"
        );
    }
    site.expect("new.example.org A", "NOERROR", &["A 192.0.2.3"])?;
    site.server.await_count("read all keys", 2)
}

#[test]
#[ignore = "needs dig, etcd"]
fn until_the_first_load_queries_fail_and_the_server_is_not_ready() -> anyhow::Result<()> {
    let mut etcd = EtcdCluster::start(1)?;
    etcd.put(&key("web"), &host("192.0.2.1"))?;
    etcd.kill(0);
    let mut site = Site::serve(etcd, "fallthrough", "whoami")?;
    site.expect("web.example.org A", "SERVFAIL", &[])?;
    site.await_text("web.example.org A", "EDE: 14")?;
    site.expect("example.com A", "NOERROR", &[])?;
    let (status, waiting) = site.server.ready()?;
    ensure!(
        status == 503 && waiting.contains("etcd"),
        "{status} {waiting}"
    );
    await_raised(&site.server, "etcd_unreachable", "SERVFAIL")?;
    site.server
        .await_output("explain web.example.org", &["not been read from etcd"])?;
    site.etcd.restart(0)?;
    site.await_ready()?;
    site.expect("web.example.org A", "NOERROR", &["A 192.0.2.1"])
}

#[test]
#[ignore = "needs dig, etcd"]
fn a_reload_with_another_path_replaces_the_copy() -> anyhow::Result<()> {
    let site = Site::start(&[("web", &host("192.0.2.1"))])?;
    site.etcd.put("/dns/org/example/web", &host("192.0.2.2"))?;
    site.etcd
        .put("/dns2/org/example/web/x", &host("192.0.2.3"))?;
    site.server.reload(&corefile(&site.etcd, "path dns/", ""))?;
    site.await_answer("web.example.org A", "NOERROR", &["A 192.0.2.2"])?;
    let is_stopped = || {
        site.server
            .metrics()
            .is_ok_and(|it| !it.contains("/skydns/"))
    };
    ensure!(eventually(is_stopped), "the old copy remains");
    Ok(())
}
