//! The members of the cluster, as `/members` tells them, and as a list of the API.

use std::time::SystemTime;

use portolan_cluster::MemberStatus;
use portolan_console::ListPage;
use portolan_table::{MAX_NAME_CHANGES, RecordSource};

use super::parameters::ParameterError;
use super::{Console, ConsoleState, is_forward_name, parameters};
use crate::change_log::ChangeLogEntry;

// === impl Console ===

impl Console {
    /// The members that the query of a URL asks for.
    pub(super) fn members(&self, query: &str) -> Result<ListPage<MemberStatus>, ParameterError> {
        let part = parameters::pagination(query)?;
        let members = self.0.clusters.members();
        let list = ListPage::paginate(members, &part, |member| member.id.clone());
        list.ok_or_else(parameters::stale_cursor)
    }

    /// How many names of a member went last, and when, if that is not long ago. Names of
    /// addresses do not count.
    pub(super) fn withdrawn(&self, id: &str) -> Option<(usize, SystemTime)> {
        let of_member = |entry: &ChangeLogEntry| match &entry.change.source {
            RecordSource::Remote { member, .. } => **member == *id,
            _ => false,
        };
        let changes = self.0.builder.change_log().last(usize::MAX);
        // More of its names may have gone than are remembered.
        let oldest = changes.get(MAX_NAME_CHANGES - 1);
        if oldest.is_some_and(|entry| of_member(entry) && !entry.change.is_added) {
            return None;
        }
        let changes = changes.into_iter();
        let changes =
            changes.filter(|entry| of_member(entry) && is_forward_name(&entry.change.name));
        let gone: Vec<ChangeLogEntry> =
            changes.take_while(|entry| !entry.change.is_added).collect();
        Some((gone.len(), gone.first()?.time))
    }
}

/// Whether a source is of a member that is away.
pub(super) fn is_member_unreachable(shared: &ConsoleState, source: &RecordSource) -> bool {
    let RecordSource::Remote { member, .. } = source else {
        return false;
    };
    let members = shared.clusters.members();
    let mut members = members.iter();
    !members.any(|it| *it.id == **member && matches!(&*it.state, "self" | "alive"))
}
