use std::collections::BTreeSet;
use std::time::Duration;

use portolan_table::LayerId;
use portolan_table::Row;
use portolan_table::Source;
use proptest::prelude::*;
use serde_json::json;

use super::inspections::MAX_INSPECT_RETRY;
use super::serving::MAX_FORMER;
use super::*;
use crate::details::Details;
use crate::endpoint::Endpoint;
use crate::list::List;
use crate::model::Action;
use crate::model::Event;
use crate::model::Health;
use crate::model::Inspected;
use crate::model::Kind;
use crate::model::Labels;
use crate::model::Observed;
use crate::model::Process;

mod networks;
mod patterns;
mod refusals;

#[test]
fn a_start_event_with_labels_is_served_at_once() {
    let mut world = World::new(|_| {});
    let actions = world.event(started("c1", "web.example"));
    assert_eq!(world.served(), ["c1 web.example."]);
    assert_eq!(actions.inspect, []);
    assert!(matches!(&actions.notices[..], [Notice::Started { .. }]));
    assert_eq!(
        (
            world.inventory.container_count(),
            world.inventory.name_count()
        ),
        (1, 1)
    );
}

#[test]
fn a_container_beyond_the_limit_is_left_out_and_reported() {
    let mut world = World::new(|_| {});
    for number in 0..=MAX_CONTAINERS {
        world.event(started(&format!("c{number}"), "web.example"));
    }
    assert_eq!(world.inventory.container_count(), MAX_CONTAINERS);
    let faults = world.inventory.faults();
    assert!(faults.iter().any(|it| matches!(it, Fault::TooMany { .. })));
}

#[test]
fn names_follow_the_addresses_of_the_host_unless_they_have_a_target() {
    let mut world =
        World::new(|config| config.host_ips = tokio::sync::watch::channel(Vec::new()).1);
    world.event(started("c1", "web.example"));
    let mut own = started("c2", "own.example");
    own.labels
        .insert(crate::TARGET_LABEL.to_owned(), "192.0.2.9".to_owned());
    world.event(own);
    let host_ips = vec!["192.0.2.2".parse().unwrap(), "2001:db8::2".parse().unwrap()];
    let actions = world.inventory.handle_host_ips(host_ips);
    let rows = actions.changes.iter().flat_map(|change| &change.rows);
    let rows: Vec<_> = rows
        .map(|row| format!("{} {:?}", row.owner, row.rdata))
        .collect();
    assert_eq!(
        rows,
        [
            "web.example. A(192.0.2.2)",
            "web.example. Aaaa(2001:db8::2)",
        ]
    );
}

#[test]
fn rows_outlive_their_container_by_the_linger_time() {
    for end in [Action::Die, Action::Stop, Action::Destroy] {
        let mut world = World::new(|_| {});
        world.event(started("c1", "web.example"));
        assert!(world.event(event("c1", end)).changes.is_empty());
        world.pass(4_999);
        assert_eq!(world.served(), ["c1 web.example."], "{end:?}");
        world.pass(1);
        assert!(world.served().is_empty(), "{end:?}");
        assert_eq!(
            (
                world.inventory.container_count(),
                world.inventory.name_count()
            ),
            (0, 0)
        );
        assert!(world.inventory.containers.is_empty() && world.inventory.alarms.is_empty());
    }
}

#[test]
fn a_restart_within_the_linger_time_changes_nothing() {
    let mut world = World::new(|_| {});
    world.event(started("c1", "web.example"));
    for action in [Action::Kill, Action::Die, Action::Stop] {
        world.event(event("c1", action));
        world.pass(1_000);
    }
    let start = world.event(started("c1", "web.example"));
    let restart = world.event(event("c1", Action::Restart));
    assert!(start.changes.is_empty() && start.notices.is_empty() && !restart.relist);
    world.pass(60_000);
    assert_eq!(world.served(), ["c1 web.example."]);
}

#[test]
fn a_second_death_does_not_prolong_the_linger_time() {
    let mut world = World::new(|_| {});
    world.event(started("c1", "web.example"));
    world.event(event("c1", Action::Die));
    world.pass(4_000);
    world.event(event("c1", Action::Destroy));
    world.pass(1_000);
    assert!(world.served().is_empty());
}

#[test]
fn without_linger_time_rows_go_at_once() {
    let mut world = World::new(|config| config.linger = Duration::ZERO);
    world.event(started("c1", "web.example"));
    world.event(event("c1", Action::Die));
    assert!(world.served().is_empty());
}

#[test]
fn containers_that_share_a_name_are_independent() {
    let mut world = World::new(|_| {});
    world.event(started("c1", "web.example"));
    world.event(started("c2", "web.example"));
    world.event(event("c1", Action::Die));
    world.pass(5_000);
    assert_eq!(world.served(), ["c2 web.example."]);
}

#[test]
fn a_name_is_gone_once_its_last_container_is() {
    let mut world = World::new(|config| config.linger = Duration::ZERO);
    let told = |world: &World, actions: Actions| {
        let news = world.inventory.news(actions.notices).into_iter();
        let stopped = news.filter_map(|notice| match notice {
            Notice::Stopped { hostnames, .. } => Some(format!("{hostnames:?}")),
            _ => None,
        });
        stopped.collect::<Vec<_>>()
    };
    world.event(started("c1", "web.example"));
    world.event(started("c2", "web.example,old.example"));
    world.event(started("c3", "web.example"));
    for (id, expected) in [
        ("c1", &[][..]),
        ("c2", &["[old.example.]"]),
        ("c3", &["[web.example.]"]),
    ] {
        let actions = world.event(event(id, Action::Die));
        assert_eq!(told(&world, actions), expected, "{id}");
    }
}

#[test]
fn paused_containers_stay() {
    let mut world = World::new(|_| {});
    world.event(started("c1", "web.example"));
    world.event(event("c1", Action::Pause));
    world.list(&["c1"]);
    world.event(event("c1", Action::Unpause));
    world.pass(60_000);
    assert_eq!(world.served(), ["c1 web.example."]);
}

#[test]
fn a_container_that_is_unpaused_but_unknown_is_served() {
    let mut world = World::new(|_| {});
    let mut unpaused = started("c1", "web.example");
    unpaused.action = Action::Unpause;
    world.event(unpaused);
    assert_eq!(world.served(), ["c1 web.example."]);
}

#[test]
fn a_renamed_container_keeps_its_rows_in_every_batch() {
    let mut world = World::new(|_| {});
    world.event(started("c1", "web.example"));
    let mut renamed = event("c1", Action::Rename);
    renamed.name = Some("other".to_owned());
    let actions = world.event(renamed);
    assert_eq!(actions.changes.len(), 2);
    assert_eq!(world.served(), ["c1 web.example."]);
    world.event(event("c1", Action::Die));
    world.pass(5_000);
    assert!(world.table.is_empty());
}

#[test]
fn an_event_without_labels_leads_to_an_inspection() {
    let mut world = World::new(|_| {});
    let ticket = world.event(event("c1", Action::Start)).inspect.remove(0);
    assert!(world.served().is_empty());
    world.inspected(&ticket, Inspected::Found(observed("c1", "web.example")));
    assert_eq!(world.served(), ["c1 web.example."]);
    let again = world.event(event("c1", Action::Start));
    assert_eq!(again.inspect, []);
}

#[test]
fn a_container_without_names_is_forgotten_after_its_inspection() {
    let mut world = World::new(|_| {});
    let ticket = world.event(event("c1", Action::Start)).inspect.remove(0);
    world.inspected(&ticket, Inspected::Found(observed("c1", "")));
    assert!(world.inventory.containers.is_empty());
}

#[test]
fn a_failed_inspection_is_tried_again_until_the_container_is_gone() {
    let mut world = World::new(|_| {});
    let mut tickets = world.event(event("c1", Action::Start)).inspect;
    for _ in 0..40 {
        world.inspected(&tickets[0], Inspected::Failed);
        assert!(world.pass(1).inspect.is_empty());
        let due = world.inventory.poll_timeout().unwrap();
        assert!(due - world.now <= MAX_INSPECT_RETRY);
        tickets = world.pass(10_000).inspect;
        assert_eq!(tickets.len(), 1);
    }
    world.inspected(&tickets[0], Inspected::Gone);
    assert!(world.inventory.containers.is_empty());
}

#[test]
fn an_inspection_of_a_former_life_is_not_taken_for_this_one() {
    let mut world = World::new(|_| {});
    let first = world.event(event("c1", Action::Start)).inspect.remove(0);
    world.event(event("c1", Action::Die));
    let second = world.event(event("c1", Action::Start)).inspect.remove(0);
    world.inspected(&first, Inspected::Gone);
    world.inspected(&second, Inspected::Found(observed("c1", "web.example")));
    assert_eq!(world.served(), ["c1 web.example."]);
}

#[test]
fn healthy_only_waits_for_the_health_check() {
    let mut world = World::new(|config| config.healthy_only = true);
    let ticket = world.event(started("c1", "web.example")).inspect.remove(0);
    assert!(world.served().is_empty());
    let mut starting = observed("c1", "web.example");
    starting.health = Health::Starting;
    world.inspected(&ticket, Inspected::Found(starting));
    assert!(world.served().is_empty());
    world.event(event("c1", Action::Health(Health::Healthy)));
    assert_eq!(world.served(), ["c1 web.example."]);
    world.event(event("c1", Action::Health(Health::Unhealthy)));
    world.pass(4_999);
    assert_eq!(world.served(), ["c1 web.example."]);
    world.pass(1);
    assert!(world.served().is_empty());
    world.event(event("c1", Action::Health(Health::Healthy)));
    assert_eq!(world.served(), ["c1 web.example."]);
}

#[test]
fn healthy_only_serves_a_container_without_a_check_when_it_runs() {
    let mut world = World::new(|config| config.healthy_only = true);
    let ticket = world.event(started("c1", "web.example")).inspect.remove(0);
    let mut unchecked = observed("c1", "web.example");
    unchecked.health = Health::Unchecked;
    world.inspected(&ticket, Inspected::Found(unchecked));
    assert_eq!(world.served(), ["c1 web.example."]);
    world.event(event("c1", Action::Die));
    assert!(world.event(started("c1", "web.example")).inspect.is_empty());
    assert_eq!(world.list(&["c1"]).inspect, []);
}

#[test]
fn a_late_health_event_does_not_bring_a_container_back() {
    let mut world = World::new(|_| {});
    world.event(started("c1", "web.example"));
    world.event(event("c1", Action::Die));
    world.event(event("c1", Action::Health(Health::Healthy)));
    world.event(event("c1", Action::Pause));
    world.pass(5_000);
    let mut late = started("c1", "web.example");
    late.action = Action::Health(Health::Healthy);
    world.event(late);
    assert!(world.served().is_empty());
}

#[test]
fn an_event_that_was_overtaken_is_ignored() {
    let mut world = World::new(|_| {});
    world.event(Event {
        time: 2_000_000_000,
        ..started("c1", "web.example")
    });
    world.event(Event {
        time: 1_000_000_000,
        ..event("c1", Action::Die)
    });
    world.pass(60_000);
    assert_eq!(world.served(), ["c1 web.example."]);
}

#[test]
fn an_engine_whose_clock_was_set_back_is_obeyed() {
    let mut world = World::new(|_| {});
    world.event(Event {
        time: 3_600_000_000_000,
        ..started("c1", "web.example")
    });
    world.event(Event {
        time: 1_000_000_000,
        ..event("c1", Action::Die)
    });
    world.pass(5_000);
    assert!(world.served().is_empty());
}

#[test]
fn a_restart_of_a_container_that_does_not_run_asks_for_a_list() {
    let mut world = World::new(|_| {});
    world.event(started("c1", "web.example"));
    world.event(event("c1", Action::Die));
    assert!(world.event(event("c1", Action::Restart)).relist);
    assert!(!world.event(event("c9", Action::Restart)).relist);
}

#[test]
fn a_list_adds_what_runs_and_lets_linger_what_is_gone() {
    let mut world = World::new(|_| {});
    world.list(&["c1", "c2"]);
    assert_eq!(world.served(), ["c1 c1.example.", "c2 c2.example."]);
    world.pass(60_000);
    world.list(&["c2", "c3"]);
    assert_eq!(world.served().len(), 3);
    world.pass(4_999);
    assert_eq!(world.served().len(), 3);
    world.pass(1);
    assert_eq!(world.served(), ["c2 c2.example.", "c3 c3.example."]);
}

#[test]
fn a_list_does_not_undo_what_events_said_meanwhile() {
    let mut world = World::new(|config| config.linger = Duration::ZERO);
    world.list(&["c1"]);
    world.inventory.begin_list(world.now);
    world.event(event("c1", Action::Die));
    world.event(event("c2", Action::Stop));
    world.event(started("c3", "c3.example"));
    let list = ["c1", "c2"].map(|id| observed(id, &format!("{id}.example")));
    let actions = world.inventory.handle_list(listing(&list), world.now);
    world.apply(&actions);
    assert_eq!(world.served(), ["c3 c3.example."]);
    world.list(&["c2"]);
    assert_eq!(world.served(), ["c2 c2.example."]);
}

#[test]
fn a_list_that_comes_before_the_engine_has_cleaned_up_brings_nobody_back() {
    for linger in [0, 60] {
        let mut world = World::new(|config| config.linger = Duration::from_secs(linger));
        world.list(&["c1", "c2"]);
        world.event(event("c1", Action::Die));
        // It was asked for after the event, and has the container all the same.
        world.list(&["c1", "c2"]);
        world.pass(linger * 1_000);
        assert_eq!(world.served(), ["c2 c2.example."], "{linger}");
        // What a later list says is true, and so is what an event says.
        world.pass(10_000);
        world.list(&["c1", "c2"]);
        assert_eq!(world.served().len(), 2, "{linger}");
        world.event(event("c1", Action::Die));
        world.event(started("c1", "c1.example"));
        world.list(&["c2"]);
        world.pass(linger * 1_000);
        assert_eq!(world.served(), ["c2 c2.example."], "{linger}");
    }
}

#[test]
fn a_container_that_is_being_restarted_stays_on_standby() {
    let mut world = World::new(|_| {});
    world.event(started("c1", "web.example"));
    for _ in 0..3 {
        let ticket = world.event(event("c1", Action::Die)).inspect.remove(0);
        world.pass(100);
        assert_eq!(world.served(), ["c1 web.example."]);
        world.inspected(&ticket, Inspected::Found(restarting("c1", "web.example")));
        world.pass(60_000);
        assert_eq!(world.served(), ["c1 web.example. (standby)"]);
        world.event(started("c1", "web.example"));
        assert_eq!(world.served(), ["c1 web.example."]);
    }
    // The engine gives it up.
    let ticket = world.event(event("c1", Action::Die)).inspect.remove(0);
    let mut exited = observed("c1", "web.example");
    exited.process = Process::Stopped;
    world.inspected(&ticket, Inspected::Found(exited));
    world.pass(5_000);
    assert!(world.served().is_empty());
}

#[test]
fn names_of_a_stopped_container_may_stay_until_it_is_removed() {
    let mut world = World::new(|config| config.keeps_stopped = true);
    world.event(started("c1", "web.example"));
    assert_eq!(world.event(event("c1", Action::Die)).inspect, []);
    world.event(event("c1", Action::Stop));
    world.pass(4_999);
    assert_eq!(world.served(), ["c1 web.example."]);
    world.pass(1);
    assert_eq!(world.served(), ["c1 web.example. (standby)"]);
    // A list has it, and one that was not known.
    let exited = ["c1", "c2"].map(|id| Observed {
        process: Process::Stopped,
        ..observed(id, "web.example")
    });
    for _ in 0..2 {
        world.inventory.begin_list(world.now);
        let actions = world.inventory.handle_list(listing(&exited), world.now);
        world.apply(&actions);
        world.pass(60_000);
        let standby = ["c1", "c2"].map(|id| format!("{id} web.example. (standby)"));
        assert_eq!(world.served(), standby);
    }
    world.event(started("c1", "web.example"));
    world.event(event("c2", Action::Destroy));
    world.pass(5_000);
    assert_eq!(world.served(), ["c1 web.example."]);
    world.list(&[]);
    world.pass(5_000);
    assert!(world.served().is_empty() && world.inventory.containers.is_empty());
}

#[test]
fn names_with_the_address_of_a_stopped_container_go_all_the_same() {
    let mut world = World::new(|config| {
        config.keeps_stopped = true;
        config.own_networks = Some(Vec::new());
    });
    let asked = world.event(started("c1", "web.example"));
    let networks = json!({"Networks": {"lan": {"IPAddress": "192.0.2.7"}}});
    let found = Observed {
        networks: Some(serde_json::from_value(networks).unwrap()),
        ..observed("c1", "web.example")
    };
    world.inspected(&asked.inspect[0], Inspected::Found(found));
    assert_eq!(world.served(), ["c1 web.example."]);
    world.event(event("c1", Action::Die));
    world.event(event("c1", Action::Stop));
    world.pass(5_000);
    assert!(world.served().is_empty());
}

#[test]
fn an_engine_that_restarts_a_container_at_once_changes_nothing() {
    let mut world = World::new(|_| {});
    world.event(started("c1", "web.example"));
    let mut ended = world.event(event("c1", Action::Die));
    let ticket = ended.inspect.remove(0);
    let found = Inspected::Found(restarting("c1", "web.example"));
    let inspected = world.inventory.handle_inspect(&ticket, found, world.now);
    world.pass(1_000);
    let begun = world.event(started("c1", "web.example"));
    for actions in [ended, inspected, begun] {
        assert_eq!(actions.changes, []);
    }
    world.pass(60_000);
    assert_eq!(world.served(), ["c1 web.example."]);
}

#[test]
fn a_list_tells_which_containers_are_being_restarted() {
    let mut world = World::new(|_| {});
    world.list(&["c1"]);
    for id in ["c1", "c2"] {
        let list = listing(&[restarting(id, &format!("{id}.example"))]);
        world.inventory.begin_list(world.now);
        let actions = world.inventory.handle_list(list, world.now);
        world.apply(&actions);
        world.pass(5_000);
        assert_eq!(world.served(), [format!("{id} {id}.example. (standby)")]);
    }
}

#[test]
fn names_of_the_well_and_those_without_linger_time_do_not_wait_for_a_restart() {
    for adjust in [
        |config: &mut Config| config.healthy_only = true,
        |config: &mut Config| config.linger = Duration::ZERO,
    ] {
        let mut world = World::new(adjust);
        world.event(started("c1", "web.example"));
        world.event(event("c1", Action::Health(Health::Healthy)));
        assert_eq!(world.served(), ["c1 web.example."]);
        assert_eq!(world.event(event("c1", Action::Die)).inspect, []);
        let list = listing(&[restarting("c1", "web.example")]);
        world.inventory.begin_list(world.now);
        let actions = world.inventory.handle_list(list, world.now);
        world.apply(&actions);
        world.pass(5_000);
        assert!(world.served().is_empty());
    }
}

#[test]
fn a_health_check_without_a_result_leads_to_an_inspection_and_changes_nothing() {
    let mut world = World::new(|config| {
        config.healthy_only = true;
        config.linger = Duration::ZERO;
    });
    world.event(started("c1", "web.example"));
    world.event(event("c1", Action::Health(Health::Healthy)));
    let checked = event("c1", Action::Health(Health::Unknown));
    let ticket = world.event(checked.clone()).inspect.remove(0);
    assert_eq!(world.served(), ["c1 web.example."]);
    // Podman after unpause.
    world.inspected(&ticket, Inspected::Found(observed("c1", "web.example")));
    assert_eq!(world.served(), ["c1 web.example."]);
    let ticket = world.event(checked).inspect.remove(0);
    let mut unhealthy = observed("c1", "web.example");
    unhealthy.health = Health::Unhealthy;
    world.inspected(&ticket, Inspected::Found(unhealthy));
    assert!(world.served().is_empty());
}

#[test]
fn what_was_asked_of_a_lost_connection_is_asked_again() {
    let mut world = World::new(|_| {});
    assert_eq!(world.event(event("c1", Action::Start)).inspect.len(), 1);
    world.inventory.forget_requests();
    assert_eq!(world.event(event("c1", Action::Start)).inspect.len(), 1);
}

#[test]
fn the_table_follows_any_events_and_ends_at_the_list() {
    proptest!(ProptestConfig::with_cases(2_000), |(
        steps in prop::collection::vec(step(), 0..60),
        live in prop::collection::btree_set(0_u8..6, 0..6),
        healthy_only in any::<bool>(),
    )| {
        let mut world = World::new(|config| config.healthy_only = healthy_only);
        // Who may still be served, by the reference: those seen running, until
        // the linger time after they were last seen so.
        for step in steps {
            world.step(step);
            world.check();
        }
        world.inventory.forget_requests();
        let before: BTreeSet<String> = world.served().into_iter().collect();
        let ids: Vec<String> = live.iter().map(|n| format!("c{n}")).collect();
        let ids: Vec<&str> = ids.iter().map(String::as_str).collect();
        let actions = world.list(&ids);
        for ticket in &actions.inspect {
            let (id, name) = (&ticket.id, format!("{}.example", ticket.id));
            let mut found = observed(id, &name);
            found.health = Health::Unchecked;
            world.inspected(ticket, Inspected::Found(found));
        }
        world.check();
        let expected: BTreeSet<String> = ids.iter().map(|id| format!("{id} {id}.example.")).collect();
        let served: BTreeSet<String> = world.served().into_iter().collect();
        let healthy = |entry: &&String| !healthy_only || world.is_settled_healthy(entry);
        let due: BTreeSet<String> = expected.iter().filter(healthy).cloned().collect();
        prop_assert!(due.is_subset(&served), "{due:?} {served:?}");
        prop_assert!(served.is_subset(&before.union(&expected).cloned().collect()));
        world.pass(5_000);
        world.check();
        let served: BTreeSet<String> = world.served().into_iter().collect();
        prop_assert_eq!(served, due);
    });
}

/// The inventory, a table and a clock.
struct World {
    inventory: Inventory,
    table: BTreeMap<Source, BTreeSet<String>>,
    now: Instant,
}

/// What may happen.
#[derive(Clone, Debug)]
enum Step {
    Event(u8, Action, bool),
    List(BTreeSet<u8>, Option<(u8, Action)>),
    Inspect(u8, bool),
    Pass(u64),
    Reconnect,
}

impl World {
    fn new(adjust: impl FnOnce(&mut Config)) -> Self {
        let endpoint = Endpoint::Unix("/run/docker.sock".into());
        let addresses = vec!["192.0.2.1".parse().unwrap()];
        let mut config = Config::new(LayerId(1), Arc::from("m"), endpoint, addresses);
        adjust(&mut config);
        let now = tokio::time::Instant::now().into_std();
        Self {
            inventory: Inventory::new(Arc::new(config)),
            table: BTreeMap::new(),
            now,
        }
    }

    fn event(&mut self, event: Event) -> Actions {
        let actions = self.inventory.handle_event(event, self.now);
        self.apply(&actions);
        actions
    }

    fn inspected(&mut self, ticket: &Ticket, outcome: Inspected) -> Actions {
        let actions = self.inventory.handle_inspect(ticket, outcome, self.now);
        self.apply(&actions);
        actions
    }

    fn list(&mut self, ids: &[&str]) -> Actions {
        self.inventory.begin_list(self.now);
        let list: Vec<Observed> = ids
            .iter()
            .map(|id| observed(id, &format!("{id}.example")))
            .collect();
        let actions = self.inventory.handle_list(listing(&list), self.now);
        self.apply(&actions);
        actions
    }

    fn pass(&mut self, millis: u64) -> Actions {
        self.now += Duration::from_millis(millis);
        let actions = self.inventory.handle_timeout(self.now);
        self.apply(&actions);
        actions
    }

    fn step(&mut self, step: Step) {
        match step {
            Step::Event(n, action, labeled) => {
                let name = format!("c{n}.example");
                let event = event(&format!("c{n}"), action);
                let labels = if labeled {
                    labels(&name)
                } else {
                    Labels::new()
                };
                self.event(Event { labels, ..event });
            }
            Step::List(ids, meanwhile) => {
                self.inventory.begin_list(self.now);
                if let Some((n, action)) = meanwhile {
                    self.step(Step::Event(n, action, true));
                }
                let observe = |n| observed(&format!("c{n}"), &format!("c{n}.example"));
                let list: Vec<Observed> = ids.into_iter().map(observe).collect();
                let actions = self.inventory.handle_list(listing(&list), self.now);
                self.apply(&actions);
            }
            Step::Inspect(n, fails) => {
                let id: Id = Arc::from(format!("c{n}"));
                let inspection = self.inventory.containers.get(&id).map(|c| c.inspection);
                let Some(Inspection::InFlight { generation, .. }) = inspection else {
                    return;
                };
                let found = Inspected::Found(observed(&id, &format!("{id}.example")));
                let outcome = if fails { Inspected::Failed } else { found };
                self.inspected(&Ticket { id, generation }, outcome);
            }
            Step::Pass(millis) => {
                self.pass(millis);
            }
            Step::Reconnect => self.inventory.forget_requests(),
        }
    }

    fn apply(&mut self, actions: &Actions) {
        for change in &actions.changes {
            if change.rows.is_empty() {
                assert!(
                    self.table.remove(&change.source).is_some(),
                    "nothing to withdraw"
                );
            } else {
                let line = |row: &Row| {
                    let is_standby = *row == row.clone().standby();
                    format!(
                        "{}{}",
                        row.owner,
                        if is_standby { " (standby)" } else { "" }
                    )
                };
                let rows = change.rows.iter().map(line).collect();
                self.table.insert(change.source.clone(), rows);
            }
        }
    }

    /// What holds at any time.
    fn check(&self) {
        assert_eq!(self.inventory.container_count(), self.table.len());
        let names: usize = self.table.values().map(BTreeSet::len).sum();
        assert_eq!(self.inventory.name_count(), names);
        for (id, container) in &self.inventory.containers {
            let lingers = container
                .served
                .as_ref()
                .is_some_and(|served| served.until.is_some());
            let is_alive = matches!(container.process, Process::Running | Process::Restarting);
            assert!(is_alive || lingers, "{container:?}");
            if let Some(served) = &container.served {
                let source = source(&self.inventory.config, id, &served.name);
                assert!(self.table.contains_key(&source));
            }
        }
        assert!(self.inventory.poll_timeout().is_none_or(|at| at > self.now));
    }

    fn is_settled_healthy(&self, entry: &str) -> bool {
        let id = entry.split(' ').next().unwrap();
        let container = self.inventory.containers.get(id);
        container.is_some_and(|c| matches!(c.health, Health::Healthy | Health::Unchecked))
    }

    fn served(&self) -> Vec<String> {
        let line = |(source, names): (&Source, &BTreeSet<String>)| {
            let Source::Container { id, .. } = source else {
                panic!("{source:?}");
            };
            let names: Vec<&str> = names.iter().map(String::as_str).collect();
            format!("{id} {}", names.join(" "))
        };
        self.table.iter().map(line).collect()
    }
}

fn event(id: &str, action: Action) -> Event {
    Event {
        id: Arc::from(id),
        action,
        name: Some(format!("name-{id}")),
        labels: Labels::new(),
        time: 0,
    }
}

fn started(id: &str, names: &str) -> Event {
    Event {
        labels: labels(names),
        ..event(id, Action::Start)
    }
}

fn observed(id: &str, names: &str) -> Observed {
    Observed {
        id: Arc::from(id),
        name: format!("name-{id}"),
        labels: labels(names),
        image: String::new(),
        details: None,
        checked_at: None,
        networks: None,
        process: Process::Running,
        health: Health::Unknown,
    }
}

fn restarting(id: &str, names: &str) -> Observed {
    Observed {
        process: Process::Restarting,
        ..observed(id, names)
    }
}

fn listing(containers: &[Observed]) -> List {
    let show = |observed: &Observed| {
        json!({
            "Id": &*observed.id,
            "Names": [format!("/{}", observed.name)],
            "Labels": observed.labels,
            "State": match observed.process {
                Process::Running => "running",
                Process::Restarting => "restarting",
                Process::Ended | Process::Stopped | Process::Removed => "exited",
            },
        })
    };
    let list: serde_json::Value = containers.iter().map(show).collect();
    List::new(list.to_string().into()).unwrap()
}

fn labels(names: &str) -> Labels {
    if names.is_empty() {
        return Labels::new();
    }
    Labels::from([("coredns.host.name".to_owned(), names.to_owned())])
}

fn action() -> impl Strategy<Value = Action> {
    prop::sample::select(vec![
        Action::Start,
        Action::Restart,
        Action::Die,
        Action::Stop,
        Action::Destroy,
        Action::Pause,
        Action::Unpause,
        Action::Rename,
        Action::Kill,
        Action::Health(Health::Healthy),
        Action::Health(Health::Unhealthy),
    ])
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        8 => (0_u8..6, action(), any::<bool>()).prop_map(|(n, a, l)| Step::Event(n, a, l)),
        2 => (prop::collection::btree_set(0_u8..6, 0..6), prop::option::of((0_u8..6, action())))
            .prop_map(|(ids, meanwhile)| Step::List(ids, meanwhile)),
        2 => (0_u8..6, any::<bool>()).prop_map(|(n, fails)| Step::Inspect(n, fails)),
        2 => (0_u64..7_000).prop_map(Step::Pass),
        1 => Just(Step::Reconnect),
    ]
}

#[test]
fn variables_are_asked_for_once_and_hold_up_no_other_name() {
    let mut world = World::new(|config| config.nginx_proxy = true);
    let asked = world.event(started("c1", "web.example"));
    assert_eq!(world.served(), ["c1 web.example."]);
    let [ticket] = &asked.inspect[..] else {
        panic!("{asked:?}");
    };
    let refused = world.inspected(ticket, Inspected::Failed);
    assert!(refused.inspect.is_empty() && refused.changes.is_empty());
    let again = world.pass(100).inspect;
    let details = Details {
        variables: serde_json::from_str(r#"["VIRTUAL_HOST=app.example"]"#).unwrap(),
        ..Details::default()
    };
    let found = Observed {
        details: Some(Arc::new(details)),
        ..observed("c1", "web.example")
    };
    world.inspected(&again[0], Inspected::Found(found));
    assert_eq!(world.served(), ["c1 app.example. web.example."]);
    world.check();
    assert!(world.list(&["c1"]).inspect.is_empty());
    assert_eq!(world.served(), ["c1 app.example. web.example."]);
}

#[test]
fn an_alias_that_was_hardly_meant_is_a_fault_while_its_container_runs() {
    let mut world = World::new(|_| {});
    let mut start = started("c1", "web.example");
    let target = "containers".to_owned();
    start.labels.insert(crate::TARGET_LABEL.to_owned(), target);
    world.event(start.clone());
    let faults = world.inventory.faults();
    assert!(
        matches!(faults.first(), Some(Fault::Labels { faults, .. }) if faults.misspelt.is_some())
    );
    world.event(event("c1", Action::Die));
    assert!(world.inventory.faults().is_empty());
    world.pass(5_000);
    world.event(start);
    assert_eq!(world.inventory.faults(), faults);
    assert_eq!(world.served(), ["c1 web.example."]);
}

#[test]
fn names_follow_the_own_address_of_a_container_without_a_gap() {
    let mut world = World::new(|config| config.own_networks = Some(vec!["lan".to_owned()]));
    let in_lan = |address: Option<&str>| {
        let networks = address.map(|it| json!({"lan": {"IPAddress": it}}));
        let networks = json!({"Networks": networks});
        Inspected::Found(Observed {
            networks: Some(serde_json::from_value(networks).unwrap()),
            ..observed("c1", "web.example")
        })
    };
    let data = |actions: &Actions| -> Vec<String> {
        let rows = actions.changes.iter().flat_map(|change| &change.rows);
        rows.map(|row| format!("{:?}", row.rdata)).collect()
    };
    let asked = world.event(started("c1", "web.example"));
    assert_eq!((data(&asked).len(), asked.inspect.len()), (0, 1));
    let found = world.inspected(&asked.inspect[0], in_lan(Some("192.0.2.7")));
    assert_eq!(data(&found), ["A(192.0.2.7)"]);
    // After a restart it has another one. Until that is known, whoever has its names has
    // them alone. What was asked at its death does not count.
    let died = world.event(event("c1", Action::Die));
    assert_eq!(world.served(), ["c1 web.example. (standby)"]);
    assert!(world.event(started("c1", "web.example")).changes.is_empty());
    let asked = world.inspected(&died.inspect[0], in_lan(None));
    assert_eq!((asked.changes.len(), asked.inspect.len()), (0, 1));
    let found = world.inspected(&asked.inspect[0], in_lan(Some("192.0.2.8")));
    assert_eq!(data(&found), ["A(192.0.2.8)"]);
    assert_eq!(found.changes.len(), 1);
    assert_eq!(world.served(), ["c1 web.example."]);
    // It leaves the network, and its names point to the host.
    let asked = world.event(event("c1", Action::Network));
    let found = world.inspected(&asked.inspect[0], in_lan(None));
    assert_eq!(data(&found), ["A(192.0.2.1)"]);
    assert!(world.inventory.faults().is_empty());
    // A stopped container has none, which is nothing to tell of.
    let died = world.event(event("c1", Action::Die));
    let exited = Inspected::Found(Observed {
        process: Process::Stopped,
        networks: serde_json::from_str(r#"{"Networks": {"lan": {"IPAddress": ""}}}"#).unwrap(),
        ..observed("c1", "web.example")
    });
    let found = world.inspected(&died.inspect[0], exited);
    assert!(found.changes.is_empty() && world.inventory.faults().is_empty());
    let asked = world.event(started("c1", "web.example"));
    world.inspected(&asked.inspect[0], in_lan(None));
    // An address that the engine does not know is a fault while that lasts.
    for (address, faults) in [(Some(""), 1), (Some(""), 1), (Some("192.0.2.8"), 0)] {
        let asked = world.event(event("c1", Action::Network));
        world.inspected(&asked.inspect[0], in_lan(address));
        assert_eq!(world.inventory.faults().len(), faults, "{address:?}");
    }
}

/// The owner of a container's rows.
fn source(config: &Config, id: &Id, name: &Arc<str>) -> Source {
    Kind::Container.source(Arc::clone(&config.member), Arc::clone(id), Arc::clone(name))
}
