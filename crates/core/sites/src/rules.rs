//! Decides whether a site gets its name, and which addresses. Where a fact is unknown, it gets the usual ones.

use std::net::IpAddr;

use portolan_namespace::is_in_public_domain;

use crate::facts::{Listener, ProxyHost, ProxyNetwork, PublishedPort, SiteAction, SiteFacts};
use crate::reason::LeftOutReason;
use crate::{HTTP_PORT, HTTPS_PORT};

/// Returns the addresses of one name, given all the sites of a proxy that have it. There are none while the host
/// has none.
///
/// # Errors
///
/// Returns the reason if the name is left to the other sources and to the public DNS.
pub fn decide(
    sites: &[SiteFacts<'_>],
    network: &ProxyNetwork,
    host: &ProxyHost<'_>,
) -> Result<Vec<IpAddr>, LeftOutReason> {
    let serves = |site: &&SiteFacts<'_>| site.action == SiteAction::Serves;
    let mut named = sites
        .iter()
        .filter(|site| serves(site) || !site.name.is_wildcard())
        .peekable();
    let name = named.peek().ok_or(LeftOutReason::IdleWildcard)?.name;
    if host.policy.is_stated {
        return Ok(without_unwanted_ipv6(host.usual.to_vec(), host));
    }

    let mut entrances = entrances_of_sites(named, network);
    if is_in_public_domain(name.labels()) {
        check_reach(&entrances, network)?;
    }
    // A name may be refused at one address and served at another.
    if sites.iter().any(|site| serves(&site)) {
        entrances = entrances_of_sites(sites.iter().filter(serves), network);
    }
    let addresses = match network {
        _ if host.policy.is_public => host.usual.to_vec(),
        ProxyNetwork::Own(addresses) => addresses.clone(),
        _ => bound_addresses(&entrances, host).unwrap_or_else(|| host.usual.to_vec()),
    };
    Ok(without_unwanted_ipv6(addresses, host))
}

fn entrances_of_sites<'s>(
    sites: impl Iterator<Item = &'s SiteFacts<'s>>,
    network: &ProxyNetwork,
) -> Vec<Listener> {
    sites
        .flat_map(|site| match site.listeners {
            [] => &[Listener::UNKNOWN],
            listeners => listeners,
        })
        .flat_map(|listener| entrances_of(*listener, network))
        .collect()
}

/// Returns the sockets at which a client outside of the proxy's container reaches a listener.
fn entrances_of(listener: Listener, network: &ProxyNetwork) -> Vec<Listener> {
    let ProxyNetwork::Bridge(published) = network else {
        return vec![listener];
    };
    let own_ports: Vec<_> = published
        .iter()
        .filter(|port| Some(port.container) == listener.port)
        .map(|port| Listener {
            port: Some(port.host.port()),
            ..entrance_at(port, listener)
        })
        .collect();
    if !own_ports.is_empty() {
        return own_ports;
    }
    let web_ports: Vec<_> = published
        .iter()
        .filter(|port| [HTTP_PORT, HTTPS_PORT].contains(&port.host.port()))
        .map(|port| entrance_at(port, listener))
        .collect();
    match listener.port {
        None if web_ports.is_empty() => published
            .iter()
            .map(|port| entrance_at(port, listener))
            .collect(),
        None => web_ports,
        // The proxy may pass connections from another port on to this one, by the name in their handshake.
        Some(_) if listener.is_https => web_ports,
        Some(_) => Vec::new(),
    }
}

/// Returns `listener` at the address of a published port.
fn entrance_at(port: &PublishedPort, listener: Listener) -> Listener {
    // Engines relay both families from `::`, unless they list them separately.
    let address = match port.host.ip() {
        address if address.is_unspecified() => Listener::UNKNOWN.address,
        address => address,
    };
    Listener {
        address,
        ..listener
    }
}

/// Checks that a browser in the LAN can open a site with these entrances.
fn check_reach(entrances: &[Listener], network: &ProxyNetwork) -> Result<(), LeftOutReason> {
    if entrances.is_empty() {
        return Err(LeftOutReason::UnpublishedPort);
    }
    // An unknown container may publish any port as 80.
    if *network == ProxyNetwork::Unknown || entrances.iter().any(is_for_browsers) {
        Ok(())
    } else {
        Err(LeftOutReason::PlainHttpElsewhere)
    }
}

/// Returns whether an entrance may be meant for browsers. HTTPS counts even at a loopback address, where a program
/// such as HAProxy passes connections on to it.
fn is_for_browsers(entrance: &Listener) -> bool {
    match entrance.port {
        Some(port) if !entrance.is_https => port == HTTP_PORT && !entrance.address.is_loopback(),
        _ => true,
    }
}

/// Returns the addresses of this host to which the entrances are restricted, if they are.
fn bound_addresses(entrances: &[Listener], host: &ProxyHost<'_>) -> Option<Vec<IpAddr>> {
    // A configured address that this host lacks belongs to a router or a balancer, which may lead to any of ours.
    let is_own = |address: &IpAddr| host.own.contains(address);
    if !host.policy.configured.iter().all(is_own) {
        return None;
    }
    // Beside HTTPS, plain HTTP usually only redirects. So it does not show where the site works.
    let has_https = entrances.iter().any(|entrance| entrance.is_https);
    let mut addresses = Vec::new();
    for entrance in entrances {
        if has_https && !entrance.is_https && entrance.port.is_some() {
            continue;
        }
        match entrance.address {
            IpAddr::V4(address) if address.is_unspecified() => return None,
            IpAddr::V6(address) if address.is_unspecified() => {
                addresses.extend(host.usual.iter().filter(|usual| usual.is_ipv6()));
            }
            address if is_own(&address) => addresses.push(address),
            _ => {}
        }
    }
    // Without its port, we cannot tell which of the proxy's addresses are meant for a site.
    let is_usual = |address: &IpAddr| host.usual.contains(address);
    if entrances.iter().any(|entrance| entrance.port.is_none()) && addresses.iter().any(is_usual) {
        addresses.retain(is_usual);
    }
    addresses.sort_unstable();
    addresses.dedup();
    (!addresses.is_empty()).then_some(addresses)
}

/// Removes the IPv6 addresses that the user has not asked for, unless the site has no others. Devices prefer
/// IPv6, and then come from a global address, which the proxy's list of allowed networks lacks.
fn without_unwanted_ipv6(mut addresses: Vec<IpAddr>, host: &ProxyHost<'_>) -> Vec<IpAddr> {
    let policy = host.policy;
    // Names that point to the public address are meant for clients outside the LAN.
    if policy.wants_ipv6 || policy.is_public || !addresses.iter().any(IpAddr::is_ipv4) {
        return addresses;
    }
    addresses.retain(|address| address.is_ipv4() || policy.configured.contains(address));
    addresses
}

#[cfg(test)]
mod tests;
