use std::path::Path;

use portolan_replication::MemberState::{Alive, Failed, Leaving};
use portolan_runtime::clock::now;
use portolan_state::{MemberRequests, MemberRole, StateDirectory};

use super::*;
use crate::testing::{config, view};

const SECOND: Duration = Duration::from_secs(1);

/// Applies the views, and returns the numbers of absent, failed and joinable hosts.
fn update(hosts: &mut KnownHosts, views: &[MemberReplicationStatus], now: Instant) -> [usize; 3] {
    hosts.update(views, None, now);
    [
        hosts.absent().count(),
        hosts.failed().count(),
        hosts.joinable().count(),
    ]
}

#[test]
fn a_failed_host_is_an_alarm_for_an_hour_joined_for_a_day_and_absent_for_a_month() {
    let mut hosts = KnownHosts::default();
    let start = now();
    let mut before = update(&mut hosts, &[view("b", 1, 2, Failed)], start);
    assert_eq!(before, [1, 1, 1]);
    for (time, after) in [
        (MISSING_GRACE, [1, 0, 1]),
        (REJOIN_TIME, [1, 0, 0]),
        (MAX_ABSENCE, [0, 0, 0]),
    ] {
        assert_eq!(update(&mut hosts, &[], start + time - SECOND), before);
        assert_eq!(update(&mut hosts, &[], start + time), after);
        before = after;
    }
}

#[test]
fn a_stopped_host_is_an_alarm_once_its_names_are_gone_or_have_been_held_for_five_minutes() {
    let held = |held_for| MemberReplicationStatus {
        served: true,
        is_held: true,
        held_for,
        ..view("b", 1, 2, Leaving)
    };
    let mut hosts = KnownHosts::default();
    hosts.update(&[held(Duration::ZERO)], None, now());
    let absence = |hosts: &KnownHosts, views: &[_]| hosts.absent().next().unwrap().absence(views);
    assert_eq!(
        absence(&hosts, &[held(Duration::from_secs(299))]),
        Absence::Excused
    );
    assert_eq!(absence(&hosts, &[held(RESTART_GRACE)]), Absence::Unexpected);
    assert_eq!(absence(&hosts, &[]), Absence::Unexpected);

    hosts.mark(&["b".to_owned()].into(), &[]);
    assert_eq!(absence(&hosts, &[]), Absence::OftenOff);
}

#[test]
fn a_pod_that_has_stopped_is_no_alarm_while_the_seeds_may_still_drop_it() {
    let start = now();
    let pod = view("b", 1, 2, Leaving);
    let service = SeedLookup {
        seed: config("0.0.0.0:7946", "portolan.dns.svc")
            .settings
            .seeds
            .remove(0),
        addresses: vec![pod.address.unwrap(), ([192, 0, 2, 9], 2).into()],
        failure: None,
    };
    let mut hosts = KnownHosts::default();
    hosts.update(&[pod], None, start);
    hosts.mark(&BTreeSet::new(), &[service]);
    for (time, expected) in [
        (SECOND, Absence::Excused),
        (RESTART_GRACE, Absence::Unexpected),
    ] {
        hosts.update(&[], None, start + time);
        assert_eq!(hosts.absent().next().unwrap().absence(&[]), expected);
    }
}

#[test]
fn a_crash_whose_names_stay_held_is_a_failure_for_only_an_hour() {
    let crashed = [MemberReplicationStatus {
        is_held: true,
        ..view("b", 1, 2, Failed)
    }];
    let mut hosts = KnownHosts::default();
    let start = now();
    assert_eq!(update(&mut hosts, &crashed, start), [1, 1, 1]);
    assert_eq!(
        update(&mut hosts, &crashed, start + MISSING_GRACE),
        [1, 0, 1]
    );
}

#[test]
fn an_absent_host_keeps_its_published_names_for_an_hour_unless_it_asks_for_no_hold() {
    for (leave_notice, is_kept) in [(None, true), (Some(true), true), (Some(false), false)] {
        let mut hosts = KnownHosts::default();
        let start = now();
        let mut member = [view("b", 1, 2, Alive)];
        update(&mut hosts, &member, start);
        assert!(hosts.missing().is_none());
        member[0].state = Failed;
        if let Some(asks_for_hold) = leave_notice {
            hosts.on_leave(&member[0].id, asks_for_hold);
            member[0].state = Leaving;
        }
        update(&mut hosts, &member, start);
        update(&mut hosts, &[], start + MISSING_GRACE - SECOND);
        assert_eq!(hosts.missing().is_some(), is_kept, "{leave_notice:?}");
        update(&mut hosts, &[], start + MISSING_GRACE);
        assert!(hosts.missing().is_none());
    }
}

#[test]
fn a_namesake_that_ran_at_the_same_time_does_not_end_a_failure() {
    let start = now();
    for (joined_at, left) in [(start, 1), (start + 2 * SECOND, 0)] {
        let mut failed = view("b", 1, 2, Failed);
        let mut namesake = view("b", 2, 3, Alive);
        failed.heard_at = Some(start + SECOND);
        namesake.joined_at = Some(joined_at);
        let counts = update(&mut KnownHosts::default(), &[failed, namesake], start);
        assert_eq!(counts, [left, left, left + 1]);
    }
}

#[test]
fn a_member_that_has_left_is_absent_but_no_alarm_and_is_not_joined() {
    let mut hosts = KnownHosts::default();
    for boot in [1, 2] {
        let views = [view("b", boot, 2, Alive)];
        assert_eq!(update(&mut hosts, &views, now()), [0, 0, 1]);
        assert_eq!(update(&mut hosts, &[], now()), [1, 0, 0]);
    }
}

#[test]
fn a_successor_with_the_same_name_or_address_ends_a_failure() {
    for (name, port, left) in [("b", 3, 0), ("c", 2, 0), ("c", 3, 1)] {
        let mut hosts = KnownHosts::default();
        let views = [view("b", 1, 2, Failed), view(name, 2, port, Alive)];
        assert_eq!(update(&mut hosts, &views[..1], now()), [1, 1, 1]);
        assert_eq!(update(&mut hosts, &views, now()), [left, left, left + 1]);
    }
}

#[test]
fn a_replaced_pod_leaves_no_entry() {
    for state in [Leaving, Failed] {
        let mut hosts = KnownHosts::default();
        let mut views = [view("old", 1, 2, state), view("new", 1, 3, Alive)];
        views[1].joined_at = Some(now());
        // The old process stays in the views for a while.
        for (seed, absent) in [(0, 1), (1, 0), (1, 0)] {
            hosts.update(&views, Some(views[seed].address.as_slice()), now());
            assert_eq!(hosts.absent().count(), absent, "{state:?}");
        }
    }
}

#[test]
fn a_host_that_stops_before_it_is_heard_is_forgotten_only_if_all_others_are_seeds() {
    for (heard_at, seed_count, absent) in [(None, 1, 0), (None, 0, 1), (Some(now()), 1, 1)] {
        let mut hosts = KnownHosts::default();
        let mut views = [view("old", 1, 2, Leaving), view("other", 1, 3, Alive)];
        views[0].heard_at = heard_at;
        hosts.update(
            &views,
            Some(&views[1].address.as_slice()[..seed_count]),
            now(),
        );
        assert_eq!(hosts.absent().count(), absent);
    }
}

#[test]
fn a_late_leave_notice_ends_the_failure_of_its_own_process_only() {
    let mut hosts = KnownHosts::default();
    let failed = [view("b", 2, 2, Failed)];
    update(&mut hosts, &failed, now());
    hosts.on_leave(&MemberId::new("b", 1), true);
    assert_eq!(update(&mut hosts, &[], now()), [1, 1, 1]);
    hosts.on_leave(&failed[0].id, true);
    assert_eq!(update(&mut hosts, &[], now()), [1, 0, 0]);
}

#[test]
fn a_full_list_loses_the_hosts_that_have_been_absent_longest() {
    let mut hosts = KnownHosts::default();
    let start = now();
    for port in 0..600 {
        let views = [view(&port.to_string(), 1, port, Failed)];
        update(&mut hosts, &views, start + SECOND * port.into());
    }
    let ports = hosts.absent().map(|host| usize::from(host.address.port()));
    assert_eq!(ports.min(), Some(600 - MAX_KNOWN_HOSTS));
}

#[tokio::test]
async fn the_hosts_of_version_1_are_joined_and_admitted_only_with_the_same_seeds_secret_and_label()
{
    let samples = StateDirectory::new(Some(Path::new(env!("CARGO_MANIFEST_DIR")).join("samples")));
    for (seed, key, label, expected) in [
        ("192.0.2.1", "0123456789abcdef", "", [2, 0, 1]),
        ("192.0.2.2", "0123456789abcdef", "", [1, 0, 0]),
        ("192.0.2.1", "fedcba9876543210", "", [1, 0, 0]),
        ("192.0.2.1", "0123456789abcdef", "lab", [1, 0, 0]),
    ] {
        let mut config = config("0.0.0.0:7946", seed);
        config.label = label.to_owned();
        let (_, mut hosts) = KnownHostStore::open(&samples, &config, Some(key.into()), now()).await;
        assert_eq!(update(&mut hosts, &[], now()), expected);
        assert_eq!(hosts.admitted().len(), expected[2]);
        // One of the two has an hour left.
        let [absent, ..] = update(&mut hosts, &[], now() + Duration::from_hours(1));
        assert_eq!(absent, expected[0] / 2);
    }
}

#[tokio::test]
async fn the_names_of_version_1_have_their_role_their_items_and_their_rows() {
    let samples = StateDirectory::new(Some(Path::new(env!("CARGO_MANIFEST_DIR")).join("samples")));
    let requests = MemberRequests::default();
    let remembered = RememberedNames::open(&samples, 7946, &requests).await;
    assert_eq!(requests.role("host-b"), Some(MemberRole::DnsHost));

    let names = remembered.of("host-b").unwrap();
    assert_eq!(names.count, 3);
    let container = names.sources().pop().unwrap();
    assert_eq!(&*container.origin.item.unwrap().name, "paperless");
    assert_eq!(container.rows[0].owner.to_string(), "paperless.home.arpa.");
}
