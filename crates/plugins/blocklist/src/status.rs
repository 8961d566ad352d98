//! The state of a list, for the API and the commands.

use std::time::SystemTime;

use portolan_corefile::position::SourcePosition;
use portolan_filtering::list::SharedList;
use portolan_filtering::load::SkippedLine;
use portolan_household::ListLocation;

/// The state of one list.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ListStatus {
    /// The short name that clients see in extended errors, such as `ads.txt`.
    pub(crate) name: String,
    /// The path, or the URL without its query, which may contain a token.
    pub(crate) source: String,
    /// Whether it is a local file.
    pub(crate) is_file: bool,
    /// The place at which the configuration names the list, or `None` if it is a setting.
    pub(crate) position: Option<SourcePosition>,
    /// The groups to which the list applies; empty for all that filter.
    pub(crate) groups: Vec<String>,
    /// The exceptions of a list for all groups.
    pub(crate) except_groups: Vec<String>,
    /// Whether the list is switched off.
    pub(crate) is_disabled: bool,
    /// Whether the list also blocks during a pause.
    pub(crate) is_always: bool,
    /// Whether the list is used only as an `allowlist`.
    pub(crate) is_allowlist: bool,
    /// The number of rules in use. It is 0 until a copy has loaded.
    pub(crate) rules: usize,
    /// The number of lines of the copy in use that were not understood.
    pub(crate) skipped_lines: usize,
    /// The first of those lines.
    pub(crate) first_skipped: Vec<SkippedLine>,
    /// When the copy in use was last read or confirmed by its server, or `None` if there is none.
    pub(crate) last_success: Option<SystemTime>,
    /// Why the last attempt failed, or `None` if it succeeded.
    pub(crate) error: Option<String>,
    /// The number of queries that the list has blocked since it was configured.
    pub(crate) blocked_queries: u64,
}

impl ListStatus {
    /// Returns the state of a list, without the way in which it is used.
    pub(crate) fn of(list: &SharedList) -> Self {
        let progress = list.progress();
        Self {
            name: list.name().to_string(),
            source: list.location.to_string(),
            is_file: matches!(list.location, ListLocation::File(_)),
            rules: list.rules.load().len(),
            skipped_lines: progress.skipped_lines,
            first_skipped: progress.first_skipped.clone(),
            last_success: progress.last_success,
            error: progress.error.clone(),
            blocked_queries: list.metrics.blocked.get(),
            ..Self::default()
        }
    }
}
