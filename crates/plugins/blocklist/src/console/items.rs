//! The JSON types of the API for block lists. Fields are only ever added.

use portolan_console::text::format_timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{BlockingPause, ListStatus, RuntimeRule};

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
    pub kind: String,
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
}

/// An allow or deny rule that was added at run time, as listed in the API.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "BlockRule")]
pub(crate) struct BlockRuleItem {
    /// The name, which includes its subdomains.
    pub name: String,
    /// The clients to which the rule applies, or `None` for all.
    pub client: Option<String>,
    /// The effect: `allow` or `deny`.
    #[schemars(extend("enum" = ["allow", "deny"]))]
    pub action: String,
    /// The author of the rule.
    pub author: String,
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
}

/// The result of a change to rules, pauses or lists.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "BlockChange")]
pub(crate) struct BlockChangeReport {
    /// Whether the request had an effect. It has none if the rule to forget, the pause to end or a
    /// list to refresh does not exist.
    pub changed: bool,
    /// A sentence that describes the result.
    pub text: String,
    /// A warning if a new rule or pause matches no known client.
    pub warning: Option<String>,
}

/// The lists, rules and pauses of a server, as `portolan block` shows them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct BlockingOverview {
    /// The configured lists.
    pub lists: Vec<BlockListItem>,
    /// The rules that were added at run time, or `None` if the reader may not see them.
    pub rules: Option<Vec<BlockRuleItem>>,
    /// The current pauses, or `None` if the reader may not see them.
    pub pauses: Option<Vec<BlockPauseItem>>,
}

impl BlockListItem {
    pub(super) fn new(list: &ListStatus, redact: fn(&str) -> String) -> Self {
        let kind = match list.is_allowlist {
            true => "allowlist",
            false => "blocklist",
        };
        Self {
            name: redact(&list.name),
            source: redact(&list.source),
            kind: kind.to_owned(),
            rules: list.rules,
            skipped_lines: list.skipped_lines,
            blocked_queries: list.blocked_queries,
            last_success: list.last_success.map(format_timestamp),
            error: list.error.as_deref().map(redact),
        }
    }
}

impl From<RuntimeRule> for BlockRuleItem {
    fn from(rule: RuntimeRule) -> Self {
        Self {
            name: rule.name.to_string(),
            client: rule.client,
            action: rule.action.as_str().to_owned(),
            author: rule.author,
        }
    }
}

impl From<BlockingPause> for BlockPauseItem {
    fn from(pause: BlockingPause) -> Self {
        Self {
            client: pause.client,
            remaining_s: pause.remaining.as_secs().max(1),
            author: pause.author,
        }
    }
}
