//! Tests of merging, publishing and their cost.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use portolan_proto::{Rdata, Rtype};

use super::*;
use crate::{
    HiddenRecordReason, HoldReason, ItemFacts, ItemLink, LayerLookupResult, MAX_VALUES, RecordRow,
    SitePort,
};

#[test]
fn a_site_without_tls_yields_to_one_with_tls_even_if_that_is_held() {
    let (table, mut builder) = table();
    builder.apply(site("inner", "192.0.2.1", Some(false)));
    builder.apply(site("unknown", "192.0.2.2", None));
    builder.publish();
    assert_eq!(addresses(&table, "a.example"), (vec![1, 2], 60));

    builder.apply(site("outer", "192.0.2.3", Some(true)));
    builder.publish();
    assert_eq!(addresses(&table, "a.example"), (vec![2, 3], 60));
    let hidden = builder.explain(&"a.example".parse().unwrap())[0].hidden;
    assert_eq!(hidden, Some(HiddenRecordReason::WithoutTls));

    let mut held = site("outer", "192.0.2.3", Some(true));
    held.hold(HoldReason::MemberDown);
    builder.apply(held);
    builder.apply(site("unknown", "192.0.2.2", Some(false)));
    builder.publish();
    assert_eq!(addresses(&table, "a.example"), (vec![3], 5));
}

#[test]
fn a_layer_is_used_once_it_has_had_or_expects_a_name() {
    let (table, mut builder) = table();
    let expecting = TableLayerId(9);
    builder.add_layer(expecting, TableLayerOptions::default());
    let mut update = site("a", "192.0.2.1", None);
    let used = [update.layer, expecting];
    builder.publish();
    assert_eq!(used.map(|layer| table.load().is_used(layer)), [false; 2]);

    builder.apply(update.clone());
    builder.publish();
    update.rows.clear();
    builder.apply(update);
    builder.expect_name(expecting, &name("b.example"));
    builder.publish();
    assert_eq!(used.map(|layer| table.load().is_used(layer)), [true; 2]);
}

#[test]
fn a_source_gets_its_new_facts_although_its_rows_stay() {
    let (_, mut builder) = table();
    builder.apply(site("a", "192.0.2.1", None));
    builder.publish();
    builder.apply(site("a", "192.0.2.1", Some(false)));
    builder.apply(site("a", "192.0.2.1", Some(true)));
    builder.publish();
    let rows = builder.explain(&"a.example".parse().unwrap());
    assert_eq!(rows[0].source.facts().is_https(), Some(true));
    assert_eq!(builder.stats().sources, 1);
}

#[test]
fn the_union_of_all_sources_is_answered_under_the_smallest_ttl() {
    let (table, mut builder) = table();
    builder.apply(container(
        "one",
        &[
            ("a.example", "192.0.2.2", 60),
            ("a.example", "192.0.2.1", 60),
        ],
    ));
    builder.apply(container(
        "two",
        &[
            ("a.example", "192.0.2.2", 30),
            ("a.example", "192.0.2.3", 90),
        ],
    ));
    builder.publish();
    assert_eq!(addresses(&table, "a.example"), (vec![1, 2, 3], 30));

    builder.apply(container("two", &[]));
    builder.publish();
    assert_eq!(addresses(&table, "a.example"), (vec![1, 2], 60));

    builder.apply(container("one", &[]));
    builder.publish();
    assert_eq!(addresses(&table, "a.example"), (vec![], 0));
}

#[test]
fn a_duplicate_value_is_stored_once_with_its_smallest_ttl() {
    let (_, mut builder) = table();
    builder.apply(container(
        "one",
        &[
            ("a.example", "192.0.2.1", 60),
            ("a.example", "192.0.2.2", 60),
            ("a.example", "192.0.2.1", 5),
        ],
    ));
    builder.publish();
    let rows: Vec<(Rdata, u32)> = builder
        .explain(&name("a.example"))
        .into_iter()
        .map(|row| (row.rdata, row.ttl))
        .collect();
    let address = |last| Rdata::A([192, 0, 2, last].into());
    assert_eq!(rows, [(address(1), 5), (address(2), 60)]);
}

#[test]
fn an_alias_beside_an_address_is_hidden_until_the_address_goes() {
    let (table, mut builder) = table();
    builder.apply(container("one", &[("a.example", "x.example.", 60)]));
    builder.apply(container("two", &[("a.example", "192.0.2.1", 60)]));
    builder.publish();
    assert_eq!(addresses(&table, "a.example"), (vec![1], 60));
    let reasons: Vec<_> = explained(&builder, "a.example");
    assert_eq!(
        reasons,
        [
            ("file two".to_owned(), None),
            (
                "file one".to_owned(),
                Some(HiddenRecordReason::CnameBesideOtherData)
            ),
        ]
    );
    assert_eq!(builder.stats().hidden, 1);

    builder.apply(container("two", &[]));
    builder.publish();
    let snapshot = table.load();
    let found = snapshot.lookup(LAYER, name("a.example").as_wire(), Rtype::A);
    assert!(matches!(found, LayerLookupResult::Cname(_)), "{found:?}");
    assert_eq!(builder.stats().hidden, 0);
}

#[test]
fn a_standby_record_is_served_only_while_no_other_source_has_the_name() {
    let (table, mut builder) = table();
    let mut waiting = container(
        "one",
        &[
            ("a.example", "192.0.2.1", 60),
            ("b.example", "192.0.2.1", 60),
        ],
    );
    waiting.rows = waiting.rows.into_iter().map(RecordRow::standby).collect();
    builder.apply(waiting);
    builder.publish();
    assert_eq!(addresses(&table, "a.example"), (vec![1], 60));

    builder.apply(container("two", &[("a.example", "192.0.2.2", 90)]));
    builder.publish();
    assert_eq!(addresses(&table, "a.example"), (vec![2], 90));
    assert_eq!(addresses(&table, "b.example"), (vec![1], 60));
    let reasons = explained(&builder, "a.example");
    let standby = ("file one".to_owned(), Some(HiddenRecordReason::Standby));
    assert_eq!(reasons.first(), Some(&standby));

    // An active alias also takes precedence over a standby address.
    builder.apply(container("two", &[("a.example", "x.example.", 90)]));
    builder.publish();
    let hidden: Vec<_> = explained(&builder, "a.example")
        .into_iter()
        .map(|(_, hidden)| hidden)
        .collect();
    assert_eq!(hidden, [Some(HiddenRecordReason::Standby), None]);

    builder.apply(container("two", &[]));
    builder.publish();
    assert_eq!(addresses(&table, "a.example"), (vec![1], 60));
}

#[test]
fn a_held_record_yields_only_to_an_active_one() {
    let (table, mut builder) = table();
    let marked = |name, address, mark: fn(RecordRow) -> RecordRow| {
        let mut update = container(name, &[("a.example", address, 60)]);
        update.rows = update.rows.into_iter().map(mark).collect();
        update
    };
    builder.apply(marked("held", "192.0.2.1", |row| {
        row.held(HoldReason::MemberDown)
    }));
    builder.apply(marked("moved", "192.0.2.6", |row| {
        row.held(HoldReason::SourceAway)
    }));
    builder.apply(marked("stopped", "192.0.2.2", RecordRow::standby));
    builder.apply(marked("sick", "192.0.2.3", RecordRow::down));
    builder.apply(marked("both", "192.0.2.4", |row| {
        row.standby().held(HoldReason::MemberDown)
    }));
    builder.publish();
    assert_eq!(addresses(&table, "a.example"), (vec![1], 5));

    builder.apply(marked("live", "192.0.2.5", |row| row));
    builder.publish();
    assert_eq!(addresses(&table, "a.example"), (vec![5], 60));
    let mut reasons = explained(&builder, "a.example").into_iter();
    assert!(reasons.any(|(_, hidden)| hidden == Some(HiddenRecordReason::Held)));
}

#[test]
fn the_smallest_of_several_aliases_is_answered() {
    let (table, mut builder) = table();
    builder.apply(container("one", &[("a.example", "y.example.", 10)]));
    builder.apply(container("two", &[("a.example", "x.example.", 60)]));
    builder.publish();
    let snapshot = table.load();
    let LayerLookupResult::Cname(rrset) =
        snapshot.lookup(LAYER, name("a.example").as_wire(), Rtype::A)
    else {
        panic!("no alias");
    };
    assert_eq!(rrset.target(), Some((&name("x.example")).into()));
    assert_eq!((rrset.len(), rrset.ttl()), (1, 60));
    let reasons: Vec<_> = explained(&builder, "a.example");
    assert_eq!(reasons[1].1, Some(HiddenRecordReason::SeveralCnames));
}

#[test]
fn an_rrset_is_bounded_and_the_rest_is_counted() {
    let (table, mut builder) = table();
    let rows: Vec<RecordRow> = (0..200u8)
        .rev()
        .map(|last| row("a.example", &format!("192.0.2.{last}"), 60))
        .collect();
    builder.apply(SourceRecordsUpdate {
        rows,
        ..container("one", &[])
    });
    builder.publish();
    let (values, _) = addresses(&table, "a.example");
    assert_eq!(values.len(), MAX_VALUES);
    assert!(values.is_sorted());
    assert_eq!(values.first(), Some(&0));
    assert_eq!(builder.stats().hidden, 200 - MAX_VALUES);
    let rows = builder.explain(&name("a.example"));
    let hidden = rows
        .iter()
        .filter(|row| row.hidden == Some(HiddenRecordReason::RrsetFull));
    assert_eq!(hidden.count(), 200 - MAX_VALUES);
}

#[test]
fn ten_thousand_changes_are_one_swap() {
    let (table, mut builder) = table();
    for number in 0..10_000 {
        let owner = format!("host{number}.example");
        builder.apply(container(&number.to_string(), &[(&owner, "192.0.2.1", 60)]));
    }
    let before = table.load().serial();
    assert!(builder.publish());
    assert_eq!(table.load().serial(), before + 1);
    assert_eq!(builder.stats().names, 10_000);
    assert_eq!(addresses(&table, "host9999.example"), (vec![1], 60));
}

#[test]
fn one_change_copies_one_shard() {
    let (table, mut builder) = table();
    let owners: Vec<String> = (0..20_000).map(|n| format!("host{n}.example")).collect();
    let rows: Vec<_> = owners
        .iter()
        .map(|o| (o.as_str(), "192.0.2.1", 60))
        .collect();
    builder.apply(container("many", &rows));
    builder.publish();
    let before = table.load_full();
    for (source, owner, address) in [
        ("one", "host7.example", "192.0.2.9"),
        ("two", "new.example", "192.0.2.9"),
    ] {
        let before = table.load_full();
        builder.apply(container(source, &[(owner, address, 60)]));
        assert!(builder.publish());
        let after = table.load_full();
        assert_eq!(before.shards_apart(&after), 1, "{owner}");
        assert_eq!(before.blocks_apart(&after), (1, 1), "{owner}");
    }
    assert!(before.shards_apart(&table.load()) <= 2);
}

#[test]
fn one_row_of_many_changed_copies_one_shard() {
    let (table, mut builder) = table();
    let owners: Vec<String> = (0..5_000).map(|n| format!("host{n}.example")).collect();
    let mut rows: Vec<_> = owners
        .iter()
        .map(|o| (o.as_str(), "192.0.2.1", 60))
        .collect();
    builder.apply(container("many", &rows));
    builder.publish();
    let before = table.load_full();
    rows.last_mut().unwrap().1 = "192.0.2.2";
    builder.apply(container("many", &rows));
    assert!(builder.publish());
    assert_eq!(before.shards_apart(&table.load()), 1);
}

#[test]
fn changes_without_effect_publish_no_snapshot() {
    let (table, mut builder) = table();
    let one = container("one", &[("a.example", "192.0.2.1", 60)]);
    builder.apply(one.clone());
    assert!(builder.publish());
    let before = table.load_full();

    builder.apply(one.clone());
    assert!(!builder.publish());
    // A second source asserts the same row.
    builder.apply(container("two", &[("a.example", "192.0.2.1", 60)]));
    assert!(!builder.publish());
    // The row is removed and added again.
    builder.apply(container("one", &[]));
    builder.apply(container("two", &[]));
    builder.apply(one);
    assert!(!builder.publish());
    assert!(Arc::ptr_eq(&before, &table.load()));
    assert!(!builder.publish());
}

#[test]
fn a_removed_layer_loses_its_rows_and_rejects_changes() {
    let (table, mut builder) = table();
    let other = TableLayerId(7);
    builder.add_layer(other, TableLayerOptions::default());
    let one = container(
        "one",
        &[
            ("a.example", "192.0.2.1", 60),
            ("*.b.example", "192.0.2.1", 60),
        ],
    );
    builder.apply(one.clone());
    builder.apply(SourceRecordsUpdate {
        layer: other,
        ..one.clone()
    });
    builder.publish();
    builder.remove_layer(LAYER);
    assert!(!builder.apply(one.clone()));
    assert!(builder.publish());
    let snapshot = table.load();
    for owner in ["a.example", "x.b.example", "example", "."] {
        let found = snapshot.lookup(LAYER, name(owner).as_wire(), Rtype::A);
        assert_eq!(found, LayerLookupResult::Unknown, "{owner}");
    }
    let found = snapshot.lookup(other, name("x.b.example").as_wire(), Rtype::A);
    assert!(matches!(found, LayerLookupResult::Answer(_)), "{found:?}");
    assert_eq!(builder.stats().rows, 2);

    builder.add_layer(LAYER, TableLayerOptions::default());
    assert!(builder.apply(one));
    builder.publish();
    assert_eq!(addresses(&table, "x.b.example"), (vec![1], 60));
}

#[test]
fn the_options_of_a_layer_can_change() {
    let (table, mut builder) = table();
    builder.apply(container("one", &[("*.example", "192.0.2.1", 60)]));
    builder.publish();
    assert_eq!(addresses(&table, "b.a.example"), (vec![1], 60));
    let wildcard_depth = crate::WildcardDepth::One;
    builder.add_layer(LAYER, TableLayerOptions { wildcard_depth });
    assert!(builder.publish());
    assert_eq!(addresses(&table, "b.a.example"), (vec![], 0));
    assert_eq!(addresses(&table, "a.example"), (vec![1], 60));
}

#[test]
fn stats_count_names_rows_and_sources() {
    let (_table, mut builder) = table();
    builder.apply(container(
        "one",
        &[
            ("a.example", "192.0.2.1", 60),
            ("b.example", "192.0.2.1", 60),
        ],
    ));
    builder.apply(container("two", &[("a.example", "192.0.2.1", 60)]));
    builder.publish();
    let stats = builder.stats();
    assert_eq!((stats.names, stats.rows, stats.sources), (2, 3, 2));
    let layer = stats.layers.first().unwrap();
    assert_eq!((layer.layer, layer.names, layer.rows), (LAYER, 2, 3));
    builder.apply(container("one", &[]));
    builder.apply(container("two", &[]));
    builder.publish();
    let stats = builder.stats();
    assert_eq!((stats.names, stats.rows, stats.sources), (0, 0, 0));
}

#[test]
fn names_with_the_same_hash_slot_are_kept_separate() {
    let (table, mut builder) = table();
    let [left, right] = colliding_names(&table.load());
    let left = left.as_str();
    let right = right.as_str();
    builder.apply(container(
        "one",
        &[(left, "192.0.2.1", 60), (right, "192.0.2.2", 60)],
    ));
    builder.apply(container("two", &[(right, "192.0.2.3", 60)]));
    builder.publish();
    assert_eq!(addresses(&table, left), (vec![1], 60));
    assert_eq!(addresses(&table, right), (vec![2, 3], 60));

    builder.apply(container("one", &[(left, "192.0.2.1", 60)]));
    builder.publish();
    assert_eq!(addresses(&table, left), (vec![1], 60));
    assert_eq!(addresses(&table, right), (vec![3], 60));

    builder.apply(container("one", &[(right, "192.0.2.4", 60)]));
    builder.publish();
    assert_eq!(addresses(&table, left), (vec![], 0));
    assert_eq!(addresses(&table, right), (vec![3, 4], 60));

    builder.apply(container("one", &[]));
    builder.apply(container("two", &[]));
    builder.publish();
    assert_eq!(addresses(&table, left), (vec![], 0));
    assert_eq!(addresses(&table, right), (vec![], 0));
    assert_eq!(builder.stats().names, 0);
}

#[test]
fn a_name_that_thousands_assert_is_written_once_for_all_of_them() {
    let (table, mut builder) = table();
    let shared = |number: u32| {
        let values = [
            ("a.example", "192.0.2.1", 60),
            ("b.example", "192.0.2.1", 60),
        ];
        container(&format!("c{number}"), &values)
    };
    // Written one source at a time, this would take 100 million claims.
    for number in 0..10_000 {
        builder.apply(shared(number));
    }
    builder.publish();
    assert_eq!(addresses(&table, "a.example"), (vec![1], 60));
    assert_eq!(builder.stats().rows, 20_000);
    // The last change applied for a source wins.
    for number in 0..9_999 {
        builder.apply(shared(number));
        builder.apply(container(&format!("c{number}"), &[]));
    }
    builder.publish();
    assert_eq!(addresses(&table, "b.example"), (vec![1], 60));
    assert_eq!(builder.stats().rows, 2);
    assert_eq!(builder.stats().sources, 1);
}

#[test]
fn rows_are_explained_as_they_were_asserted() {
    /// The longest TTL (RFC 2181 §8).
    const LONGEST: u32 = i32::MAX as u32;
    let (_table, mut builder) = table();
    // One source alone, then two with different TTLs, then one again.
    let one = container("one", &[("a.example", "192.0.2.1", LONGEST)]);
    let two = container(
        "two",
        &[
            ("a.example", "192.0.2.1", 30),
            ("a.example", "192.0.2.2", 60),
        ],
    );
    let ttls = |builder: &TableBuilder| -> Vec<(String, u32)> {
        builder
            .explain(&name("a.example"))
            .into_iter()
            .map(|row| (row.source.to_string(), row.ttl))
            .collect()
    };
    let first = "file one";
    let second = "file two";
    builder.apply(one);
    builder.publish();
    assert_eq!(ttls(&builder), [(first.to_owned(), LONGEST)]);
    builder.apply(two);
    builder.publish();
    let both = [(first, LONGEST), (second, 30), (second, 60)];
    assert_eq!(
        ttls(&builder),
        both.map(|(source, ttl)| (source.to_owned(), ttl))
    );
    builder.apply(container("one", &[]));
    builder.publish();
    let rest = [(second, 30), (second, 60)];
    assert_eq!(
        ttls(&builder),
        rest.map(|(source, ttl)| (source.to_owned(), ttl))
    );
}

#[test]
fn snapshots_without_readers_are_freed() {
    let (table, mut builder) = table();
    let held = table.load_full();
    for last in 0..10 {
        builder.apply(container(
            "one",
            &[("a.example", &format!("192.0.2.{last}"), 60)],
        ));
        assert!(builder.publish());
        assert_eq!(builder.retired.len(), 1);
    }
    drop(held);
    builder.reclaim();
    assert_eq!(builder.retired.len(), 0);
}

#[test]
fn retired_snapshots_are_bounded() {
    let (table, mut builder) = table();
    let mut held = Vec::new();
    for last in 0..200 {
        held.push(table.load_full());
        builder.apply(container(
            "one",
            &[("a.example", &format!("192.0.2.{last}"), 60)],
        ));
        builder.publish();
        assert!(builder.retired.len() <= MAX_RETIRED);
    }
}

#[test]
fn readers_see_all_of_a_change_or_nothing() {
    let (table, mut builder) = table();
    // The source alternates between two sets of values for two names. A reader must see one
    // complete set, and the same one for both names.
    let sets: [&[u8]; 2] = [&[1, 2, 3, 4, 5], &[11, 12, 13]];
    let change = |set: &[u8]| {
        let rows = set.iter().flat_map(|last| {
            let value = format!("192.0.2.{last}");
            ["a.example", "b.other.example"].map(|owner| row(owner, &value, 60))
        });
        SourceRecordsUpdate {
            rows: rows.collect(),
            ..container("one", &[])
        }
    };
    builder.apply(change(sets[0]));
    builder.publish();
    let done = AtomicBool::new(false);
    thread::scope(|scope| {
        let readers: Vec<_> = (0..4)
            .map(|_| {
                scope.spawn(|| {
                    let mut seen = [false; 2];
                    while !done.load(Ordering::Relaxed) || seen == [false; 2] {
                        let snapshot = table.load();
                        let first = octets(&snapshot, "a.example").0;
                        let second = octets(&snapshot, "b.other.example").0;
                        assert_eq!(first, second);
                        let index = sets.iter().position(|set| *set == first).unwrap();
                        seen[index] = true;
                    }
                })
            })
            .collect();
        for round in 0..5_000 {
            builder.apply(change(sets[(round + 1) % 2]));
            assert!(builder.publish());
        }
        done.store(true, Ordering::Relaxed);
        for reader in readers {
            reader.join().unwrap();
        }
    });
}

/// Finds two names with the same hash slot.
fn colliding_names(snapshot: &TableSnapshot) -> [String; 2] {
    let mut names = BTreeMap::new();
    for number in 0..1_000_000 {
        let text = format!("host{number}.example");
        let hash_slot = snapshot.hash_slot(name(&text).as_wire());
        if let Some(other) = names.insert(hash_slot, text.clone()) {
            return [other, text];
        }
    }
    panic!("a million names have a million places of {}", 1 << 28);
}

/// The layer of these tests.
const LAYER: TableLayerId = TableLayerId(3);

/// A table of one layer, and its builder.
fn table() -> (Arc<RecordTable>, TableBuilder) {
    let table = Arc::new(RecordTable::new());
    let mut builder = TableBuilder::new(Arc::clone(&table));
    builder.add_layer(LAYER, TableLayerOptions::default());
    (table, builder)
}

/// Builds a change that sets the rows of a container.
fn container(id: &str, rows: &[(&str, &str, u32)]) -> SourceRecordsUpdate {
    SourceRecordsUpdate {
        layer: LAYER,
        source: RecordSource::new(&crate::SourceKind::FILE, "local".into(), id.into()),
        rows: rows
            .iter()
            .map(|&(owner, value, ttl)| row(owner, value, ttl))
            .collect(),
    }
}

/// A row with an address or an alias.
fn row(owner: &str, value: &str, ttl: u32) -> RecordRow {
    RecordRow::new(
        name(owner),
        match value.parse() {
            Ok(address) => Rdata::A(address),
            Err(_) => Rdata::Cname(name(value)),
        },
        ttl,
    )
}

fn name(text: &str) -> Name {
    text.parse().unwrap()
}

/// Returns the source of each row of a name, and the reason if the row is hidden.
fn explained(builder: &TableBuilder, owner: &str) -> Vec<(String, Option<HiddenRecordReason>)> {
    builder
        .explain(&name(owner))
        .into_iter()
        .map(|row| (row.source.to_string(), row.hidden))
        .collect()
}

/// The last octets of a name's addresses, and their TTL.
fn addresses(table: &RecordTable, owner: &str) -> (Vec<u8>, u32) {
    octets(&table.load(), owner)
}

/// The last octets of a name's addresses in a snapshot, and their TTL.
fn octets(snapshot: &TableSnapshot, owner: &str) -> (Vec<u8>, u32) {
    match snapshot.lookup(LAYER, name(owner).as_wire(), Rtype::A) {
        LayerLookupResult::Answer(rrset) => {
            let last = (0..rrset.len())
                .map(|index| *rrset.record(index).last().unwrap())
                .collect();
            (last, rrset.ttl())
        }
        _ => (Vec::new(), 0),
    }
}

/// Returns a site for `a.example`, which has TLS, has none, or does not say.
fn site(name: &str, address: &str, is_https: Option<bool>) -> SourceRecordsUpdate {
    let mut update = container(name, &[("a.example", address, 60)]);
    let port = is_https.map(|is_https| SitePort {
        number: 8000,
        is_https,
    });
    let facts = ItemFacts {
        link: port.map(ItemLink::Site),
        ..ItemFacts::default()
    };
    let source = update.source.local().unwrap().clone();
    update.source = RecordSource::Local(source.with_facts(facts));
    update
}
