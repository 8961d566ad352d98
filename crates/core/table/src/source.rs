//! The identity of a source of rows.

use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use crate::{ItemFacts, SourceDetails, SourceGroupKind, SourceKind, SourceOrigin};

/// The origin of a set of rows, such as a container or a hosts file. Only a source itself can
/// change or withdraw its rows.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum RecordSource {
    /// A source that this server reads itself.
    Local(LocalSource),
    /// A source of another member of the cluster.
    Remote {
        /// The ID of the member's process, because two members may share a name.
        member: Arc<str>,
        /// The number by which the other cluster member identifies this source.
        key: u64,
        /// The description of the source. Its title names the member.
        origin: Annotation<SourceOrigin>,
    },
}

/// A source that this server reads itself.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct LocalSource {
    /// Its kind, which has the words for it.
    pub kind: &'static SourceKind,
    /// The name of its group, such as the URL of a container's engine. A file is a group by itself.
    pub group: Arc<str>,
    /// Its ID, or an empty string if the name identifies it.
    pub id: Arc<str>,
    /// Its name or path.
    pub name: Arc<str>,
    /// Its other facts, unless they are the default ones.
    facts: Annotation<Option<Arc<ItemFacts>>>,
}

/// A value that describes a source, but is no part of its identity. All annotations compare equal, so a map
/// that has a source as its key keeps the old annotation unless that key is removed first.
#[derive(Clone, Debug)]
pub struct Annotation<T>(pub T);

impl RecordSource {
    /// Returns the source with this name in a group.
    pub fn new(kind: &'static SourceKind, group: Arc<str>, name: Arc<str>) -> Self {
        Self::Local(LocalSource::new(kind, group, name))
    }

    /// Returns the source that is the file at `path`.
    pub fn file(kind: &'static SourceKind, path: Arc<str>) -> Self {
        Self::new(kind, Arc::clone(&path), path)
    }

    /// Returns the source of the records that are written in the configuration file.
    pub fn config() -> Self {
        let group = SourceGroupKind::CONFIG_NAME.into();
        Self::new(&SourceKind::CONFIG, group, Arc::default())
    }

    /// Returns a value that sorts before every source.
    pub(crate) fn lowest() -> Self {
        static WITHOUT_WORD: SourceKind = SourceKind {
            word: "",
            ..SourceKind::FILE
        };
        Self::file(&WITHOUT_WORD, Arc::default())
    }

    /// Returns the source, unless it belongs to another member.
    pub fn local(&self) -> Option<&LocalSource> {
        match self {
            Self::Local(source) => Some(source),
            Self::Remote { .. } => None,
        }
    }

    /// Returns the source if it is local and of this kind.
    pub fn of_kind(&self, kind: &SourceKind) -> Option<&LocalSource> {
        self.local().filter(|source| source.kind == kind)
    }

    /// Returns the source if it is a container or a service that this server watches.
    pub fn workload(&self) -> Option<&LocalSource> {
        self.local().filter(|source| source.kind.is_workload)
    }

    /// Returns the name of the other member that has this source, or `None` for a local source.
    pub fn remote_host(&self) -> Option<&str> {
        match self {
            Self::Remote { member, .. } => member.split('#').next(),
            Self::Local(_) => None,
        }
    }

    /// Returns the facts, as far as they are known.
    pub fn facts(&self) -> &ItemFacts {
        match self {
            Self::Local(source) => source.facts(),
            Self::Remote { origin, .. } => match &origin.0.item {
                Some(item) => &item.facts,
                None => ItemFacts::NONE,
            },
        }
    }

    /// Returns whether an equal source also has the same annotations.
    pub(crate) fn is_described_like(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Local(one), Self::Local(other)) => one.facts() == other.facts(),
            (Self::Remote { origin: one, .. }, Self::Remote { origin: other, .. }) => {
                one.0 == other.0
            }
            _ => false,
        }
    }
}

impl LocalSource {
    /// Returns the source with this name in a group.
    pub fn new(kind: &'static SourceKind, group: Arc<str>, name: Arc<str>) -> Self {
        Self {
            kind,
            group,
            id: Arc::default(),
            name,
            facts: Annotation(None),
        }
    }

    /// Sets the ID.
    #[must_use]
    pub fn with_id(self, id: Arc<str>) -> Self {
        Self { id, ..self }
    }

    /// Sets the facts, which can change while the source stays the same.
    #[must_use]
    pub fn with_facts(self, facts: ItemFacts) -> Self {
        let facts = Annotation((facts != *ItemFacts::NONE).then(|| Arc::new(facts)));
        Self { facts, ..self }
    }

    /// Returns the facts.
    pub fn facts(&self) -> &ItemFacts {
        self.facts.0.as_deref().unwrap_or(ItemFacts::NONE)
    }

    /// Returns the fields with which the API describes the source.
    pub fn details(&self) -> SourceDetails {
        SourceDetails {
            link: self.facts().link.clone(),
            address_origin: self.facts().address_origin,
            ..(self.kind.details)(self)
        }
    }

    /// Names the source in logs, and for members that lack its item or do not know its kind.
    pub fn title(&self) -> String {
        (self.kind.title)(self)
    }
}

impl fmt::Display for RecordSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Local(source) if source.kind.is_workload => {
                write!(f, "{} on {}", source.title(), source.group)
            }
            Self::Local(source) => f.write_str(&source.title()),
            Self::Remote { origin, .. } => f.write_str(&origin.0.title),
        }
    }
}

impl<T> PartialEq for Annotation<T> {
    fn eq(&self, _other: &Self) -> bool {
        true
    }
}

impl<T> Eq for Annotation<T> {}

impl<T> Hash for Annotation<T> {
    fn hash<H: Hasher>(&self, _state: &mut H) {}
}

impl<T> PartialOrd for Annotation<T> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<T> Ord for Annotation<T> {
    fn cmp(&self, _other: &Self) -> Ordering {
        Ordering::Equal
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_remote_source_is_identified_by_its_key_not_its_title() {
        let source = |key, title: &str| RecordSource::Remote {
            member: "a#1".into(),
            key,
            origin: Annotation(SourceOrigin::titled(title)),
        };
        assert_eq!(source(1, "container app on a"), source(1, ""));
        assert_ne!(source(1, ""), source(2, ""));
        assert_eq!(
            source(1, "container app on a").to_string(),
            "container app on a"
        );
    }
}
