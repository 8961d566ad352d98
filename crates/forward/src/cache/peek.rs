//! Looking into the cache without leaving a trace there: nothing is counted, refreshed
//! or kept longer for it.

use std::sync::Arc;
use std::time::Instant;

use super::CacheHit;
use super::ResponseCache;
use super::entry::CacheEntry;
use super::lifetime::ResponseKind;
use super::store::CacheStore;
use crate::ForwardAnswer;
use crate::Question;

/// An answer that the cache would give.
#[derive(Debug)]
pub struct PeekedAnswer {
    /// The answer.
    pub answer: ForwardAnswer,
    /// For how many seconds it is kept; `None` if its time is up, and it is given all
    /// the same.
    pub remaining: Option<u32>,
    /// Whether it is that no upstream answered.
    pub is_failure: bool,
}

// === impl Cache ===

impl ResponseCache {
    /// What [`Cache::lookup`] would answer from, if it would.
    pub(crate) fn peek(&self, question: &Question, now: Instant) -> Option<PeekedAnswer> {
        if !self.covers(&question.qname) {
            return None;
        }
        let found = self.find_by(CacheStore::peek, question, now)?;
        let peeked = |entry: &CacheEntry, hit: CacheHit| PeekedAnswer {
            answer: hit.to_answer(),
            remaining: entry.remaining(now),
            is_failure: entry.kind() == ResponseKind::Failure,
        };
        match (found.remaining, &self.config.serve_stale) {
            (Some(remaining), _) => {
                let entry = found.entry;
                Some(peeked(
                    &entry,
                    self.fresh_hit(Arc::clone(&entry), remaining),
                ))
            }
            (None, Some(stale)) if !found.must_verify_now(stale, now) => {
                Some(peeked(&found.entry, self.expired_hit(&found.entry)))
            }
            (None, _) => None,
        }
    }
}
