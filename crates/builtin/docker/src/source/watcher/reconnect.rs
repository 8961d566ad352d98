//! Decides when to connect to an engine again.

use std::time::{Duration, Instant};

use portolan_runtime::Backoff;

const MIN_RECONNECT_DELAY: Duration = Duration::from_secs(1);

const MAX_RECONNECT_DELAY: Duration = Duration::from_secs(10);

/// The reconnect delay while the engine is probably starting.
const QUICK_RETRY_DELAY: Duration = Duration::from_millis(100);

/// The time for which the engine is assumed to be starting after a new socket appears or a
/// connection is lost.
const QUICK_RETRY_WINDOW: Duration = Duration::from_secs(2);

/// The time that a connection must have lasted for its loss to suggest an engine restart.
const MIN_STABLE_DURATION: Duration = Duration::from_secs(10);

/// The delays between attempts to connect.
pub(super) struct ReconnectSchedule {
    backoff: Backoff,
    /// The time until which reconnects use the short delay.
    quick_until: Option<Instant>,
}

/// How far a connection had come when it was lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LostConnection {
    /// It never synced, or was not even established.
    Unsynced,
    /// It was lost soon after its sync.
    Brief,
    /// It had lasted, so the engine may be restarting, or a proxy has closed an idle connection.
    Stable,
}

impl ReconnectSchedule {
    pub(super) fn new() -> Self {
        Self {
            backoff: Backoff::new(MIN_RECONNECT_DELAY, MAX_RECONNECT_DELAY),
            quick_until: None,
        }
    }

    /// Returns the time to wait before the next attempt. `jitter` is a random number from 0 to 1.
    pub(super) fn next_delay(
        &mut self,
        socket_exists: bool,
        now: Instant,
        jitter: f64,
    ) -> Duration {
        // Quick retries are pointless without a socket file.
        if socket_exists && self.quick_until.is_some_and(|until| now < until) {
            return QUICK_RETRY_DELAY;
        }
        self.backoff.next(jitter)
    }

    /// Shortens the delays if the connection had worked.
    pub(super) fn note_loss(&mut self, lost: LostConnection, now: Instant) {
        match lost {
            LostConnection::Unsynced => {}
            LostConnection::Brief => self.backoff.reset(),
            LostConnection::Stable => self.expect_engine_start(now),
        }
    }

    /// Retries quickly for a while, and then starts again from the shortest regular delay.
    pub(super) fn expect_engine_start(&mut self, now: Instant) {
        self.quick_until = Some(now + QUICK_RETRY_WINDOW);
        self.backoff.reset();
    }
}

impl LostConnection {
    /// Classifies a connection that has just been lost by the time of its first sync.
    pub(super) fn new(synced_at: Option<Instant>, now: Instant) -> Self {
        match synced_at {
            None => Self::Unsynced,
            Some(at) if now.saturating_duration_since(at) >= MIN_STABLE_DURATION => Self::Stable,
            Some(_) => Self::Brief,
        }
    }
}
