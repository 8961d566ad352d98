//! Histories of whole clusters, and what has to hold in each of them.
//!
//! N ledgers, a virtual clock, a network that loses, delays, reorders and
//! doubles, a membership that finds out late, wrongly or without telling, and
//! a world in which containers start and stop and processes crash, leave, come
//! back or stand still. A [`History`] is generated, so that a failure shrinks
//! to a short one, and prints as one line per step.
//!
//! Each process has a clock of its own that shows something else: what the
//! others' clocks show is never compared, so that there is no skew to try.
//!
//! What has to hold is in [`check`]. That the checks see anything is shown by
//! breaking the protocol: see [`Flaw`].

use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use self::history::HistoryStep;
use self::history::NetworkImpairment;
use self::history::SimulationHistory;
use self::votes::VotingScenario;
use self::world::ClusterSimulation;
use self::world::InjectedBug;

mod check;
mod history;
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
        first_old in 2..=5_usize,
        death in 0..20_000_u64,
    ) {
        let outcome = run_with_votes(&history, first_old, death);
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
    assert_eq!(run_with_votes(&history, 3, 9_000), Ok(()));
}

#[test]
fn false_failure_of_a_restarted_member_may_cause_a_gap() {
    // That happens if word of the death is heard, and word of the return is lost: with
    // one seed of four.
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
fn invariants_detect_injected_bugs() {
    for bug in [
        InjectedBug::NoRepair,
        InjectedBug::MergedRosters,
        InjectedBug::NoLeave,
        InjectedBug::EarlyWithdrawal,
    ] {
        assert!(is_detected(bug), "{bug:?}");
    }
}

/// Plays a history by the protocol.
fn run(history: &SimulationHistory) -> Result<(), String> {
    ClusterSimulation::new(history, None).play()
}

/// Plays a history in which members vote.
fn run_with_votes(history: &SimulationHistory, first_old: usize, death: u64) -> Result<(), String> {
    let mut world = ClusterSimulation::new(history, None);
    world.voting = Some(VotingScenario {
        first_old,
        death,
        ..VotingScenario::default()
    });
    world.play()
}

/// Whether one of some histories goes wrong with a flaw.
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

/// So many times the number of cases that `PROPTEST_CASES` says, 256 by
/// default. They are the same each time, so that whoever changes something else is not
/// told of a history that nobody has seen; `PROPTEST_RNG_SEED` asks for others.
fn cases(factor: f64) -> ProptestConfig {
    let config = ProptestConfig::default();
    let cases = (f64::from(config.cases) * factor).ceil();
    ProptestConfig {
        cases: format!("{cases:.0}").parse().unwrap(),
        failure_persistence: None,
        rng_seed: match config.rng_seed {
            RngSeed::Random => RngSeed::Fixed(1),
            seed @ RngSeed::Fixed(_) => seed,
        },
        ..config
    }
}
