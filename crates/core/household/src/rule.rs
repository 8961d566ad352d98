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
use std::net::IpAddr;

use portolan_proto::Name;

use crate::expression::Expression;
use crate::{Audience, SettingKind};

/// An allow or deny rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rule {
    /// Whether the rule allows or blocks.
    pub action: RuleAction,
    /// The names that it matches.
    pub names: NamePattern,
    /// The clients to which it applies.
    pub audience: Audience,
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
}

/// The maximum number of rules.
pub const MAX_RULES: usize = 50_000;

/// The maximum number of regular expressions among them.
pub const MAX_REGEXES: usize = 2_000;

/// The maximum number of characters in a new comment.
pub const MAX_COMMENT_LENGTH: usize = 200;

/// The start that the keys of rules and of their comments share.
const COMMON_PREFIX: &str = "block/";

impl Rule {
    pub(crate) fn parse(kind: SettingKind, rest: &str, value: &str) -> Result<Self, String> {
        let (names, audience) = rest.split_once(' ').unwrap_or((rest, ""));
        let name = || {
            let name = Name::from_host(names)
                .ok()
                .filter(|name| !name.is_wildcard());
            name.ok_or_else(|| format!("{names:?} is not a domain name"))
        };
        let mut actions = [RuleAction::Allow, RuleAction::Deny].into_iter();
        let action = actions.find(|action| action.as_str() == value);
        Ok(Self {
            action: action.ok_or("the value must be allow or deny")?,
            names: match kind {
                SettingKind::RegexRule if names.is_empty() => {
                    return Err("the regular expression is empty".to_owned());
                }
                SettingKind::RegexRule => NamePattern::Regex(Expression::unchecked(names)),
                SettingKind::ExactRule => NamePattern::Exact(name()?),
                _ => NamePattern::Subdomains(name()?),
            },
            audience: Audience::from_key(audience)?,
            comment: String::new(),
        })
    }

    pub(crate) fn key(&self) -> String {
        self.names.key(&self.audience)
    }

    /// Returns whether this is the rule for exactly these names and clients.
    pub fn is_for(&self, names: &NamePattern, audience: &Audience) -> bool {
        self.names == *names && self.audience == *audience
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
    /// Returns the name, unless this is a regular expression.
    #[inline]
    pub fn name(&self) -> Option<&Name> {
        match self {
            Self::Subdomains(name) | Self::Exact(name) => Some(name),
            Self::Regex(_) => None,
        }
    }

    /// Returns the regular expression, if this is one.
    pub fn expression(&self) -> Option<&Expression> {
        match self {
            Self::Subdomains(_) | Self::Exact(_) => None,
            Self::Regex(expression) => Some(expression),
        }
    }

    /// Returns the key of the rule for these names and an audience.
    pub fn key(&self, audience: &Audience) -> String {
        let key = match self {
            Self::Subdomains(name) => SettingKind::Rule.key(name),
            Self::Exact(name) => SettingKind::ExactRule.key(name),
            Self::Regex(expression) => SettingKind::RegexRule.key(expression.as_str()),
        };
        match audience {
            Audience::All => key,
            _ => format!("{key} {}", audience.key()),
        }
    }
}

/// Writes the name, or the regular expression between slashes.
impl fmt::Display for NamePattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Subdomains(name) | Self::Exact(name) => f.write_str(&dotted(name)),
            Self::Regex(expression) => write!(f, "/{}/", expression.as_str()),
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
    let name = Name::from_host(text.strip_prefix("*.").unwrap_or(text));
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

/// Returns the key of the comment on the rule with a key.
pub(crate) fn comment_key(rule_key: &str) -> String {
    SettingKind::Comment.key(rule_key.strip_prefix(COMMON_PREFIX).unwrap_or(rule_key))
}

/// Returns the key of a rule, given the rest of the key of its comment.
pub(crate) fn commented_key(rest: &str) -> String {
    format!("{COMMON_PREFIX}{rest}")
}
