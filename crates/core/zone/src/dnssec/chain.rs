//! Adds DNSKEY records and the NSEC chain to a zone, and updates them incrementally.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;

use portolan_proto::{Name, Rrset, RrsetRef, Rtype};

use super::nsec;
use super::signer::ZoneSigner;
use crate::key::NameSortKey;
use crate::tree::{NameTree, ZoneNode, ZoneNodeChange};
use crate::zone::is_cut;
use crate::{RecordTree, Zone, fields};

/// A zone with its DNSSEC keys and NSEC chain added, but without signatures.
#[derive(Clone, Debug)]
pub struct NsecChainedZone {
    /// The input zone, without DNSSEC records.
    plain: Zone,
    /// The zone with keys and NSEC records.
    zone: Zone,
    /// The TTL of the NSEC records.
    ttl: u32,
}

impl NsecChainedZone {
    /// Adds the keys and the NSEC chain to `plain`, reusing the unchanged nodes of the previous
    /// version `before`.
    pub fn new(plain: &Zone, signer: &Arc<ZoneSigner>, before: Option<&Self>) -> Self {
        // RFC 9077 §3.1
        let soa_ttl = plain
            .rrset(plain.apex(), Rtype::SOA)
            .map_or(0, RrsetRef::ttl);
        let ttl = soa_ttl
            .min(plain.soa().minimum)
            .min(signer.policy.max_negative_ttl);
        let link = |key: NameSortKey| {
            let node = plain.tree().node(key.octets());
            (
                key,
                node.and_then(|node| link_node(plain, node, signer, ttl)),
            )
        };
        let before = before.filter(|before| before.ttl == ttl);
        let touched = before.and_then(|before| before.changed_keys(plain, signer));
        let (start, changes): (_, Vec<ZoneNodeChange>) = match before.zip(touched) {
            Some((before, keys)) => (&before.zone, keys.into_iter().map(link).collect()),
            None => (
                plain,
                plain
                    .tree()
                    .nodes()
                    .map(|node| link(node.key.clone()))
                    .collect(),
            ),
        };
        let zone = start
            .with_changes(&changes)
            .with_signer(Some(Arc::clone(signer)));
        Self {
            plain: plain.clone(),
            zone,
            ttl,
        }
    }

    /// Estimates the memory that the chain of `base` and of the records in `feeds` takes, beside that of
    /// the previous version `before`.
    pub fn added_memory<'a>(
        base: &'a Zone,
        feeds: impl Iterator<Item = &'a RecordTree>,
        before: Option<&Self>,
    ) -> usize {
        let is_unchanged = |node: &ZoneNode| {
            before.is_some_and(|before| before.plain.tree().node(node.key.octets()) == Some(node))
        };
        feeds
            .map(RecordTree::names)
            .chain([base.tree()])
            .flat_map(NameTree::nodes)
            .filter(|node| !is_unchanged(node))
            .map(|node| linked_memory(node, base.apex()))
            .sum()
    }

    /// Returns the zone with keys and NSEC records, from which queries are answered.
    pub fn zone(&self) -> &Zone {
        &self.zone
    }

    /// Returns the names whose records or NSEC successors have changed. Returns `None` if a zone
    /// cut was added or removed, which affects all names below it.
    fn changed_keys(
        &self,
        plain: &Zone,
        signer: &Arc<ZoneSigner>,
    ) -> Option<BTreeSet<NameSortKey>> {
        let mut keys = BTreeSet::new();
        if self.zone.signer() != Some(signer) {
            keys.insert(plain.tree().node(&[])?.key.clone());
        }
        let flow = self.plain.tree().compare(plain.tree(), |was, is| {
            if was.is_some_and(is_cut) != is.is_some_and(is_cut) {
                return ControlFlow::Break(());
            }
            let Some(ZoneNode { key, .. }) = was.or(is) else {
                return ControlFlow::Break(());
            };
            if was.is_some() != is.is_some()
                && let Some(last) = plain.tree().before(key.octets()).next()
            {
                keys.insert(cut_above(plain, &last.key).unwrap_or(last).key.clone());
            }
            keys.insert(key.clone());
            ControlFlow::Continue(())
        });
        flow.is_continue().then_some(keys)
    }
}

/// Estimates the most memory that a name takes while it is copied with its NSEC record.
fn linked_memory(node: &ZoneNode, apex: &Name) -> usize {
    node.copy_memory() + NSEC_BYTES + node.key.octets().len() + apex.as_wire().len()
}

/// Returns a copy of `node` with its NSEC record and, at the apex, the keys. Returns `None` if no
/// records remain.
fn link_node(zone: &Zone, node: &ZoneNode, signer: &ZoneSigner, ttl: u32) -> Option<Arc<ZoneNode>> {
    let mut node = node.clone();
    // Records left by another signer would contradict the chain.
    node.sets
        .retain(|set| !matches!(set.rtype(), Rtype::RRSIG | Rtype::NSEC | Rtype::NSEC3));
    for set in &mut node.sets {
        if matches!(set.rtype(), Rtype::SVCB | Rtype::HTTPS | LP) {
            *set = with_lowercase_names(set.borrowed());
        }
    }
    if node.key.octets().is_empty() {
        add_keys(&mut node, signer);
        if let Some(soa) = node
            .set(Rtype::SOA)
            .and_then(|soa| cap_soa_minimum(soa, signer.policy.max_negative_ttl))
        {
            replace_rrset(&mut node, soa);
        }
    }
    if cut_above(zone, &node.key).is_none() {
        let set = nsec::rrset(&next_name(zone, &node), nsec::types(&node), ttl);
        replace_rrset(&mut node, set);
    }
    (!node.sets.is_empty()).then(|| Arc::new(node))
}

/// Adds the keys to the apex. Keys from the zone file are kept, because they may belong to another
/// signer (RFC 8901).
fn add_keys(apex: &mut ZoneNode, signer: &ZoneSigner) {
    for set in signer.apex_sets.iter().map(Rrset::borrowed) {
        let mut octets = set.as_wire().to_vec();
        let written = apex.set(set.rtype()).into_iter().flat_map(RrsetRef::rdata);
        for rdata in written.filter(|rdata| set.rdata().all(|own| own != *rdata)) {
            Rrset::write_record(&mut octets, set.rtype(), set.ttl(), rdata);
        }
        replace_rrset(apex, RrsetRef::from_wire(&octets).to_rrset());
    }
}

/// Returns the RRset with the names in its RDATA in lowercase. The signatures of newer types cover
/// the case, which NSD does not preserve as a secondary.
fn with_lowercase_names(set: RrsetRef<'_>) -> Rrset {
    let rtype = set.rtype();
    let mut octets = Vec::new();
    for rdata in set.rdata() {
        Rrset::write_record(
            &mut octets,
            rtype,
            set.ttl(),
            &fields::canonical(rtype, rdata),
        );
    }
    RrsetRef::from_wire(&octets).to_rrset()
}

/// Returns the SOA with its MINIMUM field capped at `max_ttl`.
fn cap_soa_minimum(soa: RrsetRef<'_>, max_ttl: u32) -> Option<Rrset> {
    let (rest, minimum) = soa.as_wire().split_last_chunk()?;
    let minimum = u32::from_be_bytes(*minimum).min(max_ttl);
    Some(RrsetRef::from_wire(&[rest, &minimum.to_be_bytes()].concat()).to_rrset())
}

/// Inserts an RRset into `node`, replacing any RRset of the same type.
pub(super) fn replace_rrset(node: &mut ZoneNode, set: Rrset) {
    node.sets.retain(|it| it.rtype() != set.rtype());
    let at = node.sets.partition_point(|it| it.rtype() < set.rtype());
    node.sets.reserve_exact(1);
    node.sets.insert(at, set);
}

/// Returns the highest delegation or DNAME above a name. Such a name is not part of the NSEC chain.
pub(crate) fn cut_above<'z>(zone: &'z Zone, key: &NameSortKey) -> Option<&'z ZoneNode> {
    std::iter::once(&[][..])
        .chain(key.path())
        .take_while(|above| zone.has_cuts() && above.len() < key.octets().len())
        .filter_map(|above| zone.tree().node(above))
        .find(|node| is_cut(node))
}

/// Returns the name that follows `node` in the NSEC chain.
fn next_name(zone: &Zone, node: &ZoneNode) -> Name {
    let from = match (node.key.octets(), is_cut(node)) {
        (key, false) => [key, &[0]].concat(),
        // The keys of all names below begin with this one, which ends with a zero.
        ([labels @ .., _], true) => [labels, &[1]].concat(),
        ([], true) => return zone.apex().clone(),
    };
    match zone.tree().leaf_from(&from).first() {
        Some(next) => next.node.key.to_name(zone.apex()),
        None => zone.apex().clone(),
    }
}

/// The memory of an NSEC record without the next name.
const NSEC_BYTES: usize = size_of::<Rrset>() + 12;

/// The LP type (RFC 6742), whose RDATA contains a name.
const LP: Rtype = Rtype(107);
