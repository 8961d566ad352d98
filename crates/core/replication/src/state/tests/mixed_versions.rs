//! Tests of clusters whose members support different features.

use super::*;
use crate::features::DERIVED_KEY_BIT;

#[test]
fn member_without_standby_support_gets_all_other_records() {
    let mut fixture = ReplicationFixture::new();
    let a = fixture.with_a();
    let me = id("me", 1);
    let b = id("b", 1);
    let old = id("old", 1);
    fixture.joined(&b, 3);
    fixture.joined_with(&old, 4, ProtocolFeatures::NONE);
    fixture.local(vec![local(1), standby(2), mixed(3)]);
    let theirs = |version, entries: &[LocalRecordChange]| set(&a, version, entries);
    fixture.receive(&theirs(2, &[local(1), standby(2), mixed(3)]));
    let all = [local(1), standby(2), mixed(3)];
    let mut known = mixed(3);
    known.rows.truncate(1);
    let known = [local(1), known];
    for (requester, expected) in [(&b, &all[..]), (&old, &known), (&b, &all)] {
        let answer = fixture.receive(&pull(requester, &a));
        assert_eq!(
            sent(&answer),
            [(requester.name().into(), theirs(2, expected))],
            "of another member"
        );
        let answer = fixture.receive(&pull(requester, &me));
        let [(_, ClusterMessage::Snapshot(own))] = &sent(&answer)[..] else {
            panic!("{answer:?}");
        };
        assert_eq!(own.entries, entries(expected), "of this member");
    }
}

#[test]
fn change_that_some_members_do_not_support_is_pulled() {
    let mut fixture = ReplicationFixture::new();
    fixture.with_a();
    let me = id("me", 1);
    let change = |fixture: &mut ReplicationFixture, change: LocalRecordChange| {
        fixture.advance(1_000);
        let actions = fixture.local(vec![change]);
        ClusterMessage::decode(&actions.gossip[0]).unwrap()
    };
    let put = |change: LocalRecordChange| {
        let [(key, source)] = entries(&[change]).try_into().unwrap();
        vec![RecordSetChange::Put(key, source)]
    };
    assert_eq!(
        change(&mut fixture, standby(1)),
        delta(&me, 1, put(standby(1)))
    );
    let old = id("old", 1);
    fixture.joined_with(&old, 4, ProtocolFeatures::NONE);
    assert_eq!(change(&mut fixture, standby(2)), delta(&me, 3, vec![]));
    assert_eq!(change(&mut fixture, local(2)), delta(&me, 3, put(local(2))));
    fixture.act(|replication, now| replication.member_left(old, now));
    assert_eq!(
        change(&mut fixture, standby(3)),
        delta(&me, 4, put(standby(3)))
    );
}

#[test]
fn derived_names_go_only_to_members_that_support_them() {
    let mut fixture = ReplicationFixture::new();
    let a = fixture.with_a();
    let old = id("old", 1);
    let standby_only = id("mid", 1);
    fixture.joined_with(&old, 4, ProtocolFeatures::NONE);
    let some = ProtocolFeatures {
        standby: true,
        ..ProtocolFeatures::NONE
    };
    fixture.joined_with(&standby_only, 5, some);
    let derived = local(DERIVED_KEY_BIT | 1);
    fixture.local(vec![local(1), standby(2), derived.clone()]);
    let all = [local(1), standby(2), derived];
    for (requester, expected) in [
        (&a, &all[..]),
        (&standby_only, &all[..2]),
        (&old, &all[..1]),
    ] {
        let answer = fixture.receive(&pull(requester, &id("me", 1)));
        let [(_, ClusterMessage::Snapshot(own))] = &sent(&answer)[..] else {
            panic!("{answer:?}");
        };
        assert_eq!(own.entries, entries(expected), "{requester}");
    }
}

#[test]
fn member_with_an_incomplete_copy_is_not_pulled_from() {
    let mut fixture = ReplicationFixture::new();
    let a = fixture.with_a();
    let old = id("old", 1);
    let older = id("older", 1);
    for (member, address) in [(&old, 3), (&older, 4)] {
        fixture.joined_with(member, address, ProtocolFeatures::NONE);
        fixture.receive(&snapshot(member, 1, 0, &[]));
    }
    let mut pulled_from = |owner: &MemberId| {
        fixture.receive(&digest(&old, owner, 5, 1));
        pulls(&fixture.advance(2_000))
            .into_iter()
            .map(|(to, _)| to)
            .collect::<BTreeSet<_>>()
    };
    assert_eq!(pulled_from(&a), ["a".to_owned()].into());
    // All copies of this set are complete.
    let of_older = pulled_from(&older);
    assert!(of_older.contains("old") && of_older.contains("older"));
}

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

/// Returns a local source with one record on standby.
fn standby(key: u64) -> LocalRecordChange {
    let mut change = local(key);
    change.rows = change.rows.into_iter().map(RecordRow::standby).collect();
    change
}

/// Returns a local source with one normal record and one on standby.
fn mixed(key: u64) -> LocalRecordChange {
    let mut change = local(key);
    change.rows.push(row("other.lan", 9).standby());
    change
}

fn entries(changes: &[LocalRecordChange]) -> Vec<(u64, SourceRecords)> {
    changes
        .iter()
        .map(|change| {
            let source = SourceRecords {
                origin: change.origin.clone(),
                rows: change.rows.clone(),
            };
            (change.key, source)
        })
        .collect()
}

/// Returns a complete snapshot with these sources.
fn set(owner: &MemberId, version: u64, changes: &[LocalRecordChange]) -> ClusterMessage {
    ClusterMessage::Snapshot(RecordSetSnapshot {
        owner: owner.clone(),
        stamp: RecordSetVersion { epoch: 1, version },
        complete: true,
        entries: entries(changes),
    })
}

/// Returns a pull request from a member that has no copy of the set.
fn pull(from: &MemberId, owner: &MemberId) -> ClusterMessage {
    ClusterMessage::Pull(RecordSetRequest {
        from: from.clone(),
        owner: owner.clone(),
        have: RecordSetVersion::default(),
    })
}
