//! The exact octets of each message, which release 0.3.0 reads too.
//!
//! A change that fails one of these tests breaks the rolling upgrade.

use portolan_table::{
    Annotation, DesiredRecord, HoldReason, PublishPrecedence, RecordPriority, RecordSource,
    SourceOrigin,
};

use super::*;

const A: &[u8] = b"\x12a#0000000000000001";
const B: &[u8] = b"\x12b#0000000000000002";

/// The encoding of `STAMP`.
const STAMP_OCTETS: &[u8] = &[1, 0xac, 0x02];

const STAMP: RecordSetVersion = RecordSetVersion {
    epoch: 1,
    version: 300,
};

/// The encoding of [`source`].
const SOURCE_OCTETS: &[u8] = b"\x03web\x07\
    \x01w\0\x01\x3c\xc0\0\x02\x01\
    \x01w\0\x1c\x3c\x20\x01\x0d\xb8\0\0\0\0\0\0\0\0\0\0\0\x01\
    \x01w\0\x05\x3c\x01t\0\
    \x01w\0\x0c\x3c\x01t\0\
    \x01w\0\x01\xbc\x80\x80\x80\x08\xc0\0\x02\x01\
    \x01w\0\x01\xbc\x80\x80\x80\x0c\xc0\0\x02\x01\
    \x01w\0\x01\x85\x80\x80\xe0\x0a\xc0\0\x02\x01";

#[test]
fn changes_keep_their_encoding() {
    let delta = RecordSetDelta {
        owner: a(),
        epoch: 1,
        first: 300,
        ops: vec![
            RecordSetChange::Put(DERIVED_KEY_BIT | 7, source()),
            RecordSetChange::Remove(8),
            RecordSetChange::Complete,
        ],
    };
    let put = [1, 0x87, 0x80, 0x80, 0x80, 0x80, 0x20];
    let fields = [A, STAMP_OCTETS, &[3], &put, SOURCE_OCTETS, &[2, 8], &[3]];
    assert_encoding(&ClusterMessage::Delta(delta), 1, &fields);
}

#[test]
fn digests_keep_their_encoding() {
    fn digest<Owner>(owner: Owner) -> Digest<Owner> {
        let entry = AntiEntropyDigestEntry {
            owner,
            stamp: STAMP,
            beat: 9,
        };
        Digest {
            from: a(),
            reply: true,
            entries: vec![entry],
        }
    }
    let fields = [A, &[1, 1], B, STAMP_OCTETS, &[9]];
    assert_encoding(&ClusterMessage::Digest(digest(b())), 2, &fields);

    let hash = 0x7529_b09e_5b37_7bcc_u64.to_be_bytes();
    let fields = [A, &[1, 1], &hash, STAMP_OCTETS, &[9]];
    let short = ClusterMessage::ShortDigest(digest(b().short()));
    assert_encoding(&short, 17, &fields);
}

#[test]
fn record_sets_and_their_requests_keep_their_encoding() {
    let pull = RecordSetRequest {
        from: a(),
        owner: b(),
        have: STAMP,
        needs_items: false,
    };
    assert_encoding(
        &ClusterMessage::Pull(pull.clone()),
        3,
        &[A, B, STAMP_OCTETS],
    );
    let for_items = ClusterMessage::Pull(RecordSetRequest {
        needs_items: true,
        ..pull
    });
    assert_encoding(&for_items, 3, &[A, B, STAMP_OCTETS, &[1]]);

    let set = RecordSetSnapshot {
        owner: a(),
        stamp: STAMP,
        complete: true,
        entries: vec![(7, source())],
    };
    let set_octets = [A, STAMP_OCTETS, &[1, 1, 7], SOURCE_OCTETS].concat();
    assert_encoding(&ClusterMessage::Snapshot(set.clone()), 4, &[&set_octets]);

    let held = HeldRecordSet {
        address: "192.0.2.1:7946".parse().unwrap(),
        has_left: true,
        remaining_ms: 100,
        set,
    };
    let fields = [&[0, 192, 0, 2, 1, 0x1f, 0x0a][..], &[1, 100], &set_octets];
    assert_encoding(&ClusterMessage::HeldSet(held), 15, &fields);
}

#[test]
fn items_follow_the_last_field_in_the_order_of_their_sources() {
    const ITEMS: &[u8] = b"\x2e\
        \x11\x04site\0\x01w\0\x02/f\x0c\x03\x02\x01\xbb\
        \0\
        \x1a\x05guest\x03104\x01v\x03\x01n\0\x09\x03http://n";
    // Each source has an empty title and one record.
    const SOURCE: &[u8] = b"\0\x01\x01w\0\x05\x3c\0";
    let sources = described_sources();

    let mut ops: Vec<_> = (1..)
        .zip(sources.clone())
        .map(|(key, source)| RecordSetChange::Put(key, source))
        .collect();
    ops.insert(1, RecordSetChange::Remove(8));
    let delta = RecordSetDelta {
        owner: a(),
        epoch: 1,
        first: 300,
        ops,
    };
    let ops = [&[4, 1, 1], SOURCE, &[2, 8, 1, 2], SOURCE, &[1, 3], SOURCE].concat();
    assert_encoding(
        &ClusterMessage::Delta(delta),
        1,
        &[A, STAMP_OCTETS, &ops, ITEMS],
    );

    let set = RecordSetSnapshot {
        owner: a(),
        stamp: STAMP,
        complete: true,
        entries: (1..).zip(sources).collect(),
    };
    let entries = [&[3, 1], SOURCE, &[2], SOURCE, &[3], SOURCE].concat();
    let set_octets = [A, STAMP_OCTETS, &[1], &entries, ITEMS].concat();
    assert_encoding(&ClusterMessage::Snapshot(set.clone()), 4, &[&set_octets]);

    let held = HeldRecordSet {
        address: "192.0.2.1:7946".parse().unwrap(),
        has_left: true,
        remaining_ms: 100,
        set,
    };
    let fields = [&[0, 192, 0, 2, 1, 0x1f, 0x0a][..], &[1, 100], &set_octets];
    assert_encoding(&ClusterMessage::HeldSet(held), 15, &fields);
}

#[test]
fn notices_keep_their_encoding() {
    let bye = LeaveNotice {
        owner: a(),
        stamp: STAMP,
        hold_ms: DEFAULT_HOLD_MS,
    };
    assert_encoding(&ClusterMessage::Bye(bye), 5, &[A, STAMP_OCTETS, &[0x90, 3]]);

    let restart = RestartNotice {
        owner: a(),
        former: b(),
    };
    assert_encoding(&ClusterMessage::Restarted(restart), 6, &[A, B]);

    let version = ZoneVersion {
        zone: "w".parse().unwrap(),
        serial: 5,
        content: 6,
    };
    let zones = ZoneAnnouncement {
        from: a(),
        versions: vec![version],
    };
    let fields = [A, &[1], b"\x01w\0", &[0, 0, 0, 5], &6_u64.to_be_bytes()];
    assert_encoding(&ClusterMessage::Zones(zones), 7, &fields);
}

#[test]
fn votes_keep_their_encoding() {
    let poll = HealthBallotPoll {
        from: a(),
        version: 4,
        have: 5,
    };
    assert_encoding(&ClusterMessage::Poll(poll), 10, &[A, &[4, 5]]);

    let votes = HealthBallotMessage {
        from: a(),
        version: 4,
        ballot: [(1, Some(false)), (2, Some(true)), (3, None)].into(),
    };
    let fields = [
        A,
        &[4, 3],
        &[0, 0, 0, 0, 0, 0, 0, 1, 0],
        &[0, 0, 0, 0, 0, 0, 0, 2, 1],
        &[0, 0, 0, 0, 0, 0, 0, 3, 2],
    ];
    assert_encoding(&ClusterMessage::Votes(votes), 11, &fields);
}

#[test]
fn records_to_publish_keep_their_encoding_and_are_also_read_from_the_kinds_of_release_0_3() {
    let request = DesiredRecordsRequest { from: a(), have: 4 };
    assert_encoding(&ClusterMessage::DesiredSetRequest(request), 8, &[A, &[4]]);

    let properties = Some(Arc::new([("k".into(), "v".into())].into()));
    for (provider_specific, priority, kind, ending) in [
        (None, RecordPriority::Active, 16, &b"\0\0"[..]),
        (None, RecordPriority::Standby, 16, &[0, 4]),
        (
            properties.clone(),
            RecordPriority::Active,
            16,
            b"\x01\x01k\x01v\0",
        ),
        (None, RecordPriority::Active, 9, b""),
        (properties, RecordPriority::Active, 12, b"\x01\x01k\x01v"),
    ] {
        let record = DesiredRecord {
            name: "w".parse().unwrap(),
            data: vec![Rdata::A([192, 0, 2, 1].into())],
            ttl: Some(60),
            proxied: Some(false),
            provider_specific,
            publishers: vec!["far".into()],
            precedence: PublishPrecedence::Explicit,
            priority,
        };
        let source = RecordSource::Remote {
            member: a().shared(),
            key: 0,
            origin: Annotation(SourceOrigin::titled("web")),
        };
        let set = DesiredRecordsMessage {
            from: a(),
            version: 4,
            is_complete: true,
            missing: Some(b()),
            offers: [(7, true)].into(),
            wanted: Arc::new([(source, [record].into())].into()),
        };
        let wanted = b"\x01\x03web\x01\x01w\0\x01\x01\xc0\0\x02\x01\
            \x01\0\0\0\x3c\x01\0\x01\x03far\x01";
        let fields = [A, &[4, 1, 1], B, &[1, 7, 1], wanted, ending];
        let message = ClusterMessage::DesiredSet(set);
        if kind == 16 {
            assert_encoding(&message, kind, &fields);
        } else {
            assert_eq!(
                ClusterMessage::decode(&frame(kind, fields.concat())),
                Ok(message)
            );
        }
    }
}

/// Checks both directions, and that a field which a later release appends is skipped.
#[track_caller]
fn assert_encoding(message: &ClusterMessage, kind: u8, fields: &[&[u8]]) {
    let octets = frame(kind, fields.concat());
    assert_eq!(message.encode(), octets);
    let extended = frame(kind, [&fields.concat()[..], b"\x03new"].concat());
    for octets in [octets, extended] {
        assert_eq!(ClusterMessage::decode(&octets).as_ref(), Ok(message));
    }
}

fn frame(kind: u8, fields: Vec<u8>) -> Vec<u8> {
    let length = match u8::try_from(fields.len()).unwrap() {
        _ if kind <= 6 => vec![],
        length @ ..0x80 => vec![length],
        length => vec![length, 1],
    };
    [vec![1, kind], length, fields].concat()
}

/// Returns a source with a record of each type, and with each mark.
fn source() -> SourceRecords {
    let row = |rdata| RecordRow::new("w".parse().unwrap(), rdata, 60);
    let address = row(Rdata::A([192, 0, 2, 1].into()));
    let rows = vec![
        address.clone(),
        row(Rdata::Aaaa("2001:db8::1".parse().unwrap())),
        row(Rdata::Cname("t".parse().unwrap())),
        row(Rdata::Ptr("t".parse().unwrap())),
        address.clone().standby(),
        address.clone().down(),
        address.held(HoldReason::SourceAway),
    ];
    SourceRecords::new(SourceOrigin::titled("web"), rows)
}

/// Returns a site, a source without an item, and a stopped guest with a page.
fn described_sources() -> [SourceRecords; 3] {
    let place = |name: &str, line| {
        Some(ItemPlace {
            name: name.into(),
            line,
        })
    };
    let port = SitePort {
        number: 443,
        is_https: true,
    };
    let site = OriginItem {
        kind: "site".into(),
        id: "".into(),
        name: "w".into(),
        facts: ItemFacts {
            place: place("/f", Some(12)),
            link: Some(ItemLink::Site(port)),
            backend: None,
            address_origin: None,
            state: ItemState::Running,
        },
    };
    let guest = OriginItem {
        kind: "guest".into(),
        id: "104".into(),
        name: "v".into(),
        facts: ItemFacts {
            place: place("n", None),
            link: PageUrl::new("http://n").map(ItemLink::Page),
            backend: None,
            address_origin: None,
            state: ItemState::Stopped,
        },
    };
    let row = RecordRow::new("w".parse().unwrap(), Rdata::Cname(".".parse().unwrap()), 60);
    [Some(site), None, Some(guest)].map(|item| {
        let origin = SourceOrigin {
            title: "".into(),
            item: item.map(Arc::new),
        };
        SourceRecords::new(origin, vec![row.clone()])
    })
}

fn a() -> MemberId {
    MemberId::new("a", 1)
}

fn b() -> MemberId {
    MemberId::new("b", 2)
}
