//! Tests of a member whose process does not run for a while.

use tokio::runtime::{Builder, Runtime};

use super::*;

#[test]
fn member_stalled_for_three_seconds_is_not_declared_dead() {
    assert!(!is_declared_dead(27, Duration::from_secs(3)));
}

#[test]
fn member_stalled_for_seven_seconds_is_declared_dead() {
    assert!(is_declared_dead(28, Duration::from_secs(7)));
}

/// A node with a runtime and a clock of its own, which runs only when the test lets it.
struct SimulatedProcess {
    node: TestNode,
    _clock: SteppedClock,
    runtime: Runtime,
}

/// The time for which a process runs before the next has its turn.
const TIME_SLICE: Duration = Duration::from_millis(5);

/// Stalls one of three members, and returns whether another declares it dead, then or later.
fn is_declared_dead(test: u8, stall: Duration) -> bool {
    let mut processes = [1, 2, 3].map(|host| SimulatedProcess::start(ip(test, host)));
    let seed = processes[0].node.gossip.address();
    for process in &processes[1..] {
        let gossip = process.node.gossip.clone();
        process
            .runtime
            .spawn(async move { gossip.join(seed).await });
    }
    run(&processes, Duration::from_secs(2));
    let [others @ .., stalled] = &processes;
    for other in others {
        assert_eq!(other.runtime.block_on(other.node.online()).len(), 3);
    }

    run(others, stall);
    stalled.runtime.block_on(tokio::time::advance(stall));
    let left = GossipEvent::Left(stalled.node.id.clone());
    run(&processes, Duration::from_secs(5));
    processes[..2]
        .iter_mut()
        .flat_map(|process| process.node.drain())
        .any(|event| event == left)
}

/// Lets `processes` run in turn until `time` has passed for each.
fn run(processes: &[SimulatedProcess], time: Duration) {
    let starts: Vec<Instant> = processes
        .iter()
        .map(|process| process.runtime.block_on(async { Instant::now() }))
        .collect();
    let mut passed = Duration::ZERO;
    while passed < time {
        passed += TIME_SLICE;
        for (process, start) in processes.iter().zip(&starts) {
            let slice = async { tokio::time::sleep_until(*start + passed).await };
            process.runtime.block_on(slice);
        }
    }
}

impl SimulatedProcess {
    fn start(ip: Ipv4Addr) -> Self {
        let mut builder = Builder::new_current_thread();
        let runtime = builder.enable_all().start_paused(true).build().unwrap();
        let (clock, node) =
            runtime.block_on(async { (SteppedClock::start(), TestNode::start(ip, &[]).await) });
        Self {
            node,
            _clock: clock,
            runtime,
        }
    }
}
