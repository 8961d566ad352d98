//! The named devices and their addresses. This does no I/O, and reads no clock.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Instant;

use portolan_clients::{ClientId, ClientName, DeviceLocation, MacAddress, NeighborView};
use portolan_household::client::Client;
use portolan_proto::Name;
use portolan_source::Item;
use portolan_source::machines::{Machine, MachineNaming, NoAddress, is_usable};
use portolan_table::{AddressOrigin, ItemFacts, LocalSource, TableLayerId};

use crate::words::{DEVICE, GROUP};

/// The clients of the household that have IDs. The others take their names from the Corefile or a container.
#[derive(Debug, Default)]
pub(crate) struct Devices(BTreeMap<ClientName, Device>);

#[derive(Debug)]
struct Device {
    source: LocalSource,
    names: Vec<Name>,
    macs: Vec<MacAddress>,
    /// The single addresses that the user has given.
    given: Vec<IpAddr>,
    location: DeviceLocation,
}

impl Devices {
    /// Replaces the devices. `last_known` returns the item that one had before a restart, or under another name.
    pub(crate) fn replace<'a>(
        &mut self,
        clients: impl Iterator<Item = &'a Client>,
        naming: &MachineNaming,
        last_known: impl Fn(&LocalSource) -> Option<Item>,
    ) {
        let mut former = std::mem::take(&mut self.0);
        for client in clients.filter(|client| !client.ids.is_empty()) {
            let mut device = Device::new(client, naming);
            let same = former
                .remove(&client.name)
                .filter(|same| same.macs.iter().any(|mac| device.macs.contains(mac)));
            if let Some(same) = same {
                device.location = same.location;
            } else if let Some(item) = last_known(&device.source)
                && item.source.facts().address_origin == Some(AddressOrigin::Neighbor)
                && !device.macs.is_empty()
            {
                device.location = DeviceLocation::resume(&item.addresses());
            }
            self.0.insert(client.name, device);
        }
    }

    /// Returns whether any device is looked for in the neighbor table.
    pub(crate) fn have_macs(&self) -> bool {
        self.0.values().any(|device| !device.macs.is_empty())
    }

    /// Follows the devices in the neighbor table. `hints` returns the addresses that a name has. Returns whether
    /// anything has changed.
    pub(crate) fn locate(
        &mut self,
        hints: impl Fn(&Name) -> Vec<IpAddr>,
        view: &mut NeighborView,
        now: Instant,
    ) -> bool {
        let mut has_changed = false;
        for device in self.0.values_mut().filter(|device| !device.macs.is_empty()) {
            has_changed |= device.location.observe(&device.macs, view, now);
            let hints = device.names.first().map_or_default(&hints);
            device.location.probe(&device.macs, &hints, view, now);
        }
        has_changed
    }

    pub(crate) fn items(&self, naming: &MachineNaming, layer: TableLayerId) -> Vec<Item> {
        let mut items = naming.items(layer);
        self.0
            .values()
            .filter_map(|device| items.item(device.machine()))
            .collect()
    }
}

/// Returns the DNS names for which a client asks.
pub(crate) fn names_of(client: ClientName, naming: &MachineNaming) -> Vec<Name> {
    naming.names(&[("{name}", client.as_str())])
}

impl Device {
    fn new(client: &Client, naming: &MachineNaming) -> Self {
        let mut macs = Vec::new();
        let mut given = Vec::new();
        for id in &client.ids {
            match id {
                ClientId::Mac(mac) => macs.push(*mac),
                ClientId::Network(network) if id.is_single() => given.push(network.addr()),
                ClientId::Network(_) => {}
            }
        }
        given.retain(|address| is_usable(*address));
        macs.sort_unstable();
        let id: Vec<_> = macs.iter().map(ToString::to_string).collect();
        Self {
            source: LocalSource::new(&DEVICE, GROUP.into(), client.name.as_str().into())
                .with_id(id.join(" ").into()),
            names: names_of(client.name, naming),
            macs,
            given,
            location: DeviceLocation::default(),
        }
    }

    fn machine(&self) -> Machine {
        let found = self.addresses();
        let facts = ItemFacts {
            address_origin: found.as_ref().ok().map(|(origin, _)| *origin),
            ..ItemFacts::default()
        };
        Machine {
            source: self.source.clone().with_facts(facts),
            names: self.names.clone(),
            addresses: found.map(|(_, addresses)| addresses),
        }
    }

    fn addresses(&self) -> Result<(AddressOrigin, Vec<IpAddr>), NoAddress> {
        let mut located = self.location.addresses();
        if !located.is_empty() && !self.location.is_shared() {
            located.extend(self.given.iter().filter(|address| address.is_ipv6()));
            return Ok((AddressOrigin::Neighbor, located));
        }
        if !self.given.is_empty() {
            return Ok((AddressOrigin::Configured, self.given.clone()));
        }
        Err(if self.macs.is_empty() {
            NoAddress::new(
                "it has no single address",
                "For one device, give the client its MAC address or its address.",
            )
        } else if self.location.is_shared() {
            NoAddress::new(
                "several addresses use its MAC address, as they do behind a Wi-Fi repeater",
                "Give the device a fixed address, and name it by that.",
            )
        } else {
            NoAddress::new(
                "its address is not known yet",
                "It is found within seconds of sending a query to Portolan over IPv4, from the same network. \
                 If it sends none, give it a fixed address, and name it by that.",
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use portolan_household::group::default_name;

    use super::*;

    const LAYER: TableLayerId = TableLayerId(0);

    #[test]
    fn only_single_addresses_give_a_name() {
        let clients = [
            client("container", ""),
            client("guests", "10.0.1.0/24"),
            client("nas", "10.0.0.5 fd00::5 fe80::5 10.0.2.0/24"),
            client("phone", "02:00:00:00:00:01"),
        ];
        let items = items_of(&clients, None);
        assert_eq!(
            describe(&items),
            ["guests:", "nas: 10.0.0.5 fd00::5", "phone:"]
        );
    }

    #[test]
    fn the_last_address_of_a_mac_address_outlasts_a_restart_and_replaces_a_given_one() {
        let clients = [
            client("nas", "02:00:00:00:00:01 10.0.0.5 fd00::5"),
            client("tv", "10.0.0.6"),
        ];
        for (origin, expected) in [
            (AddressOrigin::Neighbor, "nas: 10.0.0.9 fd00::5"),
            (AddressOrigin::Configured, "nas: 10.0.0.5 fd00::5"),
        ] {
            let mut stored = items_of(&[client("nas", "10.0.0.9")], None).remove(0);
            stored.source = stored.source.with_facts(ItemFacts {
                address_origin: Some(origin),
                ..ItemFacts::default()
            });
            assert_eq!(
                describe(&items_of(&clients, Some(&stored))),
                [expected, "tv: 10.0.0.6"]
            );
        }
    }

    fn items_of(clients: &[Client], stored: Option<&Item>) -> Vec<Item> {
        let naming = MachineNaming::new(Vec::new(), None).unwrap();
        let mut devices = Devices::default();
        devices.replace(clients.iter(), &naming, |_| stored.cloned());
        devices.items(&naming, LAYER)
    }

    fn describe(items: &[Item]) -> Vec<String> {
        let describe = |item: &Item| {
            let addresses = item.addresses();
            addresses
                .iter()
                .fold(format!("{}:", item.source.name), |text, address| {
                    format!("{text} {address}")
                })
        };
        items.iter().map(describe).collect()
    }

    fn client(name: &str, ids: &str) -> Client {
        Client {
            name: ClientName::parse(name).unwrap(),
            label: None,
            ids: ids
                .split_whitespace()
                .map(|id| ClientId::parse(id).unwrap())
                .collect(),
            group: default_name(),
        }
    }
}
