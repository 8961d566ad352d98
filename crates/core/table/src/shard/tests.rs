//! Tests of the shard encoding.

use std::collections::BTreeMap;
use std::sync::Arc;

use portolan_proto::{Name, Rdata, Rrset};
use proptest::collection::{btree_map, vec};
use proptest::prelude::Strategy;
use proptest::sample::select;
use proptest::{prop_assert_eq, proptest};

use super::*;

proptest! {
    #[test]
    fn a_shard_behaves_like_a_map(rounds in vec(btree_map(key(), held(), 0..6), 1..12)) {
        let mut model: BTreeMap<RecordKey, ExpectedRecord> = BTreeMap::new();
        let mut octets: Option<Arc<[u8]>> = None;
        for round in rounds {
            let edits: Vec<ShardEdit> = round
                .iter()
                .map(|((tag, owner), held)| ShardEdit {
                    provenance: held.provenance,
                    chunk: held.chunk.clone(),
                    ..edit(*tag, owner, &held.layers)
                })
                .collect();
            octets = ShardView::new(octets.as_deref().unwrap_or_default()).rebuilt(&edits);
            model.extend(round);
            model.retain(|_, held| !held.layers.is_empty());

            let shard = ShardView::new(octets.as_deref().unwrap_or_default());
            prop_assert_eq!(shard.count(), model.len());
            for tag in TAGS {
                let of_tag = model.keys().filter(|(of, _)| *of == tag).count();
                prop_assert_eq!(shard.of_tag(tag).count(), of_tag);
                for owner in OWNERS {
                    let wire = name(owner);
                    let run = shard.find(tag, wire.as_wire());
                    let Some(held) = model.get(&(tag, owner)) else {
                        prop_assert_eq!(run, ShardEntrySlice::default());
                        continue;
                    };
                    let layers: Vec<u16> = run.entries().map(|entry| entry.layer.0).collect();
                    prop_assert_eq!(&layers, &held.layers);
                    let at = shard.position(tag, wire.as_wire()).unwrap();
                    prop_assert_eq!(shard.owner(at), wire.as_wire());
                    prop_assert_eq!(shard.provenance(at), held.provenance);
                    let chunk = if held.provenance == ShardRecordProvenance::PerRow {
                        &held.chunk[..]
                    } else {
                        &[]
                    };
                    prop_assert_eq!(shard.chunk(at), chunk);
                }
            }
        }
    }
}

/// Tag and owner of a record.
type RecordKey = (u16, &'static str);

/// The expected contents of a record in the model.
#[derive(Clone, Debug)]
struct ExpectedRecord {
    /// Layers of its entries.
    layers: Vec<u16>,
    provenance: ShardRecordProvenance,
    chunk: Vec<u8>,
}

#[test]
fn names_of_one_tag_are_kept_apart() {
    let edits = [
        edit(7, "a", &[0, 3]),
        edit(7, "b", &[1]),
        edit(9, "a", &[2]),
    ];
    let octets = ShardView::default().rebuilt(&edits).unwrap();
    let shard = ShardView::new(&octets);
    for (tag, owner, expected) in [
        (7, "a", &[0, 3][..]),
        (7, "b", &[1]),
        (9, "a", &[2]),
        (9, "b", &[]),
        (8, "a", &[]),
        (0, "a", &[]),
        (u16::MAX, "a", &[]),
    ] {
        let run = shard.find(tag, name(owner).as_wire());
        let layers: Vec<u16> = run.entries().map(|entry| entry.layer.0).collect();
        assert_eq!(layers, expected, "{tag} {owner}");
        for layer in 0..5 {
            let run = run.of_layer(TableLayerId(layer));
            assert_eq!(run.is_empty(), !expected.contains(&layer), "{tag} {owner}");
        }
        assert_eq!(
            shard.position(tag, name(owner).as_wire()).is_ok(),
            !run.is_empty()
        );
    }
    assert_eq!(shard.of_tag(7).count(), 2);
    assert_eq!(shard.of_tag(8).count(), 0);
}

#[test]
fn an_edit_replaces_only_its_own_record() {
    let owners: Vec<String> = (b'a'..=b'z').map(|c| char::from(c).into()).collect();
    let per_row = |owner: &str| ShardEdit {
        provenance: ShardRecordProvenance::PerRow,
        chunk: owner.repeat(3).into_bytes(),
        ..edit(u16::from(owner.as_bytes()[0] % 5), owner, &[0])
    };
    let by = |owner: &str| ShardEdit {
        provenance: ShardRecordProvenance::SingleSource(u32::from(owner.as_bytes()[0])),
        ..edit(u16::from(owner.as_bytes()[0] % 5), owner, &[1])
    };
    // Every other record has a chunk.
    let first = |index: usize, owner: &str| {
        if index.is_multiple_of(2) {
            per_row(owner)
        } else {
            by(owner)
        }
    };
    let all = owners
        .iter()
        .enumerate()
        .map(|(index, owner)| first(index, owner));
    let octets = ShardView::default()
        .rebuilt(&sorted(all.collect()))
        .unwrap();
    for (index, owner) in owners.iter().enumerate() {
        let changed = if index.is_multiple_of(2) {
            by(owner)
        } else {
            per_row(owner)
        };
        let gone = ShardEdit {
            entries: Vec::new(),
            ..edit(changed.tag, owner, &[])
        };
        for (edit, is_gone) in [(changed, false), (gone, true)] {
            let octets = ShardView::new(&octets).rebuilt(&[edit]).unwrap();
            let shard = ShardView::new(&octets);
            assert_eq!(shard.count(), owners.len() - usize::from(is_gone));
            for (other, text) in owners.iter().enumerate() {
                let tag = u16::from(text.as_bytes()[0] % 5);
                let Ok(at) = shard.position(tag, name(text).as_wire()) else {
                    assert!(is_gone && other == index, "{text}");
                    continue;
                };
                let has_chunk = other.is_multiple_of(2) != (other == index);
                let chunk = if has_chunk {
                    text.repeat(3)
                } else {
                    String::new()
                };
                assert_eq!(shard.chunk(at), chunk.as_bytes(), "{owner} {text}");
                let layer = TableLayerId(u16::from(!has_chunk));
                assert_eq!(
                    shard.entries_at(at).of_layer(layer),
                    shard.entries_at(at),
                    "{owner} {text}"
                );
                assert_eq!(shard.owner(at), name(text).as_wire());
                assert_eq!(shard.find(tag, name(text).as_wire()), shard.entries_at(at));
            }
        }
    }
}

#[test]
fn a_shard_without_records_is_none() {
    let octets = ShardView::default().rebuilt(&[edit(7, "a", &[0])]).unwrap();
    let gone = edit(7, "a", &[]);
    assert_eq!(ShardView::new(&octets).rebuilt(&[gone]), None);
    assert_eq!(
        ShardView::default().find(0, b"\0"),
        ShardEntrySlice::default()
    );
    assert_eq!(ShardView::default().of_tag_at(0, 7), None);
}

#[test]
fn a_layer_is_replaced_among_others() {
    let run = |layers: &[u16]| edit(0, "a", layers).entries;
    let all = run(&[1, 3, 3, 5]);
    for (layer, with, expected) in [
        (3, &[][..], &[1, 5][..]),
        (3, &[3], &[1, 3, 5]),
        (0, &[0], &[0, 1, 3, 3, 5]),
        (4, &[4], &[1, 3, 3, 4, 5]),
        (9, &[9, 9], &[1, 3, 3, 5, 9, 9]),
        (4, &[], &[1, 3, 3, 5]),
    ] {
        let replaced = ShardEntrySlice::new(&all).with_layer(TableLayerId(layer), &run(with));
        assert_eq!(replaced, run(expected), "{layer}");
    }
}

#[test]
fn tags_are_found_at_any_position() {
    let tags = [0, 0, 3, 7, 7, 7, 1 << 14, 1 << 15, u16::MAX, u16::MAX];
    let index = tags.map(|tag: u16| {
        let [low, high] = tag.to_le_bytes();
        [low, high, 0, 0, 0, 0]
    });
    for tag in tags
        .into_iter()
        .chain([1, 5, 8, (1 << 15) + 1, u16::MAX - 1])
    {
        let expected = tags.partition_point(|other| *other < tag);
        assert_eq!(first_of(&index, tag), expected, "{tag}");
    }
    assert_eq!(first_of(&[], 7), 0);
}

#[test]
fn a_truncated_shard_does_not_panic() {
    let octets = ShardView::default().rebuilt(&[edit(7, "a", &[0])]).unwrap();
    for end in 0..octets.len() {
        let shard = ShardView::new(&octets[..end]);
        shard.find(7, name("a").as_wire());
        touch(shard.of_tag_at(shard.first(7), 7).unwrap_or_default());
        shard.chunk(0);
    }
}

fn key() -> impl Strategy<Value = RecordKey> {
    (select(&TAGS[..]), select(&OWNERS[..]))
}

/// Generates the contents of a record, which may be empty.
fn held() -> impl Strategy<Value = ExpectedRecord> {
    let layers = vec(0..3u16, 0..4).prop_map(|mut layers| {
        layers.sort_unstable();
        layers
    });
    let provenance = select(
        &[
            ShardRecordProvenance::NoSource,
            ShardRecordProvenance::SingleSource(0),
            ShardRecordProvenance::SingleSource(7),
            ShardRecordProvenance::PerRow,
        ][..],
    );
    let chunk = vec(0..255u8, 0..9);
    (layers, provenance, chunk).prop_map(|(layers, provenance, chunk)| ExpectedRecord {
        layers,
        provenance,
        chunk,
    })
}

fn sorted(mut edits: Vec<ShardEdit>) -> Vec<ShardEdit> {
    edits.sort_by(|l, r| (l.tag, &l.owner).cmp(&(r.tag, &r.owner)));
    edits
}

/// A record with an address in some layers.
fn edit(tag: u16, owner: &str, layers: &[u16]) -> ShardEdit {
    let set = Rrset::encode([&Rdata::A([192, 0, 2, 1].into())], 60).unwrap();
    let mut entries = Vec::new();
    for layer in layers {
        write_entry(
            &mut entries,
            TableLayerId(*layer),
            ShardEntryKind::Own,
            (RecordPriority::Active, None),
            |out| {
                out.extend_from_slice(set.borrowed().as_wire());
            },
        );
    }
    ShardEdit {
        tag,
        owner: name(owner),
        entries,
        provenance: ShardRecordProvenance::NoSource,
        chunk: Vec::new(),
    }
}

fn name(text: &str) -> Name {
    text.parse().unwrap()
}

const TAGS: [u16; 4] = [0, 1, 0x8000, u16::MAX];

const OWNERS: [&str; 4] = [".", "a", "b", "a.b"];
