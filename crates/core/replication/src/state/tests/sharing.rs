use super::*;

#[test]
fn first_change_is_sent_immediately_and_later_ones_are_coalesced() {
    let mut fixture = ReplicationFixture::new();
    fixture.with_a();
    fixture.advance(1_000);
    let actions = fixture.local(vec![local(1)]);
    let expected = delta(&id("me", 1), 1, vec![put(1)]);
    assert_eq!(sent(&actions), [("a".into(), expected.clone())]);
    assert_eq!(actions.gossip, [expected.encode()]);
    for key in 2..5 {
        assert!(fixture.local(vec![local(key)]).gossip.is_empty());
    }
    assert_eq!(fixture.advance(19).gossip.len(), 0);
    let together = delta(&id("me", 1), 2, vec![put(2), put(3), put(4)]);
    assert_eq!(fixture.advance(1).gossip, [together.encode()]);
}

#[test]
fn no_op_changes_are_not_announced() {
    let mut fixture = ReplicationFixture::new();
    fixture.local(vec![local(1)]);
    assert!(
        fixture
            .act(ReplicationState::mark_complete)
            .gossip
            .is_empty(),
        "within 20 ms"
    );
    fixture.advance(100);
    assert_eq!(fixture.replication.version(), (1, 2));
    fixture.local(vec![local(1), gone(2)]);
    fixture.act(ReplicationState::mark_complete);
    assert_eq!(fixture.replication.version(), (1, 2));
    assert!(fixture.advance(100).gossip.is_empty());
    fixture.local(vec![gone(1)]);
    assert_eq!(fixture.replication.version(), (1, 3));
}

#[test]
fn too_many_changes_and_one_that_is_too_large_are_announced_only() {
    let mut fixture = ReplicationFixture::new();
    fixture.with_a();
    let actions = fixture.local((0..301).map(local).collect());
    assert_eq!(actions.gossip, [delta(&id("me", 1), 302, vec![]).encode()]);
    fixture.advance(100);
    let mut large = local(1);
    large.rows = (0..60)
        .map(|last| row("a-name-of-some-length.example.org", last + 1))
        .collect();
    let actions = fixture.local(vec![large]);
    assert_eq!(actions.gossip, [delta(&id("me", 1), 303, vec![]).encode()]);
    fixture.advance(100);
    let actions = fixture.local((0..299).map(|key| local(key + 1_000)).collect());
    assert!(actions.gossip.len() > 3, "as deltas, in several datagrams");
}

#[test]
fn change_is_sent_directly_to_some_members_and_bye_to_all() {
    let mut fixture = ReplicationFixture::new();
    for number in 0..40 {
        fixture.joined(&id(&format!("n{number}"), 1), 2);
    }
    assert_eq!(fixture.local(vec![local(1)]).sends.len(), 10);
    let actions = fixture.act(ReplicationState::leave);
    assert_eq!((actions.sends.len(), actions.gossip.len()), (50, 1));
    let recipients: BTreeSet<_> = actions.sends.iter().map(|send| &send.to).collect();
    assert_eq!(recipients.len(), 40);
    // Nothing is sent after the `Bye`.
    assert!(fixture.local(vec![local(2)]).gossip.is_empty());
    assert!(fixture.advance(5_000).sends.is_empty());
}

#[test]
fn shared_records_never_exceed_the_snapshot_limit() {
    let rules = ReplicationRules {
        max_records: 1_000_000,
        ..ReplicationRules::default()
    };
    let mut fixture = ReplicationFixture::with(rules);
    let max_rows = crate::wire::MAX_ROWS;
    for (extra, shared) in [(1, 0), (0, max_rows)] {
        let mut large = local(1);
        large.rows = vec![row("a", 1); max_rows + extra];
        fixture.local(vec![large]);
        assert_eq!(
            fixture.replication.member_statuses(fixture.now)[0].records,
            shared
        );
    }
}

#[test]
fn sources_beyond_the_limit_wait_for_room() {
    let rules = ReplicationRules {
        max_records: 2,
        ..ReplicationRules::default()
    };
    let mut fixture = ReplicationFixture::with(rules.clone());
    let records =
        |fixture: &ReplicationFixture| fixture.replication.member_statuses(fixture.now)[0].records;
    let actions = fixture.local(vec![local(1), local(2), local(3), local(4)]);
    assert_eq!(limit_notices(&actions), [(2, 2, 2)]);
    assert_eq!(records(&fixture), 2);
    let actions = fixture.local(vec![gone(1)]);
    assert_eq!(limit_notices(&actions), [(1, 2, 2)]);
    assert_eq!(records(&fixture), 2);
    let actions =
        fixture.act(|replication, now| replication.set_rules(ReplicationRules::default(), now));
    assert_eq!(limit_notices(&actions), [(0, 3, 65_536)]);
    assert_eq!(records(&fixture), 3);
    let actions = fixture.act(|replication, now| replication.set_rules(rules, now));
    assert_eq!(limit_notices(&actions), [(1, 2, 2)]);
    assert_eq!(records(&fixture), 2);
}

#[test]
fn oversized_source_is_reported_and_does_not_block_others() {
    let mut fixture = ReplicationFixture::new();
    let mut large = local(1);
    large.origin = SourceOrigin::titled("the large one");
    large.rows = vec![row("a", 1); 10];
    let actions = fixture.local(vec![large, local(2), local(3)]);
    assert_eq!(limit_notices(&actions), []);
    let rules = |max_records| ReplicationRules {
        max_records,
        ..ReplicationRules::default()
    };
    let actions = fixture.act(|replication, now| replication.set_rules(rules(5), now));
    assert_eq!(limit_notices(&actions), [(10, 2, 5)]);
    let named = actions.notices.iter().any(|notice| match notice {
        ReplicationNotice::TooMany { source, .. } => source.as_deref() == Some("the large one"),
        _ => false,
    });
    assert!(named, "{:?}", actions.notices);
    fixture.advance(100);
    // Sources that still fit are not withdrawn, even briefly.
    let actions = fixture.act(|replication, now| replication.set_rules(rules(4), now));
    assert_eq!(limit_notices(&actions), [(10, 2, 4)]);
    assert!(actions.gossip.is_empty());
    // A smaller source is shared, without a new notice.
    assert_eq!(limit_notices(&fixture.local(vec![local(4)])), []);
    assert_eq!(
        fixture.replication.member_statuses(fixture.now)[0].records,
        3
    );
}

/// Returns the unshared count, shared count and limit of each `TooMany` notice.
fn limit_notices(actions: &ReplicationActions) -> Vec<(usize, usize, usize)> {
    let limit_notices = |notice: &ReplicationNotice| match notice {
        ReplicationNotice::TooMany {
            unshared,
            shared,
            limit,
            ..
        } => Some((*unshared, *shared, *limit)),
        _ => None,
    };
    actions.notices.iter().filter_map(limit_notices).collect()
}

#[test]
fn oversized_sets_are_rejected_and_existing_records_stay() {
    let mut fixture = ReplicationFixture::with(ReplicationRules {
        max_records: 2,
        ..ReplicationRules::default()
    });
    let a = fixture.with_a();
    let refused = |actions: &ReplicationActions| {
        actions
            .notices
            .iter()
            .any(|notice| matches!(notice, ReplicationNotice::Refused { .. }))
    };
    assert!(refused(&fixture.receive(&snapshot(&a, 1, 2, &[1, 2, 3]))));
    assert_eq!(fixture.served(), ["a/7"]);
    assert!(refused(&fixture.receive(&delta(
        &a,
        2,
        vec![put(1), put(2)]
    ))));
    assert_eq!(fixture.served(), ["a/1", "a/7"]);
    // The set is not pulled for a while, and then pulled again.
    fixture.receive(&digest(&a, &a, 9, 1));
    assert_eq!(pulls(&fixture.advance(29_000)), []);
    fixture.advance(2_000);
    fixture.receive(&digest(&a, &a, 9, 2));
    assert_eq!(pulls(&fixture.advance(300)).len(), 1);
    fixture.receive(&snapshot(&a, 1, 9, &[1, 2]));
    assert_eq!(fixture.served(), ["a/1", "a/2"]);
}

#[test]
fn rejected_sets_are_pulled_again_after_the_limits_change() {
    let rules = ReplicationRules {
        max_records: 2,
        ..ReplicationRules::default()
    };
    let mut fixture = ReplicationFixture::with(rules.clone());
    let a = fixture.with_a();
    fixture.receive(&snapshot(&a, 1, 2, &[1, 2, 3]));
    fixture.act(|replication, now| replication.set_rules(rules, now));
    fixture.receive(&digest(&a, &a, 2, 1));
    assert_eq!(pulls(&fixture.advance(300)), []);
    fixture.act(|replication, now| replication.set_rules(ReplicationRules::default(), now));
    fixture.receive(&digest(&a, &a, 2, 2));
    assert_eq!(pulls(&fixture.advance(300)).len(), 1);
    fixture.receive(&snapshot(&a, 1, 2, &[1, 2, 3]));
    assert_eq!(fixture.served(), ["a/1", "a/2", "a/3"]);
}

#[test]
fn invalid_rows_are_skipped_individually_and_kept_for_other_members() {
    let allowed_zones = vec!["lan".parse().unwrap()];
    let mut fixture = ReplicationFixture::with(ReplicationRules {
        allowed_zones,
        ..ReplicationRules::default()
    });
    let a = id("a", 1);
    fixture.joined(&a, 2);
    let mut mixed = source(1);
    mixed.rows.push(row("bank.example", 1));
    mixed.rows.push(RecordRow {
        rdata: IpAddr::V4(Ipv4Addr::LOCALHOST).into(),
        ..row("x.lan", 1)
    });
    let message = ClusterMessage::Snapshot(RecordSetSnapshot {
        owner: a.clone(),
        stamp: RecordSetVersion {
            epoch: 1,
            version: 1,
        },
        complete: true,
        entries: vec![(1, mixed)],
    });
    let actions = fixture.receive(&message);
    assert_eq!(fixture.table.values().map(Vec::len).sum::<usize>(), 1);
    let refused: Vec<usize> = actions
        .notices
        .iter()
        .filter_map(|notice| match notice {
            ReplicationNotice::Refused { records, .. } => Some(*records),
            _ => None,
        })
        .collect();
    assert_eq!(refused, [1, 1]);
    // Changing the rules changes which rows are served.
    fixture.act(|replication, now| replication.set_rules(ReplicationRules::default(), now));
    assert_eq!(fixture.table.values().map(Vec::len).sum::<usize>(), 2);
    // Another member gets what the owner wrote.
    let b = id("b", 1);
    fixture.joined(&b, 3);
    let pull = RecordSetRequest {
        from: b,
        owner: a,
        have: RecordSetVersion::default(),
        needs_items: false,
    };
    assert_eq!(
        sent(&fixture.receive(&ClusterMessage::Pull(pull))),
        [("b".into(), message)]
    );
}

#[test]
fn own_rows_are_validated_except_for_allowed_zones() {
    let allowed_zones = vec!["lan".parse().unwrap()];
    let mut fixture = ReplicationFixture::with(ReplicationRules {
        allowed_zones,
        ..ReplicationRules::default()
    });
    let mut mixed = local(1);
    mixed.rows = vec![row("web.example", 1), row("*", 1)];
    mixed.origin = SourceOrigin::titled(&"é".repeat(150));
    let actions = fixture.local(vec![mixed]);
    assert!(matches!(
        &actions.notices[..],
        [ReplicationNotice::Refused { records: 1, .. }]
    ));
    let Ok(ClusterMessage::Delta(gossiped)) = ClusterMessage::decode(&actions.gossip[0]) else {
        panic!("{actions:?}");
    };
    let RecordSetChange::Put(1, source) = &gossiped.ops[0] else {
        panic!("{gossiped:?}");
    };
    assert_eq!((source.rows.len(), source.origin.title.len()), (1, 200));
}

#[test]
fn exchange_covers_all_members_and_needs_no_reply() {
    let mut fixture = ReplicationFixture::new();
    for number in 0..100 {
        let member = id(&format!("n{number}"), 1);
        fixture.joined(&member, 2);
        fixture.receive(&snapshot(&member, 1, number, &[]));
    }
    let Ok(ClusterMessage::Digest(digest)) =
        ClusterMessage::decode(&fixture.replication.exchange_digest())
    else {
        panic!("not a digest");
    };
    assert_eq!((digest.entries.len(), digest.reply), (101, true));
    // Each digest datagram continues where the previous one ended.
    let mut covered = BTreeSet::new();
    for (_, message) in sent(&fixture.advance(6_000)) {
        if let ClusterMessage::ShortDigest(digest) = message {
            covered.extend(digest.entries.into_iter().map(|entry| entry.owner));
        }
    }
    assert_eq!(covered.len(), 101);
}

#[test]
fn many_changes_of_a_large_set_are_cheap() {
    let mut fixture = ReplicationFixture::new();
    fixture.local((0..10_000).map(local).collect());
    fixture.advance(100);
    for round in 0..5_000u64 {
        let key = round % 10_000;
        let change = if round % 2 == 0 {
            gone(key)
        } else {
            local(key)
        };
        fixture.replication.apply_local(vec![change], fixture.now);
    }
    assert_eq!(
        fixture.replication.member_statuses(fixture.now)[0].records,
        7_500
    );
}
