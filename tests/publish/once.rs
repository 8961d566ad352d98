//! Tests of `portolan publish --once` and `--withdraw`.

use anyhow::ensure;

use super::fixture::{block, container, corefile, key_file};
use super::mock::{MockProviders, PROVIDERS, TOKEN};
use super::peer::UpdateServerKind;
use crate::cli::fixture::{CommandOutput, run};
use crate::docker::fake::FakeEngine;
use crate::server::ServerPorts;

#[test]
#[ignore = "needs bind, dig"]
fn one_cycle_publishes_and_a_withdrawal_leaves_the_zone_as_it_was() -> anyhow::Result<()> {
    let peer = UpdateServerKind::Bind.start()?;
    let mut engine = FakeEngine::in_temp_dir()?;
    let before = peer.records()?;
    for n in 0..8 {
        engine.control().run(container(
            &format!("c{n}"),
            &format!("n{n}.example.org"),
            "198.51.100.7",
        ));
    }
    let [plain, blind, careful] = ["", "no_axfr", "policy upsert-only"].map(|line| {
        corefile(
            &engine,
            peer.addr(),
            &format!("key_file portolan.key\n{line}"),
        )
    });
    ensure!(
        publish(&plain, &["--once", "--dry-run"], 4)?
            .stdout
            .contains("would create")
    );
    ensure!(peer.records()? == before);
    publish(&plain, &["--once"], 0)?;
    publish(&plain, &["--once", "--dry-run"], 0)?;
    engine.control().destroy("c0");
    publish(&plain, &["--once"], 0)?;
    for n in 1..8 {
        engine.control().destroy(&format!("c{n}"));
    }
    ensure!(publish(&plain, &["--once"], 4)?.stdout.contains("held"));
    let member = plain.replace("host_ip", "cluster_enabled true\nhost_ip");
    ensure!(
        publish(&member, &["--once"], 1)?
            .stderr
            .contains("other members")
    );
    engine.end();
    ensure!(
        publish(&plain, &["--once"], 1)?
            .stderr
            .contains("docker_socket")
    );
    ensure!(
        publish(&blind, &["--withdraw"], 1)?
            .stdout
            .contains("cannot be listed")
    );
    publish(&plain, &["--withdraw", "--dry-run"], 4)?;
    publish(&plain, &["--withdraw", "--once"], 2)?;
    ensure!(peer.records()?.len() == before.len() + 14);
    publish(&careful, &["--withdraw"], 0)?;
    ensure!(peer.records()? == before);
    Ok(())
}

#[test]
#[ignore = "needs python"]
fn a_withdrawal_at_each_provider_spares_other_owners() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let engine = FakeEngine::in_temp_dir()?;
    let ours = block(
        &engine,
        &PROVIDERS.map(|it| mock.directive(it, "")).concat(),
    );
    for flag in ["--once", "--withdraw"] {
        ensure!(
            publish(&ours, &[flag], 4)?
                .stdout
                .contains("no record is ours")
        );
    }
    let zones = || PROVIDERS.map(|it| mock.control(it, "zone").ok());
    engine
        .control()
        .run(container("a", "a.example.org", "198.51.100.1"));
    publish(&ours.replace("owner home", "owner away"), &["--once"], 0)?;
    let before = zones();
    engine
        .control()
        .run(container("b", "b.example.org", "198.51.100.1"));
    publish(&ours, &["--once"], 0)?;
    ensure!(
        zones()
            .iter()
            .zip(&before)
            .all(|(now, before)| now != before)
    );
    publish(&ours, &["--withdraw"], 0)?;
    ensure!(zones() == before);
    Ok(())
}

#[test]
#[ignore = "needs python"]
fn the_log_claims_no_change_and_no_further_attempt_that_is_not_made() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let engine = FakeEngine::in_temp_dir()?;
    engine
        .control()
        .run(container("a", "refused.example.org", "198.51.100.1"));
    let corefile = block(&engine, &mock.directive("gandi", ""));
    let log = publish(&corefile, &["--once"], 4)?.stdout;
    ensure!(log.contains("planned changes"), "{log}");
    ensure!(!log.contains("changes applied"), "{log}");
    mock.control("gandi", "set revoked")?;
    let log = publish(&corefile, &["--once"], 1)?.stdout;
    ensure!(log.contains("reconciliation failed"), "{log}");
    ensure!(!log.contains("backing off"), "{log}");
    Ok(())
}

/// Runs `portolan publish` with `flags` and checks that it exits with `code`.
pub(super) fn publish(corefile: &str, flags: &[&str], code: i32) -> anyhow::Result<CommandOutput> {
    let corefile = ServerPorts::choose().fill(corefile);
    let key = key_file();
    let files = [
        ("Corefile", &*corefile),
        ("portolan.key", &key),
        ("token", TOKEN),
    ];
    let ended = run(
        &[&["publish", "--conf", "Corefile"], flags].concat(),
        &files,
    )?;
    ended.ensure_code(code)?;
    Ok(ended)
}
