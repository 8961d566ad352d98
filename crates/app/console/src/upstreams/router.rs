//! Finds the zones in which a router knows the names of its DHCP clients.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use futures_util::future::join_all;
use ipnet::{IpNet, Ipv4Net};
use portolan_admin::error::UrlParameterError;
use portolan_forward::{
    AllowedClients, ServerList, UpstreamChoice, UpstreamConfig, UpstreamZone,
    is_default_private_zone, is_private_local_name,
};
use portolan_host_network::HostInterfaceAddress;
use portolan_inspection::ServerView;
use portolan_inspection::text::display_name;
use portolan_proto::{Name, Qname, Rtype};

use super::candidate::{self, Candidate};
use super::{UpstreamChange, listed};

/// The router that a person has named.
pub(crate) struct RouterRequest {
    server: ServerList,
    address: IpAddr,
    /// Its domain, unless it is to be asked for that.
    domain: Option<Name>,
}

/// The router's domain, as derived from the names of its devices.
#[derive(Debug, PartialEq, Eq)]
enum RouterDomain {
    Found(Name),
    /// The domain exists on the Internet too, so it is used only if the user names it.
    Public(Name),
    Unknown,
}

/// The number of devices for whose names the router is asked.
const MAX_ASKED_DEVICES: usize = 16;

/// The size of a home's network, for a router in none of this host's own.
const USUAL_PREFIX_LENGTH: u8 = 24;

impl RouterRequest {
    /// Parses the fields `address` and `domain`.
    pub(crate) fn parse(address: &str, domain: Option<&str>) -> Result<Self, UrlParameterError> {
        let invalid_address = || {
            let message = format!("{address:?} is not one IP address, such as 192.168.1.1");
            UrlParameterError::new("address", message)
        };
        let server: ServerList = address.parse().map_err(|_| invalid_address())?;
        let address = match server.upstreams()[..] {
            [UpstreamConfig::Addr(address)] => address.ip(),
            [UpstreamConfig::Scoped { address, .. }] => address.into(),
            _ => return Err(invalid_address()),
        };

        let domain = domain.map(|text| match text.parse() {
            Ok(UpstreamZone::Domain(name)) => Ok(name),
            _ => {
                let message = format!("{text:?} is not a domain such as lan or fritz.box");
                Err(UrlParameterError::new("domain", message))
            }
        });
        Ok(Self {
            server,
            address,
            domain: domain.transpose()?,
        })
    }

    fn choice(&self, zone: UpstreamZone) -> UpstreamChoice {
        UpstreamChoice {
            zone,
            servers: self.server.clone(),
            is_router: true,
        }
    }
}

/// Returns the change that gives the router its zones.
pub(super) async fn plan(view: &ServerView, router: RouterRequest) -> UpstreamChange {
    let interfaces = if view.upstreams.is_on_container_network() {
        Vec::new()
    } else {
        portolan_host_network::interfaces().unwrap_or_default()
    };
    let networks = home_networks(&interfaces, router.address);
    let is_local = AllowedClients::local(view.upstreams.neighbors.clone()).contains(router.address);
    let found = if is_local {
        ask_for_domain(view, &router, &interfaces, &networks).await
    } else {
        RouterDomain::Unknown
    };

    let domain = match (&router.domain, &found) {
        (Some(domain), _) | (None, RouterDomain::Found(domain)) => Some(domain.clone()),
        (None, _) => None,
    };
    let mut zones: Vec<_> = domain.into_iter().map(UpstreamZone::Domain).collect();
    zones.push(UpstreamZone::SingleLabel);
    zones.extend(networks.into_iter().map(UpstreamZone::Range));

    let server = &router.server;
    let set: Vec<_> = zones.into_iter().map(|zone| router.choice(zone)).collect();
    let summary = format!("The router {server} is now asked for {}.", listed(&set));
    UpstreamChange {
        summary: match found.advice(router.domain.as_ref()) {
            Some(advice) => format!("{summary} {advice}"),
            None => summary,
        },
        objection: (!is_local).then(|| {
            format!("the address {server} is in no local network, and would learn the names of your devices")
        }),
        set,
        reset: Vec::new(),
    }
}

/// Returns the private networks of this host's LAN interfaces, and that of the router if it is in none.
fn home_networks(interfaces: &[HostInterfaceAddress], router: IpAddr) -> BTreeSet<IpNet> {
    let is_on_lan = |own: &HostInterfaceAddress| {
        own.broadcast().is_some() && matches!(own.address, IpAddr::V4(v4) if v4.is_private())
    };
    let lan_interfaces: BTreeSet<_> = interfaces
        .iter()
        .filter(|own| is_on_lan(own))
        .map(|own| &own.interface)
        .collect();
    // A global IPv6 prefix changes, and a setting would not follow it.
    let mut networks: BTreeSet<_> = interfaces
        .iter()
        .filter(|own| match own.network {
            IpNet::V4(_) => is_on_lan(own),
            IpNet::V6(network) => {
                let has_neighbors = network.prefix_len() < network.max_prefix_len();
                network.addr().is_unique_local()
                    && has_neighbors
                    && lan_interfaces.contains(&own.interface)
            }
        })
        .map(|own| own.network.trunc())
        .collect();

    if let IpAddr::V4(address) = router
        && address.is_private()
        && !networks.iter().any(|network| network.contains(&router))
    {
        let network = Ipv4Net::new_assert(address, USUAL_PREFIX_LENGTH);
        networks.insert(network.trunc().into());
    }
    networks
}

/// Asks the router for the names of this host, of some clients and of itself.
async fn ask_for_domain(
    view: &ServerView,
    router: &RouterRequest,
    interfaces: &[HostInterfaceAddress],
    networks: &BTreeSet<IpNet>,
) -> RouterDomain {
    let candidate = Candidate::Chosen(router.choice(UpstreamZone::SingleLabel));
    let Some(Ok(trial)) = candidate::prepare(&view.upstreams, &candidate).await else {
        // The test of the change reports the cause.
        return RouterDomain::Unknown;
    };

    let clients = view.clients.identities();
    let for_devices = interfaces
        .iter()
        .map(|own| own.address)
        .chain(clients.iter().map(|client| client.address))
        .filter(|address| address.is_ipv4() && *address != router.address)
        .filter(|address| networks.iter().any(|network| network.contains(address)))
        .take(MAX_ASKED_DEVICES)
        .map(|address| trial.name_of(address));
    let (devices, own_name) = tokio::join!(join_all(for_devices), trial.name_of(router.address));
    let devices: Vec<_> = devices.into_iter().flatten().collect();
    RouterDomain::of(&devices, own_name)
}

impl RouterDomain {
    /// Chooses the domain that most `devices` are in, or else that of the router's own name.
    fn of(devices: &[Name], router: Option<Name>) -> Self {
        let mut counts = BTreeMap::<Name, usize>::new();
        for domain in devices.iter().filter_map(domain_of) {
            *counts.entry(domain).or_default() += 1;
        }
        if let Some((domain, _)) = counts.into_iter().max_by_key(|(_, count)| *count) {
            return if is_private(&domain) {
                Self::Found(domain)
            } else {
                Self::Public(domain)
            };
        }

        // Many routers name themselves in their maker's domain, which is not theirs to answer.
        let domain = router.as_ref().and_then(domain_of);
        domain.filter(is_private).map_or(Self::Unknown, Self::Found)
    }

    /// Returns what a person should know who has `given` this domain, or none.
    fn advice(&self, given: Option<&Name>) -> Option<String> {
        match (self, given) {
            (Self::Found(domain) | Self::Public(domain), Some(given)) => {
                let note = format!("But it names devices in {}.", display_name(domain));
                (!domain.is_within(given)).then_some(note)
            }
            (Self::Unknown, Some(_)) | (Self::Found(_), None) => None,
            (Self::Public(domain), None) => Some(format!(
                "Its devices are in {}, which is a public domain. If it should get all names in that \
                 domain, repeat this and give the domain (--domain).",
                display_name(domain)
            )),
            (Self::Unknown, None) => Some(
                "Its domain is not known. If it has one, repeat this and give the domain (--domain)."
                    .to_owned(),
            ),
        }
    }
}

/// Returns the domain of a host. A FRITZ!Box has the name of its domain.
fn domain_of(host: &Name) -> Option<Name> {
    if is_default_private_zone(host.as_wire()) {
        return Some(host.clone());
    }
    // The name comes from the network, and must be one that a person could have typed.
    match host.parent()?.to_string().parse() {
        Ok(UpstreamZone::Domain(domain)) => Some(domain),
        _ => None,
    }
}

fn is_private(domain: &Name) -> bool {
    domain
        .wildcard_child()
        .is_some_and(|name| is_private_local_name([], &Qname::from(&name), Rtype::A))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(text: &str) -> Name {
        text.parse().unwrap()
    }

    fn domain(devices: &[&str], router: &str) -> RouterDomain {
        let devices: Vec<_> = devices.iter().map(|device| name(device)).collect();
        RouterDomain::of(&devices, Some(name(router)))
    }

    #[test]
    fn the_domain_of_most_devices_wins_over_that_of_the_router() {
        let devices = ["a.lan", "b.office.internal", "c.office.internal", "d"];
        let expected = RouterDomain::Found(name("office.internal"));
        assert_eq!(domain(&devices, "router.home"), expected);
        assert_eq!(
            domain(&[], "router.home"),
            RouterDomain::Found(name("home"))
        );
        assert_eq!(
            domain(&[], "fritz.box"),
            RouterDomain::Found(name("fritz.box"))
        );
    }

    #[test]
    fn a_given_domain_that_the_router_does_not_use_gets_a_note() {
        let found = RouterDomain::Found(name("lan"));
        assert_eq!(found.advice(Some(&name("lan"))), None);
        assert!(found.advice(Some(&name("lna"))).unwrap().contains("in lan"));
    }

    #[test]
    fn a_public_domain_is_never_taken() {
        let expected = RouterDomain::Public(name("example.org"));
        assert_eq!(domain(&["a.example.org"], "router.lan"), expected);
        for router in ["router.example.com", "example.net", "router"] {
            assert_eq!(domain(&[], router), RouterDomain::Unknown, "{router}");
        }
    }

    #[test]
    fn only_the_private_networks_of_the_house_go_to_the_router() {
        let interfaces = [
            ("eth0", "192.168.1.10/23"),
            ("eth0", "fd00:1::10/64"),
            ("eth0", "2001:db8::10/64"),
            ("eth0", "fe80::10/64"),
            ("eth1", "203.0.113.5/24"),
            ("docker0", "172.17.0.1/16"),
            ("docker0", "fd00:2::1/64"),
        ]
        .map(|(interface, network)| HostInterfaceAddress::new(interface, network.parse().unwrap()));
        let networks = |router: &str| {
            let networks = home_networks(&interfaces, router.parse().unwrap());
            networks.iter().map(IpNet::to_string).collect::<Vec<_>>()
        };
        assert_eq!(networks("192.168.0.1"), ["192.168.0.0/23", "fd00:1::/64"]);
        assert_eq!(
            networks("10.0.5.1"),
            ["10.0.5.0/24", "192.168.0.0/23", "fd00:1::/64"]
        );
    }
}
