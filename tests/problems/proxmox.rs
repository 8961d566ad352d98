//! Tests of the problems reported for Proxmox. Each keeps the last names, also across a restart.
//!
//! The test of `too_many_machines` is in `faults::memory`.

use anyhow::{Context as _, ensure};
use portolan_testkit::process::free_port;
use portolan_testkit::proxmox::{FakeGuest, FakeProxmox, NodeState, TokenRights};
use portolan_testkit::wait::eventually;

use super::{await_cleared, await_raised};
use crate::proxmox::fixture::LabServer;

const NAMES: [(&str, &str); 4] = [
    ("wiki.home.arpa", "192.0.2.104"),
    ("far.home.arpa", "192.0.2.200"),
    ("pve2.home.arpa", "192.0.2.12"),
    ("192.0.2.200", "far.home.arpa"),
];

/// A cluster of two nodes with a guest on each, and a server that polls the first node.
struct PolledCluster {
    proxmox: FakeProxmox,
    lab: LabServer,
}

impl PolledCluster {
    fn start() -> anyhow::Result<Self> {
        let proxmox = FakeProxmox::start()?;
        proxmox.add_node("pve2", "192.0.2.12")?;
        proxmox.add_container(104, "wiki", "192.0.2.104");
        proxmox.put(
            FakeGuest::container(200, "far")
                .node("pve2")
                .address("192.0.2.200"),
        );
        let lab = LabServer::polling(&proxmox)?;
        lab.await_answers(&NAMES)?;
        lab.await_stored_ca()?;
        Ok(Self { proxmox, lab })
    }

    /// Waits for a problem, which must be the only one, and checks that all names are kept.
    fn await_held(&self, code: &str, text: &str) -> anyhow::Result<()> {
        let lab = &self.lab;
        let problem = await_raised(&lab.server, code, text)?;
        ensure!(problem["remedy"].is_string(), "{problem:#}");
        lab.ensure_answers(&NAMES)?;
        self.await_ttl(5)?;
        ensure!(lab.problems()? == [code], "{}", lab.output("status")?);
        lab.ensure_answers(&NAMES)
    }

    /// Checks [`Self::await_held`] before and after a restart.
    fn await_held_across_restart(&mut self, code: &str, text: &str) -> anyhow::Result<()> {
        self.await_held(code, text)?;
        self.lab.restart()?;
        self.await_held(code, text).context("after the restart")
    }

    fn await_recovery(&self, code: &str) -> anyhow::Result<()> {
        await_cleared(&self.lab.server, code)?;
        self.await_ttl(60)?;
        self.lab.ensure_answers(&NAMES)?;
        ensure!(self.lab.problems()?.is_empty());
        Ok(())
    }

    fn await_ttl(&self, expected: u32) -> anyhow::Result<()> {
        eventually(|| {
            let ttl = self.lab.ttl("far.home.arpa")?;
            ensure!(ttl == expected, "the TTL is {ttl}, not {expected}");
            Ok(())
        })
    }
}

#[test]
fn an_outage_or_an_invalid_list_is_a_problem_and_keeps_the_names() -> anyhow::Result<()> {
    const CODE: &str = "proxmox_away";
    let mut cluster = PolledCluster::start()?;
    let url = cluster.proxmox.url();
    cluster.proxmox.set_node("pve1", NodeState::Offline);
    cluster.await_held_across_restart(CODE, &url)?;

    let too_long = format!("{{\"data\":[{}]}}", " ".repeat(8 << 20));
    for body in ["<html>", "{\"data\":null}", &too_long] {
        cluster.proxmox.set_body("/cluster/resources", Some(body));
        cluster.proxmox.set_node("pve1", NodeState::Online);
        cluster.lab.restart()?;
        cluster.await_held(CODE, &url)?;
    }
    cluster.proxmox.set_body("/cluster/resources", None);
    cluster.await_recovery(CODE)
}

#[test]
fn a_certificate_of_another_ca_is_a_problem_and_keeps_the_names() -> anyhow::Result<()> {
    const CODE: &str = "proxmox_untrusted";
    let mut cluster = PolledCluster::start()?;
    cluster.proxmox.serve_foreign_certificates()?;
    let fingerprint = cluster.proxmox.fingerprint();
    cluster.await_held(CODE, &fingerprint)?;

    let requests = cluster.proxmox.requests("");
    cluster.lab.restart()?;
    cluster.await_held(CODE, &fingerprint)?;
    ensure!(cluster.proxmox.requests("") == requests);
    cluster.proxmox.renew_certificates()?;
    cluster.await_recovery(CODE)
}

#[test]
fn an_expired_token_is_a_problem_and_keeps_the_names() -> anyhow::Result<()> {
    const CODE: &str = "proxmox_token_refused";
    let mut cluster = PolledCluster::start()?;
    cluster.proxmox.set_rights(TokenRights::Expired);
    cluster.await_held_across_restart(CODE, "token")?;
    cluster.proxmox.set_rights(TokenRights::All);
    cluster.await_recovery(CODE)
}

#[test]
fn lost_rights_are_a_problem_and_an_empty_cluster_is_none() -> anyhow::Result<()> {
    const CODE: &str = "proxmox_forbidden";
    let mut cluster = PolledCluster::start()?;
    cluster.proxmox.set_rights(TokenRights::Nothing);
    cluster.await_held_across_restart(CODE, "VM.Audit")?;

    cluster.proxmox.remove(104);
    cluster.proxmox.remove(200);
    cluster.proxmox.set_rights(TokenRights::All);
    await_cleared(&cluster.lab.server, CODE)?;
    cluster.lab.await_answers(&[
        ("wiki.home.arpa", ""),
        ("far.home.arpa", ""),
        ("pve1.home.arpa", "192.0.2.11"),
    ])
}

#[test]
fn a_lost_quorum_is_a_problem_and_keeps_the_names_of_the_other_nodes() -> anyhow::Result<()> {
    const CODE: &str = "proxmox_no_quorum";
    let mut cluster = PolledCluster::start()?;
    cluster.proxmox.set_node("pve1", NodeState::Isolated);
    cluster.proxmox.add_container(105, "new", "192.0.2.105");
    cluster.await_held_across_restart(CODE, "quorum")?;
    cluster
        .lab
        .await_answers(&[("new.home.arpa", "192.0.2.105")])?;
    cluster.proxmox.set_node("pve1", NodeState::Online);
    cluster.await_recovery(CODE)
}

#[test]
fn a_node_that_is_away_is_a_problem_and_keeps_the_names_of_its_guests() -> anyhow::Result<()> {
    const CODE: &str = "proxmox_node_away";
    let mut cluster = PolledCluster::start()?;
    cluster.proxmox.set_node("pve2", NodeState::Offline);
    cluster.await_held(CODE, "pve2")?;
    ensure!(cluster.lab.ttl("wiki.home.arpa")? == 60);

    for state in [
        NodeState::Unreachable,
        NodeState::Hung,
        NodeState::LongOffline,
    ] {
        cluster.lab.server.end()?;
        cluster.proxmox.set_node("pve2", state);
        cluster.lab.start_again()?;
        cluster
            .await_held(CODE, "pve2")
            .with_context(|| format!("{state:?}"))?;
    }
    cluster.proxmox.set_node("pve2", NodeState::Online);
    cluster.await_recovery(CODE)
}

#[test]
fn the_guests_of_a_dead_node_outlast_a_change_of_the_settings() -> anyhow::Result<()> {
    let mut cluster = PolledCluster::start()?;
    cluster.proxmox.set_node("pve2", NodeState::Offline);
    let urls = format!("127.0.0.1:{},{}", free_port(), cluster.proxmox.url());
    let directive = ("\nproxmox\n", "\nproxmox {\nttl 30\n}\n");
    cluster
        .lab
        .restart_changed(directive, ("PROXMOX_URL", &urls))?;
    await_raised(&cluster.lab.server, "proxmox_node_away", "pve2")?;
    eventually(|| {
        ensure!(cluster.lab.ttl("wiki.home.arpa")? == 30);
        Ok(())
    })?;
    cluster.lab.ensure_answers(&NAMES)
}
