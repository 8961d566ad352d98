//! Tests of names that are derived from patterns.

use portolan_text::{NamePattern, NamePatternPlaceholder, NamePatternSegment};

use super::*;
use crate::naming::pattern::NamePatternConfig;
use crate::verdict::MAX_FORMER_NAMES;

/// An inventory together with the names that it has emitted to both layers.
struct PatternFixture {
    inventory: ContainerInventory,
    rows: BTreeMap<(TableLayerId, RecordSource), Vec<String>>,
    now: Instant,
}

#[test]
fn a_renamed_container_has_its_new_name_at_once_and_the_old_one_lingers() {
    let mut table = PatternFixture::new(NamePatternPlaceholder::Container);
    table.event("a", ContainerEventAction::Start);
    assert_eq!(table.derived(), ["a.lan."]);
    table.event("b", ContainerEventAction::Rename);
    assert_eq!(table.derived(), ["a.lan.", "b.lan."]);
    table.advance(4_999);
    assert_eq!(table.derived(), ["a.lan.", "b.lan."]);
    table.advance(1);
    assert_eq!(table.derived(), ["b.lan."]);
    assert_eq!(table.inventory.totals.names, 2);
}

#[test]
fn a_name_that_comes_back_is_not_withdrawn() {
    let mut table = PatternFixture::new(NamePatternPlaceholder::Container);
    table.event("a", ContainerEventAction::Start);
    table.event("b", ContainerEventAction::Rename);
    table.advance(1_000);
    table.event("a", ContainerEventAction::Rename);
    assert_eq!(table.derived(), ["a.lan.", "b.lan."]);
    table.advance(10_000);
    assert_eq!(table.derived(), ["a.lan."]);
    table.event("a", ContainerEventAction::Destroy);
    table.advance(5_000);
    assert!(table.rows.is_empty());
    assert!(table.inventory.verdicts.is_empty() && table.inventory.index.deadlines.is_empty());
}

#[test]
fn former_names_are_limited_and_removed_with_their_container() {
    let mut table = PatternFixture::new(NamePatternPlaceholder::Container);
    table.event("a", ContainerEventAction::Start);
    for number in 0..2 * MAX_FORMER_NAMES {
        table.event(&format!("n{number}"), ContainerEventAction::Rename);
    }
    assert_eq!(table.derived().len(), MAX_FORMER_NAMES + 1);
    table.event("z", ContainerEventAction::Destroy);
    table.advance(5_000);
    assert!(table.rows.is_empty(), "{:?}", table.rows);
}

#[test]
fn a_stopped_container_that_makes_room_for_its_replacement_is_held_with_its_last_name() {
    let mut table = PatternFixture::new(NamePatternPlaceholder::Container);
    table.event("cam", ContainerEventAction::Start);
    table.event("cam", ContainerEventAction::Stop);
    table.event("cam-old", ContainerEventAction::Rename);
    let created = ContainerEvent {
        name: Some("cam".to_owned()),
        labels: Labels::from_iter([("version".to_owned(), "2".to_owned())]),
        ..event("c2", ContainerEventAction::Create)
    };
    table.inventory.handle_event(created, table.now);
    for _ in 0..10 {
        assert_eq!(table.derived(), ["cam.lan."]);
        table.advance(5_000);
    }
}

#[test]
fn a_container_that_is_renamed_during_its_hold_has_the_new_name_on_standby() {
    let mut table = PatternFixture::new(NamePatternPlaceholder::Container);
    let mut config = DockerConfig::clone(&table.inventory.config);
    config.settings.keeps_stopped = true;
    table.inventory = inventory_without_images(Arc::new(config));
    table.event("a", ContainerEventAction::Start);
    table.event("a", ContainerEventAction::Stop);
    table.event("b", ContainerEventAction::Rename);
    table.advance(5_000);
    assert_eq!(table.derived(), ["b.lan."]);
}

#[test]
fn rename_does_not_affect_service_names() {
    let mut table = PatternFixture::new(NamePatternPlaceholder::Service);
    table.event("shop_db_1", ContainerEventAction::Start);
    assert_eq!(table.derived(), ["db.lan."]);
    table.event("0123456789ab_shop_db_1", ContainerEventAction::Rename);
    assert_eq!(table.derived(), ["db.lan."]);
    assert_eq!(table.rows.len(), 2);
}

#[test]
fn a_container_without_labels_is_inspected_for_its_name() {
    let mut table = PatternFixture::new(NamePatternPlaceholder::Container);
    let start = ContainerEvent {
        name: Some("plain".to_owned()),
        labels: Labels::from_iter([("image".to_owned(), "busybox".to_owned())]),
        ..event("c1", ContainerEventAction::Start)
    };
    let actions = table.inventory.handle_event(start, table.now);
    let [ticket] = &actions.inspect[..] else {
        panic!("{actions:?}");
    };
    let found = ContainerFacts {
        name: "plain".into(),
        ..observed("c1", "")
    };
    let found = ContainerInspectResult::Found(found);
    let actions = table.inventory.handle_inspect(ticket, found, table.now);
    table.apply(actions);
    assert_eq!(table.derived(), ["plain.lan."]);
}

#[test]
fn aliases_are_inspected_when_they_may_have_changed() {
    let mut table = PatternFixture::new(NamePatternPlaceholder::Alias);
    let found = |aliases: &[&str]| {
        let details = ContainerDetails {
            aliases: aliases.iter().map(|&alias| alias.to_owned()).collect(),
            ..ContainerDetails::default()
        };
        ContainerInspectResult::Found(ContainerFacts {
            name: "a".into(),
            details: Some(Arc::new(details)),
            ..observed("c1", "app.example")
        })
    };
    for (action, aliases) in [
        (ContainerEventAction::Start, &["db", "shop-db-1"][..]),
        (ContainerEventAction::Network, &["db"]),
        (ContainerEventAction::Network, &[]),
    ] {
        let requested = table.event("a", action);
        let [ticket] = &requested[..] else {
            panic!("{requested:?}");
        };
        let actions = table
            .inventory
            .handle_inspect(ticket, found(aliases), table.now);
        assert_eq!(actions.inspect, []);
        table.apply(actions);
        let expected: Vec<String> = aliases.iter().map(|it| format!("{it}.lan.")).collect();
        assert_eq!(table.derived(), expected);
    }
    // A new connection may have missed events.
    table.inventory.mirror.forget_requests();
    assert_eq!(table.event("a", ContainerEventAction::Unpause).len(), 1);
}

#[test]
fn name_clash_between_projects_is_reported_once() {
    let mut world = InventoryFixture::new(|config| {
        config.derived = Some(derived(NamePatternPlaceholder::Service));
    });
    let service = |id: &str, project: &str, target: &str| {
        let labels = [
            ("com.docker.compose.service", "db"),
            ("com.docker.compose.project", project),
            ("portolan.target", target),
        ]
        .map(|(key, value)| (key.to_owned(), value.to_owned()));
        ContainerEvent {
            labels: labels.into_iter().collect(),
            ..event(id, ContainerEventAction::Start)
        }
    };
    let mut faults = Vec::new();
    for (id, project, target, expected) in [
        ("c1", "shop", "host", 0),
        ("c2", "blog", "host", 0),
        ("c3", "shop", "192.0.2.7", 1),
        ("c4", "wiki", "192.0.2.8", 1),
    ] {
        let start = service(id, project, target);
        world.inventory.handle_event(start, world.now);
        world.now += Duration::from_secs(1);
        world.inventory.handle_timeout(world.now);
        faults = world.inventory.faults().into_iter().collect();
        assert_eq!(faults.len(), expected, "{id}: {faults:?}");
    }
    let [
        ContainerProblem::Clash {
            name,
            projects,
            instead,
        },
    ] = &faults[..]
    else {
        panic!("{faults:?}");
    };
    assert_eq!(name.to_string(), "db.lan.");
    assert_eq!(projects, &["shop", "blog"]);
    assert_eq!(instead, "{service}.{project}.lan");
}

#[test]
fn derived_names_follow_the_host_addresses() {
    let mut table = PatternFixture::new(NamePatternPlaceholder::Container);
    table.event("a", ContainerEventAction::Start);
    table.event("b", ContainerEventAction::Rename);
    let actions = table.inventory.handle_host_ips(Vec::new(), table.now);
    let rows = actions.changes.iter().flat_map(|change| &change.rows);
    assert_eq!(
        Vec::from_iter(rows.map(RecordRow::is_placeholder)),
        [true; 3]
    );
    table.apply(actions);
    let host_ips = vec!["192.0.2.7".parse().unwrap()];
    let actions = table.inventory.handle_host_ips(host_ips, table.now);
    table.apply(actions);
    assert_eq!(table.derived(), ["a.lan.", "b.lan."]);
}

/// Returns the single pattern `{placeholder}.lan`.
fn derived(placeholder: NamePatternPlaceholder) -> NamePatternConfig {
    let parts = vec![
        NamePatternSegment::Value(placeholder),
        NamePatternSegment::Text(".lan".to_owned()),
    ];
    NamePatternConfig {
        layer: TableLayerId(2),
        patterns: vec![NamePattern(parts)],
        node: "host-a".into(),
    }
}

impl PatternFixture {
    fn new(placeholder: NamePatternPlaceholder) -> Self {
        let world = InventoryFixture::new(|config| config.derived = Some(derived(placeholder)));
        Self {
            inventory: world.inventory,
            rows: BTreeMap::new(),
            now: world.now,
        }
    }

    /// Applies an event to the only container, which is called `name` afterwards. Returns the
    /// requested inspections.
    fn event(&mut self, name: &str, action: ContainerEventAction) -> Vec<ContainerInspectRequest> {
        let mut labels = labels("app.example");
        for key in ["service", "project"] {
            labels.insert(format!("com.docker.compose.{key}"), "db");
        }
        let event = ContainerEvent {
            name: Some(name.to_owned()),
            labels,
            ..event("c1", action)
        };
        let mut actions = self.inventory.handle_event(event, self.now);
        let requested = std::mem::take(&mut actions.inspect);
        self.apply(actions);
        requested
    }

    fn advance(&mut self, millis: u64) {
        self.now += Duration::from_millis(millis);
        let actions = respond(&mut self.inventory, self.now);
        self.apply(actions);
        let actions = self.inventory.handle_timeout(self.now);
        self.apply(actions);
    }

    fn apply(&mut self, actions: ContainerInventoryActions) {
        for change in actions.changes {
            let at = (change.layer, change.source);
            let names = change.rows.iter().map(|row| row.owner.to_string());
            self.rows.insert(at.clone(), names.collect());
            if change.rows.is_empty() {
                self.rows.remove(&at);
            }
        }
    }

    /// Returns the sorted names in the layer of derived names.
    fn derived(&self) -> Vec<&str> {
        let names: BTreeSet<&str> = self
            .rows
            .iter()
            .filter(|((layer, _), _)| layer.0 == 2)
            .flat_map(|(_, names)| names)
            .map(String::as_str)
            .collect();
        names.into_iter().collect()
    }
}
