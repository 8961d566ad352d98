//! Imports clients and groups. A client of Pi-hole can be in several groups, and here it is in one,
//! so each combination that occurs becomes a group.

use std::collections::{BTreeMap, BTreeSet};

use portolan_clients::ClientName;
use portolan_household::group::DEFAULT_GROUP;

use super::database::{GravityDatabase, GravityEntry};
use crate::draft::{MAX_NAME_LENGTH, SetupDraft, check_client_count};
use crate::notes::{Importance, one_line};

/// The name of the group for each set of Pi-hole's group IDs.
#[derive(Default)]
pub(super) struct CombinedGroups(BTreeMap<BTreeSet<i64>, ClientName>);

/// The ID of the group of all unknown clients.
const DEFAULT_ID: i64 = 0;

impl CombinedGroups {
    /// Adds the groups and the clients. The records must have been added.
    pub(super) fn import(
        database: &GravityDatabase,
        draft: &mut SetupDraft,
    ) -> anyhow::Result<Self> {
        check_client_count(database.clients.len())?;
        let labels: BTreeMap<_, _> = database
            .groups
            .iter()
            .filter(|group| group.is_enabled)
            .map(|group| (group.id, one_line(&group.text, MAX_NAME_LENGTH)))
            .collect();
        let enabled = |ids: &[i64]| {
            ids.iter()
                .copied()
                .filter(|id| labels.contains_key(id))
                .collect::<BTreeSet<_>>()
        };
        let mut groups = Self::default();
        groups.get_or_add(enabled(&[DEFAULT_ID]), DEFAULT_GROUP, draft)?;
        for client in &database.clients {
            let ids = enabled(&client.groups);
            let label = if ids.is_empty() {
                "unfiltered".to_owned()
            } else {
                ids.iter()
                    .filter_map(|id| labels.get(id).cloned())
                    .collect::<Vec<_>>()
                    .join("-")
            };
            let group = groups.get_or_add(ids, &label, draft)?;
            add_client(client, group, draft);
        }
        // A group without clients keeps its lists and rules for later.
        for group in &database.groups {
            if groups.containing(&[group.id]).is_empty() {
                let name = groups.get_or_add([group.id].into(), &group.text, draft)?;
                if !group.is_enabled {
                    let advice = format_args!(
                        "it is disabled, so it has no clients; to use it, run portolan client set NAME --group {name}"
                    );
                    draft.notes.differs(
                        Importance::Minor,
                        format_args!("group {}", group.text),
                        advice,
                    );
                }
            }
        }
        Ok(groups)
    }

    /// Returns the groups that include any of these groups of Pi-hole.
    pub(super) fn containing(&self, ids: &[i64]) -> Vec<ClientName> {
        self.0
            .iter()
            .filter(|(parts, _)| ids.iter().any(|id| parts.contains(id)))
            .map(|(_, name)| *name)
            .collect()
    }

    fn get_or_add(
        &mut self,
        ids: BTreeSet<i64>,
        label: &str,
        draft: &mut SetupDraft,
    ) -> anyhow::Result<ClientName> {
        if let Some(name) = self.0.get(&ids) {
            return Ok(*name);
        }
        let name = draft.add_group(label, !ids.is_empty(), false)?;
        self.0.insert(ids, name);
        Ok(name)
    }
}

fn add_client(client: &GravityEntry, group: ClientName, draft: &mut SetupDraft) {
    let label = if client.comment.is_empty() {
        &client.text
    } else {
        &client.comment
    };
    // Pi-hole also selects a client by its host name.
    let addresses = draft.records.addresses(&client.text);
    draft.add_client(
        label,
        &addresses.unwrap_or_else(|| vec![client.text.clone()]),
        group,
    );
}
