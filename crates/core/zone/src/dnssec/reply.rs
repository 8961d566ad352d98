//! Adds signatures to the RRsets of a response.

use std::cell::RefCell;
use std::sync::Arc;

use portolan_proto::{Class, DecodedReply, Name, ReplyRecord, Rtype, Section};

use super::canonical::CanonicalRrset;
use super::signer::{SignError, ZoneSigner};

/// An RRset of a response that still needs signatures. Until it is signed, its records may be
/// removed, reordered or given a lower TTL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnsignedRrset {
    pub(crate) signer: Arc<ZoneSigner>,
    pub(crate) section: Section,
    /// The owner name as it appears in the response.
    pub owner: Name,
    /// The wildcard that the RRset was expanded from, if any (RFC 4035 §5.3.2).
    pub(crate) wildcard: Option<Name>,
    /// The type of the RRset.
    pub rtype: Rtype,
    /// The original TTL to sign: the TTL in the zone, or any higher value (RFC 4035 §5.3.3).
    pub ttl: u32,
    /// Whether the signatures replace the RRset in the response, because the query is for RRSIG.
    pub(crate) is_replaced: bool,
}

/// An RRset whose signatures are not cached and have to be created.
#[derive(Debug)]
pub struct MissingSignatures {
    signer: Arc<ZoneSigner>,
    set: CanonicalRrset,
}

impl MissingSignatures {
    /// Creates and caches the signatures, unless they have been cached in the meantime. This takes
    /// up to a few milliseconds.
    ///
    /// # Errors
    ///
    /// Fails if no key is active, the clock is wrong or the random number generator fails.
    pub fn sign(&self, now: u32) -> Result<(), SignError> {
        self.signer.sign(&self.set, now).map(drop)
    }
}

/// Inserts cached signatures after their RRsets, without creating any. Returns the RRsets whose
/// signatures are missing; the response may only be sent if there are none.
///
/// # Errors
///
/// Fails if the zone of an RRset cannot be signed at `now`.
pub fn add_signatures(
    reply: &mut DecodedReply,
    unsigned: Vec<UnsignedRrset>,
    now: u32,
) -> Result<Vec<MissingSignatures>, SignError> {
    thread_local! {
        /// A reusable buffer for one RRset, which avoids an allocation per response.
        static SET: RefCell<CanonicalRrset> = const { RefCell::new(CanonicalRrset::new()) };
    }
    SET.with_borrow_mut(|set| add_signatures_with(&mut reply.records, unsigned, set, now))
}

/// Implements [`add_signatures`], using `set` as a scratch buffer.
fn add_signatures_with(
    records: &mut Vec<ReplyRecord>,
    unsigned: Vec<UnsignedRrset>,
    set: &mut CanonicalRrset,
    now: u32,
) -> Result<Vec<MissingSignatures>, SignError> {
    records.reserve(unsigned.len());
    let mut missing = Vec::new();
    let mut end = 0;
    for UnsignedRrset {
        signer,
        section,
        owner,
        wildcard,
        rtype,
        ttl,
        is_replaced,
    } in unsigned
    {
        signer.check(now)?;
        let is_in_rrset =
            |it: &ReplyRecord| it.rtype == rtype && it.section == section && it.owner == owner;
        let mut rest = records.iter().enumerate().skip(end);
        let Some((start, first)) = rest.find(|(_, record)| is_in_rrset(record)) else {
            continue;
        };
        let sent_ttl = first.ttl;
        end = start + 1 + rest.take_while(|(_, record)| is_in_rrset(record)).count();
        let mut rdata = records.iter().take(end).skip(start).map(|it| &it.rdata[..]);
        let signed_owner = wildcard.as_ref().unwrap_or(&owner);
        set.fill(signer.identity(rtype), signed_owner, rtype, ttl, &mut rdata);
        let Some(signatures) = signer.policy.cache.get_fresh(set, now) else {
            missing.push(MissingSignatures {
                signer,
                set: set.clone(),
            });
            continue;
        };
        if is_replaced {
            records.drain(start..end);
            end = start;
        }
        for rdata in &signatures.rdata {
            let signature = ReplyRecord {
                section,
                owner: owner.clone(),
                rtype: Rtype::RRSIG,
                class: Class::IN,
                ttl: sent_ttl,
                rdata: rdata.to_vec(),
            };
            records.insert(end, signature);
            end += 1;
        }
    }
    Ok(missing)
}
