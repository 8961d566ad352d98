//! Reports the files and routers of Traefik whose names are not served.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portolan_file_watch::problems::DOUBTFUL_FILE;
use portolan_problems::{Problem, ProblemReporter};
use tracing::warn;

use super::routers::{ParsedTraefikRouters, TraefikFileError, TraefikRouterError};
use crate::problems::{BAD_TRAEFIK_FILE, BAD_TRAEFIK_ROUTERS};

/// The reporter of problems in the content of Traefik files.
#[derive(Debug)]
pub(crate) struct TraefikProblemReporter {
    plugin: &'static str,
    /// The sentence that says how to give the directive a variable.
    variable_remedy: &'static str,
    reporter: ProblemReporter,
    logged: BTreeMap<Arc<str>, LoggedTraefikWarnings>,
}

/// The warnings that have been logged for one file, to avoid repeating them. One problem covers all
/// its routers, but the log has a line for each cause.
#[derive(Debug, Default)]
struct LoggedTraefikWarnings {
    /// The unset template variables that have been logged.
    missing: BTreeSet<String>,
    /// The routers that are ignored, by the unset variable or unknown template function that causes
    /// it.
    lacking: BTreeMap<String, Vec<String>>,
    /// The unknown template functions that have been logged.
    unknown: BTreeSet<String>,
    has_pattern: bool,
}

impl TraefikProblemReporter {
    pub(crate) fn new(plugin: &'static str, variable_remedy: &'static str) -> Self {
        Self {
            plugin,
            variable_remedy,
            reporter: ProblemReporter::new(),
            logged: BTreeMap::new(),
        }
    }

    /// Reports a file that cannot be parsed.
    pub(crate) fn broken(&self, path: &str, error: &TraefikFileError, has_old_names: bool) {
        self.reporter.clear(BAD_TRAEFIK_ROUTERS, path);
        let problem = Problem::new(BAD_TRAEFIK_FILE, path, format!("{path} cannot be parsed."))
            .with_detail(if has_old_names {
                "Any names that were read from it earlier are still served."
            } else {
                "Its names are not served."
            })
            .with_remedy(format!("Correct the file: {error}."))
            .with_plugin(self.plugin);
        self.reporter.raise_with(problem, |problem| {
            warn!(
                plugin = self.plugin,
                file = %path,
                %error,
                problem = problem.kind.code,
                hint = problem.remedy,
                "Traefik file cannot be read, what was read before stays in effect"
            );
        });
    }

    /// Reports the routers of a parsed file whose names are not served.
    pub(crate) fn parsed(&mut self, path: &Arc<str>, parsed: &ParsedTraefikRouters) {
        self.reporter.clear(BAD_TRAEFIK_FILE, path);
        self.logged
            .entry(Arc::clone(path))
            .or_default()
            .log(self.plugin, path, parsed);
        for (kind, problem) in [
            (
                BAD_TRAEFIK_ROUTERS,
                bad_routers(path, parsed, self.variable_remedy),
            ),
            (DOUBTFUL_FILE, unknown_names(path, parsed)),
        ] {
            match problem {
                Some(problem) => self
                    .reporter
                    .raise_with(problem.with_plugin(self.plugin), |_| {}),
                None => drop(self.reporter.clear(kind, path)),
            }
        }
    }

    /// Clears all problems of a file that has been removed.
    pub(crate) fn removed(&mut self, path: &str) {
        self.logged.remove(path);
        for kind in [BAD_TRAEFIK_FILE, BAD_TRAEFIK_ROUTERS, DOUBTFUL_FILE] {
            self.reporter.clear(kind, path);
        }
    }
}

impl LoggedTraefikWarnings {
    fn log(&mut self, plugin: &str, path: &str, parsed: &ParsedTraefikRouters) {
        if parsed.has_pattern && !std::mem::replace(&mut self.has_pattern, true) {
            warn!(
                plugin,
                file = %path,
                problem = DOUBTFUL_FILE.code,
                "HostRegexp stands for names that nobody can list: they are not published"
            );
        }
        let before = std::mem::replace(&mut self.lacking, parsed.skipped_routers.clone());
        let has_others = |cause: &str| before.get(cause) != parsed.skipped_routers.get(cause);
        let named = |cause: &str| parsed.skipped_routers.get(cause).map(|it| it.join(", "));
        for (variable, routers) in &parsed.missing_variables {
            if !self.missing.contains(variable) || has_others(variable) {
                let hint = variable.contains(':').then_some(DEFAULT_SYNTAX_HINT);
                warn!(
                    plugin,
                    file = %path,
                    ?variable,
                    routers,
                    router = named(variable).map(tracing::field::debug),
                    hint,
                    problem = BAD_TRAEFIK_ROUTERS.code,
                    "environment variable is not set or empty, routers left out"
                );
            }
        }
        self.missing = parsed.missing_variables.keys().cloned().collect();
        for (function, routers) in &parsed.unknown_functions {
            if !self.unknown.contains(function) || has_others(function) {
                warn!(
                    plugin,
                    file = %path,
                    ?function,
                    routers,
                    router = named(function).map(tracing::field::debug),
                    "template function is not known here or has other arguments, what depends on it is left out"
                );
            }
        }
        self.unknown = parsed.unknown_functions.keys().cloned().collect();
        for bad in &parsed.bad_routers {
            warn!(
                plugin,
                file = %path,
                router = ?bad.router,
                error = %bad.error,
                problem = BAD_TRAEFIK_ROUTERS.code,
                "rule left out, wholly or in part"
            );
        }
        let already_logged = parsed
            .missing_variables
            .values()
            .chain(parsed.unknown_functions.values());
        let known = parsed.bad_routers.len() + already_logged.sum::<usize>();
        let more = parsed.bad_count.saturating_sub(known);
        if more > 0 {
            warn!(plugin, file = %path, more, "further rules left out");
        }
    }
}

/// Describes the first router of a file that is ignored, if there is one.
fn bad_routers(
    path: &str,
    parsed: &ParsedTraefikRouters,
    variable_remedy: &str,
) -> Option<Problem> {
    let (router, cause, remedy) = match parsed.bad_routers.first() {
        Some(bad) => {
            let remedy = match bad.error {
                TraefikRouterError::TopLevel(_) => {
                    "Put the router below http.routers or tcp.routers. In YAML, indent 'routers:' \
                     below 'http:', and the router below that."
                }
                TraefikRouterError::Rule(_) | TraefikRouterError::Name(_) => {
                    "Correct the rule of the router."
                }
            };
            (&bad.router, bad.error.to_string(), remedy.to_owned())
        }
        None => {
            let (gap, routers) = parsed.skipped_routers.first_key_value()?;
            let is_variable = parsed.missing_variables.contains_key(gap);
            let (cause, remedy) = match (is_variable, gap.contains(':')) {
                (true, true) => (
                    "variable is not set",
                    format!("Correct the rule: {DEFAULT_SYNTAX_HINT}."),
                ),
                (true, false) => (
                    "variable is not set or is empty",
                    variable_remedy.to_owned(),
                ),
                (false, _) => (
                    "template function is not supported with these arguments",
                    "Write the rule without the function.".to_owned(),
                ),
            };
            (routers.first()?, format!("{gap:?}: this {cause}"), remedy)
        }
    };
    let others = match parsed.bad_count {
        1 => String::new(),
        count => format!(" This is one of {count} such errors in the file; the log lists more."),
    };
    let title = format!("The rule of router {router:?} in {path} is ignored, wholly or in part.");
    let problem = Problem::new(BAD_TRAEFIK_ROUTERS, path, title);
    Some(
        problem
            .with_detail(format!("The error is: {cause}.{others}"))
            .with_remedy(remedy),
    )
}

/// Returns the problem that Traefik may route host names that cannot be determined from this valid
/// file, if that is the case.
fn unknown_names(path: &str, parsed: &ParsedTraefikRouters) -> Option<Problem> {
    let function = parsed
        .unknown_functions
        .iter()
        .find(|(_, routers)| **routers == 0);
    let detail = match function {
        Some((function, _)) => {
            format!(
                "The template function {function:?} is not supported, so the text that depends on it is ignored."
            )
        }
        None if parsed.has_pattern => {
            "The names that match HostRegexp cannot be listed.".to_owned()
        }
        None => return None,
    };
    let problem = Problem::new(
        DOUBTFUL_FILE,
        path,
        format!("{path} may route names that are not served."),
    );
    Some(
        problem
            .with_detail(detail)
            .with_remedy("If a name is missing, add it to a plain Host rule or to a hosts file."),
    )
}

/// The hint for a variable name that contains a Compose-style default, which Go templates treat as
/// part of the name.
const DEFAULT_SYNTAX_HINT: &str =
    r#"templates have defaults apart: {{ env "NAME" | default "value" }}"#;
