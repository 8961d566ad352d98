use super::*;

#[test]
fn set_of_a_joining_member_is_pulled() {
    let mut fixture = ReplicationFixture::new();
    let a = id("a", 1);
    fixture.joined(&a, 2);
    assert!(!fixture.replication.is_settled());
    assert_eq!(pulls(&fixture.advance(50)), [("a".into(), "a".into())]);
    assert_eq!(pulls(&fixture.advance(600)), []);
    assert_eq!(
        pulls(&fixture.advance(200)).len(),
        1,
        "again, without an answer"
    );
    let actions = fixture.receive(&snapshot(&a, 1, 0, &[]));
    assert!(
        actions
            .notices
            .iter()
            .any(|notice| matches!(notice, ReplicationNotice::Converged { .. }))
    );
    assert!(fixture.replication.is_settled());
    assert_eq!(pulls(&fixture.advance(10_000)), []);
}

#[test]
fn deltas_are_applied_in_order_and_relayed_once() {
    let mut fixture = ReplicationFixture::new();
    let a = fixture.with_a();
    let second = delta(&a, 2, vec![put(8), RecordSetChange::Remove(7)]);
    assert_eq!(fixture.receive(&second).gossip, [second.encode()]);
    assert_eq!(fixture.served(), ["a/8"]);
    let again = fixture.receive(&second);
    assert!(again.gossip.is_empty() && again.changes.is_empty());
    // This delta overlaps with changes that are already applied.
    fixture.receive(&delta(
        &a,
        2,
        vec![put(8), RecordSetChange::Remove(7), put(9)],
    ));
    assert_eq!(fixture.served(), ["a/8", "a/9"]);
    assert!(fixture.advance(300).sends.iter().all(|send| !send.reliable));
}

#[test]
fn gap_is_filled_by_a_late_delta() {
    let mut fixture = ReplicationFixture::new();
    let a = fixture.with_a();
    let third = delta(&a, 3, vec![put(9)]);
    let actions = fixture.receive(&third);
    assert!(actions.notices.contains(&ReplicationNotice::Gap) && actions.gossip.len() == 1);
    assert!(fixture.receive(&third).gossip.is_empty());
    assert_eq!(
        (fixture.served(), fixture.replication.is_settled()),
        (vec!["a/7".to_owned()], false)
    );
    fixture.advance(100);
    fixture.receive(&delta(&a, 2, vec![put(8)]));
    assert_eq!(fixture.served(), ["a/7", "a/8", "a/9"]);
    assert!(fixture.replication.is_settled());
    assert_eq!(pulls(&fixture.advance(5_000)), []);
}

#[test]
fn lasting_gap_is_filled_by_a_pull_and_buffered_deltas() {
    let mut fixture = ReplicationFixture::new();
    let a = fixture.with_a();
    fixture.receive(&delta(&a, 4, vec![put(10)]));
    assert_eq!(pulls(&fixture.advance(149)), []);
    assert_eq!(pulls(&fixture.advance(60)).len(), 1);
    fixture.receive(&snapshot(&a, 1, 3, &[7, 8, 9]));
    assert_eq!(
        fixture.served(),
        ["a/10", "a/7", "a/8", "a/9"]
            .map(String::from)
            .to_vec()
            .sorted()
    );
    assert!(fixture.replication.is_settled());
}

#[test]
fn buffered_deltas_are_limited() {
    let mut fixture = ReplicationFixture::new();
    let a = fixture.with_a();
    for first in 3..300 {
        fixture.receive(&delta(&a, first, vec![put(first)]));
    }
    fixture.receive(&delta(&a, 2, vec![put(2)]));
    // The existing source is among those that the deltas put.
    assert_eq!(fixture.served().len(), 1 + 64);
    assert_eq!(pulls(&fixture.advance(300)).len(), 1, "for the rest");
}

#[test]
fn announcement_is_relayed_once_and_triggers_an_immediate_pull() {
    let mut fixture = ReplicationFixture::new();
    let a = fixture.with_a();
    let announcement = delta(&a, 500, vec![]);
    assert_eq!(fixture.receive(&announcement).gossip.len(), 1);
    assert_eq!(fixture.receive(&announcement).gossip.len(), 0);
    assert_eq!(pulls(&fixture.advance(50)).len(), 1);
    fixture.receive(&snapshot(&a, 1, 499, &[1]));
    assert!(fixture.replication.is_settled());
    assert_eq!(fixture.receive(&announcement).gossip.len(), 0);
}

#[test]
fn newer_digest_triggers_pulls_from_the_owner_and_the_reporter_in_turn() {
    let mut fixture = ReplicationFixture::new();
    let a = fixture.with_a();
    let b = id("b", 1);
    fixture.joined(&b, 3);
    fixture.receive(&snapshot(&b, 1, 0, &[]));
    fixture.receive(&digest(&b, &a, 5, 1));
    assert_eq!(pulls(&fixture.advance(149)), []);
    let requested = pulls(&fixture.advance(10_000));
    let recipients: Vec<&str> = requested.iter().map(|(to, _)| &**to).collect();
    assert_eq!(
        recipients,
        ["a", "b", "a", "b", "a", "b", "a", "b"],
        "and then waits for a digest"
    );
    assert!(requested.iter().all(|(_, owner)| owner == "a"));
}

#[test]
fn outdated_digest_is_answered_once() {
    let mut fixture = ReplicationFixture::new();
    let a = fixture.with_a();
    fixture.local(vec![local(1)]);
    let me = id("me", 1);
    let actions = fixture.receive(&digest(&a, &me, 0, 0));
    let answer = &sent(&actions)[..];
    let [(to, ClusterMessage::Digest(digest))] = answer else {
        panic!("{answer:?}");
    };
    assert!(to == "a" && digest.reply && digest.entries[0].stamp.version == 1);
    let reply = ClusterMessage::Digest(Digest {
        reply: true,
        ..digest.clone()
    });
    assert!(fixture.receive(&reply).sends.is_empty());
}

#[test]
fn pull_is_answered_by_any_member_with_a_newer_copy() {
    let mut fixture = ReplicationFixture::new();
    let a = fixture.with_a();
    fixture.local(vec![local(1)]);
    let pull = |from: &MemberId, owner: &MemberId, version: u64| {
        ClusterMessage::Pull(RecordSetRequest {
            from: from.clone(),
            owner: owner.clone(),
            have: RecordSetVersion { epoch: 1, version },
            needs_items: false,
        })
    };
    let b = id("b", 1);
    let me = id("me", 1);
    fixture.joined(&b, 3);
    let actions = fixture.receive(&pull(&b, &a, 0));
    assert_eq!(sent(&actions), [("b".into(), snapshot(&a, 1, 1, &[7]))]);
    assert!(actions.sends[0].reliable);
    assert_eq!(sent(&fixture.receive(&pull(&b, &me, 0))).len(), 1);
    assert_eq!(sent(&fixture.receive(&pull(&b, &a, 1))), []);
    assert_eq!(sent(&fixture.receive(&pull(&b, &me, 1))), []);
    // The set of an offline member is not sent.
    fixture.act(|replication, now| replication.member_left(a.clone(), now));
    assert_eq!(sent(&fixture.receive(&pull(&b, &a, 0))), []);
    // A pull from an unknown member is answered once it joins.
    let c = id("c", 1);
    assert_eq!(sent(&fixture.receive(&pull(&c, &me, 0))), []);
    assert_eq!(sent(&fixture.joined(&c, 4)).len(), 1);
}

#[test]
fn messages_about_offline_members_are_ignored() {
    let mut fixture = ReplicationFixture::new();
    let a = fixture.with_a();
    let b = id("b", 1);
    for message in [
        snapshot(&b, 1, 1, &[1]),
        delta(&b, 1, vec![put(1)]),
        delta(&b, 9, vec![]),
        digest(&a, &b, 4, 4),
    ] {
        let actions = fixture.receive(&message);
        assert!(
            actions.changes.is_empty() && actions.gossip.is_empty(),
            "{message:?}"
        );
    }
    fixture.act(|replication, now| replication.member_left(a.clone(), now));
    fixture.receive(&snapshot(&a, 1, 9, &[1, 2]));
    fixture.receive(&delta(&a, 2, vec![put(8)]));
    fixture.joined(&a, 2);
    assert_eq!(fixture.served(), ["a/7"]);
}

#[test]
fn a_later_version_of_ours_that_we_never_wrote_begins_a_new_epoch() {
    let mut fixture = ReplicationFixture::new();
    let a = fixture.with_a();
    let me = id("me", 1);
    fixture.local(vec![local(1)]);
    fixture.advance(100);
    let actions = fixture.receive(&digest(&a, &me, 7, 100));
    assert!(actions.notices.contains(&ReplicationNotice::EpochAdvanced));
    assert_eq!(fixture.replication.version(), (2, 1));
    let Ok(ClusterMessage::Delta(announcement)) = ClusterMessage::decode(&actions.gossip[0]) else {
        panic!("{actions:?}");
    };
    assert_eq!(
        (
            announcement.epoch,
            announcement.first,
            announcement.ops.len()
        ),
        (2, 2, 0)
    );
    // The heartbeat continues from the value that the peer has seen.
    let digests = sent(&fixture.advance(1_100));
    let beat = digests.iter().find_map(|(_, message)| match message {
        ClusterMessage::Digest(digest) => Some(digest.entries[0].beat),
        _ => None,
    });
    assert_eq!(beat, Some(102));
}

#[test]
fn a_higher_epoch_replaces_whatever_there_was() {
    let mut fixture = ReplicationFixture::new();
    let a = fixture.with_a();
    fixture.receive(&snapshot(&a, 1, 50, &[1, 2, 3]));
    let next = ClusterMessage::Delta(RecordSetDelta {
        owner: a.clone(),
        epoch: 2,
        first: 5,
        ops: vec![put(9)],
    });
    fixture.receive(&next);
    assert_eq!(fixture.served().len(), 3);
    fixture.receive(&snapshot(&a, 2, 4, &[1]));
    assert_eq!(fixture.served(), ["a/1", "a/9"]);
    fixture.receive(&snapshot(&a, 1, 60, &[1, 2, 3]));
    fixture.receive(&delta(&a, 6, vec![put(4)]));
    assert_eq!(fixture.served(), ["a/1", "a/9"]);
}

/// Sorts `member/key` strings by their numeric key.
trait SortedByKey {
    fn sorted(self) -> Self;
}

impl SortedByKey for Vec<String> {
    fn sorted(mut self) -> Self {
        self.sort_by_key(|text| {
            text.rsplit('/')
                .next()
                .and_then(|key| key.parse::<u64>().ok())
        });
        self
    }
}

#[test]
fn oversized_delta_is_not_buffered() {
    let mut fixture = ReplicationFixture::new();
    let a = fixture.with_a();
    let longest = (0..20).map(put).collect();
    let actions = fixture.receive(&delta(&a, 5, longest));
    assert_eq!(actions.notices, [ReplicationNotice::Gap]);
    let longer = (0..60).map(put).collect();
    let actions = fixture.receive(&delta(&a, 100, longer));
    assert!(matches!(
        actions.notices[..],
        [ReplicationNotice::BadMessage(_)]
    ));
}

#[test]
fn pull_responses_are_rate_limited_per_member() {
    let mut fixture = ReplicationFixture::new();
    let a = fixture.with_a();
    let sources = (0..200).map(|key| LocalRecordChange {
        rows: (0..100)
            .map(|n| row(&format!("n{n}.s{key}.lan"), 1))
            .collect(),
        ..local(key)
    });
    fixture.local(sources.collect());
    let pull = ClusterMessage::Pull(RecordSetRequest {
        from: a,
        owner: id("me", 1),
        have: RecordSetVersion {
            epoch: 0,
            version: 0,
        },
        needs_items: false,
    });
    let request = |fixture: &mut ReplicationFixture, times: usize| {
        let mut octets = 0;
        let mut refused = 0;
        for _ in 0..times {
            let actions = fixture.receive(&pull);
            octets += actions
                .sends
                .iter()
                .map(|send| send.octets.len())
                .sum::<usize>();
            refused += actions
                .notices
                .iter()
                .filter(|notice| **notice == ReplicationNotice::PullRefused)
                .count();
        }
        (octets, refused)
    };
    let (octets, refused) = request(&mut fixture, 10_000);
    assert!(octets > 8 << 20 && octets <= 17 << 20, "{octets}");
    assert!(refused > 9_000, "{refused}");
    assert_eq!(request(&mut fixture, 100).0, 0);
    // A legitimate requester is answered again soon.
    fixture.advance(2_000);
    let (octets, _) = request(&mut fixture, 1);
    assert!(octets > 0);
    let (octets, _) = request(&mut fixture, 1_000);
    assert!(octets <= 2 << 20, "{octets}");
    // The budget of another member is not affected.
    let b = id("b", 1);
    fixture.joined(&b, 3);
    let pull = ClusterMessage::Pull(RecordSetRequest {
        from: b,
        owner: id("me", 1),
        have: RecordSetVersion {
            epoch: 0,
            version: 0,
        },
        needs_items: false,
    });
    assert_eq!(fixture.receive(&pull).sends.len(), 1);
}

#[test]
fn a_member_whose_changes_do_not_arrive_is_out_of_sync_and_then_not_served() {
    let mut fixture = ReplicationFixture::new();
    let a = fixture.with_a();
    let is_in_sync = |it: &ReplicationFixture| it.replication.member_statuses(it.now)[1].in_sync;
    for second in 1..=62 {
        fixture.receive(&digest(&a, &a, 5, second));
        fixture.advance(1_000);
        assert_eq!(is_in_sync(&fixture), second <= 15, "{second}");
        assert_eq!(fixture.served().is_empty(), second > 60, "{second}");
    }
    fixture.receive(&snapshot(&a, 1, 5, &[9]));
    assert!(is_in_sync(&fixture));
    assert_eq!(fixture.served(), ["a/9"]);
}

#[test]
fn a_version_that_the_owner_denies_does_not_put_it_out_of_sync() {
    let mut fixture = ReplicationFixture::new();
    let a = fixture.with_a();
    fixture.receive(&digest(&id("b", 1), &a, 5, 1));
    for second in 2..20 {
        fixture.receive(&digest(&a, &a, 1, second));
        fixture.advance(1_000);
    }
    assert!(fixture.replication.member_statuses(fixture.now)[1].in_sync);
}
