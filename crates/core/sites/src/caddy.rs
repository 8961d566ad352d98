//! Works out what a site of Caddy does, from directives that a Caddyfile or labels have.
//!
//! The question is always about one wildcard: what happens to a request for a name that it matches, and that no
//! matcher lists?

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use crate::facts::{Listener, SiteAction};

/// A directive of a site, reduced to its effect on a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Directive {
    /// The kind, which follows from its name.
    pub kind: DirectiveKind,
    /// The requests to which it applies.
    pub matcher: Matcher,
    /// The directives in its block, if its kind [has some](DirectiveKind::has_directives).
    pub inner: Vec<Self>,
}

/// The effect of a directive. The variants are in the order in which Caddy runs them outside of `route`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DirectiveKind {
    /// It sets an option, or changes the request or the response.
    Passive,
    /// It belongs to a plugin, or is otherwise unknown.
    Unknown,
    /// It is `redir`.
    Redirect,
    /// It is `invoke`. The reader supplies the directives of the named route.
    Invoke,
    /// It is `handle` or `handle_path`, of which only the first that matches runs.
    Handle,
    /// It is `route`, whose directives run in the order in which they are written.
    Route,
    /// It aborts the request, or answers it with a fixed status.
    Fixed,
    /// It passes the request on, or serves files.
    Handler,
}

/// The conditions of a directive's matcher, all of which a request must meet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Matcher {
    /// The wildcards among the arguments of `host`, if it has that condition.
    host_wildcards: Option<Arc<Vec<String>>>,
    /// The wildcards among the arguments of `not host`, if it has that condition.
    excluded_wildcards: Option<Arc<Vec<String>>>,
    /// Whether it selects hosts by an expression or a header.
    has_host_expression: bool,
    /// Whether it matches only the paths at which certificate authorities and clients look for metadata.
    is_well_known: bool,
    /// Whether it has another condition, such as a path or a client address.
    is_conditional: bool,
    paths: PathCondition,
    /// A hash of its conditions, which tells it from other matchers with the same effect on unlisted names.
    fingerprint: u64,
}

/// The `path` of a matcher, by which Caddy sorts directives.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum PathCondition {
    #[default]
    None,
    Specific,
    /// It is `/*`.
    Any,
}

/// The share of the requests for unlisted names that a matcher accepts.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Coverage {
    None,
    Some,
    All,
}

/// The fate of those requests in a list of directives.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Outcome {
    /// At least some are served.
    Served,
    /// All end without being served.
    Ended,
    /// At least some go on to later directives.
    Open,
}

/// A walk through the directives of one site.
struct Walk<'w> {
    wildcard: &'w str,
    /// Whether the site picks names with `host` matchers, so that its wildcard may be only for the certificate.
    picks_names: bool,
    /// Whether the requests are for the names in `not host` instead.
    is_for_excluded: bool,
    /// Whether the requests have passed a directive of which we cannot tell whether it serves them.
    is_in_doubt: bool,
}

/// The directives of Caddy 2.10 that serve no request themselves.
const PASSIVE: [&str; 29] = [
    "basic_auth",
    "basicauth",
    "bind",
    "copy_response_headers",
    "encode",
    "forward_auth",
    "fs",
    "handle_errors",
    "header",
    "import",
    "intercept",
    "log",
    "log_append",
    "log_name",
    "log_skip",
    "map",
    "method",
    "push",
    "request_body",
    "request_header",
    "rewrite",
    "root",
    "skip_log",
    "templates",
    "tls",
    "tracing",
    "try_files",
    "uri",
    "vars",
];

/// The matchers that can select a host, if one of their arguments mentions it.
const EXPRESSIONS: [&str; 5] = [
    "expression",
    "header",
    "header_regexp",
    "vars",
    "vars_regexp",
];

/// Returns what the directives of a site do with the names that only `wildcard` matches, such as `*.example.org`.
/// `picks_names` says whether the site uses a `host` matcher.
pub fn action(directives: &[Directive], wildcard: &str, picks_names: bool) -> SiteAction {
    let mut walk = Walk {
        wildcard,
        picks_names,
        is_for_excluded: false,
        is_in_doubt: false,
    };
    // In a site that picks its names, a plugin is more often a filter such as a rate limit than a handler.
    if walk.run_sorted(directives) == Outcome::Served || (walk.is_in_doubt && !picks_names) {
        SiteAction::Serves
    } else {
        SiteAction::Rejects
    }
}

/// Returns whether a site rejects the names below `wildcard`, apart from those in its `not host` matchers.
pub fn serves_only_excluded(directives: &[Directive], wildcard: &str, picks_names: bool) -> bool {
    let mut walk = Walk {
        wildcard,
        picks_names,
        is_for_excluded: true,
        is_in_doubt: false,
    };
    action(directives, wildcard, picks_names) == SiteAction::Rejects
        && walk.run_sorted(directives) == Outcome::Served
}

/// Returns whether the host of a site's address matches all that `host` does. A star stands for one label.
pub fn covers(site_host: &str, host: &str) -> bool {
    let own = site_host.split('.');
    let other = host.split('.');
    own.clone().count() == other.clone().count()
        && own
            .zip(other)
            .all(|(own, other)| own == "*" || own.eq_ignore_ascii_case(other))
}

/// Returns the listeners of a site that has `listener` without `bind`, and these arguments of `bind`.
pub fn listeners<'b>(
    binds: impl IntoIterator<Item = &'b str>,
    listener: Listener,
) -> Vec<Listener> {
    let mut listeners: Vec<_> = binds
        .into_iter()
        .map(|bind| match bound_address(bind) {
            // Caddy takes both families at either of the unspecified addresses, unless the network is named.
            Some(address) if address.is_unspecified() && !bind.starts_with("tcp6/") => listener,
            Some(address) => Listener {
                address,
                ..listener
            },
            None => Listener::UNKNOWN,
        })
        .collect();
    if listeners.is_empty() {
        listeners.push(listener);
    }
    listeners
}

impl DirectiveKind {
    /// Returns the kind of the directive called `name`.
    pub fn of(name: &str) -> Self {
        match name {
            "redir" => Self::Redirect,
            "invoke" => Self::Invoke,
            "handle" | "handle_path" => Self::Handle,
            "route" => Self::Route,
            "abort" | "error" | "respond" => Self::Fixed,
            "reverse_proxy" | "php_fastcgi" | "file_server" | "acme_server" | "metrics" => {
                Self::Handler
            }
            _ if PASSIVE.contains(&name) => Self::Passive,
            _ => Self::Unknown,
        }
    }

    /// Returns whether the directive stands for further directives. The blocks of the others have options.
    pub fn has_directives(self) -> bool {
        matches!(self, Self::Invoke | Self::Handle | Self::Route)
    }
}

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
            ["path", paths @ ..] if paths.iter().all(|path| path.starts_with("/.well-known/")) => {
                self.is_well_known = true;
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

    fn coverage(&self, wildcard: &str) -> Coverage {
        let has_wildcard = |listed: &Vec<String>| {
            listed
                .iter()
                .any(|listed| listed == "*" || listed.eq_ignore_ascii_case(wildcard))
        };
        let is_selected = self.host_wildcards.as_deref().is_none_or(has_wildcard);
        if !is_selected
            || self.excluded_wildcards.as_deref().is_some_and(has_wildcard)
            || self.is_well_known
        {
            Coverage::None
        } else if self.is_conditional || self.has_host_expression {
            Coverage::Some
        } else {
            Coverage::All
        }
    }
}

impl Walk<'_> {
    /// Runs directives in the order that Caddy gives them: by their kind, and those with a matcher first.
    fn run_sorted(&mut self, directives: &[Directive]) -> Outcome {
        let mut sorted: Vec<_> = directives.iter().collect();
        sorted.sort_by_key(|directive| (directive.kind, directive.matcher == Matcher::default()));
        // A longer path goes before a shorter one, but does not pass a matcher without a path.
        let have_paths = |one: &&Directive, next: &&Directive| {
            one.kind == next.kind
                && one.matcher.paths.min(next.matcher.paths) != PathCondition::None
        };
        for neighbors in sorted.chunk_by_mut(have_paths) {
            neighbors.sort_by_key(|directive| directive.matcher.paths);
        }
        self.run(sorted)
    }

    fn run<'d>(&mut self, directives: impl IntoIterator<Item = &'d Directive>) -> Outcome {
        let mut is_handled = false;
        // Caddy joins a `handle` with one directly before it that has the same matcher.
        let mut joinable = None;
        // The requests that one `handle` has taken without ending them skip the others.
        let mut is_bypassed = false;
        for directive in directives {
            let is_joined = joinable.take() == Some(&directive.matcher);
            let coverage = directive.matcher.coverage(self.wildcard);
            let is_handle = directive.kind == DirectiveKind::Handle;
            // Beside `host` matchers, an expression picks some more names, and hardly all of them.
            let picks_others = self.picks_names && directive.matcher.has_host_expression;
            if coverage == Coverage::None || picks_others || (is_handle && is_handled && !is_joined)
            {
                continue;
            }
            if self.is_for_excluded && directive.matcher.excluded_wildcards.is_some() {
                continue;
            }
            match self.run_one(directive, coverage) {
                Outcome::Served => return Outcome::Served,
                Outcome::Ended if coverage == Coverage::All && !(is_handle && is_bypassed) => {
                    return Outcome::Ended;
                }
                Outcome::Open if is_handle && coverage == Coverage::Some => is_bypassed = true,
                Outcome::Ended | Outcome::Open => {}
            }
            if is_handle && coverage == Coverage::All {
                is_handled = true;
                joinable = Some(&directive.matcher);
            }
        }
        Outcome::Open
    }

    fn run_one(&mut self, directive: &Directive, coverage: Coverage) -> Outcome {
        match directive.kind {
            DirectiveKind::Passive => Outcome::Open,
            DirectiveKind::Unknown => {
                self.is_in_doubt = true;
                Outcome::Open
            }
            DirectiveKind::Redirect | DirectiveKind::Fixed => Outcome::Ended,
            DirectiveKind::Handler => Outcome::Served,
            DirectiveKind::Route => self.run(&directive.inner),
            DirectiveKind::Invoke => self.run_sorted(&directive.inner),
            DirectiveKind::Handle => {
                let outcome = self.run_sorted(&directive.inner);
                let has_plugin = directive
                    .inner
                    .iter()
                    .any(|inner| inner.kind == DirectiveKind::Unknown);
                let has_branches = directive
                    .inner
                    .iter()
                    .any(|inner| inner.matcher.coverage(self.wildcard) != Coverage::All);
                // A plugin that is all that the fallback has must be its handler.
                let is_fallback = coverage == Coverage::All && !has_branches;
                if outcome == Outcome::Open && is_fallback && has_plugin {
                    Outcome::Served
                } else {
                    outcome
                }
            }
        }
    }
}

/// Parses an argument of `bind`, unless it is a Unix socket, a host name or the network of a plugin.
fn bound_address(bind: &str) -> Option<IpAddr> {
    let host = match bind.split_once('/') {
        Some(("tcp" | "tcp4" | "tcp6", host)) => host,
        _ => bind,
    };
    match host {
        "localhost" => Some(Ipv4Addr::LOCALHOST.into()),
        _ => host.trim_matches(['[', ']']).parse().ok(),
    }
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
