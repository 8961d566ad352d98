//! Imports a Teleporter archive of Pi-hole 6.

mod archive;
pub(super) mod config;
mod database;
mod dnsmasq;
pub(super) mod domains;
mod groups;
pub(super) mod keys;
mod local_names;
mod privacy;

use std::collections::BTreeSet;

use portolan_clients::ClientName;
use portolan_household::group::default_name;
use portolan_household::list::GroupSelection;

use self::archive::TeleporterArchive;
pub(super) use self::archive::recognizes;
use self::database::{GravityDatabase, GravityEntry};
use self::groups::CombinedGroups;
use super::draft::{SetupDraft, SourceList};
use super::notes::{Importance, without_secrets};

/// The `type` of a subscribed allow list in the table `adlist`.
const ALLOWLIST: i64 = 1;

pub(super) fn import(file: &[u8]) -> anyhow::Result<SetupDraft> {
    let archive = TeleporterArchive::unpack(file)?;
    let database = GravityDatabase::read(archive.database)?;
    let mut draft = SetupDraft::default();
    config::import(
        &archive.config,
        &archive.hosts,
        &archive.dnsmasq,
        &mut draft,
    )?;
    let groups = CombinedGroups::import(&database, &mut draft)?;
    import_rules(&database, &groups, &mut draft);
    domains::lift_special_domains(&mut draft);
    for list in database.lists {
        import_list(list, &groups, &mut draft);
    }
    draft.rules_preceded_records = true;
    Ok(draft)
}

fn import_rules(database: &GravityDatabase, groups: &CombinedGroups, draft: &mut SetupDraft) {
    let lists = database.lists.iter().filter(|list| list.kind != ALLOWLIST);
    let denials = database
        .domains
        .iter()
        .filter(|entry| !domains::allows(entry.kind));
    let blocking_ids: BTreeSet<_> = lists
        .chain(denials)
        .filter(|entry| entry.is_enabled)
        .flat_map(|entry| entry.groups.iter().copied())
        .collect();
    let blocking_groups = groups.containing(&Vec::from_iter(blocking_ids));
    for entry in &database.domains {
        let subject = format_args!("rule {}", entry.text);
        if !entry.is_enabled {
            draft.notes.skipped(
                Importance::Minor,
                subject,
                "it is disabled; add it with portolan block when you need it",
            );
            continue;
        }
        let mut selected = groups.containing(&entry.groups);
        // A rule for a group would also open the name during offline time, so all get it if they can.
        if domains::allows(entry.kind)
            && selected.contains(&default_name())
            && blocking_groups.iter().all(|group| selected.contains(group))
        {
            selected = draft.groups.keys().copied().collect();
        }
        let result = domains::import(
            &entry.text,
            entry.kind,
            &entry.comment,
            &draft.audiences(&selected),
            draft,
        );
        draft.notes.check(subject, result);
    }
}

fn import_list(list: GravityEntry, groups: &CombinedGroups, draft: &mut SetupDraft) {
    let selected: BTreeSet<ClientName> = groups.containing(&list.groups).into_iter().collect();
    if selected.is_empty() && list.is_enabled {
        let subject = format_args!("list {}", without_secrets(&list.text));
        let advice =
            "it is in no group, so it is disabled; portolan block list enable applies it to all";
        draft.notes.differs(Importance::Minor, subject, advice);
    }
    let others = draft
        .groups
        .values()
        .filter(|group| group.filtering && !selected.contains(&group.name));
    draft.add_list(SourceList {
        name: String::new(),
        url: list.text,
        is_allowlist: list.kind == ALLOWLIST,
        is_disabled: !list.is_enabled || selected.is_empty(),
        // The lists of Default also apply to the groups that are made later.
        groups: match (selected.is_empty(), selected.contains(&default_name())) {
            (true, _) => GroupSelection::default(),
            (false, true) => GroupSelection::AllExcept(others.map(|group| group.name).collect()),
            (false, false) => GroupSelection::Only(selected),
        },
    });
}
