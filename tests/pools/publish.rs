//! Tests of publishing the public address to DNS providers.

use anyhow::{Context as _, ensure};
use portolan_testkit::http::get;
use portolan_testkit::process::Signal;
use portolan_testkit::wait::eventually;

use super::fixture::{corefile, json};
use super::wan::{await_metric, servers};
use crate::cli::fixture::run;
use crate::publish::mock::{MockProviders, TOKEN};
use crate::server::{ServerPorts, TestServer};

#[test]
#[ignore = "needs python"]
fn manually_edited_record_is_out_of_sync_until_it_is_corrected() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let (_services, url) = servers(&[("200 OK", "192.0.2.1")])?;
    let text = |more| configuration(&mock, &url, "wan4", more);
    let site = TestServer::start_with(&text(""), |launch, _| launch.file("token", TOKEN))?;
    let reload = |more, count| {
        site.rewrite(&text(more))?;
        site.process.signal(Signal::SIGUSR1)?;
        site.await_count("Reloading complete", count)
    };
    mock.await_values("gandi", "home", "A 192.0.2.1")?;
    await_metric(&site, "state_in_sync", 1.0)?;
    ensure!(mock.control("gandi", "zone")?.contains("600"));

    // A dry run detects the edit without correcting it. Each reload starts a new cycle.
    reload("dry_run", 1)?;
    mock.control("gandi", "add home.example.org A 192.0.2.66")?;
    reload("dry_run; interval 10s", 2)?;
    await_metric(&site, "state_in_sync", 0.0)?;
    // The metric may still be that of the cycle before the reload, whose record is then withdrawn.
    eventually(|| {
        ensure!(json(&site, "/raw")?["record_state"]["in_sync"] == false);
        Ok(())
    })?;
    reload("", 3)?;
    mock.await_values("gandi", "home", "A 192.0.2.1")?;
    await_metric(&site, "state_in_sync", 1.0)?;

    mock.control("gandi", "set revoked")?;
    reload("interval 10s", 4)?;
    await_metric(&site, "state_in_sync", 0.0)?;
    ensure!(site.metric("esddns_dns_update_failures_total")? >= 1.0);
    // The record was created, and then corrected.
    await_metric(&site, "dns_updates_total", 2.0)
}

#[test]
#[ignore = "needs python"]
fn the_esddns_deployment_answers_on_its_ports_and_counts_only_writes() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let (_services, url) = servers(&[("200 OK", "192.0.2.1")])?;
    let directive = mock.directive("gandi", "").replace(';', "\n");
    let (publish, _) = directive.rsplit_once('}').context("no block")?;
    let text = include_str!("../../deploy/esddns/Corefile")
        .replace(":1053", ":@dns")
        .replace("stun one.invalid two.invalid", "allow_private")
        .replace("https://three.invalid/", &url)
        .replace(":51339", "127.0.0.1:@ready")
        .replace(":8080", "127.0.0.1:@metrics")
        .replace("publish gandi {", publish);

    // The first start takes over the record of esddns, the second finds it in sync, and the third
    // only changes its TTL.
    mock.control("gandi", "add home.example.org A 192.0.2.66")?;
    for (ttl, updates) in [("300", 1.0), ("300", 0.0), ("900", 0.0)] {
        let site = TestServer::start_with(&text, |launch, _| {
            launch
                .file("token", TOKEN)
                .env("RECORD_NAME_ROOT", "home")
                .env("RECORD_TTL", ttl)
        })?;
        let at = format!("portolan/{}", site.ports.dns);
        if updates > 0.0 {
            await_metric(&site, "state_in_sync", 0.0)?;
            let take_over = ["publish", "--take-over", "home.example.org", "--at", &at];
            eventually(|| run(&take_over, &[])?.ensure_code(0))?;
        }
        eventually(|| {
            ensure!(mock.values("gandi", "home")? == "A 192.0.2.1");
            let listed = run(&["publish", "--at", &at], &[])?.stdout;
            ensure!(
                listed.contains("published") && mock.control("gandi", "zone")?.contains(ttl),
                "{listed}"
            );
            let (status, page) = get(site.ports.ready, "/")?;
            let record = format!("home.example.org. {ttl} A 192.0.2.1 (in sync)");
            ensure!(status == 200 && page.contains(&record), "{page}");
            Ok(())
        })?;
        await_metric(&site, "dns_updates_total", updates)?;
        ensure!((site.metric("esddns_last_dns_update_timestamp")? > 0.0) == (updates > 0.0));
        ensure!(get(site.ports.metrics, "/api/v1/records")?.0 == 404);
    }
    Ok(())
}

#[test]
#[ignore = "needs python"]
fn a_name_stays_as_it_is_until_the_address_is_known() -> anyhow::Result<()> {
    for (target, more) in [("wan4", ""), ("192.168.1.2", "target wan")] {
        let mock = MockProviders::start()?;
        let (services, url) = servers(&[("200 OK", "192.0.2.1")])?;
        let text = configuration(&mock, &url, target, more);
        let filled = ServerPorts::choose().fill(&text);
        run(
            &["publish", "--once"],
            &[("Corefile", &filled), ("token", TOKEN)],
        )?
        .ensure_code(0)?;

        services[0].respond("500 Broken", "");
        let site = TestServer::start_with(&text, |launch, _| launch.file("token", TOKEN))?;
        site.await_output("publish", &["home.example.org. waiting"])?;
        ensure!(mock.values("gandi", "home")? == "A 192.0.2.1");

        services[0].respond("200 OK", "192.0.2.2");
        mock.await_values("gandi", "home", "A 192.0.2.2")?;
        await_metric(&site, "state_in_sync", 1.0)?;
    }
    Ok(())
}

#[test]
#[ignore = "needs python"]
fn a_restart_that_finds_one_family_keeps_the_record_of_the_other() -> anyhow::Result<()> {
    for (target, more, waits) in [
        ("wan", "", false),
        ("192.168.1.2", "target wan", false),
        ("wan6; backup 192.0.2.9", "", true),
    ] {
        let mock = MockProviders::start()?;
        let (_services, url) = servers(&[("200 OK", "192.0.2.2")])?;
        for (target, more) in [("192.0.2.1 2001:db8::1", ""), (target, more)] {
            let text = ServerPorts::choose().fill(&configuration(&mock, &url, target, more));
            run(
                &["publish", "--once"],
                &[("Corefile", &text), ("token", TOKEN)],
            )?;
        }

        let values = mock.values("gandi", "home")?;
        let v4 = if waits { "192.0.2.1" } else { "192.0.2.2" };
        ensure!(
            values.contains(v4) && values.contains("2001:db8::1"),
            "{target}: {values}"
        );
    }
    Ok(())
}

#[test]
#[ignore = "needs python"]
fn a_name_of_traefik_waits_for_the_public_address_and_holds_up_no_other() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let directory = tempfile::tempdir()?;
    let routers = "http:\n  routers:\n    nas:\n      rule: Host(`nas.example.org`)\n";
    std::fs::write(directory.path().join("nas.yml"), routers)?;
    let text = corefile(&format!(
        "traefik-externals {{; directory {}; host_ip wan; }}; pool home.example.org {{; target 192.0.2.1; }}; {}",
        directory.path().display(),
        mock.directive("gandi", "names all; zone example.org")
    ));
    let site = TestServer::start_with(&text, |launch, _| launch.file("token", TOKEN))?;

    mock.await_values("gandi", "home", "A 192.0.2.1")?;
    site.await_output("publish", &["nas.example.org. waiting"])
        .map(drop)
}

/// Returns a Corefile that publishes a pool with one target. `more` is added to the publisher.
fn configuration(mock: &MockProviders, url: &str, target: &str, more: &str) -> String {
    let publish = mock.directive("gandi", &format!("names all; zone example.org; {more}"));
    corefile(&format!(
        "wan-address {{; http {url}; interval 1s; allow_private; }}; pool home.example.org {{; target {target}; ttl 600; }}; {publish}"
    ))
}
