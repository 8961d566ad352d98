//! Tests of names that patterns make.

use portolan_text::Part;
use portolan_text::Pattern;
use portolan_text::Placeholder;

use super::*;
use crate::pattern::Derived;

/// An inventory, and the names in the two layers that it tells.
struct Table {
    inventory: Inventory,
    rows: BTreeMap<(LayerId, Source), Vec<String>>,
    now: Instant,
}

#[test]
fn a_renamed_container_has_its_new_name_at_once_and_the_old_one_lingers() {
    let mut table = Table::new(Placeholder::Container);
    table.event("a", Action::Start);
    assert_eq!(table.derived(), ["a.lan."]);
    table.event("b", Action::Rename);
    assert_eq!(table.derived(), ["a.lan.", "b.lan."]);
    table.pass(4_999);
    assert_eq!(table.derived(), ["a.lan.", "b.lan."]);
    table.pass(1);
    assert_eq!(table.derived(), ["b.lan."]);
    assert_eq!(table.inventory.name_count(), 2);
}

#[test]
fn a_name_that_comes_back_is_not_withdrawn() {
    let mut table = Table::new(Placeholder::Container);
    table.event("a", Action::Start);
    table.event("b", Action::Rename);
    table.pass(1_000);
    table.event("a", Action::Rename);
    assert_eq!(table.derived(), ["a.lan.", "b.lan."]);
    table.pass(10_000);
    assert_eq!(table.derived(), ["a.lan."]);
    table.event("a", Action::Die);
    table.pass(5_000);
    assert!(table.rows.is_empty());
    assert!(table.inventory.containers.is_empty() && table.inventory.alarms.is_empty());
}

#[test]
fn former_names_go_with_their_container_and_are_few() {
    let mut table = Table::new(Placeholder::Container);
    table.event("a", Action::Start);
    for name in 'b'..='z' {
        table.event(&name.to_string(), Action::Rename);
    }
    assert_eq!(table.derived().len(), MAX_FORMER + 1);
    table.event("z", Action::Destroy);
    table.pass(5_000);
    assert!(table.rows.is_empty(), "{:?}", table.rows);
}

#[test]
fn a_rename_does_not_touch_names_that_others_gave() {
    let mut table = Table::new(Placeholder::Service);
    table.event("shop_db_1", Action::Start);
    assert_eq!(table.derived(), ["db.lan."]);
    table.event("0123456789ab_shop_db_1", Action::Rename);
    assert_eq!(table.derived(), ["db.lan."]);
    assert_eq!(table.rows.len(), 2);
}

#[test]
fn a_container_without_labels_is_inspected_for_its_name() {
    let mut table = Table::new(Placeholder::Container);
    let start = Event {
        name: Some("plain".to_owned()),
        labels: Labels::from([("image".to_owned(), "busybox".to_owned())]),
        ..event("c1", Action::Start)
    };
    let actions = table.inventory.handle_event(start, table.now);
    let [ticket] = &actions.inspect[..] else {
        panic!("{actions:?}");
    };
    let found = Observed {
        name: "plain".to_owned(),
        ..observed("c1", "")
    };
    let found = Inspected::Found(found);
    let actions = table.inventory.handle_inspect(ticket, found, table.now);
    table.apply(actions);
    assert_eq!(table.derived(), ["plain.lan."]);
}

#[test]
fn names_in_networks_are_asked_for_when_they_may_have_changed() {
    let mut table = Table::new(Placeholder::Alias);
    let found = |aliases: &[&str]| {
        let details = Details {
            aliases: aliases.iter().map(|&alias| alias.to_owned()).collect(),
            ..Details::default()
        };
        Inspected::Found(Observed {
            name: "a".to_owned(),
            details: Some(Arc::new(details)),
            ..observed("c1", "app.example")
        })
    };
    for (action, aliases) in [
        (Action::Start, &["db", "shop-db-1"][..]),
        (Action::Network, &["db"]),
        (Action::Network, &[]),
    ] {
        let asked = table.event("a", action);
        let [ticket] = &asked[..] else {
            panic!("{asked:?}");
        };
        let told = table
            .inventory
            .handle_inspect(ticket, found(aliases), table.now);
        assert_eq!(told.inspect, []);
        table.apply(told);
        let expected: Vec<String> = aliases.iter().map(|it| format!("{it}.lan.")).collect();
        assert_eq!(table.derived(), expected);
    }
    // Another connection does not know what it has missed.
    table.inventory.forget_requests();
    assert_eq!(table.event("a", Action::Unpause).len(), 1);
}

#[test]
fn services_of_two_projects_with_one_name_and_two_addresses_are_told_of_once() {
    let mut world = World::new(|config| config.derived = Some(derived(Placeholder::Service)));
    let service = |id: &str, project: &str, target: &str| {
        let labels = [
            ("com.docker.compose.service", "db"),
            ("com.docker.compose.project", project),
            ("portolan.target", target),
        ];
        let labels = labels.map(|(key, value)| (key.to_owned(), value.to_owned()));
        Event {
            labels: labels.into(),
            ..event(id, Action::Start)
        }
    };
    let mut told = Vec::new();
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
        told = Vec::from_iter(world.inventory.faults());
        assert_eq!(told.len(), expected, "{id}: {told:?}");
    }
    let [
        Fault::Clash {
            name,
            projects,
            instead,
        },
    ] = &told[..]
    else {
        panic!("{told:?}");
    };
    assert_eq!(name.to_string(), "db.lan.");
    assert_eq!(projects, &["shop", "blog"]);
    assert_eq!(instead, "{service}.{project}.lan");
}

#[test]
fn names_by_patterns_follow_the_addresses_of_the_host() {
    let mut table = Table::new(Placeholder::Container);
    table.event("a", Action::Start);
    table.event("b", Action::Rename);
    let actions = table.inventory.handle_host_ips(Vec::new());
    table.apply(actions);
    assert!(table.rows.is_empty());
    let host_ips = vec!["192.0.2.7".parse().unwrap()];
    let actions = table.inventory.handle_host_ips(host_ips);
    table.apply(actions);
    assert_eq!(table.derived(), ["a.lan.", "b.lan."]);
}

/// One pattern, a value below `lan`.
fn derived(placeholder: Placeholder) -> Derived {
    let parts = vec![Part::Value(placeholder), Part::Text(".lan".to_owned())];
    Derived {
        layer: LayerId(2),
        patterns: vec![Pattern(parts)],
        node: "host-a".into(),
    }
}

impl Table {
    /// An inventory with one pattern, a value below `lan`.
    fn new(placeholder: Placeholder) -> Self {
        let world = World::new(|config| config.derived = Some(derived(placeholder)));
        Self {
            inventory: world.inventory,
            rows: BTreeMap::new(),
            now: world.now,
        }
    }

    /// Something happens to the one container, which has that name then. Gives what is
    /// asked for.
    fn event(&mut self, name: &str, action: Action) -> Vec<Ticket> {
        let mut labels = labels("app.example");
        for key in ["service", "project"] {
            labels.insert(format!("com.docker.compose.{key}"), "db".to_owned());
        }
        let event = Event {
            name: Some(name.to_owned()),
            labels,
            ..event("c1", action)
        };
        let mut actions = self.inventory.handle_event(event, self.now);
        let asked = std::mem::take(&mut actions.inspect);
        self.apply(actions);
        asked
    }

    /// Time goes by.
    fn pass(&mut self, millis: u64) {
        self.now += Duration::from_millis(millis);
        let actions = self.inventory.handle_timeout(self.now);
        self.apply(actions);
    }

    /// Does what the table does.
    fn apply(&mut self, actions: Actions) {
        for change in actions.changes {
            let at = (change.layer, change.source);
            let names = change.rows.iter().map(|row| row.owner.to_string());
            self.rows.insert(at.clone(), names.collect());
            if change.rows.is_empty() {
                self.rows.remove(&at);
            }
        }
    }

    /// The names in the layer of patterns, sorted.
    fn derived(&self) -> Vec<&str> {
        let of_patterns = self.rows.iter().filter(|((layer, _), _)| layer.0 == 2);
        let names = of_patterns.flat_map(|(_, names)| names);
        let names: BTreeSet<&str> = names.map(String::as_str).collect();
        names.into_iter().collect()
    }
}
