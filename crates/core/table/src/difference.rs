//! Listing of the names that differ between two snapshots, for updating data derived from the
//! table.

use portolan_proto::RrsetRef;

use crate::shard::{ShardEntry, ShardEntryKind, ShardView};
use crate::{NameEntries, TableLayerId, TableSnapshot};

impl TableSnapshot {
    /// Iterates over the names that have records in one of `layers`, in lower-case wire form and in no
    /// particular order.
    pub fn names_in(&self, layers: &[TableLayerId]) -> impl Iterator<Item = &[u8]> {
        self.shards().flat_map(move |shard| {
            shard.owners().filter_map(move |(at, owner)| {
                let entries = NameEntries(shard.entries_at(at));
                layers
                    .iter()
                    .any(|layer| entries.has(*layer))
                    .then_some(owner)
            })
        })
    }

    /// Calls `visit` with each name whose own records differ from those in `before`, an earlier
    /// snapshot of the same table; `None` compares with an empty table. Names are in lower-case
    /// wire form and in no particular order.
    ///
    /// Unchanged shards are shared between snapshots, so the cost is proportional to the changes
    /// and no change log is needed.
    pub fn changes_since(&self, before: Option<&Self>, mut visit: impl FnMut(&[u8])) {
        for number in self.shards_since(before) {
            let old = before.map_or_else(|| ShardView::new(&[]), |before| before.shard(number));
            visit_changed_names(old, self.shard(number), &mut visit);
        }
    }
}

/// Calls `visit` with each name whose own records differ between two versions of a shard.
fn visit_changed_names(old: ShardView<'_>, new: ShardView<'_>, visit: &mut impl FnMut(&[u8])) {
    for (at, owner) in new.owners() {
        let new_entries = NameEntries(new.entries_at(at));
        let old_entries = match old.position(new.tag(at), owner) {
            Ok(old_at) => NameEntries(old.entries_at(old_at)),
            Err(_) => NameEntries::default(),
        };
        if !new_entries.own().eq(old_entries.own()) {
            visit(owner);
        }
    }

    for (at, owner) in old.owners() {
        let is_removed = new.position(old.tag(at), owner).is_err();
        if is_removed && NameEntries(old.entries_at(at)).own().next().is_some() {
            visit(owner);
        }
    }
}

impl<'s> NameEntries<'s> {
    /// Iterates over the name's own RRsets in a layer, excluding wildcard matches.
    pub fn rrsets(self, layer: TableLayerId) -> impl Iterator<Item = RrsetRef<'s>> {
        self.own()
            .filter(move |entry| entry.layer == layer)
            .map(|entry| entry.rrset)
    }

    /// Iterates over the name's own entries in all layers.
    fn own(self) -> impl Iterator<Item = ShardEntry<'s>> {
        self.0.of_kind(ShardEntryKind::Own)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::Arc;

    use portolan_proto::{Name, Rdata};

    use super::*;
    use crate::{
        RecordRow, RecordSource, RecordTable, SourceRecordsUpdate, TableBuilder, TableLayerOptions,
    };

    /// The names that differ, sorted.
    fn changes(now: &TableSnapshot, before: Option<&TableSnapshot>) -> Vec<String> {
        let mut names = Vec::new();
        now.changes_since(before, |name| {
            names.push(Name::from_wire(name).unwrap().to_string());
        });
        names.sort();
        names
    }

    #[test]
    fn names_whose_records_differ_are_reported() {
        let table = Arc::new(RecordTable::new());
        let mut builder = TableBuilder::new(Arc::clone(&table));
        for layer in [0, 1] {
            builder.add_layer(TableLayerId(layer), TableLayerOptions::default());
        }
        let mut set_rows = |layer, source: &str, rows: &[(&str, u8)]| {
            let rows = rows.iter().map(|(owner, last)| {
                RecordRow::new(
                    owner.parse().unwrap(),
                    Rdata::A([192, 0, 2, *last].into()),
                    60,
                )
            });
            builder.apply(SourceRecordsUpdate {
                layer: TableLayerId(layer),
                source: RecordSource::file(&crate::SourceKind::FILE, source.into()),
                rows: rows.collect(),
            });
            builder.publish();
            table.load_full()
        };
        let many: BTreeMap<String, u8> = (0..200).map(|n| (format!("n{n}.test"), n)).collect();
        let many: Vec<(&str, u8)> = many.iter().map(|(name, last)| (&**name, *last)).collect();
        let first = set_rows(0, "many", &many);
        assert_eq!(changes(&first, None).len(), 200);
        assert_eq!(changes(&first, Some(&first)), [""; 0]);
        // An empty non-terminal has no records, so it is not reported.
        let second = set_rows(
            0,
            "one",
            &[("a.b.test", 1), ("*.c.test", 1), ("n7.test", 7)],
        );
        assert_eq!(changes(&second, Some(&first)), ["*.c.test.", "a.b.test."]);
        let third = set_rows(1, "two", &[("a.b.test", 2)]);
        assert_eq!(changes(&third, Some(&second)), ["a.b.test."]);
        let held = third.find(b"\x01a\x01b\x04test\0");
        let last = held.rrsets(TableLayerId(1)).next().unwrap().rdata().next();
        assert_eq!(last, Some(&[192, 0, 2, 2][..]));
        let fourth = set_rows(0, "one", &[]);
        assert_eq!(changes(&fourth, Some(&third)), ["*.c.test.", "a.b.test."]);
        assert_eq!(changes(&fourth, Some(&first)), ["a.b.test."]);
    }
}
