//! Keeps track of the container that runs the proxy of a path, and of the variables that it has for names.
//!
//! The last known facts outlast a replacement of the container, an outage of the engine and a restart. They are in
//! the files `recovery/HASH.proxy`, each a [`RecoveryFile`](portolan_state::RecoveryFile) with one [`ProxyFacts`].

mod selection;

use std::collections::BTreeSet;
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
    /// The container that is certain to be the proxy, if there is one.
    pub(crate) container: Option<KnownContainer>,
    /// The variables of the container that names use.
    pub(crate) variables: ProxyVariables,
}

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
    /// The ID of the running container that can be asked for variables.
    running_id: Option<String>,
    /// The variables that names use.
    wanted: BTreeSet<String>,
    /// Whether the running container has been asked for all of them.
    has_asked: bool,
    /// The time before which a question that has failed is not repeated.
    ask_again_at: Option<Instant>,
}

/// The time for which facts apply without an engine that confirms them. The proxy may have left its container.
const FACTS_LIFETIME: Duration = Duration::from_hours(24);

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
            running_id: None,
            wanted: BTreeSet::new(),
            has_asked: true,
            ask_again_at: None,
        }
    }

    pub(crate) fn facts(&self) -> &ProxyFacts {
        &self.facts
    }

    /// Takes the facts from before a restart.
    pub(crate) fn restore(&mut self, facts: ProxyFacts, now: Instant) {
        self.wanted = facts.variables.keys().cloned().collect();
        self.facts = facts;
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
            self.set_running(None);
            if self.confirmed_at.is_none() && layout.is_of_package() {
                self.facts.network = ProxyNetwork::Host;
            }
            return;
        };
        let is_known = self.facts.container.is_some();
        match select(listed, &self.path, layout) {
            Some((container, Certainty::Proxy(product))) => {
                self.set_running(Some(container));
                self.facts.container = Some(KnownContainer {
                    product,
                    configuration: container.configuration.clone(),
                    mounts: MountMap {
                        proxy: container.mounts.clone(),
                        own: listed.own_mounts.clone(),
                    },
                });
                self.facts.network = container.network.clone();
            }
            Some((container, Certainty::Possible)) if !is_known => {
                self.set_running(Some(container));
                self.facts.network = ProxyNetwork::Unknown;
            }
            None if !is_known && self.facts.variables.is_empty() => {
                self.set_running(None);
                self.facts.network = host_network(listed);
            }
            // The container is stopped, or is being replaced.
            _ => {
                self.set_running(None);
                return;
            }
        }
        self.confirmed_at = Some(now);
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

    /// Asks the running container for the wanted variables, unless that has been done. Returns whether they have
    /// changed.
    pub(crate) async fn ask(&mut self, directory: &ProxyDirectory, now: Instant) -> bool {
        let is_waiting = self.ask_again_at.is_some_and(|time| now < time);
        if self.has_asked || self.wanted.is_empty() || is_waiting {
            return false;
        }
        let Some(id) = &self.running_id else {
            return false;
        };
        let Some(variables) = directory.variables(id, &self.wanted).await else {
            self.ask_again_at = Some(now + ASK_AGAIN_DELAY);
            return false;
        };
        self.has_asked = true;
        let has_changed = variables != self.facts.variables;
        self.facts.variables = variables;
        has_changed
    }

    fn set_running(&mut self, container: Option<&ProxyContainer>) {
        let id = container.map(|container| &container.id);
        if id != self.running_id.as_ref() {
            self.running_id = id.cloned();
            self.has_asked = false;
            self.ask_again_at = None;
        }
    }
}

#[cfg(test)]
mod tests;
