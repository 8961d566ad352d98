use std::collections::BTreeSet;
use std::time::Duration;

use portolan_table::{HoldReason, RecordRow, RecordSource, TableLayerId};
use serde_json::json;

use super::faults::ContainerProblem;
use super::*;
use crate::engine::mirror::MAX_CONTAINERS;
use crate::engine::requests::stopped_lists::ListScope;
use crate::facts::details::ContainerDetails;
use crate::facts::event::ContainerEventAction;
use crate::facts::network::ContainerNetworks;
use crate::facts::variables::NginxProxyVariables;
use crate::facts::{HealthStatus, Labels, ProcessState};

mod agreement;
mod images;
mod linger;
mod networks;
mod outages;
mod patterns;
mod ports;
mod refusals;
mod replacements;
mod services;
mod sites;
mod states;
mod stopped;

#[test]
fn a_one_off_container_yields_to_the_service_whose_labels_it_has() {
    let mut world = InventoryFixture::new(|_| {});
    let mut start = started("c1", "a.example");
    start.labels.insert("com.docker.compose.oneoff", "True");
    world.event(start);
    assert_eq!(world.served(), ["c1 a.example. (standby)"]);
}

#[test]
fn a_start_event_with_labels_is_served_at_once() {
    let mut world = InventoryFixture::new(|_| {});
    let actions = world.event(started("c1", "web.example"));
    assert_eq!(world.served(), ["c1 web.example."]);
    assert!(matches!(&actions.notices[..], [notice] if notice.has_started));
    assert_eq!(
        (
            world.inventory.totals.containers,
            world.inventory.totals.names
        ),
        (1, 1)
    );
}

#[test]
fn a_container_beyond_the_limit_is_left_out_and_reported() {
    let mut world = InventoryFixture::new(|_| {});
    for number in 0..=MAX_CONTAINERS {
        world.event(started(&format!("c{number}"), "web.example"));
    }
    assert_eq!(world.inventory.totals.containers, MAX_CONTAINERS);
    let faults = world.inventory.faults();
    assert!(
        faults
            .iter()
            .any(|it| matches!(it, ContainerProblem::TooMany { .. }))
    );
}

#[test]
fn names_follow_the_addresses_of_the_host_unless_they_have_a_target() {
    let mut world =
        InventoryFixture::new(|config| config.host_ips = tokio::sync::watch::channel(Vec::new()).1);
    world.run(observed("c1", "web.example"));
    let mut own = started("c2", "own.example");
    own.labels.insert(crate::TARGET_LABEL, "192.0.2.9");
    world.event(own);
    let host_ips = vec!["192.0.2.2".parse().unwrap(), "2001:db8::2".parse().unwrap()];
    let actions = world.inventory.handle_host_ips(host_ips, world.now);
    let rows: Vec<_> = actions
        .changes
        .iter()
        .flat_map(|change| &change.rows)
        .map(|row| format!("{} {:?}", row.owner, row.rdata))
        .collect();
    assert_eq!(
        rows,
        [
            "web.example. A(192.0.2.2)",
            "web.example. Aaaa(2001:db8::2)",
        ]
    );
}

#[test]
fn rows_outlive_their_container_by_the_linger_time() {
    for end in [
        ContainerEventAction::Die,
        ContainerEventAction::Stop,
        ContainerEventAction::Destroy,
    ] {
        let mut world = InventoryFixture::new(|_| {});
        world.event(started("c1", "web.example"));
        assert_eq!(
            holds(&world.event(event("c1", end))),
            [Some(HoldReason::Stopped)]
        );
        world.advance(4_999);
        assert_eq!(world.served(), ["c1 web.example."], "{end:?}");
        world.advance(1);
        assert!(world.served().is_empty(), "{end:?}");
        assert_eq!(
            (
                world.inventory.totals.containers,
                world.inventory.totals.names
            ),
            (0, 0)
        );
        assert!(world.inventory.index.deadlines.is_empty());
        assert_eq!(
            world.inventory.verdicts.is_empty(),
            end == ContainerEventAction::Destroy
        );
    }
}

#[test]
fn a_restart_within_the_linger_time_only_ends_the_hold() {
    let mut world = InventoryFixture::new(|_| {});
    world.event(started("c1", "web.example"));
    for action in [
        ContainerEventAction::Kill,
        ContainerEventAction::Die,
        ContainerEventAction::Stop,
    ] {
        world.event(event("c1", action));
        world.advance(1_000);
    }
    let start = world.event(started("c1", "web.example"));
    let restart = world.event(event("c1", ContainerEventAction::Restart));
    assert_eq!(holds(&start), [None]);
    assert!(start.notices.is_empty() && !restart.relist);
    world.advance(60_000);
    assert_eq!(world.served(), ["c1 web.example."]);
}

#[test]
fn second_exit_event_does_not_extend_the_linger_time() {
    let mut world = InventoryFixture::new(|_| {});
    world.event(started("c1", "web.example"));
    world.event(event("c1", ContainerEventAction::Die));
    world.advance(4_000);
    world.event(event("c1", ContainerEventAction::Destroy));
    world.advance(1_000);
    assert!(world.served().is_empty());
}

#[test]
fn rows_are_removed_immediately_without_linger_time() {
    let mut world = InventoryFixture::new(|config| config.settings.linger = Duration::ZERO);
    world.event(started("c1", "web.example"));
    world.event(event("c1", ContainerEventAction::Die));
    assert!(world.served().is_empty());
}

#[test]
fn containers_that_share_a_name_are_independent() {
    let mut world = InventoryFixture::new(|_| {});
    world.event(started("c1", "web.example"));
    world.event(started("c2", "web.example"));
    world.event(event("c1", ContainerEventAction::Die));
    world.advance(5_000);
    assert_eq!(world.served(), ["c2 web.example."]);
}

#[test]
fn a_name_is_gone_once_its_last_container_is() {
    let mut world = InventoryFixture::new(|config| config.settings.linger = Duration::ZERO);
    let stop_notices = |world: &InventoryFixture, actions: ContainerInventoryActions| {
        world
            .inventory
            .filter_notices(actions.notices)
            .into_iter()
            .map(|notice| format!("{:?}", notice.hostnames))
            .collect::<Vec<_>>()
    };
    world.event(started("c1", "web.example"));
    world.event(started("c2", "web.example,old.example"));
    world.event(started("c3", "web.example"));
    for (id, expected) in [
        ("c1", &[][..]),
        ("c2", &["[old.example.]"]),
        ("c3", &["[web.example.]"]),
    ] {
        let actions = world.event(event(id, ContainerEventAction::Die));
        assert_eq!(stop_notices(&world, actions), expected, "{id}");
    }
}

#[test]
fn paused_containers_stay() {
    let mut world = InventoryFixture::new(|_| {});
    world.event(started("c1", "c1.example"));
    world.event(event("c1", ContainerEventAction::Pause));
    world.list(&["c1"]);
    world.event(event("c1", ContainerEventAction::Unpause));
    world.advance(60_000);
    assert_eq!(world.served(), ["c1 c1.example."]);
}

#[test]
fn a_container_that_is_unpaused_but_unknown_is_served() {
    let mut world = InventoryFixture::new(|_| {});
    let mut unpaused = started("c1", "web.example");
    unpaused.action = ContainerEventAction::Unpause;
    world.event(unpaused);
    assert_eq!(world.served(), ["c1 web.example."]);
}

#[test]
fn a_renamed_container_keeps_its_rows_in_every_batch() {
    let mut world = InventoryFixture::new(|_| {});
    world.event(started("c1", "web.example"));
    let mut renamed = event("c1", ContainerEventAction::Rename);
    renamed.name = Some("other".to_owned());
    let actions = world.event(renamed);
    assert_eq!(actions.changes.len(), 2);
    assert_eq!(world.served(), ["c1 web.example."]);
    world.event(event("c1", ContainerEventAction::Die));
    world.advance(5_000);
    assert!(world.table.is_empty());
}

#[test]
fn an_event_without_labels_leads_to_an_inspection() {
    let mut world = InventoryFixture::new(|_| {});
    let ticket = world
        .event(event("c1", ContainerEventAction::Start))
        .inspect
        .remove(0);
    assert!(world.served().is_empty());
    world.inspected(
        &ticket,
        ContainerInspectResult::Found(observed("c1", "web.example")),
    );
    assert_eq!(world.served(), ["c1 web.example."]);
    let again = world.event(event("c1", ContainerEventAction::Start));
    assert_eq!(again.inspect, []);
}

#[test]
fn a_failed_inspection_is_tried_again_until_the_container_is_gone() {
    let mut world = InventoryFixture::new(|_| {});
    let mut tickets = world
        .event(event("c1", ContainerEventAction::Start))
        .inspect;
    for _ in 0..40 {
        world.inspected(&tickets[0], ContainerInspectResult::Failed);
        assert!(world.advance(1).inspect.is_empty());
        let due = world.inventory.poll_timeout().unwrap();
        assert!(due - world.now <= Duration::from_secs(10));
        tickets = world.advance(10_000).inspect;
        assert_eq!(tickets.len(), 1);
    }
    assert!(
        world
            .inspected(&tickets[0], ContainerInspectResult::Gone)
            .relist
    );
    world.list(&[]);
    assert!(world.inventory.verdicts.is_empty());
}

#[test]
fn a_proxy_that_answers_inspections_with_404_takes_no_name() {
    let mut world = InventoryFixture::new(|_| {});
    world.event(started("c1", "c1.example"));
    let request = world.advance(50).inspect.remove(0);
    assert!(
        world
            .inspected(&request, ContainerInspectResult::Gone)
            .relist
    );
    world.list(&["c1"]);
    assert_eq!(world.advance(60_000).inspect, []);
    assert_eq!(world.served(), ["c1 c1.example."]);
}

#[test]
fn a_few_starts_cause_inspections_and_a_burst_causes_one_list() {
    for (count, expected) in [(3, (3, false)), (100, (0, true))] {
        let mut world = InventoryFixture::new(|_| {});
        for number in 0..count {
            assert_eq!(
                world
                    .event(started(&format!("c{number}"), "a.example"))
                    .inspect,
                []
            );
            assert!(!world.advance(10).relist);
        }
        let actions = world.advance(40);
        assert_eq!((actions.inspect.len(), actions.relist), expected);
    }
}

#[test]
fn inspection_from_before_a_restart_is_ignored() {
    let mut world = InventoryFixture::new(|_| {});
    let first = world
        .event(event("c1", ContainerEventAction::Start))
        .inspect
        .remove(0);
    world.event(event("c1", ContainerEventAction::Die));
    let second = world
        .event(event("c1", ContainerEventAction::Start))
        .inspect
        .remove(0);
    world.inspected(&first, ContainerInspectResult::Gone);
    world.inspected(
        &second,
        ContainerInspectResult::Found(observed("c1", "web.example")),
    );
    assert_eq!(world.served(), ["c1 web.example."]);
}

#[test]
fn healthy_only_waits_for_the_health_check() {
    let mut world = InventoryFixture::new(|config| config.settings.healthy_only = true);
    let ticket = world.event(started("c1", "web.example")).inspect.remove(0);
    assert!(world.served().is_empty());
    let mut starting = observed("c1", "web.example");
    starting.health = HealthStatus::Starting;
    world.inspected(&ticket, ContainerInspectResult::Found(starting));
    assert!(world.served().is_empty());
    world.event(event(
        "c1",
        ContainerEventAction::Health(HealthStatus::Healthy),
    ));
    assert_eq!(world.served(), ["c1 web.example."]);
    world.event(event(
        "c1",
        ContainerEventAction::Health(HealthStatus::Unhealthy),
    ));
    world.advance(4_999);
    assert_eq!(world.served(), ["c1 web.example."]);
    world.advance(1);
    assert!(world.served().is_empty());
    world.event(event(
        "c1",
        ContainerEventAction::Health(HealthStatus::Healthy),
    ));
    assert_eq!(world.served(), ["c1 web.example."]);
}

#[test]
fn healthy_only_serves_a_container_without_a_check_when_it_runs() {
    let mut world = InventoryFixture::new(|config| config.settings.healthy_only = true);
    let ticket = world.event(started("c1", "web.example")).inspect.remove(0);
    let mut unchecked = observed("c1", "web.example");
    unchecked.health = HealthStatus::Unchecked;
    world.inspected(&ticket, ContainerInspectResult::Found(unchecked));
    assert_eq!(world.served(), ["c1 web.example."]);
    world.event(event("c1", ContainerEventAction::Die));
    assert_eq!(holds(&world.event(started("c1", "web.example"))), [None]);
}

#[test]
fn an_inspection_before_the_start_says_nothing_about_a_health_check() {
    let mut world = InventoryFixture::new(|config| config.settings.healthy_only = true);
    let request = world
        .event(event("c1", ContainerEventAction::Create))
        .inspect
        .remove(0);
    let created = ContainerFacts {
        process: ProcessState::Created,
        health: HealthStatus::Unchecked,
        ..observed("c1", "web.example")
    };
    world.inspected(&request, ContainerInspectResult::Found(created));
    world.event(started("c1", "web.example"));
    assert!(world.served().is_empty());
}

#[test]
fn a_late_health_event_does_not_bring_a_container_back() {
    let mut world = InventoryFixture::new(|_| {});
    world.event(started("c1", "web.example"));
    world.event(event("c1", ContainerEventAction::Die));
    world.event(event(
        "c1",
        ContainerEventAction::Health(HealthStatus::Healthy),
    ));
    world.event(event("c1", ContainerEventAction::Pause));
    world.advance(5_000);
    let mut late = started("c1", "web.example");
    late.action = ContainerEventAction::Health(HealthStatus::Healthy);
    world.event(late);
    assert!(world.served().is_empty());
}

#[test]
fn out_of_order_event_is_ignored() {
    let mut world = InventoryFixture::new(|_| {});
    world.event(ContainerEvent {
        time: 2_000_000_000,
        ..started("c1", "web.example")
    });
    world.event(ContainerEvent {
        time: 1_000_000_000,
        ..event("c1", ContainerEventAction::Die)
    });
    world.advance(60_000);
    assert_eq!(world.served(), ["c1 web.example."]);
}

#[test]
fn events_apply_after_the_engine_clock_is_set_back() {
    let mut world = InventoryFixture::new(|_| {});
    world.event(ContainerEvent {
        time: 3_600_000_000_000,
        ..started("c1", "web.example")
    });
    world.event(ContainerEvent {
        time: 1_000_000_000,
        ..event("c1", ContainerEventAction::Die)
    });
    world.advance(5_000);
    assert!(world.served().is_empty());
}

#[test]
fn restart_event_for_a_stopped_container_requests_a_list() {
    let mut world = InventoryFixture::new(|_| {});
    world.event(started("c1", "web.example"));
    world.event(event("c1", ContainerEventAction::Die));
    assert!(
        world
            .event(event("c1", ContainerEventAction::Restart))
            .relist
    );
}

#[test]
fn list_adds_running_containers_and_lets_missing_ones_linger() {
    let mut world = InventoryFixture::new(|_| {});
    world.list(&["c1", "c2"]);
    assert_eq!(world.served(), ["c1 c1.example.", "c2 c2.example."]);
    world.advance(60_000);
    world.list(&["c2", "c3"]);
    assert_eq!(world.served().len(), 3);
    world.advance(4_999);
    assert_eq!(world.served().len(), 3);
    world.advance(1);
    assert_eq!(world.served(), ["c2 c2.example.", "c3 c3.example."]);
}

#[test]
fn list_does_not_undo_concurrent_events() {
    let mut world = InventoryFixture::new(|config| config.settings.linger = Duration::ZERO);
    world.list(&["c1"]);
    world.inventory.mirror.begin_list(world.now);
    world.event(event("c1", ContainerEventAction::Die));
    world.event(event("c2", ContainerEventAction::Stop));
    world.event(started("c3", "c3.example"));
    let list = ["c1", "c2"].map(|id| observed(id, &format!("{id}.example")));
    let actions = world.inventory.handle_list(list.to_vec(), world.now);
    world.apply(&actions);
    assert_eq!(world.served(), ["c3 c3.example."]);
    world.advance(10_000);
    world.list(&["c2"]);
    assert_eq!(world.served(), ["c2 c2.example."]);
}

#[test]
fn list_before_engine_cleanup_does_not_revive_a_container() {
    for linger in [0, 60] {
        let mut world =
            InventoryFixture::new(|config| config.settings.linger = Duration::from_secs(linger));
        world.list(&["c1", "c2"]);
        world.event(event("c1", ContainerEventAction::Die));
        // This list was requested after the event, but still contains the container.
        world.list(&["c1", "c2"]);
        world.advance(linger * 1_000);
        assert_eq!(world.served(), ["c2 c2.example."], "{linger}");
        // A later list is trusted again, and so are events.
        world.advance(10_000);
        world.list(&["c1", "c2"]);
        assert_eq!(world.served().len(), 2, "{linger}");
        world.event(event("c1", ContainerEventAction::Die));
        world.event(started("c1", "c1.example"));
        world.list(&["c2"]);
        world.advance(linger * 1_000);
        assert_eq!(world.served(), ["c2 c2.example."], "{linger}");
    }
}

#[test]
fn a_container_that_is_being_restarted_stays_on_standby() {
    let mut world = InventoryFixture::new(|_| {});
    world.event(started("c1", "web.example"));
    for _ in 0..3 {
        let ticket = world
            .event(event("c1", ContainerEventAction::Die))
            .inspect
            .remove(0);
        world.advance(100);
        assert_eq!(world.served(), ["c1 web.example."]);
        world.inspected(
            &ticket,
            ContainerInspectResult::Found(restarting("c1", "web.example")),
        );
        world.advance(60_000);
        assert_eq!(world.served(), ["c1 web.example. (standby)"]);
        world.event(started("c1", "web.example"));
        assert_eq!(world.served(), ["c1 web.example."]);
    }
    // The engine stops restarting the container.
    let ticket = world
        .event(event("c1", ContainerEventAction::Die))
        .inspect
        .remove(0);
    let mut exited = observed("c1", "web.example");
    exited.process = ProcessState::Stopped;
    world.inspected(&ticket, ContainerInspectResult::Found(exited));
    world.advance(5_000);
    assert!(world.served().is_empty());
}

#[test]
fn names_of_a_stopped_container_may_stay_until_it_is_removed() {
    let mut world = InventoryFixture::new(|config| config.settings.keeps_stopped = true);
    world.event(started("c1", "web.example"));
    world.event(event("c1", ContainerEventAction::Die));
    world.event(event("c1", ContainerEventAction::Stop));
    world.advance(4_999);
    assert_eq!(world.served(), ["c1 web.example."]);
    world.advance(1);
    assert_eq!(world.served(), ["c1 web.example. (standby)"]);
    // The list contains this container and a previously unknown one.
    let exited = ["c1", "c2"].map(|id| ContainerFacts {
        process: ProcessState::Stopped,
        ..observed(id, "web.example")
    });
    for _ in 0..2 {
        world.inventory.mirror.begin_list(world.now);
        let actions = world.inventory.handle_list(exited.to_vec(), world.now);
        world.apply(&actions);
        world.advance(60_000);
        let standby = ["c1", "c2"].map(|id| format!("{id} web.example. (standby)"));
        assert_eq!(world.served(), standby);
    }
    world.event(started("c1", "web.example"));
    world.event(event("c2", ContainerEventAction::Destroy));
    world.advance(5_000);
    assert_eq!(world.served(), ["c1 web.example."]);
    world.list(&[]);
    world.advance(5_000);
    assert!(world.served().is_empty() && world.inventory.verdicts.is_empty());
}

#[test]
fn stopped_container_with_own_address_loses_its_names_despite_keeps_stopped() {
    let mut world = InventoryFixture::new(|config| {
        config.settings.keeps_stopped = true;
        config.settings.own_networks = Some(Vec::new());
    });
    let requested = world.event(started("c1", "web.example"));
    let networks = json!({"Networks": {"lan": {"IPAddress": "192.0.2.7"}}});
    let found = ContainerFacts {
        networks: Some(ContainerNetworks::parse(&networks.to_string())),
        ..observed("c1", "web.example")
    };
    world.inspected(&requested.inspect[0], ContainerInspectResult::Found(found));
    assert_eq!(world.served(), ["c1 web.example."]);
    world.event(event("c1", ContainerEventAction::Die));
    world.event(event("c1", ContainerEventAction::Stop));
    world.advance(5_000);
    assert!(world.served().is_empty());
}

#[test]
fn an_engine_that_restarts_a_container_at_once_withdraws_nothing() {
    let mut world = InventoryFixture::new(|_| {});
    world.event(started("c1", "web.example"));
    let mut ended = world.event(event("c1", ContainerEventAction::Die));
    let ticket = ended.inspect.remove(0);
    let found = ContainerInspectResult::Found(restarting("c1", "web.example"));
    let inspected = world.inventory.handle_inspect(&ticket, found, world.now);
    world.advance(1_000);
    let begun = world.event(started("c1", "web.example"));
    // The inspection changes only the state of the container.
    assert_eq!(
        [ended, inspected, begun].each_ref().map(holds),
        [
            [Some(HoldReason::Stopped)],
            [Some(HoldReason::Stopped)],
            [None]
        ]
    );
    world.advance(60_000);
    assert_eq!(world.served(), ["c1 web.example."]);
}

#[test]
fn restarting_containers_in_a_list_are_on_standby() {
    let mut world = InventoryFixture::new(|_| {});
    world.list(&["c1"]);
    for id in ["c1", "c2"] {
        let list = vec![restarting(id, &format!("{id}.example"))];
        world.inventory.mirror.begin_list(world.now);
        let actions = world.inventory.handle_list(list, world.now);
        world.apply(&actions);
        world.advance(5_000);
        assert_eq!(world.served(), [format!("{id} {id}.example. (standby)")]);
    }
}

#[test]
fn healthy_only_and_zero_linger_do_not_wait_for_a_restart() {
    for adjust in [
        |config: &mut DockerConfig| config.settings.healthy_only = true,
        |config: &mut DockerConfig| config.settings.linger = Duration::ZERO,
    ] {
        let mut world = InventoryFixture::new(adjust);
        world.event(started("c1", "web.example"));
        world.event(event(
            "c1",
            ContainerEventAction::Health(HealthStatus::Healthy),
        ));
        assert_eq!(world.served(), ["c1 web.example."]);
        world.event(event("c1", ContainerEventAction::Die));
        let list = vec![restarting("c1", "web.example")];
        world.inventory.mirror.begin_list(world.now);
        let actions = world.inventory.handle_list(list, world.now);
        world.apply(&actions);
        world.advance(5_000);
        assert!(world.served().is_empty());
    }
}

#[test]
fn a_health_check_without_a_result_leads_to_an_inspection_and_changes_nothing() {
    let mut world = InventoryFixture::new(|config| {
        config.settings.healthy_only = true;
        config.settings.linger = Duration::ZERO;
    });
    world.run(observed("c1", "web.example"));
    let checked = event("c1", ContainerEventAction::Health(HealthStatus::Unknown));
    let ticket = world.event(checked.clone()).inspect.remove(0);
    assert_eq!(world.served(), ["c1 web.example."]);
    // Podman after unpause.
    world.inspected(
        &ticket,
        ContainerInspectResult::Found(observed("c1", "web.example")),
    );
    assert_eq!(world.served(), ["c1 web.example."]);
    let ticket = world.event(checked).inspect.remove(0);
    let mut unhealthy = observed("c1", "web.example");
    unhealthy.health = HealthStatus::Unhealthy;
    world.inspected(&ticket, ContainerInspectResult::Found(unhealthy));
    assert!(world.served().is_empty());
}

#[test]
fn requests_of_a_lost_connection_are_repeated() {
    let mut world = InventoryFixture::new(|_| {});
    assert_eq!(
        world
            .event(event("c1", ContainerEventAction::Start))
            .inspect
            .len(),
        1
    );
    world.inventory.mirror.forget_requests();
    assert_eq!(
        world
            .event(event("c1", ContainerEventAction::Start))
            .inspect
            .len(),
        1
    );
}

/// An inventory with a simulated record table and clock.
struct InventoryFixture {
    inventory: ContainerInventory,
    table: BTreeMap<RecordSource, BTreeSet<String>>,
    now: Instant,
}

impl InventoryFixture {
    fn new(adjust: impl FnOnce(&mut DockerConfig)) -> Self {
        let endpoint = EngineEndpoint::Unix("/run/docker.sock".into());
        let addresses = vec!["192.0.2.1".parse().unwrap()];
        let mut config = DockerConfig::new(TableLayerId(1), Arc::from("m"), endpoint, addresses);
        adjust(&mut config);
        let now = tokio::time::Instant::now().into_std();
        Self {
            inventory: inventory_without_images(Arc::new(config)),
            table: BTreeMap::new(),
            now,
        }
    }

    fn event(&mut self, event: ContainerEvent) -> ContainerInventoryActions {
        let actions = self.inventory.handle_event(event, self.now);
        self.apply(&actions);
        actions
    }

    /// Starts a container, and answers its inspection.
    fn run(&mut self, found: ContainerFacts) {
        let start = ContainerEvent {
            labels: Labels::clone(found.labels.as_ref().unwrap()),
            ..event(&found.id, ContainerEventAction::Start)
        };
        let request = self
            .event(start)
            .inspect
            .pop()
            .or_else(|| self.advance(50).inspect.pop())
            .unwrap();
        self.inspected(&request, ContainerInspectResult::Found(found));
    }

    fn inspected(
        &mut self,
        ticket: &ContainerInspectRequest,
        outcome: ContainerInspectResult,
    ) -> ContainerInventoryActions {
        let actions = self.inventory.handle_inspect(ticket, outcome, self.now);
        self.apply(&actions);
        actions
    }

    fn list(&mut self, ids: &[&str]) -> ContainerInventoryActions {
        self.inventory.mirror.begin_list(self.now);
        let list: Vec<ContainerFacts> = ids
            .iter()
            .map(|id| observed(id, &format!("{id}.example")))
            .collect();
        let actions = self.inventory.handle_list(list.clone(), self.now);
        self.apply(&actions);
        self.list_stopped(list);
        actions
    }

    /// Applies a complete list of all containers, and returns the inspections that it requests.
    fn list_stopped(&mut self, list: Vec<ContainerFacts>) -> Vec<ContainerInspectRequest> {
        self.inventory
            .mirror
            .begin_stopped_list(ListScope::All, self.now);
        let batch = self.inventory.handle_stopped_batch(list, self.now);
        self.apply(&batch);
        let end = self.inventory.handle_stopped_list_end(self.now);
        self.apply(&end);
        [batch.inspect, end.inspect].concat()
    }

    /// Lets time pass while the engine responds.
    fn advance(&mut self, millis: u64) -> ContainerInventoryActions {
        self.now += Duration::from_millis(millis);
        let actions = respond(&mut self.inventory, self.now);
        self.apply(&actions);
        self.advance_without_engine(0)
    }

    fn advance_without_engine(&mut self, millis: u64) -> ContainerInventoryActions {
        self.now += Duration::from_millis(millis);
        let actions = self.inventory.handle_timeout(self.now);
        self.apply(&actions);
        actions
    }

    fn apply(&mut self, actions: &ContainerInventoryActions) {
        for change in &actions.changes {
            if change.rows.is_empty() {
                assert!(
                    self.table.remove(&change.source).is_some(),
                    "nothing to withdraw"
                );
            } else {
                let line = |row: &RecordRow| {
                    let is_standby = row.state.standing != portolan_table::RowStanding::Active;
                    format!(
                        "{}{}",
                        row.owner,
                        if is_standby { " (standby)" } else { "" }
                    )
                };
                let rows = change.rows.iter().map(line).collect();
                self.table.insert(change.source.clone(), rows);
            }
        }
    }

    /// Asserts the invariants of the inventory.
    fn check(&self) {
        let verdicts = self.inventory.verdicts.values();
        let served = verdicts.clone().filter(|verdict| verdict.served.is_some());
        assert!(
            served
                .map(|verdict| verdict.source(&self.inventory.config))
                .eq(self.table.keys().cloned())
        );
        let own = verdicts.filter_map(|verdict| verdict.own_rows());
        assert_eq!(self.inventory.totals.containers, own.clone().count());
        assert_eq!(
            self.inventory.totals.names,
            own.map(|(records, _)| records.names().len()).sum::<usize>()
        );
        assert!(self.inventory.poll_timeout().is_none_or(|at| at > self.now));
    }

    fn served(&self) -> Vec<String> {
        let line = |(source, names): (&RecordSource, &BTreeSet<String>)| {
            let id = &source.workload().unwrap().id;
            let names: Vec<&str> = names.iter().map(String::as_str).collect();
            format!("{id} {}", names.join(" "))
        };
        self.table.iter().map(line).collect()
    }
}

/// Returns an inventory whose containers have no images, so that an event is enough to name one.
fn inventory_without_images(config: Arc<DockerConfig>) -> ContainerInventory {
    let mut inventory = ContainerInventory::new(config);
    inventory.images.is_bypassed = true;
    inventory
}

/// Lets the engine respond, without any news.
fn respond(inventory: &mut ContainerInventory, now: Instant) -> ContainerInventoryActions {
    inventory
        .mirror
        .responded_at
        .insert(WorkloadKind::Container, now);
    inventory.judge_where(|verdict| verdict.is_overdue, now)
}

/// Returns the reason for the hold of each change, none of which may be a withdrawal.
fn holds(actions: &ContainerInventoryActions) -> Vec<Option<HoldReason>> {
    actions
        .changes
        .iter()
        .map(|change| change.rows[0].state.hold)
        .collect()
}

fn event(id: &str, action: ContainerEventAction) -> ContainerEvent {
    ContainerEvent {
        id: Arc::from(id),
        action,
        name: Some(format!("name-{id}")),
        labels: Labels::default(),
        time: 0,
    }
}

fn started(id: &str, names: &str) -> ContainerEvent {
    ContainerEvent {
        labels: labels(names),
        ..event(id, ContainerEventAction::Start)
    }
}

fn observed(id: &str, names: &str) -> ContainerFacts {
    ContainerFacts {
        id: Arc::from(id),
        name: format!("name-{id}").into(),
        labels: Some(Arc::new(labels(names))),
        networks: Some(ContainerNetworks::default()),
        bindings: Some(Vec::new()),
        process: ProcessState::Running,
        ..ContainerFacts::default()
    }
}

fn restarting(id: &str, names: &str) -> ContainerFacts {
    ContainerFacts {
        process: ProcessState::Restarting,
        ..observed(id, names)
    }
}

fn labels(names: &str) -> Labels {
    if names.is_empty() {
        return Labels::default();
    }
    Labels::from_iter([("coredns.host.name".to_owned(), names.to_owned())])
}

#[test]
fn variables_are_fetched_once_and_do_not_delay_other_names() {
    let mut world = InventoryFixture::new(|config| config.settings.nginx_proxy = true);
    let requested = world.event(started("c1", "c1.example"));
    assert_eq!(world.served(), ["c1 c1.example."]);
    let [ticket] = &requested.inspect[..] else {
        panic!("{requested:?}");
    };
    let refused = world.inspected(ticket, ContainerInspectResult::Failed);
    assert!(refused.inspect.is_empty() && refused.changes.is_empty());
    let again = world.advance(100).inspect;
    let details = ContainerDetails {
        variables: NginxProxyVariables::from_environment(["VIRTUAL_HOST=app.example"]),
        ..ContainerDetails::default()
    };
    let found = ContainerFacts {
        details: Some(Arc::new(details)),
        ..observed("c1", "c1.example")
    };
    world.inspected(&again[0], ContainerInspectResult::Found(found));
    assert_eq!(world.served(), ["c1 app.example. c1.example."]);
    world.check();
    assert!(world.list(&["c1"]).inspect.is_empty());
    assert_eq!(world.served(), ["c1 app.example. c1.example."]);
}

#[test]
fn misspelled_target_is_a_fault_while_its_container_runs() {
    let mut world = InventoryFixture::new(|_| {});
    let mut start = started("c1", "web.example");
    let target = "containers".to_owned();
    start.labels.insert(crate::TARGET_LABEL, target);
    world.event(start.clone());
    let faults = world.inventory.faults();
    assert!(matches!(
        faults.first(),
        Some(ContainerProblem::Labels { faults, .. }) if faults.misspelt.is_some()
    ));
    world.event(event("c1", ContainerEventAction::Die));
    assert!(world.inventory.faults().is_empty());
    world.advance(5_000);
    world.event(start);
    assert_eq!(world.inventory.faults(), faults);
    assert_eq!(world.served(), ["c1 web.example."]);
}

#[test]
fn names_follow_the_own_address_of_a_container_without_a_gap() {
    let mut world =
        InventoryFixture::new(|config| config.settings.own_networks = Some(vec!["lan".to_owned()]));
    let in_lan = |address: Option<&str>| {
        let networks = address.map(|it| json!({"lan": {"IPAddress": it}}));
        let networks = json!({"Networks": networks});
        ContainerInspectResult::Found(ContainerFacts {
            networks: Some(ContainerNetworks::parse(&networks.to_string())),
            ..observed("c1", "web.example")
        })
    };
    let data = |actions: &ContainerInventoryActions| -> Vec<String> {
        actions
            .changes
            .iter()
            .flat_map(|change| &change.rows)
            .map(|row| format!("{:?}", row.rdata))
            .collect()
    };
    let requested = world.event(started("c1", "web.example"));
    assert_eq!((data(&requested).len(), requested.inspect.len()), (0, 1));
    let found = world.inspected(&requested.inspect[0], in_lan(Some("192.0.2.7")));
    assert_eq!(data(&found), ["A(192.0.2.7)"]);
    // After a restart the address differs. Until it is known, other containers with the same names
    // take precedence. The inspection requested at the exit is ignored.
    let died = world.event(event("c1", ContainerEventAction::Die));
    assert_eq!(world.served(), ["c1 web.example. (standby)"]);
    let requested = world.event(started("c1", "web.example"));
    let ignored = world.inspected(&died.inspect[0], in_lan(None));
    assert!(requested.changes.is_empty() && ignored.changes.is_empty());
    let found = world.inspected(&requested.inspect[0], in_lan(Some("192.0.2.8")));
    assert_eq!(data(&found), ["A(192.0.2.8)"]);
    assert_eq!(found.changes.len(), 1);
    assert_eq!(world.served(), ["c1 web.example."]);
    // It leaves the network, and its names point to the host.
    let requested = world.event(event("c1", ContainerEventAction::Network));
    let found = world.inspected(&requested.inspect[0], in_lan(None));
    assert_eq!(data(&found), ["A(192.0.2.1)"]);
    assert!(world.inventory.faults().is_empty());
    // A stopped container has no address, which is not a fault.
    let died = world.event(event("c1", ContainerEventAction::Die));
    let exited = ContainerInspectResult::Found(ContainerFacts {
        process: ProcessState::Stopped,
        networks: Some(ContainerNetworks::parse(
            r#"{"Networks": {"lan": {"IPAddress": ""}}}"#,
        )),
        ..observed("c1", "web.example")
    });
    let found = world.inspected(&died.inspect[0], exited);
    assert!(found.changes.is_empty() && world.inventory.faults().is_empty());
    let requested = world.event(started("c1", "web.example"));
    world.inspected(&requested.inspect[0], in_lan(None));
    // An address that the engine does not know is a fault while that lasts.
    for (address, faults) in [(Some(""), 1), (Some(""), 1), (Some("192.0.2.8"), 0)] {
        let requested = world.event(event("c1", ContainerEventAction::Network));
        world.inspected(&requested.inspect[0], in_lan(address));
        assert_eq!(world.inventory.faults().len(), faults, "{address:?}");
    }
}
