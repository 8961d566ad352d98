//! The links between hosts, and gossip over them.

use std::collections::BTreeSet;

use bytes::Bytes;
use portolan_table::RecordRow;
use rand::RngExt as _;

use super::super::{MAX_GOSSIP, ReplicationActions, ReplicationNotice};
use super::process::SimulatedProcessState;
use super::world::{ClusterSimulation, InjectedBug, SimulationEvent};
use crate::wire::tests::without_items;
use crate::wire::{ClusterMessage, HeldRecordSet};

/// The interval between gossip rounds, in milliseconds.
const GOSSIP_INTERVAL: u64 = 100;

/// The number of members that each gossip round is sent to.
const GOSSIP_TARGETS: usize = 3;

/// The size of a datagram in octets.
const DATAGRAM: usize = 1_380;

/// The state of the directed links between simulated hosts.
#[derive(Default)]
pub(super) struct NetworkLinks {
    /// The broken links, as pairs of source and destination.
    cut: BTreeSet<(usize, usize)>,
}

impl NetworkLinks {
    pub(super) fn is_up(&self, from: usize, to: usize) -> bool {
        !self.cut.contains(&(from, to))
    }

    pub(super) fn cut(&mut self, from: usize, to: usize) {
        if from != to {
            self.cut.insert((from, to));
        }
    }

    pub(super) fn heal(&mut self) {
        self.cut.clear();
    }
}

impl ClusterSimulation<'_> {
    /// Carries out the actions of a process's state machine.
    pub(super) fn act(&mut self, process: usize, actions: ReplicationActions) {
        let owner = &mut self.processes[process];
        let mut served: BTreeSet<_> = actions
            .changes
            .iter()
            .filter(|change| !change.rows.is_empty())
            .map(|change| change.member.clone())
            .collect();
        for change in actions.changes {
            let is_handed_over = !owner.served.contains(&change.member)
                && !change.rows.iter().any(RecordRow::is_active);
            let has_left = owner.left.contains(&change.member) && !is_handed_over;
            let key = (change.member, change.key);
            let is_old = has_left && !change.rows.is_empty() && !owner.table.contains_key(&key);
            if is_old {
                self.violation
                    .get_or_insert_with(|| format!("{} resurrects {}", owner.id, key.0));
            }
            if change.rows.is_empty() {
                owner.table.remove(&key);
            } else {
                owner.origins.insert(key.clone(), change.origin);
                owner.table.insert(key, change.rows);
            }
        }
        owner.served.append(&mut served);
        for notice in &actions.notices {
            match notice {
                ReplicationNotice::Left { member, .. } => {
                    owner.left.insert(member.clone());
                }
                ReplicationNotice::BadMessage(why) => {
                    self.violation
                        .get_or_insert_with(|| format!("{}: {why}", owner.id));
                }
                _ => {}
            }
        }
        let from = owner.host;
        for (subject, _) in actions.probes {
            let wait = self.rng.random_range(1..=self.history.impairment.latency);
            let viewer = process;
            self.schedule(wait, SimulationEvent::Probe { viewer, subject });
        }
        for send in actions.sends {
            let to = usize::from(match send.address.ip() {
                std::net::IpAddr::V4(v4) => v4.octets()[3] - 1,
                std::net::IpAddr::V6(_) => unreachable!("hosts have IPv4 addresses"),
            });
            assert!(send.reliable || send.octets.len() <= MAX_GOSSIP);
            if !send.reliable {
                self.transmit(from, to, vec![send.octets], false);
            } else if let Some(octets) = self.as_sent(process, send.octets) {
                self.transmit(from, to, vec![octets], true);
            }
        }
        let owner = &mut self.processes[process];
        for octets in actions.gossip {
            assert!(octets.len() <= MAX_GOSSIP);
            owner.rumors.push((0, octets));
        }
        if !owner.rumors.is_empty() && !owner.gossips {
            owner.gossips = true;
            let wait = self.rng.random_range(0..GOSSIP_INTERVAL);
            self.schedule(wait, SimulationEvent::Gossip(process));
        }
    }

    /// Returns a message as it is sent over TCP. Every second host passes the sets of others on without their
    /// items, as release 0.3.0 does.
    fn as_sent(&self, process: usize, octets: Bytes) -> Option<Bytes> {
        let sender = &self.processes[process];
        let message = ClusterMessage::decode(&octets).unwrap();
        match &message {
            ClusterMessage::Pull(pull)
                if pull.needs_items && self.bug == Some(InjectedBug::NoItemRepair) =>
            {
                None
            }
            ClusterMessage::Snapshot(set) | ClusterMessage::HeldSet(HeldRecordSet { set, .. })
                if set.owner != sender.id && sender.host % 2 == 1 =>
            {
                Some(without_items(message).encode())
            }
            _ => Some(octets),
        }
    }

    /// Runs one gossip round of a process.
    pub(super) fn gossip(&mut self, process: usize) {
        self.processes[process].gossips = false;
        let online: Vec<usize> = self.processes[process].online.keys().copied().collect();
        let members = online.len() + 1;
        let most = 6 * u32::try_from(members.to_string().len()).unwrap();
        for at in 0..GOSSIP_TARGETS.min(online.len()) {
            let target = online[(self.rng.random_range(0..online.len()) + at) % online.len()];
            let owner = &mut self.processes[process];
            owner.rumors.sort_by_key(|(times, _)| *times);
            let mut room = DATAGRAM;
            let mut datagram = Vec::new();
            for (times, octets) in &mut owner.rumors {
                if octets.len() + 6 <= room {
                    room -= octets.len() + 6;
                    *times += 1;
                    datagram.push(octets.clone());
                }
            }
            owner.rumors.retain(|(times, _)| *times < most);
            let from = owner.host;
            let to = self.processes[target].host;
            if !datagram.is_empty() {
                self.transmit(from, to, datagram, false);
            }
        }
        let owner = &mut self.processes[process];
        if !owner.rumors.is_empty() && owner.state != SimulatedProcessState::Dead {
            owner.gossips = true;
            self.schedule(GOSSIP_INTERVAL, SimulationEvent::Gossip(process));
        }
    }

    /// Simulates a push/pull exchange over TCP between two members.
    pub(super) fn exchange(&mut self, one: usize, other: usize) {
        let here = self.processes[one].host;
        let there = self.processes[other].host;
        let push = self.processes[one].replication.exchange_digest();
        let pull = self.processes[other].replication.exchange_digest();
        self.transmit(here, there, vec![push], true);
        self.transmit(there, here, vec![pull], true);
    }

    /// Sends messages from host to host, in one datagram or over TCP.
    fn transmit(&mut self, from: usize, to: usize, messages: Vec<Bytes>, reliable: bool) {
        let impairment = self.history.impairment;
        let is_up = self.links.is_up(from, to) && (!reliable || self.links.is_up(to, from));
        let is_lost = !reliable && self.rng.random_range(0..100) < impairment.loss;
        let is_suppressed = self.bug == Some(InjectedBug::NoRepair)
            && messages.iter().any(|octets| (2..=4).contains(&octets[1]));
        if !is_up || is_lost || is_suppressed {
            return;
        }
        let is_doubled = !reliable && self.rng.random_range(0..100) < impairment.doubled;
        for _ in 0..=u8::from(is_doubled) {
            let once = self.rng.random_range(1..=impairment.latency);
            let wait = if reliable { 3 * once } else { once };
            let messages = messages.clone();
            self.schedule(wait, SimulationEvent::Deliver { from, to, messages });
        }
    }
}
