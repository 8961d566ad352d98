//! Signatures for the RRsets of a response.

use std::cell::RefCell;
use std::sync::Arc;

use portolan_proto::Class;
use portolan_proto::DecodedReply;
use portolan_proto::Name;
use portolan_proto::ReplyRecord;
use portolan_proto::Rtype;
use portolan_proto::Section;

use super::canonical::CanonicalRrset;
use super::signer::SignError;
use super::signer::Signer;

/// An RRset of a response that is to be signed. Until then records of it may be left out, put
/// in another order, or get a lower TTL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnsignedRrset {
    /// What signs it.
    pub(crate) signer: Arc<Signer>,
    /// Where it stands.
    pub(crate) section: Section,
    /// Its owner in the response.
    pub owner: Name,
    /// The wildcard that it comes from (RFC 4035 §5.3.2).
    pub(crate) wildcard: Option<Name>,
    /// Its type.
    pub rtype: Rtype,
    /// The TTL that is signed: that in the zone, or any higher one (RFC 4035 §5.3.3).
    pub ttl: u32,
    /// Whether the signatures take its place, because only they are asked for.
    pub(crate) is_replaced: bool,
}

/// An RRset whose signatures have to be made.
#[derive(Debug)]
pub struct MissingSignatures {
    /// What signs it.
    signer: Arc<Signer>,
    /// The RRset.
    set: CanonicalRrset,
}

// === impl Missing ===

impl MissingSignatures {
    /// Makes the signatures and keeps them, unless that was done meanwhile. This takes up to a
    /// few milliseconds.
    ///
    /// # Errors
    ///
    /// Why they cannot be made.
    pub fn sign(&self, now: u32) -> Result<(), SignError> {
        self.signer.sign(&self.set, now).map(drop)
    }
}

/// Puts the signatures that are kept behind their RRsets, and makes none. Gives what is missing:
/// the response is fit to be sent only if that is nothing.
///
/// # Errors
///
/// A zone cannot be signed now.
pub fn add_signatures(
    reply: &mut DecodedReply,
    unsigned: Vec<UnsignedRrset>,
    now: u32,
) -> Result<Vec<MissingSignatures>, SignError> {
    thread_local! {
        /// Room for one RRset, which no response has to allocate.
        static SET: RefCell<CanonicalRrset> = const { RefCell::new(CanonicalRrset::new()) };
    }
    SET.with_borrow_mut(|set| add_signatures_with(&mut reply.records, unsigned, set, now))
}

/// Does [`add_signatures`], with `set` as room for each RRset in turn.
fn add_signatures_with(
    records: &mut Vec<ReplyRecord>,
    unsigned: Vec<UnsignedRrset>,
    set: &mut CanonicalRrset,
    now: u32,
) -> Result<Vec<MissingSignatures>, SignError> {
    records.reserve(unsigned.len());
    let (mut missing, mut end) = (Vec::new(), 0);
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
