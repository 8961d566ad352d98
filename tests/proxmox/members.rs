//! Tests of what Services and `explain` show, on the members of a cluster.

use anyhow::ensure;
use portolan_testkit::process::{ProcessBuilder, free_port};
use portolan_testkit::proxmox::{FakeAgent, FakeGuest, FakeProxmox};
use portolan_testkit::wait::eventually;

use super::fixture::{LabServer, with_variables};
use crate::console::fixture::member;
use crate::console::lists::api_get;
use crate::support::portolan;

const WIKI: [(&str, &str); 2] = [
    ("wiki.home.arpa", "192.0.2.104"),
    ("192.0.2.104", "wiki.home.arpa"),
];

fn start_proxmox() -> anyhow::Result<FakeProxmox> {
    let proxmox = FakeProxmox::start()?;
    proxmox.put(FakeGuest::vm(100, "printer").agent(FakeAgent::Absent));
    proxmox.put(FakeGuest::vm(101, "golden").template());
    proxmox.add_container(104, "wiki", "192.0.2.104");
    proxmox.put(FakeGuest::container(106, "old").status("stopped"));
    Ok(proxmox)
}

/// Starts the members `nas` and `attic`, which both have the directive.
fn start_members(nas: ProcessBuilder, attic: ProcessBuilder) -> anyhow::Result<[LabServer; 2]> {
    let seed = free_port();
    let start = |command, name, port| {
        let directives = format!(
            "proxmox;docker-cluster {{;docker_socket off;host_ip 192.0.2.5;fallthrough;\
             cluster_secret_file token;{};}}",
            member(name, port, seed)
        );
        LabServer::start(command, &directives)
    };
    Ok([
        start(nas, "nas", seed)?,
        start(attic, "attic", free_port())?,
    ])
}

/// Checks that each guest has one row, with its node and its link.
fn ensure_listed(proxmox: &FakeProxmox, lab: &LabServer) -> anyhow::Result<()> {
    for (name, id, state) in [("wiki", "104", "running"), ("old", "106", "stopped")] {
        let row = lab.await_service(name)?;
        let owner = &row["owner"];
        let link = format!("{}/#v1:0:=lxc%2F{id}", proxmox.url());
        ensure!(row["state"] == state, "{row:#}");
        ensure!(owner["kind"] == "proxmox_container", "{row:#}");
        ensure!(owner["id"] == id && owner["place"] == "pve1", "{row:#}");
        ensure!(owner["link"] == link, "{row:#}");
    }
    ensure!(lab.await_service("printer")?["owner"]["kind"] == "proxmox_vm");
    ensure!(lab.await_service("pve1")?["owner"]["kind"] == "proxmox_node");
    ensure!(lab.services("golden")?.is_empty());
    let public = api_get(&lab.server, "services")?.to_string();
    ensure!(!public.contains(&proxmox.url()), "{public}");
    Ok(())
}

#[test]
fn a_member_without_the_variables_answers_lists_and_explains_the_guests() -> anyhow::Result<()> {
    let proxmox = start_proxmox()?;
    let [nas, attic] = start_members(with_variables(&proxmox), portolan())?;
    for lab in [&nas, &attic] {
        lab.await_answers(&WIKI)?;
        ensure_listed(&proxmox, lab)?;
        lab.await_output(
            "explain wiki.home.arpa",
            &["Proxmox container wiki on pve1", "report"],
        )?;
    }
    attic.await_output("explain wiki.home.arpa", &["(listed by nas)"])?;
    nas.await_output(
        "explain printer.home.arpa",
        &["Proxmox VM printer on pve1", "agent"],
    )?;
    nas.await_output("explain old.home.arpa", &["stopped"])
}

#[test]
fn a_guest_that_two_members_poll_has_one_row_and_goes_although_one_has_stopped()
-> anyhow::Result<()> {
    let proxmox = start_proxmox()?;
    let members = start_members(with_variables(&proxmox), with_variables(&proxmox))?;
    for lab in &members {
        // Each member then has the guest from itself and from the other.
        eventually(|| {
            let records = api_get(&lab.server, "records?q=wiki.home.arpa&type=A")?;
            ensure!(records["total"] == 2, "{records:#}");
            Ok(())
        })?;
        lab.ensure_answers(&WIKI)?;
        ensure_listed(&proxmox, lab)?;
        let changes = api_get(&lab.server, "changes")?.to_string();
        ensure!(
            changes.contains("came") && !changes.contains("went"),
            "{changes}"
        );
    }

    // The names that are held for a stopped member must not outlast the guest.
    let [nas, mut attic] = members;
    attic.server.end()?;
    proxmox.remove(104);
    nas.await_answers(&[("wiki.home.arpa", ""), ("192.0.2.104", "")])
}
