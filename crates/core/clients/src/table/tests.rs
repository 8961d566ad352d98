use std::net::Ipv6Addr;

use portolan_runtime::clock::now;

use super::*;
use crate::directive::{ClientNameRule, ClientSettings};
use crate::identity::{ClientIdentity, ClientNameSource};
use crate::pattern::ClientId;
use crate::restricted::RestrictedDevices;

const IPV4: &str = "192.0.2.7";
const SECOND_IPV4: &str = "192.0.2.8";
const MAC: &str = "02:00:00:00:00:07";
const DAY: u64 = 86_400;
const IPV6: &str = "2001:db8::7";

/// A table with a clock, and an upstream that knows `leases`, or fails if that is `None`.
struct SimulatedNetwork {
    table: ClientTable,
    start: Instant,
    now: Instant,
    neighbors: Vec<Neighbor>,
    leases: Option<BTreeMap<IpAddr, ClientName>>,
    ttl: Duration,
    lookups: usize,
}

fn ip(text: &str) -> IpAddr {
    text.parse().unwrap()
}

fn name(text: &str) -> ClientName {
    ClientName::parse(text).unwrap()
}

fn numbered(number: u128) -> IpAddr {
    Ipv6Addr::from_bits(0xfd00 << 112 | number).into()
}

impl SimulatedNetwork {
    fn new() -> Self {
        Self {
            table: ClientTable::default(),
            start: now(),
            now: now(),
            neighbors: Vec::new(),
            leases: Some(BTreeMap::from([(ip(IPV4), name("phone"))])),
            ttl: Duration::ZERO,
            lookups: 0,
        }
    }

    fn attach(&mut self, address: IpAddr, device: u8) {
        let mac = Some(MacAddress([2, 0, 0, 0, 0, device]));
        self.neighbors.retain(|it| it.address != address);
        self.neighbors.push(Neighbor { address, mac });
    }

    fn query(&mut self, address: IpAddr) {
        let origin = ClientOrigin { address, mac: None };
        self.table.record_query(origin, self.now);
    }

    /// Updates the table and then lets `seconds` pass.
    fn update(&mut self, seconds: u64) {
        let table = &mut self.table;
        let now = self.now;
        table.update_neighbors(&self.neighbors, now);
        table.enforce_limits();
        table.update_local_names(false, |_| LocalReverseResult::Forwarded);
        for address in table.name_clients(now).lookups {
            if !table.start_lookup(address, now) {
                break;
            }
            self.lookups += 1;
            let result = match &self.leases {
                Some(leases) => UpstreamReverseResult::Answered {
                    name: leases.get(&address).copied(),
                    ttl: self.ttl,
                },
                None => UpstreamReverseResult::Failed,
            };
            table.finish_lookup(address, result, now);
        }
        self.now += Duration::from_secs(seconds);
    }

    /// Lets a device send a query from each address in turn, one in each second.
    fn visit(&mut self, device: u8, addresses: &[&str]) {
        for address in addresses {
            self.attach(ip(address), device);
            self.query(ip(address));
            self.update(1);
        }
    }

    /// Gives each name an ID, and restricts the client `tablet`.
    fn configure(&mut self, clients: &[(&str, &str)]) {
        let names: Vec<_> = clients
            .iter()
            .map(|(client, id)| ClientNameRule {
                name: name(client),
                ids: vec![ClientId::parse(id).unwrap()],
            })
            .collect();
        self.table.configured =
            Arc::new(ConfiguredClients::new(&ClientSettings::default(), &names));
        self.table.restricted = [name("tablet")].into();
    }

    /// Returns whether a restricted device is reported as missing.
    fn is_missing(&self, devices: &mut RestrictedDevices) -> bool {
        let naming = self.table.name_clients(self.now);
        devices.update(
            &self.table,
            &naming,
            self.now,
            (self.now - self.start).into(),
        );
        !devices.missing(&self.table, &naming).is_empty()
    }

    fn client(&self, address: &str) -> ClientIdentity {
        self.table.name_clients(self.now).clients[&ip(address)]
    }
}

#[test]
fn the_first_source_that_has_a_name_wins() {
    let mut network = SimulatedNetwork::new();
    network.query(ip(IPV4));
    network.update(1);
    assert_eq!(network.client(IPV4).to_string(), "phone");
    network
        .table
        .update_local_names(true, |_| LocalReverseResult::Named(name("local")));
    assert_eq!(network.client(IPV4).to_string(), "local");
    network.table.containers =
        HostContainers([[(ip(IPV4), name("container"))].into_iter().collect()].into());
    assert_eq!(network.client(IPV4).to_string(), "container");
    network.table.configured = Arc::new(ConfiguredClients::new(
        &ClientSettings {
            names: vec![ClientNameRule {
                name: name("configured"),
                ids: vec![ClientId::parse("192.0.2.0/24").unwrap()],
            }],
            forwarders: Vec::new(),
        },
        &[],
    ));
    assert_eq!(network.client(IPV4).to_string(), "configured");
}

#[test]
fn an_ipv6_address_gets_the_name_of_an_ipv4_address_that_never_sent_a_query() {
    let mut network = SimulatedNetwork::new();
    network.attach(ip(IPV4), 7);
    network.attach(ip(IPV6), 7);
    network.query(ip(IPV6));
    network.update(1);
    let client = network.client(IPV6);
    assert_eq!(client.to_string(), "phone");
    assert_eq!(client.source, Some(ClientNameSource::SameMac));
    assert!(!client.is_pending);
    let summaries = network.table.summaries(network.now);
    assert_eq!(summaries.len(), 1);
    assert_eq!(summaries[0].addresses, [ip(IPV4), ip(IPV6)]);
    assert_eq!(summaries[0].source, Some(ClientNameSource::Upstream));
}

#[test]
fn hosts_behind_a_router_do_not_get_its_mac_address_or_name() {
    let mut network = SimulatedNetwork::new();
    network.table.host.gateways.insert(ip(IPV4));
    for address in [IPV4, "192.0.2.8"] {
        network.attach(ip(address), 1);
        network.query(ip(address));
    }
    network.update(1);
    assert!(network.client(IPV4).mac.is_some());
    let expected = ClientIdentity::unnamed(ip("192.0.2.8"));
    assert_eq!(network.client("192.0.2.8"), expected);
}

#[test]
fn a_name_is_dropped_with_its_device_even_if_the_upstream_fails() {
    let mut network = SimulatedNetwork::new();
    network.attach(ip(IPV4), 7);
    network.query(ip(IPV4));
    network.update(100);
    network.leases = None;
    network.query(ip(IPV4));
    network.update(1);
    assert_eq!(network.client(IPV4).to_string(), "phone");
    network.attach(ip(IPV4), 8);
    network.update(1);
    assert_eq!(network.client(IPV4).name, None);
}

#[test]
fn answers_are_kept_for_their_ttl_between_a_minute_and_an_hour() {
    for (ttl, expected) in [(0, 120), (600, 12), (86_400, 2)] {
        let mut network = SimulatedNetwork::new();
        network.ttl = Duration::from_secs(ttl);
        for _ in 0..720 {
            network.query(ip(IPV4));
            network.update(10);
        }
        assert_eq!(network.lookups, expected, "{ttl}");
    }
}

#[test]
fn addresses_that_send_one_query_fill_a_bounded_table_and_are_never_refreshed() {
    let mut network = SimulatedNetwork::new();
    for number in 0..10_000 {
        network.query(numbered(number));
        network.now += Duration::from_micros(1);
    }
    for second in 1..=3 {
        network.update(1);
        assert_eq!(network.lookups, second * MAX_LOOKUPS_PER_SECOND);
    }
    assert_eq!(network.table.addresses.len(), MAX_ADDRESSES);
    assert!(network.table.last_query(numbered(9_999)).is_some());
    assert!(network.table.last_query(numbered(0)).is_none());
    network.now += ACTIVE_TIME;
    for _ in 0..10 {
        network.update(1800);
    }
    assert_eq!(network.lookups, 3 * MAX_LOOKUPS_PER_SECOND);
}

#[test]
fn a_device_keeps_its_ipv4_address_and_its_most_recent_ipv6_addresses() {
    let mut network = SimulatedNetwork::new();
    network.attach(ip(IPV4), 7);
    for number in 0..100 {
        network.attach(numbered(number), 7);
        network.query(numbered(number));
        network.update(1);
    }
    let kept = [ip(IPV4)].into_iter().chain((69..100).map(numbered));
    assert!(network.table.addresses.keys().copied().eq(kept));
    assert_eq!(network.table.addresses.len(), MAX_ADDRESSES_PER_MAC);
}

#[test]
fn a_device_with_many_ipv4_addresses_is_still_recognized_over_ipv6() {
    let mut network = SimulatedNetwork::new();
    let ipv4 = (1..=40).map(|last: u8| IpAddr::from([192, 0, 2, last]));
    for address in ipv4.chain([ip(IPV6)]) {
        network.attach(address, 7);
        network.query(address);
        network.update(1);
    }
    network.update(1);
    let mac = MacAddress([2, 0, 0, 0, 0, 7]);
    assert_eq!(network.client(IPV6).mac, Some(mac));
    assert_eq!(network.table.addresses.len(), MAX_ADDRESSES_PER_MAC);
}

#[test]
fn an_address_is_pending_for_at_most_two_seconds() {
    let mut network = SimulatedNetwork::new();
    let address = ip(IPV6);
    network.neighbors.push(Neighbor { address, mac: None });
    network.query(address);
    network.update(1);
    assert!(network.client(IPV6).is_pending);
    network.update(1);
    assert!(!network.client(IPV6).is_pending);
}

#[test]
fn a_name_for_an_address_reaches_its_device_but_no_other_behind_a_repeater() {
    let mut network = SimulatedNetwork::new();
    let names = [ClientNameRule {
        name: name("tablet"),
        ids: vec![ClientId::parse(IPV4).unwrap()],
    }];
    network.table.configured = Arc::new(ConfiguredClients::new(&ClientSettings::default(), &names));
    for address in [IPV4, IPV6] {
        network.attach(ip(address), 7);
        network.query(ip(address));
    }
    network.update(1);
    let client = network.client(IPV6);
    assert_eq!(
        (client.name, client.is_name_trusted),
        (Some(name("tablet")), true)
    );
    assert_eq!(client.device_ipv4, IPV4.parse().ok());

    network.visit(7, &[SECOND_IPV4, IPV4]);
    for address in ["192.0.2.8", IPV6] {
        let client = network.client(address);
        assert_eq!((client.name, client.device_ipv4), (None, None), "{address}");
        assert!(client.is_mac_shared);
    }

    // After an hour, the other address counts as a former one.
    network.update(3_601);
    network.query(ip(IPV4));
    assert_eq!(network.client(IPV6).name, Some(name("tablet")));
}

#[test]
fn two_addresses_are_two_devices_only_if_their_queries_alternate() {
    let mut network = SimulatedNetwork::new();
    network.visit(7, &[IPV6, IPV4, IPV4, SECOND_IPV4, SECOND_IPV4]);
    assert!(!network.client(SECOND_IPV4).is_mac_shared);
    assert_eq!(network.client(IPV6).device_ipv4, SECOND_IPV4.parse().ok());

    // The device gets its first address back later.
    network.update(600);
    network.visit(7, &[IPV4]);
    assert!(!network.client(IPV4).is_mac_shared);

    // Both are reported before the same update.
    network.query(ip(SECOND_IPV4));
    network.query(ip(IPV4));
    network.update(1);
    assert!(network.client(IPV4).is_mac_shared);
}

#[test]
fn an_old_address_that_passes_to_another_device_does_not_share_the_mac_address() {
    let mut network = SimulatedNetwork::new();
    network.visit(7, &[IPV4, SECOND_IPV4]);
    network.visit(8, &[IPV4]);
    assert!(!network.client(IPV4).is_mac_shared && !network.client(SECOND_IPV4).is_mac_shared);
}

#[test]
fn a_second_device_behind_a_repeater_is_restricted_and_reported_until_it_has_a_name() {
    let mut network = SimulatedNetwork::new();
    network.configure(&[("tablet", MAC)]);
    let ambiguous = |it: &SimulatedNetwork| it.table.name_clients(it.now).ambiguous;
    network.visit(7, &[IPV6, IPV4, SECOND_IPV4]);
    assert!(ambiguous(&network).is_empty());
    network.visit(7, &[IPV4]);
    assert_eq!(ambiguous(&network), [name("tablet")].into());
    assert_eq!(network.client(SECOND_IPV4).to_string(), "tablet");

    network.configure(&[("tablet", MAC), ("laptop", SECOND_IPV4)]);
    assert!(ambiguous(&network).is_empty());
    let names = [IPV4, SECOND_IPV4, IPV6].map(|address| network.client(address).to_string());
    assert_eq!(names, ["tablet", "laptop", "tablet"]);
}

#[test]
fn a_restricted_address_wins_over_a_mac_address_that_may_be_that_of_a_repeater() {
    let mut network = SimulatedNetwork::new();
    network.configure(&[("laptop", MAC), ("tablet", IPV4)]);
    network.visit(7, &[IPV6, IPV4, SECOND_IPV4]);
    let names = [IPV4, SECOND_IPV4, IPV6].map(|address| network.client(address).to_string());
    assert_eq!(names, ["tablet", "laptop", "tablet"]);
}

#[test]
fn a_flood_of_addresses_does_not_displace_an_idle_device() {
    let mut network = SimulatedNetwork::new();
    network.visit(7, &[IPV4]);
    for number in 0..10_000 {
        network.query(numbered(number));
    }
    network.update(1);
    assert_eq!(network.table.addresses.len(), MAX_ADDRESSES);
    assert!(network.client(IPV4).mac.is_some());
}

#[test]
fn a_silent_device_is_missing_only_while_a_newer_unknown_one_is_in_use() {
    let mut network = SimulatedNetwork::new();
    let mut devices = RestrictedDevices::default();
    network.configure(&[("tablet", MAC)]);
    network.visit(8, &[SECOND_IPV4]);
    network.visit(7, &[IPV4]);
    assert!(!network.is_missing(&mut devices) && !devices.are_all_silent());

    // The tablet is in a drawer, and an older device takes a new address.
    network.update(4 * DAY);
    network.visit(8, &[SECOND_IPV4, IPV6]);
    assert!(!network.is_missing(&mut devices) && devices.are_all_silent());

    network.visit(9, &[IPV4]);
    assert!(network.is_missing(&mut devices));
    network.update(DAY);
    assert!(!network.is_missing(&mut devices));

    network.visit(9, &[IPV4]);
    assert!(network.is_missing(&mut devices));
    network.table.restricted.clear();
    assert!(!network.is_missing(&mut devices) && !devices.are_all_silent());
}

#[test]
fn the_devices_of_the_first_day_after_a_start_are_not_new() {
    let mut network = SimulatedNetwork::new();
    let mut devices = RestrictedDevices::default();
    network.configure(&[("tablet", MAC)]);
    for _ in 0..5 {
        assert!(!network.is_missing(&mut devices));
        network.update(DAY - 10);
        network.visit(8, &[SECOND_IPV4]);
    }
    network.visit(9, &[IPV4]);
    assert!(network.is_missing(&mut devices));
}

#[test]
fn a_standby_does_not_miss_a_device_that_asks_the_other_member() {
    let [(mut active, mut there), (mut standby, mut here)] = [(); 2].map(|()| {
        let mut network = SimulatedNetwork::new();
        network.configure(&[("tablet", MAC)]);
        (network, RestrictedDevices::default())
    });
    standby.visit(8, &[IPV6]);
    assert!(!standby.is_missing(&mut here));
    standby.update(4 * DAY);
    standby.visit(9, &[SECOND_IPV4]);
    assert!(standby.is_missing(&mut here));

    active.update(4 * DAY);
    active.visit(7, &[IPV4]);
    assert!(!active.is_missing(&mut there) && there.is_this_member_used());
    let mut restarted = RestrictedDevices::default();
    restarted
        .sightings
        .merge(there.sightings.iter().copied(), &standby.table, 4 * DAY);
    assert!(!standby.is_missing(&mut restarted) && restarted.is_this_member_used());

    let sent = there.sightings.iter().map(|sighting| crate::Sighting {
        is_local: false,
        ..*sighting
    });
    here.sightings.merge(sent, &standby.table, 4 * DAY);
    assert!(
        !standby.is_missing(&mut here) && !here.are_all_silent() && !here.is_this_member_used()
    );
}

#[test]
fn no_device_is_missing_on_the_first_day_after_a_holiday() {
    let mut network = SimulatedNetwork::new();
    let mut devices = RestrictedDevices::default();
    devices.sightings.policy.max_age = Duration::from_secs(7 * DAY);
    network.configure(&[("tablet", MAC)]);
    network.visit(7, &[IPV4]);
    for _ in 0..2 {
        network.visit(8, &[SECOND_IPV4]);
        assert!(!network.is_missing(&mut devices));
        network.update(21 * DAY);
        assert!(!network.is_missing(&mut devices));
    }
}
