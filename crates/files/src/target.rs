//! The settings of a follower.

use std::time::Duration;

use crate::paths::FileSelection;

/// What to follow, and how.
#[derive(Clone, Debug)]
pub(crate) struct MonitorConfig {
    /// Name of the directive in logs.
    pub(crate) plugin: &'static str,
    /// What the files are, in logs.
    pub(crate) kind: &'static str,
    /// How a log says that a path is not there.
    pub(crate) missing: &'static str,
    /// Files, directories and patterns.
    pub(crate) paths: Vec<String>,
    /// Paths that stock configurations name whether or not the user has files there.
    pub(crate) optional: &'static [&'static str],
    /// Which members of directories and matches of patterns count.
    pub(crate) selection: FileSelection,
    /// Longest file that is read, in octets.
    pub(crate) max_size: u64,
    /// The remedy for a file that is longer.
    pub(crate) size_remedy: &'static str,
    /// How often to look even if no change is reported. `None` looks once.
    pub(crate) reload: Option<Duration>,
    /// Whether to ask the operating system for change notification.
    pub(crate) notify: bool,
    /// Whether a file counts that ends with a line, though more may follow: what it
    /// says so far is right.
    pub(crate) accepts_partial: bool,
}
