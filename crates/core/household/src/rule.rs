//! The allow and deny rules that people add at run time.
//!
//! | Key | Value |
//! |---|---|
//! | `block/rule/NAME[ AUDIENCE]`, for a name and its subdomains | `allow` or `deny` |
//! | `block/exact/NAME[ AUDIENCE]` | `allow` or `deny` |
//! | `block/regex/EXPRESSION[ AUDIENCE]` | `allow` or `deny` |
//! | `block/service/ID[ AUDIENCE]` | `allow` or `deny` |
//! | `block/weekly/ACTION/` and the rest of one of these keys | The action, a space, and schedules separated by `; ` |
//! | `block/temporary/ACTION/` and the rest of one of the first four | The action, with a lifetime |
//! | `block/comment/` and the rest of any of these keys | The comment |
//! | `block/always/` and the rest of any of them | `on` or `off`, if that is not the default |

mod time;

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;
use std::time::Instant;

use portolan_proto::Name;

pub use self::time::{MAX_TIMED_RULES, RuleSlot, RuleTime, RulesInEffect};
use crate::expression::Expression;
use crate::service::ServiceId;
use crate::{Audience, Schedule, Setting, SettingKind};

/// An allow or deny rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rule {
    /// Whether the rule allows or blocks.
    pub action: RuleAction,
    /// The names that it matches.
    pub names: NamePattern,
    /// The clients to which it applies.
    pub audience: Audience,
    /// The time in which it applies.
    pub time: RuleTime,
    /// Whether a deny rule holds during a pause, and an allow rule for some clients during their
    /// offline time.
    pub is_always: bool,
    /// A note for people, which may be empty.
    pub comment: String,
}

/// The effect of a rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RuleAction {
    /// The names are not blocked.
    Allow,
    /// The names are blocked.
    Deny,
}

/// The names that a rule matches.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum NamePattern {
    /// A name and its subdomains.
    Subdomains(Name),
    /// Only this name.
    Exact(Name),
    /// The names that match a regular expression.
    Regex(Expression),
    /// The names that the catalog of services has for one service.
    Service(ServiceId),
}

/// The maximum number of rules.
pub const MAX_RULES: usize = 50_000;

/// The maximum number of regular expressions among them.
pub const MAX_REGEXES: usize = 2_000;

/// The maximum number of characters in a new comment.
pub const MAX_COMMENT_LENGTH: usize = 200;

/// The start that the keys of rules and of their comments share.
const COMMON_PREFIX: &str = "block/";

const NO_RULE: &str = "the rest of the key is not that of a rule";

impl Rule {
    /// Returns a lasting rule with the default mark.
    ///
    /// The defaults of the two actions are opposite. So if two members give the same names opposite
    /// rules, the mark of the one that loses cannot change the one that wins.
    pub fn new(action: RuleAction, names: NamePattern, audience: Audience) -> Self {
        Self {
            is_always: has_mark_by_default(action, &names),
            action,
            names,
            audience,
            time: RuleTime::Lasting,
            comment: String::new(),
        }
    }

    pub(crate) fn parse(
        kind: SettingKind,
        rest: &str,
        value: &str,
        ends: Option<Instant>,
    ) -> Result<Self, String> {
        let (value, time) = match kind {
            SettingKind::WeeklyRule => RuleTime::parse_weekly(value)?,
            SettingKind::TemporaryRule => (
                value,
                RuleTime::Until(ends.ok_or("a temporary rule needs the field 'ends'")?),
            ),
            _ => return Self::parse_lasting(kind, rest, value),
        };
        let rest = rest
            .strip_prefix(value)
            .and_then(|rest| rest.strip_prefix('/'));
        let key = rule_key_from(rest.ok_or("the key must have the same action as the value")?);
        let (kind, rest) = SettingKind::of(&key).ok_or(NO_RULE)?;
        Ok(Self {
            time,
            ..Self::parse_lasting(kind, rest, value)?
        })
    }

    fn parse_lasting(kind: SettingKind, rest: &str, value: &str) -> Result<Self, String> {
        let (names, audience) = rest.split_once(' ').unwrap_or((rest, ""));
        let name = || {
            Name::from_host(names)
                .ok()
                .filter(|name| !name.is_wildcard())
                .ok_or_else(|| format!("{names:?} is not a domain name"))
        };
        let action = value.parse::<RuleAction>()?;
        let names = match kind {
            SettingKind::RegexRule if names.is_empty() => {
                return Err("the regular expression is empty".to_owned());
            }
            SettingKind::RegexRule => NamePattern::Regex(Expression::unchecked(names)),
            SettingKind::ExactRule => NamePattern::Exact(name()?),
            SettingKind::Rule => NamePattern::Subdomains(name()?),
            SettingKind::ServiceRule => NamePattern::Service(names.parse()?),
            _ => return Err(NO_RULE.to_owned()),
        };
        Ok(Self::new(action, names, Audience::from_key(audience)?))
    }

    pub(crate) fn key(&self) -> String {
        let key = self.names.key(&self.audience);
        let kind = match self.time.slot() {
            RuleSlot::Lasting => return key,
            RuleSlot::Weekly => SettingKind::WeeklyRule,
            RuleSlot::Temporary => SettingKind::TemporaryRule,
        };
        let rest = key.trim_prefix(COMMON_PREFIX);
        kind.key(format_args!("{}/{rest}", self.action.as_str()))
    }

    /// Returns the place of the rule among those for the same names and clients, each of which hides the
    /// lower ones. So a short exception does not replace a longer ban.
    pub fn rank(&self) -> (RuleSlot, bool) {
        let slot = self.time.slot();
        (
            slot,
            slot != RuleSlot::Lasting && self.action == RuleAction::Allow,
        )
    }

    /// Returns the keys of the comment, the mark and the rule itself.
    pub(crate) fn keys(&self) -> [String; 3] {
        let key = self.key();
        [
            annotation_key(SettingKind::Comment, &key),
            annotation_key(SettingKind::Mark, &key),
            key,
        ]
    }

    /// Iterates over the settings that store the rule, of which the rule itself is the last.
    pub fn settings(&self) -> impl Iterator<Item = Setting> + use<> {
        let comment = (!self.comment.is_empty()).then(|| Setting::Comment {
            rule: self.key(),
            text: self.comment.clone(),
        });
        let mark = (!self.has_default_mark()).then(|| Setting::Mark {
            rule: self.key(),
            is_always: self.is_always,
        });
        comment
            .into_iter()
            .chain(mark)
            .chain([Setting::Rule(self.clone())])
    }

    pub(crate) fn encode(&self) -> String {
        match &self.time {
            RuleTime::Weekly(schedules) => {
                format!("{} {}", self.action.as_str(), Schedule::join(schedules))
            }
            RuleTime::Lasting | RuleTime::Until(_) => self.action.as_str().to_owned(),
        }
    }

    /// Returns whether the mark is the one that the rule gets unless someone chooses.
    pub fn has_default_mark(&self) -> bool {
        self.is_always == has_mark_by_default(self.action, &self.names)
    }

    /// Returns whether this is the rule for exactly these names and clients.
    pub fn is_for(&self, names: &NamePattern, audience: &Audience) -> bool {
        self.names == *names && self.audience == *audience
    }
}

impl FromStr for RuleAction {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        [Self::Allow, Self::Deny]
            .into_iter()
            .find(|action| action.as_str() == text)
            .ok_or("the value must be allow or deny")
    }
}

impl RuleAction {
    /// Returns `allow` or `deny`.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Allow => "allow",
            Self::Deny => "deny",
        }
    }

    /// Returns `allowed` or `blocked`.
    pub const fn effect(self) -> &'static str {
        match self {
            Self::Allow => "allowed",
            Self::Deny => "blocked",
        }
    }

    /// Returns the other action.
    #[must_use]
    pub const fn opposite(self) -> Self {
        match self {
            Self::Allow => Self::Deny,
            Self::Deny => Self::Allow,
        }
    }
}

impl NamePattern {
    /// Returns the name, unless this is a regular expression or a service.
    #[inline]
    pub fn name(&self) -> Option<&Name> {
        match self {
            Self::Subdomains(name) | Self::Exact(name) => Some(name),
            Self::Regex(_) | Self::Service(_) => None,
        }
    }

    /// Returns the regular expression, if this is one.
    pub fn expression(&self) -> Option<&Expression> {
        match self {
            Self::Subdomains(_) | Self::Exact(_) | Self::Service(_) => None,
            Self::Regex(expression) => Some(expression),
        }
    }

    /// Returns the service, if this is one.
    pub fn service(&self) -> Option<&ServiceId> {
        match self {
            Self::Subdomains(_) | Self::Exact(_) | Self::Regex(_) => None,
            Self::Service(id) => Some(id),
        }
    }

    /// Returns the key of the lasting rule for these names and an audience.
    pub fn key(&self, audience: &Audience) -> String {
        let key = match self {
            Self::Subdomains(name) => SettingKind::Rule.key(name),
            Self::Exact(name) => SettingKind::ExactRule.key(name),
            Self::Regex(expression) => SettingKind::RegexRule.key(expression.as_str()),
            Self::Service(id) => SettingKind::ServiceRule.key(id),
        };
        match audience {
            Audience::All => key,
            _ => format!("{key} {}", audience.key()),
        }
    }
}

/// Writes the name, the regular expression between slashes, or `service:ID`.
impl fmt::Display for NamePattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Subdomains(name) | Self::Exact(name) => f.write_str(&dotted(name)),
            Self::Regex(expression) => write!(f, "/{}/", expression.as_str()),
            Self::Service(id) => write!(f, "{}{id}", ServiceId::PREFIX),
        }
    }
}

/// Parses the name of a new rule. The error is a complete message.
pub fn rule_name(text: &str) -> Result<Name, String> {
    let shown: String = text.chars().take(100).collect();
    if text.parse::<IpAddr>().is_ok() {
        return Err(format!(
            "{shown:?} is an address: write a domain name, or put the address into a list"
        ));
    }
    // A rule includes the subdomains anyway.
    let name = Name::from_host(text.trim_prefix("*."));
    name.ok().filter(|name| !name.is_wildcard()).ok_or_else(|| {
        format!(
            "{shown:?} is not a domain name: write a name such as example.org, and put patterns \
             into a list"
        )
    })
}

/// Returns a host name without its final dot, as regular expressions and people see it.
pub fn dotted(name: &Name) -> String {
    name.to_string().trim_end_matches('.').to_owned()
}

/// Returns whether a rule is marked `always` unless someone chooses. A pause does not lift a blocked
/// service,
/// and an allowed one does not end bedtime. Rules for names had their meaning before there was a mark.
fn has_mark_by_default(action: RuleAction, names: &NamePattern) -> bool {
    (action == RuleAction::Deny) == names.service().is_some()
}

/// Returns the key of a `kind` that continues with the rest of the key of a rule.
pub(crate) fn annotation_key(kind: SettingKind, rule_key: &str) -> String {
    kind.key(rule_key.trim_prefix(COMMON_PREFIX))
}

/// Returns the key of a rule, given the rest of a key that [`annotation_key`] has made from it.
pub(crate) fn rule_key_from(rest: &str) -> String {
    format!("{COMMON_PREFIX}{rest}")
}
