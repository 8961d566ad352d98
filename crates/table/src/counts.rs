//! How many names there are and where they come from, counted as they change.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::RecordSource;

/// How many names there are and where they come from. Reverse names do not count: people
/// think of them as addresses.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NameCounts {
    /// Names; one that several sources or layers have counts once.
    pub names: usize,
    /// Names by origin; a name counts once for each source that has it.
    pub origins: BTreeMap<SourceGroup, usize>,
    /// Rises whenever rows change, even if the answers stay the same.
    pub revision: u64,
}

/// A group of sources that people think of as one.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SourceGroup {
    /// The containers of a Docker endpoint.
    Engine(Arc<str>),
    /// Another member of the cluster, by id.
    Member(Arc<str>),
    /// A hosts file, by path.
    HostsFile(Arc<str>),
    /// A file of Traefik's, by path.
    TraefikFile(Arc<str>),
    /// The objects of a Kubernetes cluster, by the name of its context.
    Kubernetes(Arc<str>),
    /// The configuration.
    Inline,
}

// === impl Census ===

impl NameCounts {
    /// Notes that a source had `before` names, and has `now`.
    pub(crate) fn recount(&mut self, source: &RecordSource, before: usize, now: usize) {
        let origin = SourceGroup::from_source(source);
        let names = self.origins.remove(&origin).unwrap_or(0) + now - before;
        if names > 0 {
            self.origins.insert(origin, names);
        }
    }
}

// === impl Origin ===

impl SourceGroup {
    /// The group that a source belongs to.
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
        }
    }
}

/// Whether a name in wire form stands for an address. One below `home.arpa` does not.
pub fn is_reverse(name: &[u8]) -> bool {
    name.ends_with(b"\x07in-addr\x04arpa\0") || name.ends_with(b"\x03ip6\x04arpa\0")
}
