//! Waits for a server that is starting, so that a command may follow a start or a restart at once.

use std::thread;
use std::time::{Duration, Instant};

use super::socket;

/// The time that a process needs to announce its start. A command waits this long even if there is
/// no sign of a server.
const ANNOUNCEMENT_TIMEOUT: Duration = Duration::from_millis(500);

/// The time that a command waits for a server that has announced its start.
pub(super) const START_TIMEOUT: Duration = Duration::from_secs(30);

const POLL_INTERVAL: Duration = Duration::from_millis(25);

/// Repeats `attempt` while its result `is_missing` the server and a server may be starting. Returns
/// the last result.
#[expect(
    clippy::disallowed_methods,
    reason = "the command has nothing else to do while it waits"
)]
pub(super) fn retry_while_starting<T>(
    attempt: impl Fn() -> T,
    is_missing: impl Fn(&T) -> bool,
) -> T {
    let began = Instant::now();
    loop {
        // A server opens its socket before it ends its announcement, so this order misses neither.
        let timeout = match socket::is_any_starting() {
            true => START_TIMEOUT,
            false => ANNOUNCEMENT_TIMEOUT,
        };
        let is_last = began.elapsed() >= timeout;
        let result = attempt();
        if is_last || !is_missing(&result) {
            return result;
        }
        thread::sleep(POLL_INTERVAL);
    }
}
