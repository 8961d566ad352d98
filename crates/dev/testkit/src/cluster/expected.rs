//! The expected records of a test cluster, and their comparison with actual answers.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::Ipv4Addr;

use hickory_proto::op::ResponseCode;

use super::ProbeReply;

/// The addresses that each name should resolve to. A name without addresses should get NXDOMAIN.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExpectedRecords {
    names: BTreeMap<String, BTreeSet<Ipv4Addr>>,
}

/// The differences between the expected records and the answers of some nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AnswerDiff {
    /// The number of queries sent.
    pub queried: usize,
    /// Addresses that were returned but should be gone, as node, name and address.
    pub stale: Vec<(usize, String, Ipv4Addr)>,
    /// Addresses that should have been returned but were not, as node, name and address.
    pub missing: Vec<(usize, String, Ipv4Addr)>,
    /// Timeouts and unexpected response codes, as node, name and description.
    pub unexpected: Vec<(usize, String, String)>,
}

impl ExpectedRecords {
    /// Adds a name without addresses, unless it is already present.
    pub fn track(&mut self, name: &str) {
        self.names.entry(name.to_owned()).or_default();
    }

    /// Adds an address to a name.
    pub fn add(&mut self, name: &str, address: Ipv4Addr) {
        self.names
            .entry(name.to_owned())
            .or_default()
            .insert(address);
    }

    /// Removes all addresses of a name, so that NXDOMAIN is expected.
    pub fn withdraw(&mut self, name: &str) {
        self.names.insert(name.to_owned(), BTreeSet::new());
    }

    /// Returns all names, including those without addresses.
    pub fn names(&self) -> Vec<&str> {
        self.names.keys().map(String::as_str).collect()
    }

    /// Returns the number of names that have at least one address.
    pub fn live(&self) -> usize {
        self.names.values().filter(|set| !set.is_empty()).count()
    }

    /// Returns the expected addresses of a name.
    pub fn addresses(&self, name: &str) -> BTreeSet<Ipv4Addr> {
        self.names.get(name).cloned().unwrap_or_default()
    }

    /// Compares the replies of node number `node` with the expected records, and adds the
    /// differences to `verdict`.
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

impl AnswerDiff {
    /// Returns whether all answers were as expected.
    pub fn is_match(&self) -> bool {
        self.stale.is_empty() && self.missing.is_empty() && self.unexpected.is_empty()
    }
}

impl fmt::Display for AnswerDiff {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let zombies = self.stale.len();
        let missing = self.missing.len();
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

/// The maximum number of differences of each kind that are displayed.
const MAX_LISTED: usize = 8;
