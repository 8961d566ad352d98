//! The settings of a file monitor.

use std::path::PathBuf;
use std::time::Duration;

use crate::paths::FileSelectionRules;

/// The paths that a `FileMonitor` watches, and the limits and messages for their format.
#[derive(Clone, Debug)]
pub(crate) struct FileMonitorConfig {
    /// The name of the directive, for logs.
    pub(crate) plugin: &'static str,
    /// The description of the files in logs, such as "hosts file".
    pub(crate) kind: &'static str,
    /// The log message for a missing path.
    pub(crate) missing: &'static str,
    /// The files, directories and patterns to monitor.
    pub(crate) paths: Vec<String>,
    /// Paths that may be missing, because stock configurations list them whether or not the user
    /// has files there.
    pub(crate) optional: &'static [&'static str],
    /// The rules that select files from directories and patterns.
    pub(crate) selection: FileSelectionRules,
    /// The maximum file size, in bytes.
    pub(crate) max_size: u64,
    /// The remedy for a file that exceeds `max_size`.
    pub(crate) size_remedy: &'static str,
    /// The polling interval, which applies even without change notifications. With `None`, there is
    /// only one scan.
    pub(crate) reload: Option<Duration>,
    /// Whether to use inotify.
    pub(crate) notify: bool,
    /// Whether a file that ends with a complete line is accepted although it may still be growing.
    /// This suits formats in which the first lines are valid on their own.
    pub(crate) accepts_partial: bool,
}

/// Converts configured paths to the text form that a monitor uses.
pub(crate) fn path_texts(paths: &[PathBuf]) -> Vec<String> {
    let texts = paths.iter().map(|path| path.to_string_lossy().into_owned());
    texts.collect()
}
