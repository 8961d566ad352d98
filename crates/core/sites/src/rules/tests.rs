use std::net::SocketAddr;

use portolan_corefile::host_ip::HostAddresses;
use portolan_proto::Name;

use super::*;
use crate::facts::AddressPolicy;

/// One name on a host with two detected addresses and a second one.
struct Case {
    name: &'static str,
    network: ProxyNetwork,
    usual: &'static str,
    policy: AddressPolicy,
}

const LAN: &str = "192.168.1.10";
const DETECTED: &str = "192.168.1.10 2001:db8::10";
const TAILNET: &str = "100.101.102.103";

#[test]
fn a_wildcard_needs_one_site_that_serves_and_an_exact_name_none() {
    let decide_for = |name: &str, actions: &[SiteAction]| {
        let name: Name = name.parse().unwrap();
        let sites: Vec<_> = actions
            .iter()
            .map(|&action| SiteFacts {
                name: &name,
                action,
                listeners: &[],
            })
            .collect();
        let case = Case {
            policy: AddressPolicy::of_proxy(&settings(LAN), false),
            ..Case::new()
        };
        case.decide_sites(&sites)
    };
    let rejects = SiteAction::Rejects;
    assert_eq!(decide_for("*.home.arpa", &[rejects]), "IdleWildcard");
    assert_eq!(
        decide_for("*.example.org", &[rejects, SiteAction::Serves]),
        LAN
    );
    assert_eq!(decide_for("a.example.org", &[rejects]), LAN);
}

#[test]
fn a_detected_ipv6_address_is_given_only_if_it_is_asked_for_or_needed() {
    for (host_ip, exports_names, usual, expected) in [
        ("", false, DETECTED, LAN),
        ("0.0.0.0", false, DETECTED, LAN),
        ("::", false, DETECTED, DETECTED),
        (DETECTED, false, DETECTED, DETECTED),
        ("", true, DETECTED, DETECTED),
        ("wan", false, DETECTED, DETECTED),
        ("", false, "2001:db8::10", "2001:db8::10"),
    ] {
        for new_policy in [AddressPolicy::of_host, AddressPolicy::of_proxy] {
            let case = Case {
                usual,
                policy: new_policy(&settings(host_ip), exports_names),
                ..Case::new()
            };
            assert_eq!(case.decide("0.0.0.0:443s"), expected, "{host_ip}");
        }
    }
}

#[test]
fn a_bound_site_gets_the_addresses_at_which_it_works() {
    for (listeners, expected) in [
        ("100.101.102.103:443s", TAILNET),
        ("0.0.0.0:80 100.101.102.103:443s", TAILNET),
        ("127.0.0.1:443s 100.101.102.103:443s", TAILNET),
        ("100.101.102.103:443s [::]:443s", TAILNET),
        ("100.101.102.103:443s 0.0.0.0:443s", LAN),
        ("[::]:443s", "2001:db8::10"),
        ("[2001:db8::10]:443s", "2001:db8::10"),
        ("127.0.0.1:443s", LAN),
        ("192.168.1.99:443s", LAN),
    ] {
        assert_eq!(Case::new().decide(listeners), expected, "{listeners}");
    }
}

#[test]
fn an_exact_name_gets_the_addresses_of_those_of_its_sites_that_serve() {
    let name = "a.example.org".parse().unwrap();
    let everywhere = [Listener::at_port(443, true)];
    let bound = [Listener {
        address: TAILNET.parse().unwrap(),
        ..everywhere[0]
    }];
    for (action, expected) in [(SiteAction::Serves, TAILNET), (SiteAction::Rejects, LAN)] {
        let site = |action, listeners| SiteFacts {
            name: &name,
            action,
            listeners,
        };
        let sites = [site(SiteAction::Rejects, &everywhere), site(action, &bound)];
        assert_eq!(Case::new().decide_sites(&sites), expected);
    }
}

#[test]
fn only_an_address_that_the_user_chose_for_the_proxy_or_a_router_overrides_a_bind() {
    let router = "203.0.113.1";
    for (policy, usual, expected) in [
        (AddressPolicy::of_host(&settings(LAN), false), LAN, TAILNET),
        (AddressPolicy::of_proxy(&settings(LAN), false), LAN, LAN),
        (
            AddressPolicy::of_host(&settings(router), false),
            router,
            router,
        ),
        (
            AddressPolicy::of_host(&settings("wan"), false),
            router,
            router,
        ),
    ] {
        let case = Case {
            usual,
            policy,
            ..Case::new()
        };
        assert_eq!(case.decide("100.101.102.103:443s"), expected);
    }
}

#[test]
fn a_site_that_the_lan_cannot_reach_stays_public() {
    let own = ProxyNetwork::Own(addresses("192.168.1.80 2001:db8::80"));
    for (network, listeners, expected) in [
        (ProxyNetwork::Host, "0.0.0.0:8081", "PlainHttpElsewhere"),
        (ProxyNetwork::Host, "127.0.0.1:80", "PlainHttpElsewhere"),
        (ProxyNetwork::Host, "0.0.0.0:8081 0.0.0.0:80", LAN),
        (ProxyNetwork::Host, "0.0.0.0:8443s", LAN),
        (ProxyNetwork::Host, "", LAN),
        (ProxyNetwork::Unknown, "0.0.0.0:8081", LAN),
        (bridge(""), "0.0.0.0:443s", "UnpublishedPort"),
        (bridge(""), "", "UnpublishedPort"),
        (
            bridge("0.0.0.0:81>81"),
            "0.0.0.0:80 0.0.0.0:443s",
            "UnpublishedPort",
        ),
        (bridge("0.0.0.0:80>80"), "0.0.0.0:8081", "UnpublishedPort"),
        (
            bridge("0.0.0.0:8080>80"),
            "0.0.0.0:80",
            "PlainHttpElsewhere",
        ),
        (bridge("0.0.0.0:80>8080"), "0.0.0.0:8080", LAN),
        (bridge("0.0.0.0:8443>443"), "0.0.0.0:443s", LAN),
        (bridge("[::]:443>443"), "127.0.0.1:8443s", LAN),
        (bridge("0.0.0.0:443>443"), "100.101.102.103:443s", LAN),
        (
            bridge("100.101.102.103:443>443 0.0.0.0:8080>8080"),
            "",
            TAILNET,
        ),
        (
            bridge("192.168.1.10:443>443 100.101.102.103:443>8443"),
            "",
            LAN,
        ),
        (own, "0.0.0.0:443s", "192.168.1.80"),
    ] {
        let case = Case {
            network,
            ..Case::new()
        };
        assert_eq!(
            case.decide(listeners),
            expected,
            "{:?} {listeners}",
            case.network
        );
    }
}

#[test]
fn a_private_name_or_a_stated_address_needs_no_port() {
    for network in [ProxyNetwork::Host, bridge("")] {
        let private = Case {
            name: "a.home.arpa",
            network: network.clone(),
            ..Case::new()
        };
        assert_eq!(private.decide("0.0.0.0:8081"), LAN);
        let stated = Case {
            network,
            policy: AddressPolicy::of_proxy(&settings(LAN), false),
            ..Case::new()
        };
        assert_eq!(stated.decide("0.0.0.0:8081"), LAN);
    }
}

impl Case {
    fn new() -> Self {
        Self {
            name: "a.example.org",
            network: ProxyNetwork::Host,
            usual: DETECTED,
            policy: AddressPolicy::default(),
        }
    }

    /// Decides about one site with listeners such as `0.0.0.0:80 [::]:443s`, in which `s` stands for TLS.
    fn decide(&self, listeners: &str) -> String {
        let listeners: Vec<_> = listeners
            .split_whitespace()
            .map(|text| {
                let socket: SocketAddr = text.trim_end_matches('s').parse().unwrap();
                Listener {
                    address: socket.ip(),
                    ..Listener::at_port(socket.port(), text.ends_with('s'))
                }
            })
            .collect();
        self.decide_sites(&[SiteFacts {
            name: &self.name.parse().unwrap(),
            action: SiteAction::Serves,
            listeners: &listeners,
        }])
    }

    /// Returns the addresses, or the name of the reason.
    fn decide_sites(&self, sites: &[SiteFacts<'_>]) -> String {
        let host = ProxyHost {
            usual: &addresses(self.usual),
            own: &addresses(&format!("{DETECTED} {TAILNET}")),
            policy: &self.policy,
        };
        match decide(sites, &self.network, &host) {
            Ok(addresses) => {
                let texts: Vec<_> = addresses.iter().map(ToString::to_string).collect();
                texts.join(" ")
            }
            Err(reason) => format!("{reason:?}"),
        }
    }
}

fn settings(host_ip: &str) -> HostAddresses {
    HostAddresses::parse(host_ip.split_whitespace()).unwrap()
}

fn addresses(texts: &str) -> Vec<IpAddr> {
    texts.split(' ').map(|text| text.parse().unwrap()).collect()
}

/// Returns a bridge network with ports such as `0.0.0.0:80>8080`.
fn bridge(ports: &str) -> ProxyNetwork {
    let ports = ports.split_whitespace().map(|text| {
        let (host, container) = text.split_once('>').unwrap();
        PublishedPort {
            host: host.parse().unwrap(),
            container: container.parse().unwrap(),
        }
    });
    ProxyNetwork::Bridge(ports.collect())
}
