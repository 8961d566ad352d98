//! Reduces a matcher of Caddy to the share that it takes of the requests for unlisted names.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;

/// The conditions of a directive's matcher, all of which a request must meet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Matcher {
    /// The wildcards among the arguments of `host`, if it has that condition.
    host_wildcards: Option<Arc<Vec<String>>>,
    /// The wildcards among the arguments of `not host`, if it has that condition.
    pub(super) excluded_wildcards: Option<Arc<Vec<String>>>,
    /// Whether it selects hosts by an expression or a header.
    pub(super) has_host_expression: bool,
    /// Whether it matches only paths that [make no site](is_auxiliary_path).
    is_auxiliary: bool,
    /// Whether it has another condition, such as a path or a client address.
    is_conditional: bool,
    pub(super) paths: PathCondition,
    /// A hash of its conditions, which tells it from other matchers with the same effect on unlisted names.
    fingerprint: u64,
}

/// The `path` of a matcher, by which Caddy sorts directives.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum PathCondition {
    #[default]
    None,
    Specific,
    /// It is `/*`.
    Any,
}

/// The share of the requests for unlisted names that a matcher accepts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Coverage {
    None,
    Some,
    All,
}

/// The matchers that can select a host, if one of their arguments mentions it.
const EXPRESSIONS: [&str; 5] = [
    "expression",
    "header",
    "header_regexp",
    "vars",
    "vars_regexp",
];

impl Matcher {
    /// Creates the matcher for a directive's first argument, unless that is the name of one, which starts with `@`.
    pub fn of_argument(argument: &str) -> Self {
        let mut matcher = Self::default();
        if argument.starts_with('/') {
            matcher.add(&["path", argument]);
        }
        matcher
    }

    /// Creates a matcher whose definition is not known.
    pub fn unknown() -> Self {
        Self {
            is_conditional: true,
            ..Self::default()
        }
    }

    /// Adds one condition of a named matcher, such as `["host", "wiki.example.org"]`.
    pub fn add(&mut self, words: &[&str]) {
        let mut hasher = DefaultHasher::new();
        (self.fingerprint, words).hash(&mut hasher);
        self.fingerprint = hasher.finish();
        if let ["path", _] = words {
            self.paths = PathCondition::Specific;
        }
        match words {
            ["host", hosts @ ..] => {
                Arc::make_mut(self.host_wildcards.get_or_insert_default()).extend(wildcards(hosts));
            }
            ["not", "host", hosts @ ..] => {
                Arc::make_mut(self.excluded_wildcards.get_or_insert_default())
                    .extend(wildcards(hosts));
            }
            ["path", "/*" | "*"] => self.paths = PathCondition::Any,
            ["path", paths @ ..] if paths.iter().all(|path| is_auxiliary_path(path)) => {
                self.is_auxiliary = true;
            }
            _ if Self::is_host_expression(words) => self.has_host_expression = true,
            _ => self.is_conditional = true,
        }
    }

    /// Returns whether a condition selects hosts in a way that cannot be listed.
    pub fn is_host_expression(words: &[&str]) -> bool {
        match words {
            // A single quoted word is short for `expression`.
            [expression] => mentions_host(expression),
            [name, arguments @ ..] => {
                EXPRESSIONS.contains(name) && arguments.iter().any(|word| mentions_host(word))
            }
            [] => false,
        }
    }

    pub(super) fn coverage(&self, wildcard: &str) -> Coverage {
        let has_wildcard = |listed: &Vec<String>| {
            listed
                .iter()
                .any(|listed| listed == "*" || listed.eq_ignore_ascii_case(wildcard))
        };
        let is_selected = self.host_wildcards.as_deref().is_none_or(has_wildcard);
        if !is_selected
            || self.excluded_wildcards.as_deref().is_some_and(has_wildcard)
            || self.is_auxiliary
        {
            Coverage::None
        } else if self.is_conditional || self.has_host_expression {
            Coverage::Some
        } else {
            Coverage::All
        }
    }
}

/// Returns whether the first part of a path has a dot. Such paths are for robots, certificate authorities and login
/// services, as `/robots.txt`, `/.well-known/*` and `/outpost.goauthentik.io/*` are, and every site shares them.
fn is_auxiliary_path(path: &str) -> bool {
    path.strip_prefix('/')
        .and_then(|rest| rest.split('/').next())
        .is_some_and(|first| first.contains('.') && !first.contains('*'))
}

fn wildcards(hosts: &[&str]) -> impl Iterator<Item = String> {
    hosts
        .iter()
        .filter(|host| host.contains('*'))
        .map(|host| (*host).to_owned())
}

fn mentions_host(word: &str) -> bool {
    word.eq_ignore_ascii_case("host")
        || ["host(", "host}", "{labels."]
            .iter()
            .any(|mention| word.contains(mention))
}
