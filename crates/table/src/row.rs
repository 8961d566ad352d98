//! What sources assert.

use std::cmp::Ordering;
use std::fmt;
use std::hash::Hash;
use std::hash::Hasher;
use std::net::Ipv4Addr;
use std::sync::Arc;

use portolan_proto::Name;
use portolan_proto::Rdata;

/// One record that a source asserts.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RecordRow {
    /// Who the record belongs to; a first label `*` makes it a wildcard.
    pub owner: Name,
    /// Its type and value.
    pub rdata: Rdata,
    /// Its TTL in seconds, 0..=2147483647; see [`Row::standby`] for more.
    pub ttl: u32,
}

/// A group of sources that answers for its names before the next group is
/// looked at: one `hosts`, `docker-cluster` or `traefik-externals` directive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct LayerId(pub u16);

/// How a layer reads its names.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LayerOptions {
    /// How far a wildcard reaches.
    pub wildcard_depth: WildcardDepth,
}

/// How far a wildcard reaches below its parent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum WildcardDepth {
    /// Any number of labels (RFC 4592).
    #[default]
    Any,
    /// Exactly one label, as the `hosts` directive of CoreDNS has it.
    One,
}

/// Who asserts a row. A source alone changes or withdraws its rows.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[non_exhaustive]
pub enum RecordSource {
    /// Lines within a configuration file.
    Inline,
    /// A hosts file, by path.
    HostsFile(Arc<str>),
    /// A file of Traefik's dynamic configuration, by path.
    TraefikFile(Arc<str>),
    /// A pool, by its first name.
    Pool(Arc<str>),
    /// An object of a Kubernetes cluster.
    Kubernetes {
        /// The cluster, by the name of its context.
        cluster: Arc<str>,
        /// Kind, namespace and name: `Ingress prod/web`.
        object: Arc<str>,
    },
    /// A container.
    Container {
        /// Cluster member or Docker endpoint that sees it.
        member: Arc<str>,
        /// Its id.
        id: Arc<str>,
        /// Its name, for people.
        name: Arc<str>,
    },
    /// A service of Docker Swarm.
    Service {
        /// Cluster member or Docker endpoint that sees it.
        member: Arc<str>,
        /// Its id.
        id: Arc<str>,
        /// Its name, for people.
        name: Arc<str>,
    },
    /// A source of another member of the cluster.
    Remote {
        /// The member, by process: two may have one name.
        member: Arc<str>,
        /// Number that the member gave the source.
        key: u64,
        /// What the source is, and at which member.
        caption: SourceCaption,
    },
}

/// Words for people beside what tells sources apart: all are equal, so that a
/// source that is described in other words is still the same.
#[derive(Clone, Debug)]
pub struct SourceCaption(pub Arc<str>);

/// A source's rows from now on: everything it asserted before is replaced.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SourceChange {
    /// Layer of the source.
    pub layer: LayerId,
    /// The source.
    pub source: RecordSource,
    /// All its rows; none withdraws the source.
    pub rows: Vec<RecordRow>,
}

/// Changes that become visible together.
#[derive(Default)]
pub struct ChangeBatch {
    /// The changes.
    pub changes: Vec<SourceChange>,
    /// Called once the changes are visible to every query that begins
    /// afterwards.
    pub published: Option<Box<dyn FnOnce() + Send>>,
}

// === impl Row ===

impl RecordRow {
    /// The record as one that counts only while no other source of the layer
    /// has a record of its owner that is not on standby.
    #[must_use]
    pub fn standby(self) -> Self {
        let ttl = seconds(self.ttl).min(DOWN - 1) | STANDBY;
        Self { ttl, ..self }
    }

    /// The record as one that fails its health check: on standby, but before others that are.
    #[must_use]
    pub fn down(self) -> Self {
        let row = self.standby();
        Self {
            ttl: row.ttl | DOWN,
            ..row
        }
    }

    /// The record without such a mark.
    #[must_use]
    pub fn unmarked(self) -> Self {
        Self {
            ttl: seconds(self.ttl),
            ..self
        }
    }

    /// What makes a name exist while it has no address: 0.0.0.0 on standby, which is never
    /// answered. A name that has nothing else gets a HINFO record, so that it exists in zone
    /// transfers and NSEC chains as well.
    pub fn placeholder(owner: Name) -> Self {
        Self {
            owner,
            rdata: Rdata::A(Ipv4Addr::UNSPECIFIED),
            ttl: STANDBY | 5,
        }
    }

    /// Whether it is on standby, for whatever reason.
    pub fn is_standby(&self) -> bool {
        self.ttl & STANDBY != 0
    }

    /// Whether it fails its health check.
    pub fn is_down(&self) -> bool {
        self.is_standby() && self.ttl & DOWN != 0
    }

    /// Whether it is a [placeholder](Self::placeholder).
    pub fn is_placeholder(&self) -> bool {
        self.is_standby() && self.rdata == Rdata::A(Ipv4Addr::UNSPECIFIED)
    }
}

// === impl Source ===

impl fmt::Display for RecordSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Inline => f.write_str("configuration"),
            Self::Pool(name) => write!(f, "pool {name}"),
            Self::Kubernetes { cluster, object } => write!(f, "{object} ({cluster})"),
            Self::HostsFile(path) => write!(f, "hosts file {path}"),
            Self::TraefikFile(path) => write!(f, "Traefik file {path}"),
            Self::Container { member, id, name } => {
                let short = id.get(..12).unwrap_or(id);
                write!(f, "container {name} ({short}) on {member}")
            }
            Self::Service { member, id, name } => {
                let short = id.get(..12).unwrap_or(id);
                write!(f, "service {name} ({short}) on {member}")
            }
            Self::Remote { caption, .. } => f.write_str(&caption.0),
        }
    }
}

// === impl Caption ===

impl PartialEq for SourceCaption {
    fn eq(&self, _other: &Self) -> bool {
        true
    }
}

impl Eq for SourceCaption {}

impl Hash for SourceCaption {
    fn hash<H: Hasher>(&self, _state: &mut H) {}
}

impl PartialOrd for SourceCaption {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for SourceCaption {
    fn cmp(&self, _other: &Self) -> Ordering {
        Ordering::Equal
    }
}

// === impl Batch ===

impl fmt::Debug for ChangeBatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Batch")
            .field("changes", &self.changes)
            .finish_non_exhaustive()
    }
}

/// Marks a record on standby in its TTL, which has 31 bits (RFC 2181 §8). So
/// it passes through everything that carries records, other members of a
/// cluster included; those that do not know it leave out the record.
pub(crate) const STANDBY: u32 = 1 << 31;

/// Beside [`STANDBY`], marks a record that fails its health check.
pub(crate) const DOWN: u32 = 1 << 30;

/// A TTL without its marks.
pub(crate) fn seconds(ttl: u32) -> u32 {
    if ttl & STANDBY == 0 {
        ttl
    } else {
        ttl & (DOWN - 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_remote_source_is_identified_by_its_key_not_its_caption() {
        let source = |key, caption: &str| RecordSource::Remote {
            member: "a#1".into(),
            key,
            caption: SourceCaption(caption.into()),
        };
        assert_eq!(source(1, "container app on a"), source(1, ""));
        assert_ne!(source(1, ""), source(2, ""));
        assert_eq!(
            source(1, "container app on a").to_string(),
            "container app on a"
        );
    }
}
