//! Tests of the problems that publishers report.

use std::fs;

use anyhow::ensure;
use portolan_testkit::process::Signal;
use portolan_testkit::servers;

use super::{await_cleared, await_raised};
use crate::console::lists::api_get;
use crate::publish::fixture::{PublisherFixture, block, container};
use crate::publish::mock::MockProviders;

const ADDRESS: &str = "198.51.100.7";

const ZONE: &str = "zone example.org";

#[test]
#[ignore = "needs python"]
fn a_provider_that_fails_is_a_problem_until_it_recovers() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    mock.control("gandi", "set limit 1")?;
    let PublisherFixture { site, .. } =
        &PublisherFixture::with(&mock.directive("gandi", ZONE), [])?;
    await_raised(site, "publish_fails", "Raise 'interval'")?;
    mock.control("gandi", "set limit")?;
    await_cleared(site, "publish_fails")
}

#[test]
#[ignore = "needs python"]
fn each_name_that_cannot_be_published_is_a_notice_with_its_own_remedy() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    mock.control("webhook", "add hand.example.org A 198.51.100.1")?;
    let directive = mock.directive("webhook", &format!("{ZONE}\nexclude_networks 10.0.0.0/8"));
    let good = container("good", "good.example.org", ADDRESS);
    let PublisherFixture { site, engine } = &PublisherFixture::with(&directive, [good])?;
    mock.await_values("webhook", "good", &format!("A {ADDRESS}"))?;
    for (name, target, remedy) in [
        ("hand.example.org", ADDRESS, "--take-over hand.example.org"),
        ("app.example.net", ADDRESS, "add its zone"),
        ("example.org", "www.example.net", "instead of an alias"),
        ("refused.example.org", ADDRESS, "cause at the provider"),
        ("lan.example.org", "10.0.0.1", "Set 'target'"),
        ("good.example.org", "www.example.net", "either addresses"),
    ] {
        engine.control().run(container("bad", name, target));
        let problem = await_raised(site, "name_not_published", remedy)?;
        ensure!(
            problem["subject"] == format!("{name} (webhook)"),
            "{problem}"
        );
        engine.control().destroy("bad");
        await_cleared(site, "name_not_published")?;
    }
    Ok(())
}

#[test]
#[ignore = "needs python"]
fn a_provider_that_drops_ownership_records_is_a_problem_and_stays_up_to_date() -> anyhow::Result<()>
{
    let mock = MockProviders::start()?;
    let account = "webhook-opnsense";
    let app = container("a", "app.example.org", ADDRESS);
    let PublisherFixture { site, engine } =
        &PublisherFixture::with(&mock.directive(account, ""), [app])?;
    await_raised(site, "publish_ownership_dropped", "'ownership none'")?;
    engine
        .control()
        .run(container("b", "app.example.org", "198.51.100.8"));
    engine.control().destroy("a");
    mock.await_values(account, "app", "A 198.51.100.8")?;
    site.rewrite(&block(engine, &mock.directive(account, "ownership none")))?;
    site.process.signal(Signal::SIGUSR1)?;
    await_cleared(site, "publish_ownership_dropped")
}

#[test]
#[ignore = "needs python"]
fn names_that_are_excluded_or_published_elsewhere_are_no_problem() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let directives = [
        mock.directive("webhook", &format!("{ZONE}\nexclude example.net")),
        mock.directive("webhook-2", "zone sub.example.org\nexclude example.net"),
    ];
    let app = container("a", "app.example.org app.example.net", ADDRESS);
    let PublisherFixture { site, .. } = &PublisherFixture::with(&directives.concat(), [app])?;
    site.await_count("name left alone", 3)?;
    mock.await_values("webhook", "app", &format!("A {ADDRESS}"))?;
    await_cleared(site, "name_not_published")?;
    let status = api_get(site, "status")?;
    ensure!(status["problem_count"] == 0, "{status:#}");
    Ok(())
}

#[test]
#[ignore = "needs python"]
fn many_deletions_are_a_problem_until_the_names_are_wanted_again() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let names: Vec<_> = (0..6).map(|n| format!("n{n}.example.org")).collect();
    let many = || container("a", &names.join(" "), ADDRESS);
    let PublisherFixture { site, engine } =
        &PublisherFixture::with(&mock.directive("webhook", ZONE), [many()])?;
    mock.await_values("webhook", "n5", &format!("A {ADDRESS}"))?;
    engine.control().destroy("a");
    await_raised(site, "publish_held", "publish confirm webhook")?;
    engine.control().run(many());
    await_cleared(site, "publish_held")
}

#[test]
#[ignore = "needs python"]
fn a_name_that_comes_back_after_each_deletion_is_a_problem() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let PublisherFixture { site, engine } =
        &PublisherFixture::with(&mock.directive("gandi", ZONE), [])?;
    site.await_count("preflight check passed", 1)?;
    let ownership_record = "heritage=external-dns,external-dns/owner=home";
    for round in 1..=3 {
        mock.control(
            "gandi",
            &format!("add _portolan-a.x.example.org TXT {ownership_record}"),
        )?;
        mock.control("gandi", "add x.example.org A 198.51.100.1")?;
        // A new name makes the publisher list the zone again.
        let label = format!("n{round}");
        let name = format!("{label}.example.org");
        engine.control().run(container(&label, &name, "1.2.3.4"));
        site.await_count("changes applied", round)?;
    }
    await_raised(site, "publish_contested", "its own 'owner'")?;
    engine
        .control()
        .run(container("x", "x.example.org", "1.2.3.4"));
    await_cleared(site, "publish_contested")
}

#[test]
#[ignore = "needs python"]
fn a_publisher_that_waits_for_a_source_is_a_problem() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let publisher = mock.directive("webhook", &format!("{ZONE}\nnames all"));
    let PublisherFixture { site, .. } =
        &PublisherFixture::with(&format!("hosts late\n{publisher}"), [])?;
    await_raised(site, "publish_waits", "The publisher webhook")?;
    await_raised(site, "publish_waits", "cannot be collected")?;
    let path = site.process.directory().join("late");
    fs::write(path, "10.0.0.1 nas.example.org\n")?;
    await_cleared(site, "publish_waits")
}

#[test]
#[ignore = "needs bind"]
fn a_server_that_refuses_transfers_is_reported_until_that_is_configured() -> anyhow::Result<()> {
    let zone = "$TTL 300\n@ SOA ns admin 1 3600 600 86400 60\n@ NS ns\nns A 127.0.0.1\n";
    let named = servers::bind()
        .options("allow-transfer { none; };")
        .config(r#"zone "example.org" { type primary; file "zone.db"; };"#)
        .file("zone.db", zone)
        .start()?;
    let port = named.addr.port();
    let directive = |line: &str| {
        format!(
            "publish rfc2136 127.0.0.1:{port} {{\nowner home\n{ZONE}\nbackoff 1s 1s\n{line}\n}}"
        )
    };
    let PublisherFixture { site, engine } = &PublisherFixture::with(&directive(""), [])?;
    await_raised(site, "publish_no_transfer", "allow-transfer")?;
    site.rewrite(&block(engine, &directive("no_axfr")))?;
    site.process.signal(Signal::SIGUSR1)?;
    await_cleared(site, "publish_no_transfer")
}
