//! Networks that names are to point into, and that no container is in.
//!
//! A container may well be in none of them: then its names point to this host. A network
//! that nobody is in, though, may be a misspelt one, and somebody should know.

use std::sync::Arc;

use super::faults::InventoryProblem;
use crate::escape::escape_list_for_log;
use crate::model::ContainerId;
use crate::network::ContainerNetworks;

/// The networks that no container has been in.
#[derive(Debug, Default)]
pub(super) struct UnusedNetworks {
    /// Their names, as configured.
    networks: Vec<String>,
    /// A container that is in other networks alone, and those, fit for a log.
    example: Option<(ContainerId, Arc<str>, String)>,
    /// The outcome of the last review.
    fault: Option<InventoryProblem>,
}

// === impl Unseen ===

impl UnusedNetworks {
    /// No container has been seen yet.
    pub(super) fn new(wanted: Option<&[String]>) -> Self {
        Self {
            networks: wanted.unwrap_or_default().to_vec(),
            example: None,
            fault: None,
        }
    }

    /// Notes the networks of a container whose names are to point into one of those
    /// `wanted`.
    pub(super) fn note(
        &mut self,
        id: &ContainerId,
        name: &Arc<str>,
        networks: &ContainerNetworks,
        wanted: &[String],
    ) {
        if self.networks.is_empty() {
            return;
        }
        self.networks.retain(|network| !networks.has(network));
        let has_other = !wanted.is_empty() && networks.expects_address(&[]);
        let is_elsewhere = has_other && !wanted.iter().any(|it| networks.has(it));
        if !is_elsewhere {
            self.forget(id);
        } else if self.example.is_none() {
            self.example = Some((Arc::clone(id), Arc::clone(name), networks.names_for_log()));
        }
    }

    /// Stops using a container as the example.
    pub(super) fn forget(&mut self, id: &ContainerId) {
        if self
            .example
            .take_if(|(example, ..)| example == id)
            .is_some()
        {
            self.fault = None;
        }
    }

    /// Decides whether there is a fault, now that all containers have been seen.
    pub(super) fn review(&mut self) {
        let example = self.example.clone().filter(|_| !self.networks.is_empty());
        self.fault = example.map(|(_, name, networks)| InventoryProblem::UnknownNetwork {
            wanted: escape_list_for_log(self.networks.iter().map(String::as_str)),
            name,
            networks,
        });
    }

    pub(super) fn fault(&self) -> Option<&InventoryProblem> {
        self.fault.as_ref()
    }
}
