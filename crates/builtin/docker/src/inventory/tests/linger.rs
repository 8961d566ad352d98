//! Tests of what `explain` learns about a container during its linger time.

use super::*;
use crate::Linger;

const LEFT: Duration = Duration::from_secs(5);

#[test]
fn an_end_is_announced_only_for_a_name_that_ends() {
    let stopped = || {
        let mut world = running(|_| {});
        world.event(event("c1", ContainerEventAction::Stop));
        world
    };
    assert_outlook(stopped(), Linger::Stopped(LEFT), false);

    let mut replaced = stopped();
    replaced.event(ContainerEvent {
        action: ContainerEventAction::Create,
        ..started("c2", "web.example")
    });
    assert_outlook(replaced, Linger::AwaitsReplacement, true);

    let mut crashed = running(|_| {});
    let request = crashed
        .event(event("c1", ContainerEventAction::Die))
        .inspect;
    let found = ContainerInspectResult::Found(restarting("c1", "web.example"));
    crashed.inspected(&request[0], found);
    assert_outlook(crashed, Linger::Restarting, true);

    let mut kept = running(|config| config.settings.keeps_stopped = true);
    kept.event(event("c1", ContainerEventAction::Stop));
    assert_outlook(kept, Linger::UntilRemoved, true);

    let mut unhealthy = running(|config| config.settings.healthy_only = true);
    let failure = ContainerEventAction::Health(HealthStatus::Unhealthy);
    unhealthy.event(event("c1", failure));
    assert_outlook(unhealthy, Linger::Unhealthy(LEFT), false);
}

fn running(adjust: fn(&mut DockerConfig)) -> InventoryFixture {
    let mut world = InventoryFixture::new(adjust);
    world.run(observed("c1", "web.example"));
    world
}

#[track_caller]
fn assert_outlook(mut world: InventoryFixture, expected: Linger, has_name_later: bool) {
    let linger = world.inventory.snapshot().linger("c1", world.now);
    assert_eq!(linger, Some(expected));
    world.advance(10_000);
    assert_eq!(!world.served().is_empty(), has_name_later);
}
