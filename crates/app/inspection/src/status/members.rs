//! The status of the names that come from other cluster members.

use std::time::SystemTime;

use portolan_table::change_history::ChangeLogEntry;
use portolan_table::{MAX_NAME_CHANGES, RecordSource};

use crate::ServerView;
use crate::text::is_forward_name;

/// Returns the number of names, not counting reverse names, that were last removed for the
/// cluster member `id`, and the time of the removal. Returns `None` if the change log no longer
/// covers the whole removal.
pub fn withdrawn(view: &ServerView, id: &str) -> Option<(usize, SystemTime)> {
    let of_member = |entry: &ChangeLogEntry| match &entry.change.source {
        RecordSource::Remote { member, .. } => **member == *id,
        RecordSource::Local(_) => false,
    };
    let changes = view.builder.change_log().last(usize::MAX);
    // The member may have lost more names than the change log holds.
    let oldest = changes.get(MAX_NAME_CHANGES - 1);
    if oldest.is_some_and(|entry| of_member(entry) && !entry.change.is_added) {
        return None;
    }
    let gone: Vec<ChangeLogEntry> = changes
        .into_iter()
        .filter(|entry| of_member(entry) && is_forward_name(&entry.change.name))
        .take_while(|entry| !entry.change.is_added)
        .collect();
    Some((gone.len(), gone.first()?.time))
}

/// Returns whether `source` belongs to a host on which no member is alive. A restart replaces the member.
pub fn is_member_unreachable(view: &ServerView, source: &RecordSource) -> bool {
    let Some(host) = source.remote_host() else {
        return false;
    };
    let members = view.clusters.members();
    !members
        .iter()
        .any(|other| *other.name == *host && other.state.is_live() && !other.behind)
}
