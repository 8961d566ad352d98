//! Waiting for conditions, and time limits that hold on a busy machine.
//!
//! A test waits for a condition with [`eventually`]. It uses a fixed pause only to show that
//! something does not happen, or to pace a load. An upper bound on a measured time goes through
//! [`time_limit`] or [`median_limit`], which enforce the exact figure only if
//! `PORTOLAN_STRICT_TIMING` is set. `just strict-timing` sets it for the tests that have `timing` in
//! their names, so those two functions panic in any other test.

use std::time::{Duration, Instant};
use std::{env, thread};

use crate::process::exits;

/// The time that a test waits for a condition before it fails.
pub const TEST_TIMEOUT: Duration = Duration::from_mins(1);

/// The outcome of checking a condition once: a `bool`, an `Option` or an `anyhow::Result`.
pub trait Outcome {
    /// Returns whether the condition holds.
    fn is_success(&self) -> bool;
}

impl Outcome for bool {
    fn is_success(&self) -> bool {
        *self
    }
}

impl<T> Outcome for Option<T> {
    fn is_success(&self) -> bool {
        self.is_some()
    }
}

impl<T> Outcome for anyhow::Result<T> {
    fn is_success(&self) -> bool {
        self.is_ok()
    }
}

/// Calls `check` until it succeeds or [`TEST_TIMEOUT`] has passed, and returns its last outcome.
/// It gives up at once if the test's server has exited by itself.
pub fn eventually<O: Outcome>(check: impl FnMut() -> O) -> O {
    eventually_within(TEST_TIMEOUT, check)
}

/// Like [`eventually`], with another timeout. `check` is called at least once.
pub fn eventually_within<O: Outcome>(timeout: Duration, check: impl FnMut() -> O) -> O {
    poll(timeout, exits::report_unexpected, check)
}

/// Calls `check` until it succeeds, `timeout` has passed or `is_hopeless` holds.
pub(crate) fn poll<O: Outcome>(
    timeout: Duration,
    is_hopeless: impl Fn() -> bool,
    mut check: impl FnMut() -> O,
) -> O {
    let start = clock();
    loop {
        let checked_at = clock();
        let is_last = is_hopeless();
        let outcome = check();
        if outcome.is_success() || is_last || checked_at - start > timeout {
            return outcome;
        }
        // Back off for slow checks and long waits, so that waiting does not occupy a core.
        let rest = (3 * checked_at.elapsed()).max(start.elapsed() / 20);
        pause(rest.clamp(Duration::from_millis(5), Duration::from_millis(100)));
    }
}

/// Returns the limit for a single measurement that is at most `promised` on an idle machine.
///
/// The limit allows for a slow machine that also stalls for seconds. If the fault that a test looks
/// for takes less time than that, cap the limit at the duration of the fault.
pub fn time_limit(promised: Duration) -> Duration {
    relaxed(promised, 3 * promised + Duration::from_secs(5))
}

/// Returns the limit for a median or minimum that is at most `promised` on an idle machine. It is
/// tighter than [`time_limit`], because occasional stalls do not affect these statistics.
pub fn median_limit(promised: Duration) -> Duration {
    relaxed(promised, 5 * promised + Duration::from_millis(500))
}

/// Sleeps for `duration`.
#[expect(
    clippy::disallowed_methods,
    reason = "a test waits for another process"
)]
pub fn pause(duration: Duration) {
    thread::sleep(duration);
}

/// Returns the current instant.
#[expect(clippy::disallowed_methods, reason = "a test measures another process")]
pub fn clock() -> Instant {
    Instant::now()
}

fn relaxed(promised: Duration, on_a_busy_machine: Duration) -> Duration {
    if let Ok(test) = env::var("NEXTEST_TEST_NAME") {
        assert!(
            test.contains("timing"),
            "begin this test's name with `timing_`, so that `just strict-timing` runs it"
        );
    }
    match env::var_os("PORTOLAN_STRICT_TIMING") {
        Some(_) => promised,
        None => on_a_busy_machine,
    }
}
