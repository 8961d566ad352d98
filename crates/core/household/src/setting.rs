//! The kinds of keys, a setting of any kind, and the edits that store one.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Deref;
use std::time::{Duration, Instant};

use portolan_forward::UpstreamChoice;
use portolan_state::{ActiveSetting, SettingEdits};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

use crate::client::Client;
use crate::exception::OfflineException;
use crate::group::{Group, GroupOverride};
use crate::host::OftenOffHost;
use crate::list::List;
use crate::pause::Pause;
use crate::record::CustomRrset;
use crate::rule::{self, Rule, RuleAction};
use crate::upstreams;

/// One entry of the stored settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Setting {
    /// An allow or deny rule, without its comment and its mark.
    Rule(Rule),
    /// The comment of a rule.
    Comment {
        /// The key of the rule.
        rule: String,
        /// The text.
        text: String,
    },
    /// The mark of a rule that does not have the default one.
    Mark {
        /// The key of the rule.
        rule: String,
        /// The value of [`Rule::is_always`].
        is_always: bool,
    },
    /// A pause of blocking.
    Pause(Pause),
    /// A block list or an allow list.
    List(List),
    /// A named client.
    Client(Client),
    /// A group of clients.
    Group(Group),
    /// An exception to the schedule of a group.
    GroupOverride(GroupOverride),
    /// The offline time of a client, or extra time.
    Exception(OfflineException),
    /// The custom records of a name and type.
    Records(CustomRrset),
    /// A host whose absence is no fault.
    OftenOff(OftenOffHost),
    /// The servers for public names, or for a zone.
    Upstreams(UpstreamChoice),
}

/// The settings whose keys have the same start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the labels describe the variants")]
pub enum SettingKind {
    Rule,
    ExactRule,
    RegexRule,
    ServiceRule,
    WeeklyRule,
    TemporaryRule,
    Comment,
    Mark,
    Pause,
    List,
    Client,
    Group,
    GroupOverride,
    ClientOffline,
    ExtraTime,
    Records,
    Host,
    Upstreams,
}

/// A setting with the facts that the store keeps about it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stored<T> {
    /// The setting.
    pub value: T,
    /// The user or token that made the change.
    pub author: Box<str>,
    /// The time at which the setting ends, if it does.
    pub ends: Option<Instant>,
    /// A number that is higher for a later change.
    pub(crate) version: u64,
}

/// A change to one key of the stored settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Edit {
    /// The key.
    pub key: String,
    /// The new value, or `None` to delete the key.
    pub value: Option<String>,
    /// The time after which the value ends.
    pub lifetime: Option<Duration>,
    /// Whether it only follows from other changes, and so must not overtake a person's change of the key.
    pub is_amendment: bool,
}

/// The first part of a value that was skipped because it is invalid or unknown.
///
/// The rest of such a value applies, because a member of a later release may have written it. A
/// restore refuses it, because a misspelled field would silently get its default.
#[derive(Debug, Default)]
pub(crate) struct SkippedPart(pub(crate) Option<String>);

/// The fields of a value in JSON that this release does not know.
pub(crate) type UnknownFields = BTreeMap<String, IgnoredAny>;

impl Setting {
    /// Parses a stored setting. The error describes the mistake.
    pub(crate) fn parse(
        stored: &ActiveSetting<'_>,
        skipped: &mut SkippedPart,
    ) -> Result<Self, String> {
        let (kind, name) = SettingKind::of(stored.key).ok_or("this release has no such setting")?;
        let value = stored.value;
        Ok(match kind {
            SettingKind::Rule
            | SettingKind::ExactRule
            | SettingKind::RegexRule
            | SettingKind::ServiceRule
            | SettingKind::WeeklyRule
            | SettingKind::TemporaryRule => {
                Self::Rule(Rule::parse(kind, name, value, stored.expires)?)
            }
            SettingKind::Mark => Self::Mark {
                rule: rule::rule_key_from(name),
                is_always: match value {
                    "on" | "off" => value == "on",
                    _ => return Err("the value must be on or off".to_owned()),
                },
            },
            SettingKind::Comment => Self::Comment {
                rule: rule::rule_key_from(name),
                text: one_line(value)?.to_owned(),
            },
            SettingKind::Pause => Self::Pause(Pause::parse(name, value, stored.expires)?),
            SettingKind::List => Self::List(List::parse(name, value, skipped)?),
            SettingKind::Client => Self::Client(Client::parse(name, value, skipped)?),
            SettingKind::Group => Self::Group(Group::parse(name, value, skipped)?),
            SettingKind::GroupOverride => Self::GroupOverride(GroupOverride::parse(name, value)?),
            SettingKind::ClientOffline | SettingKind::ExtraTime => {
                Self::Exception(OfflineException::parse(kind, name, value, stored.expires)?)
            }
            SettingKind::Records => Self::Records(CustomRrset::parse(name, value)?),
            SettingKind::Host => Self::OftenOff(OftenOffHost::parse(name, value)?),
            SettingKind::Upstreams => Self::Upstreams(upstreams::parse(name, value, skipped)?),
        })
    }

    /// Returns the key under which the setting is stored.
    pub fn key(&self) -> String {
        match self {
            Self::Rule(rule) => rule.key(),
            Self::Comment { rule, .. } => rule::annotation_key(SettingKind::Comment, rule),
            Self::Mark { rule, .. } => rule::annotation_key(SettingKind::Mark, rule),
            Self::Exception(exception) => exception.key(),
            Self::Pause(pause) => Pause::key(&pause.audience),
            Self::List(list) => SettingKind::List.key(&list.name),
            Self::Client(client) => SettingKind::Client.key(client.name),
            Self::Group(group) => SettingKind::Group.key(group.name),
            Self::GroupOverride(state) => SettingKind::GroupOverride.key(state.group),
            Self::Records(records) => records.key(),
            Self::OftenOff(host) => SettingKind::Host.key(&host.name),
            Self::Upstreams(choice) => upstreams::key(&choice.zone),
        }
    }

    /// Returns the stored value.
    pub fn encode(&self) -> String {
        match self {
            Self::Rule(rule) => rule.encode(),
            Self::Mark { is_always, .. } => if *is_always { "on" } else { "off" }.to_owned(),
            Self::Exception(exception) => exception.encode(),
            Self::Comment { text, .. } => text.clone(),
            Self::Pause(_) => Pause::VALUE.to_owned(),
            Self::List(list) => list.encode(),
            Self::Client(client) => client.encode(),
            Self::Group(group) => group.encode(),
            Self::GroupOverride(state) => state.encode().to_owned(),
            Self::Records(records) => records.encode(),
            Self::OftenOff(_) => OftenOffHost::VALUE.to_owned(),
            Self::Upstreams(choice) => upstreams::encode(choice),
        }
    }
}

impl SettingKind {
    const ALL: [Self; 18] = [
        Self::Rule,
        Self::ExactRule,
        Self::RegexRule,
        Self::ServiceRule,
        Self::WeeklyRule,
        Self::TemporaryRule,
        Self::Comment,
        Self::Mark,
        Self::Pause,
        Self::List,
        Self::Client,
        Self::Group,
        Self::GroupOverride,
        Self::ClientOffline,
        Self::ExtraTime,
        Self::Records,
        Self::Host,
        Self::Upstreams,
    ];

    /// Returns the kind of a key and the rest of it, or `None` if it is no setting of a household.
    pub fn of(key: &str) -> Option<(Self, &str)> {
        Self::ALL
            .into_iter()
            .find_map(|kind| Some((kind, key.strip_prefix(kind.prefix())?)))
    }

    /// Returns the start of the keys.
    pub const fn prefix(self) -> &'static str {
        match self {
            Self::Rule => "block/rule/",
            Self::ExactRule => "block/exact/",
            Self::RegexRule => "block/regex/",
            Self::ServiceRule => "block/service/",
            Self::WeeklyRule => "block/weekly/",
            Self::TemporaryRule => "block/temporary/",
            Self::Comment => "block/comment/",
            Self::Mark => "block/always/",
            Self::Pause => "block/pause/",
            Self::List => "block/list/",
            Self::Client => "client/",
            Self::Group => "group/",
            Self::GroupOverride => "group-state/",
            Self::ClientOffline => "client-offline/",
            Self::ExtraTime => "extra-time/",
            Self::Records => "record/",
            Self::Host => "host/",
            Self::Upstreams => "upstreams/",
        }
    }

    /// Returns the heading under which a restore reports the changes.
    pub const fn label(self) -> &'static str {
        match self {
            Self::Rule => "Rules",
            Self::ExactRule => "Exact rules",
            Self::RegexRule => "Regular expressions",
            Self::ServiceRule => "Services",
            Self::WeeklyRule => "Weekly rules",
            Self::TemporaryRule => "Temporary rules",
            Self::Comment => "Comments",
            Self::Mark => "Marks of rules",
            Self::Pause => "Pauses",
            Self::List => "Lists",
            Self::Client => "Clients",
            Self::Group => "Groups",
            Self::GroupOverride => "Offline states",
            Self::ClientOffline => "Offline clients",
            Self::ExtraTime => "Extra time",
            Self::Records => "Custom records",
            Self::Host => "Hosts that are often off",
            Self::Upstreams => "Upstreams",
        }
    }

    pub(crate) fn key(self, rest: impl fmt::Display) -> String {
        format!("{}{rest}", self.prefix())
    }
}

impl<T> Stored<T> {
    pub(crate) fn read(value: T, stored: &ActiveSetting<'_>) -> Self {
        Self {
            value,
            author: stored.author.into(),
            ends: stored.expires,
            version: stored.version,
        }
    }

    /// Wraps a setting that is not stored yet, and so is later than all others.
    pub(crate) fn latest(value: T, ends: Option<Instant>) -> Self {
        Self {
            value,
            author: Box::default(),
            ends,
            version: u64::MAX,
        }
    }
}

impl<T> Deref for Stored<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}

impl Edit {
    pub(crate) fn set(setting: &Setting, ends: Option<Instant>, now: Instant) -> Self {
        Self {
            key: setting.key(),
            value: Some(setting.encode()),
            lifetime: ends.map(|end| end.saturating_duration_since(now)),
            is_amendment: false,
        }
    }

    /// Returns the edit that deletes a key.
    pub fn delete(key: String) -> Self {
        Self {
            key,
            value: None,
            lifetime: None,
            is_amendment: false,
        }
    }

    pub(crate) fn into_amendment(self) -> Self {
        Self {
            is_amendment: true,
            ..self
        }
    }

    /// Adds the edit to an update of the stored settings.
    pub fn add_to(self, edits: &mut SettingEdits) {
        match self.value {
            value if self.is_amendment => edits.amend(self.key, value, self.lifetime, None),
            Some(value) => edits.set(self.key, value, self.lifetime),
            None => edits.delete(self.key),
        }
    }
}

/// Returns whether a temporary setting stays in effect while the clock is in doubt. Those that lift a
/// restriction end, and so do logins.
pub fn stays_in_doubt(stored: &ActiveSetting<'_>) -> bool {
    match Setting::parse(stored, &mut SkippedPart::default()) {
        Err(_) | Ok(Setting::Pause(_)) => false,
        Ok(Setting::Rule(rule)) => rule.action == RuleAction::Deny,
        Ok(Setting::List(list)) => !list.is_allowlist,
        Ok(Setting::GroupOverride(state)) => state.is_offline,
        Ok(Setting::Exception(exception)) => exception.is_offline(),
        Ok(
            Setting::Comment { .. }
            | Setting::Mark { .. }
            | Setting::Client(_)
            | Setting::Group(_)
            | Setting::Records(_)
            | Setting::OftenOff(_)
            | Setting::Upstreams(_),
        ) => true,
    }
}

impl SkippedPart {
    /// Returns a part that is valid, and remembers the mistake in one that is not.
    pub(crate) fn keep_valid<T>(&mut self, part: Result<T, String>) -> Option<T> {
        part.map_err(|mistake| self.0.get_or_insert(mistake)).ok()
    }

    pub(crate) fn add_fields(&mut self, unknown: &UnknownFields) {
        if let Some(field) = unknown.keys().next() {
            self.0
                .get_or_insert_with(|| format!("this release has no field {field:?}"));
        }
    }
}

pub(crate) fn from_json<'a, T: Deserialize<'a>>(value: &'a str) -> Result<T, String> {
    serde_json::from_str(value).map_err(|error| format!("the value is invalid ({error})"))
}

pub(crate) fn to_json(value: &impl Serialize) -> String {
    // Settings consist of strings, numbers and lists, whose serialization cannot fail.
    serde_json::to_string(value).unwrap_or_default()
}

pub(crate) fn one_line(text: &str) -> Result<&str, String> {
    if text.contains(char::is_control) {
        Err("the text must be one line without control characters".to_owned())
    } else {
        Ok(text)
    }
}
