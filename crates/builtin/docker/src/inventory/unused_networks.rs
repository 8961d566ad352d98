//! Detects configured target networks that no container is connected to.
//!
//! It is normal for a single container to be in none of them; its names then point to this host. A
//! network without any container, though, may be a typo and deserves a warning.

use std::sync::Arc;

use super::faults::ContainerProblem;
use crate::config::DockerConfig;
use crate::escape::escape_list_for_log;
use crate::facts::ContainerId;
use crate::verdict::Verdict;

/// The configured target networks in which no container has been seen.
#[derive(Debug, Default)]
pub(super) struct UnusedNetworks {
    /// The network names as configured.
    networks: Vec<String>,
    /// The ID, name and networks (escaped for logging) of a container that is only in other
    /// networks.
    example: Option<(ContainerId, Arc<str>, String)>,
    /// The problem that the last call of `review` found, if any.
    fault: Option<ContainerProblem>,
}

impl UnusedNetworks {
    pub(super) fn new(wanted: Option<&[String]>) -> Self {
        Self {
            networks: wanted.unwrap_or_default().to_vec(),
            example: None,
            fault: None,
        }
    }

    /// Records the networks of a container whose names should point into a configured network.
    pub(super) fn note(&mut self, verdict: &Verdict, config: &DockerConfig) {
        let Verdict { id, name, .. } = verdict;
        let records = verdict
            .records
            .as_ref()
            .filter(|records| records.has_rows() && records.requested_network().is_none());
        let wanted = records.and_then(|records| records.own_networks(config));
        let networks = verdict
            .facts
            .as_ref()
            .and_then(|facts| facts.networks.as_ref());
        let Some((wanted, networks)) = wanted.zip(networks) else {
            return self.forget(id);
        };
        self.networks.retain(|network| !networks.has(network));

        let could_have_address = !wanted.is_empty() && networks.expects_address(&[]);
        let is_only_in_other_networks =
            could_have_address && !wanted.iter().any(|network| networks.has(network));
        if !is_only_in_other_networks {
            self.forget(id);
        } else if self.example.is_none() {
            self.example = Some((Arc::clone(id), Arc::clone(name), networks.names_for_log()));
        }
    }

    /// Stops citing this container as the example in the problem about unused networks.
    fn forget(&mut self, id: &ContainerId) {
        if self
            .example
            .take_if(|(example, ..)| example == id)
            .is_some()
        {
            self.fault = None;
        }
    }

    /// Decides whether to report the target networks as unused, now that all containers have been
    /// seen.
    pub(super) fn review(&mut self) {
        self.fault = match self.example.clone() {
            Some((_, name, networks)) if !self.networks.is_empty() => {
                Some(ContainerProblem::UnknownNetwork {
                    wanted: escape_list_for_log(self.networks.iter().map(String::as_str)),
                    name,
                    networks,
                })
            }
            _ => None,
        };
    }

    pub(super) fn fault(&self) -> Option<&ContainerProblem> {
        self.fault.as_ref()
    }
}
