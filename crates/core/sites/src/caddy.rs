//! Works out what a site of Caddy does, from directives that a Caddyfile or labels have.
//!
//! The question is always about one wildcard: what happens to a request for a name that it matches, and that no
//! matcher lists?

mod address;
mod matcher;

pub use self::address::{DefaultPorts, SiteAddress, listeners};
pub use self::matcher::Matcher;
use self::matcher::{Coverage, PathCondition};
use crate::facts::SiteAction;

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

/// The fate of the requests for unlisted names in a list of directives.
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
