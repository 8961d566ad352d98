//! Tests of Swarm services.

use super::*;
use crate::engine::{lenient, swarm};
use crate::verdict::START_TIMEOUT;

#[test]
fn stopped_host_network_service_is_removed_by_the_first_list_after_linger() {
    let service = r#"[{"ID":"s","Spec":{"Labels":{"coredns.host.name":"a.lan"}}}]"#;
    let task = br#"[{"ID":"1","ServiceID":"s","NodeID":"a","Status":{"State":"running"},
        "NetworksAttachments":[{"Network":{"ID":"n","Spec":{"Name":"host"}}}]}]"#;
    let node = r#"[{"ID":"a","Status":{"Addr":"192.0.2.2"}}]"#;
    let list = |tasks: &[u8]| {
        swarm::join(
            lenient::list(service).unwrap(),
            tasks,
            lenient::list(node).unwrap(),
        )
        .unwrap()
    };
    let InventoryFixture {
        mut inventory, now, ..
    } = InventoryFixture::new(|config| {
        config.settings.swarm = true;
        config.settings.keeps_stopped = true;
    });
    inventory.handle_services(list(task), now);
    inventory.handle_services(list(b"[]"), now);
    let due = inventory.poll_timeout().unwrap();
    assert!(inventory.handle_timeout(due).relist_services);
    assert_eq!(inventory.totals.names, 1);
    for _ in 0..2 {
        inventory.handle_services(list(b"[]"), due);
        assert_eq!(inventory.totals.names, 0);
    }
}

#[test]
fn a_service_keeps_its_name_while_its_task_is_replaced() {
    let mut world = InventoryFixture::new(|config| config.settings.swarm = true);
    poll(&mut world, &["running"], 0);
    poll(&mut world, &["ready"], 0);
    for state in ["ready", "preparing", "starting", "failed"] {
        poll(&mut world, &[state], 15);
        assert_eq!(
            served(&world).mark,
            Some(HoldReason::Replacement),
            "{state}"
        );
    }
    poll(&mut world, &["running"], 15);
    assert_eq!(served(&world).mark, None);
}

#[test]
fn a_service_loses_its_name_if_no_task_is_wanted_or_none_starts_in_time() {
    let timeout = START_TIMEOUT.as_secs();
    for (tasks, seconds) in [(&[][..], 5), (&["pending"], timeout)] {
        let mut world = InventoryFixture::new(|config| config.settings.swarm = true);
        poll(&mut world, &["running"], 0);
        poll(&mut world, tasks, 0);
        for _ in 0..seconds {
            assert_eq!(world.table.len(), 1, "{tasks:?}");
            poll(&mut world, tasks, 1);
        }
        assert!(world.table.is_empty(), "{tasks:?}");
    }
}

#[test]
fn a_service_that_has_never_run_gets_no_name_and_holds_no_other() {
    let mut world = InventoryFixture::new(|config| config.settings.swarm = true);
    world.event(started("c1", "a.lan"));
    world.event(event("c1", ContainerEventAction::Destroy));
    poll(&mut world, &["starting"], 0);
    world.advance(5_000);
    assert!(world.table.is_empty());
}

#[test]
fn a_server_that_restarts_during_an_update_keeps_the_name_of_the_service() {
    let mut world = InventoryFixture::new(|config| config.settings.swarm = true);
    poll(&mut world, &["running"], 0);
    let snapshot = world.inventory.snapshot();
    world.inventory = inventory_without_images(Arc::clone(&snapshot.config));
    world
        .inventory
        .restore(snapshot.items().collect(), world.now);
    poll(&mut world, &["starting"], 1);
    assert_eq!(served(&world).mark, Some(HoldReason::Replacement));
}

/// Lets `seconds` pass, and lists one service whose wanted tasks are in these `states`.
fn poll(world: &mut InventoryFixture, states: &[&str], seconds: u64) {
    world.advance(seconds * 1_000);
    let service = r#"[{"ID":"s","Spec":{"Labels":{"coredns.host.name":"a.lan"}}}]"#;
    let node = r#"[{"ID":"a","Status":{"Addr":"192.0.2.2"}}]"#;
    let tasks: serde_json::Value = states
        .iter()
        .map(|state| json!({ "ServiceID": "s", "NodeID": "a", "Status": { "State": state } }))
        .collect();
    let list = swarm::join(
        lenient::list(service).unwrap(),
        tasks.to_string().as_bytes(),
        lenient::list(node).unwrap(),
    );
    let actions = world.inventory.handle_services(list.unwrap(), world.now);
    world.apply(&actions);
}

fn served(world: &InventoryFixture) -> &Served {
    world.inventory.verdicts["s"].served.as_ref().unwrap()
}
