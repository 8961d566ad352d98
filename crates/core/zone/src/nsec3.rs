//! The NSEC3 chain of a zone that was signed elsewhere (RFC 5155).
//!
//! The tree of a zone stores NSEC3 records like any others, so transfers, journals and stored
//! secondary zones need no special handling. Answering queries needs a separate index of them.

use std::sync::Arc;

use data_encoding::BASE32HEX_NOPAD;
use portolan_proto::{Name, Rrset, Rtype};
use ring::digest::{Context, SHA1_FOR_LEGACY_USE_ONLY};

use crate::tree::{NameSearchResult, NameTree, ZoneNode, ZoneNodeChange};

/// The maximum number of additional NSEC3 hash iterations.
///
/// Validators do not verify proofs with more, and treat them as insecure (RFC 9276 §3.2).
pub const MAX_NSEC3_ITERATIONS: u16 = 150;

/// SHA-1, the only hash algorithm (RFC 5155 §11).
const SHA1: u8 = 1;

/// The length of a SHA-1 hash in base 32.
const LABEL_LENGTH: usize = 32;

/// The reason why resolvers cannot validate the denials of a zone that is signed with NSEC3.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Nsec3Error {
    /// No NSEC3PARAM record names a usable chain that includes the apex.
    NoChain,
    /// The chain uses this many iterations, which exceeds [`MAX_NSEC3_ITERATIONS`].
    TooManyIterations(u16),
}

/// The names of a zone, divided into the NSEC3 chain that NSEC3PARAM selects and the ordinary
/// names.
#[derive(Clone, Debug)]
pub(crate) struct Nsec3Chain {
    parameters: Nsec3Parameters,
    hashes: NameTree,
    /// The names that exist for queries, which excludes those that only own an NSEC3 record of any
    /// chain (RFC 5155 §7.2.8).
    names: NameTree,
}

/// The NSEC3 record that matches or covers the hash of a name.
#[derive(Clone, Copy)]
pub(crate) struct Nsec3Proof<'z> {
    pub(crate) node: &'z ZoneNode,
    /// Whether the record matches the name. Otherwise it covers it.
    pub(crate) is_match: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Nsec3Parameters {
    iterations: u16,
    salt: Box<[u8]>,
}

impl Nsec3Chain {
    /// Indexes the names of a zone, or returns `None` if its apex has no usable NSEC3PARAM record.
    pub(crate) fn new(tree: &NameTree) -> Option<Self> {
        let parameters = Nsec3Parameters::from_zone(tree)?;
        let select = |keep: &dyn Fn(&ZoneNode) -> bool| {
            let nodes = tree.nodes().filter(|node| keep(node));
            NameTree::from_sorted(&nodes.cloned().collect::<Vec<Arc<ZoneNode>>>())
        };
        Some(Self {
            hashes: select(&|node| parameters.has_in_chain(node)),
            names: select(&is_ordinary),
            parameters,
        })
    }

    /// Returns the NSEC3 index for `tree`, which results from applying `changes` to the indexed
    /// zone.
    pub(crate) fn updated(&self, tree: &NameTree, changes: &[ZoneNodeChange]) -> Option<Self> {
        let parameters = Nsec3Parameters::from_zone(tree)?;
        if parameters != self.parameters {
            return Self::new(tree);
        }
        let apply = |part: &NameTree, keep: &dyn Fn(&ZoneNode) -> bool| {
            let changes = changes.iter().filter_map(|(key, node)| {
                let node = node.clone().filter(|node| keep(node));
                (node.is_some() || part.node(key.octets()).is_some()).then(|| (key.clone(), node))
            });
            part.with_changes(&changes.collect::<Vec<ZoneNodeChange>>())
        };
        Some(Self {
            hashes: apply(&self.hashes, &|node| parameters.has_in_chain(node)),
            names: apply(&self.names, &is_ordinary),
            parameters,
        })
    }

    /// Returns the zone's names, excluding those that only own an NSEC3 record (RFC 5155 §7.2.8).
    pub(crate) fn names(&self) -> &NameTree {
        &self.names
    }

    /// Returns whether the zone contains no record of the chain.
    pub(crate) fn is_empty(&self) -> bool {
        self.hashes.last().is_none()
    }

    /// Checks that proofs from this chain can be validated.
    pub(crate) fn check(&self, apex: &Name) -> Result<(), Nsec3Error> {
        let iterations = self.parameters.iterations;
        if iterations > MAX_NSEC3_ITERATIONS {
            return Err(Nsec3Error::TooManyIterations(iterations));
        }
        match self.find(apex.as_wire()) {
            Some(proof) if proof.is_match => Ok(()),
            _ => Err(Nsec3Error::NoChain),
        }
    }

    /// Finds the record that matches or covers a name in lower-case wire form.
    pub(crate) fn find(&self, name: &[u8]) -> Option<Nsec3Proof<'_>> {
        if self.parameters.iterations > MAX_NSEC3_ITERATIONS {
            // Any signed record of the chain shows a validator the number of iterations, and it
            // then accepts the response as insecure (RFC 5155 §10.3).
            let node = self.hashes.last()?;
            let is_match = true;
            return Some(Nsec3Proof { node, is_match });
        }
        let (node, is_match) = match self.hashes.locate(&self.parameters.key(name)) {
            (NameSearchResult::Node(node), _) => (node, true),
            // RFC 5155 §3.1.7: the last record also covers the hashes before the first.
            (_, before) => (before.or_else(|| self.hashes.last())?, false),
        };
        Some(Nsec3Proof { node, is_match })
    }
}

impl Nsec3Parameters {
    /// Chooses the cheapest to hash of the parameter sets in the apex's NSEC3PARAM records (RFC
    /// 5155 §7.3). Returns `None` if none is usable.
    fn from_zone(tree: &NameTree) -> Option<Self> {
        let records = tree.node(&[])?.set(Rtype::NSEC3PARAM)?.rdata();
        // RFC 5155 §4.1.2: a record with flags is ignored.
        let (iterations, salt) = records
            .filter(|rdata| rdata.get(1) == Some(&0))
            .filter_map(iterations_and_salt)
            .min()?;
        Some(Self {
            iterations,
            salt: salt.into(),
        })
    }

    fn has_in_chain(&self, node: &ZoneNode) -> bool {
        let own = Some((self.iterations, &*self.salt));
        let is_own = |rdata| iterations_and_salt(rdata) == own;
        let set = node.set(Rtype::NSEC3);
        set.is_some_and(|set| set.rdata().any(is_own)) && node.key.path().count() == 1
    }

    /// Hashes `name` (RFC 5155 §5) and returns the name tree key of the resulting NSEC3 owner name.
    fn key(&self, name: &[u8]) -> [u8; LABEL_LENGTH + 1] {
        let hash = |input: &[u8]| {
            let mut context = Context::new(&SHA1_FOR_LEGACY_USE_ONLY);
            context.update(input);
            context.update(&self.salt);
            context.finish()
        };
        let digest = (0..self.iterations).fold(hash(name), |digest, _| hash(digest.as_ref()));
        let mut key = [0; LABEL_LENGTH + 1];
        let [label @ .., _] = &mut key;
        BASE32HEX_NOPAD.encode_mut(digest.as_ref(), label);
        label.make_ascii_lowercase();
        key
    }
}

/// Reads the fields that NSEC3 and NSEC3PARAM share, unless the hash algorithm is unknown.
fn iterations_and_salt(rdata: &[u8]) -> Option<(u16, &[u8])> {
    let (&[algorithm, _flags, high, low, length], rest) = rdata.split_first_chunk()?;
    let salt = rest.get(..usize::from(length))?;
    (algorithm == SHA1).then_some((u16::from_be_bytes([high, low]), salt))
}

fn is_ordinary(node: &ZoneNode) -> bool {
    let mut types = node.sets.iter().map(Rrset::rtype);
    !node.has(Rtype::NSEC3) || types.any(|rtype| !matches!(rtype, Rtype::NSEC3 | Rtype::RRSIG))
}

#[cfg(test)]
mod tests;
