//! Selects the containers whose program and mounts are worth keeping.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use portolan_sites::ContainerMount;

use crate::facts::ContainerFacts;
use crate::facts::proxy::{ContainerProgram, ContainerRole};

/// The maximum number of selected containers of one engine. With more, its proxies count as unknown.
pub(crate) const MAX_SELECTED: usize = 1_000;

/// The proxies, the containers that mount the files which this server reads, and its own container.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct ProxySelection {
    /// The start of the ID of this server's container.
    own_id: Option<Arc<str>>,
    /// The paths on the host whose files are read.
    host_paths: BTreeSet<PathBuf>,
}

impl ProxySelection {
    /// Creates the selection for the readers of `paths`. `own_mounts` is empty outside of a container.
    pub(super) fn new(
        own_id: Option<Arc<str>>,
        paths: &BTreeSet<PathBuf>,
        own_mounts: &[ContainerMount],
    ) -> Self {
        if own_mounts.is_empty() {
            return Self {
                own_id,
                host_paths: paths.clone(),
            };
        }
        let mounted_below = own_mounts
            .iter()
            .filter(|mount| paths.iter().any(|path| mount.destination.starts_with(path)))
            .map(|mount| mount.source.clone());
        let host_paths = paths
            .iter()
            .filter_map(|path| ContainerMount::host_path(own_mounts, path))
            .chain(mounted_below)
            .collect();
        Self { own_id, host_paths }
    }

    /// Returns whether to keep the program and the mounts of a container.
    pub(crate) fn keeps(&self, facts: &ContainerFacts) -> bool {
        let Some(proxy) = &facts.proxy else {
            return false;
        };
        let may_be_own = self
            .own_id
            .as_deref()
            .is_some_and(|id| facts.id.starts_with(id) || proxy.role == ContainerRole::Portolan);
        may_be_own || self.lists(proxy)
    }

    /// Returns whether readers learn of a container.
    pub(super) fn lists(&self, facts: &ContainerProgram) -> bool {
        match &facts.role {
            ContainerRole::Portolan => false,
            ContainerRole::Proxy(proxy) if !proxy.is_doubtful => true,
            ContainerRole::Proxy(_) | ContainerRole::Other => facts.mounts.iter().any(|mount| {
                self.host_paths
                    .iter()
                    .any(|path| mount.source.starts_with(path))
            }),
        }
    }

    /// Returns whether this has all the containers of `other`.
    pub(super) fn covers(&self, other: &Self) -> bool {
        self.host_paths.is_superset(&other.host_paths)
    }
}

/// Returns a function that removes the program and the mounts from the entries of one list, unless they are
/// selected. So they take no memory while the rest arrives.
pub(crate) fn list_filter(
    selection: Option<Arc<ProxySelection>>,
) -> impl FnMut(&mut ContainerFacts) {
    let mut count = 0;
    move |facts| {
        let is_selected = facts.is_alive()
            && selection
                .as_ref()
                .is_some_and(|selection| selection.keeps(facts));
        // One more than the limit shows the mirror that it is exceeded.
        if is_selected && count <= MAX_SELECTED {
            count += usize::from(facts.is_running());
        } else {
            facts.proxy = None;
        }
    }
}
