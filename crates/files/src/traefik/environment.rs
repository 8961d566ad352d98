//! The variables of templates: those of the files of one directive, in their
//! order, and those of the process, which come first.

use std::collections::BTreeMap;
use std::sync::Arc;

use portolan_problems::Problem;
use portolan_problems::Reporter;
use tracing::info;
use tracing::warn;

use super::PLUGIN;
use super::config::Variables;
use super::env_file;
use super::env_file::EnvFile;
use crate::follow::Follower;
use crate::problems::BAD_ENV_LINES;
use crate::stopped::Stopped;
use crate::target::Target;

/// Follows the files of variables.
#[derive(Debug)]
pub(crate) struct Environment {
    /// Looks at the files, if there are any.
    follower: Option<Follower>,
    /// What each file says.
    files: BTreeMap<Arc<str>, EnvFile>,
    /// Variables of the process.
    own: Arc<Variables>,
    /// All variables.
    merged: Arc<Variables>,
    reporter: Reporter,
}

// === impl Environment ===

impl Environment {
    /// Has not looked yet.
    pub(crate) fn new(target: Target, own: &Arc<Variables>) -> Self {
        Self {
            follower: (!target.paths.is_empty()).then(|| Follower::new(target)),
            files: BTreeMap::new(),
            own: Arc::clone(own),
            merged: Arc::clone(own),
            reporter: Reporter::new(),
        }
    }

    /// The variables in effect.
    pub(crate) fn variables(&self) -> Arc<Variables> {
        Arc::clone(&self.merged)
    }

    /// Whether each file has been read.
    pub(crate) fn has_read_all(&self) -> bool {
        self.follower.as_ref().is_none_or(Follower::has_read_all)
    }

    /// Looks at the files; whether the variables may be others.
    pub(crate) async fn look(&mut self) -> Result<bool, Stopped> {
        let Some(follower) = &mut self.follower else {
            return Ok(false);
        };
        let look = follower.look(|_, text| env_file::parse(text)).await?;
        follower.report(|_| true);
        let mut changed = false;
        for load in look.loads {
            let Some(file) = load.parsed else {
                continue;
            };
            info!(plugin = PLUGIN, file = %load.path, variables = file.len(), "variables read");
            report_bad_lines(&self.reporter, &load.path, &file);
            self.files.insert(load.path, file);
            changed = true;
        }
        for path in look.withdrawn {
            self.reporter.clear(BAD_ENV_LINES, &path);
            changed |= self.files.remove(&path).is_some();
        }
        if changed {
            let mut merged = Variables::new();
            for path in follower.in_order() {
                if let Some(file) = self.files.get(&path) {
                    file.apply(&mut merged, &self.own);
                }
            }
            let own = self.own.iter().filter(|(_, value)| !value.is_empty());
            merged.extend(own.map(|(name, value)| (name.clone(), value.clone())));
            self.merged = Arc::new(merged);
        }
        Ok(changed)
    }

    /// Watches what the last look depended on.
    pub(crate) async fn watch(&mut self) {
        if let Some(follower) = &mut self.follower {
            follower.watch().await;
        }
    }

    /// Waits until there is a reason to look.
    pub(crate) async fn rest(&self) {
        match &self.follower {
            Some(follower) => follower.rest().await,
            None => std::future::pending().await,
        }
    }
}

/// Raises or clears the problem of a file's invalid lines. They are not quoted, because they may
/// contain secrets.
fn report_bad_lines(reporter: &Reporter, path: &str, file: &EnvFile) {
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
        .with_plugin(PLUGIN);
    reporter.raise_with(problem, |problem| {
        let (problem, hint) = (problem.kind.code, &*problem.remedy);
        warn!(plugin = PLUGIN, file = %path, lines, problem, hint, "lines without a variable left out, the first is line {line}");
    });
}
