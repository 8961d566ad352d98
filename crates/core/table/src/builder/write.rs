//! Writing of pending changes into the shards of the draft.

use portolan_proto::{Name, RrsetRef, is_reverse};

use super::TableBuilder;
use super::layer::TableLayerState;
use crate::change_log::ChangeLog;
use crate::claim::{
    RecordPriority, SourcedRecord, SourcedRecords, claims_at, claims_of, encode_provenance,
};
use crate::merge::{hidden_reasons, merge};
use crate::packed::{PackedRow, PackedRows};
use crate::shard::{ShardEdit, ShardEntryKind, ShardEntrySlice, ShardView, write_entry};
use crate::snapshot::NameHashSlot;
use crate::{NameChange, TableLayerId, wire};

/// The new rows of one changed source.
struct ChangedSourceRows {
    /// The source's number in the `RecordSourceRegistry`.
    source: u32,
    rows: PackedRows,
}

/// A reference to one new row, with its owner's hash slot. It is kept to twelve bytes, because
/// there is one per row.
#[derive(Clone, Copy)]
struct PackedRowRef {
    hash_slot: NameHashSlot,
    /// The index of the row's source in the list of changed sources.
    source_index: u32,
    /// The offset of the row in the source's packed rows.
    at: u32,
}

/// One source's new records for one owner name, or the withdrawal of its records for that name.
struct OwnerNameUpdate<'a> {
    /// The part of the owner name's hash that is its sort key within the shard.
    tag: u16,
    /// The owner name in wire form.
    owner: &'a [u8],
    /// The source's number in the `RecordSourceRegistry`.
    source: u32,
    /// The source's rows for the owner; empty if it has withdrawn them.
    rows: &'a [PackedRowRef],
}

/// The working state for writing the pending changes of one table layer into the next snapshot.
struct TableLayerWriter<'a> {
    id: TableLayerId,
    /// The new rows of the changed sources.
    changed: &'a [ChangedSourceRows],
    layer: &'a mut TableLayerState,
    /// The total number of names in all table layers, without reverse names.
    names: usize,
    /// The ancestor names to rewrite, because their existence or the wildcard below them may have
    /// changed.
    stale: Vec<Name>,
    /// The owners that were added or removed: name, source number, and whether it was added.
    change_log: ChangeLog<(Name, u32, bool)>,
}

impl TableBuilder {
    /// Writes all pending changes into the draft of the next snapshot.
    pub(super) fn write_pending(&mut self) {
        for (id, changes) in std::mem::take(&mut self.pending) {
            // The layer is put back at the end.
            let Some(mut layer) = self.layers.remove(&id) else {
                continue;
            };
            let mut changed = Vec::with_capacity(changes.len());
            for (source, rows) in changes {
                let found = self.sources.find_or_open(id, source, &rows);
                changed.extend(found.map(|source| ChangedSourceRows { source, rows }));
            }
            self.write(id, &mut layer, &changed);
            for ChangedSourceRows { source, rows } in changed {
                if rows.is_empty() {
                    self.sources.close(source);
                }
            }
            self.layers.insert(id, layer);
        }
    }

    /// Writes the new records of the `changed` sources of one table layer into the draft of the
    /// next snapshot.
    fn write(
        &mut self,
        id: TableLayerId,
        layer: &mut TableLayerState,
        changed: &[ChangedSourceRows],
    ) {
        let mut row_refs: Vec<PackedRowRef> =
            Vec::with_capacity(changed.iter().map(|changed| changed.rows.len()).sum());
        let mut previous: Vec<(NameHashSlot, u32)> = Vec::new();
        for (number, changed) in (0..).zip(changed) {
            let start = row_refs.len();
            row_refs.extend(changed.rows.iter().map(|(at, row)| PackedRowRef {
                hash_slot: self.draft.hash_slot(row.owner),
                source_index: number,
                at,
            }));
            let mut hash_slots: Vec<NameHashSlot> = row_refs
                .iter()
                .skip(start)
                .map(|row_refs| row_refs.hash_slot)
                .collect();
            hash_slots.sort_unstable();
            hash_slots.dedup();
            let before = self.sources.replace(changed.source, hash_slots.into());
            previous.extend(before.iter().map(|hash_slot| (*hash_slot, changed.source)));
        }
        previous.sort_unstable();

        let mut writer = TableLayerWriter {
            id,
            changed,
            layer,
            names: self.name_counts.names,
            stale: Vec::new(),
            change_log: ChangeLog::default(),
        };
        writer.sort(&mut row_refs);
        for (changed, names) in changed.iter().zip(writer.names_by_source(&row_refs)) {
            self.sources
                .recount(changed.source, names, &mut self.name_counts);
        }

        let mut previous = &previous[..];
        let mut row_refs = &row_refs[..];
        loop {
            let first_previous = previous.first().map(|(hash_slot, _)| hash_slot.shard);
            let first_new = row_refs.first().map(|row_ref| row_ref.hash_slot.shard);
            let Some(number) = first_previous.into_iter().chain(first_new).min() else {
                break;
            };
            let previous = split_leading(&mut previous, |(hash_slot, _)| hash_slot.shard == number);
            let row_refs =
                split_leading(&mut row_refs, |row_refs| row_refs.hash_slot.shard == number);
            let edits = writer.edits(self.draft.shard(number), previous, row_refs);
            self.replace(number, &edits);
        }

        self.name_counts.names = writer.names;
        let TableLayerWriter {
            stale, change_log, ..
        } = writer;
        for (name, source, is_added) in change_log {
            if let Some(source) = self.sources.source(source).cloned() {
                self.change_log.add(NameChange {
                    name,
                    layer: id,
                    source,
                    is_added,
                });
            }
        }
        self.refresh(id, layer, stale);
    }

    /// Applies edits to one shard in the draft of the next snapshot.
    fn replace(&mut self, number: u16, edits: &[ShardEdit]) {
        if !edits.is_empty() {
            let octets = self.draft.shard(number).rebuilt(edits);
            self.draft.replace(number, octets);
            self.written.insert(number);
            self.name_counts.revision += 1;
        }
    }

    /// Rewrites the derived entries of ancestor names: the empty non-terminal marker, and the copy
    /// of the child wildcard's RRsets.
    fn refresh(&mut self, id: TableLayerId, layer: &TableLayerState, stale: Vec<Name>) {
        let mut slotted: Vec<(NameHashSlot, Name)> = stale
            .into_iter()
            .map(|name| (self.draft.hash_slot(name.as_wire()), name))
            .collect();
        slotted.sort_unstable();
        slotted.dedup();
        for of_shard in slotted.chunk_by(|(left, _), (right, _)| left.shard == right.shard) {
            let Some((NameHashSlot { shard: number, .. }, _)) = of_shard.first() else {
                continue;
            };
            let edits: Vec<ShardEdit> = of_shard
                .iter()
                .filter_map(|(hash_slot, name)| self.refreshed(id, layer, *hash_slot, name))
                .collect();
            self.replace(*number, &edits);
        }
    }

    /// Returns the edit for an ancestor's derived entries, or `None` if they are unchanged.
    fn refreshed(
        &self,
        id: TableLayerId,
        layer: &TableLayerState,
        hash_slot: NameHashSlot,
        name: &Name,
    ) -> Option<ShardEdit> {
        let shard = self.draft.shard(hash_slot.shard);
        let at = shard.position(hash_slot.tag, name.as_wire()).ok();
        let all = at.map_or_else(ShardEntrySlice::default, |at| shard.entries_at(at));
        let own = all.of_layer(id).of_kind(ShardEntryKind::Own);
        let has_below = layer.has_below(name);
        let child = if has_below && layer.has_wildcards() {
            name.wildcard_child()
        } else {
            None
        };
        let below = child
            .as_ref()
            .map_or_else(ShardEntrySlice::default, |child| {
                self.draft.layer_entries(id, child.as_wire())
            });
        let mut run = Vec::new();
        for entry in own {
            write_entry(&mut run, id, entry.kind, entry.priority, |out| {
                out.extend_from_slice(entry.rrset.as_wire());
            });
        }
        if run.is_empty() && has_below {
            push(
                &mut run,
                id,
                ShardEntryKind::Empty,
                RrsetRef::from_wire(&[]),
            );
        }
        for entry in below.of_kind(ShardEntryKind::Own) {
            push(&mut run, id, ShardEntryKind::Wildcard, entry.rrset);
        }
        (run != all.of_layer(id).as_octets()).then(|| ShardEdit {
            tag: hash_slot.tag,
            owner: name.clone(),
            entries: all.with_layer(id, &run),
            provenance: at.map_or(crate::shard::ShardRecordProvenance::NoSource, |at| {
                shard.provenance(at)
            }),
            chunk: at.map_or_else(Vec::new, |at| shard.chunk(at).to_vec()),
        })
    }
}

impl<'a> TableLayerWriter<'a> {
    /// Sorts rows by hash slot, source, owner and value. A value that a source repeats is kept
    /// once, with its smallest TTL.
    fn sort(&self, row_refs: &mut Vec<PackedRowRef>) {
        row_refs.sort_unstable_by(|left, right| {
            let key = |row_refs: &PackedRowRef| (row_refs.hash_slot, row_refs.source_index);
            key(left)
                .cmp(&key(right))
                .then_with(|| self.row(left).cmp(&self.row(right)))
        });
        row_refs.dedup_by(|later, first| {
            (later.hash_slot, later.source_index) == (first.hash_slot, first.source_index)
                && self
                    .row(later)
                    .zip(self.row(first))
                    .is_some_and(|(later, first)| later.eq_ignoring_ttl(&first))
        });
    }

    /// Counts the names of each changed source, without reverse names. `row_refs` must be sorted.
    fn names_by_source(&self, row_refs: &[PackedRowRef]) -> Vec<usize> {
        let mut names = vec![0; self.changed.len()];
        let mut last = None;
        for row_refs in row_refs {
            let Some(row) = self.row(row_refs) else {
                continue;
            };
            let this = (row_refs.source_index, row.owner);
            if last.replace(this) != Some(this)
                && !is_reverse(row.owner)
                && let Some(names) = usize::try_from(row_refs.source_index)
                    .ok()
                    .and_then(|at| names.get_mut(at))
            {
                *names += 1;
            }
        }
        names
    }

    fn row(&self, row_refs: &PackedRowRef) -> Option<PackedRow<'a>> {
        self.source_of(row_refs)?.rows.row(row_refs.at)
    }

    /// Returns the source of a row.
    fn source_of(&self, row_refs: &PackedRowRef) -> Option<&'a ChangedSourceRows> {
        self.changed
            .get(usize::try_from(row_refs.source_index).ok()?)
    }

    /// Computes the edits for one shard. `previous` lists the slots in which the changed sources
    /// had owners, and `row_refs` their new rows. Both are sorted by slot.
    fn edits(
        &mut self,
        shard: ShardView<'_>,
        previous: &[(NameHashSlot, u32)],
        row_refs: &[PackedRowRef],
    ) -> Vec<ShardEdit> {
        let owner = |row_refs: &PackedRowRef| self.row(row_refs).map(|row| row.owner);
        let mut items: Vec<OwnerNameUpdate<'_>> = row_refs
            .chunk_by(|left, right| {
                (left.hash_slot, left.source_index) == (right.hash_slot, right.source_index)
                    && owner(left) == owner(right)
            })
            .filter_map(|rows| {
                let first = rows.first()?;
                Some(OwnerNameUpdate {
                    tag: first.hash_slot.tag,
                    owner: owner(first)?,
                    source: self.source_of(first)?.source,
                    rows,
                })
            })
            .collect();
        for same_slot in previous.chunk_by(|(left, _), (right, _)| left == right) {
            let Some((NameHashSlot { tag, .. }, _)) = same_slot.first() else {
                continue;
            };
            for at in shard.of_tag(*tag) {
                items.extend(dropped(shard, at, *tag, same_slot));
            }
        }
        // New rows sort before the withdrawal of the same source, so deduplication keeps them.
        items.sort_by(|left, right| {
            let left = (left.tag, left.owner, left.source, left.rows.is_empty());
            let right = (right.tag, right.owner, right.source, right.rows.is_empty());
            left.cmp(&right)
        });
        items.dedup_by(|later, first| {
            (later.tag, later.source) == (first.tag, first.source) && later.owner == first.owner
        });
        items
            .chunk_by(|left, right| left.tag == right.tag && left.owner == right.owner)
            .filter_map(|items| self.edit(shard, items))
            .collect()
    }

    /// Returns the shard edit that applies `items` to one owner name, or `None` if no source's
    /// records for it change.
    fn edit(&mut self, shard: ShardView<'_>, items: &[OwnerNameUpdate<'_>]) -> Option<ShardEdit> {
        let OwnerNameUpdate { tag, owner, .. } = *items.first()?;
        let at = shard.position(tag, owner).ok();
        let before = at.map_or_else(SourcedRecords::new, |at| claims_at(shard, at));
        let mut fresh: SourcedRecords<'_> = items
            .iter()
            .flat_map(|item| {
                let rows = item
                    .rows
                    .iter()
                    .filter_map(|row| Some((row.at, self.row(row)?)));
                claims_of(rows, item.source, self.id)
            })
            .collect();
        fresh.sort_unstable();
        let is_replaced = |claim: &&SourcedRecord<'_>| {
            items
                .binary_search_by_key(&claim.source, |item| item.source)
                .is_ok()
        };
        if before.iter().filter(is_replaced).eq(fresh.iter()) {
            return None;
        }
        let mut after: SourcedRecords<'_> = before
            .iter()
            .filter(|claim| !is_replaced(claim))
            .copied()
            .chain(fresh)
            .collect();
        after.sort_unstable();
        if !is_reverse(owner) {
            self.names += usize::from(!after.is_empty());
            self.names -= usize::from(!before.is_empty());
        }

        let owner = Name::from_wire(owner).expect("an owner is a name");
        let all = at.map_or_else(ShardEntrySlice::default, |at| shard.entries_at(at));
        let before = of_layer(&before, self.id);
        let now = of_layer(&after, self.id);
        let mut run = Vec::with_capacity(64);
        let hidden = merge(now, self.id, &mut run);
        if run.is_empty() && self.layer.has_below(&owner) {
            push(
                &mut run,
                self.id,
                ShardEntryKind::Empty,
                RrsetRef::from_wire(&[]),
            );
        }
        for entry in all.of_layer(self.id).of_kind(ShardEntryKind::Wildcard) {
            push(&mut run, self.id, ShardEntryKind::Wildcard, entry.rrset);
        }
        self.count(&owner, before, now, hidden);
        let entries = all.with_layer(self.id, &run);
        let (provenance, chunk) = encode_provenance(&after, &entries);
        Some(ShardEdit {
            tag,
            owner,
            entries,
            provenance,
            chunk,
        })
    }

    /// Updates the table layer's counters, the change log and the list of ancestors to rewrite for
    /// one changed owner name.
    fn count(
        &mut self,
        owner: &Name,
        before: &[SourcedRecord<'_>],
        now: &[SourcedRecord<'_>],
        hidden: usize,
    ) {
        let was_hidden = hidden_reasons(before).iter().flatten().count();
        self.layer
            .recount((before.len(), was_hidden), (now.len(), hidden));
        match (before.first(), now.first()) {
            (None, Some(first)) => {
                self.layer.add_owner(owner, &mut self.stale);
                self.change_log.add((owner.clone(), first.source, true));
            }
            (Some(first), None) => {
                self.layer.remove_owner(owner, &mut self.stale);
                self.change_log.add((owner.clone(), first.source, false));
            }
            _ => {}
        }
        if owner.is_wildcard()
            && let Some(parent) = wire::parent(owner.as_wire())
        {
            self.stale.extend(Name::from_wire(parent));
        }
    }
}

/// Returns an empty update for each source in `previous` that has records for the name at index
/// `at` of the shard, which withdraws those records.
fn dropped<'a>(
    shard: ShardView<'a>,
    at: usize,
    tag: u16,
    previous: &[(NameHashSlot, u32)],
) -> Vec<OwnerNameUpdate<'a>> {
    let claims = claims_at(shard, at);
    let is_lost = |source: &u32| {
        previous
            .binary_search_by_key(source, |(_, source)| *source)
            .is_ok()
    };
    let mut sources: Vec<u32> = claims
        .iter()
        .map(|claim| claim.source)
        .filter(is_lost)
        .collect();
    sources.sort_unstable();
    sources.dedup();
    if sources.is_empty() {
        return Vec::new();
    }
    let item = |source| OwnerNameUpdate {
        tag,
        owner: shard.owner(at),
        source,
        rows: &[],
    };
    sources.into_iter().map(item).collect()
}

/// Returns the part of `claims` that belongs to one table layer. `claims` must be sorted.
fn of_layer<'a, 'c>(
    claims: &'a [SourcedRecord<'c>],
    layer: TableLayerId,
) -> &'a [SourcedRecord<'c>] {
    let start = claims.partition_point(|claim| claim.layer < layer);
    let end = claims.partition_point(|claim| claim.layer <= layer);
    claims.get(start..end).unwrap_or_default()
}

/// Appends an RRset to a buffer of encoded entries.
fn push(run: &mut Vec<u8>, layer: TableLayerId, slot: ShardEntryKind, rrset: RrsetRef<'_>) {
    write_entry(run, layer, slot, RecordPriority::Active, |out| {
        out.extend_from_slice(rrset.as_wire());
    });
}

/// Splits off the leading items that satisfy `is_alike`.
fn split_leading<'a, T>(items: &mut &'a [T], is_alike: impl Fn(&T) -> bool) -> &'a [T] {
    let length = items.partition_point(is_alike);
    let (taken, rest) = items.split_at(length);
    *items = rest;
    taken
}
