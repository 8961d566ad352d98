//! Assigns numeric keys to this server's sources for replication.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portolan_replication::LocalRecordChange;
use portolan_table::{RecordRow, RecordSource, SourceOrigin};

/// The numeric keys that identify this server's record sources in cluster replication, for the
/// sources that currently have records.
#[derive(Debug, Default)]
pub(crate) struct LocalSourceIds {
    keys: BTreeMap<RecordSource, u64>,
    /// The last number assigned to a record source.
    last: u64,
    /// The flag bits set in every source key, which distinguish pattern-derived names from explicit
    /// ones.
    key_bits: u64,
}

impl LocalSourceIds {
    /// Creates the key mapping for record sources whose keys have these bits set.
    pub(crate) fn with_bits(key_bits: u64) -> Self {
        Self {
            key_bits,
            ..Self::default()
        }
    }

    /// Converts changed sources into replication changes.
    pub(crate) fn apply(
        &mut self,
        changed: Vec<(RecordSource, Arc<[RecordRow]>)>,
    ) -> Vec<LocalRecordChange> {
        changed
            .into_iter()
            .filter_map(|(source, rows)| self.convert_source(source, rows))
            .collect()
    }

    /// Converts a complete list of sources into replication changes, withdrawing all others.
    pub(crate) fn replace(
        &mut self,
        all: Vec<(RecordSource, Arc<[RecordRow]>)>,
    ) -> Vec<LocalRecordChange> {
        let remaining: BTreeSet<_> = all.iter().map(|(source, _)| source).collect();
        let withdrawn: Vec<_> = self
            .keys
            .keys()
            .filter(|source| !remaining.contains(source))
            .map(|source| (source.clone(), Arc::default()))
            .collect();
        self.apply(withdrawn.into_iter().chain(all).collect())
    }

    /// Converts one changed record source into a replication change. Returns `None` if an unknown
    /// source is withdrawn.
    fn convert_source(
        &mut self,
        source: RecordSource,
        rows: Arc<[RecordRow]>,
    ) -> Option<LocalRecordChange> {
        let origin = SourceOrigin::of(&source);
        let key = if rows.is_empty() {
            self.keys.remove(&source)?
        } else {
            *self.keys.entry(source).or_insert_with(|| {
                self.last += 1;
                self.last | self.key_bits
            })
        };
        Some(LocalRecordChange {
            key,
            origin,
            rows: rows.to_vec(),
        })
    }
}

#[cfg(test)]
mod tests {
    use portolan_proto::Rdata;
    use portolan_table::{ItemFacts, ItemPlace, LocalSource, SourceKind};

    use super::*;

    #[test]
    fn a_source_whose_facts_change_keeps_its_key() {
        let at = |line| {
            let place = ItemPlace {
                name: "/sites/a".into(),
                line: Some(line),
            };
            let facts = ItemFacts {
                place: Some(place),
                ..ItemFacts::default()
            };
            let source = LocalSource::new(&SourceKind::FILE, "/sites".into(), "a.example".into());
            vec![(RecordSource::Local(source.with_facts(facts)), rows(1))]
        };
        let mut ids = LocalSourceIds::default();
        let first = ids.apply(at(1)).remove(0);
        let moved = ids.apply(at(2)).remove(0);
        assert_eq!(moved.key, first.key);
        let place = moved.origin.item.unwrap().facts.place.clone().unwrap();
        assert_eq!(place.line, Some(2));
    }

    #[test]
    fn keys_are_stable_and_never_reused() {
        let mut ids = LocalSourceIds::default();
        let keys = |changes: Vec<LocalRecordChange>| -> Vec<(u64, usize)> {
            changes
                .iter()
                .map(|change| (change.key, change.rows.len()))
                .collect()
        };
        assert_eq!(keys(ids.apply(vec![(source("a"), rows(1))])), [(1, 1)]);
        assert_eq!(keys(ids.apply(vec![(source("a"), rows(2))])), [(1, 2)]);
        assert_eq!(keys(ids.apply(vec![(source("a"), rows(0))])), [(1, 0)]);
        assert_eq!(keys(ids.apply(vec![(source("a"), rows(0))])), []);
        assert_eq!(keys(ids.apply(vec![(source("a"), rows(1))])), [(2, 1)]);
    }

    #[test]
    fn replace_withdraws_missing_sources() {
        let mut ids = LocalSourceIds::default();
        ids.apply(vec![(source("a"), rows(1)), (source("b"), rows(1))]);
        let all = vec![(source("b"), rows(2)), (source("c"), rows(1))];
        let changes = ids.replace(all);
        let summary: Vec<_> = changes
            .iter()
            .map(|change| (change.key, &*change.origin.title, change.rows.len()))
            .collect();
        assert_eq!(
            summary,
            [
                (1, "container a (a)", 0),
                (2, "container b (b)", 2),
                (3, "container c (c)", 1),
            ]
        );
    }

    fn source(container: &str) -> RecordSource {
        static CONTAINER: SourceKind = SourceKind {
            title: |source| format!("container {0} ({0})", source.name),
            ..SourceKind::FILE
        };
        RecordSource::new(&CONTAINER, "engine".into(), container.into())
    }

    fn rows(count: u32) -> Arc<[RecordRow]> {
        let row = |ttl| {
            RecordRow::new(
                "a.example".parse().unwrap(),
                Rdata::A([192, 0, 2, 1].into()),
                ttl,
            )
        };
        (0..count).map(row).collect()
    }
}
