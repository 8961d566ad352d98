//! Tests of Proxmox guests that send queries.

use anyhow::ensure;
use portolan_testkit::proxmox::{FakeAgent, FakeGuest, FakeProxmox};
use portolan_testkit::wait::eventually;

use super::lan::Device::{Laptop, Nas};
use super::lan::{DeviceLan, LAPTOP, NAS, NAS_MAC};
use crate::proxmox::fixture::with_variables;
use crate::querylog::fixture::{await_entries, column};
use crate::support::portolan;

#[test]
#[ignore = "needs namespaces, ip"]
fn a_vm_without_an_agent_is_found_by_its_mac_address() -> anyhow::Result<()> {
    let mut lan = DeviceLan::new()?;
    let proxmox = lan.on_host(0, FakeProxmox::start)?;
    proxmox.put(
        FakeGuest::vm(100, "nas")
            .agent(FakeAgent::Absent)
            .mac(NAS_MAC)
            .static_address("10.99.0.100"),
    );
    lan.add_member(with_variables(&proxmox), "proxmox")?;
    lan.add_member(portolan(), "proxmox")?;
    lan.await_answers(&[("nas.home.arpa", "10.99.0.100")])?;

    lan.talk(Nas, NAS, 0)?;
    lan.await_answers(&[("nas.home.arpa", NAS), (NAS, "nas.home.arpa")])?;
    let row = lan.on(1, |member| member.await_service("nas"))?;
    ensure!(row["owner"]["address_origin"] == "neighbor", "{row:#}");
    Ok(())
}

#[test]
#[ignore = "needs namespaces, ip"]
fn a_guest_names_its_queries_in_the_log_of_each_member() -> anyhow::Result<()> {
    let mut lan = DeviceLan::new()?;
    let proxmox = lan.on_host(0, FakeProxmox::start)?;
    proxmox.add_container(104, "wiki", LAPTOP);
    lan.add_member(with_variables(&proxmox), "proxmox")?;
    lan.add_member(portolan(), "proxmox")?;
    lan.await_answers(&[("wiki.home.arpa", LAPTOP)])?;

    for (number, name) in ["first.home.arpa", "second.home.arpa"].iter().enumerate() {
        lan.query(Laptop, LAPTOP, number, name)?;
        lan.on(number, |member| {
            eventually(|| {
                let entries = await_entries(&member.server, &format!("q={name}"), 1)?;
                ensure!(column(&entries, "client_name") == ["wiki"], "{entries:#?}");
                Ok(())
            })
        })?;
    }
    Ok(())
}
