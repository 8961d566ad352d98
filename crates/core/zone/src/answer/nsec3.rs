//! Denial proofs for zones that were signed elsewhere with NSEC3 (RFC 5155 §7.2).
//!
//! The closest encloser is found in the tree of names, so the number of labels in a query does not
//! change how many names are hashed. A denial hashes three at most, or twelve if the closest
//! encloser or the wildcard is not in the chain. An answer from a wildcard hashes one.

use std::iter;

use portolan_proto::{Name, Rcode, Rtype, Section};
use smallvec::SmallVec;

use super::{AnswerBuilder, CnameLookupStep, LookupOutcome};
use crate::key::{
    NameSortKey, {self},
};
use crate::nsec3::{Nsec3Chain, Nsec3Proof};
use crate::tree::NameSearchResult;

/// A name and its ancestors in wire form, indexed by their number of labels below the apex.
type AncestorNames<'n> = SmallVec<&'n [u8], 8>;

impl AnswerBuilder<'_> {
    /// Looks up a name that is not below a zone cut, and adds the NSEC3 records for the result.
    pub(super) fn step_with_nsec3(
        &mut self,
        chain: &Nsec3Chain,
        name: Name,
        key: &NameSortKey,
    ) -> CnameLookupStep {
        let octets = key.octets();
        match chain.names().search(octets) {
            NameSearchResult::Node(node) => self.answer_from_node(name, node, octets.is_empty()),
            NameSearchResult::EmptyNonTerminal => {
                self.prove_types(chain, &name);
                self.finish_negative(Rcode::NOERROR, true)
            }
            NameSearchResult::Missing(length) => {
                let depth = key.path().take_while(|it| it.len() <= length).count();
                let wildcard = key::wildcard(octets.get(..length).unwrap_or_default());
                self.answer_missing_name(chain, &name, depth, chain.names().search(&wildcard))
            }
        }
    }

    /// Proves which types an existing name has (RFC 5155 §7.2.3, §7.2.4, §7.2.7).
    pub(super) fn prove_types(&mut self, chain: &Nsec3Chain, name: &Name) {
        let ancestry = ancestry(name, self.zone.apex());
        self.prove_encloser(chain, &ancestry, ancestry.len().saturating_sub(1));
    }

    /// Answers for a name that does not exist. Its closest encloser is `depth` labels below the
    /// apex, and `wildcard` is the source of synthesis.
    fn answer_missing_name(
        &mut self,
        chain: &Nsec3Chain,
        name: &Name,
        depth: usize,
        wildcard: NameSearchResult<'_>,
    ) -> CnameLookupStep {
        let ancestry = ancestry(name, self.zone.apex());
        let find = |depth: usize| chain.find(ancestry.get(depth)?);
        let find_wildcard = |depth: usize| chain.find(&[b"\x01*", *ancestry.get(depth)?].concat());
        let step = match wildcard {
            // RFC 5155 §7.2.2.
            NameSearchResult::Missing(_) => {
                let depth = self.prove_encloser(chain, &ancestry, depth);
                self.add_nsec3(find_wildcard(depth));
                return self.finish_negative(Rcode::NXDOMAIN, true);
            }
            NameSearchResult::EmptyNonTerminal => {
                self.add_nsec3(find_wildcard(depth));
                self.finish_negative(Rcode::NOERROR, true)
            }
            NameSearchResult::Node(node) => self.answer_from_node(name.clone(), node, false),
        };
        // RFC 5155 §7.2.6: the signature of an answer shows the closest encloser.
        self.add_nsec3(find(depth + 1));
        // RFC 5155 §7.2.5: a denial has no such signature.
        if matches!(step, CnameLookupStep::Done(LookupOutcome::Denied { .. })) {
            self.add_nsec3(find(depth));
        }
        step
    }

    /// Adds the closest provable encloser proof (RFC 5155 §7.2.1) for the last name of `ancestry`,
    /// or the record that matches that name. `depth` is that of the closest name that exists.
    /// Returns the depth of the name that was matched.
    fn prove_encloser(
        &mut self,
        chain: &Nsec3Chain,
        ancestry: &[&[u8]],
        mut depth: usize,
    ) -> usize {
        let find = |depth: usize| chain.find(ancestry.get(depth)?);
        let mut encloser = find(depth);
        if encloser.is_some_and(|it| !it.is_match) {
            // Opt-out leaves out unsigned delegations and the empty non-terminals above them. All
            // ancestors of a name in the chain are in it too (RFC 5155 §7.1), so bisection works.
            let mut unmatched = depth;
            depth = 0;
            encloser = None;
            while unmatched - depth > 1 {
                let middle = depth.midpoint(unmatched);
                match find(middle) {
                    Some(proof) if proof.is_match => {
                        depth = middle;
                        encloser = Some(proof);
                    }
                    _ => unmatched = middle,
                }
            }
        }
        self.add_nsec3(encloser.or_else(|| find(0)));
        self.add_nsec3(find(depth + 1));
        depth
    }

    fn add_nsec3(&mut self, proof: Option<Nsec3Proof<'_>>) {
        if let Some(Nsec3Proof { node, .. }) = proof
            && let Some(set) = node.set(Rtype::NSEC3)
        {
            let owner = node.key.to_name(self.zone.apex());
            self.add(Section::Authority, &owner, node, set);
        }
    }
}

fn ancestry<'n>(name: &'n Name, apex: &Name) -> AncestorNames<'n> {
    let parent = |wire: &&'n [u8]| wire.get(1 + usize::from(*wire.first()?)..);
    let mut ancestry: AncestorNames<'n> = iter::successors(Some(name.as_wire()), parent)
        .take_while(|wire| wire.len() >= apex.as_wire().len())
        .collect();
    ancestry.reverse();
    ancestry
}
