//! Turns the site blocks of a Caddyfile into names, each with what Caddy does with it and where it listens.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portolan_sites::caddy::{self, Directive, DirectiveKind, SiteAddress};
use portolan_sites::{Listener, SiteAction};
use portolan_table::{SitePort, WildcardDepth};

use super::address::{add_host, unknown_part, with_variables};
use super::options::GlobalOptions;
use super::routes::Routes;
use super::syntax::Word;
use crate::MAX_DEPTH;
use crate::environment::EnvVariables;
use crate::findings::{Findings, OmissionCause};
use crate::site::{SiteService, link_order};

/// The addresses of a site with its content.
pub(super) struct SiteBlock<'t> {
    pub(super) addresses: Vec<Word<'t>>,
    pub(super) routes: Routes<'t>,
}

/// A reader of site blocks, with the named routes and the options that they share.
pub(super) struct SiteReader<'r, 't> {
    named_routes: &'r BTreeMap<String, Routes<'t>>,
    options: &'r GlobalOptions<'t>,
    unread: &'r Routes<'t>,
    /// The number of steps so far for named routes and wildcards.
    cost: usize,
}

/// The maximum number of steps for the named routes and the wildcards of all sites. Each site could otherwise
/// invoke all the routes.
const MAX_COST: usize = 1_000_000;

/// The maximum number of listeners that are worked out for a site. With more, they count as unknown.
const MAX_LISTENERS: usize = 16;

impl<'r, 't> SiteReader<'r, 't> {
    /// Creates the reader. `unread` stands for the named routes that are missing.
    pub(super) fn new(
        named_routes: &'r BTreeMap<String, Routes<'t>>,
        options: &'r GlobalOptions<'t>,
        unread: &'r Routes<'t>,
    ) -> Self {
        Self {
            named_routes,
            options,
            unread,
            cost: 0,
        }
    }

    /// Adds the names of a site: its addresses, and the hosts that its matchers pick.
    pub(super) fn add_names(&mut self, site: &'r SiteBlock<'t>, findings: &mut Findings<'_>) {
        let cost_before = self.cost;
        let all_routes = self.all_routes(&site.routes);
        let addresses: Vec<_> = site
            .addresses
            .iter()
            .map(|word| with_variables(word.text.trim_end_matches(','), findings.variables()))
            .map(|text| SiteAddress::parse(&text))
            .collect();
        let binds = self.binds(site, findings);

        let picks_names = all_routes.iter().any(|routes| !routes.hosts.is_empty());
        let has_gap = all_routes.iter().any(|routes| routes.has_gap);
        let mut has_unlisted_names = false;
        for (address, word) in addresses.iter().zip(&site.addresses) {
            // The part that cannot be read may pick names.
            let service = SiteService {
                action: self.action(site, &address.host, picks_names || has_gap),
                backend: site.routes.backends.for_host(&address.host),
                ..self.service(std::slice::from_ref(address), site, &binds)
            };
            let is_idle = service.action == SiteAction::Rejects;
            has_unlisted_names |= is_idle || address.host.is_empty();
            if is_idle && has_gap && !picks_names {
                findings.omit(OmissionCause::DoubtfulWildcard, word.place());
            } else {
                add_host(findings, &address.host, word.place(), &service);
            }
        }

        let mut service = self.service(&addresses, site, &binds);
        for routes in all_routes {
            let spared = self.spared(site, &addresses, routes, picks_names, findings.variables());
            for word in routes.hosts.iter().chain(spared) {
                let host = with_variables(&word.text, findings.variables());
                // A matcher sees only the requests that the addresses of its site have let in.
                let is_beyond_site = host.contains('*') && !self.covers(&addresses, &host);
                service.action = if is_beyond_site {
                    SiteAction::Rejects
                } else {
                    self.action(site, &host, true)
                };
                service.backend = routes.backends.for_host(&host);
                add_host(findings, &host, word.place(), &service);
            }
            if has_unlisted_names {
                for word in &routes.conditions {
                    findings.omit(OmissionCause::Expression, word.place());
                }
            }
        }
        if let Some(address) = site.addresses.first()
            && self.cost > MAX_COST.max(cost_before)
        {
            findings.omit(OmissionCause::TooComplex, address.place());
        }
    }

    /// Returns the hosts in the `not host` matchers of `routes` that a site serves while it rejects all others.
    fn spared(
        &mut self,
        site: &'r SiteBlock<'t>,
        addresses: &[SiteAddress],
        routes: &'r Routes<'t>,
        picks_names: bool,
        variables: &EnvVariables,
    ) -> Vec<&'r Word<'t>> {
        let mut spared = Vec::new();
        if routes.excluded_hosts.is_empty() {
            return spared;
        }
        for wildcard in addresses
            .iter()
            .filter(|address| address.host.contains('*'))
        {
            self.cost += routes.excluded_hosts.len();
            let directives = self.resolve(&site.routes, &mut Vec::new());
            if caddy::serves_only_excluded(&directives, &wildcard.host, picks_names) {
                let below = routes
                    .excluded_hosts
                    .iter()
                    .filter(|word| wildcard.covers(&with_variables(&word.text, variables)));
                spared.extend(below);
            }
        }
        spared
    }

    /// Returns whether a site with these addresses may get the requests for all names of `wildcard`.
    fn covers(&mut self, addresses: &[SiteAddress], wildcard: &str) -> bool {
        self.cost += addresses.len();
        self.cost > MAX_COST || addresses.iter().any(|address| address.covers(wildcard))
    }

    /// Returns the addresses to which a site is bound.
    fn binds(&self, site: &SiteBlock<'t>, findings: &mut Findings<'_>) -> Vec<String> {
        let words = match &site.routes.binds[..] {
            [] => &self.options.binds[..],
            own => own,
        };
        let binds: Vec<_> = words
            .iter()
            .take(MAX_LISTENERS + 1)
            .map(|word| with_variables(&word.text, findings.variables()))
            .collect();
        for bind in &binds {
            if let Some(OmissionCause::Variable(name)) = unknown_part(bind) {
                findings.want_variable(&name);
            }
        }
        binds
    }

    /// Returns the service of a name that a site has at these addresses, provided that it serves it.
    fn service(
        &self,
        addresses: &[SiteAddress],
        site: &SiteBlock<'t>,
        binds: &[String],
    ) -> SiteService {
        let unbound: BTreeSet<Listener> = addresses
            .iter()
            .map(|address| address.listener(self.options.ports, site.routes.has_tls))
            .collect();
        let listeners = if unbound.len() * binds.len().max(1) > MAX_LISTENERS {
            Arc::default()
        } else {
            unbound
                .into_iter()
                .flat_map(|listener| caddy::listeners(binds.iter().map(String::as_str), listener))
                .collect()
        };
        let ports = addresses.iter().filter_map(|address| {
            Some(SitePort {
                number: address.port?,
                is_https: address.is_https,
            })
        });
        SiteService {
            port: ports.min_by_key(|port| link_order(Some(*port))),
            is_port_guessed: false,
            listeners,
            action: SiteAction::Serves,
            wildcard_depth: WildcardDepth::One,
            backend: None,
        }
    }

    /// Returns what a site does with the names that only `host` matches.
    fn action(&mut self, site: &'r SiteBlock<'t>, host: &str, picks_names: bool) -> SiteAction {
        if !host.contains('*') {
            return SiteAction::Serves;
        }
        let directives = self.resolve(&site.routes, &mut Vec::new());
        caddy::action(&directives, host, picks_names)
    }

    /// Returns the directives of `routes`, with those of the named routes that they invoke. `open` has the names of
    /// the routes that lead here.
    fn resolve(&mut self, routes: &'r Routes<'t>, open: &mut Vec<&'r str>) -> Vec<Directive> {
        self.cost += routes.directive_cost;
        if self.cost > MAX_COST {
            return Vec::new();
        }
        let mut directives = routes.directives.clone();
        self.fill_in(&mut directives, &mut routes.invoked.iter(), open);
        directives
    }

    /// Gives each `invoke` among `directives` the content of the next of the routes called `names`.
    fn fill_in(
        &mut self,
        directives: &mut [Directive],
        names: &mut std::slice::Iter<'r, String>,
        open: &mut Vec<&'r str>,
    ) {
        for directive in directives {
            if directive.kind != DirectiveKind::Invoke {
                self.fill_in(&mut directive.inner, names, open);
            } else if let Some(name) = names.next()
                && let Some(routes) = self.named_routes.get(name)
                && open.len() < MAX_DEPTH
                && !open.contains(&name.as_str())
            {
                open.push(name);
                directive.inner = self.resolve(routes, open);
                open.pop();
            }
        }
    }

    /// Returns a site's `own` routes, and the named ones that it invokes.
    fn all_routes(&mut self, own: &'r Routes<'t>) -> Vec<&'r Routes<'t>> {
        let mut all = vec![own];
        let mut seen = BTreeSet::new();
        let mut index = 0;
        while let Some(&routes) = all.get(index) {
            for name in routes.invoked.iter().filter(|name| seen.insert(*name)) {
                let invoked = match self.named_routes.get(name) {
                    Some(invoked) if self.cost <= MAX_COST => invoked,
                    _ => self.unread,
                };
                self.cost += invoked.cost();
                all.push(invoked);
            }
            index += 1;
        }
        all
    }
}
