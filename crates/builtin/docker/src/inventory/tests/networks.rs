//! Tests of names that point to the container's own address.

use super::*;
use crate::verdict::location::ContainerAddressProblem;

#[test]
fn a_network_of_compose_is_found_by_the_name_in_the_compose_file() {
    for (networks, expected) in [
        (&["shop_default", "shop_lan"][..], "A(192.0.2.11)"),
        (&["lan", "shop_lan"], "A(192.0.2.10)"),
        // The `lan` network of another project does not match.
        (&["blog_lan", "shop_default"], "A(192.0.2.1)"),
    ] {
        for (own_networks, target) in [
            (Some(vec!["lan".to_owned()]), None),
            (None, Some("container:lan")),
        ] {
            let mut world =
                InventoryFixture::new(|config| config.settings.own_networks = own_networks);
            let listed = world.listed(&[in_networks("c1", target, networks)]);
            assert_eq!(data(&listed), [expected], "{networks:?} {target:?}");
        }
    }
}

#[test]
fn a_label_with_a_network_is_a_fault_until_the_container_is_in_it() {
    let mut world = InventoryFixture::new(|_| {});
    let container = |networks| in_networks("c1", Some("container:nonet"), networks);
    world.listed(&[container(&["shop_default", "shop_lan"])]);
    let faults: Vec<_> = world.inventory.faults().into_iter().collect();
    let [
        ContainerProblem::Address {
            name,
            fault: ContainerAddressProblem::NotInNetwork(problems),
            ..
        },
    ] = &faults[..]
    else {
        panic!("{faults:?}");
    };
    assert_eq!((&**name, problems.count), ("name-c1", 1));
    assert_eq!(
        problems.descriptions,
        ["portolan.target = \"container:nonet\": its networks are shop_default, shop_lan"]
    );
    world.listed(&[container(&["nonet"])]);
    assert!(world.inventory.faults().is_empty());
}

#[test]
fn a_network_is_a_fault_until_a_container_is_in_it() {
    let wanted = ["lan", "iott"].map(str::to_owned);
    let mut world =
        InventoryFixture::new(|config| config.settings.own_networks = Some(wanted.to_vec()));
    let in_lan = in_networks("c1", None, &["shop_lan"]);
    world.listed(&[in_lan.clone(), in_networks("c2", None, &["host"])]);
    assert!(world.inventory.faults().is_empty());
    let in_iot = in_networks("c3", None, &["shop_iot"]);
    let expected = ContainerProblem::UnknownNetwork {
        wanted: "iott".to_owned(),
        name: Arc::from("name-c3"),
        networks: "shop_iot".to_owned(),
    };
    for _ in 0..2 {
        world.listed(&[in_iot.clone(), in_lan.clone()]);
        assert_eq!(world.inventory.faults(), [expected.clone()].into());
    }
    world.listed(&[in_iot, in_networks("c4", None, &["iott"])]);
    assert!(world.inventory.faults().is_empty());
}

#[test]
fn containers_may_be_in_other_networks_than_those_that_names_point_to() {
    let mut world =
        InventoryFixture::new(|config| config.settings.own_networks = Some(vec!["lan".to_owned()]));
    let elsewhere = in_networks("c1", None, &["bridge"]);
    let listed = world.listed(&[elsewhere, in_networks("c2", None, &["lan"])]);
    assert!(world.inventory.faults().is_empty());
    assert_eq!(data(&listed), ["A(192.0.2.1)", "A(192.0.2.10)"]);
}

#[test]
fn address_reassigned_to_another_container_is_no_longer_served() {
    for (names, target) in [
        ("", None),
        ("b.example", Some("192.0.2.99")),
        ("b.example", Some("host")),
        ("b.example", None),
    ] {
        let mut world = InventoryFixture::new(|config| {
            config.settings.own_networks = Some(Vec::new());
            config.settings.linger = Duration::from_hours(1);
        });
        world.listed(&[in_networks("c1", None, &["lan"])]);
        let died = world
            .event(event("c1", ContainerEventAction::Die))
            .inspect
            .remove(0);
        world.advance(60_000);
        assert_eq!(world.served(), ["c1 web.example. (standby)"]);
        // A container with a different address does not displace it.
        world.start_with_address("c2", names, target, "192.0.2.11");
        assert!(world.is_served("c1"), "{names} {target:?}");
        world.start_with_address("c3", names, target, "192.0.2.10");
        assert!(!world.is_served("c1"), "{names} {target:?}");
        // The earlier inspection changes nothing, and the container returns with another address.
        world.inspected(
            &died,
            ContainerInspectResult::Found(restarting("c1", "web.example")),
        );
        assert!(!world.is_served("c1"), "{names} {target:?}");
        world.start_with_address("c1", "web.example", None, "192.0.2.12");
        assert!(world.is_served("c1"), "{names} {target:?}");
        world.check();
    }
}

#[test]
fn reassigned_address_is_also_detected_from_a_list() {
    let mut world = InventoryFixture::new(|config| {
        config.settings.own_networks = Some(Vec::new());
        config.settings.linger = Duration::from_hours(1);
    });
    world.listed(&[in_networks("c1", None, &["lan"])]);
    world.event(event("c1", ContainerEventAction::Die));
    let mut unnamed = in_networks("c2", None, &["lan"]);
    unnamed["Labels"] = json!({});
    world.listed(&[unnamed]);
    assert!(world.served().is_empty());
    world.check();
}

impl InventoryFixture {
    /// Starts a container, and answers any requested inspection with `address`.
    fn start_with_address(&mut self, id: &str, names: &str, target: Option<&str>, address: &str) {
        let mut start = started(id, names);
        if let Some(target) = target {
            start.labels.insert(crate::TARGET_LABEL, target);
        }
        let networks = json!({"Networks": {"lan": {"IPAddress": address}}});
        let found = ContainerFacts {
            labels: Some(Arc::new(start.labels.clone())),
            networks: Some(ContainerNetworks::parse(&networks.to_string())),
            ..observed(id, names)
        };
        for ticket in self.event(start).inspect {
            self.inspected(&ticket, ContainerInspectResult::Found(found.clone()));
        }
    }

    fn is_served(&self, id: &str) -> bool {
        self.served().iter().any(|line| line.starts_with(id))
    }

    /// Applies a container list with these JSON entries.
    fn listed(&mut self, containers: &[serde_json::Value]) -> ContainerInventoryActions {
        self.inventory.mirror.begin_list(self.now);
        let list = serde_json::Value::from(containers).to_string();
        let list = crate::engine::list::parse(&list);
        let actions = self.inventory.handle_list(list, self.now);
        self.apply(&actions);
        actions
    }
}

/// Builds the list entry of a container of the project `shop`. It has the address 192.0.2.10 in the
/// first of `networks` and consecutive addresses in the others.
fn in_networks(id: &str, target: Option<&str>, networks: &[&str]) -> serde_json::Value {
    let mut labels = labels("web.example");
    let project = "com.docker.compose.project".to_owned();
    labels.insert(project, "shop");
    if let Some(target) = target {
        labels.insert(crate::TARGET_LABEL, target);
    }
    let networks: serde_json::Map<String, serde_json::Value> = networks
        .iter()
        .zip(10..)
        .map(|(name, last)| {
            let address = format!("192.0.2.{last}");
            ((*name).to_owned(), json!({ "IPAddress": address }))
        })
        .collect();
    json!({
        "Id": id,
        "Names": [format!("/name-{id}")],
        "Labels": labels,
        "State": "running",
        "NetworkSettings": { "Networks": networks },
    })
}

/// Returns the record data of all emitted rows.
fn data(actions: &ContainerInventoryActions) -> Vec<String> {
    actions
        .changes
        .iter()
        .flat_map(|change| &change.rows)
        .map(|row| format!("{:?}", row.rdata))
        .collect()
}
