//! Tests of the state that is sent with the rows of a container.

use portolan_table::ItemState;

use super::*;

#[test]
fn a_change_of_health_alone_is_sent_once() {
    let mut world = InventoryFixture::new(|_| {});
    let start = world.event(started("c1", "web.example"));
    assert_eq!(states(&start), [ItemState::Running]);
    for (health, expected) in [
        (HealthStatus::Healthy, &[][..]),
        (HealthStatus::Unhealthy, &[ItemState::Unhealthy]),
        (HealthStatus::Unhealthy, &[]),
        (HealthStatus::Healthy, &[ItemState::Running]),
    ] {
        let actions = world.event(event("c1", ContainerEventAction::Health(health)));
        assert_eq!(states(&actions), expected, "{health:?}");
    }
}

#[test]
fn a_container_that_has_exited_is_stopped_until_it_is_known_to_restart() {
    let mut world = InventoryFixture::new(|_| {});
    world.event(started("c1", "web.example"));
    let died = world.event(event("c1", ContainerEventAction::Die));
    assert_eq!(states(&died), [ItemState::Stopped]);

    let found = ContainerInspectResult::Found(restarting("c1", "web.example"));
    let inspected = world.inspected(&died.inspect[0], found);
    assert_eq!(states(&inspected), [ItemState::Restarting]);

    let destroyed = world.event(event("c1", ContainerEventAction::Destroy));
    assert_eq!(states(&destroyed), [ItemState::Stopped]);
}

#[test]
fn earlier_rows_keep_their_state_until_the_engine_reports_it() {
    let mut world = InventoryFixture::new(|_| {});
    world.event(started("c1", "c1.example"));
    world.event(started("c2", "c2.example"));
    let failure = ContainerEventAction::Health(HealthStatus::Unhealthy);
    world.event(event("c2", failure));
    let snapshot = world.inventory.snapshot();
    let expected = [ItemState::Running, ItemState::Unhealthy];

    let mut reloaded = InventoryFixture::new(|_| {});
    let inherited = reloaded.inventory.inherit(&snapshot, world.now);
    assert_eq!(states(&inherited), expected);

    let mut restarted = InventoryFixture::new(|_| {});
    let stored = snapshot.items().collect();
    let restored = restarted.inventory.restore(stored, world.now);
    assert_eq!(states(&restored), expected);
}

fn states(actions: &ContainerInventoryActions) -> Vec<ItemState> {
    actions
        .changes
        .iter()
        .map(|change| change.source.workload().unwrap().facts().state)
        .collect()
}
