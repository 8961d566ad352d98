//! Tests of the names and addresses that guests and nodes get.

use anyhow::{Context as _, ensure};
use portolan_testkit::proxmox::{FakeAgent, FakeGuest, FakeProxmox, ProxmoxVersion};
use portolan_testkit::wait::eventually;
use serde_json::json;

use super::fixture::{LabServer, with_variables};

#[test]
fn running_guests_and_nodes_get_the_addresses_of_their_own_cards() -> anyhow::Result<()> {
    let proxmox = FakeProxmox::start()?;
    proxmox.add_node("pve2", "192.0.2.12")?;
    for guest in [
        FakeGuest::vm(100, "Home-Assistant").address("192.0.2.100"),
        FakeGuest::vm(101, "desktop")
            .agent(FakeAgent::Windows)
            .address("192.0.2.101"),
        FakeGuest::vm(102, "VM 102").address("192.0.2.102"),
        FakeGuest::vm(103, "appliance")
            .agent(FakeAgent::Absent)
            .static_address("192.0.2.103"),
        FakeGuest::container(104, "wiki")
            .tags("lan;web")
            .static_address("192.0.2.4")
            .address("192.0.2.104")
            .address("192.0.2.250")
            .address("fd00::104")
            .address("2001:db8::5d3a:91c4:7e20:b6f8"),
        FakeGuest::container(105, "login.example.net").address("192.0.2.105"),
        FakeGuest::container(106, "old")
            .status("stopped")
            .static_address("192.0.2.106"),
        FakeGuest::container(107, "private")
            .tags("web;no-dns")
            .address("192.0.2.107"),
        FakeGuest::vm(108, "golden")
            .template()
            .static_address("192.0.2.108"),
        FakeGuest::container(200, "far")
            .node("pve2")
            .tags(" ")
            .address("192.0.2.200"),
    ] {
        proxmox.put(guest);
    }
    let lab = LabServer::polling(&proxmox)?;
    lab.await_answers(&[
        ("home-assistant.home.arpa", "192.0.2.100"),
        ("desktop.home.arpa", "192.0.2.101"),
        ("vm-102.home.arpa", "192.0.2.102"),
        ("appliance.home.arpa", "192.0.2.103"),
        ("wiki.home.arpa", "192.0.2.104 192.0.2.250 fd00::104"),
        ("login.home.arpa", "192.0.2.105"),
        ("far.home.arpa", "192.0.2.200"),
        ("pve1.home.arpa", "192.0.2.11"),
        ("pve2.home.arpa", "192.0.2.12"),
        ("192.0.2.104", "wiki.home.arpa"),
        ("fd00::104", "wiki.home.arpa"),
        ("192.0.2.12", "pve2.home.arpa"),
        ("login.example.net", ""),
        ("old.home.arpa", ""),
        ("private.home.arpa", ""),
        ("golden.home.arpa", ""),
        ("172.17.0.1", ""),
    ])?;
    ensure!(lab.ttl("wiki.home.arpa")? == 60);
    ensure!(lab.problems()?.is_empty(), "{}", lab.output("status")?);

    proxmox.add_container(109, "new", "192.0.2.109");
    proxmox.put(FakeGuest::container(104, "wiki").status("stopped"));
    proxmox.add_container(200, "near", "192.0.2.201");
    proxmox.put(FakeGuest::vm(102, "VM 102").status("paused"));
    proxmox.remove(105);
    lab.await_answers(&[
        ("new.home.arpa", "192.0.2.109"),
        ("near.home.arpa", "192.0.2.201"),
        ("vm-102.home.arpa", "192.0.2.102"),
        ("far.home.arpa", ""),
        ("wiki.home.arpa", ""),
        ("login.home.arpa", ""),
        ("192.0.2.104", ""),
    ])
}

#[test]
fn an_odd_guest_spoils_only_itself() -> anyhow::Result<()> {
    let proxmox = FakeProxmox::start()?;
    for entry in [
        json!(null),
        json!({ "type": "lxc", "vmid": [], "node": 7, "name": {} }),
        json!({ "type": "lxc", "vmid": 90, "node": "../x", "name": "a", "status": "running" }),
        json!({ "type": "qemu", "vmid": 91, "node": "pve1", "name": "gone", "status": "running" }),
        json!({
            "type": "lxc", "vmid": "92", "node": "pve1", "name": "strings", "status": "running",
            "template": "", "uptime": -5,
        }),
    ] {
        proxmox.add_resource(entry);
    }
    let config = json!({ "data": { "net0": "hwaddr=BC:24:11:00:00:92,ip=192.0.2.92/24" } });
    proxmox.set_body("/nodes/pve1/lxc/92/config", Some(&config.to_string()));
    for guest in [
        FakeGuest::container(100, "starting").status("unknown"),
        FakeGuest::container(101, "garbled").address("192.0.2.101"),
        FakeGuest::container(102, "cardless").setting("net0", "=,,hwaddr=BC:24,ip=/"),
        FakeGuest::container(103, &"x".repeat(300)).address("no address"),
        FakeGuest::vm(104, "refusing")
            .agent(FakeAgent::Refusing)
            .static_address("192.0.2.104"),
        FakeGuest::container(105, "2048").address("192.0.2.105"),
        FakeGuest::vm(106, "mail").address("192.0.2.106"),
    ] {
        proxmox.put(guest);
    }
    proxmox.set_body("/nodes/pve1/lxc/101/interfaces", Some("{\"data\":[{"));

    let lab = LabServer::polling(&proxmox)?;
    lab.await_answers(&[
        ("strings.home.arpa", "192.0.2.92"),
        ("refusing.home.arpa", "192.0.2.104"),
        ("2048.home.arpa", "192.0.2.105"),
        ("mail.home.arpa", "192.0.2.106"),
        ("garbled.home.arpa", ""),
        ("cardless.home.arpa", ""),
        ("gone.home.arpa", ""),
    ])?;
    ensure!(lab.problems()?.is_empty(), "{}", lab.output("status")?);
    ensure!(proxmox.requests("/../").is_empty());
    Ok(())
}

#[test]
fn a_contested_name_goes_to_another_source_then_a_node_then_the_lowest_id() -> anyhow::Result<()> {
    let proxmox = FakeProxmox::start()?;
    proxmox.add_container(100, "pve1", "192.0.2.100");
    proxmox.add_container(101, "wiki.old.example", "192.0.2.101");
    proxmox.add_container(102, "Wiki", "192.0.2.102");
    proxmox.add_container(103, "nas", "192.0.2.103");
    proxmox.add_container(104, "mail", "192.0.2.104");
    let hosts = "192.0.2.7 nas.home.arpa\n192.0.2.104 post.example.org\n";
    let command = with_variables(&proxmox).file("hosts", hosts);
    let lab = LabServer::start(command, "proxmox;hosts hosts {;fallthrough;}")?;
    lab.await_answers(&[
        ("mail.home.arpa", "192.0.2.104"),
        ("pve1.home.arpa", "192.0.2.11"),
        ("wiki.home.arpa", "192.0.2.101"),
        ("nas.home.arpa", "192.0.2.7"),
        ("192.0.2.104", "post.example.org"),
        ("192.0.2.102", ""),
    ])?;
    for loser in ["Wiki", "nas"] {
        let row = lab.await_service(loser)?;
        ensure!(row["reason"].is_string(), "{row:#}");
    }
    Ok(())
}

#[test]
fn patterns_the_tag_and_the_ttl_can_be_chosen() -> anyhow::Result<()> {
    let proxmox = FakeProxmox::start()?;
    let container = |id, name| FakeGuest::container(id, name).address(&format!("192.0.2.{id}"));
    proxmox.put(container(100, "hidden").tags("secret"));
    proxmox.put(container(101, "wiki").tags("no-dns"));
    let directive = "proxmox {;names *.{name}.lab.example {name}.{node}.lab.example;\
                     names id{id}.lab.example;exclude_tag secret;ttl 30;}";
    let lab = LabServer::start(with_variables(&proxmox), directive)?;
    lab.await_answers(&[
        ("www.wiki.lab.example", "192.0.2.101"),
        ("wiki.pve1.lab.example", "192.0.2.101"),
        ("id101.lab.example", "192.0.2.101"),
        ("192.0.2.101", "wiki.pve1.lab.example"),
        ("wiki.home.arpa", ""),
        ("id100.lab.example", ""),
    ])?;
    ensure!(lab.ttl("id101.lab.example")? == 30);
    Ok(())
}

#[test]
fn version_8_refuses_agents_and_its_guests_still_get_names() -> anyhow::Result<()> {
    let proxmox = FakeProxmox::start()?;
    proxmox.set_version(ProxmoxVersion::Eight);
    proxmox.put(
        FakeGuest::vm(100, "mail")
            .address("192.0.2.200")
            .static_address("192.0.2.100"),
    );
    proxmox.add_container(104, "wiki", "192.0.2.104");
    let lab = LabServer::polling(&proxmox)?;
    lab.await_answers(&[
        ("mail.home.arpa", "192.0.2.100"),
        ("wiki.home.arpa", "192.0.2.104"),
    ])?;
    ensure!(eventually(|| !proxmox.requests("/agent/").is_empty()));
    ensure!(lab.problems()?.is_empty(), "{}", lab.output("status")?);
    Ok(())
}

#[test]
fn a_dynamic_record_wins_over_a_guest() -> anyhow::Result<()> {
    let proxmox = FakeProxmox::start()?;
    proxmox.add_container(104, "wiki", "192.0.2.104");
    let directives = "proxmox;zone home.arpa;dynupdate home.arpa";
    let lab = LabServer::start(with_variables(&proxmox), directives)?;
    lab.await_answers(&[("wiki.home.arpa", "192.0.2.104")])?;

    let confirmation = lab.output("record set wiki.home.arpa A 192.0.2.9")?;
    lab.ensure_answers(&[("wiki.home.arpa", "192.0.2.9")])
        .context(confirmation)
}
