//! Describes the sources that have a name, and lose it to the source of the answer.

use portolan_proto::{Name, is_reverse};
use portolan_server::LayerOrigin;
use portolan_table::{RecordSource, TableRecordListing};

use super::rows::RecordWithProvenance;
use super::{LocalNameFacts, Precedence, YieldedGeneratedName};
use crate::active::ActiveConfigSnapshot;
use crate::active::block::ActiveServerBlock;
use crate::items::UnservedRecordReason;
use crate::text::display_name;
use crate::{ServerView, scan};

/// Adds to `local` the first of `losers` whose name is generated, and the first of the others.
pub(super) fn add_losers<'a>(
    config: &ActiveConfigSnapshot,
    block: &ActiveServerBlock,
    winner: &RecordWithProvenance,
    losers: impl Iterator<Item = &'a RecordWithProvenance>,
    local: &mut LocalNameFacts,
) {
    let is_shared = block
        .name_origin(winner.row.layer)
        .is_some_and(LayerOrigin::is_shared);
    for loser in losers.filter(|loser| loser.reason != Some(UnservedRecordReason::WithoutTls)) {
        let owner = loser.owner.clone();
        if is_shared && block.name_origin(loser.row.layer) == Some(LayerOrigin::Derived) {
            local.generated.get_or_insert(YieldedGeneratedName {
                owner,
                other_name: None,
            });
            continue;
        }
        let precedence = match loser.reason {
            Some(UnservedRecordReason::Outranked) => Precedence::Member(winner.owner.host.clone()),
            _ => Precedence::Directive(config.plugin(winner.row.layer)),
        };
        local.shadowed.get_or_insert((owner, precedence));
    }
}

/// Adds to `local` the sites that yield to one of its owners because they have no TLS.
pub(super) fn add_sites_without_tls(rows: &[RecordWithProvenance], local: &mut LocalNameFacts) {
    let Some(winner) = rows
        .iter()
        .find(|entry| local.owners.contains(&entry.owner))
    else {
        return;
    };
    for entry in rows {
        if entry.reason == Some(UnservedRecordReason::WithoutTls)
            && entry.name == winner.name
            && winner.row.source.facts().is_https() == Some(true)
            && !local.without_tls.contains(&entry.owner)
        {
            local.without_tls.push(entry.owner.clone());
        }
    }
}

/// Adds a name that still leads to the container whose generated name yields.
pub(super) async fn add_other_name(
    view: &ServerView,
    block: &ActiveServerBlock,
    rows: &[RecordWithProvenance],
    generated: &mut YieldedGeneratedName,
) {
    let Some(entry) = rows.iter().find(|entry| entry.owner == generated.owner) else {
        return;
    };
    let Some(listing) = view.list_rows().await else {
        return;
    };
    let source = entry.row.source.clone();
    let names = scan::run(move || names_of_only(&source, &listing)).await;
    let snapshot = view.server.table().load_full();
    let rtype = entry.row.rdata.rtype();
    let is_answered = |name: &&Name| {
        block.is_looked_up(name, rtype)
            && block
                .running()
                .is_some_and(|running| running.local_answer(&snapshot, name, rtype).is_some())
    };
    generated.other_name = names
        .unwrap_or_default()
        .iter()
        .filter(is_answered)
        .map(display_name)
        .min_by_key(|name| (name.len(), name.clone()));
}

/// Returns the exact forward names that only `source` has.
fn names_of_only(source: &RecordSource, listing: &TableRecordListing) -> Vec<Name> {
    let mut names = Vec::new();
    listing.for_each(|wire, rows| {
        let is_own = |(number, _)| listing.source_at(number) == Some(source);
        if !is_reverse(wire) && rows.values().all(is_own) {
            names.extend(Name::from_wire(wire).ok());
        }
    });
    names.retain(|name| !name.is_wildcard());
    names
}
