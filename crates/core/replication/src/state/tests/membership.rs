use super::*;

#[test]
fn silent_failed_member_is_withdrawn_immediately_and_served_again_on_return() {
    let mut fixture = ReplicationFixture::without_dead_hold();
    let a = fixture.with_a();
    fixture.advance(3_000);
    assert_eq!(fixture.served(), ["a/7"]);
    let actions = fixture.act(|replication, now| replication.member_left(a.clone(), now));
    assert_eq!(withdrawals(&actions), [RecordWithdrawalReason::Failed]);
    assert!(fixture.served().is_empty());
    fixture.advance(50_000);
    let actions = fixture.joined(&a, 2);
    assert_eq!(fixture.served(), ["a/7"]);
    assert_eq!(
        pulls(&actions),
        [("a".into(), "a".into())],
        "there may be something newer"
    );
}

#[test]
fn recently_seen_member_has_time_to_refute_its_death() {
    let mut fixture = ReplicationFixture::new();
    let a = fixture.with_a();
    fixture.advance(10_000);
    fixture.receive(&digest(&a, &a, 1, 1));
    fixture.advance(1_000);
    let mut actions = vec![fixture.act(|replication, now| replication.member_left(a.clone(), now))];
    actions.push(fixture.advance(1_499));
    actions.push(fixture.joined(&a, 2));
    actions.push(fixture.advance(10_000));
    assert!(actions.iter().all(|actions| actions.changes.is_empty()));
    assert_eq!(fixture.served(), ["a/7"]);
}

#[test]
fn the_time_to_refute_ends_three_seconds_after_the_heartbeat_at_the_latest() {
    for (silence, wait) in [(0, 1_500), (1_000, 1_500), (2_600, 400)] {
        let mut fixture = ReplicationFixture::without_dead_hold();
        let a = fixture.with_a();
        fixture.advance(silence);
        fixture.act(|replication, now| replication.member_left(a.clone(), now));
        fixture.advance(wait - 1);
        assert_eq!(fixture.served(), ["a/7"], "silent for {silence} ms");
        assert_eq!(
            withdrawals(&fixture.advance(1)),
            [RecordWithdrawalReason::Failed]
        );
    }
}

#[test]
fn the_set_of_a_member_that_failed_is_forgotten_after_a_minute() {
    let mut fixture = ReplicationFixture::new();
    let a = fixture.with_a();
    fixture.act(|replication, now| replication.member_left(a.clone(), now));
    fixture.advance(62_000);
    fixture.joined(&a, 2);
    assert!(fixture.served().is_empty() && !fixture.replication.is_settled());
}

#[test]
fn failed_member_records_are_kept_for_dead_hold() {
    let dead_hold = Some(Duration::from_secs(3));
    let mut fixture = ReplicationFixture::with(ReplicationRules {
        dead_hold,
        ..ReplicationRules::default()
    });
    fixture.hosts = HostResponse::Refused;
    let a = fixture.with_a();
    fixture.act(|replication, now| replication.member_left(a.clone(), now));
    fixture.advance(2_999);
    assert_eq!(fixture.served(), ["a/7"]);
    let actions = fixture.advance(1);
    assert_eq!(withdrawals(&actions), [RecordWithdrawalReason::Failed]);
    // A return within the hold time causes no table change.
    fixture.joined(&a, 2);
    fixture.act(|replication, now| replication.member_left(a.clone(), now));
    fixture.advance(1_000);
    assert!(fixture.joined(&a, 2).changes.is_empty());
    assert!(fixture.advance(10_000).changes.is_empty());
    assert_eq!(fixture.served(), ["a/7"]);
}

#[test]
fn departed_member_is_served_for_its_hold_and_never_again() {
    let mut fixture = ReplicationFixture::new();
    fixture.hosts = HostResponse::Refused;
    let a = fixture.with_a();
    let actions = fixture.receive(&bye(&a, 500));
    assert!(
        actions
            .notices
            .iter()
            .any(|notice| matches!(notice, ReplicationNotice::Left { member, .. } if *member == a))
    );
    assert_eq!(actions.gossip.len(), 1);
    assert_eq!(
        fixture.receive(&bye(&a, 500)).gossip.len(),
        0,
        "passed on once"
    );
    fixture.receive(&delta(&a, 2, vec![put(8)]));
    fixture.advance(499);
    assert_eq!(fixture.served(), ["a/7"]);
    assert_eq!(
        withdrawals(&fixture.advance(1)),
        [RecordWithdrawalReason::Left]
    );
    // This holds even if others still consider it online.
    fixture.act(|replication, now| replication.reconcile_roster(&[(a.clone(), at(2))], now));
    fixture.joined(&a, 2);
    fixture.receive(&snapshot(&a, 1, 9, &[7]));
    fixture.advance(5_000);
    assert!(fixture.served().is_empty());
    assert_eq!(fixture.replication.member_statuses(fixture.now).len(), 1);
}

#[test]
fn bye_applies_before_a_join_and_after_a_failure() {
    let mut fixture = ReplicationFixture::without_dead_hold();
    let a = fixture.with_a();
    let b = id("b", 1);
    fixture.receive(&bye(&b, 60_000));
    fixture.joined(&b, 3);
    fixture.receive(&snapshot(&b, 1, 1, &[1]));
    fixture.advance(3_000);
    assert_eq!(fixture.served(), ["a/7"]);
    fixture.act(|replication, now| replication.member_left(a.clone(), now));
    assert!(
        fixture.receive(&bye(&a, 60_000)).changes.is_empty(),
        "not served again"
    );
    fixture.joined(&a, 2);
    assert!(fixture.served().is_empty());
}

#[test]
fn late_bye_does_not_extend_the_time_to_refute() {
    let mut fixture = ReplicationFixture::without_dead_hold();
    let a = fixture.with_a();
    fixture.act(|replication, now| replication.member_left(a.clone(), now));
    fixture.receive(&bye(&a, 60_000));
    assert_eq!(
        withdrawals(&fixture.advance(1_500)),
        [RecordWithdrawalReason::Left]
    );
}

#[test]
fn a_hold_is_no_longer_than_a_minute() {
    let mut fixture = ReplicationFixture::new();
    let a = fixture.with_a();
    fixture.receive(&bye(&a, u64::MAX));
    fixture.advance(59_999);
    assert_eq!(fixture.served(), ["a/7"]);
    fixture.advance(1);
    assert!(fixture.served().is_empty());
}

#[test]
fn roster_corrects_for_lost_events() {
    let mut fixture = ReplicationFixture::without_dead_hold();
    let a = fixture.with_a();
    let b = id("b", 1);
    for _ in 0..5 {
        fixture.act(|replication, now| replication.reconcile_roster(&[(b.clone(), at(3))], now));
        assert_eq!(fixture.served(), ["a/7"]);
        fixture.advance(1_000);
    }
    let actions =
        fixture.act(|replication, now| replication.reconcile_roster(&[(b.clone(), at(3))], now));
    assert!(actions.notices.contains(&ReplicationNotice::Failed(a)));
    assert!(fixture.served().is_empty());
    let states: Vec<_> = fixture
        .replication
        .member_statuses(fixture.now)
        .into_iter()
        .map(|view| view.state.as_str())
        .collect();
    assert_eq!(states, ["self", "failed", "alive"]);
}

#[test]
fn member_with_a_stalled_heartbeat_is_not_served_until_it_advances() {
    let mut fixture = ReplicationFixture::new();
    let a = fixture.with_a();
    let b = id("b", 1);
    fixture.joined(&b, 3);
    fixture.receive(&digest(&b, &a, 1, 10));
    fixture.advance(20_000);
    fixture.receive(&digest(&b, &a, 1, 10));
    fixture.advance(9_000);
    assert_eq!(fixture.served(), ["a/7"]);
    let actions = fixture.advance(3_000);
    assert!(withdrawals(&actions).contains(&RecordWithdrawalReason::Silent));
    assert!(fixture.served().is_empty());
    fixture.receive(&digest(&b, &a, 1, 10));
    assert!(fixture.served().is_empty(), "an old beat");
    fixture.receive(&digest(&b, &a, 1, 11));
    assert_eq!(fixture.served(), ["a/7"]);
}

#[test]
fn a_member_that_is_heard_only_through_a_hub_fails_when_its_heartbeats_end() {
    let mut fixture = ReplicationFixture::without_dead_hold();
    let spoke = fixture.with_a();
    let hub = id("hub", 1);
    let online = [(hub.clone(), at(3))];
    fixture.joined(&hub, 3);
    let declared_dead = 25;
    let last_heartbeat = 60;
    for second in 1..70 {
        fixture.receive(&digest(&hub, &hub, 0, second));
        fixture.receive(&digest(&hub, &spoke, 1, second.min(last_heartbeat)));
        if second == declared_dead {
            fixture.act(|replication, now| replication.member_left(spoke.clone(), now));
        } else if second > declared_dead {
            fixture.act(|replication, now| replication.reconcile_roster(&online, now));
        }
        assert_eq!(
            fixture.served().is_empty(),
            second >= last_heartbeat + 5,
            "{second}"
        );
        fixture.advance(1_000);
    }
}

#[test]
fn suspended_process_does_not_consider_others_silent() {
    let mut fixture = ReplicationFixture::new();
    fixture.with_a();
    fixture.advance(3_000);
    fixture.now += Duration::from_secs(600);
    fixture.advance(3_000);
    assert_eq!(fixture.served(), ["a/7"]);
}

#[test]
fn previous_instance_is_replaced_once_the_new_one_is_complete_and_announces_it() {
    let mut fixture = ReplicationFixture::new();
    let a = fixture.with_a();
    let b = id("a", 2);
    fixture.joined(&b, 2);
    let restarted = |owner: &MemberId, former: &MemberId| {
        ClusterMessage::Restarted(RestartNotice {
            owner: owner.clone(),
            former: former.clone(),
        })
    };
    let incomplete = ClusterMessage::Snapshot(RecordSetSnapshot {
        owner: b.clone(),
        stamp: RecordSetVersion {
            epoch: 1,
            version: 1,
        },
        complete: false,
        entries: vec![(7, source(7))],
    });
    fixture.receive(&incomplete);
    let actions = fixture.receive(&restarted(&b, &a));
    assert_eq!(
        (actions.gossip.len(), fixture.served().len()),
        (1, 2),
        "both, until it is complete"
    );
    let actions = fixture.receive(&delta(&b, 2, vec![RecordSetChange::Complete]));
    assert_eq!(withdrawals(&actions), [RecordWithdrawalReason::Replaced]);
    fixture.joined(&a, 2);
    fixture.receive(&snapshot(&a, 1, 9, &[7]));
    assert_eq!(fixture.table.keys().collect::<Vec<_>>(), [&(b.clone(), 7)]);
    // A member with another name or address cannot replace it.
    let c = id("c", 1);
    let d = id("a", 3);
    for (other, address) in [(&c, 2), (&d, 4)] {
        fixture.joined(other, address);
        fixture.receive(&snapshot(other, 1, 1, &[1]));
        fixture.receive(&restarted(other, &b));
    }
    assert_eq!(fixture.table.len(), 3);
}

#[test]
fn member_announces_its_restart_once_it_is_complete() {
    let mut fixture = ReplicationFixture::new();
    let former = id("me", 9);
    fixture.joined(&former, 1);
    fixture.receive(&snapshot(&former, 1, 1, &[7]));
    assert_eq!(fixture.served(), ["me/7"]);
    let actions = fixture.act(ReplicationState::mark_complete);
    assert_eq!(withdrawals(&actions), [RecordWithdrawalReason::Replaced]);
    let announcement = ClusterMessage::Restarted(RestartNotice {
        owner: id("me", 1),
        former,
    });
    let last = ClusterMessage::decode(actions.gossip.last().unwrap());
    assert_eq!(last, Ok(announcement));
    let again = fixture.advance(30_000).gossip;
    assert!((10..20).contains(&again.len()), "for some time");
}

#[test]
fn name_collision_is_reported_once_it_persists() {
    let mut fixture = ReplicationFixture::new();
    fixture.joined(&id("me", 2), 5);
    fixture.joined(&id("a", 1), 6);
    fixture.joined(&id("a-b", 1), 7);
    fixture.joined(&id("a", 2), 8);
    let clash = |notice: &ReplicationNotice| matches!(notice, ReplicationNotice::NameClash(..));
    assert!(!fixture.advance(9_000).notices.iter().any(clash));
    let notices = fixture.advance(20_000).notices;
    let clashes: Vec<_> = notices.into_iter().filter(clash).collect();
    let a = "a";
    let me = "me";
    let pair = |name: &str| ReplicationNotice::NameClash(id(name, 1), id(name, 2));
    assert_eq!(clashes, [pair(a), pair(me)]);
}

#[test]
fn number_of_tracked_members_is_limited() {
    let mut fixture = ReplicationFixture::without_dead_hold();
    for number in 0..MAX_MEMBERS {
        fixture.joined(&id(&format!("n{number}"), 1), 2);
    }
    let actions = fixture.joined(&id("one-more", 1), 2);
    assert!(matches!(
        &actions.notices[..],
        [ReplicationNotice::BadMessage(_)]
    ));
    fixture.advance(3_000);
    fixture.act(|replication, now| replication.member_left(id("n3", 1), now));
    let actions = fixture.joined(&id("one-more", 1), 2);
    assert!(matches!(
        &actions.notices[..],
        [ReplicationNotice::Joined(..)]
    ));
}

#[test]
fn mentioned_members_are_awaited_before_settling() {
    let mut fixture = ReplicationFixture::new();
    let a = fixture.with_a();
    let b = id("b", 1);
    assert!(fixture.replication.is_settled());
    fixture.receive(&digest(&a, &b, 3, 1));
    assert!(!fixture.replication.is_settled(), "b may be on its way");
    fixture.joined(&b, 3);
    assert!(
        !fixture.replication.is_settled(),
        "its records are not there"
    );
    fixture.receive(&snapshot(&b, 1, 3, &[7]));
    assert!(fixture.replication.is_settled());
    // A previous instance of this member is not awaited.
    fixture.receive(&digest(&a, &id("me", 7), 3, 1));
    assert!(fixture.replication.is_settled());
    // The wait for a member that never joins times out.
    fixture.receive(&digest(&a, &id("c", 1), 3, 1));
    assert!(!fixture.replication.is_settled());
    fixture.advance(4_000);
    assert!(fixture.replication.is_settled());
}

#[test]
fn restart_at_the_same_address_is_not_a_name_collision() {
    let mut fixture = ReplicationFixture::new();
    fixture.with_a();
    // The member is killed and restarted before the failure is detected.
    fixture.joined(&id("a", 2), 2);
    let actions = fixture.advance(20_000);
    let clashes = |actions: &ReplicationActions| {
        actions
            .notices
            .iter()
            .filter(|notice| matches!(notice, ReplicationNotice::NameClash(..)))
            .count()
    };
    assert_eq!(clashes(&actions), 0);
    fixture.joined(&id("a", 3), 3);
    assert_eq!(clashes(&fixture.advance(20_000)), 1);
}

#[test]
fn own_previous_instance_is_not_awaited() {
    let mut fixture = ReplicationFixture::new();
    let me = fixture.replication.me.clone();
    fixture.joined(&me, 1);
    // The previous instance was just killed, and its failure is not detected yet.
    fixture.joined(&id(me.name(), 77), 1);
    assert!(pulls(&fixture.advance(5_000)).is_empty());
    assert!(fixture.replication.is_settled());
    fixture.joined(&id(me.name(), 78), 2);
    assert!(!fixture.replication.is_settled(), "that is another host");
}

#[test]
fn a_member_that_joins_just_after_a_clean_stop_does_not_take_it_for_a_failure() {
    let mut witness = ReplicationFixture::new();
    let a = witness.with_a();
    witness.receive(&bye(&a, DEFAULT_HOLD_MS));
    witness.advance(1_000);
    let messages = sent(&witness.joined(&id("late", 1), 3));

    // The membership layer of the witness has missed the departure, and passes that view on.
    let mut late = ReplicationFixture::new();
    late.joined(&a, 2);
    for (_, message) in messages.iter().filter(|(to, _)| to == "late") {
        late.receive(message);
    }
    let actions = late.act(|replication, now| replication.member_left(a.clone(), now));
    assert_eq!(actions.notices, []);

    witness.advance(60_000);
    let messages = sent(&witness.joined(&id("later", 1), 4));
    let is_bye = |(_, message): &(_, ClusterMessage)| matches!(message, ClusterMessage::Bye(_));
    assert!(!messages.iter().any(is_bye));
}
