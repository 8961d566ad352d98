//! Follows a device from one IPv4 address to the next, by its MAC addresses. This does no I/O, and reads no clock.
//!
//! The neighbor table keeps an old address beside the new one, so an address counts only once the kernel has
//! confirmed it. A *probe* is an empty datagram, which makes the kernel ask. Only addresses that the table or a DNS
//! name already has are probed, and a device that stays at one address is left alone, because it may be asleep.

#[cfg(test)]
mod tests;
mod view;

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::time::{Duration, Instant};

pub use self::view::{NeighborReader, NeighborView};
use crate::mac::MacAddress;

/// The IPv4 addresses of one device.
#[derive(Debug, Default)]
pub struct DeviceLocation {
    /// The addresses, of which the last has the latest confirmation.
    known: Vec<KnownAddress>,
    /// The time until which several devices are taken to use one of the MAC addresses.
    shared_until: Option<Instant>,
    /// The hints that have been probed.
    tried_hints: Vec<Ipv4Addr>,
    last_probes: BTreeMap<Ipv4Addr, Instant>,
}

/// An address that the device has or had. The options are `None` for one from before a restart.
#[derive(Clone, Copy, Debug)]
struct KnownAddress {
    address: Ipv4Addr,
    mac: Option<MacAddress>,
    first_confirmed: Option<Instant>,
    last_confirmed: Option<Instant>,
    /// Whether a hint may be newer, and probing that hint cannot settle it.
    is_contradicted: bool,
}

const MAX_ADDRESSES: usize = 16;

/// The time within which two confirmations show that both addresses are in use, as they do after a round of probes.
const SAME_MOMENT: Duration = Duration::from_secs(1);

/// The time for which a MAC address counts as shared after two addresses have been in use with it.
const SHARED_TIME: Duration = Duration::from_hours(1);

/// The interval between probes of an address that is in question. The kernel needs 8 s to give up on one.
const DOUBT_PROBE_INTERVAL: Duration = Duration::from_secs(10);

/// The interval between probes of each of several addresses that the device may have.
const OVERLAP_PROBE_INTERVAL: Duration = Duration::from_mins(5);

/// The interval between probes of an address that has no entry. The kernel notices that another device has taken
/// an address only if it has one.
const ENTRY_PROBE_INTERVAL: Duration = Duration::from_hours(1);

impl DeviceLocation {
    /// Creates the location of a device that had these addresses before a restart. Those of IPv6 are ignored.
    pub fn resume(addresses: &[IpAddr]) -> Self {
        let known = ipv4_of(addresses).map(|address| KnownAddress {
            address,
            mac: None,
            first_confirmed: None,
            last_confirmed: None,
            is_contradicted: false,
        });
        Self {
            known: known.collect(),
            ..Self::default()
        }
    }

    /// Returns the addresses that are in use, or else the last one, in ascending order.
    pub fn addresses(&self) -> Vec<IpAddr> {
        let mut addresses: Vec<IpAddr> = self.in_use().map(|known| known.address.into()).collect();
        addresses.sort_unstable();
        addresses
    }

    /// Returns whether one MAC address has recently been in use with several addresses, as behind a Wi-Fi repeater.
    pub fn is_shared(&self) -> bool {
        self.shared_until.is_some()
    }

    /// Forgets all addresses but these.
    pub fn retain(&mut self, addresses: &[IpAddr]) {
        self.known
            .retain(|known| addresses.contains(&known.address.into()));
    }

    /// Takes what the neighbor table says about `macs`. Returns whether the addresses or their sharing have changed.
    pub fn observe(&mut self, macs: &[MacAddress], view: &NeighborView, now: Instant) -> bool {
        let before = (self.addresses(), self.is_shared());
        for (address, mac, confirmed) in view.entries_of(macs) {
            if confirmed.is_some() {
                self.confirm(address, mac, confirmed);
            }
        }
        self.known.retain(|known| {
            known.mac.is_none_or(|mac| macs.contains(&mac)) && !view.is_taken(known.address, macs)
        });

        // The latest address stays although it does not answer, because the device may be asleep.
        self.known.sort_by_key(|known| known.last_confirmed);
        let latest = self.known.pop_if(|known| !known.is_contradicted);
        self.known.retain(|known| view.may_answer(known.address));
        self.known.truncate(MAX_ADDRESSES - 1);
        self.known.extend(latest);

        self.shared_until.take_if(|until| *until <= now);
        if self.has_overlap() {
            self.shared_until = Some(now + SHARED_TIME);
        }
        before != (self.addresses(), self.is_shared())
    }

    /// Asks `view` for the probes that would settle where the device is. `hints` are the addresses that its name has
    /// now, which include those that other members have found.
    pub fn probe(
        &mut self,
        macs: &[MacAddress],
        hints: &[IpAddr],
        view: &mut NeighborView,
        now: Instant,
    ) {
        self.mark_contradicted(hints, view);
        let is_new = |address: &Ipv4Addr| self.known.iter().all(|known| known.address != *address);
        let mut new_hints: Vec<_> = ipv4_of(hints).filter(is_new).collect();
        let mut wanted: Vec<_> = view
            .entries_of(macs)
            .map(|(address, ..)| address)
            .filter(is_new)
            .map(|address| (address, DOUBT_PROBE_INTERVAL))
            .collect();
        wanted.extend(
            self.known
                .iter()
                .filter_map(|known| Some((known.address, self.probe_interval(known, view)?))),
        );

        // If a dozing device missed the only probe, its name would have the old address beside the new one.
        if !self.known.is_empty() {
            let free = new_hints
                .drain(..)
                .filter(|hint| !view.is_taken(*hint, macs));
            wanted.extend(free.map(|hint| (hint, OVERLAP_PROBE_INTERVAL)));
        }

        self.last_probes
            .retain(|_, time| now < *time + ENTRY_PROBE_INTERVAL);
        for (address, interval) in wanted {
            let is_due = self
                .last_probes
                .get(&address)
                .is_none_or(|time| now >= *time + interval);
            if is_due && view.probe(address) {
                self.last_probes.insert(address, now);
            }
        }

        self.tried_hints
            .retain(|hint| hints.contains(&(*hint).into()));
        for hint in new_hints {
            if !self.tried_hints.contains(&hint) && view.probe(hint) {
                self.tried_hints.push(hint);
            }
        }
    }

    /// A device may have moved to a network that only another member sees, or while this server was stopped.
    fn mark_contradicted(&mut self, hints: &[IpAddr], view: &NeighborView) {
        let others: Vec<_> = ipv4_of(hints)
            .filter(|hint| self.known.iter().all(|known| known.address != *hint))
            .collect();
        for known in &mut self.known {
            let is_contradicted = others
                .iter()
                .any(|hint| known.last_confirmed.is_none() || !view.is_on_link(*hint));
            if is_contradicted && !known.is_contradicted {
                self.last_probes.remove(&known.address);
            }
            known.is_contradicted = is_contradicted;
        }
    }

    fn confirm(&mut self, address: Ipv4Addr, mac: MacAddress, time: Option<Instant>) {
        let earlier = self
            .known
            .extract_if(.., |known| known.address == address)
            .next();
        self.known.push(KnownAddress {
            address,
            mac: Some(mac),
            first_confirmed: earlier.and_then(|known| known.first_confirmed).or(time),
            last_confirmed: time,
            is_contradicted: false,
        });
    }

    fn in_use(&self) -> impl Iterator<Item = &KnownAddress> {
        self.known.iter().filter(|known| !self.is_superseded(known))
    }

    /// Returns whether another address has appeared since this one was last confirmed.
    fn is_superseded(&self, known: &KnownAddress) -> bool {
        let end = known.last_confirmed.map(|time| time + SAME_MOMENT);
        self.known.iter().any(|other| other.first_confirmed > end)
    }

    fn has_overlap(&self) -> bool {
        let macs: Vec<_> = self.in_use().filter_map(|known| known.mac).collect();
        macs.iter()
            .enumerate()
            .any(|(index, mac)| macs[..index].contains(mac))
    }

    fn probe_interval(&self, known: &KnownAddress, view: &NeighborView) -> Option<Duration> {
        if view.is_confirmed(known.address) {
            None
        } else if self.is_superseded(known) {
            Some(DOUBT_PROBE_INTERVAL)
        } else if known.is_contradicted || self.in_use().count() > 1 {
            Some(OVERLAP_PROBE_INTERVAL)
        } else if view.has_entry(known.address) {
            None
        } else {
            Some(ENTRY_PROBE_INTERVAL)
        }
    }
}

fn ipv4_of(addresses: &[IpAddr]) -> impl Iterator<Item = Ipv4Addr> {
    addresses.iter().filter_map(|address| match address {
        IpAddr::V4(address) => Some(*address),
        IpAddr::V6(_) => None,
    })
}
