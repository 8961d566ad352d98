//! A deterministic simulation of whole clusters, with property tests.
//!
//! It runs N replication state machines with a virtual clock, a network that loses, delays,
//! reorders and duplicates, and a membership layer whose events are late, wrong or lost. Containers
//! start and stop, and processes crash, leave, return or pause. Each [`SimulationHistory`] is
//! generated, so a failure shrinks to a short one, and prints as one line per step.
//!
//! Each process has its own clock with a different offset. Clocks are never compared, so there is
//! no skew to test.
//!
//! The invariants are in [`check`]. Deliberately breaking the protocol shows that they detect
//! violations: see [`InjectedBug`].

use proptest::prelude::*;

use self::history::{HistoryStep, NetworkImpairment, SimulationHistory};
use self::votes::VotingScenario;
use self::world::{ClusterSimulation, InjectedBug};

mod check;
mod history;
mod holds;
mod membership;
mod network;
mod process;
mod votes;
mod world;

proptest! {
    #![proptest_config(cases(6.0))]

    #[test]
    fn invariants_hold_with_two_to_four_members(history in history::histories(2..=4, 14)) {
        let outcome = run(&history);
        prop_assert!(outcome.is_ok(), "{}", outcome.unwrap_err());
    }
}

proptest! {
    #![proptest_config(cases(4.0))]

    #[test]
    #[ignore = "needs cpu-time"]
    fn invariants_hold_with_three_to_eight_members(history in history::histories(3..=8, 14)) {
        let outcome = run(&history);
        prop_assert!(outcome.is_ok(), "{}", outcome.unwrap_err());
    }
}

proptest! {
    #![proptest_config(cases(2.0))]

    #[test]
    fn invariants_hold_in_long_histories(history in history::histories(2..=5, 40)) {
        let outcome = run(&history);
        prop_assert!(outcome.is_ok(), "{}", outcome.unwrap_err());
    }
}

proptest! {
    #![proptest_config(cases(0.04))]

    #[test]
    fn invariants_hold_with_nine_to_nineteen_members(history in history::histories(9..=19, 10)) {
        let outcome = run(&history);
        prop_assert!(outcome.is_ok(), "{}", outcome.unwrap_err());
    }
}

proptest! {
    #![proptest_config(cases(0.008))]

    #[test]
    fn invariants_hold_with_twenty_to_fifty_members(history in history::histories(20..=50, 8)) {
        let outcome = run(&history);
        prop_assert!(outcome.is_ok(), "{}", outcome.unwrap_err());
    }
}

proptest! {
    #![proptest_config(cases(0.5))]

    #[test]
    fn broken_link_withdraws_no_healthy_target(
        history in history::histories(3..=5, 14),
        death in 0..20_000_u64,
    ) {
        let outcome = run_with_votes(&history, death);
        prop_assert!(outcome.is_ok(), "{}", outcome.unwrap_err());
    }
}

#[test]
fn vote_of_an_indirectly_reachable_member_expires() {
    let history = SimulationHistory {
        seed: 1,
        hosts: 3,
        impairment: NetworkImpairment {
            latency: 5,
            loss: 0,
            doubled: 0,
            lost_events: 0,
        },
        dead_hold: 0,
        steps: vec![
            (7_000, HistoryStep::Unplug(1, 2)),
            (40_000, HistoryStep::Heal),
        ],
    };
    assert_eq!(run_with_votes(&history, 9_000), Ok(()));
}

#[test]
fn false_failure_of_a_restarted_member_may_cause_a_gap() {
    // This happens if the failure event arrives and the rejoin event is lost, which is the case for
    // one seed in four.
    for seed in 0..40 {
        let history = SimulationHistory {
            seed,
            hosts: 2,
            impairment: NetworkImpairment {
                latency: 5,
                loss: 0,
                doubled: 0,
                lost_events: 50,
            },
            dead_hold: 0,
            steps: vec![
                (15_000, HistoryStep::Restart(0, 100)),
                (2_500, HistoryStep::FalseFailure(1, 0)),
            ],
        };
        assert_eq!(run(&history), Ok(()), "{history}");
    }
}

#[test]
fn a_set_that_was_passed_on_without_items_gets_them_from_its_owner() {
    let history = SimulationHistory {
        seed: 1,
        hosts: 3,
        impairment: NetworkImpairment {
            latency: 5,
            loss: 0,
            doubled: 0,
            lost_events: 0,
        },
        dead_hold: 0,
        // The burst is too large for deltas, so host 2 fetches the set from host 1.
        steps: vec![
            (7_000, HistoryStep::Unplug(0, 2)),
            (1_000, HistoryStep::Burst(0, 400)),
            (10_000, HistoryStep::Heal),
        ],
    };
    assert_eq!(run(&history), Ok(()));
    let unrepaired = ClusterSimulation::new(&history, Some(InjectedBug::NoItemRepair)).play();
    assert!(unrepaired.unwrap_err().contains("lacks the item"));
}

#[test]
fn invariants_detect_injected_bugs() {
    for bug in [
        InjectedBug::NoRepair,
        InjectedBug::MergedRosters,
        InjectedBug::NoLeave,
        InjectedBug::EarlyWithdrawal,
        InjectedBug::NoHold,
        InjectedBug::BlindHold,
    ] {
        assert!(is_detected(bug), "{bug:?}");
    }
}

/// Runs a history with the correct protocol.
fn run(history: &SimulationHistory) -> Result<(), String> {
    ClusterSimulation::new(history, None).play()
}

/// Runs a history in which members vote.
fn run_with_votes(history: &SimulationHistory, death: u64) -> Result<(), String> {
    let mut world = ClusterSimulation::new(history, None);
    world.voting = Some(VotingScenario {
        death,
        ..VotingScenario::default()
    });
    world.play()
}

/// Returns whether some generated history violates an invariant with the injected bug.
fn is_detected(bug: InjectedBug) -> bool {
    let config = ProptestConfig {
        failure_persistence: None,
        cases: 500,
        max_shrink_iters: 0,
        ..ProptestConfig::default()
    };
    let seed = proptest::test_runner::TestRng::deterministic_rng(config.rng_algorithm);
    let mut runner = proptest::test_runner::TestRunner::new_with_rng(config, seed);
    let outcome = runner.run(&history::histories(2..=8, 14), |history| {
        ClusterSimulation::new(&history, Some(bug))
            .play()
            .map_err(TestCaseError::fail)
    });
    outcome.is_err()
}

/// Configures `factor` times the number of cases in `PROPTEST_CASES` (256 by default). Outside
/// `just test-long`, a quarter of them run.
fn cases(factor: f64) -> ProptestConfig {
    let config = ProptestConfig::default();
    let share = match std::env::var_os("PORTOLAN_ALL_CASES") {
        Some(_) => 1.0,
        None => 0.25,
    };
    let cases = (f64::from(config.cases) * factor * share).ceil();
    ProptestConfig {
        cases: format!("{cases:.0}").parse().unwrap(),
        failure_persistence: None,
        ..config
    }
}
