//! Tests of the typed descriptions that travel with the records.

use super::*;
use crate::wire::tests::without_items;
use crate::wire::{HeldRecordSet, MAX_FRAGMENTED_OCTETS};

#[test]
fn a_copy_without_items_is_completed_from_its_owner() {
    let mut fixture = ReplicationFixture::new();
    let a = id("a", 1);
    fixture.joined(&a, 2);
    let actions = fixture.receive(&without_items(snapshot(&a, 1, 1, &[7])));
    assert_eq!(actions.changes[0].origin.item, None);
    assert_eq!(item_requests(&actions), ["a"]);

    let actions = fixture.receive(&snapshot(&a, 1, 1, &[7]));
    assert_eq!(actions.changes[0].origin, source(7).origin);
    assert!(item_requests(&fixture.advance(10_000)).is_empty());
}

#[test]
fn an_owner_that_sends_no_items_is_asked_ever_less_often_and_counts_as_in_sync() {
    let mut fixture = ReplicationFixture::new();
    let a = id("a", 1);
    fixture.joined(&a, 2);
    fixture.receive(&without_items(snapshot(&a, 1, 1, &[7])));
    let requests = [20_000, 60_000].map(|millis| item_requests(&fixture.advance(millis)).len());
    assert_eq!(requests, [4, 2]);
    assert!(fixture.replication.is_settled());
    assert!(fixture.replication.member_statuses(fixture.now)[1].in_sync);
}

#[test]
fn a_source_keeps_its_former_item_meanwhile_but_does_not_pass_it_on() {
    for newer in [
        snapshot(&id("a", 1), 1, 2, &[7]),
        delta(&id("a", 1), 2, vec![put(7)]),
    ] {
        let mut fixture = ReplicationFixture::new();
        let a = fixture.with_a();
        let actions = fixture.receive(&without_items(newer));
        assert_eq!(item_requests(&actions), ["a"]);
        let served = fixture.replication.served_remote_records();
        assert_eq!(served[0].origin, source(7).origin);

        let passed_on = fetch(&mut fixture, &a, RecordSetVersion::default(), false);
        assert_eq!(
            passed_on,
            Some(without_items(snapshot(&a, 1, 2, &[7])).encode())
        );
    }
}

#[test]
fn an_item_is_passed_on_with_the_fields_of_a_later_release() {
    let mut fixture = ReplicationFixture::new();
    let a = fixture.with_a();
    let bare = without_items(snapshot(&a, 1, 2, &[7])).encode();
    let octets = [&bare[..], b"\x0e\x0d\x01k\0\x01w\0\0\0\0\x03new"].concat();
    let actions = fixture.act(|replication, now| replication.receive(&octets, now));
    assert_eq!(&*actions.changes[0].origin.of_kind("k").unwrap().name, "w");
    assert_eq!(
        fetch(&mut fixture, &a, RecordSetVersion::default(), false).unwrap(),
        octets
    );
}

#[test]
fn a_second_copy_of_a_held_set_supplies_its_items() {
    let ClusterMessage::Snapshot(set) = snapshot(&id("a", 1), 1, 1, &[7]) else {
        panic!("it is a snapshot");
    };
    let held = ClusterMessage::HeldSet(HeldRecordSet {
        address: at(2),
        has_left: true,
        remaining_ms: 60_000,
        set,
    });
    let mut fixture = ReplicationFixture::new();
    fixture.receive(&without_items(held.clone()));
    let actions = fixture.receive(&held);
    assert_eq!(actions.changes[0].origin, source(7).origin);
    assert_eq!(fixture.held(), ["a/7"]);
}

#[test]
fn items_do_not_count_toward_the_limit_on_octets() {
    let mut fixture = ReplicationFixture::with(ReplicationRules {
        max_octets: 50,
        ..ReplicationRules::default()
    });
    let LocalRecordChange { origin, rows, .. } = with_long_item(7);
    let a = fixture.with_a();
    let put = RecordSetChange::Put(7, SourceRecords::new(origin.clone(), rows));
    assert_eq!(
        fixture.receive(&delta(&a, 2, vec![put])).changes[0].origin,
        origin
    );

    fixture.local(vec![with_long_item(7)]);
    assert_eq!(fixture.replication.own.records(), 1);
}

#[test]
fn a_change_that_fills_a_datagram_is_sent_without_its_item() {
    let mut change = with_long_item(7);
    change.rows = (1..50).map(|last| row("c7.lan", last)).collect();
    let put = RecordSetChange::Put(
        7,
        SourceRecords::new(change.origin.clone(), change.rows.clone()),
    );
    let expected = without_items(delta(&id("me", 1), 1, vec![put]));
    assert_eq!(
        ReplicationFixture::new().local(vec![change]).gossip,
        [expected.encode()]
    );
}

#[test]
fn items_that_would_not_fit_into_fragments_are_sent_only_on_request() {
    let mut fixture = ReplicationFixture::new();
    fixture.local((0..1_100).map(with_long_item).collect());
    let me = id("me", 1);
    let records = fetch(&mut fixture, &me, RecordSetVersion::default(), false).unwrap();
    assert!(records.len() <= MAX_FRAGMENTED_OCTETS);

    let current = fixture.replication.own.stamp();
    assert_eq!(fetch(&mut fixture, &me, current, false), None);
    let with_items = fetch(&mut fixture, &me, current, true).unwrap();
    assert!(with_items.len() > MAX_FRAGMENTED_OCTETS && with_items.starts_with(&records));
}

#[test]
fn items_have_a_rate_limit_that_does_not_delay_records() {
    let mut fixture = ReplicationFixture::new();
    fixture.local((0..500).map(with_long_item).collect());
    let me = id("me", 1);
    let current = fixture.replication.own.stamp();
    let responses = (0..100)
        .filter_map(|_| fetch(&mut fixture, &me, current, true))
        .count();
    assert!((20..40).contains(&responses), "{responses}");

    let records = fetch(&mut fixture, &me, RecordSetVersion::default(), false).unwrap();
    assert_eq!(records, fixture.replication.own.snapshot(&me).without_items);
}

/// Returns a source with one record, and an item of about 1,000 octets.
fn with_long_item(key: u64) -> LocalRecordChange {
    LocalRecordChange {
        origin: origin("a source", &"n".repeat(1_000)),
        ..local(key)
    }
}

/// Requests the set of `owner` as the member `b`, and returns the response.
fn fetch(
    fixture: &mut ReplicationFixture,
    owner: &MemberId,
    have: RecordSetVersion,
    needs_items: bool,
) -> Option<Bytes> {
    let from = id("b", 1);
    fixture.joined(&from, 3);
    let mut actions = fixture.receive(&ClusterMessage::Pull(RecordSetRequest {
        from,
        owner: owner.clone(),
        have,
        needs_items,
    }));
    Some(actions.sends.pop()?.octets)
}

/// Returns the recipient of each request for items.
fn item_requests(actions: &ReplicationActions) -> Vec<String> {
    sent(actions)
        .into_iter()
        .filter(|(_, message)| matches!(message, ClusterMessage::Pull(pull) if pull.needs_items))
        .map(|(to, _)| to)
        .collect()
}
