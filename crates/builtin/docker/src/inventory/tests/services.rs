//! Tests of Swarm services.

use super::*;
use crate::engine::{lenient, swarm};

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
        (config.settings.swarm, config.settings.keeps_stopped) = (true, true);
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
