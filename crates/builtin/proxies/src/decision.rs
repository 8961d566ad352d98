//! Applies the rules of `portolan_sites` to all sites of a directive.

use std::collections::{HashMap, HashSet};
use std::net::IpAddr;
use std::sync::Arc;

use portolan_sites::{
    BoundSockets, LeftOutReason, Listener, ProxyHost, ProxyNetwork, SiteFacts, decide,
};
use portolan_source::LeftOutSite;

use crate::site::Site;
use crate::words;

/// The sites of a directive, divided by the rules.
#[derive(Debug, Default)]
pub(crate) struct DecidedSites {
    /// The sites that get their names, in their order.
    pub(crate) served: Vec<ServedSite>,
    /// One site for each name that no site gets.
    pub(crate) left_out: Vec<LeftOutSite>,
}

/// A site with its addresses. Its port is the one that the LAN sees.
#[derive(Debug)]
pub(crate) struct ServedSite {
    pub(crate) site: Site,
    pub(crate) addresses: Addresses,
}

/// The addresses of a name, which most names share.
pub(crate) type Addresses = Arc<[IpAddr]>;

impl DecidedSites {
    /// Decides about `sites`. `network_of` returns the network of the proxy at a configured path.
    pub(crate) fn new<'n>(
        sites: Vec<Site>,
        network_of: impl Fn(&str) -> &'n ProxyNetwork,
        host: &ProxyHost<'_>,
    ) -> Self {
        let mut bound = HashMap::<_, BoundSockets>::new();
        for site in &sites {
            let sockets = bound.entry(Arc::clone(&site.root)).or_default();
            sockets.add(&site.service.listeners, network_of(&site.root), host);
        }

        // The sort keeps the sites of one proxy together.
        let mut by_name: Vec<_> = sites.iter().enumerate().collect();
        by_name.sort_by_key(|(_, site)| site.name_key());
        let mut addresses_of_sites = vec![None; sites.len()];
        let mut distinct_addresses = HashSet::new();
        let mut left_out = Vec::new();
        for with_name in by_name.chunk_by(|(_, one), (_, other)| one.name_key() == other.name_key())
        {
            let mut is_served = false;
            let mut refusal = None;
            for of_proxy in with_name.chunk_by(|(_, one), (_, other)| one.root == other.root) {
                let (_, first) = of_proxy[0];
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
                        for (index, _) in of_proxy {
                            addresses_of_sites[*index] = Some(Arc::clone(&addresses));
                        }
                    }
                    Err(reason) => refusal = Some(left_out_site(first, reason, network, host)),
                }
            }
            if !is_served {
                left_out.extend(refusal);
            }
        }

        let served = sites
            .into_iter()
            .zip(addresses_of_sites)
            .filter(|(site, _)| !site.is_idle_wildcard())
            .filter_map(|(mut site, addresses)| {
                if let Some(port) = &mut site.service.port {
                    port.number = network_of(&site.root).outer_port(port.number);
                }
                Some(ServedSite {
                    site,
                    addresses: addresses?,
                })
            })
            .collect();
        Self { served, left_out }
    }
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
        source: words::source_of(site),
        reason,
        address: addresses.iter().copied().min_by_key(IpAddr::is_ipv6),
    }
}
