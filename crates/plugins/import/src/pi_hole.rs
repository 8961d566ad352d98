//! Imports a Teleporter archive of Pi-hole 6.

mod archive;
pub(super) mod config;
mod database;
mod dnsmasq;
pub(super) mod domains;
mod groups;

use portolan_household::list::GroupSelection;

use self::archive::TeleporterArchive;
pub(super) use self::archive::recognizes;
use self::database::GravityDatabase;
use self::groups::CombinedGroups;
use super::ImportedSetup;
use super::draft::{SetupDraft, SourceList};
use super::notes::without_secrets;

/// The `type` of a subscribed allow list in the table `adlist`.
const ALLOWLIST: i64 = 1;

pub(super) fn import(file: &[u8]) -> anyhow::Result<ImportedSetup> {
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
    for entry in database.domains {
        let audiences = draft.audiences(&groups.containing(&entry.groups));
        let subject = format_args!("rule {}", entry.text);
        if entry.is_enabled {
            let result = domains::import(
                &entry.text,
                entry.kind,
                &entry.comment,
                &audiences,
                &mut draft,
            );
            draft.notes.check(subject, result);
        } else {
            draft.notes.skipped(
                subject,
                "it is disabled; add it with portolan block when you need it",
            );
        }
    }
    domains::report_unblocked_records(&mut draft);
    let filtering_groups = draft
        .groups
        .values()
        .filter(|group| group.filtering)
        .count();
    for list in database.lists {
        let groups = groups.containing(&list.groups);
        if groups.is_empty() && list.is_enabled {
            let subject = format_args!("list {}", without_secrets(&list.text));
            draft.notes.differs(subject, "it is in no group, so it is disabled; portolan block list enable applies it to all");
        }
        let is_for_some = (1..filtering_groups).contains(&groups.len());
        draft.add_list(SourceList {
            name: String::new(),
            url: list.text,
            is_allowlist: list.kind == ALLOWLIST,
            is_disabled: !list.is_enabled || groups.is_empty(),
            groups: match is_for_some {
                true => GroupSelection::Only(groups.into_iter().collect()),
                false => GroupSelection::default(),
            },
        });
    }
    Ok(draft.finish())
}
