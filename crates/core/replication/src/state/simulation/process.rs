//! A process of a simulated cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::{Duration, Instant};

use bytes::Bytes;
use portolan_table::{RecordRow, SourceOrigin};

use super::super::ReplicationState;
use super::world::SimulationEvent;
use crate::member::MemberId;
use crate::wire::tests::origin;

/// A simulated cluster process, running or not.
pub(super) struct SimulatedProcess {
    pub(super) id: MemberId,
    pub(super) host: usize,
    pub(super) state: SimulatedProcessState,
    /// The process's clock reading at the start of the simulation.
    pub(super) epoch: Instant,
    pub(super) replication: ReplicationState,
    /// The remote records that the process serves.
    pub(super) table: BTreeMap<(MemberId, u64), Vec<RecordRow>>,
    /// The last description of each remote source.
    pub(super) origins: BTreeMap<(MemberId, u64), SourceOrigin>,
    /// The local containers' records, as passed to the state machine.
    pub(super) local_rows: BTreeMap<u64, Vec<RecordRow>>,
    /// The time of the last change per container.
    pub(super) changed: BTreeMap<u64, u64>,
    /// The members that this process considers online, and since when.
    pub(super) online: BTreeMap<usize, u64>,
    /// The members that this process considers offline, and since when.
    pub(super) offline: BTreeMap<usize, u64>,
    /// The messages to gossip, each with its transmit count.
    pub(super) rumors: Vec<(u32, Bytes)>,
    /// The time of the next scheduled tick.
    pub(super) tick_at: Option<u64>,
    /// Whether a gossip round is scheduled.
    pub(super) gossips: bool,
    /// Events that arrived while the process was suspended.
    pub(super) inbox: Vec<SimulationEvent>,
    /// The members that this process knows to have left.
    pub(super) left: BTreeSet<MemberId>,
    /// The members whose records this process has ever served.
    pub(super) served: BTreeSet<MemberId>,
    /// The last observed epoch and version of each set.
    pub(super) stamps: BTreeMap<MemberId, (u64, u64)>,
}

/// The lifecycle state of a simulated process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SimulatedProcessState {
    Running,
    /// The process has sent its `Bye` and is about to end.
    Leaving,
    Paused,
    Dead,
}

impl SimulatedProcess {
    /// Returns the process's clock reading at the simulation time `now`.
    pub(super) fn clock(&self, now: u64) -> Instant {
        self.epoch + Duration::from_millis(now)
    }

    /// Returns the simulation time at which the process's clock shows `at`.
    pub(super) fn world_time(&self, at: Instant) -> u64 {
        let since = at.saturating_duration_since(self.epoch);
        u64::try_from(since.as_micros().div_ceil(1_000)).unwrap()
    }

    pub(super) fn address(&self) -> SocketAddr {
        address(self.host)
    }

    pub(super) fn is_running(&self) -> bool {
        self.state == SimulatedProcessState::Running
    }
}

/// Describes a container. Its item changes with its rows, and its title does not.
pub(super) fn describe(key: u64, rows: &[RecordRow]) -> SourceOrigin {
    let data = rows.first().map(|row| &row.rdata);
    origin(&format!("container {key}"), &format!("{data:?}"))
}

pub(super) fn address(host: usize) -> SocketAddr {
    let last = u8::try_from(host + 1).unwrap();
    SocketAddr::new(IpAddr::V4(Ipv4Addr::new(10, 0, 0, last)), 7_946)
}
