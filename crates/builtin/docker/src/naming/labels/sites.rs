//! Says what the sites in a container's labels and variables do, and where they listen.

use std::collections::{BTreeMap, HashSet};

use portolan_proto::Name;
use portolan_sites::{Listener, ProxyProduct, SiteAction};
use portolan_text::unquoted;
use portolan_traefik_rule::RouterRule;

use super::{LabelParseOptions, caddy, rules};
use crate::facts::{ContainerNamingInputs, Labels};

/// A site of a reverse proxy that a container's labels or variables define.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LabelSite {
    pub(crate) name: Name,
    /// The proxy that reads the label or variable.
    pub(crate) proxy: ProxyProduct,
    pub(crate) action: SiteAction,
    pub(crate) listeners: Vec<Listener>,
}

/// A collector of the sites that have certain names, which merges those that differ only in their listeners.
pub(super) struct SiteCollector<'n> {
    wanted: &'n HashSet<Name>,
    found: BTreeMap<Name, Vec<LabelSite>>,
}

/// The number of listeners above which a site counts as listening everywhere.
pub(super) const MAX_LISTENERS: usize = 16;

/// Returns the sites that have one of `names`, sorted by their name and then by their proxy.
pub(super) fn read(
    facts: ContainerNamingInputs<'_>,
    options: LabelParseOptions<'_>,
    names: &HashSet<Name>,
) -> Vec<LabelSite> {
    if names.is_empty() {
        return Vec::new();
    }
    let mut sites = SiteCollector {
        wanted: names,
        found: BTreeMap::new(),
    };
    if options.rules {
        sites.read_routers(facts.labels);
    }
    for prefix in options.caddy {
        caddy::read_sites(facts, prefix, &mut sites);
    }
    if let Some(details) = facts.details
        && options.nginx_proxy
    {
        let hosts = details.variables.hosts().unwrap_or_default();
        for host in hosts {
            if let Ok(name) = Name::from_host(unquoted(&host)) {
                sites.add_without_port(name, ProxyProduct::NginxProxy, SiteAction::Serves);
            }
        }
    }
    sites.found.into_values().flatten().collect()
}

impl LabelSite {
    fn add_listeners(&mut self, more: &[Listener]) {
        for listener in more {
            if self.listeners.len() == MAX_LISTENERS {
                self.listeners[0] = Listener::UNKNOWN;
                return;
            }
            if !self.listeners.contains(listener) {
                self.listeners.push(*listener);
            }
        }
    }
}

impl SiteCollector<'_> {
    pub(super) fn wants(&self, name: &Name) -> bool {
        self.wanted.contains(name)
    }

    pub(super) fn add(
        &mut self,
        name: Name,
        proxy: ProxyProduct,
        action: SiteAction,
        listeners: &[Listener],
    ) {
        if !self.wants(&name) {
            return;
        }
        let sites = self.found.entry(name.clone()).or_default();
        let similar = sites
            .iter_mut()
            .find(|site| site.proxy == proxy && site.action == action);
        match similar {
            Some(site) => site.add_listeners(listeners),
            None => {
                let mut site = LabelSite {
                    name,
                    proxy,
                    action,
                    listeners: Vec::with_capacity(1),
                };
                site.add_listeners(listeners);
                sites.push(site);
            }
        }
    }

    /// Adds a site whose ports are in the proxy's own configuration.
    fn add_without_port(&mut self, name: Name, proxy: ProxyProduct, action: SiteAction) {
        self.add(name, proxy, action, &[Listener::UNKNOWN]);
    }

    fn read_routers(&mut self, labels: &Labels) {
        let without_service = rules::rules_without_service(labels);
        for (key, text) in rules::rules(labels) {
            let Ok(rule) = RouterRule::parse(unquoted(text)) else {
                continue;
            };
            let action = if without_service.contains(&key.to_ascii_lowercase()) {
                SiteAction::Rejects
            } else {
                SiteAction::Serves
            };
            for name in rule.names {
                self.add_without_port(name, ProxyProduct::Traefik, action);
            }
        }
    }
}
