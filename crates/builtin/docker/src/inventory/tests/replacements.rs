//! Tests of containers whose replacement has been created, but has not started.

use super::*;
use crate::verdict::START_TIMEOUT;

const OLD: [&str; 1] = ["old web.example."];

#[test]
fn a_name_is_held_until_its_replacement_starts() {
    let mut world = replaced_by(created("web.example"), |_| {});
    assert_eq!(
        holds(&world.advance(5_000)),
        [Some(HoldReason::Replacement)]
    );
    world.advance(120_000);
    assert_eq!(world.served(), OLD);
    assert_eq!(holds(&world.event(started("new", "web.example"))), [None]);
    world.advance(5_000);
    assert_eq!(world.served(), ["new web.example."]);
}

#[test]
fn a_replacement_without_labels_is_recognized_when_it_takes_the_containers_name() {
    let mut world = replaced_by(created(""), |_| {});
    world.event(ContainerEvent {
        name: Some("name-old".to_owned()),
        ..event("new", ContainerEventAction::Rename)
    });
    world.advance(5_000);
    assert_eq!(world.served(), OLD);
}

#[test]
fn a_listed_replacement_that_never_starts_holds_the_name_for_a_limited_time() {
    let mut world = InventoryFixture::new(|_| {});
    world.event(started("old", "web.example"));
    let list = [ContainerFacts {
        process: ProcessState::Created,
        ..observed("new", "web.example")
    }];
    for _ in 0..START_TIMEOUT.as_secs() / 60 {
        world.inventory.handle_list(list.to_vec(), world.now);
        assert_eq!(world.served(), OLD);
        world.advance(60_000);
    }
    assert!(world.served().is_empty());
}

#[test]
fn an_unrelated_or_removed_container_or_an_explicit_setting_holds_nothing() {
    let mut removed = replaced_by(created("web.example"), |_| {});
    removed.event(event("new", ContainerEventAction::Destroy));
    let mut unlisted = replaced_by(created("web.example"), |_| {});
    unlisted.list(&[]);
    let unrelated = replaced_by(created("other.example"), |_| {});
    let fixed = replaced_by(created("web.example"), |config| {
        config.settings.is_linger_explicit = true;
    });
    for mut world in [removed, unlisted, unrelated, fixed] {
        assert_eq!(world.served(), OLD);
        world.advance(5_000);
        assert!(world.served().is_empty());
    }
}

/// Runs the container `old`, and removes it after the `creation` of another.
fn replaced_by(creation: ContainerEvent, adjust: fn(&mut DockerConfig)) -> InventoryFixture {
    let mut world = InventoryFixture::new(adjust);
    world.event(started("old", "web.example"));
    world.event(creation);
    world.event(event("old", ContainerEventAction::Destroy));
    world
}

fn created(names: &str) -> ContainerEvent {
    ContainerEvent {
        action: ContainerEventAction::Create,
        ..started("new", names)
    }
}
