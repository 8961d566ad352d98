//! Reads the neighbor table for [`DeviceLocation`](super::DeviceLocation), and sends its probes.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use portolan_host_network::{HostInterfaceAddress, NeighborState, for_each_neighbor, interfaces};

use crate::links::HostLinks;
use crate::mac::MacAddress;
use crate::neighbors::MAX_NEIGHBORS;

/// Reads the neighbor table again and again.
#[derive(Debug, Default)]
pub struct NeighborReader {
    interfaces: Vec<HostInterfaceAddress>,
    links: Arc<HostLinks>,
    interfaces_read: Option<Instant>,
}

/// The IPv4 neighbors at one moment, and the probes that are to be sent.
#[derive(Debug, Default)]
pub struct NeighborView {
    pub(super) links: Arc<HostLinks>,
    entries: BTreeMap<Ipv4Addr, ViewEntry>,
    by_mac: BTreeSet<(MacAddress, Ipv4Addr)>,
    pub(super) probes: Vec<Ipv4Addr>,
}

/// The state of one address. If several links have it, the greatest counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ViewEntry {
    Failed,
    Incomplete,
    Stale(MacAddress),
    Confirmed(Instant, MacAddress),
}

/// The interval at which this host's own addresses are read.
const INTERFACES_INTERVAL: Duration = Duration::from_secs(10);

/// The maximum number of probes in one round. Each may take an entry of the kernel's table, which usually has 1,024.
const MAX_PROBES: usize = 16;

impl NeighborReader {
    /// The time between two rounds. The kernel relies on a confirmation for at least 15 s.
    pub const INTERVAL: Duration = Duration::from_secs(2);

    /// Passes the current neighbors to `follow`, and sends the probes for which that has asked. A table that cannot
    /// be read is empty, so the last addresses stay.
    pub fn round<T>(&mut self, now: Instant, follow: impl FnOnce(&mut NeighborView) -> T) -> T {
        if self
            .interfaces_read
            .is_none_or(|time| now >= time + INTERFACES_INTERVAL)
        {
            self.interfaces = interfaces().unwrap_or_default();
            self.links = Arc::new(HostLinks::new(&self.interfaces));
            self.interfaces_read = Some(now);
        }
        let mut view = self.read(now);
        let result = follow(&mut view);
        for address in view.probes {
            self.links.solicit(address.into());
        }
        result
    }

    fn read(&self, now: Instant) -> NeighborView {
        let mut view = NeighborView {
            links: Arc::clone(&self.links),
            ..NeighborView::default()
        };
        // The machine that is looked for may be this one.
        for own in &self.interfaces {
            if let Some(mac) = own
                .link_address
                .and_then(|octets| MacAddress::from_unicast(&octets))
            {
                let time = self.interfaces_read.unwrap_or(now);
                view.add(own.address, ViewEntry::Confirmed(time, mac));
            }
        }
        drop(for_each_neighbor(|neighbor| {
            let mac = neighbor.link_address.and_then(MacAddress::from_unicast);
            let confirmed = neighbor
                .confirmation_age
                .and_then(|age| now.checked_sub(age));
            let entry = match (mac, confirmed) {
                (Some(mac), Some(time)) => ViewEntry::Confirmed(time, mac),
                (Some(mac), None) => ViewEntry::Stale(mac),
                (None, _) if neighbor.state == NeighborState::Failed => ViewEntry::Failed,
                (None, _) => ViewEntry::Incomplete,
            };
            view.add(neighbor.hop.address, entry);
        }));
        view
    }
}

impl NeighborView {
    pub(super) fn add(&mut self, address: IpAddr, entry: ViewEntry) {
        let IpAddr::V4(address) = address else {
            return;
        };
        // A device gives itself a link-local address while DHCP fails.
        if address.is_link_local() || self.entries.len() >= MAX_NEIGHBORS {
            return;
        }
        let known = self.entries.entry(address).or_insert(entry);
        *known = entry.max(*known);
        self.by_mac.extend(entry.mac().map(|mac| (mac, address)));
    }

    /// Iterates over the addresses of `macs`, each with its MAC address and the time of its confirmation.
    pub(super) fn entries_of(
        &self,
        macs: &[MacAddress],
    ) -> impl Iterator<Item = (Ipv4Addr, MacAddress, Option<Instant>)> {
        macs.iter()
            .flat_map(|mac| {
                self.by_mac
                    .range((*mac, Ipv4Addr::UNSPECIFIED)..=(*mac, Ipv4Addr::BROADCAST))
            })
            .filter_map(|(mac, address)| match *self.entries.get(address)? {
                ViewEntry::Confirmed(time, owner) if owner == *mac => {
                    Some((*address, owner, Some(time)))
                }
                ViewEntry::Stale(owner) if owner == *mac => Some((*address, owner, None)),
                _ => None,
            })
    }

    /// Returns whether a device with none of `macs` has the address.
    pub(super) fn is_taken(&self, address: Ipv4Addr, macs: &[MacAddress]) -> bool {
        self.entries
            .get(&address)
            .and_then(|entry| entry.mac())
            .is_some_and(|mac| !macs.contains(&mac))
    }

    /// Returns whether the address is on a link of this host, and the kernel has not given up on it.
    pub(super) fn may_answer(&self, address: Ipv4Addr) -> bool {
        match self.entries.get(&address) {
            Some(entry) => *entry != ViewEntry::Failed,
            None => self.is_on_link(address),
        }
    }

    pub(super) fn is_on_link(&self, address: Ipv4Addr) -> bool {
        self.links.has_neighbor(address.into())
    }

    pub(super) fn is_confirmed(&self, address: Ipv4Addr) -> bool {
        matches!(self.entries.get(&address), Some(ViewEntry::Confirmed(..)))
    }

    pub(super) fn has_entry(&self, address: Ipv4Addr) -> bool {
        self.entries.contains_key(&address)
    }

    /// Asks for a probe. Returns `false` if the address is on no link of this host, or the round is full.
    pub(super) fn probe(&mut self, address: Ipv4Addr) -> bool {
        let is_sent = self.probes.len() < MAX_PROBES && self.is_on_link(address);
        if is_sent {
            self.probes.push(address);
        }
        is_sent
    }
}

impl ViewEntry {
    fn mac(self) -> Option<MacAddress> {
        match self {
            Self::Stale(mac) | Self::Confirmed(_, mac) => Some(mac),
            Self::Failed | Self::Incomplete => None,
        }
    }
}
