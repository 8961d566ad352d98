//! Lowers the priority of the threads that read labels and files, so that query threads win when
//! they share a core: a name may appear a moment later, but an answer must not.
//!
//! The priority is lowered only after startup, because startup waits only briefly for names and the
//! core may be busy with other work.

use std::sync::Arc;

use parking_lot::Mutex;
use rustix::process::{Pid, getpriority_process, setpriority_process};
use rustix::thread::gettid;

/// The amount added to the nice value of the low-priority threads (nice(2)).
const NICENESS_INCREMENT: i32 = 10;

/// Tracks the threads of a runtime so that their scheduling priority can be lowered after startup.
#[derive(Clone, Debug, Default)]
pub(crate) struct LowPriorityThreads(Arc<Mutex<ThreadPriorityState>>);

/// The threads of a runtime and their current nice value.
#[derive(Debug, Default)]
struct ThreadPriorityState {
    /// The IDs of the running threads.
    running: Vec<Pid>,
    /// The threads' nice value, or `None` until their priority is lowered.
    niceness: Option<i32>,
}

impl LowPriorityThreads {
    /// Returns the hook that each thread runs when it starts.
    pub(crate) fn on_thread_start(&self) -> impl Fn() + Send + Sync + 'static {
        let threads = self.clone();
        move || {
            threads.with(|threads| {
                threads.running.push(gettid());
                if let Some(niceness) = threads.niceness {
                    set_niceness(gettid(), niceness);
                }
            });
        }
    }

    /// Returns the hook that each thread runs when it stops.
    pub(crate) fn on_thread_stop(&self) -> impl Fn() + Send + Sync + 'static {
        let threads = self.clone();
        move || {
            threads.with(|threads| threads.running.retain(|it| *it != gettid()));
        }
    }

    /// Lowers the priority of all current and future threads, relative to the calling thread.
    pub(crate) fn lower_priority(&self) {
        let niceness = getpriority_process(None).unwrap_or(0) + NICENESS_INCREMENT;
        self.with(|threads| {
            threads.niceness = Some(niceness);
            for thread in &threads.running {
                set_niceness(*thread, niceness);
            }
        });
    }

    /// Runs `action` with the state locked.
    fn with(&self, action: impl FnOnce(&mut ThreadPriorityState)) {
        action(&mut self.0.lock());
    }
}

fn set_niceness(thread: Pid, niceness: i32) {
    // A sandbox may forbid this, in which case the priorities stay equal.
    let _: Result<_, _> = setpriority_process(Some(thread), niceness);
}
