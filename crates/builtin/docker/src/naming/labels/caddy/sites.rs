//! Says what the sites in the labels of caddy-docker-proxy do, and where they listen.

use std::collections::{BTreeMap, BTreeSet};

use portolan_proto::Name;
use portolan_sites::caddy::{DefaultPorts, SiteAddress};
use portolan_sites::{Listener, ProxyProduct, SiteAction, caddy};

use super::blocks::Block;
use super::directives::{DirectiveReader, SiteDirectives};
use super::{host, hosts};
use crate::facts::ContainerNamingInputs;
use crate::naming::labels::sites::{MAX_LISTENERS, SiteCollector};

const PROXY: ProxyProduct = ProxyProduct::CaddyDockerProxy;

/// The number of a site's wildcards among which an idle one is searched for.
const MAX_SEARCHED_WILDCARDS: usize = 16;

/// Adds the sites of the labels that begin with `prefix`.
pub(in crate::naming::labels) fn read_sites(
    facts: ContainerNamingInputs<'_>,
    prefix: &str,
    sites: &mut SiteCollector<'_>,
) {
    // The hosts of the matchers of each site, by the number in its key.
    let mut picked: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for label in hosts(facts, prefix) {
        if let Some((number, _)) = label.key.trim_prefix(prefix).split_once('.') {
            picked.entry(number).or_default().extend(label.hosts);
        }
    }

    for_each_site(facts, prefix, |block, site| {
        let mut picked = picked.remove(block.key_part).unwrap_or_default();
        picked.extend(spared_by(block, site));
        add_site(block, site, &picked, sites);
    });
}

/// Returns the hosts that sites serve by rejecting all others, as with `not host` and `abort`.
pub(in crate::naming::labels) fn spared_hosts(
    facts: ContainerNamingInputs<'_>,
    prefix: &str,
) -> Vec<String> {
    let may_negate = facts.labels.iter().any(|(key, text)| {
        key.starts_with(prefix) && (key.contains("not") || text.contains("not "))
    });
    let mut spared = Vec::new();
    if may_negate {
        for_each_site(facts, prefix, |block, site| {
            spared.extend(spared_by(block, site));
        });
    }
    spared
}

/// Calls `visit` with each block at the top level, and with its directives if they are known.
fn for_each_site(
    facts: ContainerNamingInputs<'_>,
    prefix: &str,
    mut visit: impl FnMut(&Block<'_>, Option<&SiteDirectives<'_>>),
) {
    let root = Block::root(facts, prefix);
    let blocks = root.inner();
    let mut reader = DirectiveReader::new(&blocks);
    for block in blocks {
        // The sites that import a snippet, also those of other containers, add to its directives.
        let site = if block.is_definition() {
            None
        } else {
            reader.read_site(block).ok()
        };
        visit(block, site.as_ref());
    }
}

/// Returns the hosts that a site excludes from a matcher, if it rejects the other names below its wildcard.
fn spared_by(block: &Block<'_>, site: Option<&SiteDirectives<'_>>) -> Vec<String> {
    let Some(site) = site.filter(|site| !site.excluded_hosts.is_empty()) else {
        return Vec::new();
    };
    let wildcards: Vec<_> = block
        .arguments()
        .filter_map(host)
        .filter(|host| host.starts_with("*."))
        .take(MAX_SEARCHED_WILDCARDS)
        .filter(|host| caddy::serves_only_excluded(&site.directives, host, site.picks_names))
        .map(SiteAddress::parse)
        .collect();
    site.excluded_hosts
        .iter()
        .filter_map(|word| host(word))
        .filter(|host| wildcards.iter().any(|wildcard| wildcard.covers(host)))
        .map(str::to_owned)
        .collect()
}

/// Adds the hosts of a site's addresses, and those that its matchers have `picked`. `site` is `None` if its
/// directives are unknown.
fn add_site(
    block: &Block<'_>,
    site: Option<&SiteDirectives<'_>>,
    picked: &[String],
    sites: &mut SiteCollector<'_>,
) {
    let addresses: Vec<_> = block.arguments().map(SiteAddress::parse).collect();
    let mut all_listeners = BTreeSet::new();
    let mut actions = BTreeMap::new();
    let mut add = |host: &str, listeners: &[Listener]| {
        let Ok(name) = Name::from_host(host) else {
            return;
        };
        if sites.wants(&name) {
            let action = actions
                .entry(name.clone())
                .or_insert_with(|| action(site, &addresses, host));
            sites.add(name, PROXY, *action, listeners);
        }
    };

    for address in block.arguments() {
        let listeners = site
            .and_then(|site| listeners(address, site))
            .unwrap_or_else(|| vec![Listener::UNKNOWN]);
        if let Some(host) = host(address) {
            add(host, &listeners);
        }
        all_listeners.extend(listeners);
    }
    if !(1..=MAX_LISTENERS).contains(&all_listeners.len()) {
        all_listeners = BTreeSet::from([Listener::UNKNOWN]);
    }
    let all_listeners: Vec<_> = all_listeners.into_iter().collect();
    for host in picked {
        add(host, &all_listeners);
    }
}

fn action(site: Option<&SiteDirectives<'_>>, addresses: &[SiteAddress], host: &str) -> SiteAction {
    let site = match site {
        Some(site) if host.starts_with("*.") => site,
        _ => return SiteAction::Serves,
    };
    // A matcher sees only the requests that the addresses of its site have let in.
    if !addresses.is_empty() && !addresses.iter().any(|address| address.covers(host)) {
        return SiteAction::Rejects;
    }
    caddy::action(&site.directives, host, site.picks_names)
}

/// Returns the sockets of one address of a site, or `None` if they are unknown.
fn listeners(address: &str, site: &SiteDirectives<'_>) -> Option<Vec<Listener>> {
    if address.contains(['{', '}']) || site.binds.len() > MAX_LISTENERS {
        return None;
    }
    let listener = SiteAddress::parse(address).listener(DefaultPorts::default(), site.has_tls);
    Some(caddy::listeners(site.binds.iter().copied(), listener))
}
