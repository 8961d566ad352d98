//! The keys of a zone at one time, and the signatures that they make.

use std::fmt;
use std::sync::Arc;

use portolan_proto::Name;
use portolan_proto::Rrset;
use portolan_proto::RrsetRef;
use portolan_proto::Rtype;
use ring::digest::SHA256;

use super::cache::RrsetSignatures;
use super::cache::SignatureCache;
use super::canonical::CanonicalRrset;
use super::inactive::InactiveKey;
use super::key::ZoneKey;

/// Signs the RRsets of one zone. Immutable: when a time of a key comes, there is another.
pub struct Signer {
    /// The apex of the zone.
    apex: Name,
    /// How it signs.
    pub(super) policy: SigningPolicy,
    /// What signs DNSKEY, CDS and CDNSKEY.
    for_keys: SigningKeySet,
    /// What signs all else.
    for_data: SigningKeySet,
    /// The DNSKEY, CDS and CDNSKEY RRsets.
    pub(super) apex_sets: Vec<Rrset>,
    /// Seconds for which a signature holds.
    validity: u32,
    /// Why it cannot sign.
    error: Option<SignError>,
    /// The best key to bring into use, if none is active.
    inactive_key: Option<InactiveKey>,
    /// A digest of all that makes the signed zone differ from the unsigned one.
    digest: u64,
    /// Is told how many signatures were made.
    on_signed: Box<dyn Fn(usize) + Send + Sync>,
}

/// How zones are signed.
#[derive(Clone, Debug)]
pub struct SigningPolicy {
    /// Whether denials are compact (RFC 9824).
    pub is_compact: bool,
    /// Whether the zones have CDS and CDNSKEY records (RFC 7344).
    pub has_cds: bool,
    /// Whether other servers go by the serials: then each [`RENEWAL_PERIOD`] has a version.
    pub is_shared: bool,
    /// Most seconds for which a denial is believed.
    pub max_negative_ttl: u32,
    /// A clock that says an earlier time is wrong.
    pub earliest: u32,
    /// Where signatures are kept.
    pub cache: Arc<SignatureCache>,
}

/// Why there are no signatures.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SignError {
    /// The times of all keys lie ahead, or behind.
    #[error("no key is active")]
    NoActiveKey,
    /// Signatures would have expired by the right time.
    #[error("the system clock is earlier than the build time of this program")]
    Clock,
    /// The cryptography has failed.
    #[error("the system's random number generator failed")]
    Random,
}

/// Keys that sign the same RRsets.
struct SigningKeySet {
    /// The keys.
    keys: Vec<Arc<ZoneKey>>,
    /// A digest of them, of the apex and of the validity.
    digest: u64,
}

/// How often the signatures of a zone that is transferred are looked through, in seconds.
pub const RENEWAL_PERIOD: u32 = 4 * HOUR;

// === impl Signer ===

impl Signer {
    /// What signs a zone now. `expire` is that of its SOA, and `keys` are those of its directive.
    pub fn new(
        apex: &Name,
        expire: u32,
        keys: &[Arc<ZoneKey>],
        policy: SigningPolicy,
        on_signed: Box<dyn Fn(usize) + Send + Sync>,
        now: u32,
    ) -> Self {
        let keys = keys_for_zone(apex, keys);
        // A secondary answers for `expire` seconds with signatures that were half over.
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
        let inactive_key = keys
            .iter()
            .filter(|_| error == Some(SignError::NoActiveKey))
            .max_by_key(|key| {
                let activated = key.timing.active.from.filter(|from| *from <= now);
                (key.is_entry_point, activated)
            })
            .map(|key| InactiveKey::new(key, now));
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

    /// A digest of all that makes the signed zone differ from the unsigned one. Servers with the
    /// same keys have the same at the same time.
    pub fn digest(&self) -> u64 {
        self.digest
    }

    /// Returns the best key to bring into use, if the error is [`SignError::NoActiveKey`].
    pub fn inactive_key(&self) -> Option<&InactiveKey> {
        self.inactive_key.as_ref()
    }

    /// Why it cannot sign.
    pub fn error(&self) -> Option<SignError> {
        self.error
    }

    /// Whether denials are compact.
    pub fn is_compact(&self) -> bool {
        self.policy.is_compact
    }

    /// The tags of the keys that sign a type.
    pub fn tags(&self, rtype: Rtype) -> Vec<u16> {
        self.keys_for(rtype)
            .keys
            .iter()
            .map(|key| key.tag())
            .collect()
    }

    /// A digest of what goes into the signatures of a type beside the RRset.
    pub(super) fn identity(&self, rtype: Rtype) -> u64 {
        self.keys_for(rtype).digest
    }

    /// The signatures of an RRset: those that are kept, or new ones.
    pub(super) fn sign(
        &self,
        set: &CanonicalRrset,
        now: u32,
    ) -> Result<Arc<RrsetSignatures>, SignError> {
        self.check(now)?;
        if let Some(known) = self.policy.cache.get_fresh(set, now) {
            return Ok(known);
        }
        // The clocks of validators may be behind.
        let (inception, expiry) = (now.saturating_sub(HOUR), now.saturating_add(self.validity));
        let times = [set.ttl, expiry, inception].map(u32::to_be_bytes);
        let records = set.records();
        let rdata = self.keys_for(set.rtype).keys.iter().map(|key| {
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
        });
        let rdata: Box<[_]> = rdata.collect::<Option<_>>().ok_or(SignError::Random)?;
        (self.on_signed)(rdata.len());
        let spread = digest(set.identity()) % u64::from(MAX_RENEWAL_LEAD - MIN_RENEWAL_LEAD);
        let early = MIN_RENEWAL_LEAD + u32::try_from(spread).unwrap_or_default();
        let fresh = now.saturating_sub(HOUR / 2)..now.saturating_add(self.validity / 2 - early);
        let signatures = Arc::new(RrsetSignatures {
            rdata,
            fresh,
            expiry,
        });
        self.policy.cache.insert(set, Arc::clone(&signatures));
        Ok(signatures)
    }

    /// Whether it can sign. The clock may have been set since it was made.
    pub(super) fn check(&self, now: u32) -> Result<(), SignError> {
        if now < self.policy.earliest {
            return Err(SignError::Clock);
        }
        self.error.map_or(Ok(()), Err)
    }

    /// What signs a type.
    fn keys_for(&self, rtype: Rtype) -> &SigningKeySet {
        match rtype {
            // RFC 7344 §4.1
            Rtype::DNSKEY | Rtype::CDS | Rtype::CDNSKEY => &self.for_keys,
            _ => &self.for_data,
        }
    }
}

impl PartialEq for Signer {
    fn eq(&self, other: &Self) -> bool {
        self.digest == other.digest && self.inactive_key == other.inactive_key
    }
}

impl Eq for Signer {}

impl fmt::Debug for Signer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Signer").field(&self.apex).finish()
    }
}

/// Which keys of a directive sign the DNSKEY RRset of a zone: those that a DS may point to.
pub fn entry_keys(apex: &Name, keys: &[Arc<ZoneKey>], now: u32) -> Vec<Arc<ZoneKey>> {
    active(&keys_for_zone(apex, keys), true, now)
}

/// The keys that were made for a zone; without any, all of them, as in CoreDNS. Their order
/// does not depend on the configuration.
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

/// The active keys with the SEP flag, or those without. Each algorithm has to sign each RRset
/// (RFC 4035 §2.2): where one has no such key, its others stand in.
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

/// The DNSKEY RRset, and CDS and CDNSKEY of the keys that are `for_parent`.
fn apex_sets(
    apex: &Name,
    keys: &[Arc<ZoneKey>],
    for_parent: &[Arc<ZoneKey>],
    now: u32,
) -> Vec<Rrset> {
    let published = || keys.iter().filter(|key| key.timing.is_published(now));
    let ttl = published().map(|key| key.ttl).min().unwrap_or_default();
    let (mut dnskey, mut cds, mut cdnskey) = (Vec::new(), Vec::new(), Vec::new());
    for key in published() {
        Rrset::write_record(&mut dnskey, Rtype::DNSKEY, ttl, &key.dnskey);
    }
    for key in for_parent
        .iter()
        .filter(|key| key.timing.synced.contains(now))
    {
        Rrset::write_record(&mut cds, Rtype::CDS, ttl, &key.ds(apex));
        Rrset::write_record(&mut cdnskey, Rtype::CDNSKEY, ttl, &key.dnskey);
    }
    let sets = [dnskey, cds, cdnskey]
        .into_iter()
        .filter(|set| !set.is_empty());
    sets.map(|set| RrsetRef::from_wire(&set).to_rrset())
        .collect()
}

/// A digest that is the same in every process.
fn digest(octets: &[u8]) -> u64 {
    let digest = ring::digest::digest(&SHA256, octets);
    digest
        .as_ref()
        .first_chunk()
        .map_or(0, |octets| u64::from_be_bytes(*octets))
}

/// Seconds of an hour.
const HOUR: u32 = 3_600;

/// A signature holds for so long at least.
const MIN_VALIDITY: u32 = 14 * 24 * HOUR;

/// A signature holds for so long at most: times are compared within 31 bits (RFC 4034 §3.1.5).
const MAX_VALIDITY: u32 = 1 << 30;

/// A signature is replaced at least so long before half of its time is over: the next version
/// has to reach the secondaries by then.
const MIN_RENEWAL_LEAD: u32 = RENEWAL_PERIOD + HOUR;

/// A signature is replaced at most so long before half of its time is over.
const MAX_RENEWAL_LEAD: u32 = 12 * HOUR;
