//! Property tests of the builder and snapshot against a simple reference model.
//!
//! The model is a map of rows by source. It looks a name up by applying RFC 4592 directly to the
//! rows of one layer, without any index.

use std::collections::BTreeMap;

use portolan_proto::{Rdata, Rrset, Rtype};
use proptest::collection::vec;
use proptest::prelude::{Just, Strategy};
use proptest::sample::select;
use proptest::test_runner::TestCaseError;
use proptest::{prop_assert, prop_assert_eq, prop_oneof, proptest};

use super::*;
use crate::{LayerLookupResult, NameEntries, RecordRow, RowStanding, WildcardDepth};

proptest! {
    #[test]
    fn the_table_answers_as_the_model_does(actions in vec(action(), 1..40)) {
        let mut pair = TableAndModel::new();
        for action in actions {
            pair.act(action)?;
        }
        pair.act(TableTestOperation::Publish)?;
        pair.check_held()?;
    }
}

/// An operation that a test applies to both the table and the model.
#[derive(Clone, Debug)]
enum TableTestOperation {
    /// Replaces the rows of a source.
    Apply(SourceRecordsUpdate),
    /// Adds a table layer, or changes how many labels its wildcards match.
    Add(TableLayerId, WildcardDepth),
    /// Removes a table layer.
    Remove(TableLayerId),
    /// Publishes the pending changes.
    Publish,
}

/// An owned copy of a lookup result.
#[derive(Clone, Debug, PartialEq, Eq)]
enum OwnedLookupResult {
    /// `LayerLookupResult::Answer`.
    Answer(Rrset),
    /// `LayerLookupResult::Cname`.
    Cname(Rrset),
    /// `LayerLookupResult::Any`.
    Any,
    /// `LayerLookupResult::NoData`.
    NoData,
    /// `LayerLookupResult::EmptyNonTerminal`.
    EmptyNonTerminal,
    /// `LayerLookupResult::Unknown`.
    Unknown,
}

/// The reference model of the table: its layers and the rows of each source.
#[derive(Default)]
struct TableReferenceModel {
    layers: BTreeMap<TableLayerId, WildcardDepth>,
    /// The rows of each source.
    rows: BTreeMap<(TableLayerId, RecordSource), Vec<RecordRow>>,
}

/// The records of one table layer, keyed by the labels of their owner name, last label first.
type RowsByOwner<'a> = BTreeMap<Vec<Vec<u8>>, Vec<&'a RecordRow>>;

/// A record table and the reference model that a property test compares it with.
struct TableAndModel {
    table: Arc<RecordTable>,
    builder: TableBuilder,
    model: TableReferenceModel,
    /// Every snapshot so far, with its lookup results at the time it was published.
    held: Vec<(Arc<TableSnapshot>, Vec<OwnedLookupResult>)>,
}

impl TableAndModel {
    fn new() -> Self {
        let table = Arc::new(RecordTable::new());
        let mut builder = TableBuilder::new(Arc::clone(&table));
        let mut model = TableReferenceModel::default();
        builder.add_layer(TableLayerId(0), TableLayerOptions::default());
        model.layers.insert(TableLayerId(0), WildcardDepth::Any);
        let held = vec![(table.load_full(), dump(&table.load()))];
        Self {
            table,
            builder,
            model,
            held,
        }
    }

    /// Applies an action to both the table and the model.
    fn act(&mut self, action: TableTestOperation) -> Result<(), TestCaseError> {
        match action {
            TableTestOperation::Apply(change) => {
                let is_known = self.model.layers.contains_key(&change.layer);
                prop_assert_eq!(self.builder.apply(change.clone()), is_known);
                if is_known {
                    let key = (change.layer, change.source);
                    self.model.rows.insert(key, change.rows);
                }
            }
            TableTestOperation::Add(layer, wildcard_depth) => {
                self.builder
                    .add_layer(layer, TableLayerOptions { wildcard_depth });
                self.model.layers.insert(layer, wildcard_depth);
            }
            TableTestOperation::Remove(layer) => {
                self.builder.remove_layer(layer);
                self.model.layers.remove(&layer);
                self.model.rows.retain(|(of, _), _| *of != layer);
            }
            TableTestOperation::Publish => self.publish()?,
        }
        Ok(())
    }

    /// Publishes, and compares all lookup results with the model.
    fn publish(&mut self) -> Result<(), TestCaseError> {
        let before = self.table.load_full();
        let is_changed = self.builder.publish();
        let after = self.table.load_full();
        prop_assert_eq!(after.serial(), before.serial() + u32::from(is_changed));
        prop_assert_eq!(Arc::ptr_eq(&before, &after), !is_changed);
        let found = dump(&after);
        let mut expected = Vec::with_capacity(found.len());
        for layer in LAYERS {
            let zone = self.model.zone(layer);
            for qname in qnames() {
                for qtype in QTYPES {
                    expected.push(self.model.lookup(&zone, layer, &qname, qtype));
                }
            }
        }
        for (index, (found, expected)) in found.iter().zip(&expected).enumerate() {
            prop_assert_eq!(found, expected, "{}", question(index));
        }
        self.check_stats()?;
        self.held.push((after, found));
        Ok(())
    }

    /// Compares the table's statistics and per-record explanations with the reference model.
    fn check_stats(&self) -> Result<(), TestCaseError> {
        let stats = self.builder.stats();
        let zones: Vec<RowsByOwner<'_>> = LAYERS.iter().map(|&id| self.model.zone(id)).collect();
        let names: usize = zones.iter().map(BTreeMap::len).sum();
        prop_assert_eq!(stats.names, names);
        let sources = self.model.rows.values().filter(|rows| !rows.is_empty());
        prop_assert_eq!(stats.sources, sources.count());
        let mut rows = 0;
        let mut hidden = 0;
        for name in qnames() {
            let explanations = self.builder.explain(&name);
            for explanation in &explanations {
                let key = (explanation.layer, explanation.source.clone());
                let of_source = self.model.rows.get(&key).map_or(&[][..], Vec::as_slice);
                prop_assert!(of_source.iter().any(|row| row.owner == name
                    && row.rdata == explanation.rdata
                    && row.ttl == explanation.ttl));
            }
            rows += explanations.len();
            hidden += explanations.iter().filter(|e| e.hidden.is_some()).count();
        }
        prop_assert_eq!(stats.rows, rows);
        prop_assert_eq!(stats.hidden, hidden);
        self.check_name_counts()
    }

    /// Compares the table's name counts with a recount, and its record listing with the per-name
    /// explanations.
    fn check_name_counts(&self) -> Result<(), TestCaseError> {
        let mut names = BTreeSet::new();
        let mut origins = BTreeMap::new();
        for ((_, source), rows) in &self.model.rows {
            for owner in rows.iter().map(|row| &row.owner).collect::<BTreeSet<_>>() {
                names.insert(owner);
                *origins
                    .entry(crate::RecordSourceGroup::from_source(source))
                    .or_default() += 1;
            }
        }
        let name_counts = self.builder.name_counts();
        prop_assert_eq!(
            (name_counts.names, &name_counts.origins),
            (names.len(), &origins)
        );
        let mut listed = BTreeMap::new();
        self.builder.listing().for_each(|name, rows| {
            listed.insert(name.to_vec(), rows.explain());
        });
        let explained = names
            .iter()
            .map(|name| (name.as_wire().to_vec(), self.builder.explain(name)));
        prop_assert_eq!(listed, explained.collect());
        Ok(())
    }

    /// Checks that earlier snapshots have not changed.
    fn check_held(&self) -> Result<(), TestCaseError> {
        for (snapshot, found) in &self.held {
            prop_assert_eq!(&dump(snapshot), found);
        }
        Ok(())
    }
}

impl TableReferenceModel {
    /// Returns the records of one table layer, by owner name.
    fn zone(&self, layer: TableLayerId) -> RowsByOwner<'_> {
        let mut zone = RowsByOwner::new();
        for ((of, _), rows) in &self.rows {
            if *of != layer {
                continue;
            }
            for row in rows {
                zone.entry(labels(&row.owner)).or_default().push(row);
            }
        }
        zone
    }

    fn lookup(
        &self,
        zone: &RowsByOwner<'_>,
        layer: TableLayerId,
        qname: &Name,
        qtype: Rtype,
    ) -> OwnedLookupResult {
        let Some(&depth) = self.layers.get(&layer) else {
            return OwnedLookupResult::Unknown;
        };
        let qname = labels(qname);
        if let Some(rows) = zone.get(&qname) {
            return answer(rows, qtype);
        }
        // RFC 4592 §2.2.2: a name with a descendant exists.
        let exists = |name: &[Vec<u8>]| zone.keys().any(|owner| owner.starts_with(name));
        let wildcard = |encloser: &[Vec<u8>]| {
            let mut source = encloser.to_vec();
            source.push(b"*".to_vec());
            zone.get(&source)
        };
        let mut enclosers = (0..qname.len()).rev().map(|length| &qname[..length]);
        let encloser = match depth {
            WildcardDepth::One => enclosers.next(),
            WildcardDepth::Any => {
                enclosers.find(|e| zone.contains_key(*e) || wildcard(e).is_some())
            }
        };
        match encloser.and_then(wildcard) {
            Some(rows) => answer(rows, qtype),
            None if exists(&qname) => OwnedLookupResult::EmptyNonTerminal,
            None => OwnedLookupResult::Unknown,
        }
    }
}

/// Returns the expected result for `qtype`, given the rows of one owner.
fn answer(rows: &[&RecordRow], qtype: Rtype) -> OwnedLookupResult {
    if qtype == Rtype::ANY {
        return OwnedLookupResult::Any;
    }
    let rank = |row: &RecordRow| (!row.is_active(), row.state.standing != RowStanding::Down);
    let real = || rows.iter().copied().filter(|row| !row.is_placeholder());
    let Some(best) = real().map(rank).min() else {
        return OwnedLookupResult::NoData;
    };
    let rows: Vec<&RecordRow> = real().filter(|row| rank(row) == best).collect();
    let of_type = |rtype: Rtype| -> BTreeMap<&Rdata, u32> {
        let mut values = BTreeMap::new();
        for row in rows.iter().filter(|row| row.rdata.rtype() == rtype) {
            let ttl = values.entry(&row.rdata).or_insert(row.ttl);
            *ttl = row.ttl.min(*ttl);
        }
        values
    };
    let encode = |values: BTreeMap<&Rdata, u32>| {
        let ttl = values.values().min().copied().unwrap();
        Rrset::encode(values.into_keys(), ttl).unwrap()
    };
    let aliases = of_type(Rtype::CNAME);
    if rows.iter().all(|row| row.rdata.rtype() == Rtype::CNAME) {
        let alias = encode(aliases.into_iter().take(1).collect());
        return match qtype {
            Rtype::CNAME => OwnedLookupResult::Answer(alias),
            _ => OwnedLookupResult::Cname(alias),
        };
    }
    let values = of_type(qtype);
    if values.is_empty() || qtype == Rtype::CNAME {
        return OwnedLookupResult::NoData;
    }
    OwnedLookupResult::Answer(encode(values))
}

/// Looks up every test name and type in every layer of a snapshot.
fn dump(snapshot: &TableSnapshot) -> Vec<OwnedLookupResult> {
    let qnames = qnames();
    let wires: Vec<&[u8]> = qnames.iter().map(|qname| qname.as_wire()).collect();
    let mut entries = vec![NameEntries::default(); wires.len()];
    snapshot.find_all(&wires, &mut entries);
    let mut found = Vec::new();
    for layer in LAYERS {
        for (qname, entries) in qnames.iter().zip(&entries) {
            for qtype in QTYPES {
                let together = snapshot.lookup_in(*entries, layer, qname.as_wire(), qtype);
                let by_name = snapshot.lookup(layer, qname.as_wire(), qtype);
                assert_eq!(together, by_name, "{qname} {qtype}");
                found.push(match by_name {
                    LayerLookupResult::Public => unreachable!("no row keeps its name public"),
                    LayerLookupResult::Answer(rrset) => OwnedLookupResult::Answer(rrset.to_rrset()),
                    LayerLookupResult::Cname(rrset) => OwnedLookupResult::Cname(rrset.to_rrset()),
                    LayerLookupResult::Any => OwnedLookupResult::Any,
                    LayerLookupResult::NoData => OwnedLookupResult::NoData,
                    LayerLookupResult::EmptyNonTerminal => OwnedLookupResult::EmptyNonTerminal,
                    LayerLookupResult::Unknown => OwnedLookupResult::Unknown,
                });
            }
        }
    }
    found
}

/// Describes the question whose result is at `index` in the output of `dump`.
fn question(index: usize) -> String {
    let qnames = qnames();
    let types = QTYPES.len();
    let qname = &qnames[index / types % qnames.len()];
    let layer = LAYERS[index / types / qnames.len()];
    format!("{layer:?} {qname} {}", QTYPES[index % types])
}

/// The labels of a name, last one first.
fn labels(name: &Name) -> Vec<Vec<u8>> {
    let mut labels: Vec<Vec<u8>> = name.labels().map(<[u8]>::to_vec).collect();
    labels.reverse();
    labels
}

/// Returns all names that the tests query. Owners are drawn from them.
fn qnames() -> Vec<Name> {
    let mut texts = vec![
        ".".to_owned(),
        "x".to_owned(),
        "*".to_owned(),
        "y".to_owned(),
    ];
    let mut above = vec!["x".to_owned()];
    for _ in 0..3 {
        above = above
            .iter()
            .flat_map(|name| ["a", "b", "*"].map(|label| format!("{label}.{name}")))
            .collect();
        texts.extend(above.iter().cloned());
    }
    texts.push("b.a.b.a.x".to_owned());
    texts.push("a.b.c.d.e.f.g.a.x".to_owned());
    texts.iter().map(|text| text.parse().unwrap()).collect()
}

/// Generates a random action.
fn action() -> impl Strategy<Value = TableTestOperation> {
    let layer = || select(&LAYERS[..]);
    let depth = select(&[WildcardDepth::Any, WildcardDepth::One][..]);
    prop_oneof![
        12 => (layer(), source(), vec(row(), 0..4)).prop_map(|(layer, source, mut rows)| {
            // A source that gives one value two TTLs is tested separately.
            rows.sort();
            rows.dedup_by(|a, b| a.owner == b.owner && a.rdata == b.rdata);
            TableTestOperation::Apply(SourceRecordsUpdate { layer, source, rows })
        }),
        1 => (layer(), depth).prop_map(|(layer, depth)| TableTestOperation::Add(layer, depth)),
        1 => layer().prop_map(TableTestOperation::Remove),
        4 => Just(TableTestOperation::Publish),
    ]
}

fn source() -> impl Strategy<Value = RecordSource> {
    select(vec![
        RecordSource::config(),
        RecordSource::file(&crate::SourceKind::FILE, "hosts".into()),
        RecordSource::new(&crate::SourceKind::FILE, "local".into(), "1".into()),
    ])
}

fn row() -> impl Strategy<Value = RecordRow> {
    let alias = |target: &str| Rdata::Cname(target.parse().unwrap());
    let values = vec![
        Rdata::A([192, 0, 2, 1].into()),
        Rdata::A([192, 0, 2, 2].into()),
        Rdata::Aaaa([0x2001, 0xdb8, 0, 0, 0, 0, 0, 1].into()),
        Rdata::Ptr("host.example".parse().unwrap()),
        alias("a.x"),
        alias("b.x"),
    ];
    let kinds = vec![
        (5, RowStanding::Active),
        (60, RowStanding::Active),
        (5, RowStanding::Standby),
        (30, RowStanding::Down),
    ];
    let parts = (select(qnames()), select(values), select(kinds));
    let real = parts.prop_map(|(owner, rdata, (ttl, standing))| {
        let mut row = RecordRow::new(owner, rdata, ttl);
        row.state.standing = standing;
        row
    });
    prop_oneof![6 => real, 1 => select(qnames()).prop_map(RecordRow::placeholder)]
}

/// The table layers that the tests use. The second one does not exist at first.
const LAYERS: [TableLayerId; 2] = [TableLayerId(0), TableLayerId(9)];

/// The types that the tests query.
const QTYPES: [Rtype; 6] = [
    Rtype::A,
    Rtype::AAAA,
    Rtype::CNAME,
    Rtype::PTR,
    Rtype::TXT,
    Rtype::ANY,
];
