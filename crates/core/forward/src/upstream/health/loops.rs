//! The forwarding loops that an upstream has lately been part of.

use std::time::Duration;

use tokio::time::Instant;

use super::MANY_DOMAINS;

/// The time for which a forwarding loop explains failures, and is reported at least.
const LOOP_AFTERMATH: Duration = Duration::from_secs(60);

/// The time for which a loop is reported if nothing is answered. A test would loop too.
pub(super) const LOOP_LIFETIME: Duration = Duration::from_secs(300);

/// The record of the queries that an upstream has sent back to this server.
#[derive(Debug, Default)]
pub(super) struct LoopHistory {
    last: Option<Instant>,
    /// The number of loops since the last usable answer.
    count: usize,
}

impl LoopHistory {
    pub(super) fn on_loop(&mut self, now: Instant) {
        self.last = Some(now);
        self.count = self.count.saturating_add(1);
    }

    pub(super) fn on_answer(&mut self, now: Instant) {
        self.count = 0;
        self.last.take_if(|at| now >= *at + LOOP_AFTERMATH);
    }

    /// Returns whether a loop is so recent that it explains a failed query.
    pub(super) fn has_just_looped(&self, now: Instant) -> bool {
        self.last.is_some_and(|at| now < at + LOOP_AFTERMATH)
    }

    /// Returns whether a loop is recent enough to be reported.
    pub(super) fn has_looped(&self, now: Instant) -> bool {
        self.last.is_some_and(|at| now < at + LOOP_LIFETIME)
    }

    /// Returns whether many queries have looped lately, and none has been answered since.
    pub(super) fn keeps_looping(&self, now: Instant) -> bool {
        self.count >= MANY_DOMAINS && self.has_looped(now)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.last.is_none()
    }
}
