//! Groups of clients.
//!
//! | Key | Value |
//! |---|---|
//! | `group/NAME` | [`GroupSettings`] in JSON |
//! | `group-state/NAME` | `offline` or `online`, which overrides the schedule for its lifetime |

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use portolan_clients::ClientName;
use portolan_state::{SettingEdits, SettingsSnapshot};
use serde::{Deserialize, Serialize};

use super::Moment;
use super::clients::NamedClient;
use super::lists::AddedList;
use super::schedule::{Schedule, time_zone};
use crate::list::SharedList;

/// A group, with everything that queries need of it.
#[derive(Debug)]
pub(crate) struct Group {
    pub(crate) name: ClientName,
    pub(crate) settings: GroupSettings,
    /// The lists of the settings that apply to it.
    pub(crate) lists: Vec<GroupList>,
    /// The coming offline periods, in the order of their starts. They do not touch.
    offline: Vec<OfflinePeriod>,
}

/// The stored form of a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct GroupSettings {
    pub filtering: bool,
    pub safe_search: bool,
    /// The offline times, each in the text form of a [`Schedule`].
    pub offline: Vec<String>,
    pub time_zone: Option<String>,
}

/// A list of the settings, as one group uses it.
#[derive(Debug)]
pub(crate) struct GroupList {
    pub(crate) list: Arc<SharedList>,
    pub is_allowlist: bool,
    /// Whether the list names the group, rather than applying to all.
    pub(crate) is_chosen: bool,
}

/// Whether a group is offline at one moment, and until when.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct GroupState {
    pub(crate) is_offline: bool,
    /// The time of the next change, if one is planned.
    pub(crate) until: Option<Instant>,
}

#[derive(Clone, Copy, Debug)]
struct OfflinePeriod {
    start: Instant,
    /// The end, or `None` if the group stays offline until someone changes that.
    end: Option<Instant>,
}

/// The name of the group of all clients that are in no other.
pub const DEFAULT_GROUP: &str = "default";

pub const MAX_GROUPS: usize = 64;

/// The maximum number of offline times of a group, all of which must fit into one setting.
pub const MAX_SCHEDULES: usize = 14;

/// A week in which the clocks go back.
const WEEK: Duration = Duration::from_hours(7 * 24 + 1);

const PREFIX: &str = "group/";

const STATE_PREFIX: &str = "group-state/";

const OFFLINE: &str = "offline";

const ONLINE: &str = "online";

impl Group {
    /// Returns the default group as it is without any settings.
    pub(super) fn unconfigured() -> Self {
        Self {
            name: default_name(),
            settings: GroupSettings::default(),
            lists: Vec::new(),
            offline: Vec::new(),
        }
    }

    /// Returns the default group and the others.
    pub(super) fn all(
        settings: &SettingsSnapshot,
        now: Moment,
        lists: &[AddedList],
    ) -> (Self, Vec<Self>) {
        let group = |name: ClientName, own: GroupSettings| Self {
            name,
            lists: lists
                .iter()
                .filter_map(|list| GroupList::new(list, name))
                .collect(),
            offline: offline_periods(settings, name, &own, now),
            settings: own,
        };
        let mut others = GroupSettings::all(settings, now.instant);
        let default = others.remove(&default_name());
        (
            group(default_name(), default.unwrap_or_default()),
            others
                .into_iter()
                .map(|(name, own)| group(name, own))
                .collect(),
        )
    }

    pub(super) fn is_ever_offline(&self) -> bool {
        !self.offline.is_empty()
    }

    #[inline]
    pub(crate) fn state(&self, now: Instant) -> GroupState {
        let mut periods = self.offline.iter();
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

impl GroupList {
    fn new(list: &AddedList, group: ClientName) -> Option<Self> {
        let groups = &list.settings.groups;
        let is_chosen = groups.iter().any(|name| name == group.as_str());
        let running = list
            .running
            .as_ref()
            .filter(|_| is_chosen || groups.is_empty())?;
        Some(Self {
            list: Arc::clone(&running.list),
            is_allowlist: list.settings.is_allowlist,
            is_chosen,
        })
    }
}

impl GroupSettings {
    /// Returns the groups that exist: the default one, those that are stored, and those that a
    /// client was put into while another member removed them.
    pub(crate) fn all(settings: &SettingsSnapshot, now: Instant) -> BTreeMap<ClientName, Self> {
        let in_use = NamedClient::all(settings, now).map(|client| client.group);
        let in_use = in_use
            .chain([default_name()])
            .map(|name| (name, Self::default()));
        let stored = settings.below(PREFIX, now).filter_map(|(name, setting)| {
            Some((
                ClientName::parse(name)?,
                serde_json::from_str(setting.value).ok()?,
            ))
        });
        let mut groups: BTreeMap<_, _> = in_use.collect();
        groups.extend(stored);
        groups
    }

    pub(crate) fn find(
        settings: &SettingsSnapshot,
        name: ClientName,
        now: Instant,
    ) -> Option<Self> {
        Self::all(settings, now).remove(&name)
    }

    pub(crate) fn store(&self, name: ClientName, edits: &mut SettingEdits) {
        edits.set_json(format!("{PREFIX}{name}"), self);
    }

    pub(crate) fn delete(name: ClientName, edits: &mut SettingEdits) {
        edits.delete(format!("{PREFIX}{name}"));
        edits.delete(state_key(name));
    }

    /// Takes a group offline, whatever its schedule says.
    pub(crate) fn store_offline(
        name: ClientName,
        duration: Option<Duration>,
        edits: &mut SettingEdits,
    ) {
        edits.set(state_key(name), OFFLINE, duration);
    }

    /// Brings a group online until the next start of its schedule.
    pub(crate) fn store_online(&self, name: ClientName, now: Moment, edits: &mut SettingEdits) {
        let periods = self.scheduled_periods(now);
        let has_begun = |period: &OfflinePeriod| period.start <= now.instant;
        let next = periods.iter().find(|period| !has_begun(period));
        match next.filter(|_| periods.iter().any(has_begun)) {
            Some(next) => edits.set(state_key(name), ONLINE, Some(next.start - now.instant)),
            None => edits.delete(state_key(name)),
        }
    }

    /// Ends [`Self::store_online`], whose end belongs to the schedule from before a change.
    pub(crate) fn end_online(
        settings: &SettingsSnapshot,
        name: ClientName,
        now: Instant,
        edits: &mut SettingEdits,
    ) {
        if settings
            .get(&state_key(name), now)
            .is_some_and(|state| state.value == ONLINE)
        {
            edits.delete(state_key(name));
        }
    }

    /// Returns the periods of the schedule that have not ended, in the order of their starts.
    fn scheduled_periods(&self, now: Moment) -> Vec<OfflinePeriod> {
        let Some(zone) = self
            .time_zone
            .as_deref()
            .and_then(|name| time_zone(name).ok())
        else {
            return Vec::new();
        };
        let schedules = self.offline.iter().filter_map(|text| text.parse().ok());
        let periods = schedules.flat_map(|schedule: Schedule| schedule.periods(&zone, now.unix));
        let periods = periods.map(|period| OfflinePeriod {
            start: now.instant_of(period.start),
            end: Some(now.instant_of(period.end)),
        });
        let mut periods: Vec<_> = periods.filter(|it| it.end > Some(it.start)).collect();
        periods.sort_by_key(|period| period.start);
        periods
    }
}

impl Default for GroupSettings {
    fn default() -> Self {
        Self {
            filtering: true,
            safe_search: false,
            offline: Vec::new(),
            time_zone: None,
        }
    }
}

pub fn default_name() -> ClientName {
    ClientName::parse(DEFAULT_GROUP).expect("it is a valid name")
}

/// Applies a group's override to its schedule, and joins the periods that touch.
fn offline_periods(
    settings: &SettingsSnapshot,
    name: ClientName,
    own: &GroupSettings,
    now: Moment,
) -> Vec<OfflinePeriod> {
    let mut periods = own.scheduled_periods(now);
    let horizon = periods.iter().filter_map(|period| period.end).max();
    let state = settings.get(&state_key(name), now.instant);
    match state.map(|state| (state.value, state.expires)) {
        Some((OFFLINE, end)) => {
            let start = now.instant;
            periods.insert(0, OfflinePeriod { start, end });
        }
        Some((ONLINE, Some(end))) => {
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
    periods
}

fn state_key(name: ClientName) -> String {
    format!("{STATE_PREFIX}{name}")
}
