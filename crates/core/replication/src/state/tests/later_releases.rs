//! Tests that a member skips what a later release adds to the protocol.

use super::*;

#[test]
fn unknown_message_kinds_are_skipped() {
    let mut fixture = ReplicationFixture::new();
    let a = fixture.with_a();
    let unknown = [1, 99, 3, 1, 2, 3];
    let known = delta(&a, 2, vec![put(8)]).encode();
    let actions = fixture.act(|replication, now| replication.receive(&unknown, now));
    assert_eq!(actions.notices, []);
    let both = [&unknown[..], &[1, 200, 0], &known].concat();
    let actions = fixture.act(|replication, now| replication.receive(&both, now));
    assert_eq!(actions.gossip, [known]);
    assert_eq!(fixture.served(), ["a/7", "a/8"]);
    // The message is shorter than its length field.
    let cut = fixture.act(|replication, now| replication.receive(&unknown[..5], now));
    assert!(matches!(
        cut.notices[..],
        [ReplicationNotice::BadMessage(_)]
    ));
}

#[test]
fn a_change_with_a_further_field_is_applied_and_gossiped_as_it_is() {
    let mut fixture = ReplicationFixture::new();
    let a = fixture.with_a();
    let octets = [&delta(&a, 2, vec![put(8)]).encode()[..], b"\x03new"].concat();
    let actions = fixture.act(|replication, now| replication.receive(&octets, now));
    assert_eq!(fixture.served(), ["a/7", "a/8"]);
    assert_eq!(actions.gossip, [octets]);
}

#[test]
fn a_record_of_an_unknown_type_is_not_served_but_stays_in_the_set_that_others_fetch() {
    const TXT: &[u8] = b"\x01t\0\x10\x3c\x03\x02hi";
    const ADDRESS: &[u8] = b"\x01w\0\x01\x3c\xc0\0\x02\x09";
    let set = |rows: [&[u8]; 2]| {
        let head = b"\x01\x04\x12a#0000000000000001\x01\x02\x01\x02";
        [head, &b"\x07\0\x02"[..], &rows.concat(), b"\x08\0\x01", TXT].concat()
    };
    let mut fixture = ReplicationFixture::new();
    let a = fixture.with_a();
    let actions = fixture.act(|replication, now| replication.receive(&set([TXT, ADDRESS]), now));
    // The request is for the items, which this set lacks.
    assert_eq!(actions.notices, [ReplicationNotice::Pull]);
    assert_eq!(fixture.served(), ["a/7"]);
    assert_eq!(fixture.table[&(a.clone(), 7)], [row("w", 9)]);

    let from = id("b", 1);
    fixture.joined(&from, 3);
    let response = fixture.receive(&ClusterMessage::Pull(RecordSetRequest {
        from,
        owner: a,
        have: RecordSetVersion::default(),
        needs_items: false,
    }));
    assert_eq!(response.sends[0].octets, set([ADDRESS, TXT]));
}

#[test]
fn records_of_an_unknown_type_count_toward_the_limit() {
    let mut fixture = ReplicationFixture::with(ReplicationRules {
        max_records: 2,
        ..ReplicationRules::default()
    });
    let a = fixture.with_a();
    let mut large = source(8);
    large.unknown_rows.push(b"\x01t\0\x10\x3c\0"[..].into());
    fixture.receive(&delta(&a, 2, vec![RecordSetChange::Put(8, large)]));
    assert!(fixture.replication.is_oversized(&a));
}
