//! Applies the rules of `portolan_sites` to all sites of a directive.

use std::collections::{HashMap, HashSet};
use std::net::IpAddr;
use std::sync::Arc;

use portolan_sites::{
    BoundSockets, LeftOutReason, Listener, ProxyHost, ProxyNetwork, SiteFacts, decide,
};
use portolan_source::LeftOutSite;
use portolan_table::RecordSource;

use crate::site::{Site, link_order};
use crate::words;

/// The result of applying the rules to one site.
#[derive(Clone, Debug)]
pub(crate) enum SiteOutcome {
    /// It gets its name, with these addresses.
    Served(Addresses),
    /// No site gets its name, and this one says why.
    LeftOut(Box<LeftOutSite>),
    /// It has nothing to add to the other sites with its name.
    Ignored,
}

/// The addresses of a name, which most names share.
pub(crate) type Addresses = Arc<[IpAddr]>;

/// Returns the outcome of each site, and changes its port to the one that the LAN sees. `network_of` returns the
/// network of the proxy at a configured path.
pub(crate) fn decide_all<'n>(
    sites: &mut [Site],
    network_of: impl Fn(&str) -> &'n ProxyNetwork,
    host: &ProxyHost<'_>,
) -> Vec<SiteOutcome> {
    let mut bound = HashMap::<_, BoundSockets>::new();
    for site in &mut *sites {
        let network = network_of(&site.root);
        let sockets = bound.entry(Arc::clone(&site.root)).or_default();
        sockets.add(&site.service.listeners, network, host);
        if let Some(port) = &mut site.service.port {
            port.number = network.outer_port(port.number);
        }
    }

    let mut outcomes = vec![SiteOutcome::Ignored; sites.len()];
    let mut distinct_addresses = HashSet::new();
    for with_name in by_name(sites).chunk_by(has_same_name) {
        let mut is_served = false;
        let mut refusal = None;
        for of_proxy in with_name.chunk_by(|(_, one), (_, other)| one.root == other.root) {
            let (first_index, first) = of_proxy[0];
            let network = network_of(&first.root);
            let listeners: Vec<_> = of_proxy
                .iter()
                .map(|(_, site)| bound[&site.root].narrow(&site.service.listeners, host))
                .collect();
            let facts: Vec<_> = of_proxy
                .iter()
                .zip(&listeners)
                .map(|((_, site), listeners)| facts_of(site, listeners))
                .collect();
            match decide(&facts, network, host) {
                Ok(addresses) => {
                    is_served = true;
                    let addresses = intern(&mut distinct_addresses, addresses);
                    for (index, _) in of_proxy.iter().filter(|(_, site)| !site.is_idle_wildcard()) {
                        outcomes[*index] = SiteOutcome::Served(Arc::clone(&addresses));
                    }
                }
                Err(reason) => {
                    refusal = Some((first_index, left_out_site(first, reason, network, host)));
                }
            }
        }
        if !is_served && let Some((index, site)) = refusal {
            outcomes[index] = SiteOutcome::LeftOut(Box::new(site));
        }
    }
    outcomes
}

/// Leaves each name to the first of its served sites with the best link.
pub(crate) fn keep_best_links(sites: &[Site], outcomes: &mut [SiteOutcome]) {
    for with_name in by_name(sites).chunk_by(has_same_name) {
        let mut served: Vec<_> = with_name
            .iter()
            .filter(|(index, _)| matches!(outcomes[*index], SiteOutcome::Served(_)))
            .collect();
        served.sort_by_key(|(_, site)| {
            (link_order(site.service.port), !site.service.is_port_guessed)
        });
        for (index, _) in served.into_iter().skip(1) {
            outcomes[*index] = SiteOutcome::Ignored;
        }
    }
}

/// Returns the sites with their indexes, sorted by name. Those of one name keep their order, and so those of one
/// proxy stay together.
fn by_name(sites: &[Site]) -> Vec<(usize, &Site)> {
    let mut sorted: Vec<_> = sites.iter().enumerate().collect();
    sorted.sort_by_key(|(_, site)| site.name_key());
    sorted
}

fn has_same_name((_, one): &(usize, &Site), (_, other): &(usize, &Site)) -> bool {
    one.name_key() == other.name_key()
}

fn facts_of<'s>(site: &'s Site, listeners: &'s [Listener]) -> SiteFacts<'s> {
    SiteFacts {
        name: &site.name,
        action: site.service.action,
        listeners,
    }
}

/// Returns the shared copy of some addresses.
fn intern(known: &mut HashSet<Addresses>, addresses: Vec<IpAddr>) -> Addresses {
    if let Some(shared) = known.get(&addresses[..]) {
        return Arc::clone(shared);
    }
    let shared = Addresses::from(addresses);
    known.insert(Arc::clone(&shared));
    shared
}

fn left_out_site(
    site: &Site,
    reason: LeftOutReason,
    network: &ProxyNetwork,
    host: &ProxyHost<'_>,
) -> LeftOutSite {
    let addresses = match network {
        ProxyNetwork::Own(addresses) => addresses,
        _ => host.usual,
    };
    LeftOutSite {
        name: site.name.clone(),
        wildcard_depth: site.service.wildcard_depth,
        source: RecordSource::Local(words::source_of(site)),
        reason,
        address: addresses.iter().copied().min_by_key(IpAddr::is_ipv6),
    }
}
