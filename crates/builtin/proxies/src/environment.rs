//! The variables of a proxy: those of a directive's env files, in order, overridden by those that it is given.

use std::collections::BTreeMap;
use std::sync::Arc;

use portolan_file_watch::{FileMonitor, FileMonitorConfig, FileTaskError};
use portolan_problems::{Problem, ProblemReporter};
use tracing::{info, warn};

use crate::env_file::{self, EnvFile};
use crate::problems::BAD_ENV_LINES;

/// Environment variables by name.
pub(crate) type EnvVariables = BTreeMap<String, String>;

/// The variables of a proxy, kept in sync with the env files.
#[derive(Debug)]
pub(crate) struct ProxyEnvironment {
    /// The monitor of the env files, or `None` if none are configured.
    monitor: Option<FileMonitor>,
    /// The parsed content of each env file.
    files: BTreeMap<Arc<str>, EnvFile>,
    /// The variables that override those of the files.
    overrides: Arc<EnvVariables>,
    /// The variables of the files and the overrides, merged.
    merged: Arc<EnvVariables>,
    reporter: ProblemReporter,
}

impl ProxyEnvironment {
    pub(crate) fn new(target: FileMonitorConfig, own: &Arc<EnvVariables>) -> Self {
        Self {
            monitor: (!target.paths.is_empty()).then(|| FileMonitor::new(target)),
            files: BTreeMap::new(),
            overrides: Arc::clone(own),
            merged: Arc::clone(own),
            reporter: ProblemReporter::new(),
        }
    }

    /// Returns the current variables.
    pub(crate) fn variables(&self) -> Arc<EnvVariables> {
        Arc::clone(&self.merged)
    }

    /// Returns whether every env file has been read.
    pub(crate) fn has_read_all(&self) -> bool {
        self.monitor.as_ref().is_none_or(FileMonitor::has_read_all)
    }

    /// Scans the env files, and updates the variables.
    pub(crate) async fn scan(&mut self) -> Result<(), FileTaskError> {
        let Some(monitor) = &mut self.monitor else {
            return Ok(());
        };
        let scan = monitor.scan(|_, text| Ok(env_file::parse(text))).await?;
        monitor.report(|_| true);
        let plugin = monitor.target().plugin;
        let mut changed = false;
        for load in scan.loads {
            let Some(file) = load.parsed else {
                continue;
            };
            info!(plugin, file = %load.path, variables = file.len(), "variables read");
            report_bad_lines(&self.reporter, plugin, &load.path, &file);
            self.files.insert(load.path, file);
            changed = true;
        }
        for path in scan.withdrawn {
            self.reporter.clear(BAD_ENV_LINES, &path);
            changed |= self.files.remove(&path).is_some();
        }
        if changed {
            let mut merged = EnvVariables::new();
            for path in monitor.in_order() {
                if let Some(file) = self.files.get(&path) {
                    file.apply(&mut merged, &self.overrides);
                }
            }
            for (name, value) in self.overrides.iter() {
                // Compose passes a variable that is not set as an empty one.
                if !value.is_empty() || !merged.contains_key(name) {
                    merged.insert(name.clone(), value.clone());
                }
            }
            self.merged = Arc::new(merged);
        }
        Ok(())
    }

    /// Updates the inotify watches to the paths that the last scan depended on.
    pub(crate) async fn watch(&mut self) {
        if let Some(monitor) = &mut self.monitor {
            monitor.watch().await;
        }
    }

    /// Waits until the env files should be scanned again.
    pub(crate) async fn wait_for_change(&self) {
        match &self.monitor {
            Some(monitor) => monitor.wait_for_change().await,
            None => std::future::pending().await,
        }
    }
}

/// Returns whether a character can be part of the name of a variable.
pub(crate) fn is_variable_character(character: char) -> bool {
    character.is_ascii_alphanumeric() || character == '_'
}

/// Returns the process's environment variables that are valid UTF-8.
pub(crate) fn process_variables() -> EnvVariables {
    std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
        .collect()
}

/// Raises or clears the problem of a file's invalid lines. They are not quoted, because they may
/// contain secrets.
fn report_bad_lines(reporter: &ProblemReporter, plugin: &'static str, path: &str, file: &EnvFile) {
    let Some(line) = file.bad_lines.first() else {
        reporter.clear(BAD_ENV_LINES, path);
        return;
    };
    let lines = file.bad_lines.len();
    let problem = Problem::new(BAD_ENV_LINES, path, format!("{path}:{line} is ignored."))
        .with_detail(format!(
            "The line does not set a variable. Number of such lines in the file: {lines}."
        ))
        .with_remedy("Write the line as NAME=VALUE, or start it with '#'.")
        .with_plugin(plugin);
    reporter.raise_with(problem, |problem| {
        warn!(
            plugin,
            file = %path,
            lines,
            problem = problem.kind.code,
            hint = problem.remedy,
            "lines without a variable left out, the first is line {line}"
        );
    });
}
