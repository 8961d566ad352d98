//! Judges the time of day against the latest time that the server has trusted.
//!
//! A board without a battery starts with an old date, and a broken clock or time server can give
//! any. The monotonic clock carries the trusted time forward, so that time is a lower bound: it
//! lacks only the periods in which the server was stopped. A doubt ends as soon as the kernel or
//! another member vouches for the clock.

use std::sync::LazyLock;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::watch;

use super::{kernel, now, unix_time};

/// The time since 1970, by the clock and, if that is in doubt, by the server's own account.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TimeOfDay {
    /// The reading of the clock.
    pub clock: Duration,
    /// The trusted time, if it contradicts the clock.
    pub remembered: Option<Duration>,
}

#[derive(Debug)]
struct ClockJudge {
    /// The time before which the clock is never believed.
    floor: Duration,
    trusted: Reading,
    last: Reading,
    /// The time of the last jump of the clock, or of the start.
    steady_since: Instant,
    is_in_doubt: bool,
}

#[derive(Clone, Copy, Debug)]
struct Reading {
    unix: Duration,
    /// The monotonic time, plus the time for which the host has been suspended.
    instant: Instant,
}

/// The amount by which the clock may be behind the trusted time.
const MAX_BEHIND: Duration = Duration::from_mins(1);

/// The amount by which the clock may be ahead of the trusted time, which cannot be told from a stop.
pub const MAX_AHEAD: Duration = Duration::from_hours(24);

/// The time after which a clock that has not jumped is believed. NTP needs far less.
const PATIENCE: Duration = Duration::from_hours(1);

/// The difference between the two clocks that counts as a jump.
const MIN_JUMP: Duration = Duration::from_secs(2);

static JUDGE: Mutex<Option<ClockJudge>> = Mutex::new(None);

static SUSPENDED_SECONDS: AtomicU32 = AtomicU32::new(0);

static CORRECTIONS: LazyLock<watch::Sender<()>> = LazyLock::new(watch::Sender::default);

/// Starts to judge the clock. `stored` is the [trusted time](trusted_time) of an earlier run, and
/// `floor` a time that has certainly passed. Until this is called, the clock is believed.
pub fn remember(stored: Option<Duration>, floor: Duration) {
    *JUDGE.lock() = Some(ClockJudge::new(Reading::now(), stored, floor));
}

/// Returns the time of day with any doubt about it. This takes a lock, so queries must not call it.
pub fn time_of_day() -> TimeOfDay {
    judge_clock(kernel::is_synchronized)
}

/// Ends any doubt if the clock agrees with `other`, the time of a member that has no doubt.
pub fn confirm(other: Duration) {
    judge_clock(|| unix_time().abs_diff(other) < MAX_BEHIND || kernel::is_synchronized());
}

/// Returns the time for which the host had been suspended at the last call of [`time_of_day`].
#[inline]
pub fn suspended_seconds() -> u32 {
    SUSPENDED_SECONDS.load(Ordering::Relaxed)
}

fn judge_clock(is_confirmed: impl FnOnce() -> bool) -> TimeOfDay {
    let mut judge = JUDGE.lock();
    let Some(judge) = judge.as_mut() else {
        return TimeOfDay::from(unix_time());
    };
    let suspended = suspended_seconds();
    let (time, is_corrected) = judge.observe(Reading::now(), is_confirmed);
    if is_corrected || suspended != suspended_seconds() {
        CORRECTIONS.send_replace(());
    }
    time
}

/// Returns the time that has certainly passed, which the next run should [remember].
pub fn trusted_time() -> Option<Duration> {
    JUDGE
        .lock()
        .as_ref()
        .map(|judge| judge.trusted.at(judge.last.instant))
}

/// Returns a receiver that is marked when [`time_of_day`] finds that the clock has jumped, that the
/// host was suspended, or that a doubt has begun or ended.
pub fn corrections() -> watch::Receiver<()> {
    CORRECTIONS.subscribe()
}

impl TimeOfDay {
    /// Returns the time to go by, which is not that of a clock in doubt.
    pub fn presumed(self) -> Duration {
        self.remembered.unwrap_or(self.clock)
    }

    /// Returns the earlier of the two times. Nothing may be deleted for its age by a later one.
    pub fn earliest(self) -> Duration {
        self.presumed().min(self.clock)
    }

    /// Returns the later of the two times. What is stamped with it does not seem too old afterward.
    pub fn latest(self) -> Duration {
        self.presumed().max(self.clock)
    }
}

impl From<Duration> for TimeOfDay {
    fn from(clock: Duration) -> Self {
        Self {
            clock,
            remembered: None,
        }
    }
}

impl ClockJudge {
    fn new(start: Reading, stored: Option<Duration>, floor: Duration) -> Self {
        let unix = stored.unwrap_or(start.unix).max(floor);
        Self {
            floor,
            trusted: Reading { unix, ..start },
            last: start,
            steady_since: start.instant,
            is_in_doubt: false,
        }
    }

    /// Returns the time of day, and whether decisions that relied on the last one must be made again.
    fn observe(
        &mut self,
        reading: Reading,
        is_confirmed: impl FnOnce() -> bool,
    ) -> (TimeOfDay, bool) {
        let Reading {
            unix: clock,
            instant,
        } = reading;
        let has_jumped = self.last.at(instant).abs_diff(clock) >= MIN_JUMP;
        self.last = reading;
        if has_jumped {
            self.steady_since = instant;
        } else if instant >= self.steady_since + PATIENCE && clock >= self.floor {
            self.trusted = reading;
        }
        let trusted = self.trusted.at(instant);
        let mut is_in_doubt = clock + MAX_BEHIND < trusted || clock > trusted + MAX_AHEAD;
        if is_in_doubt && clock >= self.floor && is_confirmed() {
            self.trusted = reading;
            is_in_doubt = false;
        }
        let was_in_doubt = std::mem::replace(&mut self.is_in_doubt, is_in_doubt);
        let remembered = is_in_doubt.then_some(trusted);
        (
            TimeOfDay { clock, remembered },
            has_jumped || is_in_doubt != was_in_doubt,
        )
    }
}

impl Reading {
    fn now() -> Self {
        let suspended = kernel::suspended_time().and_then(|time| time.as_secs().try_into().ok());
        SUSPENDED_SECONDS.fetch_max(suspended.unwrap_or(0), Ordering::Relaxed);
        Self {
            unix: unix_time(),
            instant: now() + Duration::from_secs(suspended_seconds().into()),
        }
    }

    /// Returns the time of day at a later `instant`, if the clock does not jump.
    fn at(self, instant: Instant) -> Duration {
        self.unix + instant.saturating_duration_since(self.instant)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: u64 = 3_600;

    const FLOOR: u64 = 1_000 * HOUR;

    const STORED: u64 = 2_000 * HOUR;

    /// Returns the remembered time at each pair of an uptime and a reading of the clock.
    fn doubts<const N: usize>(stored: Option<u64>, readings: [(u64, u64); N]) -> [Option<u64>; N] {
        let start = now();
        let seconds = Duration::from_secs;
        let readings = readings.map(|(uptime, clock)| Reading {
            unix: seconds(clock),
            instant: start + seconds(uptime),
        });
        let mut judge = ClockJudge::new(readings[0], stored.map(seconds), seconds(FLOOR));
        readings.map(|reading| {
            judge
                .observe(reading, || false)
                .0
                .remembered
                .map(|time| time.as_secs())
        })
    }

    #[test]
    fn a_wrong_clock_is_in_doubt_until_it_is_corrected() {
        for wrong in [STORED - 1_200, 0, 2 * STORED] {
            let readings = [(0, wrong), (10, wrong + 10), (20, STORED + HOUR)];
            assert_eq!(
                doubts(Some(STORED), readings),
                [Some(STORED), Some(STORED + 10), None]
            );
        }
    }

    #[test]
    fn a_clock_is_believed_after_an_hour_without_a_jump() {
        for clock in [FLOOR, 2 * STORED] {
            let readings = [
                (0, clock),
                (10, clock + 60),
                (HOUR, clock + 50 + HOUR),
                (HOUR + 10, clock + 60 + HOUR),
            ];
            let is_in_doubt = doubts(Some(STORED), readings).map(|time| time.is_some());
            assert_eq!(is_in_doubt, [true, true, true, false]);
        }
    }

    #[test]
    fn a_date_before_the_floor_is_never_believed() {
        assert_eq!(
            doubts(None, [(0, 0), (9 * HOUR, 9 * HOUR)]),
            [Some(FLOOR), Some(FLOOR + 9 * HOUR)]
        );
    }

    #[test]
    fn the_correction_of_a_clock_that_was_hours_ahead_raises_no_doubt() {
        let readings = [(0, STORED + 2 * HOUR), (30, STORED + 90)];
        assert_eq!(doubts(Some(STORED), readings), [None, None]);
    }

    #[test]
    fn evidence_ends_a_doubt_for_good_unless_the_date_is_before_the_floor() {
        let seconds = Duration::from_secs;
        for (clock, stays) in [(2 * STORED, false), (FLOOR, false), (FLOOR - 1, true)] {
            let reading = Reading {
                unix: seconds(clock),
                instant: now(),
            };
            let mut judge = ClockJudge::new(reading, Some(seconds(STORED)), seconds(FLOOR));
            let is_in_doubt = [false, true, false].map(|is_confirmed| {
                judge
                    .observe(reading, || is_confirmed)
                    .0
                    .remembered
                    .is_some()
            });
            assert_eq!(is_in_doubt, [true, stays, stays]);
        }
    }
}
