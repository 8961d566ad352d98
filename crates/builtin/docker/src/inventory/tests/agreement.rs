//! The property test that the table, `explain` and `containers` agree.

use portolan_proto::Name;
use proptest::prelude::*;

use super::*;
use crate::ContainerMatchReason;

/// One random input. A number stands for a container.
#[derive(Clone, Debug)]
enum Step {
    /// An event, with or without labels.
    Event(u8, ContainerEventAction, bool),
    /// A list of running containers, and an event that arrives before it.
    List(BTreeSet<u8>, Option<(u8, ContainerEventAction)>),
    /// The result of the oldest inspection, which may fail.
    Inspect(bool),
    Pass(u64),
    Reconnect,
    Reload,
    Restart,
}

/// An inventory with the inspections that it waits for.
struct Simulation {
    world: InventoryFixture,
    requests: Vec<ContainerInspectRequest>,
}

const CONTAINERS: u8 = 6;

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1_000))]

    #[test]
    fn table_converges_to_the_list_after_any_events(
        steps in prop::collection::vec(step(), 0..60),
        live in prop::collection::btree_set(0..CONTAINERS, 0..6),
        healthy_only in any::<bool>(),
    ) {
        let world = InventoryFixture::new(|config| config.settings.healthy_only = healthy_only);
        let mut simulation = Simulation {
            world,
            requests: Vec::new(),
        };
        let end = [Step::Reconnect, Step::List(live.clone(), None)];
        for step in steps.into_iter().chain(end) {
            simulation.step(step);
            simulation.check();
        }
        while !simulation.requests.is_empty() {
            simulation.step(Step::Inspect(false));
        }
        for number in &live {
            let healthy = ContainerEventAction::Health(HealthStatus::Healthy);
            simulation.step(Step::Event(*number, healthy, true));
        }
        simulation.step(Step::Pass(5_000));
        simulation.check();
        let expected: Vec<_> = live
            .iter()
            .map(|number| format!("c{number} c{number}.example."))
            .collect();
        prop_assert_eq!(simulation.world.served(), expected);
    }
}

#[test]
fn a_restart_holds_a_name_for_its_replacement_only_if_a_running_server_does() {
    for (healthy_only, step) in [false, true]
        .into_iter()
        .flat_map(|only| [Step::Reconnect, Step::Reload, Step::Restart].map(|step| (only, step)))
    {
        let world = InventoryFixture::new(|config| config.settings.healthy_only = healthy_only);
        let mut simulation = Simulation {
            world,
            requests: Vec::new(),
        };
        simulation.step(Step::List([1].into(), None));
        simulation.step(Step::Event(
            1,
            ContainerEventAction::Health(HealthStatus::Healthy),
            true,
        ));
        simulation.step(step.clone());
        let created = ContainerFacts {
            process: ProcessState::Created,
            ..observed("new", "c1.example")
        };
        simulation.list(vec![created]);
        simulation.step(Step::Pass(5_000));
        assert_eq!(
            simulation.world.served().is_empty(),
            healthy_only,
            "{step:?}"
        );
    }
}

impl Simulation {
    fn step(&mut self, step: Step) {
        let world = &mut self.world;
        let actions = match step {
            Step::Event(number, action, has_labels) => {
                let labels = if has_labels {
                    labels(&format!("c{number}.example"))
                } else {
                    Labels::default()
                };
                world.event(ContainerEvent {
                    labels,
                    ..event(&format!("c{number}"), action)
                })
            }
            Step::List(numbers, meanwhile) => {
                world.inventory.mirror.begin_list(world.now);
                if let Some((number, action)) = meanwhile {
                    self.step(Step::Event(number, action, true));
                }
                return self.list(
                    numbers
                        .iter()
                        .map(|number| running(&format!("c{number}")))
                        .collect(),
                );
            }
            Step::Inspect(_) if self.requests.is_empty() => return,
            Step::Inspect(fails) => {
                let request = self.requests.remove(0);
                let outcome = match world.inventory.mirror.get(&request.id) {
                    _ if fails => ContainerInspectResult::Failed,
                    Some(_) => ContainerInspectResult::Found(running(&request.id)),
                    None => ContainerInspectResult::Gone,
                };
                world.inspected(&request, outcome)
            }
            Step::Pass(millis) => world.advance(millis),
            Step::Reconnect => {
                self.requests.clear();
                return world.inventory.mirror.forget_requests();
            }
            Step::Reload | Step::Restart => {
                let snapshot = world.inventory.snapshot();
                let before = std::mem::take(&mut world.table);
                world.inventory = inventory_without_images(Arc::clone(&snapshot.config));
                let actions = match step {
                    Step::Reload => world.inventory.inherit(&snapshot, world.now),
                    _ => world
                        .inventory
                        .restore(snapshot.items().collect(), world.now),
                };
                world.apply(&actions);
                assert_eq!(world.table, before);
                self.requests.clear();
                return;
            }
        };
        self.requests.extend(actions.inspect);
    }

    fn list(&mut self, list: Vec<ContainerFacts>) {
        let world = &mut self.world;
        let mut actions = world.inventory.handle_list(list.clone(), world.now);
        world.inventory.complete_first_sync(world.now, &mut actions);
        world.apply(&actions);
        self.requests.extend(actions.inspect);
        self.requests.extend(world.list_stopped(list));
    }

    /// Asserts that both reports give the same reason, and give none for a name that is in the table.
    fn check(&self) {
        self.world.check();
        let snapshot = self.world.inventory.snapshot();
        self.world.inventory.assert_indexes_are_current();
        for summary in snapshot.summaries(
            &Name::root(),
            &mut crate::SummaryCache::default(),
            self.world.now,
        ) {
            let name: Name = format!("{}.example", summary.id).parse().unwrap();
            let is_served = self
                .world
                .served()
                .iter()
                .any(|line| line.starts_with(&summary.id));
            let missing = summary
                .missing
                .map(|missing| missing.reason)
                .unwrap_or_default();
            let words = match snapshot.find_matches(&name).remove(0).reason {
                ContainerMatchReason::Served(_) => None,
                ContainerMatchReason::Stopped => Some("when it runs"),
                ContainerMatchReason::Unhealthy => Some("when its health check passes"),
                ContainerMatchReason::Pending => Some("has not reported"),
                other => panic!("{other:?}"),
            };
            assert_eq!(is_served, words.is_none(), "{name}: {missing}");
            assert!(
                words.is_none_or(|words| missing.contains(words)),
                "{name}: {missing}"
            );
        }
    }
}

fn running(id: &str) -> ContainerFacts {
    observed(id, &format!("{id}.example"))
}

fn step() -> impl Strategy<Value = Step> {
    let action = prop::sample::select(vec![
        ContainerEventAction::Create,
        ContainerEventAction::Start,
        ContainerEventAction::Restart,
        ContainerEventAction::Die,
        ContainerEventAction::Stop,
        ContainerEventAction::Destroy,
        ContainerEventAction::Pause,
        ContainerEventAction::Unpause,
        ContainerEventAction::Rename,
        ContainerEventAction::Network,
        ContainerEventAction::Health(HealthStatus::Healthy),
        ContainerEventAction::Health(HealthStatus::Unhealthy),
    ]);
    let list = (
        prop::collection::btree_set(0..CONTAINERS, 0..6),
        prop::option::of((0..CONTAINERS, action.clone())),
    );
    let event = (0..CONTAINERS, action, any::<bool>())
        .prop_map(|(number, action, has_labels)| Step::Event(number, action, has_labels));
    prop_oneof![
        16 => event,
        4 => list.prop_map(|(numbers, meanwhile)| Step::List(numbers, meanwhile)),
        6 => any::<bool>().prop_map(Step::Inspect),
        4 => (0_u64..7_000).prop_map(Step::Pass),
        3 => prop::sample::select(vec![Step::Reconnect, Step::Reload, Step::Restart]),
    ]
}

impl ContainerInventory {
    /// Asserts that the indexes, which follow each change, equal those that are built from all verdicts.
    fn assert_indexes_are_current(&self) {
        let mut fresh = Self::new(Arc::clone(&self.config));
        for verdict in self.verdicts.values() {
            fresh.reindex(&Verdict::default(), verdict);
            for row in verdict.derived_rows() {
                assert!(
                    self.by_name
                        .candidates(&row.owner)
                        .any(|id| *id == verdict.id)
                );
            }
        }
        assert_eq!(self.totals, fresh.totals);
        assert_eq!(self.by_network, fresh.by_network);
        assert_eq!(self.index.expected, fresh.index.expected);
    }
}
