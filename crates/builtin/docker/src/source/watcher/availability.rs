//! Tracks since when an engine has not responded, and whether it is known to be down.

use std::time::Instant;

use crate::engine::error::EngineError;
use crate::verdict::hold::EngineAbsence;

/// What the latest requests have shown about whether the engine is there.
#[derive(Default)]
pub(crate) struct EngineAvailability {
    /// The gap since the engine stopped responding, until it sends a list again.
    absence: Option<EngineAbsence>,
    /// Whether the last attempt to reach the engine has failed, other than by a timeout.
    is_missing: bool,
}

impl EngineAvailability {
    /// Records that the engine is not responding. A proxy may only have closed an idle connection.
    pub(super) fn note_silence(&mut self, now: Instant) {
        self.begin_absence(now);
    }

    /// Records that a request has failed, or that the engine's socket was gone.
    pub(crate) fn note_failure(&mut self, now: Instant) {
        self.begin_absence(now).has_failed = true;
    }

    /// Records why the last attempt has failed. An engine that times out may only be starting.
    pub(super) fn note_error(&mut self, error: &EngineError) {
        self.is_missing = !matches!(error, EngineError::Timeout);
    }

    pub(super) fn is_missing(&self) -> bool {
        self.is_missing
    }

    /// Returns whether a failure has been recorded since the engine last sent a list.
    pub(super) fn has_failed(&self) -> bool {
        self.absence.is_some_and(|absence| absence.has_failed)
    }

    /// Records that the engine has sent a list. Returns the absence that this ends, if any.
    pub(crate) fn end_absence(&mut self) -> Option<EngineAbsence> {
        self.is_missing = false;
        self.absence.take()
    }

    /// Returns the current absence, which begins now if there was none.
    fn begin_absence(&mut self, now: Instant) -> &mut EngineAbsence {
        self.absence.get_or_insert(EngineAbsence {
            since: now,
            has_failed: false,
        })
    }
}
