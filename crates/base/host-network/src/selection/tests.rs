use super::*;

#[test]
fn unreachable_addresses_are_never_selected() {
    for text in [
        "0.0.0.0",
        "127.0.0.1",
        "169.254.1.1",
        "::",
        "::1",
        "fe80::1",
        "fd00::1",
    ] {
        let mut world = SimulatedHost::default();
        assert_eq!(
            world.select_at(0, &[(text, "eth0")], &[text]),
            [""; 0],
            "{text}"
        );
    }
}

#[test]
fn late_and_changing_addresses_are_followed_immediately() {
    let mut world = SimulatedHost::default();
    assert_eq!(world.select_at(0, &[("127.0.0.1", "lo")], &[]), [""; 0]);
    let first = [("192.0.2.1", "eth0"), ("2001:db8:1::1", "eth0")];
    let routed = ["192.0.2.1", "2001:db8:1::1"];
    assert_eq!(world.select_at(1, &first, &routed), routed);
    let second = [("192.0.2.2", "eth0"), ("2001:db8:2::1", "eth0")];
    let routed = ["192.0.2.2", "2001:db8:2::1"];
    assert_eq!(world.select_at(2, &second, &routed), routed);
}

#[test]
fn present_address_is_kept_when_routes_change() {
    let mut world = SimulatedHost::default();
    let eth = ("192.0.2.1", "eth0");
    assert_eq!(world.select_at(0, &[eth], &["192.0.2.1"]), ["192.0.2.1"]);
    for (number, other) in [("10.8.0.2", "tun0"), ("198.51.100.1", "wlan0")]
        .into_iter()
        .enumerate()
    {
        let at = 10 * (number as u64 + 1);
        assert_eq!(
            world.select_at(at, &[eth, other], &[other.0]),
            ["192.0.2.1"],
            "{other:?}"
        );
    }
    // A lease that ends while a VPN has the default route.
    let vpn = ("10.8.0.2", "tun0");
    assert_eq!(world.select_at(30, &[vpn], &["10.8.0.2"]), ["192.0.2.1"]);
    assert_eq!(world.select_at(60, &[vpn], &["10.8.0.2"]), ["192.0.2.1"]);
    let again = ("192.0.2.7", "eth0");
    assert_eq!(
        world.select_at(61, &[vpn, again], &["10.8.0.2"]),
        ["192.0.2.7"]
    );
}

#[test]
fn the_lan_address_wins_whether_the_vpn_starts_before_or_after_it() {
    let lan = ("192.168.1.10", "eth0");
    let vpn = ("10.8.0.2", "tun0");
    let vpn6 = ("2001:db8::2", "tun0");
    for first in [&[lan][..], &[vpn, vpn6], &[vpn, vpn6, lan]] {
        let mut world = SimulatedHost::default();
        assert_eq!(world.select_at(0, first, &[first[0].0]).len(), 1);
        assert_eq!(
            world.select_at(1, &[lan, vpn, vpn6], &[vpn.0, vpn6.0]),
            [lan.0]
        );
    }
}

#[test]
fn another_interface_takes_over_once_the_address_is_gone_for_a_while() {
    let mut world = SimulatedHost::default();
    assert_eq!(
        world.select_at(0, &[("192.0.2.1", "eth0")], &["192.0.2.1"]),
        ["192.0.2.1"]
    );
    let wlan = [("192.0.2.9", "wlan0")];
    assert_eq!(world.select_at(10, &wlan, &["192.0.2.9"]), ["192.0.2.1"]);
    assert_eq!(world.select_at(12, &wlan, &["192.0.2.9"]), ["192.0.2.1"]);
    assert_eq!(world.select_at(13, &wlan, &["192.0.2.9"]), ["192.0.2.9"]);
}

#[test]
fn missing_family_is_dropped_unless_it_is_the_last() {
    let mut world = SimulatedHost::default();
    let v4 = ("192.0.2.1", "eth0");
    let v6 = ("2001:db8::1", "eth0");
    assert_eq!(world.select_at(0, &[v4, v6], &[v4.0, v6.0]), [v4.0, v6.0]);
    assert_eq!(world.select_at(1, &[v4], &[v4.0]), [v4.0, v6.0]);
    assert_eq!(world.select_at(4, &[v4], &[v4.0]), [v4.0]);
    // With no network at all, dropping the names would not help anyone.
    assert_eq!(world.select_at(5, &[], &[]), [v4.0]);
    assert_eq!(world.select_at(500, &[], &[]), [v4.0]);
    assert_eq!(world.select_at(501, &[v6], &[v6.0]), [v6.0]);
}

#[test]
fn deprecated_prefix_is_replaced_as_soon_as_there_is_another() {
    let mut world = SimulatedHost::default();
    let old = ("2001:db8:1::1", "eth0");
    let new = ("2001:db8:2::1", "eth0");
    assert_eq!(world.select_at(0, &[old], &[old.0]), [old.0]);
    assert_eq!(world.select_at(1, &[old, new], &[new.0]), [old.0]);
    world.deprecated.push(old.0);
    assert_eq!(world.select_at(2, &[old], &[old.0]), [old.0]);
    assert_eq!(world.select_at(3, &[old, new], &[new.0]), [new.0]);
}

#[test]
fn real_host_yields_only_reachable_addresses() {
    let mut host_ips = HostIps::default();
    host_ips.refresh(start());
    assert!(host_ips.addresses().into_iter().all(is_reachable));
    assert!(!host_ips.refresh(start()), "nothing has changed");
}

/// A simulated host whose addresses change over time.
#[derive(Default)]
struct SimulatedHost {
    host_ips: HostIps,
    /// Addresses whose prefix is deprecated.
    deprecated: Vec<&'static str>,
    start: Option<Instant>,
}

impl SimulatedHost {
    /// Gives the host `addresses` at time `second`, with `routed` as the source addresses of the
    /// default routes. Returns the selected addresses.
    fn select_at(
        &mut self,
        second: u64,
        addresses: &[(&str, &str)],
        routed: &[&str],
    ) -> Vec<String> {
        let address = |(text, interface): &(&str, &str)| HostInterfaceAddress {
            is_tunnel: interface.starts_with("tun"),
            is_stable: !self.deprecated.contains(text),
            ..HostInterfaceAddress::new(interface, text.parse::<IpAddr>().unwrap().into())
        };
        let host = HostAddressSnapshot {
            addresses: addresses.iter().map(address).collect(),
            routed: routed.iter().map(|text| text.parse().unwrap()).collect(),
            uplinks: vec!["eth0".to_owned()],
        };
        let now = *self.start.get_or_insert_with(start) + Duration::from_secs(second);
        self.host_ips.update(&host, now);
        let addresses = self.host_ips.addresses();
        addresses.iter().map(ToString::to_string).collect()
    }
}

#[expect(clippy::disallowed_methods, reason = "any instant will do")]
fn start() -> Instant {
    Instant::now()
}

#[test]
fn only_the_bridges_of_engines_are_container_bridges() {
    let is_container_bridge =
        |name| HostInterfaceAddress::new(name, ipnet::IpNet::default()).is_container_bridge();
    for name in [
        "docker0",
        "docker_gwbridge",
        "br-0123456789ab",
        "podman0",
        "cni-podman12",
    ] {
        assert!(is_container_bridge(name), "{name}");
    }
    for name in [
        "br-lan",
        "br-lan.10",
        "br0",
        "br-ex",
        "br-face",
        "br-guestnetwork",
        "vmbr0",
    ] {
        assert!(!is_container_bridge(name), "{name}");
    }
}
