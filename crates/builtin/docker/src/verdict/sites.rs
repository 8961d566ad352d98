//! Applies the [rules for sites](portolan_sites::decide) to the names that only a reverse proxy's labels provide.

use std::collections::BTreeMap;
use std::net::IpAddr;

use portolan_proto::Name;
use portolan_sites::{
    AddressPolicy, HTTP_PORT, LeftOutReason, Listener, ProxyHost, ProxyNetwork, ProxyProduct,
    SiteFacts,
};

use super::location::Location;
use super::{Verdict, VerdictContext};
use crate::config::DockerConfig;
use crate::facts::WorkloadKind;
use crate::naming::labels::LabelSite;
use crate::naming::names::PackedNames;
use crate::naming::records::ContainerRecords;

/// The last known networks of the proxies that read labels. That of a missing proxy is unknown.
pub(crate) type ProxyNetworks = BTreeMap<ProxyProduct, ProxyNetwork>;

/// The effect of the rules on the sites of one container.
#[derive(Clone, Debug)]
pub(crate) struct SiteDecisions {
    /// The records that it asks for, if some of their names are missing from those of the verdict.
    requested: Option<ContainerRecords>,
    /// The names that a rule leaves out.
    left_out: Vec<(Name, LeftOutReason)>,
    /// The addresses that differ from the usual ones, each with the names that have them.
    moved: Vec<(Vec<IpAddr>, PackedNames)>,
    /// Whether all sites wait for the first description of their proxy.
    awaits_proxy: bool,
}

impl Verdict {
    /// Decides about the container's sites, and takes those that get no name out of its records.
    pub(super) fn decide_sites(
        &mut self,
        location: Option<&Location>,
        context: &VerdictContext<'_>,
    ) {
        let Some(records) = &self.records else {
            return;
        };
        let sites = records.sites(context.config);
        if sites.is_empty() {
            return;
        }
        let mut decisions = SiteDecisions {
            requested: None,
            left_out: Vec::new(),
            moved: Vec::new(),
            awaits_proxy: context.host.awaits_proxies && self.kind == WorkloadKind::Container,
        };
        if !decisions.awaits_proxy {
            // The names of a service may point to the nodes of its tasks.
            let usual = match location.map(Location::own) {
                None | Some([]) => &context.host.addresses,
                Some(own) => own,
            };
            decisions.decide(sites, usual, self.kind, context);
        }

        if decisions.awaits_proxy {
            let served =
                records.without(|name| sites.binary_search_by(|site| site.name.cmp(name)).is_ok());
            decisions.requested = self.records.replace(served);
        } else if !decisions.left_out.is_empty() {
            let served = records.without(|name| decisions.leaves_out(name));
            decisions.requested = self.records.replace(served);
        }
        if decisions.requested.is_some() || !decisions.moved.is_empty() {
            self.sites = Some(Box::new(decisions));
        }
    }

    /// Returns the records that it asks for, with the sites that get no name.
    pub(crate) fn requested_records(&self) -> Option<&ContainerRecords> {
        self.sites
            .as_ref()
            .and_then(|sites| sites.requested.as_ref())
            .or(self.records.as_ref())
    }

    /// Returns the names of its sites that a rule leaves out, in sorted order.
    pub(crate) fn left_out_sites(&self) -> &[(Name, LeftOutReason)] {
        self.sites.as_ref().map_or(&[], |sites| &sites.left_out)
    }

    /// Returns the addresses of its sites that differ from the usual ones, each with the names that have them.
    pub(super) fn moved_sites(&self) -> &[(Vec<IpAddr>, PackedNames)] {
        self.sites.as_ref().map_or(&[], |sites| &sites.moved)
    }

    /// Returns whether its sites wait for the first description of their proxy.
    pub(crate) fn awaits_proxy(&self) -> bool {
        self.sites.as_ref().is_some_and(|sites| sites.awaits_proxy)
    }
}

impl SiteDecisions {
    fn decide(
        &mut self,
        sites: &[LabelSite],
        usual: &[IpAddr],
        kind: WorkloadKind,
        context: &VerdictContext<'_>,
    ) {
        let config = context.config;
        let mut own = Vec::new();
        if config.is_on_this_host() {
            own.extend(context.host.detected.iter().chain(&context.host.second));
        }
        let host = ProxyHost {
            usual,
            own: &own,
            policy: &AddressPolicy::of_host(&config.settings.host, config.exports_names),
        };
        let network_of = |proxy| {
            context
                .host
                .proxies
                .get(&proxy)
                .filter(|network| affects_sites(network, kind, config))
                .unwrap_or(&ProxyNetwork::Unknown)
        };

        let mut moved: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for of_name in sites.chunk_by(|site, next| site.name == next.name) {
            let name = of_name[0].name.clone();
            let outcome = of_name
                .chunk_by(|site, next| site.proxy == next.proxy)
                .map(|of_proxy| decide_at_proxy(of_proxy, network_of(of_proxy[0].proxy), &host))
                .reduce(merge);
            match outcome {
                Some(Err(reason)) => self.left_out.push((name, reason)),
                Some(Ok(addresses)) if addresses != usual => {
                    moved.entry(addresses).or_default().push(name);
                }
                _ => {}
            }
        }
        self.moved = moved
            .into_iter()
            .map(|(addresses, names)| (addresses, PackedNames::new(&names)))
            .collect();
    }

    fn leaves_out(&self, name: &Name) -> bool {
        self.left_out
            .binary_search_by(|(other, _)| other.cmp(name))
            .is_ok()
    }
}

/// Returns whether the network of a proxy on this host has a say in the sites of a container or service.
fn affects_sites(network: &ProxyNetwork, kind: WorkloadKind, config: &DockerConfig) -> bool {
    // The proxy of a service may run on any node.
    if kind == WorkloadKind::Service || !config.is_on_this_host() {
        return false;
    }
    match network {
        ProxyNetwork::Own(_) => !config.settings.is_target_explicit,
        _ => !config.settings.is_proxy_address_stated,
    }
}

/// Decides about the sites of one proxy that have the same name.
fn decide_at_proxy(
    sites: &[LabelSite],
    network: &ProxyNetwork,
    host: &ProxyHost<'_>,
) -> Result<Vec<IpAddr>, LeftOutReason> {
    let facts: Vec<_> = sites
        .iter()
        .map(|site| SiteFacts {
            name: &site.name,
            action: site.action,
            listeners: known_listeners(site, network),
        })
        .collect();
    portolan_sites::decide(&facts, network, host)
}

/// Returns the listeners of a site, unless Caddy's option `http_port` may have moved one. That option is not in the
/// container's labels, and shows only in a port other than 80 that is published as 80.
fn known_listeners<'s>(site: &'s LabelSite, network: &ProxyNetwork) -> &'s [Listener] {
    let uses_http_port = site
        .listeners
        .iter()
        .any(|listener| listener.port == Some(HTTP_PORT));
    if network.moves_http_port() && uses_http_port {
        &[]
    } else {
        &site.listeners
    }
}

/// Combines the decisions about a name that two proxies have.
fn merge(
    first: Result<Vec<IpAddr>, LeftOutReason>,
    second: Result<Vec<IpAddr>, LeftOutReason>,
) -> Result<Vec<IpAddr>, LeftOutReason> {
    match (first, second) {
        (Ok(mut addresses), Ok(more)) => {
            addresses.extend(more);
            addresses.sort_unstable();
            addresses.dedup();
            Ok(addresses)
        }
        (first, second) => first.or(second),
    }
}
