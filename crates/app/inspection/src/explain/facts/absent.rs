//! Searches the names that the absent hosts of the cluster had.

use portolan_cluster::AbsentHost;
use portolan_proto::Name;
use portolan_table::RecordSource;

use super::FormerNameSource;
use crate::records::owner::owner;
use crate::scan;
use crate::view::ServerView;

/// Returns the source on an absent host that had `name`, or else a wildcard for it.
pub(super) async fn former_owner(
    view: &ServerView,
    name: &Name,
    host: &str,
) -> Option<FormerNameSource> {
    let mut absent = view.clusters.absent_hosts();
    absent.retain(|host| !host.is_served);
    if absent.is_empty() {
        return None;
    }
    let name = name.clone();
    let source = scan::run(move || closest_source(&absent, &name))
        .await
        .ok()??;
    Some(FormerNameSource {
        owner: owner(&source, host),
        ago: None,
        is_member_unreachable: true,
    })
}

fn closest_source(hosts: &[AbsentHost], name: &Name) -> Option<RecordSource> {
    let covers = |wildcard: &Name| {
        wildcard.is_wildcard()
            && wildcard
                .parent()
                .is_some_and(|parent| *name != parent && name.is_within(&parent))
    };
    hosts
        .iter()
        .flat_map(AbsentHost::sources)
        .filter_map(|(source, rows)| {
            let closeness = rows
                .iter()
                .filter(|row| row.owner == *name || covers(&row.owner))
                .map(|row| (row.owner.label_count(), !row.owner.is_wildcard()))
                .max()?;
            Some((closeness, source))
        })
        .max_by_key(|(closeness, _)| *closeness)
        .map(|(_, source)| source)
}
