//! Recognizes the queries with which an ACME client waits for its DNS-01 record (RFC 8555 §8.4).
//!
//! The client asks before the record exists, or while an old token is there, and gives up long
//! before such an answer expires. If the name is an alias, the client goes on to ask for its target.

use std::collections::VecDeque;

use parking_lot::Mutex;
use portolan_proto::{Message, Name, Rtype, Section};

/// The longest TTL of an answer about a challenge, in seconds.
pub(super) const CHALLENGE_TTL: u32 = 5;

/// The number of alias targets that are remembered. A certificate has at most 100 names.
const MAX_TARGETS: usize = 256;

/// The targets of the aliases in recent answers about challenges, oldest first.
#[derive(Debug, Default)]
pub struct ChallengeNames(Mutex<VecDeque<Name>>);

impl ChallengeNames {
    /// Returns whether a question is about a challenge. A target may be an ordinary host, to which a
    /// wildcard leads, so its other types do not count.
    #[inline]
    pub(super) fn contains(&self, name: &Name, qtype: Rtype) -> bool {
        // With the challenge dns-account-01, a label for the account comes first.
        if name
            .labels()
            .take(2)
            .any(|label| label == b"_acme-challenge")
        {
            return true;
        }
        matches!(qtype, Rtype::TXT | Rtype::CNAME) && self.0.lock().contains(name)
    }

    /// Remembers the alias targets in an answer about a challenge, and returns the new ones.
    pub(super) fn add_targets(&self, answer: &Message) -> Vec<Name> {
        let mut known = self.0.lock();
        let new: Vec<Name> = answer
            .records()
            .filter(|record| record.section == Section::Answer && record.rtype == Rtype::CNAME)
            .filter_map(|record| record.rdata_name())
            .filter(|target| !known.contains(target))
            .take(MAX_TARGETS)
            .collect();
        known.extend(new.iter().cloned());
        let excess = known.len().saturating_sub(MAX_TARGETS);
        known.drain(..excess);
        new
    }
}
