use super::*;

const HOST: AdvertiseCase = AdvertiseCase {
    interfaces: &[LO, DOCKER0, ETH0, WIFI],
    default: &["192.0.2.10"],
    ..CASE
};

const CONTAINER: AdvertiseCase = AdvertiseCase {
    interfaces: &[LO, ("eth0", "172.18.0.5/16")],
    default: &["172.18.0.5"],
    container: true,
    ..CASE
};

#[test]
fn the_settings_decide_the_address_first() {
    check_choices([
        (
            "configured wins",
            AdvertiseCase {
                configured: Some(("198.51.100.1", None)),
                bind: "192.0.2.10:7946",
                ..HOST
            },
            "198.51.100.1:7946",
        ),
        (
            "with its port",
            AdvertiseCase {
                configured: Some(("198.51.100.1", Some(17_946))),
                ..HOST
            },
            "198.51.100.1:17946",
        ),
        (
            "but not 0.0.0.0",
            AdvertiseCase {
                configured: Some(("0.0.0.0", None)),
                ..HOST
            },
            "cannot be 0.0.0.0",
        ),
        (
            "what is bound",
            AdvertiseCase {
                bind: "192.0.2.10:7000",
                host_ips: &["203.0.113.7"],
                ..HOST
            },
            "192.0.2.10:7000",
        ),
        (
            "host_ip of ours",
            AdvertiseCase {
                host_ips: &["198.51.100.9", "203.0.113.7"],
                ..HOST
            },
            "203.0.113.7:7946",
        ),
        (
            "host_ip of a bridge",
            AdvertiseCase {
                host_ips: &["172.17.0.1"],
                ..HOST
            },
            "192.0.2.10:7946",
        ),
    ]);
}

#[test]
fn the_address_is_the_one_that_seeds_reach_us_by() {
    check_choices([
        (
            "on-link seed",
            AdvertiseCase {
                seed: Some(("203.0.113.9", "203.0.113.7")),
                ..HOST
            },
            "203.0.113.7:7946",
        ),
        (
            "seed beyond a router",
            AdvertiseCase {
                seed: Some(("198.51.100.9", "192.0.2.10")),
                ..HOST
            },
            "192.0.2.10:7946",
        ),
        (
            "seed in a bridge",
            AdvertiseCase {
                seed: Some(("172.17.0.2", "172.17.0.1")),
                ..HOST
            },
            "172.17.0.1:7946",
        ),
        (
            "seed beyond a bridge",
            AdvertiseCase {
                seed: Some(("172.30.0.2", "172.17.0.1")),
                ..HOST
            },
            "192.0.2.10:7946",
        ),
        (
            "seed on this machine",
            AdvertiseCase {
                seed: Some(("127.0.0.5", "127.0.0.1")),
                ..HOST
            },
            "127.0.0.1:7946",
        ),
        (
            "loopback to elsewhere",
            AdvertiseCase {
                seed: Some(("192.0.2.9", "127.0.0.1")),
                ..HOST
            },
            "192.0.2.10:7946",
        ),
        (
            "seed is ourselves",
            AdvertiseCase {
                seed: Some(("192.0.2.10", "192.0.2.10")),
                ..HOST
            },
            "192.0.2.10:7946",
        ),
        (
            "VPN",
            AdvertiseCase {
                interfaces: &[LO, ("tun0", "10.8.0.2/24"), DOCKER0, ETH0],
                default: &["10.8.0.2"],
                ..CASE
            },
            "192.0.2.10:7946",
        ),
        (
            "seed in a VPN",
            AdvertiseCase {
                interfaces: &[ETH0, ("tun0", "10.8.0.2/24")],
                seed: Some(("10.8.0.3", "10.8.0.2")),
                ..HOST
            },
            "10.8.0.2:7946",
        ),
        (
            "nothing but a VPN",
            AdvertiseCase {
                interfaces: &[LO, ("tun0", "10.8.0.2/24")],
                default: &["10.8.0.2"],
                ..CASE
            },
            "10.8.0.2:7946",
        ),
        ("no seed", HOST, "192.0.2.10:7946"),
    ]);
}

#[test]
fn a_container_uses_host_ip_for_seeds_outside_its_network() {
    check_choices([
        (
            "published port",
            AdvertiseCase {
                host_ips: &["192.0.2.20"],
                seed: Some(("192.0.2.30", "172.18.0.5")),
                ..CONTAINER
            },
            "192.0.2.20:7946",
        ),
        (
            "published port, own host as seed",
            AdvertiseCase {
                host_ips: &["192.0.2.20"],
                seed: Some(("192.0.2.20", "172.18.0.5")),
                ..CONTAINER
            },
            "192.0.2.20:7946",
        ),
        (
            "container's neighbor",
            AdvertiseCase {
                host_ips: &["192.0.2.20"],
                seed: Some(("172.18.0.9", "172.18.0.5")),
                ..CONTAINER
            },
            "172.18.0.5:7946",
        ),
        (
            "no host_ip",
            AdvertiseCase {
                seed: Some(("192.0.2.30", "172.18.0.5")),
                ..CONTAINER
            },
            "172.18.0.5:7946",
        ),
        (
            "host_ip of the other family",
            AdvertiseCase {
                host_ips: &["2001:db8::1"],
                seed: Some(("192.0.2.30", "172.18.0.5")),
                ..CONTAINER
            },
            "172.18.0.5:7946",
        ),
        (
            "container without seed",
            AdvertiseCase {
                host_ips: &["192.0.2.20"],
                ..CONTAINER
            },
            "172.18.0.5:7946",
        ),
        (
            "not a container",
            AdvertiseCase {
                host_ips: &["192.0.2.20"],
                seed: Some(("198.51.100.9", "192.0.2.10")),
                ..HOST
            },
            "192.0.2.10:7946",
        ),
    ]);
}

#[test]
fn without_hints_a_reachable_address_of_a_bound_family_is_used() {
    check_choices([
        (
            "no default route, one address",
            AdvertiseCase {
                interfaces: &[LO, DOCKER0, ETH0],
                ..CASE
            },
            "192.0.2.10:7946",
        ),
        (
            "no default route, two addresses",
            AdvertiseCase {
                interfaces: &[LO, ETH0, WIFI],
                ..CASE
            },
            "several addresses",
        ),
        (
            "nothing but a bridge",
            AdvertiseCase {
                interfaces: &[LO, DOCKER0],
                default: &["172.17.0.1"],
                ..CASE
            },
            "no address",
        ),
        ("nothing at all", CASE, "no address"),
        (
            "IPv6 is not bound",
            AdvertiseCase {
                interfaces: &[LO, ("eth0", "2001:db8::7/64")],
                default: &["2001:db8::7"],
                ..CASE
            },
            "no address",
        ),
        (
            "IPv6",
            AdvertiseCase {
                bind: "[::]:7946",
                interfaces: &[("eth0", "2001:db8::7/64")],
                default: &["2001:db8::7"],
                ..CASE
            },
            "[2001:db8::7]:7946",
        ),
        (
            "both families",
            AdvertiseCase {
                bind: "[::]:7946",
                default: &["192.0.2.10", "2001:db8::7"],
                ..HOST
            },
            "192.0.2.10:7946",
        ),
        (
            "link-local",
            AdvertiseCase {
                bind: "[::]:7946",
                interfaces: &[("eth0", "fe80::1/64")],
                ..CASE
            },
            "no address",
        ),
    ]);
}

#[test]
fn only_detected_addresses_are_followed_on_their_interface() {
    let host = AdvertiseCase {
        interfaces: &[LO, ETH0],
        default: &["192.0.2.10"],
        ..CASE
    };
    let found = host.facts().choose().unwrap();
    assert_eq!(found.interface.as_deref(), Some("eth0"));
    for (interfaces, expected) in [
        (&[LO, ("eth0", "192.0.2.11/24")][..], Some("192.0.2.11")),
        (&[LO, WIFI, ("eth0", "169.254.3.4/16")], None),
        (&[LO, ("eth0", "2001:db8::7/64")], None),
    ] {
        let facts = AdvertiseCase { interfaces, ..CASE }.facts();
        let next = successor(&found, &facts.interfaces);
        assert_eq!(next, expected.map(|text| text.parse().unwrap()));
    }
    let configured = AdvertiseCase {
        configured: Some(("192.0.2.10", None)),
        ..host
    };
    let bound = AdvertiseCase {
        bind: "192.0.2.10:7946",
        ..host
    };
    for fixed in [configured, bound] {
        assert_eq!(fixed.facts().choose().unwrap().interface, None);
    }
}

#[test]
fn the_error_says_what_to_set() {
    let error = CASE.facts().choose().unwrap_err().to_string();
    let expected = "this host has no address that other members can reach: \
                    set cluster_advertise_addr or CLUSTER_ADVERTISE_ADDR";
    assert_eq!(error, expected);
}

#[test]
fn real_host_has_a_loopback_interface_and_route() {
    let interfaces = interfaces().unwrap();
    let lo = interfaces
        .iter()
        .find(|interface| interface.address.to_string() == "127.0.0.1");
    assert_eq!(lo.unwrap().network, "127.0.0.1/8".parse().unwrap());
    let to = "127.3.2.1".parse().unwrap();
    assert!(source_address_for(to).unwrap().is_loopback());
}

#[tokio::test]
async fn loopback_seed_selects_the_loopback_address() {
    let config = crate::testing::config("0.0.0.0:7946", "localhost");
    let found = decide(&config, &SeedResolver::default()).await.unwrap();
    assert_eq!(found.address, "127.0.0.1:7946".parse().unwrap());
    assert_eq!(found.reason, "the seed 127.0.0.1 is on this machine");
}

#[test]
fn a_seed_on_loopback_gives_way_to_one_on_another_host() {
    let seeds = ["127.0.1.1:7947", "192.0.2.2:7946"].map(|seed| seed.parse().unwrap());
    let chosen = |seeds: &[SocketAddr]| CASE.facts().with_routes(seeds, &[], None).seed;
    assert!(chosen(&seeds[..1]).unwrap().to.is_loopback());
    assert!(chosen(&seeds).is_none_or(|route| !route.to.is_loopback()));
}

#[test]
fn only_the_default_bind_address_gives_way_to_ipv6() {
    for (seed, advertised, is_written, expected) in [
        ("192.0.2.1", None, false, false),
        ("host1", None, false, false),
        ("[2001:db8::1]", None, false, true),
        ("host1", Some("2001:db8::2"), false, true),
        ("[2001:db8::1]", Some("2001:db8::2"), true, false),
    ] {
        let mut config = crate::testing::config("0.0.0.0:7946", seed);
        config.is_bind_configured = is_written;
        config.advertise = advertised.map(|address| ClusterAddress {
            address: address.parse().unwrap(),
            port: None,
        });
        assert_eq!(config.needs_ipv6(), expected, "{config:?}");
    }
}

/// The inputs of one address decision, written as string literals.
#[derive(Clone, Copy)]
struct AdvertiseCase {
    bind: &'static str,
    configured: Option<(&'static str, Option<u16>)>,
    host_ips: &'static [&'static str],
    interfaces: &'static [(&'static str, &'static str)],
    container: bool,
    seed: Option<(&'static str, &'static str)>,
    default: &'static [&'static str],
}

impl AdvertiseCase {
    fn facts(self) -> AdvertiseInputs {
        let ip = |text: &str| text.parse::<IpAddr>().unwrap();
        let interface = |(name, network): &(&str, &str)| HostInterfaceAddress {
            is_tunnel: name.starts_with("tun"),
            ..HostInterfaceAddress::new(name, network.parse().unwrap())
        };
        AdvertiseInputs {
            bind: self.bind.parse().unwrap(),
            configured: self.configured.map(|(text, port)| ClusterAddress {
                address: ip(text),
                port,
            }),
            host_ips: self.host_ips.iter().map(|text| ip(text)).collect(),
            interfaces: self.interfaces.iter().map(interface).collect(),
            container: self.container,
            seed: self.seed.map(|(to, source)| SeedRoute {
                to: ip(to),
                source: ip(source),
            }),
            default: self.default.iter().map(|text| ip(text)).collect(),
        }
    }
}

/// A machine without interfaces or routes.
const CASE: AdvertiseCase = AdvertiseCase {
    bind: "0.0.0.0:7946",
    configured: None,
    host_ips: &[],
    interfaces: &[],
    container: false,
    seed: None,
    default: &[],
};

const LO: (&str, &str) = ("lo", "127.0.0.1/8");
const DOCKER0: (&str, &str) = ("docker0", "172.17.0.1/16");
const ETH0: (&str, &str) = ("eth0", "192.0.2.10/24");
const WIFI: (&str, &str) = ("wlan0", "203.0.113.7/24");

#[test]
fn public_and_private_addresses_are_distinguished() {
    for public in ["198.51.101.1", "100.128.0.1", "2a00::1", "::ffff:8.8.8.8"] {
        assert!(is_public(public.parse().unwrap()), "{public}");
    }
    for private in [
        "127.0.0.2",
        "10.1.2.3",
        "192.168.1.1",
        "100.64.0.1",
        "169.254.1.1",
        "192.0.2.1",
        "::1",
        "fd00::1",
        "fe80::1",
        "2001:db8::1",
        "::ffff:192.168.1.1",
    ] {
        assert!(!is_public(private.parse().unwrap()), "{private}");
    }
}

/// Checks each case, given with its description and the expected address or part of the error.
fn check_choices<const N: usize>(table: [(&str, AdvertiseCase, &str); N]) {
    for (what, case, expected) in table {
        match case.facts().choose() {
            Ok(found) => assert_eq!(found.address.to_string(), expected, "{what}: {found:?}"),
            Err(error) => assert!(error.to_string().contains(expected), "{what}: {error}"),
        }
    }
}
