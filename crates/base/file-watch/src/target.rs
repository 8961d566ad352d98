//! The settings of a file monitor.

use std::path::PathBuf;
use std::time::Duration;

use crate::paths::FileSelectionRules;

/// The paths that a `FileMonitor` watches, and the limits and messages for their format.
#[derive(Clone, Debug)]
pub struct FileMonitorConfig {
    /// The name of the directive, for logs.
    pub plugin: &'static str,
    /// The description of the files in logs, such as "hosts file".
    pub kind: &'static str,
    /// The log message for a missing path.
    pub missing: &'static str,
    /// The files, directories and patterns to monitor.
    pub paths: Vec<String>,
    /// Paths that may be missing, because stock configurations list them whether or not the user
    /// has files there.
    pub optional: &'static [&'static str],
    /// The rules that select files from directories and patterns.
    pub selection: FileSelectionRules,
    /// The maximum file size, in bytes.
    pub max_size: u64,
    /// The remedy for a file that exceeds `max_size`.
    pub size_remedy: &'static str,
    /// The polling interval, which applies even without change notifications. With `None`, there is
    /// only one scan.
    pub reload: Option<Duration>,
    /// Whether to use inotify.
    pub notify: bool,
    /// Whether a file that ends with a complete line is accepted although it may still be growing.
    /// This suits formats in which the first lines are valid on their own.
    pub accepts_partial: bool,
}

/// Converts configured paths to the text form that a monitor uses.
pub fn path_texts(paths: &[PathBuf]) -> Vec<String> {
    paths
        .iter()
        .map(|path| path.to_string_lossy().into_owned())
        .collect()
}
