//! Tests of `device-names`.

use anyhow::ensure;
use portolan_testkit::docker::FakeContainer;
use portolan_testkit::http;
use portolan_testkit::proxmox::FakeProxmox;
use portolan_testkit::wait::eventually;

use super::lan::Device::{Laptop, Nas};
use super::lan::{DeviceLan, LAPTOP, LAPTOP_MAC, NAS, NAS_MAC};
use crate::proxmox::fixture::{LabServer, with_variables};
use crate::querylog::fixture::BEARER;
use crate::support::portolan;

const DIRECTIVE: &str = "device-names";

/// Waits until the page of a client contains `text`.
fn await_page(lab: &LabServer, client: &str, text: &str) -> anyhow::Result<()> {
    eventually(|| {
        let path = format!("/client?client={client}");
        let response = http::request(lab.server.ports.health, "GET", &path, &[BEARER])?;
        let html = response.success()?.replace("<wbr>", "");
        ensure!(html.contains(text), "no {text:?} in {html}");
        Ok(())
    })
}

#[test]
#[ignore = "needs namespaces, ip"]
fn the_name_follows_a_device_on_both_members_although_it_talks_to_one() -> anyhow::Result<()> {
    const MOVED: &str = "10.99.0.30";
    let mut lan = DeviceLan::new()?;
    lan.add_member(portolan(), DIRECTIVE)?;
    lan.add_member(portolan(), DIRECTIVE)?;
    lan.talk(Nas, NAS, 0)?;
    let confirmation = lan.name_client(&format!("nas {NAS_MAC}"))?;
    ensure!(confirmation.contains("nas.home.arpa"), "{confirmation}");
    lan.await_answers(&[("nas.home.arpa", NAS), (NAS, "nas.home.arpa")])?;
    lan.on(0, |member| await_page(member, "nas", "nas.home.arpa"))?;

    lan.set_addresses(Nas, &[MOVED])?;
    lan.talk(Nas, MOVED, 1)?;
    lan.await_answers(&[
        ("nas.home.arpa", MOVED),
        (MOVED, "nas.home.arpa"),
        (NAS, ""),
    ])
}

#[test]
#[ignore = "needs namespaces, ip"]
fn a_sleeping_device_keeps_its_name_until_another_takes_its_address() -> anyhow::Result<()> {
    let mut lan = DeviceLan::new()?;
    lan.add_member(portolan(), DIRECTIVE)?;
    lan.name_client(&format!("nas {NAS_MAC}"))?;
    lan.talk(Nas, NAS, 0)?;
    lan.await_answers(&[("nas.home.arpa", NAS)])?;

    lan.set_addresses(Nas, &[])?;
    lan.reboot(0)?;
    // Once the laptop has its name, the server has seen the table without the sleeping device.
    lan.name_client(&format!("laptop {LAPTOP_MAC}"))?;
    lan.talk(Laptop, LAPTOP, 0)?;
    lan.await_answers(&[("laptop.home.arpa", LAPTOP)])?;
    lan.on(0, |member| member.ensure_answers(&[("nas.home.arpa", NAS)]))?;

    lan.set_addresses(Laptop, &[NAS])?;
    lan.talk(Laptop, NAS, 0)?;
    lan.await_answers(&[
        ("nas.home.arpa", ""),
        ("laptop.home.arpa", NAS),
        (NAS, "laptop.home.arpa"),
    ])
}

#[test]
#[ignore = "needs namespaces, ip"]
fn a_mac_address_that_devices_share_gives_no_name() -> anyhow::Result<()> {
    const BEHIND: [&str; 2] = ["10.99.0.40", "10.99.0.41"];
    let mut lan = DeviceLan::new()?;
    lan.add_member(portolan(), DIRECTIVE)?;
    lan.set_addresses(Laptop, &BEHIND)?;
    // If the device already knows the member, the kernel confirms both addresses at once.
    lan.talk(Laptop, BEHIND[0], 0)?;
    lan.flush_neighbors(0)?;
    for address in BEHIND {
        lan.talk(Laptop, address, 0)?;
    }
    lan.name_client(&format!("repeater {LAPTOP_MAC}"))?;
    lan.on(0, |member| {
        member.await_output("explain repeater.home.arpa", &["several addresses"])
    })?;
    lan.await_answers(&[("repeater.home.arpa", ""), (BEHIND[0], "")])
}

#[test]
#[ignore = "needs namespaces, ip"]
fn a_container_and_a_guest_win_over_a_device_on_both_members() -> anyhow::Result<()> {
    let mut lan = DeviceLan::new()?;
    let mut container = FakeContainer::new(&"a".repeat(64), "purpose", "test");
    container.name = "wiki".to_owned();
    lan.engine.control().put(container);
    let proxmox = lan.on_host(1, FakeProxmox::start)?;
    proxmox.add_container(104, "mail", "10.99.0.104");
    proxmox.add_container(105, "wiki", "10.99.0.105");
    lan.add_member(portolan(), "proxmox;device-names")?;
    lan.add_member(with_variables(&proxmox), "proxmox;device-names")?;
    let winners = [
        ("wiki.home.arpa", "10.99.0.1"),
        ("mail.home.arpa", "10.99.0.104"),
        ("10.99.0.104", "mail.home.arpa"),
    ];
    lan.await_answers(&winners)?;

    for (client, address, owner) in [
        ("wiki", "10.99.0.77", "container wiki"),
        ("mail", "10.99.0.78", "Proxmox container mail"),
    ] {
        let confirmation = lan.name_client(&format!("{client} {address}"))?;
        ensure!(confirmation.contains(owner), "{confirmation}");
        lan.on(0, |member| await_page(member, client, owner))?;
    }
    lan.name_client("post 10.99.0.104")?;
    lan.await_answers(&[("post.home.arpa", "10.99.0.104")])?;
    (0..2).try_for_each(|number| lan.on(number, |member| member.ensure_answers(&winners)))
}

#[test]
fn single_addresses_give_a_name_and_ranges_give_none() -> anyhow::Result<()> {
    let directives = "blocklist;querylog;clients {;name radio 192.0.2.60;};\
                      device-names {name}.lab.example {;ttl 30;}";
    let lab = LabServer::start(portolan(), directives)?;
    let confirmation = lab.output("client set visitors 192.0.2.128/25")?;
    ensure!(confirmation.contains("no single address"), "{confirmation}");
    let confirmation = lab.output("client set living_room.tv 192.0.2.50 fd00::50")?;
    ensure!(
        confirmation.contains("living-room-tv.lab.example"),
        "{confirmation}"
    );
    lab.await_answers(&[
        ("living-room-tv.lab.example", "192.0.2.50 fd00::50"),
        ("192.0.2.50", "living-room-tv.lab.example"),
        ("visitors.lab.example", ""),
        ("radio.lab.example", ""),
    ])?;
    ensure!(lab.ttl("living-room-tv.lab.example")? == 30);
    ensure!(lab.services("living_room.tv")?.is_empty());

    lab.output("client remove living_room.tv")?;
    lab.await_answers(&[("living-room-tv.lab.example", ""), ("192.0.2.50", "")])
}

#[test]
fn without_the_directive_a_device_has_no_name() -> anyhow::Result<()> {
    let lab = LabServer::start(portolan(), "blocklist;custom-records")?;
    let confirmation = lab.output("client set tv 192.0.2.50")?;
    ensure!(confirmation.contains("192.0.2.50"), "{confirmation}");
    ensure!(!confirmation.contains("home.arpa"), "{confirmation}");
    // A later change of the settings has taken effect once this record is served.
    lab.output("record set later.home.arpa A 192.0.2.51")?;
    lab.await_answers(&[("later.home.arpa", "192.0.2.51")])?;
    lab.ensure_answers(&[("tv.home.arpa", ""), ("192.0.2.50", "")])
}
