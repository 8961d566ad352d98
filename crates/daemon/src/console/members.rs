//! The members of the cluster, as `/members` tells them, and as a list of the API.

use std::time::SystemTime;

use portolan_cluster::Member;
use portolan_console::List;
use portolan_table::{MAX_TURNOVER, Source};

use super::parameters::Fault;
use super::{Console, Shared, is_host, parameters};
use crate::turnover::Dated;

// === impl Console ===

impl Console {
    /// The members that the query of a URL asks for.
    pub(super) fn members(&self, query: &str) -> Result<List<Member>, Fault> {
        let part = parameters::part(query)?;
        let members = self.0.clusters.members();
        let list = List::part(members, &part, |member| member.id.clone());
        list.ok_or_else(parameters::gone)
    }

    /// How many names of a member went last, and when, if that is not long ago. Names of
    /// addresses do not count.
    pub(super) fn withdrawn(&self, id: &str) -> Option<(usize, SystemTime)> {
        let of_member = |dated: &Dated| match &dated.change.source {
            Source::Remote { member, .. } => **member == *id,
            _ => false,
        };
        let changes = self.0.builder.turnover().last(usize::MAX);
        // More of its names may have gone than are remembered.
        let oldest = changes.get(MAX_TURNOVER - 1);
        if oldest.is_some_and(|dated| of_member(dated) && !dated.change.came) {
            return None;
        }
        let changes = changes.into_iter();
        let changes = changes.filter(|dated| of_member(dated) && is_host(&dated.change.name));
        let gone: Vec<Dated> = changes.take_while(|dated| !dated.change.came).collect();
        Some((gone.len(), gone.first()?.time))
    }
}

/// Whether a source is of a member that is away.
pub(super) fn is_away(shared: &Shared, source: &Source) -> bool {
    let Source::Remote { member, .. } = source else {
        return false;
    };
    let members = shared.clusters.members();
    let mut members = members.iter();
    !members.any(|it| *it.id == **member && matches!(&*it.state, "self" | "alive"))
}
