//! A publisher with a source that is incomplete.

use std::fs;

use anyhow::ensure;
use portolan_testkit::process::Signal;

use super::fixture::{PublisherFixture, app, block};
use super::mock::MockProviders;
use super::once::publish;
use crate::console::lists::api_get;
use crate::docker::fake::FakeEngine;
use crate::problems::{await_cleared, await_raised};
use crate::server::TestServer;

const ACCOUNT: &str = "webhook";

#[test]
#[ignore = "needs python"]
fn after_a_reload_that_adds_a_missing_file_names_are_only_created() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let publisher = mock.directive(ACCOUNT, "names all");
    let containers = [app("moves", "10.0.0.1"), app("goes", "10.0.0.1")];
    let PublisherFixture { site, engine } = &PublisherFixture::with(&publisher, containers)?;
    mock.await_values(ACCOUNT, "goes", "A 10.0.0.1")?;
    mock.await_values(ACCOUNT, "moves", "A 10.0.0.1")?;

    site.rewrite(&block(engine, &format!("hosts late\n{publisher}")))?;
    site.process.signal(Signal::SIGHUP)?;
    await_raised(site, "publish_waits", "the hosts files")?;
    change_containers(engine);
    mock.await_values(ACCOUNT, "new", "A 10.0.0.3")?;
    ensure_put_off(&mock)?;
    let explanation = api_get(site, "explain?name=moves.example.org")?;
    ensure!(
        explanation["publications"][0]["state"] == "waiting",
        "{explanation:#}"
    );
    ensure!(site.count("name_not_published") == 0, "{}", site.output());

    fs::write(site.process.directory().join("late"), "")?;
    mock.await_values(ACCOUNT, "moves", "A 10.0.0.2")?;
    mock.await_values(ACCOUNT, "goes", "")?;
    await_cleared(site, "publish_waits")
}

#[test]
#[ignore = "needs python"]
fn a_reload_before_the_first_cycle_deletes_nothing() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let mut engine = FakeEngine::in_temp_dir()?;
    engine.control().run(app("stays", "10.0.0.1"));
    let corefile = block(&engine, &mock.directive(ACCOUNT, ""));
    publish(&corefile, &["--once"], 0)?;
    engine.end();

    let site = TestServer::start(&corefile)?;
    site.process.signal(Signal::SIGHUP)?;
    site.await_count("no name is deleted", 1)?;
    ensure!(mock.values(ACCOUNT, "stays")? == "A 10.0.0.1");
    Ok(())
}

#[test]
#[ignore = "needs python"]
fn one_run_creates_names_says_what_it_has_put_off_and_fails() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let engine = FakeEngine::in_temp_dir()?;
    engine.control().run(app("moves", "10.0.0.1"));
    engine.control().run(app("goes", "10.0.0.1"));
    let publisher = mock.directive(ACCOUNT, "");
    publish(&block(&engine, &publisher), &["--once"], 0)?;
    change_containers(&engine);
    let absent = "docker-cluster {\ndocker_socket unix:///absent.sock\nhost_ip 192.0.2.6\n}";
    let corefile = block(&engine, &format!("{absent}\n{publisher}"));

    for (flags, created) in [
        (&["--once", "--dry-run"][..], ""),
        (&["--once"], "A 10.0.0.3"),
    ] {
        let output = publish(&corefile, flags, 1)?;
        for text in [
            "no name is updated",
            "moves.example.org",
            "no name is deleted",
            "goes.example.org",
        ] {
            ensure!(output.stdout.contains(text), "{}", output.stdout);
        }
        ensure!(output.stderr.contains("absent.sock"), "{}", output.stderr);
        ensure!(mock.values(ACCOUNT, "new")? == created);
        ensure_put_off(&mock)?;
    }
    Ok(())
}

fn change_containers(engine: &FakeEngine) {
    engine.control().destroy("goes");
    engine.control().destroy("moves");
    engine.control().run(app("moves", "10.0.0.2"));
    engine.control().run(app("new", "10.0.0.3"));
}

fn ensure_put_off(mock: &MockProviders) -> anyhow::Result<()> {
    for label in ["moves", "goes"] {
        ensure!(mock.values(ACCOUNT, label)? == "A 10.0.0.1", "{label}");
    }
    Ok(())
}
