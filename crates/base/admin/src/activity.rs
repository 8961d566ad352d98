//! Follows what each connection is doing, to choose the one that gives way to a new one.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::time::Instant;

/// The activity of one connection. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct ConnectionActivity(Arc<Mutex<ActivityRank>>);

/// The worth of keeping a connection open. The lowest is closed first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ActivityRank {
    /// Whether the header of a request has arrived, and its response has not begun.
    has_request: bool,
    /// The time at which the last bytes were sent or received, if any were.
    last_progress: Option<Instant>,
}

impl ConnectionActivity {
    pub(crate) fn rank(&self) -> ActivityRank {
        *self.0.lock()
    }

    pub(crate) fn set_has_request(&self, has_request: bool) {
        self.0.lock().has_request = has_request;
    }

    /// Returns the function that is told of the bytes that the connection sends or receives.
    pub(crate) fn observer(&self) -> impl FnMut(&[u8]) + use<> {
        let rank = Arc::clone(&self.0);
        move |bytes| {
            if !bytes.is_empty() {
                rank.lock().last_progress = Some(Instant::now());
            }
        }
    }
}
