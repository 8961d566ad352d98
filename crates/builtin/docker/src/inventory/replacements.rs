//! Tracks the containers that have been created but not started, which may replace stopped ones.
//!
//! Compose creates the new container of a service and removes the old one. It starts the new one
//! only when the service's dependencies are healthy, which can take minutes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use portolan_proto::Name;

use crate::config::DockerConfig;
use crate::facts::{ContainerId, ContainerNamingInputs};
use crate::naming::screening;

/// The containers that have been created, and are not served yet.
#[derive(Debug, Default)]
pub(crate) struct PendingReplacements(BTreeMap<ContainerId, CreatedContainer>);

#[derive(Debug)]
struct CreatedContainer {
    name: String,
    dns_names: Vec<Name>,
    /// The time after which the container is no longer expected to start.
    until: Instant,
}

/// The time for which a created container is expected to start.
pub(super) const START_TIMEOUT: Duration = Duration::from_mins(5);

const MAX_REPLACEMENTS: usize = 1_024;

impl PendingReplacements {
    /// Returns whether a container is about to start that is called `container`, or that has one of
    /// its `dns_names`.
    pub(crate) fn has_one_for(
        &self,
        container: &str,
        mut dns_names: impl Iterator<Item = Name>,
        now: Instant,
    ) -> bool {
        let expected = || self.0.values().filter(|created| created.until > now);
        expected().any(|created| created.name == container)
            || dns_names.any(|name| expected().any(|created| created.dns_names.contains(&name)))
    }

    /// Adds a created container, or updates its names.
    pub(super) fn note(
        &mut self,
        id: &ContainerId,
        facts: ContainerNamingInputs<'_>,
        config: &DockerConfig,
        now: Instant,
    ) {
        let until = match self.0.get(id) {
            Some(known) => known.until,
            None if config.settings.is_linger_explicit || self.0.len() >= MAX_REPLACEMENTS => {
                return;
            }
            None => now + START_TIMEOUT,
        };
        let created = CreatedContainer {
            name: facts.name.to_owned(),
            dns_names: screening::read(facts, config).names,
            until,
        };
        self.0.insert(Arc::clone(id), created);
    }

    pub(super) fn contains(&self, id: &ContainerId) -> bool {
        self.0.contains_key(id)
    }

    pub(super) fn forget(&mut self, id: &ContainerId) {
        self.0.remove(id);
    }

    pub(super) fn retain(&mut self, keep: impl Fn(&ContainerId) -> bool) {
        self.0.retain(|id, _| keep(id));
    }
}
