//! Finds the sites in a Caddyfile.
//!
//! The names are the `host` matchers of the configuration that Caddy makes of the file. But a wildcard site with
//! such matchers gives only those: people write it for its certificate, and other names should stay public. The
//! same holds while a part of the site is missing or cannot be read, because that may have the matchers.

mod address;
mod imports;
mod lexer;
mod routes;
mod syntax;

use std::collections::{BTreeMap, BTreeSet};

use self::address::SiteAddress;
use self::imports::ImportExpander;
use self::routes::Routes;
pub(crate) use self::syntax::CaddyFile;
use self::syntax::{Line, Word};
use crate::findings::{Findings, OmissionCause};
use crate::layout::Layout;
use crate::site::link_order;
use crate::tree::ConfigTree;

/// Groups the top-level lines of a Caddyfile into sites, after its imports have been expanded.
#[derive(Default)]
struct SiteCollector<'t> {
    sites: Vec<SiteBlock<'t>>,
    named_routes: BTreeMap<String, Routes<'t>>,
    /// The addresses of the lines so far, if the last one has ended with a comma.
    addresses: Vec<Word<'t>>,
    /// A line without a block, and the lines after it. Unless a site follows, they are the only site.
    without_braces: Option<BracelessSite<'t>>,
    /// The first words of such lines that a site has followed.
    strays: Vec<Word<'t>>,
}

struct BracelessSite<'t> {
    addresses: Vec<Word<'t>>,
    lines: Vec<Line<'t>>,
}

struct SiteBlock<'t> {
    addresses: Vec<Word<'t>>,
    routes: Routes<'t>,
}

/// The maximum number of steps for the named routes of all sites. Each site could otherwise invoke all of them.
const MAX_INVOKED_COST: usize = 1_000_000;

/// Adds the sites of a configuration to `findings`.
pub(crate) fn find_sites<'t>(
    tree: &'t ConfigTree,
    layout: &'t Layout,
    findings: &mut Findings<'t>,
) {
    let mut collector = SiteCollector::default();
    ImportExpander::new(tree, findings).expand_entries(layout, &mut |line| collector.add(line));
    if let Some(BracelessSite { addresses, lines }) = collector.without_braces.take() {
        collector.add_block(addresses, &lines);
    }
    for word in &collector.strays {
        let cause = address::unknown_part(&word.text).unwrap_or(OmissionCause::StrayLine);
        findings.omit(cause, word.place());
    }
    let mut invoked_cost = 0;
    for site in &collector.sites {
        let routes = site.all_routes(&collector.named_routes, &mut invoked_cost);
        site.add_names(&routes, tree, findings);
        if let Some(address) = site.addresses.first()
            && invoked_cost > MAX_INVOKED_COST
            && !site.routes.invoked.is_empty()
        {
            findings.omit(OmissionCause::TooComplex, address.place());
        }
    }
}

impl<'t> SiteCollector<'t> {
    fn add(&mut self, line: Line<'t>) {
        if let Some(BracelessSite { addresses, lines }) = &mut self.without_braces {
            if !line.starts_site() {
                lines.push(line);
                return;
            }
            self.strays.extend(addresses.first().cloned());
            self.without_braces = None;
        }
        if line.is_gap() {
            return;
        }
        let continues = line
            .words
            .last()
            .is_some_and(|word| word.text.ends_with(','));
        let mut addresses = std::mem::take(&mut self.addresses);
        addresses.extend(line.words);
        match line.block {
            Some(lines) => self.add_block(addresses, &lines),
            None if continues => self.addresses = addresses,
            None => {
                let lines = Vec::new();
                self.without_braces = Some(BracelessSite { addresses, lines });
            }
        }
    }

    fn add_block(&mut self, addresses: Vec<Word<'t>>, lines: &[Line<'t>]) {
        // A block without addresses has the global options.
        let Some(first) = addresses.first() else {
            return;
        };
        let routes = Routes::of(lines);
        if let Some(name) = first.between("&(", ")") {
            self.named_routes.insert(name.to_owned(), routes);
        } else {
            self.sites.push(SiteBlock { addresses, routes });
        }
    }
}

impl<'t> SiteBlock<'t> {
    fn add_names(&self, routes: &[&Routes<'t>], tree: &ConfigTree, findings: &mut Findings<'_>) {
        let has_host_matchers = routes.iter().any(|routes| !routes.hosts.is_empty());
        let has_gap = routes.iter().any(|routes| routes.has_gap);
        let addresses: Vec<_> = self
            .addresses
            .iter()
            .map(|word| (SiteAddress::parse(&word.text, &tree.variables), word))
            .collect();
        let mut has_unlisted_names = false;
        for (address, word) in &addresses {
            let is_wildcard = address.host.contains('*');
            if address.host.is_empty() || (is_wildcard && has_host_matchers) {
                has_unlisted_names = true;
            } else if is_wildcard && has_gap {
                findings.omit(OmissionCause::DoubtfulWildcard, word.place());
            } else {
                address.add_to(findings, word.place());
            }
        }

        let ports = addresses.iter().map(|(address, _)| address.port);
        let port = ports.min_by_key(|port| link_order(*port)).flatten();
        for routes in routes {
            for word in &routes.hosts {
                let host = address::with_variables(&word.text, &tree.variables);
                SiteAddress { host, port }.add_to(findings, word.place());
            }
            if has_unlisted_names {
                for word in &routes.conditions {
                    findings.omit(OmissionCause::Expression, word.place());
                }
            }
        }
    }

    /// Returns the site's own routes, and the named ones that it invokes. Adds the cost of those to `invoked_cost`.
    fn all_routes<'r>(
        &'r self,
        named: &'r BTreeMap<String, Routes<'t>>,
        invoked_cost: &mut usize,
    ) -> Vec<&'r Routes<'t>> {
        let mut all = vec![&self.routes];
        let mut seen = BTreeSet::new();
        let mut index = 0;
        while let Some(&routes) = all.get(index) {
            for name in routes.invoked.iter().filter(|name| seen.insert(*name)) {
                let invoked = match named.get(name) {
                    Some(invoked) if *invoked_cost <= MAX_INVOKED_COST => invoked,
                    _ => Routes::UNREAD,
                };
                *invoked_cost += invoked.cost();
                all.push(invoked);
            }
            index += 1;
        }
        all
    }
}

#[cfg(test)]
mod tests;
