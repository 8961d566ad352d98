//! Keeps track of the container that runs the proxy of a path, and of the variables that it has for names.
//!
//! The last known facts outlast a replacement of the container, an outage of the engine and a restart. They are in
//! the files `recovery/HASH.proxy`, each a [`RecoveryFile`](portolan_state::RecoveryFile) with one [`ProxyFacts`].

mod selection;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use portolan_proto::Name;
use portolan_sites::{
    EngineState, ProxyContainer, ProxyDirectory, ProxyNetwork, ProxyProduct, ProxyVariables,
};
use portolan_text::words;
use serde::{Deserialize, Serialize};

use self::selection::{Certainty, host_network, select};
use crate::MAX_VARIABLES;
use crate::environment::EnvVariables;
use crate::layout::Layout;
use crate::mounts::MountMap;
use crate::tree::RootInputs;

/// The facts about the proxy of one path that its files do not have.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ProxyFacts {
    pub(crate) network: ProxyNetwork,
    /// The fit of the container from which `network` follows.
    certainty: Certainty,
    /// The container that is certain to be the proxy, if there is one.
    pub(crate) container: Option<KnownContainer>,
    /// The variables of the container that names use.
    pub(crate) variables: ProxyVariables,
}

/// The facts about the proxy of each configured path.
pub(crate) type FactsByPath = BTreeMap<Arc<str>, ProxyFacts>;

/// The container of a proxy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KnownContainer {
    pub(crate) product: ProxyProduct,
    /// The path in the container that the proxy reads first, if that is known.
    pub(crate) configuration: Option<PathBuf>,
    pub(crate) mounts: MountMap,
}

/// The current knowledge about the proxy of one path.
#[derive(Debug)]
pub(crate) struct ProxyTracker {
    /// The absolute path.
    path: PathBuf,
    facts: ProxyFacts,
    /// The time at which an engine last confirmed the facts, or at which they were restored.
    confirmed_at: Option<Instant>,
    /// The time since which no running container fits as well as the one that the facts are from.
    absent_since: Option<Instant>,
    /// The IDs of the running containers that can be asked for variables, the most likely proxy first.
    running_ids: Vec<String>,
    /// The variables that names use.
    wanted: BTreeSet<String>,
    /// Whether these containers have been asked for all of them.
    has_asked: bool,
    /// The time before which a question that has failed is not repeated.
    ask_again_at: Option<Instant>,
}

/// The time for which facts apply without an engine that confirms them. The proxy may have left its container.
const FACTS_LIFETIME: Duration = Duration::from_hours(24);

/// The time for which the engine may lack the proxy's container, before another or none decides the network.
const REPLACEMENT_TIME: Duration = Duration::from_mins(5);

/// The maximum number of containers that are asked for variables, while none is certain to be the proxy.
const MAX_ASKED: usize = 8;

const ASK_AGAIN_DELAY: Duration = Duration::from_secs(10);

impl ProxyFacts {
    /// Combines the facts with the variables and the domains of the directive, which win.
    pub(crate) fn inputs(
        &self,
        own_variables: &Arc<EnvVariables>,
        own_domains: &[Name],
    ) -> RootInputs {
        let mut inputs = RootInputs {
            container: self.container.clone(),
            variables: Arc::clone(own_variables),
            domains: own_domains.to_vec(),
            extra_hosts: Vec::new(),
        };
        for (name, value) in &self.variables {
            Arc::make_mut(&mut inputs.variables)
                .entry(name.clone())
                .or_insert_with(|| value.clone());
        }
        if own_domains.is_empty() {
            inputs.domains = self.swag_domains();
            inputs.extra_hosts = self
                .swag_words(ProxyProduct::SWAG_EXTRA_NAMES)
                .map(str::to_owned)
                .collect();
        }
        inputs
    }

    /// Returns the domains that complete the names of SWAG.
    pub(crate) fn swag_domains(&self) -> Vec<Name> {
        let wildcards = self
            .swag_words(ProxyProduct::SWAG_EXTRA_NAMES)
            .filter_map(|name| name.strip_prefix("*."));
        self.swag_words(ProxyProduct::SWAG_DOMAIN)
            .chain(wildcards)
            .filter_map(|domain| Name::from_host(domain).ok())
            .collect()
    }

    fn swag_words(&self, variable: &str) -> impl Iterator<Item = &str> {
        match self.variables.get(variable) {
            Some(value) if self.is_swag() => words(value),
            _ => words(""),
        }
    }

    fn is_swag(&self) -> bool {
        self.container
            .as_ref()
            .is_some_and(|container| container.product == ProxyProduct::Swag)
    }
}

impl ProxyTracker {
    pub(crate) fn new(path: PathBuf) -> Self {
        Self {
            path,
            facts: ProxyFacts::default(),
            confirmed_at: None,
            absent_since: None,
            running_ids: Vec::new(),
            wanted: BTreeSet::new(),
            has_asked: true,
            ask_again_at: None,
        }
    }

    pub(crate) fn facts(&self) -> &ProxyFacts {
        &self.facts
    }

    /// Takes the facts from before a restart or a reload, unless there are later ones.
    pub(crate) fn restore(&mut self, facts: &ProxyFacts, now: Instant) {
        if self.confirmed_at.is_some() || *facts == ProxyFacts::default() {
            return;
        }
        self.wanted = facts.variables.keys().cloned().collect();
        self.facts = facts.clone();
        self.confirmed_at = Some(now);
    }

    /// Returns whether nothing is known, and an engine is about to tell.
    pub(crate) fn awaits(&self, engines: &EngineState) -> bool {
        self.confirmed_at.is_none()
            && match engines {
                EngineState::Pending => true,
                EngineState::Unknown => false,
                EngineState::Listed(listed) => !listed.searched_paths.contains(&self.path),
            }
    }

    /// Updates the facts to the state of the engines. `layout` is that of the files without regard to a container.
    pub(crate) fn follow(&mut self, engines: &EngineState, layout: &Layout, now: Instant) {
        if self
            .confirmed_at
            .take_if(|time| now.saturating_duration_since(*time) > FACTS_LIFETIME)
            .is_some()
        {
            self.facts = ProxyFacts::default();
        }
        let EngineState::Listed(listed) = engines else {
            self.set_running(&[]);
            self.absent_since = None;
            if self.confirmed_at.is_none() && layout.is_of_package() {
                self.facts.network = ProxyNetwork::Host;
            }
            return;
        };
        let candidates = select(listed, &self.path, layout);
        let certainty = candidates
            .first()
            .map_or(Certainty::None, |(_, certainty)| *certainty);
        if certainty < self.facts.certainty {
            let since = *self.absent_since.get_or_insert(now);
            if now.saturating_duration_since(since) < REPLACEMENT_TIME {
                self.set_running(&[]);
                return;
            }
        }
        self.absent_since = None;
        self.facts.certainty = certainty;

        if let [(container, Certainty::Proxy | Certainty::MainProxy), ..] = candidates[..] {
            self.set_running(&candidates[..1]);
            self.facts.network = container.network.clone();
            self.facts.container = container.product.map(|product| KnownContainer {
                product,
                configuration: container.configuration.clone(),
                mounts: MountMap {
                    proxy: container.mounts.clone(),
                    own: listed.own_mounts.clone(),
                },
            });
            self.confirmed_at = Some(now);
            return;
        }
        self.set_running(&candidates);
        self.facts.network = match certainty {
            Certainty::None => host_network(listed),
            _ => ProxyNetwork::Unknown,
        };
        // The mounts and the variables of a proxy that is stopped do no harm, and keep its names.
        let has_old_variables = certainty == Certainty::None && !self.facts.variables.is_empty();
        if self.facts.container.is_none() && !has_old_variables {
            self.confirmed_at = Some(now);
        }
    }

    /// Adds the variables with the domain of the proxy, if it has any.
    pub(crate) fn want_domain(&mut self) {
        if self.facts.is_swag() {
            self.want([ProxyProduct::SWAG_DOMAIN, ProxyProduct::SWAG_EXTRA_NAMES]);
        }
    }

    /// Adds variables that names use.
    pub(crate) fn want<'n>(&mut self, names: impl IntoIterator<Item = &'n str>) {
        for name in names {
            if self.wanted.len() < MAX_VARIABLES && self.wanted.insert(name.to_owned()) {
                self.has_asked = false;
            }
        }
    }

    /// Asks the running containers for the wanted variables, unless that has been done. Returns whether they have
    /// changed.
    pub(crate) async fn ask(&mut self, directory: &ProxyDirectory, now: Instant) -> bool {
        let is_waiting = self.ask_again_at.is_some_and(|time| now < time);
        if self.has_asked || self.wanted.is_empty() || self.running_ids.is_empty() || is_waiting {
            return false;
        }
        // That a container lacks a variable means nothing, unless it is the proxy.
        let mut variables = match self.facts.certainty {
            Certainty::Proxy | Certainty::MainProxy => ProxyVariables::new(),
            Certainty::None | Certainty::Possible => self.facts.variables.clone(),
        };
        for id in self.running_ids.iter().rev() {
            let Some(of_container) = directory.variables(id, &self.wanted).await else {
                self.ask_again_at = Some(now + ASK_AGAIN_DELAY);
                return false;
            };
            variables.extend(of_container);
        }
        self.has_asked = true;
        let has_changed = variables != self.facts.variables;
        self.facts.variables = variables;
        has_changed
    }

    fn set_running(&mut self, candidates: &[(&ProxyContainer, Certainty)]) {
        let ids: Vec<_> = candidates
            .iter()
            .take(MAX_ASKED)
            .map(|(container, _)| container.id.clone())
            .collect();
        if ids != self.running_ids {
            self.running_ids = ids;
            self.has_asked = false;
            self.ask_again_at = None;
        }
    }
}

#[cfg(test)]
mod tests;
