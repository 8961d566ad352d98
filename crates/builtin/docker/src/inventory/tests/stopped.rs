//! Tests of the lists of stopped containers, and of the limit on those without rows.

use super::*;
use crate::ContainerMatchReason;
use crate::inventory::stopped::MAX_DESCRIBED;

#[test]
fn only_the_newest_exited_containers_are_kept_and_none_is_inspected() {
    let mut world = InventoryFixture::new(|_| {});
    // Podman lists in any order.
    let count = 3 * MAX_DESCRIBED;
    let list = (0..count).map(|index| exited(index * 7 % count, ""));
    assert_eq!(world.list_stopped(list.collect()), []);
    let newest: BTreeSet<_> = (count - MAX_DESCRIBED..count)
        .map(|number| exited(number, "").id)
        .collect();
    assert!(world.inventory.verdicts.keys().eq(&newest));
    assert!(world.inventory.mirror.get("e0").is_none());
    assert!(world.inventory.containers_to_confirm().is_empty());
    assert!(world.inventory.snapshot().has_all_ports);
}

#[test]
fn a_container_that_has_just_stopped_displaces_an_earlier_one() {
    let mut world = InventoryFixture::new(|config| config.settings.linger = Duration::ZERO);
    world.list(&["old"]);
    world.list_stopped(pile(MAX_DESCRIBED));
    world.event(event("old", ContainerEventAction::Stop));
    assert_eq!(world.inventory.verdicts.len(), MAX_DESCRIBED);
    let name = "old.example".parse().unwrap();
    let matches = world.inventory.snapshot().find_matches(&name);
    assert_eq!(matches[0].reason, ContainerMatchReason::Stopped);
    assert!(!world.inventory.verdicts.contains_key("e0"));
}

#[test]
fn jobs_that_keep_exiting_stay_within_the_limit() {
    let mut world = InventoryFixture::new(|config| config.settings.linger = Duration::ZERO);
    for number in 0..MAX_DESCRIBED + 50 {
        let id = format!("job{number}");
        world.event(started(&id, "job.example"));
        let request = world.event(event(&id, ContainerEventAction::Die)).inspect;
        world.inspected(&request[0], ContainerInspectResult::Refused);
    }
    assert_eq!(world.inventory.verdicts.len(), MAX_DESCRIBED);
}

#[test]
fn finished_jobs_do_not_displace_a_stopped_service() {
    let mut world = InventoryFixture::new(|_| {});
    let one_off = Labels::from_iter([("com.docker.compose.oneoff".to_owned(), "True".to_owned())]);
    let mut list = pile(2 * MAX_DESCRIBED);
    for job in &mut list[1..] {
        job.labels = Some(Arc::new(one_off.clone()));
    }
    assert_eq!(world.list_stopped(list), []);
    assert!(world.inventory.verdicts.contains_key("e0"));
}

#[test]
fn ports_are_awaited_while_the_list_is_slow_but_not_when_it_fails() {
    let mut inventory = InventoryFixture::new(|_| {}).inventory;
    inventory.handle_stopped_list_failure(StoppedListState::Overdue);
    assert!(!inventory.snapshot().has_all_ports);
    inventory.handle_stopped_list_failure(StoppedListState::Failed);
    assert!(inventory.snapshot().has_all_ports);
}

#[test]
fn a_container_with_a_name_is_kept_beyond_the_limit_and_confirmed() {
    let mut world = InventoryFixture::new(|config| config.settings.keeps_stopped = true);
    let mut list = pile(2 * MAX_DESCRIBED);
    list[0] = exited(0, "old.example");
    world.list_stopped(list);
    assert_eq!(world.served(), ["e0 old.example. (standby)"]);
    assert_eq!(world.inventory.verdicts.len(), MAX_DESCRIBED + 1);
    assert_eq!(
        world.inventory.containers_to_confirm(),
        ["e0".into()].into()
    );
}

#[test]
fn a_container_whose_name_needs_an_inspection_is_kept_until_that_has_ended() {
    let mut world = InventoryFixture::new(|config| {
        config.settings.keeps_stopped = true;
        config.settings.nginx_proxy = true;
    });
    for request in world.list_stopped(pile(MAX_DESCRIBED + 2)) {
        let variables = match &*request.id {
            "e0" => NginxProxyVariables::from_environment(["VIRTUAL_HOST=old.example"]),
            _ => NginxProxyVariables::default(),
        };
        let details = ContainerDetails {
            variables,
            ..ContainerDetails::default()
        };
        let found = ContainerFacts {
            details: Some(Arc::new(details)),
            process: ProcessState::Stopped,
            ..observed(&request.id, "")
        };
        world.inspected(&request, ContainerInspectResult::Found(found));
    }
    assert_eq!(world.served(), ["e0 old.example. (standby)"]);
    assert_eq!(world.inventory.verdicts.len(), MAX_DESCRIBED + 1);
}

#[test]
fn a_slow_list_does_not_undo_what_was_learned_meanwhile() {
    let mut world = InventoryFixture::new(|config| config.settings.keeps_stopped = true);
    world.list(&["silent"]);
    let mirror = &mut world.inventory.mirror;
    mirror.begin_stopped_list(ListScope::All, world.now);
    world.event(started("e0", "a.example"));
    world.event(event("e1", ContainerEventAction::Destroy));
    world.event(started("new", "new.example"));
    world.advance(60_000);
    let running = vec![observed("e0", "a.example"), observed("new", "new.example")];
    let listed = world.inventory.handle_list(running, world.now);
    world.apply(&listed);

    let batch = vec![
        exited(0, "a.example"),
        exited(1, "b.example"),
        observed("silent", "silent.example"),
    ];
    let listed = world.inventory.handle_stopped_batch(batch, world.now);
    world.apply(&listed);
    let ended = world.inventory.handle_stopped_list_end(world.now);
    world.apply(&ended);
    world.advance(5_000);
    assert_eq!(
        world.served(),
        [
            "e0 a.example.",
            "new new.example.",
            "silent silent.example. (standby)"
        ]
    );
}

#[test]
fn a_slow_list_does_not_revive_a_job_that_exceeds_the_limit() {
    let mut world = InventoryFixture::new(|config| config.settings.linger = Duration::ZERO);
    world.list_stopped(pile(MAX_DESCRIBED));
    let mut job = started("job", "job.example");
    job.labels.insert("com.docker.compose.oneoff", "True");
    world.event(job);
    world
        .inventory
        .mirror
        .begin_stopped_list(ListScope::All, world.now);
    world.event(event("job", ContainerEventAction::Stop));
    let batch = vec![observed("job", "job.example")];
    let actions = world.inventory.handle_stopped_batch(batch, world.now);
    assert!(actions.changes.is_empty());
}

#[test]
fn stored_names_of_stopped_containers_stay_until_the_engine_has_reported_them() {
    let mut world = InventoryFixture::new(|config| config.settings.keeps_stopped = true);
    world.list_stopped(vec![exited(0, "a.example"), exited(1, "b.example")]);
    let snapshot = world.inventory.snapshot();
    world.inventory = inventory_without_images(Arc::clone(&snapshot.config));
    world
        .inventory
        .restore(snapshot.items().collect(), world.now);
    let mut actions = world.inventory.handle_list(Vec::new(), world.now);
    world.inventory.complete_first_sync(world.now, &mut actions);
    world.apply(&actions);
    world
        .inventory
        .handle_stopped_list_failure(StoppedListState::Failed);
    world.advance(3_600_000);
    assert_eq!(world.served().len(), 2);
    assert_eq!(world.inventory.load_state(), LoadState::Unlisted);

    world.event(event("e0", ContainerEventAction::Destroy));
    assert_eq!(world.served(), ["e1 b.example. (standby)"]);
    world.list_stopped(Vec::new());
    assert!(world.served().is_empty());
    assert_eq!(world.inventory.load_state(), LoadState::Complete);
}

#[test]
fn a_container_that_podman_is_stopping_keeps_its_name_although_no_status_selects_it() {
    let mut world = InventoryFixture::new(|_| {});
    world.list(&["c1"]);
    world.inventory.handle_list(Vec::new(), world.now);
    let wanted = world.inventory.containers_to_confirm();
    assert_eq!(wanted, ["c1".into()].into());
    let mirror = &mut world.inventory.mirror;
    mirror.begin_stopped_list(ListScope::Only(wanted), world.now);
    let batch = vec![observed("c1", "c1.example")];
    let actions = world.inventory.handle_stopped_batch(batch, world.now);
    assert_eq!(holds(&actions), [None]);
    assert!(!actions.has_missed_start);

    // A server that starts meanwhile finds it among all containers.
    let mut world = InventoryFixture::new(|_| {});
    world.list_stopped(vec![observed("c1", "c1.example")]);
    assert_eq!(world.served(), ["c1 c1.example."]);
}

#[test]
fn a_container_that_has_lost_its_name_in_a_failed_removal_is_not_described() {
    let mut world = InventoryFixture::new(|_| {});
    let dead = ContainerFacts {
        name: Arc::default(),
        ..exited(0, "a.example")
    };
    world.list_stopped(vec![dead]);
    assert!(world.inventory.verdicts.is_empty());
}

/// Returns an exited container as Docker lists it. A higher number is a newer one.
fn exited(number: usize, names: &str) -> ContainerFacts {
    ContainerFacts {
        process: ProcessState::Stopped,
        created: number.try_into().ok(),
        bindings: None,
        ..observed(&format!("e{number}"), names)
    }
}

fn pile(count: usize) -> Vec<ContainerFacts> {
    (0..count).map(|number| exited(number, "")).collect()
}
