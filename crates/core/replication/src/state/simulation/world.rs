//! The discrete-event loop of the cluster simulation.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::net::{IpAddr, Ipv4Addr};
use std::time::{Duration, Instant};

use bytes::Bytes;
use portolan_table::RecordRow;
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};

use super::super::{LocalRecordChange, ReplicationActions, ReplicationState};
use super::history::{HistoryStep, SimulationHistory};
use super::holds::ServerOutage;
use super::network::NetworkLinks;
use super::process::{SimulatedProcess, SimulatedProcessState, address, describe};
use super::votes::VotingScenario;
use crate::member::MemberId;
use crate::rules::ReplicationRules;

/// The quiet period after the last step, in milliseconds.
const QUIET_PERIOD: u64 = 30_000;

/// Maximum number of datagrams that are queued for a suspended process.
const MAX_INBOX: usize = 200;

/// The number of containers per host that steps choose from.
const CONTAINERS: u64 = 5;

/// A deliberate protocol bug that the simulation injects to test its invariants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum InjectedBug {
    /// No digest, pull or snapshot arrives.
    NoRepair,
    /// A member considers everyone online that any other member does.
    MergedRosters,
    /// Failures and departures are never reported.
    NoLeave,
    /// A restarted member's previous instance is treated as having left immediately.
    EarlyWithdrawal,
    /// No host ever responds to a probe.
    NoHold,
    /// Every host seems to respond to probes.
    BlindHold,
    /// No request for missing items arrives.
    NoItemRepair,
}

/// A scheduled event of the cluster simulation.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SimulationEvent {
    /// A step of the history.
    Step(usize),
    /// Messages arrive at a host.
    Deliver {
        from: usize,
        to: usize,
        messages: Vec<Bytes>,
    },
    /// A timer of a process's state machine expires.
    Tick(usize, u64),
    /// A round of gossip.
    Gossip(usize),
    /// A round of push/pull.
    PushPull(usize),
    /// A process receives the list of online members.
    Roster(usize),
    /// `viewer` declares `subject` dead.
    Detect {
        viewer: usize,
        subject: usize,
        /// The time at which the suspicion began.
        since: u64,
    },
    /// `viewer` discovers `subject`.
    Meet { viewer: usize, subject: usize },
    /// The probe that `viewer` has sent to the host of `subject` ends.
    Probe { viewer: usize, subject: MemberId },
    /// A process starts.
    Boot(usize),
    /// A process finishes its first sync.
    Complete(usize),
    /// A process that has sent its `Bye` ends.
    End(usize),
    /// The invariants are checked.
    Check,
}

/// A restart that finishes before the old process can be declared dead, and so must cause no gap.
pub(super) struct QuickRestart {
    /// The process that was killed.
    pub(super) old: usize,
    /// The time of the kill.
    pub(super) killed: u64,
    /// The process that replaced it.
    pub(super) new: usize,
    /// The start time of the new process.
    pub(super) booted: u64,
    /// The members that had fully synced with the old process, except those that have since wrongly
    /// declared either process dead.
    pub(super) viewers: Vec<usize>,
    /// The old process's records that had had time to propagate.
    pub(super) rows: BTreeMap<u64, Vec<RecordRow>>,
}

/// A simulated cluster.
pub(super) struct ClusterSimulation<'a> {
    pub(super) history: &'a SimulationHistory,
    pub(super) bug: Option<InjectedBug>,
    /// The votes, if members have pools.
    pub(super) voting: Option<VotingScenario>,
    pub(super) rng: SmallRng,
    /// The simulation time in milliseconds.
    pub(super) now: u64,
    /// All processes, including those that have ended.
    pub(super) processes: Vec<SimulatedProcess>,
    pub(super) links: NetworkLinks,
    /// Pairs of running processes that are connected, and since when.
    pub(super) connected: BTreeMap<(usize, usize), u64>,
    /// The time at which a viewer began to suspect a subject.
    pub(super) suspects: BTreeMap<(usize, usize), u64>,
    /// The pairs of viewer and subject with a scheduled discovery.
    pub(super) meetings: BTreeSet<(usize, usize)>,
    /// The restarts that must cause no gap.
    pub(super) quick_restarts: Vec<QuickRestart>,
    /// The servers that have ended on a host that is up.
    pub(super) outages: Vec<ServerOutage>,
    /// The hosts that are switched off, and since when.
    pub(super) switched_off: BTreeMap<usize, u64>,
    /// The first invariant violation.
    pub(super) violation: Option<String>,
    /// The process on each host.
    pub(super) hosts: Vec<Option<usize>>,
    /// The containers on each host.
    containers: Vec<BTreeMap<u64, Vec<RecordRow>>>,
    /// The event queue, ordered by time and sequence number.
    events: BinaryHeap<Reverse<(u64, u64, SimulationEvent)>>,
    /// Number of events so far.
    scheduled: u64,
    /// Number of containers so far.
    started: u64,
}

impl<'a> ClusterSimulation<'a> {
    pub(super) fn new(history: &'a SimulationHistory, bug: Option<InjectedBug>) -> Self {
        Self {
            history,
            bug,
            rng: SmallRng::seed_from_u64(history.seed),
            now: 0,
            processes: Vec::new(),
            links: NetworkLinks::default(),
            connected: BTreeMap::new(),
            suspects: BTreeMap::new(),
            meetings: BTreeSet::new(),
            quick_restarts: Vec::new(),
            outages: Vec::new(),
            switched_off: BTreeMap::new(),
            violation: None,
            voting: None,
            hosts: vec![None; history.hosts],
            containers: vec![BTreeMap::new(); history.hosts],
            events: BinaryHeap::new(),
            scheduled: 0,
            started: 0,
        }
    }

    /// Runs the history. The error describes the first violated invariant.
    pub(super) fn play(mut self) -> Result<(), String> {
        for (host, at) in (0..self.history.hosts).zip((0..).step_by(10)) {
            self.change(host, 0, true);
            self.schedule(at, SimulationEvent::Boot(host));
        }
        let mut at = 1_000;
        for (number, (gap, _)) in self.history.steps.iter().enumerate() {
            at += gap;
            self.schedule(at, SimulationEvent::Step(number));
        }
        self.schedule(0, SimulationEvent::Check);
        self.run_until(at);
        self.links.heal();
        for host in 0..self.hosts.len() {
            self.resume(host);
        }
        self.links_changed();
        // Processes may be about to start.
        self.run_until(at + 12_000);
        self.switch_off_idle_hosts();
        self.run_until(at + 12_000 + QUIET_PERIOD);
        if self.violation.is_none() {
            self.check_end();
            self.check_votes();
        }
        self.violation.map_or(Ok(()), Err)
    }

    /// Schedules an event `wait` milliseconds from now.
    pub(super) fn schedule(&mut self, wait: u64, event: SimulationEvent) {
        self.scheduled += 1;
        self.events
            .push(Reverse((self.now + wait, self.scheduled, event)));
    }

    /// Carries out a state machine's actions and schedules its next tick.
    pub(super) fn after(&mut self, process: usize, actions: ReplicationActions) {
        self.act(process, actions);
        let owner = &mut self.processes[process];
        let due = owner
            .replication
            .next_deadline()
            .map(|due| owner.world_time(due).max(self.now + 1));
        if let Some(due) = due.filter(|due| owner.tick_at.is_none_or(|tick| *due < tick)) {
            owner.tick_at = Some(due);
            self.schedule(due - self.now, SimulationEvent::Tick(process, due));
        }
    }

    /// Runs events until the time `end` or the first violation.
    fn run_until(&mut self, end: u64) {
        while self.violation.is_none() {
            let Some(Reverse((at, number, event))) = self.events.pop() else {
                break;
            };
            if at > end {
                self.events.push(Reverse((at, number, event)));
                break;
            }
            self.now = at;
            self.handle_event(event);
        }
        self.now = end;
    }

    fn handle_event(&mut self, event: SimulationEvent) {
        if let SimulationEvent::Tick(process, _)
        | SimulationEvent::Gossip(process)
        | SimulationEvent::PushPull(process)
        | SimulationEvent::Roster(process)
        | SimulationEvent::Probe {
            viewer: process, ..
        }
        | SimulationEvent::Complete(process) = event
        {
            match self.processes[process].state {
                SimulatedProcessState::Running | SimulatedProcessState::Leaving => {}
                SimulatedProcessState::Paused => {
                    self.processes[process].inbox.push(event);
                    return;
                }
                SimulatedProcessState::Dead => return,
            }
        }
        match event {
            SimulationEvent::Step(number) => self.step(self.history.steps[number].1),
            SimulationEvent::Deliver { from, to, messages } => self.deliver(from, to, messages),
            SimulationEvent::Tick(process, at) => {
                if self.processes[process].tick_at == Some(at) {
                    self.processes[process].tick_at = None;
                    self.call(process, ReplicationState::tick);
                }
            }
            SimulationEvent::Gossip(process) => self.gossip(process),
            SimulationEvent::PushPull(process) => self.push_pull(process),
            SimulationEvent::Roster(process) => {
                self.roster(process);
                self.vote(process);
            }
            SimulationEvent::Detect {
                viewer,
                subject,
                since,
            } => self.detect(viewer, subject, since),
            SimulationEvent::Meet { viewer, subject } => self.meet(viewer, subject, false),
            SimulationEvent::Probe { viewer, subject } => self.probe(viewer, &subject),
            SimulationEvent::Boot(host) => self.boot(host),
            SimulationEvent::Complete(process) => {
                self.call(process, ReplicationState::mark_complete);
            }
            SimulationEvent::End(process) => self.end(process),
            SimulationEvent::Check => {
                let often = if self.hosts.len() > 10 { 10_000 } else { 1_000 };
                self.schedule(often, SimulationEvent::Check);
                self.check_now();
            }
        }
    }

    fn step(&mut self, step: HistoryStep) {
        let count = self.hosts.len();
        match step {
            HistoryStep::Start(host, key) => self.change(host % count, key % CONTAINERS, true),
            HistoryStep::Stop(host, key) => self.change(host % count, key % CONTAINERS, false),
            HistoryStep::Burst(host, more) => {
                let more = if count > 10 { more.min(20) } else { more };
                for key in CONTAINERS..CONTAINERS + more {
                    self.change(host % count, key, true);
                }
            }
            HistoryStep::StopAll(host) => {
                let keys: Vec<u64> = self.containers[host % count].keys().copied().collect();
                for key in keys {
                    self.change(host % count, key, false);
                }
            }
            HistoryStep::Crash(host) => self.crash(host % count),
            HistoryStep::Leave(host) => self.leave(host % count),
            HistoryStep::Boot(host) => self.boot(host % count),
            HistoryStep::Restart(host, after) => {
                self.crash(host % count);
                self.schedule(after, SimulationEvent::Boot(host % count));
            }
            HistoryStep::Upgrade(host, after) => {
                self.leave(host % count);
                self.schedule(after.max(350), SimulationEvent::Boot(host % count));
            }
            HistoryStep::Pause(host) => {
                if let Some(process) = self.running_at(host % count) {
                    self.processes[process].state = SimulatedProcessState::Paused;
                    self.suspects.retain(|(viewer, _), _| *viewer != process);
                    self.links_changed();
                }
            }
            HistoryStep::Resume(host) => {
                self.resume(host % count);
                self.links_changed();
            }
            HistoryStep::Cut(from, to) => {
                self.links.cut(from % count, to % count);
                self.links_changed();
            }
            HistoryStep::Unplug(one, other) => {
                self.links.cut(one % count, other % count);
                self.links.cut(other % count, one % count);
                self.links_changed();
            }
            HistoryStep::Split(mask) => {
                let side = |host: usize| mask >> (host % 64) & 1;
                for one in 0..count {
                    for other in (0..count).filter(|other| side(*other) != side(one)) {
                        self.links.cut(one, other);
                    }
                }
                self.links_changed();
            }
            HistoryStep::Heal => {
                self.links.heal();
                self.links_changed();
            }
            HistoryStep::FalseFailure(viewer, subject) => {
                let pair = (
                    self.running_at(viewer % count),
                    self.running_at(subject % count),
                );
                if let (Some(viewer), Some(subject)) = pair {
                    self.lose(viewer, subject);
                }
            }
        }
    }

    /// Starts a container with a new address, or stops it.
    fn change(&mut self, host: usize, key: u64, starts: bool) {
        self.started += 1;
        let [high, low] = u16::try_from(self.started % 60_000).unwrap().to_be_bytes();
        let row = RecordRow::new(
            format!("c{key}.lan").parse().unwrap(),
            IpAddr::V4(Ipv4Addr::new(10, 1, high, low)).into(),
            60,
        );
        if starts {
            self.containers[host].insert(key, vec![row]);
        } else if self.containers[host].remove(&key).is_none() {
            return;
        }
        if let Some(process) = self.running_at(host) {
            self.sync_containers(process, &[key]);
        }
    }

    /// Passes the current state of these containers to a process.
    fn sync_containers(&mut self, process: usize, keys: &[u64]) {
        let owner = &mut self.processes[process];
        let mut changes = Vec::new();
        for key in keys {
            let rows = self.containers[owner.host]
                .get(key)
                .cloned()
                .unwrap_or_default();
            let same = owner.local_rows.get(key).map_or(&[][..], |rows| rows) == rows;
            if same {
                continue;
            }
            owner.changed.insert(*key, self.now);
            if rows.is_empty() {
                owner.local_rows.remove(key);
            } else {
                owner.local_rows.insert(*key, rows.clone());
            }
            let origin = describe(*key, &rows);
            changes.push(LocalRecordChange {
                key: *key,
                origin,
                rows,
            });
        }
        self.call(process, |replication, now| {
            replication.apply_local(changes, now)
        });
    }

    /// Starts a process on `host` unless one is there.
    fn boot(&mut self, host: usize) {
        if self.hosts[host].is_some() {
            return;
        }
        let number = self.processes.len();
        // Clocks are never compared, so each gets a random offset.
        let epoch = an_instant() + Duration::from_secs(self.rng.random_range(0..1_000_000));
        let rules = ReplicationRules {
            dead_hold: Some(Duration::from_millis(self.history.dead_hold))
                .filter(|it| !it.is_zero()),
            ..ReplicationRules::default()
        };
        let boot = self.rng.random();
        let id = MemberId::new(&format!("n{host}"), boot);
        let clock = epoch + Duration::from_millis(self.now);
        let mut process = SimulatedProcess {
            id: id.clone(),
            host,
            state: SimulatedProcessState::Running,
            epoch,
            replication: ReplicationState::new(id.clone(), rules, boot, clock),
            table: BTreeMap::new(),
            origins: BTreeMap::new(),
            local_rows: BTreeMap::new(),
            changed: BTreeMap::new(),
            online: BTreeMap::new(),
            offline: BTreeMap::new(),
            rumors: Vec::new(),
            tick_at: None,
            gossips: false,
            inbox: Vec::new(),
            left: BTreeSet::new(),
            served: BTreeSet::new(),
            stamps: BTreeMap::new(),
        };
        let actions = process.replication.member_joined(id, address(host), clock);
        self.processes.push(process);
        self.hosts[host] = Some(number);
        self.after(number, actions);
        self.links_changed();
        self.link_quick_restart(number);
        self.join(number);
        let keys: Vec<u64> = self.containers[host].keys().copied().collect();
        self.sync_containers(number, &keys);
        let sync = self.rng.random_range(0..500);
        self.schedule(sync, SimulationEvent::Complete(number));
        self.schedule(self.now % 1_000, SimulationEvent::Roster(number));
        let first = self.rng.random_range(0..15_000);
        self.schedule(first, SimulationEvent::PushPull(number));
    }

    /// Kills the process on `host`.
    fn crash(&mut self, host: usize) {
        if let Some(process) = self.hosts[host].take() {
            self.begin_quick_restart(process);
            self.begin_outage(process);
            self.processes[process].state = SimulatedProcessState::Dead;
            self.links_changed();
        }
    }

    /// Makes the process on `host` send its `Bye` and end shortly afterwards.
    fn leave(&mut self, host: usize) {
        if let Some(process) = self.running_at(host) {
            self.begin_outage(process);
            self.call(process, ReplicationState::leave);
            self.processes[process].state = SimulatedProcessState::Leaving;
            self.schedule(300, SimulationEvent::End(process));
        }
    }

    /// Ends a leaving process and notifies the directly connected members.
    fn end(&mut self, process: usize) {
        let host = self.processes[process].host;
        if self.processes[process].state != SimulatedProcessState::Leaving {
            return;
        }
        self.processes[process].state = SimulatedProcessState::Dead;
        self.hosts[host] = None;
        for viewer in self.running() {
            let other = self.processes[viewer].host;
            if self.links.is_up(host, other) && self.links.is_up(other, host) {
                self.lose(viewer, process);
            }
        }
        self.links_changed();
    }

    /// Resumes the suspended process on `host`.
    fn resume(&mut self, host: usize) {
        let Some(process) = self.hosts[host] else {
            return;
        };
        let owner = &mut self.processes[process];
        if owner.state != SimulatedProcessState::Paused {
            return;
        }
        owner.state = SimulatedProcessState::Running;
        // The process could not notice anything while it was suspended.
        for since in owner.offline.values_mut() {
            *since = self.now;
        }
        for event in std::mem::take(&mut owner.inbox) {
            self.handle_event(event);
        }
        let mut keys: BTreeSet<u64> = self.containers[host].keys().copied().collect();
        keys.extend(self.processes[process].local_rows.keys());
        let keys: Vec<u64> = keys.into_iter().collect();
        self.sync_containers(process, &keys);
    }

    fn deliver(&mut self, from: usize, to: usize, messages: Vec<Bytes>) {
        let Some(process) = self.hosts[to] else {
            return;
        };
        if !self.links.is_up(from, to) {
            return;
        }
        let owner = &mut self.processes[process];
        if owner.state == SimulatedProcessState::Paused {
            if owner.inbox.len() < MAX_INBOX {
                owner
                    .inbox
                    .push(SimulationEvent::Deliver { from, to, messages });
            }
            return;
        }
        for octets in messages {
            let owner = &mut self.processes[process];
            let actions = owner.replication.receive(&octets, owner.clock(self.now));
            self.after(process, actions);
        }
    }

    /// Calls a process's state machine and carries out the resulting actions.
    pub(super) fn call(
        &mut self,
        process: usize,
        what: impl FnOnce(&mut ReplicationState, Instant) -> ReplicationActions,
    ) {
        let owner = &mut self.processes[process];
        let now = owner.clock(self.now);
        let actions = what(&mut owner.replication, now);
        self.after(process, actions);
    }

    /// Returns the running process on `host`.
    fn running_at(&self, host: usize) -> Option<usize> {
        self.hosts[host].filter(|process| self.processes[*process].is_running())
    }
}

/// Returns an arbitrary instant, which can only be obtained from the clock.
#[expect(
    clippy::disallowed_methods,
    reason = "instants are made from nothing else"
)]
fn an_instant() -> Instant {
    Instant::now()
}
