//! The JSON types of the API for block lists. Fields are only ever added.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Instant;

use portolan_clients::ClientNameRule;
use portolan_filtering::index::{HouseholdIndex, IndexedGroup};
use portolan_filtering::service_catalog::Service;
use portolan_household::group::default_name;
use portolan_household::pause::Pause;
use portolan_household::rule::{NamePattern, Rule, RuleAction, RuleSlot};
use portolan_household::{Audience, Stored};
use portolan_inspection::active::block::format_location;
use portolan_inspection::text::format_timestamp;
use portolan_runtime::clock::now;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::device_names::DeviceNames;
use super::outlook::named_client;
use crate::status::ListStatus;

/// The state of blocking for the clients without a group.
#[derive(Clone, Debug, Serialize, JsonSchema)]
#[schemars(rename = "BlockState")]
pub(crate) struct BlockStateItem {
    /// The number of seconds until the pause for all clients ends, if there is one.
    pub paused_s: Option<u64>,
    /// Whether lists apply to the default group.
    pub filtering: bool,
    /// Whether the default group has safe search.
    pub safe_search: bool,
    /// The number of seconds between two downloads of a list.
    pub refresh_s: u64,
}

/// A block list or an allow list, as listed in the API.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "BlockList")]
pub(crate) struct BlockListItem {
    /// The short name that clients see in extended errors.
    pub name: String,
    /// The path or the URL.
    pub source: String,
    /// The use of the list: `blocklist` or `allowlist`.
    #[schemars(extend("enum" = ["blocklist", "allowlist"]))]
    #[schemars(with = "String")]
    pub kind: BlockListKind,
    /// The number of rules in use.
    pub rules: usize,
    /// The number of lines that were not understood.
    pub skipped_lines: usize,
    /// The number of queries that the list has blocked.
    pub blocked_queries: u64,
    /// The time at which the list was last loaded or found unchanged, in UTC.
    pub last_success: Option<String>,
    /// The reason why the last attempt failed, if it did.
    pub error: Option<String>,
    /// The file and line that configure the list, or `None` if it is a setting.
    pub location: Option<String>,
    /// The groups to which the list applies; empty for all that filter.
    pub groups: Vec<String>,
    /// The exceptions of a list for all groups, including those that are created later. `groups` then
    /// has the others that exist now.
    pub except_groups: Vec<String>,
    /// Whether the list is switched off.
    pub disabled: bool,
    /// Whether the list also blocks during a pause.
    pub always: bool,
    /// Whether the list is not for all groups, and the request was not authorized. Its groups and its
    /// blocked queries are then left out.
    pub private: bool,
}

/// An allow or deny rule that was added at run time, as listed in the API.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "BlockRule")]
pub(crate) struct BlockRuleItem {
    /// The name, a regular expression between slashes, or `service:ID`.
    pub name: String,
    /// The clients to which the rule applies, or `None` for all.
    pub client: Option<String>,
    /// The effect: `allow` or `deny`.
    #[schemars(extend("enum" = ["allow", "deny"]))]
    #[schemars(with = "String")]
    pub action: BlockRuleEffect,
    /// The author of the rule.
    pub author: String,
    /// The group to which the rule is limited, if any.
    pub group: Option<String>,
    /// Whether the rule leaves out the subdomains.
    pub exact: bool,
    /// A note for people.
    pub comment: Option<String>,
    /// Whether a deny rule holds during a pause, or an allow rule during offline time.
    pub always: bool,
    /// The weekly times to which the rule is limited, if any.
    pub during: Vec<String>,
    /// The number of seconds until the rule ends, if it does.
    pub remaining_s: Option<u64>,
    /// The name of the device, if `client` is a MAC address whose device has one.
    pub client_name: Option<String>,
}

/// A service that a rule can name, as listed in the API.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Service")]
pub(crate) struct ServiceItem {
    /// The ID, which follows `service:` in a rule.
    pub id: String,
    /// The name that its users know.
    pub name: String,
    /// The kind of service, such as `gaming`.
    pub group: Option<String>,
    /// The number of its rules in the catalog.
    pub rules: usize,
}

/// A pause of blocking, as listed in the API.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "BlockPause")]
pub(crate) struct BlockPauseItem {
    /// The clients to which the pause applies, or `None` for all.
    pub client: Option<String>,
    /// The number of seconds until blocking resumes.
    pub remaining_s: u64,
    /// The author of the pause.
    pub author: String,
    /// The group to which the pause is limited, if any.
    pub group: Option<String>,
}

/// A client that the settings or the configuration name, as listed in the API.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "NamedClient")]
pub(crate) struct NamedClientItem {
    /// The name.
    pub name: String,
    /// The addresses, ranges and MAC addresses that have the name.
    pub ids: Vec<String>,
    /// The name of its group.
    pub group: String,
    /// Whether the `clients` directive names it.
    pub configured: bool,
    /// The name as it was typed, if `name` is only its simplified form.
    pub label: Option<String>,
    /// Whether the client is offline now, by itself or with its group.
    pub offline: bool,
    /// The number of seconds until `offline` changes, if that is planned.
    pub changes_in_s: Option<u64>,
}

/// A group of clients, as listed in the API.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Group")]
pub(crate) struct GroupItem {
    /// The name.
    pub name: String,
    /// The named clients in the group.
    pub clients: Vec<String>,
    /// Whether lists apply.
    pub filtering: bool,
    /// Whether search engines get their safe aliases.
    pub safe_search: bool,
    /// The weekly offline times.
    pub schedule: Vec<String>,
    /// The time zone of the schedule.
    pub time_zone: Option<String>,
    /// Whether the group is offline now.
    pub offline: bool,
    /// The number of seconds until `offline` changes, if that is planned.
    pub changes_in_s: Option<u64>,
}

/// The result of a change to the settings for blocking.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "BlockChange")]
pub(crate) struct BlockChangeReport {
    /// Whether the request was stored. It is not if what it should remove or change does not exist.
    pub changed: bool,
    /// A sentence that describes the result.
    pub text: String,
    /// The reason why the change has no effect, or not for all of its clients.
    pub warning: Option<String>,
}

/// The lists, rules and pauses of a server, as `portolan block` shows them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct BlockingOverview {
    /// The lists.
    pub lists: Vec<BlockListItem>,
    /// The rules that were added at run time, or `None` if the reader may not see them.
    pub rules: Option<Vec<BlockRuleItem>>,
    /// The current pauses, or `None` if the reader may not see them.
    pub pauses: Option<Vec<BlockPauseItem>>,
}

/// The use of a list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum BlockListKind {
    /// Its names are blocked.
    Blocklist,
    /// Its names are allowed.
    Allowlist,
    /// A word that this release does not know.
    #[serde(untagged)]
    Other(String),
}

/// The effect of a listed rule.
///
/// The variants are in the order of their words, by which rules are sorted.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum BlockRuleEffect {
    /// The names are not blocked.
    Allow,
    /// The names are blocked.
    Deny,
    /// A word that this release does not know.
    #[serde(untagged)]
    Other(String),
}

impl Default for BlockListKind {
    /// Returns the empty word, which stands for no kind.
    fn default() -> Self {
        Self::Other(String::new())
    }
}

impl fmt::Display for BlockRuleEffect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

impl BlockListItem {
    pub(super) fn is_blocklist(&self) -> bool {
        self.kind == BlockListKind::Blocklist
    }

    pub(super) fn is_allowlist(&self) -> bool {
        self.kind == BlockListKind::Allowlist
    }

    pub(super) fn new(list: &ListStatus, redact: fn(&str) -> String) -> Self {
        let kind = if list.is_allowlist {
            BlockListKind::Allowlist
        } else {
            BlockListKind::Blocklist
        };
        Self {
            name: redact(&list.name),
            source: redact(&list.source),
            kind,
            rules: list.rules,
            skipped_lines: list.skipped_lines,
            blocked_queries: list.blocked_queries,
            last_success: list.last_success.map(format_timestamp),
            error: list.error.as_deref().map(redact),
            location: list.position.as_ref().map(format_location),
            groups: list.groups.clone(),
            except_groups: list.except_groups.clone(),
            disabled: list.is_disabled,
            always: list.is_always,
            private: false,
        }
    }

    /// Leaves out whom the list is for and how often it has blocked, unless it is for all.
    pub(super) fn for_visitor(self) -> Self {
        if self.groups.is_empty() && self.except_groups.is_empty() {
            self
        } else {
            Self {
                groups: Vec::new(),
                except_groups: Vec::new(),
                blocked_queries: 0,
                private: true,
                ..self
            }
        }
    }
}

impl BlockRuleItem {
    pub(super) fn new(rule: &Rule, author: &str) -> Self {
        Self {
            name: rule
                .names
                .name()
                .map_or_else(|| rule.names.to_string(), ToString::to_string),
            client: rule.audience.pattern().map(ToString::to_string),
            action: match rule.action {
                RuleAction::Allow => BlockRuleEffect::Allow,
                RuleAction::Deny => BlockRuleEffect::Deny,
            },
            author: author.to_owned(),
            group: rule.audience.group().map(|name| name.to_string()),
            exact: matches!(rule.names, NamePattern::Exact(_)),
            comment: Some(rule.comment.clone()).filter(|comment| !comment.is_empty()),
            always: rule.is_always
                && (rule.action == RuleAction::Deny || rule.audience != Audience::All),
            during: rule
                .time
                .schedules()
                .iter()
                .map(ToString::to_string)
                .collect(),
            remaining_s: rule.time.end().map(seconds_until),
            client_name: None,
        }
    }

    pub(super) fn with_client_name(self, names: &DeviceNames) -> Self {
        let name = self.client.as_deref().and_then(|client| names.get(client));
        Self {
            client_name: name.map(str::to_owned),
            ..self
        }
    }

    pub(super) fn allows(&self) -> bool {
        self.action == BlockRuleEffect::Allow
    }

    pub(super) fn slot(&self) -> RuleSlot {
        match self.remaining_s {
            Some(_) => RuleSlot::Temporary,
            None if self.during.is_empty() => RuleSlot::Lasting,
            None => RuleSlot::Weekly,
        }
    }

    /// Returns the fields of the form that removes the rule.
    pub(super) fn removal_fields(&self) -> Vec<(&'static str, String)> {
        let mut fields = self.form_fields("forget");
        fields.push(("only", self.slot().as_str().to_owned()));
        fields.push(("effect", self.action.to_string()));
        fields
    }

    /// Returns the fields of the form that adds the rule.
    pub(super) fn addition_fields(&self) -> Vec<(&'static str, String)> {
        let options = [
            ("comment", self.comment.clone()),
            (
                "always",
                Some(if self.always { "on" } else { "off" }.to_owned()),
            ),
            (
                "during",
                Some(self.during.join(";")).filter(|times| !times.is_empty()),
            ),
            ("for", self.remaining_s.map(|seconds| format!("{seconds}s"))),
        ];
        let mut fields = self.form_fields(&self.action.to_string());
        fields.extend(
            options
                .into_iter()
                .filter_map(|(field, value)| Some((field, value?))),
        );
        fields
    }

    fn form_fields(&self, action: &str) -> Vec<(&'static str, String)> {
        let fields = [
            ("action", Some(action)),
            ("name", Some(&self.name)),
            ("client", self.client.as_deref()),
            ("group", self.group.as_deref()),
            ("exact", self.exact.then_some("on")),
        ];
        fields
            .into_iter()
            .filter_map(|(field, value)| Some((field, value?.to_owned())))
            .collect()
    }
}

impl From<&Stored<Pause>> for BlockPauseItem {
    fn from(pause: &Stored<Pause>) -> Self {
        Self {
            client: pause.audience.pattern().map(ToString::to_string),
            remaining_s: seconds_until(pause.until),
            author: pause.author.to_string(),
            group: pause.audience.group().map(|name| name.to_string()),
        }
    }
}

impl NamedClientItem {
    /// Returns the clients of the settings and of the `configured` names, ordered by name.
    pub(super) fn all(index: &HouseholdIndex, configured: &[ClientNameRule]) -> Vec<Self> {
        let mut items = BTreeMap::new();
        let configured = configured
            .iter()
            .map(|it| (it.name, &it.ids, default_name(), true));
        let stored = index
            .household
            .clients()
            .iter()
            .map(|it| (it.name, &it.ids, it.group, false));
        for (name, ids, group, configured) in configured.chain(stored) {
            let state = index.state_of(&named_client(name, ids), now());
            let item = items.entry(name.to_string()).or_insert_with(|| Self {
                label: index.household.label(name).map(str::to_owned),
                offline: state.is_offline,
                changes_in_s: state.until.map(|until| seconds_until(until) + 1),
                name: name.to_string(),
                ids: Vec::new(),
                group: String::new(),
                configured,
            });
            item.ids.extend(ids.iter().map(ToString::to_string));
            item.group = group.to_string();
        }
        items.into_values().collect()
    }
}

impl GroupItem {
    pub(super) fn new(index: &HouseholdIndex, group: &IndexedGroup) -> Self {
        let now = now();
        let settings = &group.settings;
        let state = group.offline.state(now);
        Self {
            name: settings.name.to_string(),
            clients: index
                .household
                .clients_of(settings.name)
                .map(|it| it.name.to_string())
                .collect(),
            filtering: settings.filtering,
            safe_search: settings.safe_search,
            schedule: settings.offline.iter().map(ToString::to_string).collect(),
            time_zone: settings.time_zone.clone(),
            offline: state.is_offline,
            changes_in_s: state.until.map(|until| (until - now).as_secs() + 1),
        }
    }
}

impl From<&Service> for ServiceItem {
    fn from(service: &Service) -> Self {
        Self {
            id: service.id.to_string(),
            name: service.name.clone(),
            group: service.group.clone(),
            rules: service.rules,
        }
    }
}

fn seconds_until(end: Instant) -> u64 {
    end.saturating_duration_since(now()).as_secs().max(1)
}
