//! Detects panics in the tasks of memberlist, which does not report them.
//!
//! When memberlist 0.8.5 forgets a dead member, its index of another one can be out of bounds for a
//! few probes. A task that uses the index then dies, and with it probing, gossip or state exchange.
//! All tasks of a member share one thread, so a thread-local flag records the panic.

use std::cell::Cell;

thread_local! {
    /// Whether a task of this thread has panicked.
    static HAS_PANICKED: Cell<bool> = const { Cell::new(false) };
}

/// Records a panic; call this from the panic hook. If a member runs on the calling thread, it
/// rejoins its cluster.
pub fn note_panic() {
    HAS_PANICKED.set(true);
}

/// Returns whether a task of this thread has panicked since the last call.
pub(crate) fn take_panic() -> bool {
    HAS_PANICKED.take()
}
