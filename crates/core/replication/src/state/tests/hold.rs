//! Tests of holding the records of a member whose server is down.

use super::*;

/// The ways in which a server ends.
#[derive(Clone, Copy, Debug)]
pub(super) enum Ending {
    Stop,
    Crash,
}

pub(super) const ENDINGS: [Ending; 2] = [Ending::Stop, Ending::Crash];

pub(super) const LIMIT_MS: u64 = 300_000;

#[test]
fn records_are_held_with_a_short_ttl_until_the_limit() {
    for (ending, why) in [
        (Ending::Stop, RecordWithdrawalReason::Left),
        (Ending::Crash, RecordWithdrawalReason::Failed),
    ] {
        let (mut fixture, a) = after(ending, HostResponse::Refused);
        let actions = fixture.advance(LIMIT_MS - 1);
        assert_eq!(fixture.held(), ["a/7"]);
        assert_eq!(fixture.table[&(a.clone(), 7)][0].ttl, 5);
        assert!(fixture.replication.member_statuses(fixture.now)[1].is_held);
        let held = ReplicationNotice::Held {
            member: a,
            records: 1,
        };
        assert_eq!(actions.notices, [held]);
        assert_eq!(withdrawals(&fixture.advance(1)), [why]);
        assert!(fixture.served().is_empty());
        assert!(fixture.advance(2_000).probes.is_empty());
        assert_eq!(fixture.replication.member_statuses(fixture.now).len(), 1);
    }
}

#[test]
fn by_default_a_hold_outlasts_an_hour_unless_it_is_shortened() {
    let mut fixture = ReplicationFixture::with(ReplicationRules::default());
    fixture.hosts = HostResponse::Refused;
    let a = fixture.with_a();
    fixture.receive(&bye(&a, DEFAULT_HOLD_MS));
    fixture.advance(3_600_000);
    assert_eq!(fixture.held(), ["a/7"]);
    let status = &fixture.replication.member_statuses(fixture.now)[1];
    assert_eq!(status.held_for, Duration::from_hours(1));

    let end = fixture.now + Duration::from_secs(10);
    fixture.replication.shorten_hold(&a, end);
    fixture.advance(9_999);
    assert_eq!(fixture.held(), ["a/7"]);
    fixture.advance(1);
    assert!(fixture.served().is_empty());
}

#[test]
fn a_copy_has_the_first_rows_and_counts_all_names() {
    let mut fixture = ReplicationFixture::new();
    let a = id("a", 1);
    fixture.joined(&a, 2);
    fixture.receive(&snapshot(&a, 1, 1, &[7, 8, 9]));
    let copy = fixture.replication.copy_records(&a, 2).unwrap();
    assert_eq!(copy.name_count, 3);
    let rows: Vec<_> = copy
        .sources()
        .into_iter()
        .map(|source| source.rows)
        .collect();
    assert_eq!(rows, [source(7).rows, source(8).rows]);
}

#[test]
fn records_of_a_silent_host_or_a_hanging_server_are_withdrawn_within_seconds() {
    for (ending, response, millis) in [
        (Ending::Crash, HostResponse::Silent, 700),
        (Ending::Crash, HostResponse::Accepted, 2_800),
        (Ending::Stop, HostResponse::Silent, 2_800),
    ] {
        let (mut fixture, _) = after(ending, response);
        fixture.advance(millis);
        assert!(fixture.served().is_empty(), "{ending:?} {response:?}");
        fixture.hosts = HostResponse::Refused;
        assert!(fixture.advance(10_000).changes.is_empty(), "no return");
    }
}

#[test]
fn a_hold_survives_lost_probes_and_ends_when_the_host_goes_silent() {
    for ending in ENDINGS {
        let (mut fixture, _) = after(ending, HostResponse::Refused);
        for (response, millis) in [
            (HostResponse::Refused, 10_000),
            (HostResponse::Silent, 2_800),
            // A new process has opened the port, and has not joined yet.
            (HostResponse::Accepted, 10_000),
        ] {
            fixture.hosts = response;
            fixture.advance(millis);
            assert_eq!(fixture.held(), ["a/7"]);
        }
        fixture.hosts = HostResponse::Silent;
        fixture.advance(3_500);
        assert!(fixture.served().is_empty());
    }
}

#[test]
fn a_new_process_replaces_the_held_records_once_it_has_listed_its_containers() {
    for ending in ENDINGS {
        for (name, address) in [("a", 2), ("renamed", 2), ("a", 3)] {
            let (mut fixture, _) = after(ending, HostResponse::Refused);
            fixture.advance(5_000);
            let new = id(name, 2);
            fixture.joined(&new, address);
            fixture.receive(&incomplete_snapshot(&new));
            fixture.advance(20_000);
            assert_eq!(fixture.held(), ["a/7"]);
            let ops = vec![put(8), RecordSetChange::Complete];
            let actions = fixture.receive(&delta(&new, 1, ops));
            assert_eq!(withdrawals(&actions), [RecordWithdrawalReason::Replaced]);
            assert_eq!(fixture.served(), [format!("{name}/8")]);
        }
    }
}

#[test]
fn a_restart_before_the_failure_is_detected_holds_the_records_without_a_probe() {
    let mut fixture = ReplicationFixture::new();
    let a = fixture.with_a();
    let new = id("a", 2);
    fixture.joined(&new, 2);
    fixture.receive(&incomplete_snapshot(&new));
    fixture.act(|replication, now| replication.member_left(a, now));
    assert!(fixture.advance(20_000).probes.is_empty());
    assert_eq!(fixture.held(), ["a/7"]);
}

#[test]
fn another_host_with_the_same_name_does_not_end_a_hold() {
    let mut fixture = ReplicationFixture::new();
    fixture.hosts = HostResponse::Refused;
    let a = fixture.with_a();
    let namesake = id("a", 2);
    fixture.joined(&namesake, 3);
    fixture.receive(&snapshot(&namesake, 1, 1, &[8]));
    fixture.advance(1_000);
    fixture.receive(&digest(&a, &a, 1, 1));
    fixture.receive(&bye(&a, DEFAULT_HOLD_MS));
    fixture.advance(10_000);
    assert_eq!(fixture.held(), ["a/7"]);
}

#[test]
fn a_member_behind_a_rejecting_firewall_is_served_as_before_when_it_returns() {
    let (mut fixture, a) = after(Ending::Crash, HostResponse::Refused);
    fixture.advance(100_000);
    fixture.joined(&a, 2);
    assert_eq!(fixture.table[&(a, 7)], source(7).rows);
    assert!(fixture.advance(5_000).probes.is_empty());
}

#[test]
fn a_bye_that_arrives_after_the_failure_decides_about_the_hold() {
    for (hold_ms, served) in [(DEFAULT_HOLD_MS, 1), (5_000, 0)] {
        let (mut fixture, a) = after(Ending::Crash, HostResponse::Refused);
        fixture.receive(&bye(&a, hold_ms));
        fixture.advance(4_999);
        assert_eq!(fixture.served(), ["a/7"]);
        fixture.advance(1);
        assert_eq!(fixture.served().len(), served);
    }
}

#[test]
fn only_a_stop_without_a_configured_time_asks_for_a_hold() {
    type Leave = fn(&mut ReplicationState, Instant) -> ReplicationActions;
    let stop: Leave = ReplicationState::leave;
    let for_good: Leave = ReplicationState::leave_permanently;
    for (configured, leave, expected) in [
        (None, stop, DEFAULT_HOLD_MS),
        (None, for_good, DEFAULT_HOLD_MS + 1),
        (Some(DEFAULT_HOLD_MS), stop, DEFAULT_HOLD_MS + 1),
        (Some(0), stop, 0),
        (Some(5_000), for_good, 5_000),
    ] {
        let mut fixture = ReplicationFixture::with(ReplicationRules {
            leave_hold: configured.map(Duration::from_millis),
            ..ReplicationRules::default()
        });
        let message = ClusterMessage::decode(&fixture.act(leave).gossip[0]);
        assert!(
            matches!(&message, Ok(ClusterMessage::Bye(bye)) if bye.hold_ms == expected),
            "{message:?}"
        );
    }
}

#[test]
fn a_held_member_gives_way_to_a_live_one_at_the_member_limit() {
    let (mut fixture, _) = after(Ending::Stop, HostResponse::Refused);
    fixture.advance(1_000);
    for number in 1..MAX_MEMBERS {
        fixture.joined(&id(&format!("n{number}"), 1), 3);
    }
    assert_eq!(fixture.held(), ["a/7"]);
    let actions = fixture.joined(&id("one-more", 1), 3);
    assert_eq!(withdrawals(&actions), [RecordWithdrawalReason::Left]);
}

/// Returns a member whose peer `a` has just ended, on a host that gives `response` to probes.
pub(super) fn after(ending: Ending, response: HostResponse) -> (ReplicationFixture, MemberId) {
    let mut fixture = ReplicationFixture::new();
    fixture.hosts = response;
    let a = fixture.with_a();
    fixture.advance(3_000);
    match ending {
        Ending::Stop => fixture.receive(&bye(&a, DEFAULT_HOLD_MS)),
        Ending::Crash => fixture.act(|replication, now| replication.member_left(a.clone(), now)),
    };
    assert_eq!(fixture.served(), ["a/7"]);
    (fixture, a)
}
