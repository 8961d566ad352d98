use std::sync::Arc;

use portolan_host_network::HostInterfaceAddress;
use portolan_runtime::clock::now;

use super::view::ViewEntry;
use super::*;
use crate::links::HostLinks;

const MAC: MacAddress = MacAddress([2, 0, 0, 0, 0, 1]);
const SECOND_MAC: MacAddress = MacAddress([2, 0, 0, 0, 0, 2]);
const STRANGER: MacAddress = MacAddress([2, 0, 0, 0, 0, 9]);

/// A device with two MAC addresses in 192.0.2.0/24. Addresses are given by their last octet.
struct Device {
    location: DeviceLocation,
    now: Instant,
    hints: Vec<IpAddr>,
}

#[test]
fn a_stale_address_is_probed_and_counts_once_it_is_confirmed() {
    let mut device = Device::new();
    assert_eq!(device.round(2, &[(20, ViewEntry::Stale(MAC))]), [20]);
    assert_eq!(device.round(2, &[(20, ViewEntry::Stale(MAC))]), NONE);
    assert_eq!(device.addresses(), NONE);

    device.confirm(20, MAC);
    assert_eq!(device.addresses(), [20]);
}

#[test]
fn a_sleeping_device_keeps_its_address_and_is_left_alone() {
    let mut device = Device::new();
    device.confirm(20, MAC);
    for entry in [ViewEntry::Stale(MAC), ViewEntry::Failed] {
        assert_eq!(device.round(86_400, &[(20, entry)]), NONE);
        assert_eq!(device.addresses(), [20]);
    }
}

#[test]
fn an_address_that_another_device_takes_is_lost() {
    let mut device = Device::new();
    device.location = DeviceLocation::resume(&[address(20)]);
    assert_eq!(device.round(2, &[]), [20]);
    assert_eq!(device.round(60, &[]), NONE);
    assert_eq!(device.addresses(), [20]);

    device.round(2, &[(20, ViewEntry::Stale(STRANGER))]);
    assert_eq!(device.addresses(), NONE);
}

#[test]
fn a_device_can_move_and_move_back() {
    let mut device = Device::new();
    device.confirm(20, MAC);
    for (old, new) in [(20, 30), (30, 20)] {
        let still_reachable = ViewEntry::Confirmed(device.now, MAC);
        let confirmed = ViewEntry::Confirmed(device.now + Duration::from_secs(6), MAC);
        device.round(6, &[(old, still_reachable), (new, confirmed)]);
        assert_eq!(device.addresses(), [new]);

        assert_eq!(
            device.round(30, &[(old, ViewEntry::Stale(MAC)), (new, confirmed)]),
            [old]
        );
        device.round(8, &[(old, ViewEntry::Failed), (new, confirmed)]);
        device.confirm(new, MAC);
        assert!(!device.location.is_shared());
    }
}

#[test]
fn a_mac_address_is_shared_until_an_hour_after_its_last_overlap() {
    let mut device = Device::new();
    for last in [20, 30, 20] {
        assert!(!device.location.is_shared());
        device.confirm(last, MAC);
    }
    assert!(device.location.is_shared());
    assert_eq!(device.addresses(), [20, 30]);

    device.round(10, &[(30, ViewEntry::Failed)]);
    assert!(device.location.is_shared());
    device.round(3_600, &[]);
    assert!(!device.location.is_shared());
    assert_eq!(device.addresses(), [20]);
}

#[test]
fn two_addresses_that_answer_one_round_of_probes_are_both_in_use() {
    let mut device = Device::new();
    let entry = |millis| ViewEntry::Confirmed(device.now + Duration::from_millis(millis), MAC);
    device.round(2, &[(20, entry(0)), (30, entry(10))]);
    assert!(device.location.is_shared());
}

#[test]
fn a_cable_and_wifi_give_two_addresses() {
    let mut device = Device::new();
    for (last, mac) in [(20, MAC), (30, SECOND_MAC), (20, MAC)] {
        device.confirm(last, mac);
    }
    assert_eq!(device.addresses(), [20, 30]);
    assert!(!device.location.is_shared());
}

#[test]
fn a_hint_on_the_link_is_probed_once() {
    let mut device = Device::new();
    device.hints = vec![address(30), IpAddr::from([198, 51, 100, 7])];
    assert_eq!(device.round(2, &[]), [30]);
    assert_eq!(
        device.round(7_200, &[(30, ViewEntry::Stale(STRANGER))]),
        NONE
    );
    assert_eq!(device.addresses(), NONE);
}

#[test]
fn a_hint_that_contradicts_the_known_address_is_probed_until_it_is_settled() {
    let mut device = Device::new();
    device.confirm(20, MAC);
    device.hints = vec![address(20), address(30)];
    let entries = |entry| [(20, ViewEntry::Stale(MAC)), (30, entry)];
    assert_eq!(device.round(2, &entries(ViewEntry::Failed)), [30]);
    assert_eq!(device.round(60, &entries(ViewEntry::Failed)), NONE);
    assert_eq!(device.round(300, &entries(ViewEntry::Failed)), [30]);
    assert_eq!(
        device.round(300, &entries(ViewEntry::Stale(STRANGER))),
        NONE
    );
}

#[test]
fn a_silent_address_yields_to_a_hint_that_may_be_newer() {
    let elsewhere = IpAddr::from([198, 51, 100, 7]);
    for (is_resumed, hint, expected) in [
        (false, address(30), &[20][..]),
        (false, elsewhere, &[]),
        (true, address(30), &[]),
    ] {
        let mut device = Device::new();
        device.round(2, &[(20, ViewEntry::Stale(MAC))]);
        device.confirm(20, MAC);
        if is_resumed {
            device.location = DeviceLocation::resume(&[address(20)]);
        }
        device.hints = vec![address(20), hint];
        let probes = device.round(60, &[(20, ViewEntry::Stale(MAC))]);
        assert_eq!(probes.contains(&20), expected.is_empty());
        device.round(10, &[(20, ViewEntry::Failed)]);
        assert_eq!(device.addresses(), expected);
    }
}

#[test]
fn a_round_has_few_probes() {
    let entries: Vec<_> = (2..=250)
        .map(|last| (last, ViewEntry::Stale(MAC)))
        .collect();
    assert_eq!(Device::new().round(2, &entries).len(), 16);
}

const NONE: [u8; 0] = [];

impl Device {
    fn new() -> Self {
        Self {
            location: DeviceLocation::default(),
            now: now(),
            hints: Vec::new(),
        }
    }

    /// Runs a round after some seconds, and returns its probes.
    fn round(&mut self, seconds: u64, entries: &[(u8, ViewEntry)]) -> Vec<u8> {
        self.now += Duration::from_secs(seconds);
        let own = HostInterfaceAddress::new("eth0", "192.0.2.1/24".parse().unwrap());
        let mut view = NeighborView::default();
        view.links = Arc::new(HostLinks::new(&[own]));
        for (last, entry) in entries {
            view.add(address(*last), *entry);
        }
        let macs = [MAC, SECOND_MAC];
        self.location.observe(&macs, &view, self.now);
        self.location.probe(&macs, &self.hints, &mut view, self.now);
        view.probes.iter().map(|probe| probe.octets()[3]).collect()
    }

    fn confirm(&mut self, last: u8, mac: MacAddress) {
        let time = self.now + Duration::from_secs(10);
        self.round(10, &[(last, ViewEntry::Confirmed(time, mac))]);
    }

    fn addresses(&self) -> Vec<u8> {
        ipv4_of(&self.location.addresses())
            .map(|address| address.octets()[3])
            .collect()
    }
}

fn address(last: u8) -> IpAddr {
    IpAddr::from([192, 0, 2, last])
}
