//! Follows what each connection is doing, to choose the one that gives way to a new one.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// The activity of one connection. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct ConnectionActivity(Arc<Mutex<ActivityState>>);

#[derive(Debug, Default)]
struct ActivityState {
    /// Whether the header of a request has arrived, and its response has not begun.
    has_request: bool,
    /// The time at which the last bytes were sent or received, if any were.
    last_progress: Option<Instant>,
}

/// The worth of keeping a connection open. The lowest is closed first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ActivityRank {
    /// Whether it has a request, or has just made progress as a download does.
    is_busy: bool,
    last_progress: Option<Instant>,
}

/// The time after its last progress for which a connection counts as busy.
const BUSY_TIME: Duration = Duration::from_secs(1);

impl ConnectionActivity {
    pub(crate) fn rank(&self) -> ActivityRank {
        let ActivityState {
            has_request,
            last_progress,
        } = *self.0.lock();
        ActivityRank {
            is_busy: has_request || last_progress.is_some_and(|time| time.elapsed() < BUSY_TIME),
            last_progress,
        }
    }

    pub(crate) fn set_has_request(&self, has_request: bool) {
        self.0.lock().has_request = has_request;
    }

    /// Returns the function that is told of the bytes that the connection sends or receives.
    pub(crate) fn observer(&self) -> impl FnMut(&[u8]) + use<> {
        let state = Arc::clone(&self.0);
        move |bytes| {
            if !bytes.is_empty() {
                state.lock().last_progress = Some(Instant::now());
            }
        }
    }
}
