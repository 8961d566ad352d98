//! Tests of which servers get the token, and of the choice between several URLs.

use std::fs;

use anyhow::ensure;
use portolan_testkit::proxmox::{FakeGuest, FakeProxmox, NodeState, TOKEN, TokenRights};

use super::fixture::{LabServer, with_variables};
use crate::deploy::files::files_below;
use crate::problems::await_raised;
use crate::querylog::fixture::api;
use crate::support::portolan;

const WIKI: (&str, &str) = ("wiki.home.arpa", "192.0.2.104");

fn with_wiki() -> anyhow::Result<FakeProxmox> {
    let proxmox = FakeProxmox::start()?;
    proxmox.add_container(104, "wiki", WIKI.1);
    Ok(proxmox)
}

#[test]
fn an_unknown_certificate_gets_no_request_and_status_shows_its_fingerprint() -> anyhow::Result<()> {
    let proxmox = with_wiki()?;
    let other = FakeProxmox::start()?;
    let command = portolan()
        .file("ca.pem", other.ca_pem())
        .env("PROXMOX_URL", &proxmox.url())
        .env("PROXMOX_TOKEN", TOKEN);
    for command in [
        command.clone(),
        command.clone().env("PROXMOX_CA_FILE", "ca.pem"),
        command.env("PROXMOX_FINGERPRINT", &other.fingerprint()),
    ] {
        let lab = LabServer::start(command, "proxmox")?;
        lab.await_output("status", &[&proxmox.fingerprint()])?;
        ensure!(lab.problems()? == ["proxmox_untrusted"]);
        ensure!(proxmox.requests("").is_empty());
    }
    Ok(())
}

#[test]
fn the_remembered_ca_vouches_for_renewals_and_for_the_other_nodes() -> anyhow::Result<()> {
    let proxmox = with_wiki()?;
    let second = proxmox.add_node("pve2", "192.0.2.12")?;
    let urls = format!("{}, {}", proxmox.url(), second.url);
    let fingerprint = proxmox.fingerprint().replace(':', "").to_lowercase();
    let command = with_variables(&proxmox)
        .env("PROXMOX_URL", &urls)
        .env("PROXMOX_FINGERPRINT", &fingerprint);
    let mut lab = LabServer::start(command, "proxmox")?;
    lab.await_answers(&[WIKI])?;
    lab.await_stored_ca()?;

    proxmox.renew_certificates()?;
    proxmox.add_container(105, "renewed", "192.0.2.105");
    lab.await_answers(&[("renewed.home.arpa", "192.0.2.105")])?;

    // The first node is dead, and then it has no quorum. The second knows better in both cases.
    for (id, state) in [(106, NodeState::Offline), (107, NodeState::Isolated)] {
        lab.server.end()?;
        proxmox.set_node("pve1", state);
        let address = format!("192.0.2.{id}");
        let guest = FakeGuest::container(id, &format!("ct{id}"));
        proxmox.put(guest.node("pve2").address(&address));
        lab.start_again()?;
        lab.await_answers(&[(&format!("ct{id}.home.arpa"), &address), WIKI])?;
        await_raised(&lab.server, "proxmox_node_away", "pve1")?;
        ensure!(lab.problems()? == ["proxmox_node_away"]);
    }
    Ok(())
}

#[test]
fn a_directive_with_urls_reads_its_files_and_no_variable() -> anyhow::Result<()> {
    let proxmox = with_wiki()?;
    let other = FakeProxmox::start()?;
    let command = with_variables(&other)
        .env("PROXMOX_TOKEN", "other@pve!dns=0123")
        .file("ca.pem", proxmox.ca_pem())
        .file("proxmox.token", &format!("{TOKEN}\n"));
    let directive = format!(
        "proxmox {}/api2/json {{;token_file proxmox.token;ca_file ca.pem;}}",
        proxmox.url()
    );
    LabServer::start(command, &directive)?.await_answers(&[WIKI])?;
    ensure!(other.connections() == 0);
    Ok(())
}

#[test]
fn the_token_is_in_no_output() -> anyhow::Result<()> {
    let (_, secret) = TOKEN.split_once('=').unwrap_or_default();
    let proxmox = with_wiki()?;
    let mut lab = LabServer::start(with_variables(&proxmox), "debug;blocklist;proxmox")?;
    lab.await_answers(&[WIKI])?;
    let mut outputs = vec![lab.server.output()];
    proxmox.set_rights(TokenRights::Expired);
    lab.restart()?;
    await_raised(&lab.server, "proxmox_token_refused", "")?;

    for line in [
        "status",
        "status --json",
        "services --json",
        "explain wiki.home.arpa",
        "backup -",
    ] {
        outputs.push(lab.output(line)?);
    }
    outputs.push(api(&lab.server, "GET", "sources")?.to_string());
    outputs.push(lab.server.output());
    for path in files_below(lab.state.path())? {
        outputs.push(String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).into_owned());
    }
    for output in outputs {
        ensure!(!output.contains(secret), "{output}");
    }
    Ok(())
}
