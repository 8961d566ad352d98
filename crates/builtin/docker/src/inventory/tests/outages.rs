//! Tests of linger times while the engine is away.

use super::*;

/// Returns an inventory with the default linger time of 5 s, whose container has just stopped.
fn with_stopped_container() -> InventoryFixture {
    let mut world = InventoryFixture::new(|_| {});
    world.run(observed("c1", "web.example"));
    world.event(event("c1", ContainerEventAction::Stop));
    world
}

#[test]
fn names_end_only_once_the_engine_has_responded_after_the_linger_time() {
    let mut world = with_stopped_container();
    world.advance(4_999);
    let ticket = world.advance_without_engine(1).inspect.remove(0);
    assert!(
        world
            .inspected(&ticket, ContainerInspectResult::Failed)
            .relist
    );
    world.event(event("c1", ContainerEventAction::Destroy));
    world.advance_without_engine(3_600_000);
    assert_eq!(world.served(), ["c1 web.example."]);
    world.check();
    world.advance(0);
    assert!(world.served().is_empty());
}

#[test]
fn one_inspection_shows_that_the_engine_is_there() {
    let mut world = with_stopped_container();
    let expiry = world.advance_without_engine(5_000);
    let found = world.inspected(&expiry.inspect[0], ContainerInspectResult::Gone);
    assert!(world.served().is_empty() && !expiry.relist && !found.relist);
}

#[test]
fn the_linger_time_starts_again_after_an_outage_and_only_pauses_for_a_reconnect() {
    for (before, away, has_failed, left) in [
        (0, 60_000, true, 5_000),
        (3_000, 100, true, 5_000),
        // The engine took longer than the linger time to stop its other containers.
        (10_000, 500, false, 5_000),
        (3_000, 2_500, false, 2_000),
        (4_950, 100, false, 50),
    ] {
        let mut world = with_stopped_container();
        world.advance_without_engine(before);
        let absence = EngineAbsence {
            since: world.now,
            has_failed,
        };
        world.advance_without_engine(away);
        world.inventory.handle_reconnect(absence, world.now);
        world.list(&[]);
        world.advance(left - 1);
        assert_eq!(world.served(), ["c1 web.example."], "{before} {away}");
        world.advance(1);
        assert!(world.served().is_empty(), "{before} {away}");
    }
}
