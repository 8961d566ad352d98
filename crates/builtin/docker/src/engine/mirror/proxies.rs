//! Keeps the program and the mounts of the selected running containers, and has those containers inspected.
//!
//! No name waits for these inspections, so they run in the background.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::EngineMirror;
use super::container::MirroredContainer;
use crate::facts::ports::Exposure;
use crate::facts::proxy::ContainerProgram;
use crate::facts::{ContainerFacts, ContainerId, WorkloadKind, set_membership};
use crate::proxies::selection::{MAX_SELECTED, ProxySelection};

/// The containers of the mirror that concern the sites of proxies.
#[derive(Debug, Default)]
pub(crate) struct MirroredProxies {
    /// The containers to keep the facts of, or `None` for an engine on another host.
    pub(crate) selection: Option<Arc<ProxySelection>>,
    /// The containers that have these facts.
    ids: BTreeSet<ContainerId>,
    /// Whether one of them, or the owner of its network, has changed since this was last reset.
    pub(crate) has_changed: bool,
    /// Whether a container has exceeded the limit since the last list.
    pub(super) is_over_limit: bool,
}

/// The reason why a running container is not inspected for the sake of proxies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum InspectionObstacle {
    /// The request was refused. It is repeated on the next connection.
    Refused,
    /// The requests have failed. They are repeated after the next list.
    Failed,
}

impl MirroredProxies {
    /// Removes the program and the mounts from `facts`, unless the container runs and is or was selected.
    pub(super) fn admit(&mut self, facts: &mut ContainerFacts) {
        let is_member = self.ids.contains(&facts.id);
        let is_wanted = facts.is_running()
            && self
                .selection
                .as_ref()
                .is_some_and(|selection| is_member || selection.keeps(facts));
        let has_room = is_member || self.ids.len() < MAX_SELECTED;
        self.is_over_limit |= is_wanted && !has_room;
        if !is_wanted || !has_room {
            facts.proxy = None;
        }
        set_membership(&mut self.ids, &facts.id, facts.proxy.is_some());
    }
}

impl EngineMirror {
    /// Iterates over the running containers that are or were selected.
    pub(crate) fn selected(
        &self,
    ) -> impl Iterator<Item = (&ContainerFacts, &ContainerProgram)> + Clone {
        self.proxies.ids.iter().filter_map(|id| {
            let facts = self.get(id)?;
            Some((&**facts, facts.proxy.as_deref()?))
        })
    }

    /// Returns whether no limit has kept a container from being selected.
    pub(crate) fn has_all_proxies(&self) -> bool {
        !self.proxies.is_over_limit && !self.first_ignored.contains_key(&WorkloadKind::Container)
    }

    /// Returns whether a selected container, or the owner of its network, awaits the first attempt to inspect it.
    pub(crate) fn awaits_inspection(&self, facts: &ContainerFacts) -> bool {
        self.containers
            .get(&facts.id)
            .is_some_and(MirroredContainer::awaits_proxy_details)
    }
}

impl MirroredContainer {
    /// Returns whether the container is selected, or owns the network of one that is.
    pub(super) fn concerns_proxies(&self) -> bool {
        self.facts.proxy.is_some() || self.owns_proxy_network
    }

    /// Returns whether the description of a proxy needs an inspection of this container.
    pub(super) fn lacks_proxy_details(&self, facts: &ContainerFacts) -> bool {
        if !facts.is_running() || self.obstacle.is_some() {
            return false;
        }
        match &facts.proxy {
            Some(proxy) => !proxy.is_inspected,
            None => self.owns_proxy_network && facts.exposure == Exposure::Uninspected,
        }
    }

    pub(super) fn awaits_proxy_details(&self) -> bool {
        self.lacks_proxy_details(&self.facts) && !self.inspection.has_failed()
    }
}
