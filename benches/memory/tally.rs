//! Counters for the outcomes of a phase's queries.

use std::ops::AddAssign;

use super::question::ResponseVerdict;

/// The numbers of queries and connections with each outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct OutcomeCounts {
    /// Queries with the expected answer.
    pub(crate) right: usize,
    /// Queries answered with SERVFAIL.
    pub(crate) refused: usize,
    /// Queries with any other response.
    pub(crate) wrong: usize,
    /// Queries without a response, and connections that should have been closed but were not.
    pub(crate) lost: usize,
    /// Connections that the server closed.
    pub(crate) closed: usize,
}

impl OutcomeCounts {
    /// Returns the number of queries, whatever their outcome.
    pub(crate) fn queries(self) -> usize {
        self.right + self.refused + self.wrong + self.lost
    }

    pub(crate) fn add(&mut self, verdict: ResponseVerdict) {
        match verdict {
            ResponseVerdict::Right => self.right += 1,
            ResponseVerdict::Refused => self.refused += 1,
            ResponseVerdict::Wrong => self.wrong += 1,
        }
    }
}

impl AddAssign for OutcomeCounts {
    fn add_assign(&mut self, other: Self) {
        self.right += other.right;
        self.refused += other.refused;
        self.wrong += other.wrong;
        self.lost += other.lost;
        self.closed += other.closed;
    }
}
