//! Incrementally maintained counts of names, in total and by origin.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::RecordSource;

/// The number of names in the table, in total and by origin. Reverse names are excluded, because
/// users think of them as addresses.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NameCounts {
    /// The number of distinct names across all sources and table layers.
    pub names: usize,
    /// The number of names by origin. A name is counted once for each source that provides it.
    pub origins: BTreeMap<RecordSourceGroup, usize>,
    /// A counter that increases whenever rows change, even if the answers stay the same.
    pub revision: u64,
}

/// A group of sources that is shown to users as one, such as all containers of a Docker endpoint.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RecordSourceGroup {
    /// The containers of a Docker endpoint.
    Engine(Arc<str>),
    /// Another member of the cluster, by id.
    Member(Arc<str>),
    /// A hosts file, by path.
    HostsFile(Arc<str>),
    /// A Traefik configuration file, by path.
    TraefikFile(Arc<str>),
    /// The objects of a Kubernetes cluster, by the name of its context.
    Kubernetes(Arc<str>),
    /// Records and pools that are defined in the configuration.
    Inline,
    /// The records that people add at run time.
    Custom,
}

impl NameCounts {
    /// Updates the count for a source whose number of names changed from `before` to `now`.
    pub(crate) fn recount(&mut self, source: &RecordSource, before: usize, now: usize) {
        let origin = RecordSourceGroup::from_source(source);
        let names = self.origins.remove(&origin).unwrap_or(0) + now - before;
        if names > 0 {
            self.origins.insert(origin, names);
        }
    }
}

impl RecordSourceGroup {
    /// Returns the group that a source belongs to.
    pub(crate) fn from_source(source: &RecordSource) -> Self {
        match source {
            RecordSource::Container { member, .. } | RecordSource::Service { member, .. } => {
                Self::Engine(Arc::clone(member))
            }
            RecordSource::Remote { member, .. } => Self::Member(Arc::clone(member)),
            RecordSource::HostsFile(path) => Self::HostsFile(Arc::clone(path)),
            RecordSource::TraefikFile(path) => Self::TraefikFile(Arc::clone(path)),
            RecordSource::Kubernetes { cluster, .. } => Self::Kubernetes(Arc::clone(cluster)),
            RecordSource::Inline | RecordSource::Pool(_) => Self::Inline,
            RecordSource::Custom | RecordSource::Dynamic(_) => Self::Custom,
        }
    }
}
