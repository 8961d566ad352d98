//! The clocks that tasks read. Decisions take the time as an argument instead.

mod kernel;
mod plausibility;

use std::sync::LazyLock;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

pub use self::plausibility::{
    MAX_AHEAD, TimeOfDay, confirm, corrections, remember, suspended_seconds, time_of_day,
    trusted_time,
};

/// Returns the monotonic time from tokio's clock, which tests can pause. It stands still while the
/// host is [suspended](suspended_seconds).
#[inline]
pub fn now() -> Instant {
    tokio::time::Instant::now().into_std()
}

/// Returns the time of day.
#[inline]
#[expect(clippy::disallowed_methods, reason = "all other code calls this")]
pub fn wall_time() -> SystemTime {
    SystemTime::now()
}

/// Returns the time since 1970, or zero if the clock is set to an earlier date.
#[inline]
pub fn unix_time() -> Duration {
    wall_time().duration_since(UNIX_EPOCH).unwrap_or_default()
}

/// Returns the time since the host has booted, in whole seconds, or `None` without `/proc`.
pub fn uptime() -> Option<Duration> {
    let text = std::fs::read_to_string("/proc/uptime").ok()?;
    text.split('.')
        .next()?
        .parse()
        .ok()
        .map(Duration::from_secs)
}

/// Returns the seconds since 1970 modulo 2^32, as serials (RFC 1982) and signatures (RFC 4034
/// §3.1.5) count them.
#[inline]
pub fn wrapping_seconds() -> u32 {
    u32::try_from(unix_time().as_secs() & u64::from(u32::MAX)).unwrap_or_default()
}

/// Returns the seconds from 1970 to `time`, saturating at both ends.
pub fn unix_seconds(time: SystemTime) -> u32 {
    let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    u32::try_from(since.as_secs()).unwrap_or(u32::MAX)
}

/// Sleeps until `deadline`, or forever if there is none. Cancel safe.
pub async fn sleep_until(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => tokio::time::sleep_until(deadline.into()).await,
        None => std::future::pending().await,
    }
}

/// Returns the next multiple of `period` on a scale that the whole process shares. Periodic checks
/// that use it wake an idle server together, instead of one after the other.
pub fn next_tick(now: Instant, period: Duration) -> Instant {
    static ORIGIN: LazyLock<Instant> = LazyLock::new(self::now);
    let passed = now.saturating_duration_since(*ORIGIN).as_nanos();
    let passed = Duration::from_nanos_u128(passed % period.as_nanos().max(1));
    now + period.saturating_sub(passed)
}

/// Sleeps until the [next tick](next_tick), which is at most `period` away. Cancel safe.
pub async fn tick(period: Duration) {
    sleep_until(Some(next_tick(now(), period))).await;
}
