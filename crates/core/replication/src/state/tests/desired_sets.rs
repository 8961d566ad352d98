//! Tests of the desired sets that publishers get from other members.

use portolan_table::{
    Annotation, DesiredRecord, DesiredRecordsBySource, PeerPublishState, PublishJobLeader,
    PublishJobOffers, PublishPrecedence, RecordPriority, RecordSource, SourceOrigin,
};

use super::*;
use crate::OwnDesiredRecords;
use crate::wire::{DesiredRecordsMessage, DesiredRecordsRequest};

/// The job that all offer.
const JOB: u64 = 7;

#[test]
fn desired_set_round_trips_and_truncation_is_rejected() {
    let message = desired_set(&id("a", 1), 1, true);
    let octets = message.encode();
    assert_eq!(ClusterMessage::decode(&octets), Ok(message));
    for index in 0..octets.len() {
        assert!(ClusterMessage::decode(&octets[..index]).is_err());
        let mut altered = octets.to_vec();
        altered[index] ^= 0xff;
        drop(ClusterMessage::decode(&altered));
    }
}

#[test]
fn the_lowest_member_that_reaches_the_provider_publishes() {
    let mut fixture = ReplicationFixture::new();
    let a = fixture.with_a();
    let initial = others(&mut fixture);
    assert!(initial.leaders.is_empty() && initial.incomplete_reason.is_some());
    for (version, is_able, leader) in [
        (1, true, PublishJobLeader::OtherMember("a".to_owned())),
        (3, false, PublishJobLeader::ThisMember),
        (2, true, PublishJobLeader::ThisMember),
    ] {
        fixture.receive(&desired_set(&a, version, is_able));
        let others = others(&mut fixture);
        assert_eq!(
            (&others.leaders[&JOB], others.incomplete_reason),
            (&leader, None)
        );
    }
}

#[test]
fn a_host_that_any_live_member_misses_blocks_deletions() {
    let mut fixture = ReplicationFixture::new();
    let a = fixture.with_a();
    others(&mut fixture);
    let ClusterMessage::DesiredSet(mut of_a) = desired_set(&a, 1, true) else {
        panic!("it is a desired set");
    };
    of_a.missing = Some(id("attic", 1));
    fixture.receive(&ClusterMessage::DesiredSet(of_a));
    assert!(
        others(&mut fixture)
            .incomplete_reason
            .unwrap()
            .contains("attic")
    );
    fixture.receive(&desired_set(&a, 2, true));
    assert_eq!(others(&mut fixture).incomplete_reason, None);

    fixture.act(|replication, now| {
        let missing = Some(id("cellar", 1));
        replication.set_desired(complete(Arc::default()), [(JOB, true)].into(), missing, now)
    });
    let reason = fixture
        .replication
        .peer_publish_state(fixture.now)
        .incomplete_reason;
    assert!(reason.unwrap().contains("cellar"));
}

#[test]
fn a_held_member_still_wants_its_names_and_keeps_other_publishers_from_deleting() {
    let mut fixture = ReplicationFixture::new();
    fixture.hosts = HostResponse::Refused;
    let a = fixture.with_a();
    others(&mut fixture);
    fixture.receive(&desired_set(&a, 1, true));
    fixture.receive(&bye(&a, DEFAULT_HOLD_MS));
    for (millis, held) in [(10_000, 1), (hold::LIMIT_MS, 0)] {
        fixture.advance(millis);
        let others = others(&mut fixture);
        assert_eq!((others.wanted.len(), others.held.len()), (0, held));
        assert_eq!(others.incomplete_reason.is_some(), held > 0);
    }
}

#[test]
fn after_an_hour_a_held_member_keeps_only_its_own_names_published() {
    let mut fixture = ReplicationFixture::with(ReplicationRules::default());
    fixture.hosts = HostResponse::Refused;
    let a = fixture.with_a();
    others(&mut fixture);
    fixture.receive(&desired_set(&a, 1, true));
    fixture.receive(&bye(&a, DEFAULT_HOLD_MS));
    fixture.advance(3_600_000);
    let others = others(&mut fixture);
    assert_eq!((others.held.len(), others.incomplete_reason), (1, None));
}

#[test]
fn returning_member_must_send_its_names_again() {
    let mut fixture = ReplicationFixture::new();
    let a = fixture.with_a();
    others(&mut fixture);
    fixture.receive(&desired_set(&a, 1, true));
    fixture.act(|replication, now| replication.member_left(a.clone(), now));
    others(&mut fixture);
    fixture.joined(&a, 2);
    assert!(others(&mut fixture).incomplete_reason.is_some());
    fixture.receive(&desired_set(&a, 1, true));
    assert_eq!(others(&mut fixture).incomplete_reason, None);
}

#[test]
fn names_outside_the_allowed_zones_are_not_published() {
    let mut fixture = ReplicationFixture::with(ReplicationRules {
        allowed_zones: vec!["lan".parse().unwrap()],
        ..ReplicationRules::default()
    });
    let a = fixture.with_a();
    others(&mut fixture);
    fixture.receive(&desired_set(&a, 1, true));
    assert!(
        others(&mut fixture).wanted[0]
            .values()
            .all(|it| it.is_empty())
    );
    assert_eq!(others(&mut fixture).zones, ["lan".parse().unwrap()]);
}

#[test]
fn a_request_is_answered_with_the_properties_and_priorities() {
    let mut fixture = ReplicationFixture::new();
    let from = fixture.with_a();
    let ClusterMessage::DesiredSet(own) = desired_set(&id("me", 1), 1, true) else {
        panic!("it is a desired set");
    };
    fixture.act(|replication, now| {
        let wanted = complete(Arc::clone(&own.wanted));
        replication.set_desired(wanted, PublishJobOffers::new(), None, now)
    });
    let request = DesiredRecordsRequest { from, have: 0 };
    let responses = sent(&fixture.receive(&ClusterMessage::DesiredSetRequest(request)));
    let [(_, ClusterMessage::DesiredSet(received))] = &responses[..] else {
        panic!("{responses:?}");
    };
    assert_eq!(received.wanted, own.wanted);
}

#[test]
fn oversized_desired_set_is_reported_at_both_ends() {
    let mut fixture = ReplicationFixture::new();
    let from = fixture.with_a();
    others(&mut fixture);
    fixture.replication.rules.max_records = 0;
    fixture.replication.rules.max_octets = 0;
    for message in [
        desired_set(&from, 1, true),
        ClusterMessage::DesiredSetRequest(DesiredRecordsRequest { from, have: 0 }),
    ] {
        let before = fixture.replication.oversized_desired_sets().count();
        fixture.receive(&message);
        assert_eq!(
            fixture.replication.oversized_desired_sets().count(),
            before + 1
        );
    }
    assert!(others(&mut fixture).incomplete_reason.is_some());
}

/// Offers the job and returns the cluster state for this member's publishers.
fn others(fixture: &mut ReplicationFixture) -> PeerPublishState {
    fixture.act(|replication, now| {
        replication.set_desired(complete(Arc::default()), [(JOB, true)].into(), None, now)
    });
    fixture.replication.peer_publish_state(fixture.now)
}

/// Returns a desired set with one name and an offer for the job.
fn desired_set(from: &MemberId, version: u64, is_able: bool) -> ClusterMessage {
    let RecordRow {
        owner, rdata, ttl, ..
    } = row("app.example.org", 1);
    let record = DesiredRecord {
        name: owner,
        data: vec![rdata],
        ttl: Some(ttl),
        proxied: Some(false),
        provider_specific: Some(Arc::new([("comment".into(), "shop".into())].into())),
        publishers: vec!["far".into()],
        priority: RecordPriority::Standby,
        precedence: PublishPrecedence::Explicit,
    };
    let source = RecordSource::Remote {
        member: from.shared(),
        key: 0,
        origin: Annotation(SourceOrigin::titled("app")),
    };
    ClusterMessage::DesiredSet(DesiredRecordsMessage {
        from: from.clone(),
        version,
        is_complete: true,
        missing: None,
        offers: [(JOB, is_able)].into(),
        wanted: Arc::new([(source, [record].into())].into()),
    })
}

fn complete(wanted: Arc<DesiredRecordsBySource>) -> OwnDesiredRecords {
    OwnDesiredRecords {
        wanted,
        is_complete: true,
    }
}
