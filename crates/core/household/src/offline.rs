//! The periods in which a group or a client is offline.

use std::time::{Duration, Instant};

use jiff::tz::TimeZone;
use portolan_clients::ClientIdentity;
use portolan_runtime::clock::{self, TimeOfDay};

use crate::exception::{ExtraTime, OfflineException};
use crate::group::{Group, GroupOverride};
use crate::{Household, Schedule, Stored, time_zone};

/// One moment on the monotonic clock and on the time of day.
#[derive(Clone, Copy, Debug)]
pub struct Moment {
    /// The reading of the monotonic clock.
    pub instant: Instant,
    /// The time of day.
    pub time: TimeOfDay,
}

/// The offline periods of a group in the coming days, in the order of their starts. They do not touch.
#[derive(Clone, Debug, Default)]
pub struct OfflinePeriods(Vec<OfflinePeriod>);

/// Whether a group or a client is offline at one moment, and until when.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OfflineState {
    /// Whether it is offline.
    pub is_offline: bool,
    /// The time of the next change, if one is planned.
    pub until: Option<Instant>,
}

#[derive(Clone, Copy, Debug)]
struct OfflinePeriod {
    start: Instant,
    /// The end, or `None` if the group stays offline until someone changes that.
    end: Option<Instant>,
}

/// A week in which the clocks go back.
const WEEK: Duration = Duration::from_hours(7 * 24 + 1);

impl Moment {
    /// Reads both clocks.
    pub fn now() -> Self {
        Self {
            instant: clock::now(),
            time: clock::time_of_day(),
        }
    }

    /// Returns a later moment.
    #[must_use]
    pub fn after(self, delay: Duration) -> Self {
        let time = TimeOfDay {
            clock: self.time.clock + delay,
            remembered: self.time.remembered.map(|time| time + delay),
        };
        Self {
            instant: self.instant + delay,
            time,
        }
    }
}

impl OfflinePeriods {
    /// Applies a group's override, and then its extra time, to its schedule.
    pub(crate) fn new(
        group: &Group,
        state: Option<&Stored<GroupOverride>>,
        extra: Option<ExtraTime>,
        now: Moment,
    ) -> Self {
        let mut periods = scheduled_periods(group, now);
        let horizon = periods.iter().filter_map(|period| period.end).max();
        match state.map(|state| (state.is_offline, state.ends)) {
            Some((true, end)) => periods.insert(
                0,
                OfflinePeriod {
                    start: now.instant,
                    end,
                },
            ),
            Some((false, Some(end))) => leave_out(&mut periods, now.instant, end),
            _ => {}
        }
        if let Some(extra) = extra {
            leave_out(&mut periods, extra.start(now.instant), extra.end);
        }
        Self::joined(periods, horizon)
    }

    /// Joins the periods that touch. `horizon` is the end of the last one that is scheduled.
    fn joined(mut periods: Vec<OfflinePeriod>, horizon: Option<Instant>) -> Self {
        periods.dedup_by(|next, previous| {
            let touches = previous.end.is_none_or(|end| next.start <= end);
            if touches {
                previous.end = previous
                    .end
                    .zip(next.end)
                    .map(|(one, other)| one.max(other));
            }
            touches
        });
        // A schedule without a gap in a whole week never ends.
        if let [only] = &mut periods[..]
            && only.end == horizon
            && only.end > Some(only.start + WEEK)
        {
            only.end = None;
        }
        Self(periods)
    }

    /// Returns whether the group is always online.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the state of the group at a time.
    #[inline]
    pub fn state(&self, now: Instant) -> OfflineState {
        match self
            .0
            .iter()
            .find(|period| period.end.is_none_or(|end| now < end))
        {
            None => OfflineState::default(),
            Some(period) if now < period.start => OfflineState {
                is_offline: false,
                until: Some(period.start),
            },
            Some(period) => OfflineState {
                is_offline: true,
                until: period.end,
            },
        }
    }
}

impl OfflineState {
    /// Returns the time from which it is offline, if that is planned. `now` is the moment of the state.
    pub(crate) fn start(self, now: Instant) -> Option<Instant> {
        if self.is_offline {
            Some(now)
        } else {
            self.until
        }
    }
}

impl Household {
    /// Returns the state of a client whose group has these `periods`. Its own extra time comes first,
    /// then its own offline time, and then the group.
    #[inline]
    pub fn client_state(
        &self,
        client: Option<&ClientIdentity>,
        periods: &OfflinePeriods,
        now: Instant,
    ) -> OfflineState {
        match client {
            Some(client) if !self.exceptions.is_empty() => {
                let own = self
                    .exceptions
                    .iter()
                    .filter(|exception| exception.selects(client));
                state_with(own.map(|exception| &exception.value), periods, now)
            }
            _ => periods.state(now),
        }
    }
}

/// Takes the time from `start` to `end` out of some periods, which stay in the order of their starts.
fn leave_out(periods: &mut Vec<OfflinePeriod>, start: Instant, end: Instant) {
    let parts = periods.iter().flat_map(|period| {
        let before = OfflinePeriod {
            end: Some(period.end.map_or(start, |own| own.min(start))),
            ..*period
        };
        [
            before,
            OfflinePeriod {
                start: period.start.max(end),
                ..*period
            },
        ]
    });
    *periods = parts
        .filter(|part| part.end.is_none_or(|end| part.start < end))
        .collect();
    periods.sort_by_key(|period| period.start);
}

/// Applies the exceptions of a client to the periods of its group.
pub(crate) fn state_with<'a>(
    exceptions: impl Iterator<Item = &'a OfflineException>,
    periods: &OfflinePeriods,
    now: Instant,
) -> OfflineState {
    let mut extra: Option<ExtraTime> = None;
    let mut offline_until = now;
    let mut is_endless = false;
    for exception in exceptions {
        match exception {
            OfflineException::ExtraTime(_, time) => {
                extra = extra.into_iter().chain([*time]).max_by_key(|time| time.end);
            }
            OfflineException::ClientOffline(_, Some(until)) => {
                offline_until = offline_until.max(*until);
            }
            OfflineException::ClientOffline(_, None) => is_endless = true,
        }
    }
    let state_at = |time: Instant| match periods.state(time.max(offline_until)) {
        _ if is_endless => OfflineState {
            is_offline: true,
            until: None,
        },
        after if time < offline_until && !after.is_offline => OfflineState {
            is_offline: true,
            until: Some(offline_until),
        },
        after => after,
    };
    let state = state_at(now);
    let Some(extra) = extra.filter(|extra| now < extra.end) else {
        return state;
    };
    let start = extra.start(now);
    match state.until {
        // Anything else changes before the extra time starts.
        Some(until) if until < start => state,
        _ if state.is_offline && now < start => OfflineState {
            is_offline: true,
            until: Some(start),
        },
        _ => OfflineState {
            is_offline: false,
            until: state_at(extra.end).start(extra.end),
        },
    }
}

/// Returns whether one of some weekly times includes `now`, and the time at which that changes.
pub(crate) fn weekly_state(
    schedules: &[Schedule],
    zone: &TimeZone,
    now: Moment,
) -> (bool, Option<Instant>) {
    let periods = periods_of(schedules, zone, now);
    let horizon = periods.iter().filter_map(|period| period.end).max();
    let state = OfflinePeriods::joined(periods, horizon).state(now.instant);
    (state.is_offline, state.until)
}

/// Returns the next start of a group's schedule, if the schedule has it offline now.
pub(crate) fn next_start_while_offline(group: &Group, now: Moment) -> Option<Instant> {
    let periods = scheduled_periods(group, now);
    let mut starts = periods.iter().map(|period| period.start);
    starts.next().filter(|first| *first <= now.instant)?;
    starts.find(|start| *start > now.instant)
}

fn scheduled_periods(group: &Group, now: Moment) -> Vec<OfflinePeriod> {
    match group.time_zone.as_deref().map(time_zone) {
        Some(Ok(zone)) => periods_of(&group.offline, &zone, now),
        _ => Vec::new(),
    }
}

/// Returns the periods of some schedules that have not ended, in the order of their starts. While the
/// clock is in doubt, they are those of both times.
fn periods_of(schedules: &[Schedule], zone: &TimeZone, now: Moment) -> Vec<OfflinePeriod> {
    let mut periods = Vec::new();
    for unix in now.time.remembered.into_iter().chain([now.time.clock]) {
        let instant_of = |seconds: i64| {
            let time = Duration::from_secs(seconds.try_into().unwrap_or(0));
            now.instant + time.saturating_sub(unix)
        };
        let scheduled = schedules
            .iter()
            .flat_map(|schedule| schedule.periods(zone, unix));
        periods.extend(scheduled.map(|period| OfflinePeriod {
            start: instant_of(period.start),
            end: Some(instant_of(period.end)),
        }));
    }
    periods.retain(|period| period.end > Some(period.start));
    periods.sort_by_key(|period| period.start);
    periods
}
