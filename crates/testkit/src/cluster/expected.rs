//! What ought to be answered.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::fmt;
use std::net::Ipv4Addr;

use hickory_proto::op::ResponseCode;

use super::ProbeReply;

/// The addresses that each name ought to have; none for a name that has been
/// and shall not be.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExpectedRecords {
    /// Addresses by name.
    names: BTreeMap<String, BTreeSet<Ipv4Addr>>,
}

/// What is answered and ought not to be, and the other way round.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AnswerDiff {
    /// Questions that were asked.
    pub queried: usize,
    /// Addresses that ought to be gone: node, name, address.
    pub stale: Vec<(usize, String, Ipv4Addr)>,
    /// Addresses that ought to be there: node, name, address.
    pub missing: Vec<(usize, String, Ipv4Addr)>,
    /// Other answers than one that lists addresses, or says that there are
    /// none: node, name, what came.
    pub unexpected: Vec<(usize, String, String)>,
}

// === impl Truth ===

impl ExpectedRecords {
    /// Adds a name that has been.
    pub fn track(&mut self, name: &str) {
        self.names.entry(name.to_owned()).or_default();
    }

    /// Adds an address of a name.
    pub fn add(&mut self, name: &str, address: Ipv4Addr) {
        self.names
            .entry(name.to_owned())
            .or_default()
            .insert(address);
    }

    /// Takes all addresses of a name away.
    pub fn withdraw(&mut self, name: &str) {
        self.names.insert(name.to_owned(), BTreeSet::new());
    }

    /// All names.
    pub fn names(&self) -> Vec<&str> {
        self.names.keys().map(String::as_str).collect()
    }

    /// How many names there are, of those that ought to be answered.
    pub fn live(&self) -> usize {
        self.names.values().filter(|set| !set.is_empty()).count()
    }

    /// The addresses of a name.
    pub fn addresses(&self, name: &str) -> BTreeSet<Ipv4Addr> {
        self.names.get(name).cloned().unwrap_or_default()
    }

    /// Judges what the node with a number said about names.
    pub fn compare(
        &self,
        node: usize,
        replies: &BTreeMap<String, ProbeReply>,
        verdict: &mut AnswerDiff,
    ) {
        for (name, expected) in &self.names {
            verdict.queried += 1;
            let Some(reply) = replies.get(name) else {
                let silence = "no answer".to_owned();
                verdict.unexpected.push((node, name.clone(), silence));
                continue;
            };
            if reply.has_exactly(expected) {
                continue;
            }
            if !matches!(reply.rcode, ResponseCode::NoError | ResponseCode::NXDomain) {
                let odd = (node, name.clone(), format!("{reply:?}"));
                verdict.unexpected.push(odd);
                continue;
            }
            let at = |address: &Ipv4Addr| (node, name.clone(), *address);
            let zombies = reply.addresses.difference(expected);
            verdict.stale.extend(zombies.map(at));
            let missing = expected.difference(&reply.addresses);
            verdict.missing.extend(missing.map(at));
            if reply.addresses == *expected {
                let odd = (node, name.clone(), format!("{reply:?}"));
                verdict.unexpected.push(odd);
            }
        }
    }
}

// === impl Verdict ===

impl AnswerDiff {
    /// Whether nothing is wrong.
    pub fn is_match(&self) -> bool {
        self.stale.is_empty() && self.missing.is_empty() && self.unexpected.is_empty()
    }
}

impl fmt::Display for AnswerDiff {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (zombies, missing) = (self.stale.len(), self.missing.len());
        write!(
            f,
            "{} asked, {zombies} zombies, {missing} missing, {} odd",
            self.queried,
            self.unexpected.len()
        )?;
        for (word, list) in [("zombie", &self.stale), ("missing", &self.missing)] {
            for (node, name, address) in list.iter().take(MAX_LISTED) {
                write!(f, "\n  {word} at node {node}: {name} {address}")?;
            }
        }
        for (node, name, what) in self.unexpected.iter().take(MAX_LISTED) {
            write!(f, "\n  odd at node {node}: {name} {what}")?;
        }
        Ok(())
    }
}

/// So many of each kind are shown.
const MAX_LISTED: usize = 8;
