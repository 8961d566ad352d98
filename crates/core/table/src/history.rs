//! Remembers the names that a layer has had or expects, so that they can appear without delay.
//!
//! While a container is stopped, queries for its name are forwarded. A router that caches the
//! public answer keeps it long after the container is back, unless the TTL is short. The history
//! tells the server which answers need that short TTL.

use std::hash::BuildHasher as _;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, OnceLock};

use foldhash::quality::RandomState;
use portolan_namespace::OwnTopLevelDomains;
use portolan_proto::Name;

use crate::wire;

/// The number of removed names that one record table layer remembers.
const MAX_NAMES: usize = 32_768;

/// The number of parent domains, and of removed wildcards, that one record table layer remembers.
const MAX_DOMAINS: usize = 2_048;

/// The number of name fingerprints in a hash bucket, which fills one cache line.
const WAYS: usize = 16;

/// The recently removed names of one layer, and the parents of its names. All names are in
/// lower-case wire form.
///
/// The builder is the only writer, and readers take no lock. A removed name is recorded here before
/// the snapshot without it is published, so a query always finds it in one of the two.
#[derive(Default)]
pub struct NameHistory {
    removed: RecentNameSet<MAX_NAMES>,
    /// The parents of removed wildcards.
    removed_wildcards: RecentNameSet<MAX_DOMAINS>,
    /// The parents of current and removed names.
    parents: RecentNameSet<MAX_DOMAINS>,
    is_incomplete: AtomicBool,
    /// The domains that all layers of the table share.
    top_level_domains: Arc<OwnTopLevelDomains>,
}

/// The names that a layer had before this process started.
#[derive(Debug)]
pub enum EarlierNames {
    /// These names, and no others.
    Known(Vec<Name>),
    /// Any name may have been among them.
    Unknown,
}

/// A set of about `N` names that forgets the oldest. It allocates when the first name is added.
///
/// Only 32-bit fingerprints are stored. A false match merely shortens a TTL.
#[derive(Default)]
struct RecentNameSet<const N: usize> {
    hasher: RandomState,
    /// The hash buckets of name fingerprints, each ordered newest first. Zero marks a free slot.
    buckets: OnceLock<Box<[[AtomicU32; WAYS]]>>,
}

impl NameHistory {
    pub(crate) fn new(top_level_domains: Arc<OwnTopLevelDomains>) -> Self {
        Self {
            top_level_domains,
            ..Self::default()
        }
    }

    /// Returns whether this name, or a wildcard that covered it, was recently removed from the layer
    /// or is expected in it. `has_returned` rules out the wildcard below a parent.
    #[inline]
    pub fn was_local(&self, name: &[u8], has_returned: impl Fn(&[u8]) -> bool) -> bool {
        let wildcards = &self.removed_wildcards;
        let had_wildcard = |parent| wildcards.contains(parent) && !has_returned(parent);
        self.removed.contains(name)
            || !wildcards.is_empty() && wire::ancestors(name).any(had_wildcard)
    }

    /// Returns whether this name is a sibling or the parent of a name that is, or recently was, in
    /// the table layer.
    #[inline]
    pub fn is_next_to_local(&self, name: &[u8]) -> bool {
        wire::parent(name).is_some_and(|parent| self.parents.contains(parent))
            || self.parents.contains(name)
    }

    /// Returns whether the layer may have had names that this history lacks.
    #[inline]
    pub fn is_incomplete(&self) -> bool {
        self.is_incomplete.load(Ordering::Acquire)
    }

    /// Returns whether no answer can depend on it.
    pub(crate) fn is_empty(&self) -> bool {
        self.removed.is_empty()
            && self.removed_wildcards.is_empty()
            && self.parents.is_empty()
            && !self.is_incomplete()
    }

    pub(crate) fn recall(&self, names: &EarlierNames) {
        if let EarlierNames::Known(names) = names {
            for name in names {
                self.record_removed(name);
            }
        }
        self.is_incomplete
            .store(matches!(names, EarlierNames::Unknown), Ordering::Release);
    }

    pub(crate) fn record_added(&self, owner: &Name) {
        self.top_level_domains.record_name(owner);
        if let Some(parent) = wire::parent(owner.as_wire()) {
            self.parents.insert(parent);
        }
    }

    pub(crate) fn record_removed(&self, owner: &Name) {
        self.record_added(owner);
        match wire::parent(owner.as_wire()) {
            Some(parent) if owner.is_wildcard() => self.removed_wildcards.insert(parent),
            _ => self.removed.insert(owner.as_wire()),
        }
    }
}

impl<const N: usize> RecentNameSet<N> {
    #[inline]
    fn is_empty(&self) -> bool {
        self.buckets.get().is_none()
    }

    #[inline]
    fn contains(&self, name: &[u8]) -> bool {
        self.buckets.get().is_some_and(|buckets| {
            let (index, fingerprint) = self.locate(name);
            let mut slots = buckets[index].iter().map(|it| it.load(Ordering::Acquire));
            slots.find(|slot| [fingerprint, 0].contains(slot)) == Some(fingerprint)
        })
    }

    /// Moves a name to the front of its bucket, and drops the oldest name if the bucket is full.
    fn insert(&self, name: &[u8]) {
        let allocate = || (0..N / WAYS).map(|_| Default::default()).collect();
        let (index, fingerprint) = self.locate(name);
        let bucket = &self.buckets.get_or_init(allocate)[index];
        let is_replaceable =
            |it: &AtomicU32| [fingerprint, 0].contains(&it.load(Ordering::Relaxed));
        let end = bucket.iter().position(is_replaceable).unwrap_or(WAYS - 1);
        // Readers scan from the front, so shifting from the back hides no other name from them.
        for slot in (0..end).rev() {
            bucket[slot + 1].store(bucket[slot].load(Ordering::Relaxed), Ordering::Release);
        }
        bucket[0].store(fingerprint, Ordering::Release);
    }

    /// Returns the bucket of a name and its fingerprint, which is never zero.
    #[inline]
    fn locate(&self, name: &[u8]) -> (usize, u32) {
        let [a, b, c, d, .., y, z] = self.hasher.hash_one(name).to_be_bytes();
        let index = usize::from(u16::from_be_bytes([y, z])) % (N / WAYS);
        (index, u32::from_be_bytes([a, b, c, d]).max(1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(text: &str) -> Name {
        text.parse().unwrap()
    }

    #[test]
    fn a_removed_name_or_wildcard_is_remembered() {
        let history = NameHistory::default();
        history.record_added(&name("running.example.org"));
        history.record_removed(&name("app.example.org"));
        history.record_removed(&name("*.dev.example.org"));
        for (query, expected) in [
            ("app.example.org", true),
            ("a.dev.example.org", true),
            ("a.b.dev.example.org", true),
            ("dev.example.org", false),
            ("running.example.org", false),
            ("a.app.example.org", false),
        ] {
            let was_local = history.was_local(name(query).as_wire(), |_| false);
            assert_eq!(was_local, expected, "{query}");
        }
    }

    #[test]
    fn only_siblings_and_the_parent_are_next_to_a_name() {
        let history = NameHistory::default();
        history.record_added(&name("app.example.org"));
        history.record_added(&name("nas.lan"));
        for (query, expected) in [
            ("new.example.org", true),
            ("example.org", true),
            ("tv.lan", true),
            ("other.org", false),
            ("a.b.example.org", false),
            ("app.example.net", false),
        ] {
            let is_next = history.is_next_to_local(name(query).as_wire());
            assert_eq!(is_next, expected, "{query}");
        }
    }

    #[test]
    fn old_names_are_forgotten_unless_they_are_removed_again() {
        let history = NameHistory::default();
        let numbered = |number: usize| name(&format!("n{number}.example.org"));
        let regular = name("app.example.org");
        let total = 8 * MAX_NAMES;
        for number in 0..total {
            history.record_removed(&numbered(number));
            if number % 1_000 == 0 {
                history.record_removed(&regular);
            }
        }
        let kept = |numbers: std::ops::Range<usize>| {
            numbers
                .filter(|number| history.was_local(numbered(*number).as_wire(), |_| false))
                .count()
        };
        assert!(history.was_local(regular.as_wire(), |_| false));
        assert_eq!(kept(total - 1_000..total), 1_000);
        assert!(kept(total - 10_000..total) >= 9_990);
        assert!(kept(0..10_000) <= 10);
    }
}
