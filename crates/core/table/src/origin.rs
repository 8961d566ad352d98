//! The description of a source that cluster members send with its records.

use std::sync::Arc;

use crate::{ItemFacts, LocalSource, RecordSource, SourceKind};

/// A source as other members know it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SourceOrigin {
    /// The text for logs, such as `container web (3f2a9c1b7e44)`.
    pub title: Arc<str>,
    /// The typed description. A member of release 0.3.0 sends none.
    pub item: Option<Arc<OriginItem>>,
}

/// The identity and the facts of another member's source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OriginItem {
    /// The [word](SourceKind::word) of its kind, which this release may not know.
    pub kind: Box<str>,
    /// Its ID as users see it, or an empty string.
    pub id: Box<str>,
    /// Its name.
    pub name: Box<str>,
    /// The other facts.
    pub facts: ItemFacts,
}

impl SourceOrigin {
    /// Describes a source for other members.
    pub fn of(source: &RecordSource) -> Self {
        match source {
            RecordSource::Local(source) => Self {
                title: source.title().into(),
                item: Some(Arc::new(OriginItem::of(source))),
            },
            RecordSource::Remote { origin, .. } => origin.0.clone(),
        }
    }

    /// Creates a description that has only a title.
    pub fn titled(title: &str) -> Self {
        Self {
            title: title.into(),
            item: None,
        }
    }

    /// Adds the name of the member to the title.
    #[must_use]
    pub fn on_host(&self, host: &str) -> Self {
        Self {
            title: format!("{} on {host}", self.title).into(),
            item: self.item.clone(),
        }
    }

    /// Returns the item if its kind has this word.
    pub fn of_kind(&self, word: &str) -> Option<&OriginItem> {
        self.item.as_deref().filter(|item| *item.kind == *word)
    }
}

impl OriginItem {
    fn of(source: &LocalSource) -> Self {
        Self {
            kind: source.kind.word.into(),
            id: source.details().id.unwrap_or_default().into(),
            name: (*source.name).into(),
            facts: source.facts().clone(),
        }
    }

    /// Returns the item as a source of `kind`, which has the words for it. Its group stays with its member.
    pub fn as_source(&self, kind: &'static SourceKind) -> LocalSource {
        LocalSource::new(kind, Arc::default(), (*self.name).into())
            .with_id((*self.id).into())
            .with_facts(self.facts.clone())
    }
}
