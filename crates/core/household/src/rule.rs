//! The allow and deny rules that people add at run time.
//!
//! | Key | Value |
//! |---|---|
//! | `block/rule/NAME[ AUDIENCE]`, for a name and its subdomains | `allow` or `deny` |
//! | `block/exact/NAME[ AUDIENCE]` | `allow` or `deny` |
//! | `block/regex/EXPRESSION[ AUDIENCE]` | `allow` or `deny` |
//! | `block/comment/` and the rest of one of these keys | The comment |
//!
//! The comment has its own key, because earlier releases skip a rule with any other value.

use std::fmt;
use std::time::Instant;

use portolan_proto::Name;
use portolan_state::{SettingEdits, SettingsSnapshot};

use super::Audience;

/// An allow or deny rule that was added while the server was running.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RuntimeRule {
    /// Whether the rule allows or blocks.
    pub action: RuleAction,
    /// The names that it matches.
    pub names: NamePattern,
    /// The clients to which it applies.
    pub audience: Audience,
    /// A note for people, which may be empty.
    pub comment: String,
    /// The author of the rule.
    pub author: String,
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
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NamePattern {
    /// A name and its subdomains.
    Subdomains(Name),
    /// Only this name.
    Exact(Name),
    /// The names that match a regular expression, which contains no white space.
    Regex(String),
}

pub const MAX_RULES: usize = 50_000;

pub const MAX_REGEXES: usize = 2_000;

const REGEX_PREFIX: &str = "block/regex/";

const SUBDOMAINS_PREFIX: &str = "block/rule/";

const EXACT_PREFIX: &str = "block/exact/";

const PREFIXES: [&str; 3] = [REGEX_PREFIX, SUBDOMAINS_PREFIX, EXACT_PREFIX];

impl RuntimeRule {
    /// Iterates over the stored rules, with those for regular expressions first.
    pub fn all(settings: &SettingsSnapshot, now: Instant) -> impl Iterator<Item = Self> {
        PREFIXES.into_iter().flat_map(move |prefix| {
            settings
                .below(prefix, now)
                .filter_map(move |(rest, setting)| {
                    let (names, audience) = rest.split_once(' ').unwrap_or((rest, ""));
                    let mut actions = [RuleAction::Allow, RuleAction::Deny].into_iter();
                    let comment = settings.get(&comment_key(setting.key), now);
                    Some(Self {
                        action: actions.find(|action| action.as_str() == setting.value)?,
                        names: match prefix {
                            REGEX_PREFIX => NamePattern::Regex(names.to_owned()),
                            EXACT_PREFIX => NamePattern::Exact(Name::from_host(names).ok()?),
                            _ => NamePattern::Subdomains(Name::from_host(names).ok()?),
                        },
                        audience: Audience::from_key(audience)?,
                        comment: comment.map_or("", |it| it.value).to_owned(),
                        author: setting.author.to_owned(),
                    })
                })
        })
    }

    /// Returns the number of stored rules, and the number of regular expressions among them.
    pub fn count(settings: &SettingsSnapshot, now: Instant) -> (usize, usize) {
        let counts = PREFIXES.map(|prefix| settings.below(prefix, now).count());
        (counts.iter().sum(), counts[0])
    }

    /// Returns whether there is a rule for exactly these names and clients.
    pub fn exists(
        settings: &SettingsSnapshot,
        names: &NamePattern,
        audience: &Audience,
        now: Instant,
    ) -> bool {
        settings.get(&key(names, audience), now).is_some()
    }

    /// Stores the rule in place of any other for the same names and clients.
    pub fn store(&self, edits: &mut SettingEdits) {
        let key = key(&self.names, &self.audience);
        match self.comment.is_empty() {
            true => edits.delete(comment_key(&key)),
            false => edits.set(comment_key(&key), &self.comment, None),
        }
        edits.set(key, self.action.as_str(), None);
    }

    pub fn delete(names: &NamePattern, audience: &Audience, edits: &mut SettingEdits) {
        let key = key(names, audience);
        edits.delete(comment_key(&key));
        edits.delete(key);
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
}

impl NamePattern {
    /// Returns the name, unless this is a regular expression.
    pub fn name(&self) -> Option<&Name> {
        match self {
            Self::Subdomains(name) | Self::Exact(name) => Some(name),
            Self::Regex(_) => None,
        }
    }
}

/// Writes the name, or the regular expression between slashes.
impl fmt::Display for NamePattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Subdomains(name) | Self::Exact(name) => {
                f.write_str(name.to_string().trim_end_matches('.'))
            }
            Self::Regex(text) => write!(f, "/{text}/"),
        }
    }
}

pub fn key(names: &NamePattern, audience: &Audience) -> String {
    let key = match names {
        NamePattern::Subdomains(name) => format!("{SUBDOMAINS_PREFIX}{name}"),
        NamePattern::Exact(name) => format!("{EXACT_PREFIX}{name}"),
        NamePattern::Regex(text) => format!("{REGEX_PREFIX}{text}"),
    };
    match audience {
        Audience::All => key,
        _ => format!("{key} {}", audience.key()),
    }
}

pub fn comment_key(rule_key: &str) -> String {
    rule_key.replacen("block/", "block/comment/", 1)
}
