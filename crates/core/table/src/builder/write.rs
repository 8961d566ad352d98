//! Writing of pending changes into the shards of the draft.

use portolan_proto::{Name, is_reverse};

use super::TableBuilder;
use super::layer::{RowCounts, TableLayerState};
use super::pending::{PARTS, part_of};
use crate::change_log::ChangeLog;
use crate::claim::{
    RecordPriority, SourcedRecord, SourcedRecords, claims_at, claims_of, encode_provenance,
};
use crate::merge::{hidden_reasons, merge};
use crate::packed::{PackedRow, PackedRows};
use crate::shard::{
    ShardEdit, ShardEntry, ShardEntryKind, ShardEntrySlice, ShardRecordProvenance, ShardView,
    write_entry,
};
use crate::snapshot::NameHashSlot;
use crate::{NameChange, TableLayerId, wire};

/// A changed source, with the owners that have been written for it so far.
struct ChangedSource {
    /// The source's number in the `RecordSourceRegistry`.
    number: u32,
    /// The sorted hash slots of its owners.
    hash_slots: Vec<NameHashSlot>,
    /// The number of its owners, without reverse names.
    names: usize,
}

/// The new rows of one changed source in one part.
struct ChangedSourceRows {
    /// The source's number in the `RecordSourceRegistry`.
    source: u32,
    /// The source's position among the changed sources of its layer.
    position: usize,
    rows: PackedRows,
}

/// The new rows of the changed sources of a layer, for each part.
type ChangedParts = [Vec<ChangedSourceRows>; PARTS];

/// A reference to one new row, with its owner's hash slot. It is kept to twelve bytes, because
/// there is one per row.
#[derive(Clone, Copy)]
struct PackedRowRef {
    hash_slot: NameHashSlot,
    /// The index of the row's source in the list of its part.
    source_index: u32,
    /// The offset of the row in the source's packed rows.
    at: u32,
}

/// A hash slot in which a changed source had owners before the change.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct PreviousSlot {
    hash_slot: NameHashSlot,
    /// The source's number in the `RecordSourceRegistry`.
    source: u32,
}

/// The addition or removal of an owner name.
struct OwnerChange {
    name: Name,
    /// The source's number in the `RecordSourceRegistry`.
    source: u32,
    is_added: bool,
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

/// The working state for writing one part of the pending changes of a table layer into the next snapshot.
struct TableLayerWriter<'a> {
    id: TableLayerId,
    /// The new rows of the changed sources in this part.
    changed: &'a [ChangedSourceRows],
    layer: &'a mut TableLayerState,
    /// The total number of names in all table layers, without reverse names.
    names: usize,
    /// The ancestor names to rewrite, because their existence or the wildcard below them may have
    /// changed.
    stale_ancestors: &'a mut Vec<Name>,
    change_log: &'a mut ChangeLog<OwnerChange>,
}

impl TableBuilder {
    /// Writes all pending changes into the draft of the next snapshot.
    pub(super) fn write_pending(&mut self) {
        for (id, changes) in std::mem::take(&mut self.pending) {
            // The layer is put back at the end.
            let Some(mut layer) = self.layers.remove(&id) else {
                continue;
            };
            let mut sources = Vec::with_capacity(changes.len());
            let mut parts: ChangedParts = std::array::from_fn(|_| Vec::new());
            for (source, rows) in changes {
                let name_counts = &mut self.name_counts;
                let Some(number) = self.sources.find_or_open(id, source, &rows, name_counts) else {
                    continue;
                };
                let position = sources.len();
                sources.push(ChangedSource {
                    number,
                    hash_slots: Vec::with_capacity(rows.len()),
                    names: 0,
                });
                for (part, rows) in rows.into_parts() {
                    parts[part].push(ChangedSourceRows {
                        source: number,
                        position,
                        rows,
                    });
                }
            }

            self.write_layer(id, &mut layer, &mut sources, parts);

            for source in sources {
                self.register_owners(source);
            }
            self.layers.insert(id, layer);
        }
    }

    /// Writes the new records of the changed `sources` of one table layer into the draft of the
    /// next snapshot.
    fn write_layer(
        &mut self,
        id: TableLayerId,
        layer: &mut TableLayerState,
        sources: &mut [ChangedSource],
        parts: ChangedParts,
    ) {
        let previous_slots = self.take_previous_slots(sources);
        let mut later_slots = previous_slots.as_slice();
        let mut stale_ancestors = Vec::new();
        let mut change_log = ChangeLog::default();

        for (part, changed) in parts.into_iter().enumerate() {
            let slots = split_leading(&mut later_slots, |slot| part_of(slot.hash_slot) == part);
            let mut writer = TableLayerWriter {
                id,
                changed: &changed,
                layer,
                names: self.name_counts.names,
                stale_ancestors: &mut stale_ancestors,
                change_log: &mut change_log,
            };
            let mut row_refs = self.hash_rows(&changed);
            writer.sort_and_deduplicate(&mut row_refs);
            writer.note_owners(&row_refs, sources);
            self.write_shards(&mut writer, slots, &row_refs);
            self.name_counts.names = writer.names;
        }

        self.log_name_changes(id, change_log);
        self.refresh_ancestors(id, layer, stale_ancestors);
    }

    /// Returns a reference to each new row with its owner's hash slot.
    fn hash_rows(&self, changed: &[ChangedSourceRows]) -> Vec<PackedRowRef> {
        let count = changed.iter().map(|changed| changed.rows.len()).sum();
        let mut row_refs = Vec::with_capacity(count);
        for (source_index, changed) in (0..).zip(changed) {
            row_refs.extend(changed.rows.iter().map(|(at, row)| PackedRowRef {
                hash_slot: self.draft.hash_slot(row.owner),
                source_index,
                at,
            }));
        }
        row_refs
    }

    /// Takes the hash slots in which the changed sources had owners out of the registry, and sorts them.
    fn take_previous_slots(&mut self, sources: &[ChangedSource]) -> Vec<PreviousSlot> {
        let mut previous_slots = Vec::new();
        for &ChangedSource { number: source, .. } in sources {
            let before = self.sources.replace_hash_slots(source, Box::default());
            previous_slots.extend(
                before
                    .iter()
                    .map(|&hash_slot| PreviousSlot { hash_slot, source }),
            );
        }
        previous_slots.sort_unstable();
        previous_slots
    }

    /// Registers the owners that a source now has, or removes it if it has none.
    fn register_owners(&mut self, source: ChangedSource) {
        self.sources
            .recount(source.number, source.names, &mut self.name_counts);
        if source.hash_slots.is_empty() {
            self.sources.close(source.number);
        } else {
            self.sources
                .replace_hash_slots(source.number, source.hash_slots.into());
        }
    }

    /// Rewrites each shard in which the changed sources had owners or have new rows. Both lists must
    /// be sorted by slot.
    fn write_shards(
        &mut self,
        writer: &mut TableLayerWriter<'_>,
        mut previous_slots: &[PreviousSlot],
        mut row_refs: &[PackedRowRef],
    ) {
        loop {
            let first_previous = previous_slots.first().map(|slot| slot.hash_slot.shard);
            let first_new = row_refs.first().map(|row_ref| row_ref.hash_slot.shard);
            let Some(number) = first_previous.into_iter().chain(first_new).min() else {
                break;
            };

            let slots = split_leading(&mut previous_slots, |slot| slot.hash_slot.shard == number);
            let rows = split_leading(&mut row_refs, |row_ref| row_ref.hash_slot.shard == number);
            let edits = writer.edits_for_shard(self.draft.shard(number), slots, rows);
            self.edit_shard(number, &edits);
        }
    }

    /// Applies edits to one shard in the draft of the next snapshot.
    fn edit_shard(&mut self, number: u16, edits: &[ShardEdit]) {
        if !edits.is_empty() {
            let octets = self.draft.shard(number).rebuilt(edits);
            self.draft.replace_shard(number, octets);
            self.written.insert(number);
            self.name_counts.revision += 1;
        }
    }

    fn log_name_changes(&mut self, layer: TableLayerId, changes: ChangeLog<OwnerChange>) {
        for change in changes {
            if let Some(source) = self.sources.source(change.source).cloned() {
                self.change_log.add(NameChange {
                    name: change.name,
                    layer,
                    source,
                    is_added: change.is_added,
                });
            }
        }
    }

    /// Rewrites the derived entries of ancestor names: the empty non-terminal marker, and the copy
    /// of the child wildcard's RRsets.
    fn refresh_ancestors(
        &mut self,
        id: TableLayerId,
        layer: &TableLayerState,
        stale_ancestors: Vec<Name>,
    ) {
        let mut ancestors: Vec<(NameHashSlot, Name)> = stale_ancestors
            .into_iter()
            .map(|name| (self.draft.hash_slot(name.as_wire()), name))
            .collect();
        ancestors.sort_unstable();
        ancestors.dedup();

        for of_shard in ancestors.chunk_by(|(left, _), (right, _)| left.shard == right.shard) {
            let Some((first_slot, _)) = of_shard.first() else {
                continue;
            };
            let edits: Vec<ShardEdit> = of_shard
                .iter()
                .filter_map(|(hash_slot, name)| self.edit_for_ancestor(id, layer, *hash_slot, name))
                .collect();
            self.edit_shard(first_slot.shard, &edits);
        }
    }

    /// Returns the edit for an ancestor's derived entries, or `None` if they are unchanged.
    fn edit_for_ancestor(
        &self,
        id: TableLayerId,
        layer: &TableLayerState,
        hash_slot: NameHashSlot,
        name: &Name,
    ) -> Option<ShardEdit> {
        let shard = self.draft.shard(hash_slot.shard);
        let at = shard.position(hash_slot.tag, name.as_wire()).ok();
        let old_entries = at.map_or_else(ShardEntrySlice::default, |at| shard.entries_at(at));

        let layer_entries = self.encode_ancestor_entries(id, layer, name, old_entries);
        if layer_entries == old_entries.of_layer(id).as_octets() {
            return None;
        }

        Some(ShardEdit {
            tag: hash_slot.tag,
            owner: name.clone(),
            entries: old_entries.with_layer(id, &layer_entries),
            provenance: at.map_or(ShardRecordProvenance::NoSource, |at| shard.provenance(at)),
            chunk: at.map_or_else(Vec::new, |at| shard.chunk(at).to_vec()),
        })
    }

    /// Encodes the entries that an ancestor needs in one layer: its own RRsets or the empty
    /// non-terminal marker, and then the RRsets of the wildcard directly below it.
    fn encode_ancestor_entries(
        &self,
        id: TableLayerId,
        layer: &TableLayerState,
        name: &Name,
        old_entries: ShardEntrySlice<'_>,
    ) -> Vec<u8> {
        let mut entries = Vec::new();
        for entry in old_entries.of_layer(id).of_kind(ShardEntryKind::Own) {
            write_entry(
                &mut entries,
                id,
                entry.kind,
                (entry.priority, entry.is_https),
                |out| {
                    out.extend_from_slice(entry.rrset.as_wire());
                },
            );
        }
        if !layer.has_below(name) {
            return entries;
        }

        if entries.is_empty() {
            write_empty_marker(&mut entries, id);
        }
        if layer.has_wildcards()
            && let Some(wildcard) = name.wildcard_child()
        {
            let wildcard_entries = self.draft.layer_entries(id, wildcard.as_wire());
            for entry in wildcard_entries.of_kind(ShardEntryKind::Own) {
                write_wildcard_copy(&mut entries, id, entry);
            }
        }
        entries
    }
}

impl PackedRowRef {
    fn slot_and_source(&self) -> (NameHashSlot, u32) {
        (self.hash_slot, self.source_index)
    }
}

impl<'a> TableLayerWriter<'a> {
    /// Sorts rows by hash slot, source, owner and value. A value that a source repeats is kept
    /// once, with its smallest TTL.
    fn sort_and_deduplicate(&self, row_refs: &mut Vec<PackedRowRef>) {
        row_refs.sort_unstable_by(|left, right| {
            left.slot_and_source()
                .cmp(&right.slot_and_source())
                .then_with(|| self.row(left).cmp(&self.row(right)))
        });
        row_refs.dedup_by(|later, first| {
            later.slot_and_source() == first.slot_and_source()
                && self
                    .row(later)
                    .zip(self.row(first))
                    .is_some_and(|(later, first)| later.eq_ignoring_ttl(&first))
        });
    }

    /// Adds the owners of `row_refs`, which must be sorted, to those of their `sources`.
    fn note_owners(&self, row_refs: &[PackedRowRef], sources: &mut [ChangedSource]) {
        let mut previous = None;
        for row_ref in row_refs {
            let Some((changed, row)) = self.source_of(row_ref).zip(self.row(row_ref)) else {
                continue;
            };
            // The rows are sorted, so those of one name and source are adjacent.
            let current = Some((changed.position, row.owner));
            if std::mem::replace(&mut previous, current) == current {
                continue;
            }

            let source = &mut sources[changed.position];
            source.names += usize::from(!is_reverse(row.owner));
            if source.hash_slots.last() != Some(&row_ref.hash_slot) {
                source.hash_slots.push(row_ref.hash_slot);
            }
        }
    }

    fn row(&self, row_ref: &PackedRowRef) -> Option<PackedRow<'a>> {
        self.source_of(row_ref)?.rows.row(row_ref.at)
    }

    /// Returns the source of a row.
    fn source_of(&self, row_ref: &PackedRowRef) -> Option<&'a ChangedSourceRows> {
        self.changed
            .get(usize::try_from(row_ref.source_index).ok()?)
    }

    /// Computes the edits for one shard, in which the changed sources had owners in
    /// `previous_slots` and now have the rows `row_refs`. Both are sorted by slot.
    fn edits_for_shard(
        &mut self,
        shard: ShardView<'_>,
        previous_slots: &[PreviousSlot],
        row_refs: &[PackedRowRef],
    ) -> Vec<ShardEdit> {
        let mut updates = self.group_by_owner_and_source(row_refs);
        for same_slot in previous_slots.chunk_by(|left, right| left.hash_slot == right.hash_slot) {
            let Some(tag) = same_slot.first().map(|slot| slot.hash_slot.tag) else {
                continue;
            };
            for at in shard.of_tag(tag) {
                updates.extend(withdrawals_at(shard, at, tag, same_slot));
            }
        }

        // New rows sort before the withdrawal of the same source, so deduplication keeps them.
        updates.sort_by_key(|update| {
            (
                update.tag,
                update.owner,
                update.source,
                update.rows.is_empty(),
            )
        });
        updates.dedup_by_key(|update| (update.tag, update.source, update.owner));

        updates
            .chunk_by(|left, right| left.tag == right.tag && left.owner == right.owner)
            .filter_map(|of_owner| self.edit_for_owner(shard, of_owner))
            .collect()
    }

    /// Groups sorted rows into one update for each owner name of each source.
    fn group_by_owner_and_source<'r>(
        &self,
        row_refs: &'r [PackedRowRef],
    ) -> Vec<OwnerNameUpdate<'r>>
    where
        'a: 'r,
    {
        let owner_of = |row_ref: &PackedRowRef| self.row(row_ref).map(|row| row.owner);
        row_refs
            .chunk_by(|left, right| {
                left.slot_and_source() == right.slot_and_source()
                    && owner_of(left) == owner_of(right)
            })
            .filter_map(|rows| {
                let first = rows.first()?;
                Some(OwnerNameUpdate {
                    tag: first.hash_slot.tag,
                    owner: owner_of(first)?,
                    source: self.source_of(first)?.source,
                    rows,
                })
            })
            .collect()
    }

    /// Returns the shard edit that applies `updates` to one owner name, or `None` if no source's
    /// records for it change.
    fn edit_for_owner(
        &mut self,
        shard: ShardView<'_>,
        updates: &[OwnerNameUpdate<'_>],
    ) -> Option<ShardEdit> {
        let OwnerNameUpdate { tag, owner, .. } = *updates.first()?;
        let at = shard.position(tag, owner).ok();
        let before = at.map_or_else(SourcedRecords::new, |at| claims_at(shard, at));
        let after = self.updated_claims(&before, updates)?;
        if !is_reverse(owner) {
            self.names += usize::from(!after.is_empty());
            self.names -= usize::from(!before.is_empty());
        }

        let owner = Name::from_wire(owner).expect("an owner is a name");
        let old_entries = at.map_or_else(ShardEntrySlice::default, |at| shard.entries_at(at));
        let layer_claims = of_layer(&after, self.id);
        let mut layer_entries = Vec::with_capacity(64);
        let hidden = merge(layer_claims, self.id, &mut layer_entries);
        self.append_derived_entries(&mut layer_entries, &owner, old_entries);
        self.note_owner_change(&owner, of_layer(&before, self.id), layer_claims, hidden);

        let entries = old_entries.with_layer(self.id, &layer_entries);
        let (provenance, chunk) = encode_provenance(&after, &entries);
        Some(ShardEdit {
            tag,
            owner,
            entries,
            provenance,
            chunk,
        })
    }

    /// Returns an owner's sorted records after those of each source in `updates` are replaced, or
    /// `None` if that changes nothing. `updates` must be sorted by source.
    fn updated_claims<'c>(
        &self,
        before: &[SourcedRecord<'c>],
        updates: &[OwnerNameUpdate<'_>],
    ) -> Option<SourcedRecords<'c>>
    where
        'a: 'c,
    {
        let mut new_claims: SourcedRecords<'c> = updates
            .iter()
            .flat_map(|update| {
                let rows = update
                    .rows
                    .iter()
                    .filter_map(|row_ref| Some((row_ref.at, self.row(row_ref)?)));
                claims_of(rows, update.source, self.id)
            })
            .collect();
        new_claims.sort_unstable();

        let is_replaced = |claim: &&SourcedRecord<'_>| {
            updates
                .binary_search_by_key(&claim.source, |update| update.source)
                .is_ok()
        };
        if before.iter().filter(is_replaced).eq(new_claims.iter()) {
            return None;
        }

        let mut after: SourcedRecords<'c> = before
            .iter()
            .filter(|claim| !is_replaced(claim))
            .copied()
            .chain(new_claims)
            .collect();
        after.sort_unstable();
        Some(after)
    }

    /// Completes an owner's `entries` in this layer with the empty non-terminal marker, if it needs
    /// one, and the copy of its child wildcard's RRsets from `old_entries`.
    fn append_derived_entries(
        &self,
        entries: &mut Vec<u8>,
        owner: &Name,
        old_entries: ShardEntrySlice<'_>,
    ) {
        if entries.is_empty() && self.layer.has_below(owner) {
            write_empty_marker(entries, self.id);
        }
        for entry in old_entries
            .of_layer(self.id)
            .of_kind(ShardEntryKind::Wildcard)
        {
            write_wildcard_copy(entries, self.id, entry);
        }
    }

    /// Updates the table layer's counters, the change log and the list of ancestors to rewrite for
    /// one changed owner name. `hidden` is the number of records in `after` that are not served.
    fn note_owner_change(
        &mut self,
        owner: &Name,
        before: &[SourcedRecord<'_>],
        after: &[SourcedRecord<'_>],
        hidden: usize,
    ) {
        let counts_before = RowCounts {
            rows: before.len(),
            hidden: hidden_reasons(before).iter().flatten().count(),
        };
        let counts_after = RowCounts {
            rows: after.len(),
            hidden,
        };
        self.layer.recount(counts_before, counts_after);

        match (before.first(), after.first()) {
            (None, Some(first)) => {
                self.layer.add_owner(owner, self.stale_ancestors);
                self.change_log.add(OwnerChange {
                    name: owner.clone(),
                    source: first.source,
                    is_added: true,
                });
            }
            (Some(first), None) => {
                self.layer.remove_owner(owner, self.stale_ancestors);
                self.change_log.add(OwnerChange {
                    name: owner.clone(),
                    source: first.source,
                    is_added: false,
                });
            }
            _ => {}
        }

        // The parent has a copy of the wildcard's RRsets.
        if owner.is_wildcard()
            && let Some(parent) = wire::parent(owner.as_wire())
        {
            self.stale_ancestors.extend(Name::from_wire(parent));
        }
    }
}

/// Returns an empty update for each source in `previous_slots` that has records for the name at
/// index `at` of the shard, which withdraws those records.
fn withdrawals_at<'a>(
    shard: ShardView<'a>,
    at: usize,
    tag: u16,
    previous_slots: &[PreviousSlot],
) -> Vec<OwnerNameUpdate<'a>> {
    let has_changed = |source: &u32| {
        previous_slots
            .binary_search_by_key(source, |slot| slot.source)
            .is_ok()
    };
    let mut sources: Vec<u32> = claims_at(shard, at)
        .iter()
        .map(|claim| claim.source)
        .filter(has_changed)
        .collect();
    sources.sort_unstable();
    sources.dedup();

    sources
        .into_iter()
        .map(|source| OwnerNameUpdate {
            tag,
            owner: shard.owner(at),
            source,
            rows: &[],
        })
        .collect()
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

/// Appends the marker of an empty non-terminal to a buffer of encoded entries.
fn write_empty_marker(entries: &mut Vec<u8>, layer: TableLayerId) {
    write_entry(
        entries,
        layer,
        ShardEntryKind::Empty,
        (RecordPriority::Active, None),
        |_| {},
    );
}

/// Appends an RRset of the wildcard directly below a name to that name's encoded entries.
fn write_wildcard_copy(entries: &mut Vec<u8>, layer: TableLayerId, wildcard: ShardEntry<'_>) {
    write_entry(
        entries,
        layer,
        ShardEntryKind::Wildcard,
        (RecordPriority::Active, wildcard.is_https),
        |out| {
            out.extend_from_slice(wildcard.rrset.as_wire());
        },
    );
}

/// Splits off the leading items that satisfy `is_alike`.
fn split_leading<'a, T>(items: &mut &'a [T], is_alike: impl Fn(&T) -> bool) -> &'a [T] {
    let length = items.partition_point(is_alike);
    let (taken, rest) = items.split_at(length);
    *items = rest;
    taken
}
