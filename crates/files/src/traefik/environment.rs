//! The variables of templates: those of the files of one directive, in their
//! order, and those of the process, which come first.

use std::collections::BTreeMap;
use std::sync::Arc;

use tracing::info;
use tracing::warn;

use super::config::Variables;
use super::env_file;
use super::env_file::EnvFile;
use crate::follow::Follower;
use crate::follow::Stopped;
use crate::follow::Target;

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
        let mut changed = false;
        for load in look.loads {
            let Some(file) = load.parsed else {
                continue;
            };
            let plugin = follower.plugin();
            info!(plugin, file = %load.path, variables = file.len(), "variables read");
            if let Some(line) = file.bad_lines.first() {
                let lines = file.bad_lines.len();
                warn!(plugin, file = %load.path, lines, "lines without a variable left out, the first is line {line}");
            }
            self.files.insert(load.path, file);
            changed = true;
        }
        for path in look.withdrawn {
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
