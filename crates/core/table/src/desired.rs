//! The desired state for `publish`: the records that each source wants in external zones.

use std::collections::BTreeMap;
use std::sync::Arc;

use portolan_proto::{Name, Rdata};
use tokio::sync::watch;

use crate::feed::RecordChangeFeed;
use crate::{RecordPriority, RecordSource};

/// A name and its data, as one source wants them published on external DNS servers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DesiredRecord {
    /// The owner name to publish.
    pub name: Name,
    /// The addresses or the CNAME target. `0.0.0.0` next to an IPv6 address means that the IPv4
    /// addresses are unknown, and `::` next to an IPv4 address means the same for IPv6.
    pub data: Vec<Rdata>,
    /// The TTL in seconds, if the source sets one.
    pub ttl: Option<u32>,
    /// Whether Cloudflare should proxy the name, or `None` if the source does not specify it.
    pub proxied: Option<bool>,
    /// The external-dns `providerSpecific` properties for webhook providers, if the source gives
    /// any.
    pub provider_specific: Option<Arc<ProviderProperties>>,
    /// The names of the publishers that should publish this record. An empty list means all
    /// publishers.
    pub publishers: Vec<Arc<str>>,
    /// The reason for publishing the name, which decides between competing records.
    pub precedence: PublishPrecedence,
    /// The rank among the records with the same precedence.
    pub priority: RecordPriority,
}

/// The `providerSpecific` properties of an external-dns endpoint, by name.
pub type ProviderProperties = BTreeMap<String, String>;

/// The maximum number of [`ProviderProperties`] properties of a name.
pub const MAX_PROPERTIES: usize = 16;

/// The maximum length of the name or the value of a provider-specific property, in bytes.
pub const MAX_PROPERTY_LENGTH: usize = 1_024;

/// The reason for publishing a name. Among several desired records for one name, those with the
/// earliest variant win.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PublishPrecedence {
    /// A label on the source, such as a container label, explicitly requests publishing.
    Labelled,
    /// Publishing is enabled for all names, and the source states this name literally.
    Explicit,
    /// Publishing is enabled for all names, and this name was generated from a pattern.
    Derived,
}

/// The records that the sources of one server block want published. Clones share the same state.
///
/// A source reports these separately from its rows, because published records can differ from those
/// that are served locally.
#[derive(Clone, Debug, Default)]
pub struct DesiredRecordStore {
    records: watch::Sender<DesiredRecords>,
    is_collected: watch::Sender<bool>,
}

/// The content of a [`DesiredRecordStore`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DesiredRecords {
    /// The records that are known.
    pub by_source: DesiredRecordsBySource,
    /// An incomplete source, as a noun phrase. While there is one, records at a provider must not be changed.
    pub missing_source: Option<Arc<str>>,
}

/// The desired records of each source that has any.
pub type DesiredRecordsBySource = BTreeMap<RecordSource, Arc<[DesiredRecord]>>;

/// The records of one source, as input to the task that merges a server block's
/// names for publishing.
#[derive(Clone, Default)]
pub struct PublishedRecordSource {
    /// The rows of each of the source's layers in the record table, for sources that do not produce
    /// records to publish themselves.
    pub feeds: Vec<RecordChangeFeed>,
    /// The records that this source alone requests to publish.
    pub own: DesiredRecordStore,
    /// The merged records to publish for the whole server block, if this is its primary source.
    /// They survive a reload as long as the source does.
    pub collected: DesiredRecordStore,
    /// Whether the rows in `feeds` point to the public address, so that a missing address family may only be
    /// unknown so far.
    pub follows_public_address: bool,
}

impl DesiredRecord {
    /// Marks the other address family as unknown if the record has addresses of only one family.
    /// Publishers then leave existing records of that family unchanged.
    pub fn mark_other_family_unknown(&mut self) {
        let has_v4 = self.data.iter().any(|it| matches!(it, Rdata::A(_)));
        let has_v6 = self.data.iter().any(|it| matches!(it, Rdata::Aaaa(_)));
        match (has_v4, has_v6) {
            (true, false) => self.data.push(Rdata::Aaaa(0.into())),
            (false, true) => self.data.push(Rdata::A(0.into())),
            _ => {}
        }
    }

    /// Returns whether the named publisher should publish this record.
    pub fn is_for(&self, publisher: &str) -> bool {
        self.publishers.is_empty() || self.publishers.iter().any(|it| **it == *publisher)
    }
}

impl DesiredRecordStore {
    /// Replaces the desired records of `source`. An empty list withdraws the source.
    pub fn set(&self, source: &RecordSource, records: Vec<DesiredRecord>) {
        self.records.send_if_modified(|desired| {
            let wanted = &mut desired.by_source;
            if records.is_empty() {
                return wanted.remove(source).is_some();
            }
            let is_new = wanted.get(source).is_none_or(|known| **known != *records);
            if is_new {
                wanted.insert(source.clone(), records.into());
            }
            is_new
        });
    }

    /// Applies a change to the whole content, which subscribers see at once.
    pub fn update(&self, change: impl FnOnce(&mut DesiredRecords)) {
        self.records.send_if_modified(|desired| {
            let before = desired.clone();
            change(desired);
            *desired != before
        });
    }

    /// Returns the flag that says whether the store has been filled for the active configuration. It lives as
    /// long as the store, because a reload keeps publishers that are still waiting for it.
    pub fn is_collected(&self) -> &watch::Sender<bool> {
        &self.is_collected
    }

    /// Returns a receiver that observes the desired records of all sources.
    pub fn subscribe(&self) -> watch::Receiver<DesiredRecords> {
        self.records.subscribe()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subscribers_see_the_current_desired_state() {
        let desired = DesiredRecordStore::default();
        let mut listener = desired.subscribe();
        let record = |name: &str| DesiredRecord {
            name: name.parse().unwrap(),
            data: vec![Rdata::A([192, 0, 2, 1].into())],
            ttl: None,
            proxied: None,
            provider_specific: None,
            publishers: Vec::new(),
            priority: RecordPriority::Active,
            precedence: PublishPrecedence::Labelled,
        };
        let source = |path: &str| RecordSource::file(&crate::SourceKind::FILE, path.into());
        let has_changed = |listener: &mut watch::Receiver<DesiredRecords>| {
            let has_changed = listener.has_changed().unwrap();
            listener.mark_unchanged();
            has_changed
        };
        desired.set(&source("a"), vec![record("a.example")]);
        desired.set(&source("b"), vec![record("b.example"), record("c.example")]);
        assert!(has_changed(&mut listener));
        // Setting the same records again is not a change.
        desired.set(&source("a"), vec![record("a.example")]);
        desired.set(&source("c"), Vec::new());
        assert!(!has_changed(&mut listener));
        desired.set(&source("a"), Vec::new());
        assert!(has_changed(&mut listener));
        let wanted = listener.borrow().by_source.clone();
        assert_eq!(wanted.keys().collect::<Vec<_>>(), [&source("b")]);
    }
}
