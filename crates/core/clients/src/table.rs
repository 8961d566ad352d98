//! The table of client addresses. It does no I/O and reads no clock.
//!
//! This file handles the inputs and the limits, [`naming`] decides on names and lookups, and
//! [`summary`] groups the addresses into clients.

pub(crate) mod address;
pub(crate) mod naming;
pub(crate) mod summary;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use self::address::{LocalReverseResult, MIN_NAME_TTL, TrackedAddress, UpstreamReverseResult};
use crate::configured::ConfiguredClients;
use crate::containers::HostContainers;
use crate::links::HostLinks;
use crate::mac::MacAddress;
use crate::name::ClientName;
use crate::neighbors::Neighbor;
use crate::origin::ClientOrigin;

/// The addresses of clients, and everything from which their names are derived.
#[derive(Debug, Default)]
pub(crate) struct ClientTable {
    pub(crate) configured: Arc<ConfiguredClients>,
    /// The names of this host's containers.
    pub(crate) containers: HostContainers,
    /// Whether `containers` is about to be replaced.
    pub(crate) awaits_containers: bool,
    pub(crate) host: HostNetworkState,
    /// The addresses of the other members and their containers.
    pub(crate) members: BTreeSet<IpAddr>,
    /// The names of the other members, by the addresses of their hosts.
    pub(crate) member_hosts: BTreeMap<IpAddr, ClientName>,
    /// The clients that have a group or rules of their own.
    pub(crate) restricted: BTreeSet<ClientName>,
    /// The IPv6 addresses of the routers. A gateway's address is link-local, but it sends its queries
    /// from another.
    pub(crate) router_ipv6: BTreeSet<IpAddr>,
    addresses: BTreeMap<IpAddr, TrackedAddress>,
    /// The serial number of the last query. It orders queries that are recorded at the same time.
    last_serial: u64,
    /// The start times of the most recent lookups at upstreams, oldest first.
    recent_lookups: VecDeque<Instant>,
}

/// This host's name, addresses, default gateways and networks.
#[derive(Debug, Default)]
pub(crate) struct HostNetworkState {
    pub(crate) name: Option<ClientName>,
    pub(crate) addresses: BTreeSet<IpAddr>,
    pub(crate) gateways: BTreeSet<IpAddr>,
    pub(crate) links: Arc<HostLinks>,
}

const MAX_ADDRESSES: usize = 4096;

/// The number of addresses from the neighbor table that a flood of others cannot displace.
const RESERVED_NEIGHBORS: usize = MAX_ADDRESSES / 2;

const MAX_ADDRESSES_PER_MAC: usize = 32;

/// The number of a device's IPv4 addresses that more recent IPv6 addresses cannot displace, because
/// its name usually belongs to an IPv4 address.
const RESERVED_IPV4_PER_MAC: usize = MAX_ADDRESSES_PER_MAC / 2;

const MAX_LOOKUPS_PER_SECOND: usize = 5;

/// The time after its last query for which a client's name is looked up. It does not exceed the
/// shortest TTL, so an address that sends one query causes no refresh.
const ACTIVE_TIME: Duration = MIN_NAME_TTL;

/// The longest pause between two queries during which an address is certain to have stayed in use.
/// After a longer one, its device may have had another lease in between.
const MAX_QUERY_GAP: Duration = Duration::from_mins(5);

impl ClientTable {
    /// Records a query.
    pub(crate) fn record_query(&mut self, origin: ClientOrigin, now: Instant) {
        // A MAC address without a client subnet does not belong to the forwarder's address.
        let is_forwarder = self.configured.is_forwarder(origin.address);
        let mac = if is_forwarder { None } else { origin.mac };
        let tracked = self
            .addresses
            .entry(origin.address)
            .or_insert_with(|| TrackedAddress::new(now));
        if !is_active(tracked.last_query, now) {
            tracked.arrived = now;
        }
        self.last_serial += 1;
        let is_continued = tracked
            .last_query
            .is_some_and(|last| now < last + MAX_QUERY_GAP);
        let previous = if is_continued {
            tracked.last_queries.end
        } else {
            self.last_serial
        };
        tracked.last_queries = previous..self.last_serial;
        tracked.last_query = Some(now);
        tracked.is_mac_forwarded = mac.is_some();
        tracked.local = None;
        if let Some(mac) = mac {
            tracked.set_mac(mac, now);
        }
    }

    /// Takes the MAC addresses from the neighbor table, and adds the other addresses of known and
    /// configured devices. An address that has left the neighbor table keeps its MAC address.
    pub(crate) fn update_neighbors(&mut self, neighbors: &[Neighbor], now: Instant) {
        let is_router = |address: IpAddr| {
            self.host.gateways.contains(&address) || self.configured.is_forwarder(address)
        };
        let router_macs: BTreeSet<MacAddress> = neighbors
            .iter()
            .filter(|neighbor| is_router(neighbor.address))
            .filter_map(|neighbor| neighbor.mac)
            .collect();
        for (address, tracked) in &mut self.addresses {
            tracked.awaits_mac = false;
            if tracked.mac.is_some_and(|mac| router_macs.contains(&mac)) && !is_router(*address) {
                tracked.mac = None;
            }
        }
        let mut untracked = Vec::new();
        let mut router_ipv6 = BTreeSet::new();
        for &Neighbor { address, mac } in neighbors {
            // With proxy ARP, a router answers for the hosts behind it.
            if mac.is_some_and(|mac| router_macs.contains(&mac)) && !is_router(address) {
                router_ipv6.extend(Some(address).filter(IpAddr::is_ipv6));
                continue;
            }
            match (self.addresses.get_mut(&address), mac) {
                (Some(tracked), _) if tracked.is_mac_forwarded => {}
                (Some(tracked), Some(mac)) => tracked.set_mac(mac, now),
                (Some(tracked), None) => tracked.awaits_mac = true,
                (None, Some(mac)) => untracked.push((address, mac)),
                (None, None) => {}
            }
        }
        self.router_ipv6 = router_ipv6;
        self.add_other_addresses(&untracked, now);
        self.mark_overlaps();
    }

    /// Marks the IPv4 addresses of one MAC address that are in use at the same time: one sent a query
    /// between two of the other. After a new lease, the old address stays silent.
    fn mark_overlaps(&mut self) {
        let mut overlaps = Vec::new();
        for addresses in self.addresses_by_mac().into_values() {
            let ipv4 = addresses
                .iter()
                .filter(|address| address.is_ipv4())
                .filter_map(|address| self.addresses.get_key_value(address));
            for (address, tracked) in ipv4.clone() {
                let between = tracked.last_queries.start + 1..tracked.last_queries.end;
                let others = ipv4
                    .clone()
                    .filter(|(_, it)| between.contains(&it.last_queries.end));
                for (other, _) in others {
                    overlaps.extend([*address, *other].map(|it| (it, tracked.last_query)));
                }
            }
        }
        for (address, time) in overlaps {
            if let Some(tracked) = self.addresses.get_mut(&address) {
                tracked.last_overlap = tracked.last_overlap.max(time);
            }
        }
    }

    /// Notes that the kernel is about to look for the MAC address of `address`. Returns `false` if
    /// that is not needed.
    pub(crate) fn expect_mac(&mut self, address: IpAddr) -> bool {
        match self.addresses.get_mut(&address) {
            Some(tracked) if tracked.mac.is_none() && !tracked.awaits_mac => {
                tracked.awaits_mac = true;
                true
            }
            _ => false,
        }
    }

    /// Returns whether the kernel is looking for the MAC address of `address`, and has found it on
    /// no link.
    pub(crate) fn awaits_mac(&self, address: IpAddr) -> bool {
        self.addresses
            .get(&address)
            .is_some_and(|tracked| tracked.awaits_mac && tracked.mac.is_none())
    }

    /// Iterates over the addresses of this host and its containers.
    pub(crate) fn own_addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.host
            .addresses
            .iter()
            .copied()
            .chain(self.containers.addresses())
    }

    fn add_other_addresses(&mut self, untracked: &[(IpAddr, MacAddress)], now: Instant) {
        let mut devices = self.addresses_by_mac();
        for &(address, mac) in untracked {
            let is_wanted = devices.contains_key(&mac) || self.configured.has_mac(mac);
            if !is_wanted || self.addresses.len() >= MAX_ADDRESSES {
                continue;
            }
            // Do not add what `enforce_limits` would remove again.
            let known = devices.entry(mac).or_default();
            let ipv4_count = known.iter().filter(|it| it.is_ipv4()).count();
            let is_reserved = address.is_ipv4() && ipv4_count < RESERVED_IPV4_PER_MAC;
            if is_reserved || known.len() < MAX_ADDRESSES_PER_MAC {
                known.push(address);
                let mut tracked = TrackedAddress::new(now);
                tracked.mac = Some(mac);
                self.addresses.insert(address, tracked);
            }
        }
    }

    /// Removes the least recently seen addresses beyond the limits, except for the reserved ones.
    pub(crate) fn enforce_limits(&mut self) {
        for mut addresses in self.addresses_by_mac().into_values() {
            addresses.sort_by_key(|it| (it.is_ipv6(), Reverse(self.last_query(*it))));
            let ipv4_count = addresses.iter().filter(|it| it.is_ipv4()).count();
            let reserved = ipv4_count.min(RESERVED_IPV4_PER_MAC);
            let mut others = addresses.split_off(reserved);
            others.sort_by_key(|it| Reverse(self.last_query(*it)));
            for address in others.iter().skip(MAX_ADDRESSES_PER_MAC - reserved) {
                self.addresses.remove(address);
            }
        }
        if self.addresses.len() > MAX_ADDRESSES {
            let mut addresses: Vec<IpAddr> = self.addresses.keys().copied().collect();
            addresses.sort_by_cached_key(|it| Reverse(self.last_query(*it)));
            let is_neighbor = |address: &mut IpAddr| {
                self.addresses
                    .get(address)
                    .is_some_and(|tracked| tracked.mac.is_some() || tracked.awaits_mac)
            };
            let reserved = addresses
                .extract_if(.., is_neighbor)
                .take(RESERVED_NEIGHBORS)
                .count();
            for address in addresses.iter().skip(MAX_ADDRESSES - reserved) {
                self.addresses.remove(address);
            }
        }
    }

    /// Searches the local records for the addresses that are new or have sent a query since the
    /// last call, or for all addresses if `is_all` is set.
    pub(crate) fn update_local_names(
        &mut self,
        is_all: bool,
        look_up: impl Fn(IpAddr) -> LocalReverseResult,
    ) {
        for (address, tracked) in &mut self.addresses {
            if is_all || tracked.local.is_none() {
                tracked.local = Some(look_up(*address));
            }
        }
    }

    /// Marks the lookup for an address as running. Returns `false` if the rate limit is reached.
    pub(crate) fn start_lookup(&mut self, address: IpAddr, now: Instant) -> bool {
        self.recent_lookups
            .retain(|start| now < *start + Duration::from_secs(1));
        if self.recent_lookups.len() >= MAX_LOOKUPS_PER_SECOND {
            return false;
        }
        let Some(tracked) = self.addresses.get_mut(&address) else {
            return false;
        };
        tracked.upstream.is_running = true;
        self.recent_lookups.push_back(now);
        true
    }

    /// Stores the result of a lookup, unless the address has changed its device meanwhile.
    pub(crate) fn finish_lookup(
        &mut self,
        address: IpAddr,
        result: UpstreamReverseResult,
        now: Instant,
    ) {
        let tracked = self.addresses.get_mut(&address);
        if let Some(tracked) = tracked.filter(|it| it.upstream.is_running) {
            tracked.upstream.finish(result, now);
        }
    }

    /// Forgets the running lookups, whose task has been cancelled.
    pub(crate) fn abandon_lookups(&mut self) {
        for tracked in self.addresses.values_mut() {
            tracked.upstream.is_running = false;
        }
    }

    pub(crate) fn last_query(&self, address: IpAddr) -> Option<Instant> {
        self.addresses.get(&address)?.last_query
    }

    fn addresses_by_mac(&self) -> BTreeMap<MacAddress, Vec<IpAddr>> {
        let mut devices: BTreeMap<MacAddress, Vec<IpAddr>> = BTreeMap::new();
        for (address, tracked) in &self.addresses {
            if let Some(mac) = tracked.mac {
                devices.entry(mac).or_default().push(*address);
            }
        }
        devices
    }
}

fn is_active(last_query: Option<Instant>, now: Instant) -> bool {
    last_query.is_some_and(|last| now < last + ACTIVE_TIME)
}

#[cfg(test)]
mod tests;
