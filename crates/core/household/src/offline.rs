//! The periods in which a group is offline.

use std::time::{Duration, Instant};

use portolan_runtime::clock::TimeOfDay;

use crate::group::{Group, GroupOverride};
use crate::{Stored, time_zone};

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

/// Whether a group is offline at one moment, and until when.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct GroupState {
    /// Whether the group is offline.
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

impl OfflinePeriods {
    /// Applies a group's override to its schedule, and joins the periods that touch.
    pub(crate) fn new(group: &Group, state: Option<&Stored<GroupOverride>>, now: Moment) -> Self {
        let mut periods = scheduled_periods(group, now);
        let horizon = periods.iter().filter_map(|period| period.end).max();
        match state.map(|state| (state.is_offline, state.ends)) {
            Some((true, end)) => {
                let start = now.instant;
                periods.insert(0, OfflinePeriod { start, end });
            }
            Some((false, Some(end))) => {
                periods.retain(|period| period.end > Some(end));
                for period in &mut periods {
                    period.start = period.start.max(end);
                }
            }
            _ => {}
        }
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
    pub fn state(&self, now: Instant) -> GroupState {
        let mut periods = self.0.iter();
        match periods.find(|period| period.end.is_none_or(|end| now < end)) {
            None => GroupState::default(),
            Some(period) if now < period.start => GroupState {
                is_offline: false,
                until: Some(period.start),
            },
            Some(period) => GroupState {
                is_offline: true,
                until: period.end,
            },
        }
    }
}

/// Returns the next start of a group's schedule, if the schedule has it offline now.
pub(crate) fn next_start_while_offline(group: &Group, now: Moment) -> Option<Instant> {
    let periods = scheduled_periods(group, now);
    let mut starts = periods.iter().map(|period| period.start);
    starts.next().filter(|first| *first <= now.instant)?;
    starts.find(|start| *start > now.instant)
}

/// Returns the periods of the schedule that have not ended, in the order of their starts. While the
/// clock is in doubt, they are those of both times.
fn scheduled_periods(group: &Group, now: Moment) -> Vec<OfflinePeriod> {
    let Some(Ok(zone)) = group.time_zone.as_deref().map(time_zone) else {
        return Vec::new();
    };
    let mut periods = Vec::new();
    for unix in now.time.remembered.into_iter().chain([now.time.clock]) {
        let instant_of = |seconds: i64| {
            let time = Duration::from_secs(seconds.try_into().unwrap_or(0));
            now.instant + time.saturating_sub(unix)
        };
        let scheduled = group
            .offline
            .iter()
            .flat_map(|schedule| schedule.periods(&zone, unix));
        periods.extend(scheduled.map(|period| OfflinePeriod {
            start: instant_of(period.start),
            end: Some(instant_of(period.end)),
        }));
    }
    periods.retain(|period| period.end > Some(period.start));
    periods.sort_by_key(|period| period.start);
    periods
}
