//! The exact octets of each message, as release 0.2.0 writes and reads them.
//!
//! A change that fails one of these tests breaks the rolling upgrade.

use portolan_table::{
    Annotation, DesiredRecord, HoldReason, PublishPrecedence, RecordSource, SourceOrigin,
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
    };
    assert_encoding(&ClusterMessage::Pull(pull), 3, &[A, B, STAMP_OCTETS]);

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
fn records_to_publish_keep_their_encoding_and_have_the_lowest_kind_that_carries_them() {
    let request = DesiredRecordsRequest { from: a(), have: 4 };
    assert_encoding(&ClusterMessage::DesiredSetRequest(request), 8, &[A, &[4]]);

    let properties = Some(Arc::new([("k".into(), "v".into())].into()));
    for (provider_specific, priority, kind, ending) in [
        (None, RecordPriority::Active, 9, &b""[..]),
        (properties, RecordPriority::Active, 12, b"\x01\x01k\x01v"),
        (None, RecordPriority::Standby, 16, &[0, 4]),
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
        assert_encoding(&ClusterMessage::DesiredSet(set), kind, &fields);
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

fn a() -> MemberId {
    MemberId::new("a", 1)
}

fn b() -> MemberId {
    MemberId::new("b", 2)
}
