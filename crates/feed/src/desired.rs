//! What sources want other DNS servers to be told.

use std::collections::BTreeMap;
use std::sync::Arc;

use portolan_proto::Name;
use portolan_proto::Rdata;
use portolan_table::RecordSource;
use tokio::sync::watch;

/// A name that other servers are to have, as one source wants it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DesiredRecord {
    /// The name.
    pub name: Name,
    /// Its addresses, or the name that it is an alias of. Beside an address, the unspecified
    /// one of the other family says that this family is not known.
    pub data: Vec<Rdata>,
    /// TTL in seconds, if the source has one.
    pub ttl: Option<u32>,
    /// Whether Cloudflare is to proxy it, if the source says so.
    pub proxied: Option<bool>,
    /// Properties that only a webhook understands, if the source gives any.
    pub provider_specific: Option<Arc<ProviderSpecific>>,
    /// The publishers that it is for, by name; none for all.
    pub publishers: Vec<Arc<str>>,
    /// Why it is wanted.
    pub precedence: Precedence,
}

/// The `providerSpecific` properties of an external-dns endpoint, by name.
pub type ProviderSpecific = BTreeMap<String, String>;

/// The maximum number of [`ProviderSpecific`] properties of a name.
pub const MAX_PROPERTIES: usize = 16;

/// The maximum length of the name or the value of such a property, in bytes.
pub const MAX_PROPERTY_LENGTH: usize = 1_024;

/// Why a name is wanted. Of several wishes for a name, those with the first ground count.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Precedence {
    /// A label asks for it.
    Labelled,
    /// All names are published, and somebody wrote this one out.
    Explicit,
    /// All names are published, and a pattern made this one.
    Derived,
}

/// What the sources of one server block want other servers to be told. Clones are the same.
///
/// A source hands this over beside its rows: what others are told is not what is answered
/// here.
#[derive(Clone, Debug, Default)]
pub struct DesiredState(Arc<watch::Sender<DesiredBySource>>);

/// The sources that want something, and what.
pub type DesiredBySource = BTreeMap<RecordSource, Arc<[DesiredRecord]>>;

// === impl Wish ===

impl DesiredRecord {
    /// If it has addresses of one family only, says that those of the other are not known:
    /// publishers then leave them as they are.
    pub fn mark_other_family_unknown(&mut self) {
        let has_v4 = self.data.iter().any(|it| matches!(it, Rdata::A(_)));
        let has_v6 = self.data.iter().any(|it| matches!(it, Rdata::Aaaa(_)));
        match (has_v4, has_v6) {
            (true, false) => self.data.push(Rdata::Aaaa(0.into())),
            (false, true) => self.data.push(Rdata::A(0.into())),
            _ => {}
        }
    }

    /// Whether it is for a publisher.
    pub fn is_for(&self, publisher: &str) -> bool {
        self.publishers.is_empty() || self.publishers.iter().any(|it| **it == *publisher)
    }
}

// === impl Wishes ===

impl DesiredState {
    /// Notes what a source wants from now on; nothing withdraws it.
    pub fn set(&self, source: &RecordSource, records: Vec<DesiredRecord>) {
        self.0.send_if_modified(|wanted| {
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

    /// Notes what all sources want from now on.
    pub fn replace(&self, wanted: DesiredBySource) {
        self.0
            .send_if_modified(|known| std::mem::replace(known, wanted) != *known);
    }

    /// Follows what is wanted.
    pub fn subscribe(&self) -> watch::Receiver<DesiredBySource> {
        self.0.subscribe()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subscribers_see_the_current_desired_state() {
        let desired = DesiredState::default();
        let mut listener = desired.subscribe();
        let record = |name: &str| DesiredRecord {
            name: name.parse().unwrap(),
            data: vec![Rdata::A([192, 0, 2, 1].into())],
            ttl: None,
            proxied: None,
            provider_specific: None,
            publishers: Vec::new(),
            precedence: Precedence::Labelled,
        };
        let source = |path: &str| RecordSource::HostsFile(path.into());
        let has_changed = |listener: &mut watch::Receiver<DesiredBySource>| {
            let has_changed = listener.has_changed().unwrap();
            listener.mark_unchanged();
            has_changed
        };
        desired.set(&source("a"), vec![record("a.example")]);
        desired.set(&source("b"), vec![record("b.example"), record("c.example")]);
        assert!(has_changed(&mut listener));
        // The same again is nothing new.
        desired.set(&source("a"), vec![record("a.example")]);
        desired.set(&source("c"), Vec::new());
        assert!(!has_changed(&mut listener));
        desired.set(&source("a"), Vec::new());
        assert!(has_changed(&mut listener));
        let wanted = listener.borrow().clone();
        assert_eq!(wanted.keys().collect::<Vec<_>>(), [&source("b")]);
    }
}
