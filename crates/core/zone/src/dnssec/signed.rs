//! Fully signed versions of zones, for transfer to secondaries.

use std::ops::ControlFlow;
use std::sync::Arc;

use portolan_proto::{Rrset, RrsetRef, Rtype};

use super::canonical::CanonicalRrset;
use super::chain::replace_rrset;
use super::nsec;
use super::signer::ZoneSigner;
use crate::Zone;
use crate::key::NameSortKey;
use crate::tree::ZoneNode;

/// A version of a zone with all of its signatures.
#[derive(Clone, Debug)]
pub struct SignedZone {
    /// The zone with keys and NSEC chain, but without signatures.
    chained: Arc<Zone>,
    /// The zone with signatures.
    zone: Arc<Zone>,
    /// A lower bound on the expiration times of all signatures, in Unix seconds.
    expiry: u32,
}

impl SignedZone {
    /// Signs all RRsets of `chained`. If the signer is unchanged, unchanged names keep their
    /// signatures from `before`. Returns `None` if the zone has no signer, signing fails, or
    /// `is_wanted` returns `false`.
    pub fn new(
        chained: &Arc<Zone>,
        before: Option<&Self>,
        is_wanted: &dyn Fn() -> bool,
        now: u32,
    ) -> Option<Self> {
        let signer = chained.signer()?;
        let before = before.filter(|before| before.chained.signer() == Some(signer));
        let names = changed_names(chained, before);
        if let Some(before) = before
            && names.is_empty()
        {
            return Some(Self {
                chained: Arc::clone(chained),
                ..before.clone()
            });
        }
        let mut expiry = before.map_or(u32::MAX, |before| before.expiry);
        let mut changes = Vec::with_capacity(names.len());
        for (key, node) in names {
            let node = match node {
                _ if !is_wanted() => return None,
                Some(node) => Some(sign_node(chained, node, &mut expiry, now)?),
                None => None,
            };
            changes.push((key.clone(), node));
        }
        let zone = before
            .map_or(chained, |before| &before.zone)
            .with_changes(&changes);
        Some(Self {
            chained: Arc::clone(chained),
            zone: Arc::new(zone.with_signer(None)),
            expiry,
        })
    }

    /// Estimates the memory that signing `chained` takes beside the previous version `before`.
    pub fn added_memory(chained: &Zone, before: Option<&Self>) -> usize {
        let Some(signer) = chained.signer() else {
            return 0;
        };
        let before = before.filter(|before| before.chained.signer() == Some(signer));
        changed_names(chained, before)
            .into_iter()
            .filter_map(|(_, node)| node)
            .map(|node| signed_memory(node, signer))
            .sum()
    }

    /// Returns the zone with its signatures.
    pub fn zone(&self) -> &Arc<Zone> {
        &self.zone
    }

    /// Returns a lower bound on the expiration times of all signatures, in Unix seconds.
    pub fn expiry(&self) -> u32 {
        self.expiry
    }
}

/// Returns the names that differ from those of `before`, with their nodes unless they were removed.
fn changed_names<'z>(
    chained: &'z Zone,
    before: Option<&'z SignedZone>,
) -> Vec<(&'z NameSortKey, Option<&'z ZoneNode>)> {
    let Some(before) = before else {
        return chained
            .tree()
            .nodes()
            .map(|node| (&node.key, Some(&**node)))
            .collect();
    };
    let mut names = Vec::new();
    let _: ControlFlow<()> = before.chained.tree().compare(chained.tree(), |was, is| {
        names.extend(was.or(is).map(|node| (&node.key, is)));
        ControlFlow::Continue(())
    });
    names
}

/// Estimates the most memory that a name takes while it is copied with its signatures.
fn signed_memory(node: &ZoneNode, signer: &ZoneSigner) -> usize {
    let signatures: usize = node
        .sets
        .iter()
        .map(|set| signer.signature_bytes(set.rtype()))
        .sum();
    node.copy_memory() + size_of::<Rrset>() + signatures
}

/// Returns a copy of `node` with its signatures, and lowers `expiry` to their earliest expiration.
fn sign_node(zone: &Zone, node: &ZoneNode, expiry: &mut u32, now: u32) -> Option<Arc<ZoneNode>> {
    let signer = zone.signer()?;
    let owner = node.key.to_name(zone.apex());
    let mut canonical = CanonicalRrset::new();
    let mut octets = Vec::new();
    for set in node
        .sets
        .iter()
        .filter(|set| nsec::is_signed(node, set.rtype()))
    {
        let rtype = set.rtype();
        let ttl = set.ttl();
        let mut rdata = set.borrowed().rdata();
        canonical.fill(signer.identity(rtype), &owner, rtype, ttl, &mut rdata);
        let signatures = signer.sign_for_transfer(&canonical, now).ok()?;
        *expiry = signatures.expiry.min(*expiry);
        for rdata in &signatures.rdata {
            Rrset::write_record(&mut octets, Rtype::RRSIG, ttl, rdata);
        }
    }
    let mut node = node.clone();
    if !octets.is_empty() {
        replace_rrset(&mut node, RrsetRef::from_wire(&octets).to_rrset());
    }
    Some(Arc::new(node))
}
