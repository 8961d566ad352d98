//! The parts of answering that are specific to zones signed by this server.

use std::sync::Arc;

use portolan_proto::{Name, Rcode, Rrset, RrsetRef, Rtype, Section};

use super::{AnswerBuilder, CnameLookupStep, LookupOutcome};
use crate::dnssec::nsec;
use crate::dnssec::reply::UnsignedRrset;
use crate::dnssec::signer::ZoneSigner;
use crate::key;
use crate::key::NameSortKey;
use crate::tree::{NameSearchResult, ZoneNode};

impl AnswerBuilder<'_> {
    /// Queues an RRset of the response for signing, unless the zone is not authoritative for it.
    pub(super) fn request_signatures(
        &mut self,
        signer: &Arc<ZoneSigner>,
        section: Section,
        owner: &Name,
        node: &ZoneNode,
        set: RrsetRef<'_>,
    ) {
        if !nsec::is_signed(node, set.rtype()) {
            return;
        }
        // RFC 9824 §3.3: with compact denials a name is signed as if it existed.
        let is_expanded = node.key.is_wildcard() && !self.is_compact;
        self.unsigned.push(UnsignedRrset {
            signer: Arc::clone(signer),
            section,
            owner: owner.clone(),
            wildcard: is_expanded.then(|| node.key.to_name(self.zone.apex())),
            rtype: set.rtype(),
            ttl: set.ttl(),
            is_replaced: false,
        });
    }

    /// Answers a query for RRSIG. Signatures are not stored in the zone, so they are requested for
    /// every RRset of the name.
    pub(super) fn add_all_signatures(&mut self, name: &Name, node: &ZoneNode) {
        // RFC 3225 §3: an explicit query for RRSIG is answered even without DO.
        self.signer = self.zone.signer();
        let start = self.unsigned.len();
        for set in &node.sets {
            self.add(Section::Answer, name, node, set.borrowed());
        }
        for unsigned in self.unsigned.iter_mut().skip(start) {
            unsigned.is_replaced = true;
        }
    }

    /// Looks up a name in a zone with compact denials (RFC 9824 §3). Returns `None` if the ordinary
    /// lookup gives the right answer.
    pub(super) fn step_compact(
        &mut self,
        name: &Name,
        key: &NameSortKey,
    ) -> Option<CnameLookupStep> {
        if self.qtype == nsec::NXNAME {
            self.reply.rcode = Rcode::FORMERR;
            return Some(CnameLookupStep::Done(LookupOutcome::InvalidType));
        }
        let tree = self.zone.tree();
        let found = match tree.search(key.octets()) {
            NameSearchResult::Missing(encloser) => {
                tree.search(&key::wildcard(key.octets().get(..encloser)?))
            }
            found => found,
        };
        let is_apex = key.octets().is_empty();
        let may_show_nsec = matches!(self.qtype, Rtype::NSEC | Rtype::RRSIG | Rtype::ANY);
        let types: &[Rtype] = match found {
            NameSearchResult::Node(node) if may_show_nsec => {
                return Some(self.answer_from_node(
                    name.clone(),
                    &self.compact_node(name, node),
                    is_apex,
                ));
            }
            NameSearchResult::Node(node) => {
                return Some(self.answer_from_node(name.clone(), node, is_apex));
            }
            _ if !self.has_proofs => return None,
            NameSearchResult::EmptyNonTerminal => &[],
            NameSearchResult::Missing(_) => &[nsec::NXNAME],
        };
        let next = nsec::successor(name, self.zone.apex());
        if may_show_nsec {
            // The NSEC lists itself and its signatures, so it cannot deny them.
            let node = ZoneNode {
                key: key.clone(),
                sets: [nsec::rrset(&next, types.iter().copied(), self.nsec_ttl()?)].into(),
            };
            return Some(self.answer_from_node(name.clone(), &node, false));
        }
        self.add_compact_denial(name, nsec::rdata(&next, types.iter().copied()));
        if types.is_empty() {
            return Some(self.finish_negative(Rcode::NOERROR, false));
        }
        self.finish_negative(Rcode::NXDOMAIN, false);
        Some(CnameLookupStep::Done(LookupOutcome::CompactDenial))
    }

    /// Adds a compact NSEC that lists the types of `node` without revealing any other name.
    pub(super) fn deny_compactly_at(&mut self, name: &Name, node: &ZoneNode) {
        let next = self.compact_next(name, node);
        self.add_compact_denial(name, nsec::rdata(&next, nsec::types(node)));
    }

    /// Adds a synthesized NSEC record and queues it for signing.
    fn add_compact_denial(&mut self, owner: &Name, rdata: Vec<u8>) {
        let Some((signer, ttl)) = self.signer.zip(self.nsec_ttl()) else {
            return;
        };
        self.push(Section::Authority, owner, (Rtype::NSEC, ttl, rdata));
        self.unsigned.push(UnsignedRrset {
            signer: Arc::clone(signer),
            section: Section::Authority,
            owner: owner.clone(),
            wildcard: None,
            rtype: Rtype::NSEC,
            ttl,
            is_replaced: false,
        });
    }

    /// Returns the TTL that all NSEC records of the zone share.
    fn nsec_ttl(&self) -> Option<u32> {
        self.apex_node?.set(Rtype::NSEC).map(RrsetRef::ttl)
    }

    /// Returns the next name for the compact NSEC of `name`, whose records are in `node`.
    fn compact_next(&self, name: &Name, node: &ZoneNode) -> Name {
        // RFC 9824 §3.4: the names below a delegation do not belong to this zone.
        if nsec::is_delegation(node) {
            nsec::after_descendants(name, self.zone.apex())
        } else {
            nsec::successor(name, self.zone.apex())
        }
    }

    /// Returns a copy of `node` for `name`, with its NSEC replaced by a compact one that reveals no
    /// other name.
    fn compact_node(&self, name: &Name, node: &ZoneNode) -> ZoneNode {
        let apex = self.zone.apex();
        let next = self.compact_next(name, node);
        let replaced = |set: &Rrset| match set.rtype() {
            Rtype::NSEC => nsec::rrset(&next, nsec::types(node), set.ttl()),
            _ => set.clone(),
        };
        ZoneNode {
            key: NameSortKey::from_name(name, apex).unwrap_or_else(|| node.key.clone()),
            sets: node.sets.iter().map(replaced).collect(),
        }
    }
}
