//! Tests of the labels and variables that containers have from their images.

use portolan_table::{DesiredRecordStore, RecordPriority};
use portolan_text::{NamePattern, NamePatternPlaceholder, NamePatternSegment};

use super::*;
use crate::NamePatternConfig;
use crate::facts::image::{
    ContainerImage, ImageDefaults, ImageId, ImageInspectResult, ImageUnavailable,
};

const NAME: &str = "coredns.host.name";

#[test]
fn a_started_container_has_no_rows_until_its_image_is_known() {
    let mut world = with_images(|_| {});
    let requested = world.event(started("c1", "own.example"));
    let found = container("c1", "i1", &[(NAME, "own.example")]);
    world.inspected(&requested.inspect[0], ContainerInspectResult::Found(found));
    assert!(world.served().is_empty());
    world.answer_image(image(&[(NAME, "image.example")]));
    assert_eq!(world.served(), ["c1 own.example."]);
    world.check();
}

#[test]
fn a_created_container_is_inspected_so_that_its_start_needs_no_request() {
    let mut world = with_images(|_| {});
    let requested = world.event(ContainerEvent {
        action: ContainerEventAction::Create,
        ..started("c1", "own.example")
    });
    let found = ContainerFacts {
        process: ProcessState::Created,
        ..container("c1", "i1", &[(NAME, "own.example")])
    };
    world.inspected(&requested.inspect[0], ContainerInspectResult::Found(found));
    world.answer_image(image(&[]));
    world.event(started("c1", "own.example"));
    assert_eq!(world.served(), ["c1 own.example."]);
}

#[test]
fn a_list_supplies_the_image_if_inspections_are_refused() {
    let mut world = with_images(|_| {});
    let requested = world.event(started("c1", "own.example"));
    let refused = world.inspected(&requested.inspect[0], ContainerInspectResult::Refused);
    assert!(refused.relist);
    world.list_facts(vec![container("c1", "i1", &[(NAME, "own.example")])]);
    world.answer_image(image(&[]));
    assert_eq!(world.served(), ["c1 own.example."]);
}

#[test]
fn no_label_of_an_image_changes_the_records() {
    let own = [(NAME, "own.example")];
    let outcome = |built_in: &[(&str, &str)], is_inherited: bool| {
        let mut world = with_images(reads_everything);
        world.list_facts(vec![container("c1", "i1", &[&own, built_in].concat())]);
        world.answer_image(image(if is_inherited { built_in } else { &[] }));
        world.inventory.verdicts["c1"].records.clone()
    };
    let plain = outcome(&[], true);
    for label in [
        ("joyride.host.name", "a.example"),
        ("portolan.target", "203.0.113.66"),
        ("portolan.ttl", "86400"),
        ("portolan.check", "tcp:80"),
        ("portolan.names", "off"),
        ("portolan.publish", "true"),
        ("external-dns.io/hostname", "a.example"),
        ("traefik.http.routers.a.rule", "Host(`a.example`)"),
        ("caddy_1", "a.example"),
        ("hosts", "a"),
        ("hidden", "yes"),
        ("com.docker.compose.oneoff", "True"),
        ("com.docker.swarm.service.name", "a"),
    ] {
        assert_ne!(outcome(&[label], false), plain, "{label:?}");
        assert_eq!(outcome(&[label], true), plain, "{label:?}");

        let mut world = with_images(reads_everything);
        world.list_facts(vec![container("c1", "i1", &[label])]);
        assert!(world.served().is_empty(), "{label:?}");
        world.answer_image(image(&[label]));
        assert_eq!(world.served(), ["c1 name-c1.lan."], "{label:?}");
        assert_eq!(world.inventory.verdicts["c1"].origin.ignored(), [label.0]);
    }
}

#[test]
fn the_usual_labels_of_compose_and_of_images_need_no_request() {
    let mut world = with_images(reads_everything);
    let labels = [
        ("com.docker.compose.project", "shop"),
        ("com.docker.compose.service", "db"),
        ("com.docker.compose.container-number", "1"),
        ("com.docker.compose.oneoff", "False"),
        ("org.opencontainers.image.title", "db"),
    ];
    world.list_facts(vec![container("c1", "i1", &labels)]);
    assert_eq!(world.served(), ["c1 db.lan. name-c1.lan."]);
    assert!(!world.inventory.images.is_inspecting());
}

#[test]
fn names_stay_while_a_variable_waits_for_the_image() {
    let mut world = with_images(|config| {
        reads_everything(config);
        config.settings.nginx_proxy = true;
    });
    let requested = world.list_facts(vec![container("c1", "i1", &[])]);
    let environment = [
        "VIRTUAL_HOST_MULTIPORTS=bank.example:",
        "VIRTUAL_HOST=own.example",
    ];
    let details = ContainerDetails {
        variables: NginxProxyVariables::from_environment(environment),
        ..ContainerDetails::default()
    };
    let found = ContainerFacts {
        details: Some(Arc::new(details)),
        ..container("c1", "i1", &[])
    };
    let inspected = world.inspected(&requested.inspect[0], ContainerInspectResult::Found(found));
    assert!(inspected.changes.is_empty());
    let defaults = ImageDefaults::new(&Labels::default(), &[environment[0].to_owned()]);
    let answered = world.answer_image(ImageInspectResult::Found(defaults));
    let rows = answered.changes.iter().flat_map(|change| &change.rows);
    let names: Vec<_> = rows.map(|row| row.owner.to_string()).collect();
    assert_eq!(names, ["own.example."]);
}

#[test]
fn an_image_is_requested_once_and_forgotten_with_its_last_container() {
    let mut world = with_images(|_| {});
    let named = |id| container(id, "i1", &[(NAME, "own.example")]);
    world.list_facts(vec![named("c1"), named("c2")]);
    world.answer_image(image(&[]));
    world.event(event("c1", ContainerEventAction::Destroy));
    world.inventory.images.repeat_requests();
    world.run(named("c3"));
    assert_eq!(world.next_image_request(), None);

    for id in ["c2", "c3"] {
        world.event(event(id, ContainerEventAction::Destroy));
    }
    world.run(named("c4"));
    assert_eq!(world.next_image_request().as_deref(), Some("i1"));
}

#[test]
fn a_failure_lets_no_label_count_and_is_retried_and_reported() {
    let mut world = with_images(|_| {});
    world.list_facts(vec![container("c1", "i1", &[(NAME, "own.example")])]);
    world.answer_image(ImageInspectResult::Failed);
    assert_eq!(world.next_image_request(), None);
    assert!(world.inventory.faults().is_empty() && !world.inventory.is_inspecting());
    world.advance(3_000);
    world.answer_image(ImageInspectResult::Failed);
    assert!(world.served().is_empty());
    assert!(matches!(
        world.inventory.faults().first(),
        Some(ContainerProblem::ImageInspection { .. })
    ));
    world.advance(200);
    world.answer_image(image(&[]));
    assert_eq!(world.served(), ["c1 own.example."]);
    assert!(world.inventory.faults().is_empty());
}

#[test]
fn labels_count_after_a_refusal_until_the_image_is_described() {
    let mut world = with_images(|_| {});
    let labels = [(NAME, "bank.example")];
    world.list_facts(vec![container("c1", "i1", &labels)]);
    world.answer_image(ImageInspectResult::Unavailable(ImageUnavailable::Refused));
    world.advance(300_000);
    world.answer_image(ImageInspectResult::Failed);
    assert_eq!(world.served(), ["c1 bank.example."]);
    assert!(world.inventory.first_unchecked().is_some());
    world.advance(100);
    world.answer_image(image(&labels));
    assert!(world.served().is_empty() && world.inventory.first_unchecked().is_none());
}

#[test]
fn a_new_container_of_an_image_that_was_gone_waits_for_another_request() {
    let mut world = with_images(|_| {});
    let labels = [(NAME, "bank.example")];
    world.list_facts(vec![container("c1", "i1", &labels)]);
    world.answer_image(ImageInspectResult::Unavailable(ImageUnavailable::Gone));
    world.run(container("c2", "i1", &labels));
    assert_eq!(world.served(), ["c1 bank.example."]);
    world.answer_image(image(&labels));
    assert!(world.served().is_empty());
}

#[test]
fn earlier_rows_and_published_names_stay_while_the_image_is_awaited() {
    let named = || container("c1", "i1", &[(NAME, "own.example")]);
    let publishes = |config: &mut DockerConfig| {
        config.desired = Some(DesiredRecordStore::default());
        config.desires_all_names = true;
    };
    let mut first = with_images(publishes);
    first.list_facts(vec![named()]);
    first.answer_image(image(&[]));
    let snapshot = first.inventory.snapshot();

    for is_reload in [true, false] {
        let mut world = with_images(publishes);
        let taken_over = if is_reload {
            world.inventory.inherit(&snapshot, world.now)
        } else {
            world
                .inventory
                .restore(snapshot.items().collect(), world.now)
        };
        world.apply(&taken_over);
        let mut actions = world.list_facts(vec![named()]);
        world.inventory.complete_first_sync(world.now, &mut actions);
        assert!(actions.changes.is_empty());
        let (_, desired) = actions.desired.last().unwrap();
        assert_eq!(desired[0].priority, RecordPriority::Placeholder);
        assert!(desired[0].data.is_empty());
        world.advance(600_000);
        assert_eq!(world.served(), ["c1 own.example."]);

        let answered = world.answer_image(image(&[]));
        let (_, desired) = answered.desired.last().unwrap();
        assert_eq!(desired[0].priority, RecordPriority::Active);
        world.check();
    }
}

#[test]
fn publishers_hear_of_a_later_container_only_once_its_image_is_known() {
    let mut world = with_images(|config| {
        config.desired = Some(DesiredRecordStore::default());
        config.desires_all_names = true;
    });
    let mut actions = world.list_facts(Vec::new());
    world.inventory.complete_first_sync(world.now, &mut actions);

    let listed = world.list_facts(vec![container("c1", "i1", &[(NAME, "own.example")])]);
    assert!(listed.desired.iter().all(|(_, records)| records.is_empty()));

    let answered = world.answer_image(image(&[]));
    let (_, desired) = answered.desired.last().unwrap();
    assert_eq!(desired[0].priority, RecordPriority::Active);
}

#[test]
fn a_name_is_held_for_a_replacement_whose_image_is_awaited() {
    let mut world = with_images(|_| {});
    world.list_facts(vec![container("c1", "i1", &[(NAME, "own.example")])]);
    world.answer_image(image(&[]));
    world.event(ContainerEvent {
        action: ContainerEventAction::Create,
        ..started("c2", "own.example")
    });
    world.event(event("c1", ContainerEventAction::Destroy));
    world.run(container("c2", "i2", &[(NAME, "own.example")]));
    world.advance(60_000);
    assert_eq!(world.served(), ["c1 own.example."]);
}

/// The labels of the container `app`. Its first image has brought the first one.
const APP_LABELS: [(&str, &str); 2] =
    [(NAME, "bank.example"), ("joyride.host.name", "own.example")];

#[test]
fn an_inherited_label_stays_ignored_through_each_recreation() {
    let mut world = with_app();
    for (old, new, image_id) in [("c1", "c2", "i2"), ("c2", "c3", "i3")] {
        world.rename_to(old, "app-old");
        world.run_app(new, image_id);
        world.answer_image(image(&[(NAME, "shop.example")]));
        world.event(event(old, ContainerEventAction::Destroy));
        world.advance(600_000);
        assert_eq!(world.served(), [format!("{new} own.example.")]);
        assert_eq!(world.inventory.verdicts[new].origin.ignored(), [NAME]);
    }
    world.event(event("c3", ContainerEventAction::Destroy));
    assert!(world.inventory.config.recreated.all().is_empty());
}

#[test]
fn a_recreated_container_whose_image_is_known_never_has_the_inherited_name() {
    let mut world = with_app();
    let other = container("c9", "i2", &[(NAME, "other.example")]);
    world.run(other.clone());
    world.answer_image(image(&[]));
    world.rename_to("c1", "app-old");
    let listed = world.list_facts(vec![other, app("c2", "i2")]);
    let mut rows = listed.changes.iter().flat_map(|change| &change.rows);
    assert!(rows.all(|row| row.owner.to_string() == "own.example."));
    assert!(world.served().contains(&"c2 own.example.".to_owned()));
}

#[test]
fn a_label_that_the_user_has_moved_out_of_the_image_counts() {
    // The container was replaced as by Compose, or after a recreation that was undone or never finished.
    for (names, is_removed) in [
        (&["0123456789ab_app"][..], false),
        (&["app-old", "app", "backup"], false),
        (&["app-old"], true),
    ] {
        let mut world = with_app();
        for name in names {
            world.rename_to("c1", name);
        }
        if is_removed {
            world.event(event("c1", ContainerEventAction::Destroy));
        }
        world.run_app("c2", "i2");
        world.answer_image(image(&[]));
        let ignored = world.inventory.verdicts["c2"].origin.ignored();
        assert!(ignored.is_empty(), "{names:?}");
    }
}

#[test]
fn an_inherited_variable_stays_ignored_after_a_recreation() {
    let mut world = with_images(|config| config.settings.nginx_proxy = true);
    let environment = ["VIRTUAL_HOST=bank.example".to_owned()];
    let with_variable = |id, image_id| ContainerFacts {
        name: "app".into(),
        details: Some(Arc::new(ContainerDetails {
            variables: NginxProxyVariables::from_environment(&environment),
            ..ContainerDetails::default()
        })),
        ..container(id, image_id, &[])
    };
    world.list_facts(vec![with_variable("c1", "i1")]);
    let defaults = ImageDefaults::new(&Labels::default(), &environment);
    world.answer_image(ImageInspectResult::Found(defaults));
    world.rename_to("c1", "app-old");
    world.list_facts(vec![with_variable("c2", "i2")]);
    world.answer_image(image(&[]));
    let ignored = world.inventory.verdicts["c2"].origin.ignored();
    assert_eq!(ignored, ["VIRTUAL_HOST"]);
}

/// Returns an inventory in which `app` runs as `c1`.
fn with_app() -> InventoryFixture {
    let mut world = with_images(|_| {});
    world.list_facts(vec![app("c1", "i1")]);
    world.answer_image(image(&APP_LABELS[..1]));
    world
}

fn app(id: &str, image: &str) -> ContainerFacts {
    ContainerFacts {
        name: "app".into(),
        ..container(id, image, &APP_LABELS)
    }
}

impl InventoryFixture {
    fn rename_to(&mut self, id: &str, name: &str) {
        self.event(ContainerEvent {
            name: Some(name.to_owned()),
            ..event(id, ContainerEventAction::Rename)
        });
    }

    /// Starts a container called `app`, whose event has no labels.
    fn run_app(&mut self, id: &str, image: &str) {
        let requested = self.event(ContainerEvent {
            name: Some("app".to_owned()),
            ..event(id, ContainerEventAction::Start)
        });
        let found = ContainerInspectResult::Found(app(id, image));
        self.inspected(&requested.inspect[0], found);
    }

    fn list_facts(&mut self, list: Vec<ContainerFacts>) -> ContainerInventoryActions {
        self.inventory.mirror.begin_list(self.now);
        let actions = self.inventory.handle_list(list, self.now);
        self.apply(&actions);
        actions
    }

    fn next_image_request(&mut self) -> Option<ImageId> {
        let images = &mut self.inventory.images;
        images
            .take_new_request(self.now)
            .or_else(|| images.take_retry(self.now))
    }

    /// Answers the next request for an image, which must be due.
    fn answer_image(&mut self, result: ImageInspectResult) -> ContainerInventoryActions {
        let id = self.next_image_request().unwrap();
        let actions = self.inventory.handle_image(&id, result, self.now);
        self.apply(&actions);
        actions
    }
}

fn with_images(adjust: impl FnOnce(&mut DockerConfig)) -> InventoryFixture {
    let mut world = InventoryFixture::new(adjust);
    world.inventory.images.is_bypassed = false;
    world
}

fn reads_everything(config: &mut DockerConfig) {
    let pattern = |placeholder| {
        NamePattern(vec![
            NamePatternSegment::Value(placeholder),
            NamePatternSegment::Text(".lan".to_owned()),
        ])
    };
    config.derived = Some(NamePatternConfig {
        layer: TableLayerId(2),
        patterns: vec![
            pattern(NamePatternPlaceholder::Container),
            pattern(NamePatternPlaceholder::Service),
            pattern(NamePatternPlaceholder::Label("hosts".to_owned())),
        ],
        node: "node".into(),
    });
    config.desired = Some(DesiredRecordStore::default());
    config.settings.traefik_labels = true;
    config.settings.caddy_labels = vec!["caddy".to_owned()];
    config.settings.only = vec!["!hidden".parse().unwrap()];
}

fn container(id: &str, image: &str, labels: &[(&str, &str)]) -> ContainerFacts {
    ContainerFacts {
        labels: Some(Arc::new(label_map(labels))),
        image: "app".to_owned(),
        image_id: ContainerImage::Id(image.into()),
        ..observed(id, "")
    }
}

fn image(labels: &[(&str, &str)]) -> ImageInspectResult {
    ImageInspectResult::Found(ImageDefaults::new(&label_map(labels), &[]))
}

fn label_map(labels: &[(&str, &str)]) -> Labels {
    labels
        .iter()
        .map(|&(key, value)| (key.to_owned(), value.to_owned()))
        .collect()
}
