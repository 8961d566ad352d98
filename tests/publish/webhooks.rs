//! Tests of webhooks that refuse records, fail, or imitate particular routers.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use anyhow::ensure;

use super::fixture::{PublisherFixture, app, container};
use super::mock::MockProviders;
use crate::problems::{await_cleared, await_raised};

/// The mock accounts of the routers, with the properties that each needs.
const ROUTERS: [(&str, &str); 4] = [
    ("webhook-unifi", ""),
    ("webhook-mikrotik", ""),
    ("webhook-adguard", ""),
    ("webhook-opnsense", "ownership none"),
];

const NAMES: u8 = 16;

/// The default number of rounds. `PORTOLAN_WEBHOOK_ROUNDS` overrides it.
const ROUNDS: u32 = 5;

#[test]
#[ignore = "needs python"]
fn a_webhook_that_refuses_random_names_loses_no_other_name() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let rounds = std::env::var("PORTOLAN_WEBHOOK_ROUNDS").map_or(Ok(ROUNDS), |it| it.parse())?;
    let directory = tempfile::tempdir()?;
    let hosts = directory.path().join("hosts");
    let next = directory.path().join("next");
    std::fs::write(&hosts, "")?;
    let mut directives = format!("hosts {}\n", hosts.display());
    for (account, lines) in ROUTERS {
        directives += &mock.directive(account, &format!("names all\nmax_delete 100%\n{lines}"));
    }
    let _publisher = PublisherFixture::with(&directives, [])?;
    let name = |n: &u8| format!("n{n}.example.org");
    for round in 0..=rounds {
        // The last round refuses nothing, so the names that were refused have to recover.
        let (refused, others): (Vec<u8>, Vec<u8>) = (0..NAMES)
            .partition(|n| round < rounds && roll("refused", round, *n).is_multiple_of(4));
        let staying: Vec<String> = others
            .iter()
            .filter(|n| record(round, **n).is_some())
            .map(name)
            .collect();
        let refused: Vec<String> = refused.iter().map(name).collect();
        for (account, _) in ROUTERS {
            mock.control(account, "watch")?;
            mock.control(account, &format!("set refuse {}", refused.join(" ")))?;
            mock.control(account, &format!("watch {}", staying.join(" ")))?;
        }
        let lines: String = (0..NAMES)
            .filter_map(|n| Some(format!("{} {}\n", record(round, n)?.1, name(&n))))
            .collect();
        std::fs::write(&next, lines)?;
        std::fs::rename(&next, &hosts)?;
        for (account, _) in ROUTERS {
            for n in &others {
                let wanted = record(round, *n).map(|(rtype, value)| format!("{rtype} {value}"));
                mock.await_values(account, &format!("n{n}"), &wanted.unwrap_or_default())?;
            }
            let lost = mock.control(account, "damage")?;
            ensure!(lost.is_empty(), "{account} lost in round {round}:\n{lost}");
        }
    }
    Ok(())
}

#[test]
#[ignore = "needs python"]
fn a_refused_wildcard_alias_is_set_aside_without_a_failure() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let account = "webhook-unifi";
    let wildcards = container("w", "*.a.example.org,*.b.example.org", "lb.example.net");
    let publisher = PublisherFixture::with(&mock.directive(account, ""), [wildcards])?;
    await_raised(&publisher.site, "name_not_published", "*.b.example.org")?;
    publisher.engine.control().run(app("web", "10.0.0.1"));
    mock.await_values(account, "web", "A 10.0.0.1")?;
    ensure!(publisher.site.count("reconciliation failed") == 0);
    Ok(())
}

#[test]
#[ignore = "needs python"]
fn a_name_that_is_stored_before_a_refused_one_is_also_served() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let account = "webhook-opnsense";
    let containers = ["a", "refused"].map(|label| app(label, "10.0.0.1"));
    let _publisher =
        PublisherFixture::with(&mock.directive(account, "ownership none"), containers)?;
    mock.await_values(account, "a", "A 10.0.0.1")
}

#[test]
#[ignore = "needs python"]
fn a_name_that_is_stored_before_a_failed_reload_is_also_served() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let account = "webhook-opnsense";
    mock.control(account, "set busy")?;
    let directive = mock.directive(account, "ownership none");
    let _publisher = PublisherFixture::with(&directive, [app("a", "10.0.0.1")])?;
    mock.await_values(account, "a", "A 10.0.0.1")
}

#[test]
#[ignore = "needs python"]
fn a_webhook_that_is_down_gets_no_name_set_aside() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    for (outage, error) in [("all", "answers 500"), ("writes", "fails to write any")] {
        let account = &format!("webhook-{outage}");
        mock.control(account, &format!("set outage {outage}"))?;
        let containers = (0..20).map(|n| app(&format!("n{n}"), "10.0.0.1"));
        let PublisherFixture { site, .. } =
            &PublisherFixture::with(&mock.directive(account, ""), containers)?;
        await_raised(site, "publish_fails", error)?;
        mock.control(account, "set outage")?;
        await_cleared(site, "publish_fails")?;
        ensure!(mock.control(account, "zone")?.lines().count() == 40);
        ensure!(site.count("name left alone") == 0, "{}", site.output());
    }
    Ok(())
}

#[test]
#[ignore = "needs python"]
fn a_single_name_is_retried_soon_after_an_error() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    mock.control("webhook", "set outage writes")?;
    let directive = mock.directive("webhook", "interval 1h");
    let publisher = PublisherFixture::with(&directive, [app("app", "10.0.0.1")])?;
    publisher.await_line(&["app.example.org", "500"])?;
    mock.control("webhook", "set outage")?;
    mock.await_values("webhook", "app", "A 10.0.0.1")
}

#[test]
#[ignore = "needs python"]
fn write_that_succeeds_despite_an_error_keeps_its_ownership_record() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    mock.control("webhook", "set late")?;
    let publisher =
        PublisherFixture::with(&mock.directive("webhook", ""), [app("app", "10.0.0.1")])?;
    publisher.await_line(&["app.example.org", "published name changed"])?;
    ensure!(!mock.values("webhook", "_portolan-a.app")?.is_empty());
    Ok(())
}

#[test]
#[ignore = "needs python"]
fn a_router_that_only_deletes_is_not_sent_all_updates() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let names: Vec<String> = (0..10).map(|n| format!("n{n}.example.org")).collect();
    let all = |id, address| container(id, &names.join(","), address);
    let directive = mock.directive("webhook", "backoff 1h 1h");
    let publisher = PublisherFixture::with(&directive, [all("a", "10.0.0.1")])?;
    publisher.await_line(&["preflight check passed"])?;
    mock.control("webhook", "set outage creations")?;
    publisher.engine.control().run(all("b", "10.0.0.2"));
    publisher.await_line(&["reconciliation failed"])?;
    let zone = mock.control("webhook", "zone")?;
    ensure!(zone.matches(" A 10.0.0.1").count() == 7, "{zone}");
    Ok(())
}

#[test]
#[ignore = "needs python"]
fn a_name_whose_second_value_is_refused_gets_its_old_record_back() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let directive = mock.directive("webhook", "backoff 1h 1h");
    let publisher = PublisherFixture::with(&directive, [app("app", "10.0.0.3")])?;
    publisher.await_line(&["preflight check passed"])?;
    // The quota allows the name, its ownership record and one more record.
    mock.control("webhook", "set quota 3")?;
    let more = container("b", "app.example.org", "10.0.0.1,10.0.0.2");
    publisher.engine.control().run(more);
    publisher.await_line(&["app.example.org", "refused"])?;
    mock.await_values("webhook", "app", "A 10.0.0.3")
}

/// Returns the type and value that a name has in a round, if it has any.
fn record(round: u32, n: u8) -> Option<(&'static str, String)> {
    let host = round % 250 + 1;
    match roll("record", round, n) % 6 {
        0 => None,
        1 => Some(("AAAA", format!("2001:db8::{host}"))),
        _ => Some(("A", format!("10.0.{n}.{host}"))),
    }
}

/// Returns a random number that is the same in every run.
fn roll(purpose: &str, round: u32, n: u8) -> u64 {
    let mut hasher = DefaultHasher::new();
    (purpose, round, n).hash(&mut hasher);
    hasher.finish()
}
