//! Signatures that were made, by what they cover.

use std::borrow::Cow;
use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use portolan_proto::are_equal;
use quick_cache::DefaultHashBuilder;
use quick_cache::Equivalent;
use quick_cache::OptionsBuilder;
use quick_cache::UnitWeighter;
use quick_cache::sync::Cache;
use quick_cache::sync::DefaultLifecycle;
use ring::digest::SHA256;
use ring::digest::digest;

use super::canonical::CanonicalRrset;

/// The signatures of RRsets. Those that are used once, as for random names, do not displace
/// those that are used often.
pub struct SignatureCache(Cache<Box<[u8]>, Arc<RrsetSignatures>>);

/// The signatures of one RRset.
#[derive(Debug)]
pub(super) struct RrsetSignatures {
    /// The data of an RRSIG record for each key.
    pub(super) rdata: Box<[Box<[u8]>]>,
    /// When they are handed out.
    pub(super) fresh: Range<u32>,
    /// When they expire.
    pub(super) expiry: u32,
}

/// A key that is looked up.
#[derive(Hash)]
struct CacheKeyRef<'a>(&'a [u8]);

// === impl SignatureCache ===

impl SignatureCache {
    /// Has room for the signatures of so many RRsets from now on.
    pub fn set_capacity(&self, capacity: usize) {
        let capacity = capacity.max(MIN_CAPACITY).next_multiple_of(SHARDS) as u64;
        if capacity != self.0.capacity() {
            self.0.set_capacity(capacity);
        }
    }

    /// Of how many RRsets it has signatures.
    pub fn entries(&self) -> usize {
        self.0.len()
    }

    /// The signatures of an RRset, unless it is time to replace them.
    pub(super) fn get_fresh(&self, set: &CanonicalRrset, now: u32) -> Option<Arc<RrsetSignatures>> {
        self.0
            .get(&CacheKeyRef(&cache_key(set)))
            .filter(|found| found.fresh.contains(&now))
    }

    /// Keeps the signatures of an RRset.
    pub(super) fn insert(&self, set: &CanonicalRrset, signatures: Arc<RrsetSignatures>) {
        self.0.insert(cache_key(set).into(), signatures);
    }
}

impl Default for SignatureCache {
    fn default() -> Self {
        let options = OptionsBuilder::new()
            .shards(SHARDS)
            .estimated_items_capacity(MIN_CAPACITY)
            .weight_capacity(MIN_CAPACITY as u64)
            // The rest is for new signatures, which have to stay until their queries go on.
            .hot_allocation(0.75)
            .build()
            .expect("both capacities are given");
        Self(Cache::with_options(
            options,
            UnitWeighter,
            DefaultHashBuilder::default(),
            DefaultLifecycle::default(),
        ))
    }
}

impl fmt::Debug for SignatureCache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("SignatureCache")
            .field(&self.entries())
            .finish()
    }
}

// === impl Wanted ===

impl Equivalent<Box<[u8]>> for CacheKeyRef<'_> {
    fn equivalent(&self, kept: &Box<[u8]>) -> bool {
        are_equal(self.0, kept)
    }
}

/// What the signatures of an RRset are kept under.
fn cache_key(set: &CanonicalRrset) -> Cow<'_, [u8]> {
    match set.identity() {
        octets if octets.len() <= MAX_KEY_BYTES => octets.into(),
        octets => digest(&SHA256, octets).as_ref().to_vec().into(),
    }
}

/// Most octets of an RRset that is kept whole, about what fits a response over UDP; a digest
/// stands for a longer one.
const MAX_KEY_BYTES: usize = 1_232;

/// Least room: enough for all queries that may wait for signatures.
const MIN_CAPACITY: usize = 4_096;

/// Parts of the cache, each with a lock of its own.
const SHARDS: usize = 16;
