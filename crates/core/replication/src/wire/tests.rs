use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use portolan_proto::Rdata;
use portolan_table::{ItemFacts, ItemLink, ItemPlace, ItemState, OriginItem, PageUrl, SitePort};
use proptest::collection::vec;
use proptest::prelude::*;

use super::*;

mod encodings;

/// The pattern of a generated title or name.
const TEXT: &str = "[a-zé ]{0,20}";

proptest! {
    #[test]
    fn messages_round_trip(message in messages()) {
        prop_assert_eq!(ClusterMessage::decode(&message.encode()), Ok(message));
    }

    #[test]
    fn arbitrary_input_round_trips_or_is_an_error(octets in any_octets()) {
        if let Ok(message) = ClusterMessage::decode(&octets) {
            prop_assert_eq!(ClusterMessage::decode(&message.encode()), Ok(message));
        }
    }

    #[test]
    fn truncated_messages_are_errors(message in messages(), end in any::<prop::sample::Index>()) {
        let octets = without_items(message).encode();
        prop_assert!(ClusterMessage::decode(&octets[..end.index(octets.len())]).is_err());
    }

    #[test]
    fn faulty_items_spoil_no_record(set in record_set(), field in vec(any::<u8>(), 0..60)) {
        let message = without_items(ClusterMessage::Snapshot(set));
        let length = u8::try_from(field.len()).unwrap();
        let octets = [&message.encode()[..], &[length], &field].concat();
        prop_assert_eq!(ClusterMessage::decode(&octets).map(without_items), Ok(message));
    }

    #[test]
    fn changes_are_packed_in_order_within_the_size_limit(ops in vec(op(), 1..80)) {
        let owner = MemberId::new("node", 7);
        let deltas = RecordSetDeltaPacker { owner: &owner, epoch: 3, max_size: 1_250 };
        let Some(messages) = deltas.pack(10, &ops) else {
            prop_assert!(ops.iter().any(|op| op.encode().len() > 1_100));
            return Ok(());
        };
        let mut unpacked = Vec::new();
        for octets in messages {
            prop_assert!(octets.len() <= 1_250);
            let Ok(ClusterMessage::Delta(delta)) = ClusterMessage::decode(&octets) else {
                return Err(TestCaseError::fail("not a delta"));
            };
            prop_assert_eq!(delta.first, 10 + unpacked.len() as u64);
            unpacked.extend(delta.ops);
        }
        prop_assert_eq!(unpacked, ops);
    }
}

#[test]
fn counts_larger_than_the_input_are_rejected_before_allocating() {
    let id = b"\x12n#0000000000000001";
    for (head, tail) in [
        // A huge number of changes.
        (&[PROTOCOL, kind::DELTA][..], &[1, 1, 0xff, 0xff, 0x0f][..]),
        // A huge number of entries.
        (&[PROTOCOL, kind::DIGEST], &[0, 0xff, 0x07]),
        // A huge number of sources.
        (&[PROTOCOL, kind::SNAPSHOT], &[1, 1, 0, 0xff, 0xff, 0x0f]),
        // One source with a huge number of records.
        (
            &[PROTOCOL, kind::SNAPSHOT],
            &[1, 1, 0, 1, 1, 0, 0xff, 0xff, 0x0f],
        ),
    ] {
        let octets = [head, id, tail].concat();
        assert_eq!(
            ClusterMessage::decode(&octets),
            Err(WireError::Truncated),
            "{octets:?}"
        );
        let mut more = octets.clone();
        // A count above the hard limit.
        more.truncate(octets.len() - if tail.len() == 3 { 2 } else { 3 });
        more.extend([0xff, 0xff, 0xff, 0xff, 0x0f]);
        assert_eq!(
            ClusterMessage::decode(&more),
            Err(WireError::LimitExceeded),
            "{more:?}"
        );
    }
}

#[test]
fn malformed_messages_give_specific_errors() {
    let id = b"\x12n#0000000000000001";
    let with = |head: &[u8], tail: &[u8]| ClusterMessage::decode(&[head, id, tail].concat());
    assert_eq!(ClusterMessage::decode(&[]), Err(WireError::Truncated));
    assert_eq!(ClusterMessage::decode(&[2, 1]), Err(WireError::Protocol));
    assert_eq!(ClusterMessage::decode(&[1, 99]), Err(WireError::Kind));
    // Numbers: padded, too long, too high.
    assert_eq!(with(&[1, 1], &[0x81, 0x00, 1, 0]), Err(WireError::Number));
    assert_eq!(with(&[1, 1], &[0xff; 11]), Err(WireError::Number));
    assert_eq!(
        with(&[1, 1], &[0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 1, 1]),
        Err(WireError::Number)
    );
    // No change can produce version 0.
    assert_eq!(with(&[1, 1], &[1, 0, 0]), Err(WireError::Number));
    // Sources out of order, and without records.
    let source = [5, 0, 1, 1, b'a', 0, 1, 60, 192, 0, 2, 1];
    let twice = [&[1, 1, 0, 2][..], &source, &source].concat();
    assert_eq!(with(&[1, 4], &twice), Err(WireError::Source));
    assert_eq!(
        with(&[1, 1], &[1, 1, 1, 1, 5, 0, 0, 0, 0, 0, 0]),
        Err(WireError::Source)
    );
    // A record of an unknown type that is shorter than its length field.
    assert_eq!(
        with(&[1, 1], &[1, 1, 1, 1, 5, 0, 1, 0, 16, 0, 2, 0]),
        Err(WireError::Truncated)
    );
    // An invalid member id.
    assert_eq!(
        ClusterMessage::decode(b"\x01\x05\x02n#\x01\x01\x00"),
        Err(WireError::Text)
    );
}

#[test]
fn the_size_estimate_of_a_source_is_a_tight_upper_bound() {
    let name = |label: &str| [label; 40].join(".").parse::<Name>().unwrap();
    for rdata in [
        Rdata::A([192, 0, 2, 1].into()),
        Rdata::Aaaa([0; 16].into()),
        Rdata::Cname(name("alias")),
        Rdata::Ptr(name("host")),
    ] {
        let row = RecordRow::new(name("owner"), rdata, u32::MAX);
        let source = SourceRecords::new(SourceOrigin::titled("a source"), vec![row; 100]);
        let octets = RecordSetChange::Put(7, source.clone()).encode().len();
        let weight = source.encoded_size();
        assert!(
            octets <= weight && weight < octets + 12,
            "{octets} {weight}"
        );
    }
}

/// Returns a message as a member of release 0.3.0 reads it, and passes it on.
pub(crate) fn without_items(mut message: ClusterMessage) -> ClusterMessage {
    match &mut message {
        ClusterMessage::Delta(delta) => {
            for source in delta.ops.iter_mut().filter_map(RecordSetChange::source_mut) {
                source.drop_item();
            }
        }
        ClusterMessage::Snapshot(set) | ClusterMessage::HeldSet(HeldRecordSet { set, .. }) => {
            for (_, source) in &mut set.entries {
                source.drop_item();
            }
        }
        ClusterMessage::Pull(pull) => pull.needs_items = false,
        _ => {}
    }
    message
}

/// Returns the description of a source whose item has this name, and no other facts.
pub(crate) fn origin(title: &str, name: &str) -> SourceOrigin {
    let item = OriginItem {
        kind: "container".into(),
        id: "".into(),
        name: name.into(),
        facts: ItemFacts::default(),
    };
    SourceOrigin {
        title: title.into(),
        item: Some(Arc::new(item)),
    }
}

/// Generates arbitrary octets, including slightly corrupted messages.
fn any_octets() -> impl Strategy<Value = Vec<u8>> {
    let mutated = (
        messages(),
        vec((any::<prop::sample::Index>(), any::<u8>()), 1..4),
    );
    let mutated = mutated.prop_map(|(message, changes)| {
        let mut octets = message.encode().to_vec();
        for (at, octet) in changes {
            let at = at.index(octets.len());
            octets[at] = octet;
        }
        octets
    });
    let headed = (1u8..=6, vec(any::<u8>(), 0..100));
    let headed = headed.prop_map(|(kind, rest)| [&[PROTOCOL, kind][..], &rest].concat());
    prop_oneof![vec(any::<u8>(), 0..200), headed, mutated]
}

pub(crate) fn messages() -> impl Strategy<Value = ClusterMessage> {
    let delta = (member(), 0..=MAX_EPOCH, 1..=MAX_VERSION, vec(op(), 0..5)).prop_map(
        |(owner, epoch, first, ops)| {
            ClusterMessage::Delta(RecordSetDelta {
                owner,
                epoch,
                first,
                ops,
            })
        },
    );
    let entry = (member(), set_version(), 0..MAX_VERSION)
        .prop_map(|(owner, stamp, beat)| AntiEntropyDigestEntry { owner, stamp, beat });
    let digest = (member(), any::<[bool; 2]>(), vec(entry, 0..5)).prop_map(
        |(from, [reply, is_short], entries)| {
            if is_short {
                let entries: Vec<_> = entries
                    .iter()
                    .map(|entry| AntiEntropyDigestEntry {
                        owner: entry.owner.short(),
                        stamp: entry.stamp,
                        beat: entry.beat,
                    })
                    .collect();
                return ClusterMessage::ShortDigest(Digest {
                    from,
                    reply,
                    entries,
                });
            }
            ClusterMessage::Digest(Digest {
                from,
                reply,
                entries,
            })
        },
    );
    let pull = (member(), member(), set_version(), any::<bool>()).prop_map(
        |(from, owner, have, needs_items)| {
            ClusterMessage::Pull(RecordSetRequest {
                from,
                owner,
                have,
                needs_items,
            })
        },
    );
    let snapshot = record_set().prop_map(ClusterMessage::Snapshot);
    let held = (any::<(IpAddr, u16, bool, u64)>(), record_set()).prop_map(
        |((ip, port, has_left, remaining_ms), set)| {
            ClusterMessage::HeldSet(HeldRecordSet {
                address: SocketAddr::new(ip, port),
                has_left,
                remaining_ms,
                set,
            })
        },
    );
    let version =
        (name(), any::<u32>(), any::<u64>()).prop_map(|(zone, serial, content)| ZoneVersion {
            zone,
            serial,
            content,
        });
    let zones = (member(), vec(version, 0..5))
        .prop_map(|(from, versions)| ClusterMessage::Zones(ZoneAnnouncement { from, versions }));
    let bye = (member(), set_version(), any::<u64>()).prop_map(|(owner, stamp, hold_ms)| {
        ClusterMessage::Bye(LeaveNotice {
            owner,
            stamp,
            hold_ms,
        })
    });
    let restarted = (member(), member())
        .prop_map(|(owner, former)| ClusterMessage::Restarted(RestartNotice { owner, former }));
    prop_oneof![delta, digest, pull, snapshot, bye, restarted, zones, held]
}

fn record_set() -> impl Strategy<Value = RecordSetSnapshot> {
    let sources = prop::collection::btree_map(any::<u64>(), source_records(), 0..5);
    let set = (member(), set_version(), any::<bool>(), sources);
    set.prop_map(|(owner, stamp, complete, sources)| RecordSetSnapshot {
        owner,
        stamp,
        complete,
        entries: sources.into_iter().collect(),
    })
}

fn member() -> impl Strategy<Value = MemberId> {
    (0..4u8, 0..3u64).prop_map(|(node, boot)| MemberId::new(&format!("n{node}"), boot))
}

fn set_version() -> impl Strategy<Value = RecordSetVersion> {
    let near = (0..3u64, 0..20u64);
    let stamp = prop_oneof![near, (0..=MAX_EPOCH, 0..=MAX_VERSION)];
    stamp.prop_map(|(epoch, version)| RecordSetVersion { epoch, version })
}

fn op() -> impl Strategy<Value = RecordSetChange> {
    let put = (any::<u64>(), source_records())
        .prop_map(|(key, source)| RecordSetChange::Put(key, source));
    prop_oneof![
        put,
        any::<u64>().prop_map(RecordSetChange::Remove),
        Just(RecordSetChange::Complete)
    ]
}

fn source_records() -> impl Strategy<Value = SourceRecords> {
    let item = prop::option::of(item().prop_map(Arc::new));
    (TEXT, item, vec(row(), 1..4)).prop_map(|(title, item, rows)| {
        let title = title.into();
        SourceRecords::new(SourceOrigin { title, item }, rows)
    })
}

fn item() -> impl Strategy<Value = OriginItem> {
    let place =
        ("/[a-zé]{0,20}", prop::option::of(1..=u32::MAX)).prop_map(|(name, line)| ItemPlace {
            name: name.into(),
            line,
        });
    let link = prop_oneof![
        any::<(u16, bool)>()
            .prop_map(|(number, is_https)| ItemLink::Site(SitePort { number, is_https })),
        (any::<u16>(), any::<bool>())
            .prop_map(|(number, is_https)| ItemLink::ProbableSite(SitePort { number, is_https })),
        "https://[a-z]{1,20}".prop_map(|url| ItemLink::Page(PageUrl::new(&url).unwrap())),
    ];
    let state = prop::sample::select(vec![
        ItemState::Running,
        ItemState::Unhealthy,
        ItemState::Restarting,
        ItemState::Stopped,
    ]);
    let backend = prop::option::of("[a-z]{1,20}:80".prop_map(Arc::from));
    let facts = (
        prop::option::of(place),
        prop::option::of(link),
        backend,
        state,
    )
        .prop_map(|(place, link, backend, state)| ItemFacts {
            place,
            link,
            backend,
            address_origin: None,
            state,
        });
    (TEXT, TEXT, TEXT, facts).prop_map(|(kind, id, name, facts)| OriginItem {
        kind: kind.into(),
        id: id.into(),
        name: name.into(),
        facts,
    })
}

fn row() -> impl Strategy<Value = RecordRow> {
    let rdata = prop_oneof![
        any::<[u8; 4]>().prop_map(|octets| Rdata::A(Ipv4Addr::from(octets))),
        any::<[u8; 16]>().prop_map(|octets| Rdata::Aaaa(Ipv6Addr::from(octets))),
        name().prop_map(Rdata::Cname),
        name().prop_map(Rdata::Ptr),
    ];
    (name(), rdata, any::<u32>()).prop_map(|(owner, rdata, field)| {
        let (ttl, state) = ttl_field::decode(field);
        RecordRow {
            owner,
            rdata,
            ttl,
            state,
        }
    })
}

fn name() -> impl Strategy<Value = Name> {
    "([a-z0-9*_-]{1,12}\\.){0,5}".prop_map(|text| {
        let text = if text.is_empty() { "." } else { &text };
        text.parse().unwrap()
    })
}
