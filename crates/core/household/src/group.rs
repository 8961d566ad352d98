//! Groups of clients.
//!
//! | Key | Value |
//! |---|---|
//! | `group/NAME` | A [`GroupValue`] in JSON |
//! | `group-state/NAME` | `offline` or `online`, which overrides the schedule for its lifetime |

use portolan_clients::ClientName;
use serde::{Deserialize, Serialize};

use crate::client::parse_name;
use crate::schedule::check_count;
use crate::setting::{SkippedPart, UnknownFields, from_json, to_json};
use crate::{Schedule, time_zone};

/// A group of clients that share their lists, safe search and offline times.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Group {
    /// The name.
    pub name: ClientName,
    /// Whether lists apply.
    pub filtering: bool,
    /// Whether search engines get their safe aliases.
    pub safe_search: bool,
    /// The weekly offline times.
    pub offline: Vec<Schedule>,
    /// The name of the time zone of those times, and of the group's weekly rules.
    pub time_zone: Option<String>,
}

/// An exception to the schedule of a group, which lasts as long as its setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GroupOverride {
    /// The name of the group.
    pub group: ClientName,
    /// Whether the group is offline or online.
    pub is_offline: bool,
}

#[derive(Serialize, Deserialize)]
#[serde(default)]
struct GroupValue {
    filtering: bool,
    safe_search: bool,
    offline: Vec<String>,
    time_zone: Option<String>,
    #[serde(flatten, skip_serializing)]
    unknown: UnknownFields,
}

/// The name of the group of all clients that are in no other.
pub const DEFAULT_GROUP: &str = "default";

/// The maximum number of groups, including the default one.
pub const MAX_GROUPS: usize = 64;

impl Group {
    /// Returns a group with the default options.
    pub fn new(name: ClientName) -> Self {
        Self {
            name,
            filtering: true,
            safe_search: false,
            offline: Vec::new(),
            time_zone: None,
        }
    }

    pub(crate) fn parse(
        name: &str,
        value: &str,
        skipped: &mut SkippedPart,
    ) -> Result<Self, String> {
        let value: GroupValue = from_json(value)?;
        skipped.add_fields(&value.unknown);
        let offline = value
            .offline
            .iter()
            .filter_map(|text| skipped.keep_valid(text.parse()));
        let group = Self {
            name: parse_name(name)?,
            filtering: value.filtering,
            safe_search: value.safe_search,
            offline: offline.collect(),
            time_zone: value.time_zone,
        };
        skipped.keep_valid(group.check_schedules());
        skipped.keep_valid(group.check_time_zone());
        Ok(group)
    }

    pub(crate) fn encode(&self) -> String {
        to_json(&GroupValue::from(self))
    }

    pub(crate) fn check_schedules(&self) -> Result<(), String> {
        check_count(&self.offline, "a group can have", "offline times")
    }

    pub(crate) fn check_time_zone(&self) -> Result<(), String> {
        match &self.time_zone {
            Some(name) => time_zone(name).map(drop),
            None if self.offline.is_empty() => Ok(()),
            None => Err("offline times need a time zone".to_owned()),
        }
    }
}

impl GroupOverride {
    pub(crate) fn parse(name: &str, value: &str) -> Result<Self, String> {
        let group = parse_name(name)?;
        [true, false]
            .map(|is_offline| Self { group, is_offline })
            .into_iter()
            .find(|state| state.encode() == value)
            .ok_or_else(|| "the value must be offline or online".to_owned())
    }

    pub(crate) fn encode(self) -> &'static str {
        if self.is_offline { "offline" } else { "online" }
    }
}

impl From<&Group> for GroupValue {
    fn from(group: &Group) -> Self {
        Self {
            filtering: group.filtering,
            safe_search: group.safe_search,
            offline: group.offline.iter().map(ToString::to_string).collect(),
            time_zone: group.time_zone.clone(),
            unknown: UnknownFields::new(),
        }
    }
}

impl Default for GroupValue {
    fn default() -> Self {
        Self::from(&Group::new(default_name()))
    }
}

/// Returns [`DEFAULT_GROUP`] as a name.
pub fn default_name() -> ClientName {
    ClientName::parse(DEFAULT_GROUP).expect("it is a valid name")
}
