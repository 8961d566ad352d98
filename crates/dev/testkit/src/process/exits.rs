//! Notices a server that has exited by itself, so that its test does not wait for it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::thread::{self, ThreadId};

use nix::sys::wait::{Id, WaitPidFlag, WaitStatus, waitid};
use nix::unistd::Pid;
use parking_lot::Mutex;

struct WatchedProcess {
    /// The thread of its test. Under `cargo test`, other tests share this process.
    thread: ThreadId,
    lines: Arc<Mutex<Vec<String>>>,
}

static WATCHED: Mutex<BTreeMap<u32, WatchedProcess>> = Mutex::new(BTreeMap::new());

/// Watches a child process for the current thread.
pub(super) fn watch(pid: u32, lines: Arc<Mutex<Vec<String>>>) {
    let thread = thread::current().id();
    WATCHED.lock().insert(pid, WatchedProcess { thread, lines });
}

/// Stops watching a process, because its test expects it to exit.
pub(super) fn expect(pid: u32) {
    WATCHED.lock().remove(&pid);
}

/// Returns whether a watched process of the current thread has exited, and then prints its output.
#[expect(
    clippy::print_stderr,
    reason = "the test is about to fail, and this is the cause"
)]
pub(crate) fn report_unexpected() -> bool {
    let watched = WATCHED.lock();
    let thread = thread::current().id();
    for (pid, process) in watched
        .iter()
        .filter(|(_, process)| process.thread == thread)
    {
        if let Ok(exit @ (WaitStatus::Exited(..) | WaitStatus::Signaled(..))) = status(*pid) {
            eprintln!(
                "The server has ended: {exit:?}\n{}",
                process.lines.lock().join("\n")
            );
            return true;
        }
    }
    false
}

/// Returns the state of a child process without reaping it.
pub(super) fn status(pid: u32) -> nix::Result<WaitStatus> {
    let flags = WaitPidFlag::WEXITED | WaitPidFlag::WNOHANG | WaitPidFlag::WNOWAIT;
    waitid(Id::Pid(Pid::from_raw(pid.cast_signed())), flags)
}
