//! Decides on the name of each address, and on the addresses to look up at upstreams.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::time::{Duration, Instant};

use foldhash::HashMap;

use super::address::{LocalReverseResult, TrackedAddress};
use super::{ClientTable, is_active};
use crate::identity::{ClientIdentity, ClientNameSource, ClientRole};
use crate::mac::MacAddress;
use crate::name::ClientName;
use crate::roles::ClientRoles;

/// The result of naming all addresses.
#[derive(Debug, Default)]
pub(crate) struct ClientNaming {
    pub(crate) clients: HashMap<IpAddr, ClientIdentity>,
    pub(crate) roles: ClientRoles,
    /// The addresses to look up at upstreams, most urgent first.
    pub(crate) lookups: Vec<IpAddr>,
    /// The age of the youngest address that is pending for a limited time, if there is one.
    pub(crate) youngest_pending: Option<Duration>,
    /// The restricted clients whose MAC address selects several devices.
    pub(crate) ambiguous: BTreeSet<ClientName>,
}

/// The information that all addresses with the same MAC address share.
#[derive(Default)]
struct DeviceState {
    /// The address with the most reliable name, or `None` if the addresses have none or belong to
    /// differently named devices.
    named: Option<ClientIdentity>,
    /// An IPv4 address of a restricted client, to which the IPv6 addresses may belong.
    restricted: Option<ClientIdentity>,
    /// The IPv4 addresses that may be in use.
    ipv4: Vec<Ipv4Addr>,
    /// Whether several of them are in use at the same time, so that devices share the MAC address.
    is_shared: bool,
    last_query: Option<Instant>,
    /// Whether one of the addresses is waiting for an upstream's answer.
    awaits_upstream: bool,
}

/// The time for which a new address without a name or a MAC address is pending in any case. The
/// kernel learns the MAC address, and Docker announces a container, shortly after the first query.
const MIN_PENDING_TIME: Duration = Duration::from_millis(40);

/// The longest time for which an address that sends queries is pending.
const MAX_PENDING_TIME: Duration = Duration::from_secs(2);

/// The time for which an IPv4 address that may belong to another device still counts, while only
/// others with the same MAC address send queries.
const FORMER_ADDRESS_TIME: Duration = Duration::from_hours(1);

impl ClientTable {
    pub(crate) fn name_clients(&self, now: Instant) -> ClientNaming {
        let devices = self.devices(now);
        let mut naming = ClientNaming {
            roles: self.roles(),
            ..ClientNaming::default()
        };
        for (mac, device) in devices.iter().filter(|(_, device)| device.is_shared) {
            let second_unnamed = device
                .ipv4
                .iter()
                .map(|address| IpAddr::V4(*address))
                .filter(|address| self.configured.name_of_address(*address).is_none())
                .nth(1);
            if let Some(address) = second_unnamed
                && self.configured.has_mac(*mac)
                && let Some(name) = self.configured.identify(address, Some(*mac)).name
                && self.restricted.contains(&name)
            {
                naming.ambiguous.insert(name);
            }
        }

        let no_device = DeviceState::default();
        for (address, tracked) in &self.addresses {
            let device = tracked
                .mac
                .and_then(|mac| devices.get(&mac))
                .unwrap_or(&no_device);
            let own = self.own_identity(*address, tracked, device.is_shared);
            let mut client = self
                .inherit_restriction(own, device)
                .unwrap_or_else(|| inherit_name(own, device));
            client.role = naming.roles.of(*address);
            client.is_mac_shared = device.is_shared;
            client.device_ipv4 = if address.is_ipv6() && device.ipv4.len() == 1 {
                device.ipv4.first().copied()
            } else {
                None
            };

            let needs_upstream = tracked.local == Some(LocalReverseResult::Forwarded)
                && match client.source {
                    None | Some(ClientNameSource::Upstream) => true,
                    Some(ClientNameSource::SameMac) => prefers_own_answer(*address, device),
                    Some(_) => false,
                };
            if needs_upstream
                && tracked.upstream.is_due(now)
                && !tracked.upstream.is_running
                && is_active(tracked.last_query.max(device.last_query), now)
            {
                naming.lookups.push(*address);
            }

            let awaits_own_name = needs_upstream && awaits_answer(tracked, now);
            let awaits_device_name = client.name.is_none() && device.awaits_upstream;
            let awaits_upstream = awaits_own_name || awaits_device_name;
            let age = now.saturating_duration_since(tracked.arrived);
            if !is_active(tracked.last_query, now) {
                // The client's next query will start the lookup.
                client.is_pending = awaits_upstream;
            } else if age < MAX_PENDING_TIME {
                let is_complete = client.name.is_some() && client.mac.is_some();
                let awaits_containers = self.awaits_containers && !client.is_name_trusted;
                let is_too_young = age < MIN_PENDING_TIME && !is_complete;
                client.is_pending =
                    awaits_upstream || tracked.awaits_mac || awaits_containers || is_too_young;
                if client.is_pending && naming.youngest_pending.is_none_or(|it| age < it) {
                    naming.youngest_pending = Some(age);
                }
            }
            naming.clients.insert(*address, client);
        }

        naming
            .lookups
            .sort_by_cached_key(|address| (address.is_ipv6(), Reverse(self.last_query(*address))));
        naming
    }

    fn roles(&self) -> ClientRoles {
        let servers = self.host.addresses.iter().chain(&self.members);
        // A member that is the router too may pass on the queries of devices.
        let routers = self.host.gateways.iter().chain(&self.router_ipv6);
        ClientRoles {
            listed: servers
                .map(|address| (*address, ClientRole::Server))
                .chain(routers.map(|address| (*address, ClientRole::Router)))
                .collect(),
            containers: self.containers.clone(),
        }
    }

    /// Names an address without regard to the names of the device's other addresses.
    fn own_identity(
        &self,
        address: IpAddr,
        tracked: &TrackedAddress,
        is_mac_shared: bool,
    ) -> ClientIdentity {
        let client = self.configured.identify(address, tracked.mac);
        // The MAC address may be that of a repeater, even before a second device has shown it.
        if let Some((name, source)) = self.configured.name_of_address(address) {
            let adds_restriction = self.restricted.contains(&name) && !self.is_restricted(&client);
            if is_mac_shared || adds_restriction {
                return client.with_name(name, source);
            }
        }
        let (name, source) = match (self.containers.get(address), tracked.local) {
            _ if client.name.is_some() => return client,
            (Some(name), _) => (Some(name), ClientNameSource::Container),
            (_, Some(LocalReverseResult::Named(name))) => {
                (Some(name), ClientNameSource::LocalRecord)
            }
            _ if self.host.addresses.contains(&address) => (self.host.name, ClientNameSource::Host),
            _ if let Some(name) = self.member_hosts.get(&address) => {
                (Some(*name), ClientNameSource::Host)
            }
            (_, Some(LocalReverseResult::Unknown)) => return client,
            _ => (tracked.upstream.name, ClientNameSource::Upstream),
        };
        name.map_or(client, |name| client.with_name(name, source))
    }

    /// Gives an IPv6 address the name of a restricted client to which it may belong.
    fn inherit_restriction(
        &self,
        own: ClientIdentity,
        device: &DeviceState,
    ) -> Option<ClientIdentity> {
        let name = device.restricted?.name?;
        let is_in_doubt = own.address.is_ipv6()
            && !self.is_restricted(&own)
            && self.configured.name_of_address(own.address).is_none();
        is_in_doubt.then(|| ClientIdentity {
            is_name_trusted: true,
            ..own.with_name(name, ClientNameSource::SameMac)
        })
    }

    fn is_restricted(&self, client: &ClientIdentity) -> bool {
        client.source.is_some_and(ClientNameSource::is_assigned)
            && client
                .name
                .is_some_and(|name| self.restricted.contains(&name))
    }

    fn devices(&self, now: Instant) -> BTreeMap<MacAddress, DeviceState> {
        self.addresses_by_mac()
            .into_iter()
            .map(|(mac, addresses)| (mac, self.device(&addresses, now)))
            .collect()
    }

    /// Summarizes the addresses that have one MAC address, which are sorted with IPv4 first.
    fn device(&self, addresses: &[IpAddr], now: Instant) -> DeviceState {
        let addresses = addresses
            .iter()
            .filter_map(|address| self.addresses.get_key_value(address));
        let ipv4 = addresses
            .clone()
            .filter_map(|(address, tracked)| address.is_ipv4().then_some(tracked));
        let latest = ipv4.clone().filter_map(|it| it.last_query).max();
        let latest_serial = ipv4.clone().map(|it| it.last_queries.end).max();
        let is_recent = |time: Option<Instant>| time.map(|it| it + FORMER_ADDRESS_TIME) >= latest;
        let overlaps =
            |it: &TrackedAddress| it.last_overlap.is_some() && is_recent(it.last_overlap);
        let mut device = DeviceState {
            is_shared: ipv4.filter(|it| overlaps(it)).count() > 1,
            ..DeviceState::default()
        };
        let mut ipv4_names = Vec::new();
        for (address, tracked) in addresses {
            device.last_query = device.last_query.max(tracked.last_query);
            device.awaits_upstream |= awaits_answer(tracked, now);
            let own = self.own_identity(*address, tracked, device.is_shared);
            if let IpAddr::V4(address) = address {
                if is_recent(tracked.last_query) && self.is_restricted(&own) {
                    device.restricted.get_or_insert(own);
                }
                let is_latest = Some(tracked.last_queries.end) == latest_serial;
                let is_in_use = is_latest || device.is_shared && overlaps(tracked);
                if !is_in_use {
                    continue;
                }
                device.ipv4.push(*address);
                ipv4_names.push(own.name);
            }
            if own.name.is_some() && device.named.is_none_or(|best| own.source < best.source) {
                device.named = Some(own);
            }
        }
        // Nothing tells which of the devices an IPv6 address belongs to.
        ipv4_names.dedup();
        device.named.take_if(|_| ipv4_names.len() > 1);
        device
    }
}

/// Gives a client the name of another address of its device, unless its own name takes precedence.
/// Two IPv4 addresses may be two devices behind a repeater, so neither gets the other's name.
fn inherit_name(own: ClientIdentity, device: &DeviceState) -> ClientIdentity {
    let is_same_device = |other: &ClientIdentity| {
        other.address != own.address && (own.address.is_ipv6() || other.address.is_ipv6())
    };
    let Some(other) = device.named.filter(is_same_device) else {
        return own;
    };
    let is_assigned = other.source.is_some_and(ClientNameSource::is_assigned);
    let keeps_own = match own.source {
        None => false,
        Some(ClientNameSource::Upstream) => prefers_own_answer(own.address, device),
        Some(source) => source.is_trusted() || !is_assigned,
    };
    match other.name {
        Some(name) if !keeps_own => ClientIdentity {
            is_name_trusted: is_assigned,
            ..own.with_name(name, ClientNameSource::SameMac)
        },
        _ => own,
    }
}

/// Returns whether an upstream's name for `address` would beat the name of its device. A wireless
/// repeater may use its own MAC address for several devices, which the router still tells apart.
fn prefers_own_answer(address: IpAddr, device: &DeviceState) -> bool {
    let source = device.named.and_then(|named| named.source);
    address.is_ipv4() && source == Some(ClientNameSource::Upstream)
}

/// Returns whether an address lacks a current answer from an upstream that is not known to fail.
fn awaits_answer(tracked: &TrackedAddress, now: Instant) -> bool {
    tracked.local == Some(LocalReverseResult::Forwarded)
        && tracked.upstream.failures == 0
        && tracked.upstream.is_due(now)
}
