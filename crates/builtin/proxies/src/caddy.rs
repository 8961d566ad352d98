//! Finds the sites in a Caddyfile.
//!
//! The names are the `host` matchers of the configuration that Caddy makes of the file: the addresses of its sites,
//! and the hosts that their matchers pick.

mod address;
mod backends;
mod imports;
mod lexer;
mod options;
mod routes;
mod site;
mod syntax;

use std::collections::BTreeMap;

use portolan_sites::caddy::Directive;

use self::imports::ImportExpander;
use self::options::GlobalOptions;
use self::routes::Routes;
use self::site::{SiteBlock, SiteReader};
pub(crate) use self::syntax::CaddyFile;
use self::syntax::{Line, Word};
use crate::environment::EnvVariables;
use crate::expansion::ExpansionBudget;
use crate::findings::{Findings, OmissionCause};
use crate::layout::Layout;
use crate::tree::ConfigTree;

/// Groups the top-level lines of a Caddyfile into sites, after its imports have been expanded.
struct SiteCollector<'b, 't> {
    variables: &'t EnvVariables,
    budget: &'b ExpansionBudget,
    options: GlobalOptions<'t>,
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

/// The limit on the time of a search, in short words.
const MAX_COST: usize = 10_000_000;

/// Adds the sites of a configuration to `findings`.
pub(crate) fn find_sites<'t>(
    tree: &'t ConfigTree,
    layout: &'t Layout,
    findings: &mut Findings<'t>,
) {
    let budget = ExpansionBudget::new(MAX_COST);
    let mut collector = SiteCollector::new(findings.variables(), &budget);
    ImportExpander::new(tree, findings, &budget)
        .expand_entries(layout, &mut |line| collector.add(line));
    if let Some(BracelessSite { addresses, lines }) = collector.without_braces.take() {
        collector.add_block(addresses, &lines);
    }
    for word in &collector.strays {
        let cause = address::unknown_part(&word.text).unwrap_or(OmissionCause::StrayLine);
        findings.omit(cause, word.place());
    }
    let unread = Routes::unread();
    let mut reader = SiteReader::new(&collector.named_routes, &collector.options, &unread);
    for site in &collector.sites {
        reader.add_names(site, findings);
    }
}

impl<'b, 't> SiteCollector<'b, 't> {
    fn new(variables: &'t EnvVariables, budget: &'b ExpansionBudget) -> Self {
        Self {
            variables,
            budget,
            options: GlobalOptions::default(),
            sites: Vec::new(),
            named_routes: BTreeMap::new(),
            addresses: Vec::new(),
            without_braces: None,
            strays: Vec::new(),
        }
    }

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
        let Some(first) = addresses.first() else {
            self.options = GlobalOptions::of(lines);
            return;
        };
        let mut routes = Routes::of(lines, self.variables);
        let route_name = first.between("&(", ")");
        // The directives matter only for wildcards, which a variable or a named route may bring too.
        let may_have_wildcard = addresses
            .iter()
            .chain(&routes.hosts)
            .any(|word| word.text.contains(['*', '{']));
        if !may_have_wildcard && route_name.is_none() && routes.invoked.is_empty() {
            routes.directives = Vec::new();
            routes.directive_cost = 0;
        }
        // Vectors double as they grow.
        let of_words = (addresses.len() + routes.cost()) * size_of::<Word<'_>>();
        let of_directives = routes.directive_cost * size_of::<Directive>();
        self.budget
            .hold(2 * (size_of::<SiteBlock<'_>>() + of_words + of_directives));
        self.budget.hold(routes.backends.memory());
        match route_name {
            Some(name) => drop(self.named_routes.insert(name.to_owned(), routes)),
            None => self.sites.push(SiteBlock { addresses, routes }),
        }
    }
}

#[cfg(test)]
mod action_tests;
#[cfg(test)]
mod tests;
