//! Decides how long a container or service keeps the names that it no longer earns.
//!
//! An engine that shuts down reports its containers as stopped, and keeps the event stream open
//! until the slowest has exited. Only a request shows that it is gone. So a hold ends when the linger
//! time is over and the engine has responded since.

use std::time::{Duration, Instant};

use portolan_table::HoldReason;

use super::VerdictContext;
use crate::config::DockerConfig;
use crate::facts::HealthStatus;

/// The time until which rows stay, and why.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Hold {
    pub(crate) reason: HoldReason,
    pub(crate) until: Instant,
}

/// A time during which the engine did not respond.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EngineAbsence {
    pub(crate) since: Instant,
    /// Whether a request has failed or the socket was gone. If not, a proxy may only have closed an
    /// idle connection.
    pub(crate) has_failed: bool,
}

/// The time by which a hold is extended while a container that already runs waits for the same name.
/// Whatever the linger time, the inspection of an image must not leave a gap between the two.
const SUCCESSOR_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Begins or continues a hold. Returns `None` once it is over.
pub(super) fn decide(
    last: Option<Hold>,
    health: HealthStatus,
    has_replacement: impl FnOnce() -> bool,
    has_successor: impl FnOnce() -> bool,
    context: &VerdictContext<'_>,
) -> Option<Hold> {
    let config = context.config;
    let now = context.now;
    let until = now + config.linger();
    let hold = last.unwrap_or(Hold {
        reason: HoldReason::Stopped,
        until,
    });
    if hold.until > now {
        return Some(hold);
    }
    if waits_for_replacement(health, config) && has_replacement() {
        return Some(Hold {
            reason: HoldReason::Replacement,
            until,
        });
    }
    if has_successor() {
        let until = now + SUCCESSOR_CHECK_INTERVAL;
        return Some(Hold { until, ..hold });
    }
    let has_responded = context
        .engine
        .responded_at
        .is_some_and(|at| at >= hold.until);
    if has_responded || hold.is_stored() || config.linger().is_zero() {
        return None;
    }
    Some(hold)
}

/// Returns the mark of rows in the table. An explicit `linger` serves them unchanged.
pub(super) fn mark(hold: Option<Hold>, context: &VerdictContext<'_>) -> Option<HoldReason> {
    let is_marked = |hold: &Hold| hold.is_stored() || !context.config.settings.is_linger_explicit;
    if context.engine.is_away {
        Some(HoldReason::SourceAway)
    } else {
        hold.filter(is_marked).map(|hold| hold.reason)
    }
}

/// Returns whether a hold goes on while a replacement is about to start.
pub(crate) fn waits_for_replacement(health: HealthStatus, config: &DockerConfig) -> bool {
    !config.settings.is_linger_explicit && may_return(health, config)
}

/// Returns whether names stay while their container is restarted or replaced. They do not if
/// `healthy_only` may apply to it, or if the linger time is zero.
pub(super) fn may_return(health: HealthStatus, config: &DockerConfig) -> bool {
    (!config.settings.healthy_only || health == HealthStatus::Unchecked)
        && !config.linger().is_zero()
}

impl Hold {
    /// Returns the hold of rows from the store. It has no time left, because their container may have
    /// stopped long ago.
    pub(crate) fn stored(now: Instant) -> Self {
        Self {
            reason: HoldReason::SourceAway,
            until: now,
        }
    }

    pub(crate) fn is_stored(self) -> bool {
        self.reason == HoldReason::SourceAway
    }

    /// Gives the container time to start, because the engine is back. After a mere reconnect its
    /// linger time only resumes, or frequent reconnects would keep that from ending.
    pub(crate) fn postpone(&mut self, absence: EngineAbsence, config: &DockerConfig, now: Instant) {
        if self.is_stored() {
            return;
        }
        if absence.has_failed || self.until <= absence.since {
            self.until = now + config.linger();
        } else {
            self.until += now.saturating_duration_since(absence.since);
        }
    }
}
