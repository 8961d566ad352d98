//! Tests of inspections that are refused.

use super::*;

#[test]
fn refused_containers_are_retried_in_rotation_with_backoff() {
    let mut world = refusing(&["c1", "c2", "c3"]);
    let mut requested = Vec::new();
    for _ in 0..3_600 {
        for ticket in world.advance(1_000).inspect {
            requested.push(ticket.id.to_string());
            world.inspected(&ticket, ContainerInspectResult::Refused);
        }
    }
    assert_eq!(requested[..4], ["c1", "c2", "c3", "c1"]);
    // After 1, 2, 4 and more seconds, and then every 5 minutes.
    assert_eq!(requested.len(), 19);
}

#[test]
fn successful_retry_triggers_inspection_of_the_other_containers() {
    let mut world = refusing(&["c1", "c2", "c3"]);
    // A successful inspection of a new container says nothing about the refused ones.
    let ticket = world.event(started("c4", "d.example")).inspect.remove(0);
    let found = |id: &str| ContainerInspectResult::Found(observed(id, "web.example"));
    assert_eq!(world.inspected(&ticket, found("c4")).inspect, []);
    let again = world.advance(1_000).inspect.remove(0);
    let tickets = world.inspected(&again, found("c1")).inspect;
    let others: Vec<&str> = tickets.iter().map(|ticket| &*ticket.id).collect();
    assert_eq!(others, ["c2", "c3"]);
    assert_eq!(world.inventory.poll_timeout(), None);
}

#[test]
fn refusals_are_forgotten_with_their_containers() {
    let mut world = refusing(&["c1"]);
    world.event(event("c1", ContainerEventAction::Destroy));
    world.advance(1_000);
    assert_eq!(world.inventory.poll_timeout(), None);
    // Another connection may have another proxy.
    let mut world = refusing(&["c1"]);
    world.inventory.mirror.forget_requests();
    assert_eq!(world.inventory.poll_timeout(), None);
    assert_eq!(
        world
            .event(event("c1", ContainerEventAction::Unpause))
            .inspect
            .len(),
        1
    );
}

/// Returns a fixture with running containers whose inspections were refused.
fn refusing(ids: &[&str]) -> InventoryFixture {
    let mut world = InventoryFixture::new(|config| config.settings.healthy_only = true);
    for id in ids {
        let ticket = world.event(started(id, "web.example")).inspect.remove(0);
        let refused = world.inspected(&ticket, ContainerInspectResult::Refused);
        assert_eq!(refused.inspect, []);
    }
    world
}
