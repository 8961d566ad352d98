//! The probes of hosts in the simulation, and the invariants of held records.
//!
//! After a server has ended, each member that had its records and keeps reaching its host serves
//! them without a gap. After a restart, that goes for the containers that are still there.
//!
//! No member holds the records of a host that has been switched off, or of a server whose successor
//! it has known for the propagation time.

use std::collections::BTreeMap;

use portolan_table::RecordRow;

use super::super::HostResponse;
use super::check::{PROPAGATION, ROSTER};
use super::process::SimulatedProcessState;
use super::world::{ClusterSimulation, InjectedBug};
use crate::member::MemberId;
use crate::rules::HOLD_LIMIT;

/// A server that has ended on a host that is up.
pub(super) struct ServerOutage {
    process: usize,
    since: u64,
    /// The members that must keep serving the records.
    viewers: Vec<usize>,
    /// The records that had had time to propagate.
    rows: BTreeMap<u64, Vec<RecordRow>>,
}

impl ClusterSimulation<'_> {
    /// Reports to `viewer` how the host of `subject` responds to a connection.
    pub(super) fn probe(&mut self, viewer: usize, subject: &MemberId) {
        let owner = self
            .processes
            .iter()
            .position(|process| process.id == *subject)
            .unwrap();
        let host = self.processes[owner].host;
        let is_up = self.is_direct(viewer, owner) && !self.switched_off.contains_key(&host);
        let response = match self.hosts[host] {
            _ if self.bug == Some(InjectedBug::BlindHold) => HostResponse::Refused,
            _ if self.bug == Some(InjectedBug::NoHold) || !is_up => HostResponse::Silent,
            Some(_) => HostResponse::Accepted,
            None => HostResponse::Refused,
        };
        self.call(viewer, |replication, now| {
            replication.host_probed(subject, response, now)
        });
    }

    /// Switches off the hosts on which no process runs.
    pub(super) fn switch_off_idle_hosts(&mut self) {
        self.switched_off = (0..self.hosts.len())
            .filter(|host| self.hosts[*host].is_none())
            .map(|host| (host, self.now))
            .collect();
        self.outages.clear();
    }

    /// Records which members serve which records of a process that is about to end.
    pub(super) fn begin_outage(&mut self, process: usize) {
        let owner = &self.processes[process];
        // What an earlier process on the host had is only required until this one ends.
        self.outages
            .retain(|outage| self.processes[outage.process].host != owner.host);
        let is_bad = self.history.impairment.loss > 5 || !owner.is_running();
        if is_bad || self.history.dead_hold > 0 {
            return;
        }
        let long_ago = |since: u64| since + PROPAGATION < self.now;
        let sees = |viewer: &usize| {
            let online = self.processes[*viewer].online.get(&process).copied();
            let stable = [self.is_connected(*viewer, process), online];
            self.is_direct(*viewer, process) && stable.iter().all(|it| it.is_some_and(long_ago))
        };
        let mut rows = owner.local_rows.clone();
        rows.retain(|key, _| long_ago(owner.changed[key]));
        let viewers = self.running().filter(sees).collect();
        self.outages.push(ServerOutage {
            process,
            since: self.now,
            viewers,
            rows,
        });
    }

    /// Exempts the members that no longer run or reach the host, and all members if the next
    /// process on the host is suspended.
    pub(super) fn excuse_cut_viewers(&mut self) {
        let mut outages = std::mem::take(&mut self.outages);
        for outage in &mut outages {
            let next = self.hosts[self.processes[outage.process].host];
            let is_paused =
                next.is_some_and(|it| self.processes[it].state == SimulatedProcessState::Paused);
            outage.viewers.retain(|viewer| {
                !is_paused
                    && self.processes[*viewer].is_running()
                    && self.is_direct(*viewer, outage.process)
            });
        }
        self.outages = outages;
    }

    /// Exempts `viewer` if it has wrongly declared the next process on a host dead.
    pub(super) fn excuse_from_outages(&mut self, viewer: usize, subject: usize) {
        let process = &self.processes[subject];
        for outage in &mut self.outages {
            if process.is_running() && process.host == self.processes[outage.process].host {
                outage.viewers.retain(|other| *other != viewer);
            }
        }
    }

    /// Checks that the records of servers that have ended are still served.
    pub(super) fn check_outages(&mut self) {
        let limit = HOLD_LIMIT.as_secs() * 1_000;
        self.outages.retain(|it| self.now < it.since + limit);
        let missed = self.outages.iter().find_map(|outage| {
            let old = &self.processes[outage.process];
            let next = self.hosts[old.host].map(|next| &self.processes[next]);
            let rows = outage.rows.iter().filter(|(key, rows)| {
                next.is_none_or(|next| next.local_rows.get(key) == Some(rows))
            });
            outage
                .viewers
                .iter()
                .map(|viewer| &self.processes[*viewer])
                .find_map(|viewer| {
                    let (key, _) = rows.clone().find(|(key, rows)| {
                        ![Some(old), next]
                            .into_iter()
                            .flatten()
                            .filter_map(|owner| viewer.table.get(&(owner.id.clone(), **key)))
                            .any(|served| is_same(served, rows))
                    })?;
                    Some(format!("{} does not hold {key} of {}", viewer.id, old.id))
                })
        });
        if let Some(text) = missed {
            self.fail(text);
        }
    }

    /// Returns whether `viewer` may hold the records of `owner`, which it considers offline.
    pub(super) fn may_hold(&self, viewer: usize, owner: usize) -> bool {
        let host = self.processes[owner].host;
        let is_off = self
            .switched_off
            .get(&host)
            .is_some_and(|since| since + ROSTER < self.now);
        let is_replaced = self.hosts[host]
            .filter(|next| *next != owner)
            .is_some_and(|next| {
                let stable = [
                    self.is_connected(viewer, next),
                    self.processes[viewer].online.get(&next).copied(),
                    self.processes[next].online.get(&viewer).copied(),
                ];
                stable
                    .iter()
                    .all(|since| since.is_some_and(|since| since + PROPAGATION < self.now))
            });
        !is_off && !is_replaced
    }
}

/// Returns whether two lists have the same names and values, whether or not they are held.
pub(super) fn is_same(one: &[RecordRow], other: &[RecordRow]) -> bool {
    let values = |row: &RecordRow| (row.owner.clone(), row.rdata.clone());
    one.iter().map(values).eq(other.iter().map(values))
}
