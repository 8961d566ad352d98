//! Selects the keys of a zone for a point in time and creates signatures with them.

use std::fmt;
use std::sync::Arc;

use portolan_proto::{Name, Rrset, RrsetRef, Rtype};
use ring::digest::SHA256;

use super::cache::{RrsetSignatures, SignatureCache};
use super::canonical::CanonicalRrset;
use super::inactive::InactiveKeyDiagnostic;
use super::key::ZoneKey;

/// The signing keys and settings of one zone. It is immutable: a new signer is built whenever a
/// key's timing event passes.
pub struct ZoneSigner {
    apex: Name,
    pub(super) policy: SigningPolicy,
    /// The keys that sign DNSKEY, CDS and CDNSKEY.
    for_keys: SigningKeySet,
    /// The keys that sign all other types.
    for_data: SigningKeySet,
    /// The DNSKEY, CDS and CDNSKEY RRsets.
    pub(super) apex_sets: Vec<Rrset>,
    /// The validity period of a signature, in seconds.
    validity: u32,
    /// The reason why signing is impossible, or `None` if it works.
    error: Option<SignError>,
    /// If no key is active, a description of the best key to activate and how to do so.
    inactive_key: Option<InactiveKeyDiagnostic>,
    /// A digest of everything that makes the signed zone differ from the unsigned one.
    digest: u64,
    /// A metrics callback that receives the number of signatures created.
    on_signed: Box<dyn Fn(usize) + Send + Sync>,
}

/// The settings for signing zones.
#[derive(Clone, Debug)]
pub struct SigningPolicy {
    /// Whether denials are compact (RFC 9824).
    pub is_compact: bool,
    /// Whether CDS and CDNSKEY records are published (RFC 7344).
    pub has_cds: bool,
    /// Whether other servers rely on the zone's SOA serials. If so, each [`RENEWAL_PERIOD`]
    /// produces a new version of the zone.
    pub is_shared: bool,
    /// The maximum TTL of negative answers, in seconds.
    pub max_negative_ttl: u32,
    /// The earliest plausible time, in Unix seconds. A clock that reports an earlier time is wrong.
    pub earliest: u32,
    /// The cache that stores the signatures.
    pub cache: Arc<SignatureCache>,
}

/// The reason why signatures cannot be created.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SignError {
    /// Every key is either not yet active or retired.
    #[error("no key is active")]
    NoActiveKey,
    /// The clock is so far behind that new signatures could already be expired.
    #[error("the system clock is earlier than the build time of this program")]
    Clock,
    /// Signing failed, usually because the system's random number generator did.
    #[error("the system's random number generator failed")]
    Random,
}

/// A group of keys that sign the same RRsets.
struct SigningKeySet {
    keys: Vec<Arc<ZoneKey>>,
    /// A digest of the keys, the apex and the validity period.
    digest: u64,
}

/// The interval at which the signatures of a transferred zone are checked for renewal, in seconds.
pub const RENEWAL_PERIOD: u32 = 4 * HOUR;

impl ZoneSigner {
    /// Creates the signer of a zone for the time `now`. `expire` is the EXPIRE field of the zone's
    /// SOA, and `keys` are all keys of its directive.
    pub fn new(
        apex: &Name,
        expire: u32,
        keys: &[Arc<ZoneKey>],
        policy: SigningPolicy,
        on_signed: Box<dyn Fn(usize) + Send + Sync>,
        now: u32,
    ) -> Self {
        let keys = keys_for_zone(apex, keys);
        // A secondary may serve signatures for `expire` seconds after half of their validity has
        // passed.
        let validity = expire.saturating_mul(2).clamp(MIN_VALIDITY, MAX_VALIDITY);
        let [for_keys, for_data] = [true, false].map(|is_entry_point| {
            let keys = active(&keys, is_entry_point, now);
            let mut octets = [apex.as_wire(), &validity.to_be_bytes()].concat();
            octets.extend(keys.iter().flat_map(|key| &key.dnskey));
            SigningKeySet {
                keys,
                digest: digest(&octets),
            }
        });
        let error = if now < policy.earliest {
            Some(SignError::Clock)
        } else {
            for_keys.keys.is_empty().then_some(SignError::NoActiveKey)
        };
        // The DS record of the parent most likely points to the key-signing key that signed last.
        let inactive_key = if error == Some(SignError::NoActiveKey) {
            keys.iter()
                .max_by_key(|key| {
                    let activated = key.timing.active.from.filter(|from| *from <= now);
                    (key.is_entry_point, activated)
                })
                .map(|key| InactiveKeyDiagnostic::new(key, now))
        } else {
            None
        };
        let for_parent = if policy.has_cds {
            &for_keys.keys[..]
        } else {
            &[]
        };
        let apex_sets = apex_sets(apex, &keys, for_parent, now);
        let period = if policy.is_shared {
            now / RENEWAL_PERIOD
        } else {
            0
        };
        let numbers = [
            for_keys.digest,
            for_data.digest,
            period.into(),
            policy.max_negative_ttl.into(),
            error.map_or(0, |error| error as u64 + 1),
        ];
        let mut octets = numbers.map(u64::to_be_bytes).concat();
        octets.extend(apex_sets.iter().flat_map(|set| set.borrowed().as_wire()));
        Self {
            apex: apex.clone(),
            policy,
            for_keys,
            for_data,
            apex_sets,
            validity,
            error,
            inactive_key,
            digest: digest(&octets),
            on_signed,
        }
    }

    /// Returns a digest of everything that makes the signed zone differ from the unsigned one.
    /// Servers with the same keys compute the same digest at the same time.
    pub fn digest(&self) -> u64 {
        self.digest
    }

    /// Returns the best key to activate, if the error is [`SignError::NoActiveKey`].
    pub fn inactive_key(&self) -> Option<&InactiveKeyDiagnostic> {
        self.inactive_key.as_ref()
    }

    /// Returns the reason why signing is impossible, or `None` if it works.
    pub fn error(&self) -> Option<SignError> {
        self.error
    }

    /// Returns whether denials are compact (RFC 9824).
    pub fn is_compact(&self) -> bool {
        self.policy.is_compact
    }

    /// Returns the tags of the keys that sign RRsets of type `rtype`.
    pub fn tags(&self, rtype: Rtype) -> Vec<u16> {
        self.keys_for(rtype)
            .keys
            .iter()
            .map(|key| key.tag())
            .collect()
    }

    /// Returns a digest of all inputs to the signatures of a type, other than the RRset itself.
    pub(super) fn identity(&self, rtype: Rtype) -> u64 {
        self.keys_for(rtype).digest
    }

    /// Returns the size of the RRSIG records for an RRset of a type.
    pub(super) fn signature_bytes(&self, rtype: Rtype) -> usize {
        // A record has 12 octets before its data, where 18 precede the signer's name. No signature is longer than its key.
        let fixed = 12 + 18 + self.apex.as_wire().len();
        self.keys_for(rtype)
            .keys
            .iter()
            .map(|key| fixed + key.dnskey.len().max(64))
            .sum()
    }

    /// Returns the signatures of an RRset from the cache, or creates and caches them.
    pub(super) fn sign(
        &self,
        set: &CanonicalRrset,
        now: u32,
    ) -> Result<Arc<RrsetSignatures>, SignError> {
        self.sign_and_cache(set, now, true)
    }

    /// Like [`Self::sign`], but fills only a small cache. A large zone would have all signatures twice.
    pub(super) fn sign_for_transfer(
        &self,
        set: &CanonicalRrset,
        now: u32,
    ) -> Result<Arc<RrsetSignatures>, SignError> {
        self.sign_and_cache(set, now, self.policy.cache.is_small())
    }

    fn sign_and_cache(
        &self,
        set: &CanonicalRrset,
        now: u32,
        is_cached: bool,
    ) -> Result<Arc<RrsetSignatures>, SignError> {
        self.check(now)?;
        if let Some(known) = self.policy.cache.get_fresh(set, now) {
            return Ok(known);
        }
        // Backdate the inception, because the clocks of validators may be slow.
        let inception = now.saturating_sub(HOUR);
        let expiry = now.saturating_add(self.validity);
        let times = [set.ttl, expiry, inception].map(u32::to_be_bytes);
        let records = set.records();
        let rdata: Box<[_]> = self
            .keys_for(set.rtype)
            .keys
            .iter()
            .map(|key| {
                // RFC 4034 §3.1
                let mut rdata = [
                    &set.rtype.0.to_be_bytes(),
                    &[key.algorithm, set.labels()],
                    times.as_flattened(),
                    &key.tag().to_be_bytes(),
                    self.apex.as_wire(),
                ]
                .concat();
                rdata.extend(key.sign(&[&rdata[..], &records].concat())?);
                Some(rdata.into_boxed_slice())
            })
            .collect::<Option<_>>()
            .ok_or(SignError::Random)?;
        (self.on_signed)(rdata.len());
        let spread = digest(set.identity()) % u64::from(MAX_RENEWAL_LEAD - MIN_RENEWAL_LEAD);
        let early = MIN_RENEWAL_LEAD + u32::try_from(spread).unwrap_or_default();
        let fresh = now.saturating_sub(HOUR / 2)..now.saturating_add(self.validity / 2 - early);
        let signatures = Arc::new(RrsetSignatures {
            rdata,
            fresh,
            expiry,
        });
        if is_cached {
            self.policy.cache.insert(set, Arc::clone(&signatures));
        }
        Ok(signatures)
    }

    /// Checks that signing is possible at `now`. The clock may have been changed since the signer
    /// was created.
    pub(super) fn check(&self, now: u32) -> Result<(), SignError> {
        if now < self.policy.earliest {
            return Err(SignError::Clock);
        }
        self.error.map_or(Ok(()), Err)
    }

    fn keys_for(&self, rtype: Rtype) -> &SigningKeySet {
        match rtype {
            // RFC 7344 §4.1
            Rtype::DNSKEY | Rtype::CDS | Rtype::CDNSKEY => &self.for_keys,
            _ => &self.for_data,
        }
    }
}

impl PartialEq for ZoneSigner {
    fn eq(&self, other: &Self) -> bool {
        self.digest == other.digest && self.inactive_key == other.inactive_key
    }
}

impl Eq for ZoneSigner {}

impl fmt::Debug for ZoneSigner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ZoneSigner").field(&self.apex).finish()
    }
}

/// Returns the keys of a directive that sign the DNSKEY RRset of a zone, which are the keys that a
/// DS record may point to.
pub fn entry_keys(apex: &Name, keys: &[Arc<ZoneKey>], now: u32) -> Vec<Arc<ZoneKey>> {
    active(&keys_for_zone(apex, keys), true, now)
}

/// Returns the keys that were generated for the zone or, if there are none, all keys, as in
/// CoreDNS. Their order does not depend on the configuration.
fn keys_for_zone(apex: &Name, keys: &[Arc<ZoneKey>]) -> Vec<Arc<ZoneKey>> {
    let is_own = |key: &ZoneKey| !key.signs_any_zone && key.owner == *apex;
    let has_own = keys.iter().any(|key| is_own(key));
    let mut sorted: Vec<Arc<ZoneKey>> = Vec::new();
    for key in keys
        .iter()
        .filter(|key| !has_own || key.signs_any_zone || is_own(key))
    {
        if let Err(at) = sorted.binary_search_by(|it| it.dnskey.cmp(&key.dnskey)) {
            sorted.insert(at, Arc::clone(key));
        }
    }
    sorted
}

/// Returns the active keys whose SEP flag equals `is_entry_point`. Every algorithm must sign every
/// RRset (RFC 4035 §2.2), so an algorithm without such a key contributes its other active keys.
fn active(keys: &[Arc<ZoneKey>], is_entry_point: bool, now: u32) -> Vec<Arc<ZoneKey>> {
    let active = || keys.iter().filter(|key| key.timing.is_active(now));
    let fits = |key: &ZoneKey| key.is_entry_point == is_entry_point;
    let is_substitute =
        |key: &ZoneKey| !active().any(|it| it.algorithm == key.algorithm && fits(it));
    active()
        .filter(|key| fits(key) || is_substitute(key))
        .cloned()
        .collect()
}

/// Builds the DNSKEY RRset, and the CDS and CDNSKEY RRsets of the keys in `for_parent`.
fn apex_sets(
    apex: &Name,
    keys: &[Arc<ZoneKey>],
    for_parent: &[Arc<ZoneKey>],
    now: u32,
) -> Vec<Rrset> {
    let published = || keys.iter().filter(|key| key.timing.is_published(now));
    let ttl = published().map(|key| key.ttl).min().unwrap_or_default();
    let mut dnskey = Vec::new();
    for key in published() {
        Rrset::write_record(&mut dnskey, Rtype::DNSKEY, ttl, &key.dnskey);
    }

    let mut cds = Vec::new();
    let mut cdnskey = Vec::new();
    for key in for_parent
        .iter()
        .filter(|key| key.timing.synced.contains(now))
    {
        Rrset::write_record(&mut cds, Rtype::CDS, ttl, &key.ds(apex));
        Rrset::write_record(&mut cdnskey, Rtype::CDNSKEY, ttl, &key.dnskey);
    }
    [dnskey, cds, cdnskey]
        .into_iter()
        .filter(|set| !set.is_empty())
        .map(|set| RrsetRef::from_wire(&set).to_rrset())
        .collect()
}

/// Computes a 64-bit digest that is stable across processes.
fn digest(octets: &[u8]) -> u64 {
    let digest = ring::digest::digest(&SHA256, octets);
    digest
        .as_ref()
        .first_chunk()
        .map_or(0, |octets| u64::from_be_bytes(*octets))
}

const HOUR: u32 = 3_600;

/// The minimum validity period of a signature, in seconds.
const MIN_VALIDITY: u32 = 14 * 24 * HOUR;

/// The maximum validity period of a signature, in seconds. Times are compared within 31 bits (RFC
/// 4034 §3.1.5).
const MAX_VALIDITY: u32 = 1 << 30;

/// The minimum lead time for renewing a signature, in seconds before the midpoint of its validity
/// period. The next zone version must reach the secondaries by that midpoint.
const MIN_RENEWAL_LEAD: u32 = RENEWAL_PERIOD + HOUR;

/// The maximum lead time for renewing a signature, in seconds before the midpoint of its validity
/// period.
const MAX_RENEWAL_LEAD: u32 = 12 * HOUR;
