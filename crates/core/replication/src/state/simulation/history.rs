//! The generated scenarios of the simulation.

use std::fmt;
use std::ops::RangeInclusive;

use proptest::collection::vec;
use proptest::prelude::*;

/// A simulation scenario: the network conditions and a timed sequence of steps.
#[derive(Clone)]
pub(super) struct SimulationHistory {
    /// The seed of all random decisions.
    pub(super) seed: u64,
    /// Number of hosts.
    pub(super) hosts: usize,
    pub(super) impairment: NetworkImpairment,
    /// The time in milliseconds for which a failed member's records are kept, or 0 to hold them
    /// while its host is up.
    pub(super) dead_hold: u64,
    /// The steps, each with the time since the one before, in milliseconds.
    pub(super) steps: Vec<(u64, HistoryStep)>,
}

/// The latency, loss and duplication of a simulated network.
#[derive(Clone, Copy, Debug)]
pub(super) struct NetworkImpairment {
    /// The maximum latency in milliseconds. Latency is uniformly distributed.
    pub(super) latency: u64,
    /// The percentage of datagrams that are lost.
    pub(super) loss: u32,
    /// The percentage of datagrams that are duplicated.
    pub(super) doubled: u32,
    /// The percentage of membership events that are lost.
    pub(super) lost_events: u32,
}

/// One action in a simulation scenario. Host and container numbers wrap around, and impossible
/// steps are skipped.
#[derive(Clone, Copy, Debug)]
pub(super) enum HistoryStep {
    /// A container starts, or starts anew with another address.
    Start(usize, u64),
    /// A container stops.
    Stop(usize, u64),
    /// The given number of containers start at once.
    Burst(usize, u64),
    /// All containers stop at once.
    StopAll(usize),
    /// A process is killed.
    Crash(usize),
    /// A process shuts down gracefully.
    Leave(usize),
    /// A process starts.
    Boot(usize),
    /// A process is killed and starts again after that many milliseconds.
    Restart(usize, u64),
    /// A process shuts down gracefully and starts again after that many milliseconds.
    Upgrade(usize, u64),
    /// A process is suspended.
    Pause(usize),
    /// A suspended process continues.
    Resume(usize),
    /// The link from one host to another fails in that direction.
    Cut(usize, usize),
    /// The link between two hosts fails in both directions.
    Unplug(usize, usize),
    /// Hosts whose bit is set are cut off from the others.
    Split(u64),
    /// All links are restored.
    Heal,
    /// One member wrongly declares another dead.
    FalseFailure(usize, usize),
}

impl fmt::Display for SimulationHistory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "{} hosts, seed {}, {:?}",
            self.hosts, self.seed, self.impairment
        )?;
        writeln!(f, "dead_hold {} ms", self.dead_hold)?;
        let mut at = 0;
        for (gap, step) in &self.steps {
            at += gap;
            let seconds = at / 1_000;
            writeln!(f, "{seconds:>5}.{:03}  {step:?}", at % 1_000)?;
        }
        Ok(())
    }
}

impl fmt::Debug for SimulationHistory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f)?;
        fmt::Display::fmt(self, f)
    }
}

/// Generates histories with a number of hosts in `hosts` and at most `max_steps` steps.
pub(super) fn histories(
    hosts: RangeInclusive<usize>,
    max_steps: usize,
) -> impl Strategy<Value = SimulationHistory> {
    let gap = prop_oneof![4 => 0..50u64, 4 => 0..3_000u64, 1 => 3_000..20_000u64];
    let hold = prop_oneof![3 => Just(0u64), 1 => 1..6_000u64];
    (
        any::<u64>(),
        hosts,
        impairment(),
        hold,
        vec((gap, step()), 1..=max_steps),
    )
        .prop_map(
            |(seed, hosts, impairment, dead_hold, steps)| SimulationHistory {
                seed,
                hosts,
                impairment,
                dead_hold,
                steps,
            },
        )
}

fn impairment() -> impl Strategy<Value = NetworkImpairment> {
    let loss = prop_oneof![3 => Just(0u32), 3 => 0..5u32, 1 => 5..30u32];
    let doubled = prop_oneof![Just(0u32), 0..20u32];
    let lost_events = prop_oneof![2 => Just(0u32), 1 => 0..50u32];
    let latency = prop_oneof![1..5u64, 5..150u64];
    (latency, loss, doubled, lost_events).prop_map(|(latency, loss, doubled, lost_events)| {
        NetworkImpairment {
            latency,
            loss,
            doubled,
            lost_events,
        }
    })
}

fn step() -> impl Strategy<Value = HistoryStep> {
    let host = || 0..50usize;
    let container = || 0..5u64;
    let soon = || prop_oneof![0..500u64, 0..12_000u64];
    prop_oneof![
        6 => (host(), container()).prop_map(|(host, key)| HistoryStep::Start(host, key)),
        6 => (host(), container()).prop_map(|(host, key)| HistoryStep::Stop(host, key)),
        1 => (host(), 2..400u64).prop_map(|(host, count)| HistoryStep::Burst(host, count)),
        1 => host().prop_map(HistoryStep::StopAll),
        2 => host().prop_map(HistoryStep::Crash),
        2 => host().prop_map(HistoryStep::Leave),
        2 => host().prop_map(HistoryStep::Boot),
        3 => (host(), soon()).prop_map(|(host, after)| HistoryStep::Restart(host, after)),
        2 => (host(), soon()).prop_map(|(host, after)| HistoryStep::Upgrade(host, after)),
        1 => host().prop_map(HistoryStep::Pause),
        1 => host().prop_map(HistoryStep::Resume),
        2 => (host(), host()).prop_map(|(from, to)| HistoryStep::Cut(from, to)),
        1 => (host(), host()).prop_map(|(one, other)| HistoryStep::Unplug(one, other)),
        2 => any::<u64>().prop_map(HistoryStep::Split),
        3 => Just(HistoryStep::Heal),
        2 => (host(), host())
            .prop_map(|(viewer, subject)| HistoryStep::FalseFailure(viewer, subject)),
    ]
}
