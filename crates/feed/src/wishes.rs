//! What sources want other DNS servers to be told.

use std::collections::BTreeMap;
use std::sync::Arc;

use portolan_proto::Name;
use portolan_proto::Rdata;
use portolan_table::Source;
use tokio::sync::watch;

/// A name that other servers are to have, as one source wants it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wish {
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
    pub ground: Ground,
}

/// The `providerSpecific` properties of an external-dns endpoint, by name.
pub type ProviderSpecific = BTreeMap<String, String>;

/// The maximum number of [`ProviderSpecific`] properties of a name.
pub const MAX_PROPERTIES: usize = 16;

/// The maximum length of the name or the value of such a property, in bytes.
pub const MAX_PROPERTY_LENGTH: usize = 1_024;

/// Why a name is wanted. Of several wishes for a name, those with the first ground count.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Ground {
    /// A label asks for it.
    Labelled,
    /// All names are published, and somebody wrote this one out.
    Written,
    /// All names are published, and a pattern made this one.
    Derived,
}

/// What the sources of one server block want other servers to be told. Clones are the same.
///
/// A source hands this over beside its rows: what others are told is not what is answered
/// here.
#[derive(Clone, Debug, Default)]
pub struct Wishes(Arc<watch::Sender<Wanted>>);

/// The sources that want something, and what.
pub type Wanted = BTreeMap<Source, Arc<[Wish]>>;

// === impl Wish ===

impl Wish {
    /// If it has addresses of one family only, says that those of the other are not known:
    /// publishers then leave them as they are.
    pub fn leave_other_family(&mut self) {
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

impl Wishes {
    /// Notes what a source wants from now on; nothing withdraws it.
    pub fn note(&self, source: &Source, wishes: Vec<Wish>) {
        self.0.send_if_modified(|wanted| {
            if wishes.is_empty() {
                return wanted.remove(source).is_some();
            }
            let is_new = wanted.get(source).is_none_or(|known| **known != *wishes);
            if is_new {
                wanted.insert(source.clone(), wishes.into());
            }
            is_new
        });
    }

    /// Notes what all sources want from now on.
    pub fn replace(&self, wanted: Wanted) {
        self.0
            .send_if_modified(|known| std::mem::replace(known, wanted) != *known);
    }

    /// Follows what is wanted.
    pub fn listen(&self) -> watch::Receiver<Wanted> {
        self.0.subscribe()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn listeners_see_what_is_wanted_now() {
        let wishes = Wishes::default();
        let mut listener = wishes.listen();
        let wish = |name: &str| Wish {
            name: name.parse().unwrap(),
            data: vec![Rdata::A([192, 0, 2, 1].into())],
            ttl: None,
            proxied: None,
            provider_specific: None,
            publishers: Vec::new(),
            ground: Ground::Labelled,
        };
        let source = |path: &str| Source::HostsFile(path.into());
        let has_changed = |listener: &mut watch::Receiver<Wanted>| {
            let has_changed = listener.has_changed().unwrap();
            listener.mark_unchanged();
            has_changed
        };
        wishes.note(&source("a"), vec![wish("a.example")]);
        wishes.note(&source("b"), vec![wish("b.example"), wish("c.example")]);
        assert!(has_changed(&mut listener));
        // The same again is nothing new.
        wishes.note(&source("a"), vec![wish("a.example")]);
        wishes.note(&source("c"), Vec::new());
        assert!(!has_changed(&mut listener));
        wishes.note(&source("a"), Vec::new());
        assert!(has_changed(&mut listener));
        let wanted = listener.borrow().clone();
        assert_eq!(wanted.keys().collect::<Vec<_>>(), [&source("b")]);
    }
}
