//! A cache of signatures, keyed by the RRset that they cover.

use std::borrow::Cow;
use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use portolan_proto::are_equal;
use quick_cache::sync::{Cache, DefaultLifecycle};
use quick_cache::{DefaultHashBuilder, Equivalent, OptionsBuilder, UnitWeighter};
use ring::digest::{SHA256, digest};

use super::canonical::CanonicalRrset;

/// A scan-resistant cache of RRset signatures. Entries that are used once, such as those for random
/// names, do not evict frequently used ones.
pub struct SignatureCache(Cache<Box<[u8]>, Arc<RrsetSignatures>>);

/// The signatures of one RRset.
#[derive(Debug)]
pub(super) struct RrsetSignatures {
    /// The RDATA of one RRSIG record per signing key.
    pub(super) rdata: Box<[Box<[u8]>]>,
    /// The period in which the signatures are served, in Unix seconds.
    pub(super) fresh: Range<u32>,
    /// The expiration time of the signatures, in Unix seconds.
    pub(super) expiry: u32,
}

/// A borrowed cache key, which allows lookups without allocation.
#[derive(Hash)]
struct SignatureCacheKeyRef<'a>(&'a [u8]);

impl SignatureCache {
    /// Resizes the cache to hold the signatures of at least `capacity` RRsets.
    pub fn set_capacity(&self, capacity: usize) {
        let capacity = capacity.max(MIN_CAPACITY).next_multiple_of(SHARDS) as u64;
        if capacity != self.0.capacity() {
            self.0.set_capacity(capacity);
        }
    }

    /// Returns the number of RRsets with cached signatures.
    pub fn entries(&self) -> usize {
        self.0.len()
    }

    /// Returns whether the cache has fewer entries than even the smallest one can hold.
    pub(super) fn is_small(&self) -> bool {
        self.entries() < MIN_CAPACITY
    }

    /// Returns the cached signatures of an RRset, or `None` if they are missing or due for renewal.
    pub(super) fn get_fresh(&self, set: &CanonicalRrset, now: u32) -> Option<Arc<RrsetSignatures>> {
        self.0
            .get(&SignatureCacheKeyRef(&cache_key(set)))
            .filter(|found| found.fresh.contains(&now))
    }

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
            // The rest is for new signatures, which must stay cached until the queries that wait
            // for them resume.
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

impl Equivalent<Box<[u8]>> for SignatureCacheKeyRef<'_> {
    fn equivalent(&self, kept: &Box<[u8]>) -> bool {
        are_equal(self.0, kept)
    }
}

/// Returns the cache key of an RRset: its canonical `identity` bytes, or their SHA-256 digest if
/// they are long.
fn cache_key(set: &CanonicalRrset) -> Cow<'_, [u8]> {
    match set.identity() {
        octets if octets.len() <= MAX_KEY_BYTES => octets.into(),
        octets => digest(&SHA256, octets).as_ref().to_vec().into(),
    }
}

/// The maximum length of an RRset that is used as a cache key without hashing, about the size of a
/// UDP response.
const MAX_KEY_BYTES: usize = 1_232;

/// The minimum capacity, enough for all queries that may be waiting for signatures.
const MIN_CAPACITY: usize = 4_096;

/// The number of independently locked shards.
const SHARDS: usize = 16;
