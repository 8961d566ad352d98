//! The invariants of the simulation.
//!
//! At all times, at each member:
//! - no records of an offline owner are served beyond its hold time, unless they are held (see
//!   [`holds`](super::holds));
//! - the version of a set never decreases, except with a higher epoch;
//! - records of an owner that has left are never added to the table again, although a member that
//!   has never had them may get them as held records.
//!
//! For two members that have been connected and have seen each other online for the propagation
//! time: each serves what the other has had for that time, and does not serve what the other has
//! not had for that time. This covers both "no live record is lost" and "no zombie", and keeps a
//! name alive as long as one owner has it.
//!
//! A process that is killed and returns within two seconds causes no gap. Its unchanged records
//! stay served at all members that reach it directly, had them before, and have not wrongly
//! declared it dead since. A member that only reaches it indirectly may learn of the failure first.
//!
//! At the end, after a quiet period, each member serves exactly the records of the live members,
//! with their current items.

use std::collections::BTreeMap;

use portolan_table::RecordRow;

use super::holds::is_same;
use super::process::{SimulatedProcessState, describe};
use super::world::{ClusterSimulation, InjectedBug, QuickRestart};
use crate::member::MemberId;

/// The maximum propagation time of a change on any network, in milliseconds.
pub(super) const PROPAGATION: u64 = 12_000;

/// The time in milliseconds within which a lost membership event is detected.
pub(super) const ROSTER: u64 = 9_000;

/// The maximum time in milliseconds for which a departed member's records are kept.
const LEAVE_HOLD: u64 = 500;

/// A restart within this many milliseconds must cause no gap.
const RESTART: u64 = 2_000;

/// The minimum time in milliseconds to detect a failure.
const DETECTION: u64 = 5_000;

impl ClusterSimulation<'_> {
    /// Checks the invariants that must always hold.
    pub(super) fn check_now(&mut self) {
        self.check_quick_restarts();
        self.check_outages();
        for viewer in self.running() {
            self.check_presence(viewer);
            self.check_versions(viewer);
            for owner in self.running().filter(|owner| *owner != viewer) {
                self.check_records(viewer, owner);
            }
        }
    }

    /// Records which members serve which records of a process that is about to be killed.
    pub(super) fn begin_quick_restart(&mut self, old: usize) {
        let long_ago = |since: u64| since + PROPAGATION < self.now;
        let process = &self.processes[old];
        let sees = |viewer: &usize| {
            let online = self.processes[*viewer].online.get(&old).copied();
            let stable = [self.is_connected(*viewer, old), online];
            *viewer != old
                && self.is_direct(*viewer, old)
                && stable.iter().all(|since| since.is_some_and(long_ago))
        };
        let rows = process
            .local_rows
            .iter()
            .filter(|(key, _)| long_ago(process.changed[*key]))
            .map(|(key, rows)| (*key, rows.clone()))
            .collect();
        let restart = QuickRestart {
            old,
            killed: self.now,
            new: old,
            booted: 0,
            viewers: self.running().filter(sees).collect(),
            rows,
        };
        let is_bad =
            self.history.impairment.loss > 5 || process.state != SimulatedProcessState::Running;
        if !is_bad && !restart.viewers.is_empty() {
            self.quick_restarts.push(restart);
        }
    }

    /// Links a started process to the killed one that it may replace.
    pub(super) fn link_quick_restart(&mut self, new: usize) {
        let now = self.now;
        let host = self.processes[new].host;
        let hosts: Vec<usize> = self.processes.iter().map(|process| process.host).collect();
        self.quick_restarts.retain_mut(|restart| {
            if restart.new == restart.old && hosts[restart.old] == host {
                restart.new = new;
                restart.booted = now;
                return now <= restart.killed + RESTART;
            }
            true
        });
        if self.bug == Some(InjectedBug::EarlyWithdrawal) {
            for viewer in self.running() {
                for (former, at) in hosts.iter().enumerate().take(new) {
                    if *at == host {
                        self.inject_bye(viewer, former);
                    }
                }
            }
        }
    }

    /// Exempts `viewer` from the restart invariant if it has wrongly declared `subject` dead. That
    /// lasts beyond the subject's return, because the join event may be lost and only the next
    /// roster corrects it.
    pub(super) fn excuse(&mut self, viewer: usize, subject: usize) {
        let now = self.now;
        self.excuse_from_outages(viewer, subject);
        for restart in &mut self.quick_restarts {
            let is_wrong = if subject == restart.old {
                now < restart.killed + DETECTION
            } else {
                subject == restart.new
            };
            if is_wrong {
                restart.viewers.retain(|other| *other != viewer);
            }
        }
    }

    /// Checks the invariants that must hold at the end.
    pub(super) fn check_end(&mut self) {
        for viewer in self.running() {
            let mut expected: BTreeMap<(MemberId, u64), Vec<RecordRow>> = BTreeMap::new();
            for owner in self.running().filter(|owner| *owner != viewer) {
                let owner = &self.processes[owner];
                for (key, rows) in &owner.local_rows {
                    expected.insert((owner.id.clone(), *key), rows.clone());
                }
            }
            let process = &self.processes[viewer];
            let id = &process.id;
            if process.table != expected {
                let table = summarize(&process.table);
                self.fail(format!(
                    "in the end {id} serves {table}, not {}",
                    summarize(&expected)
                ));
                return;
            }
            let misdescribed = expected
                .iter()
                .find(|(source, rows)| process.origins[*source] != describe(source.1, rows));
            if let Some(((owner, key), _)) = misdescribed {
                self.fail(format!("in the end {id} lacks the item {key} of {owner}"));
                return;
            }
            let remote = process
                .replication
                .served_remote_records()
                .into_iter()
                .map(|change| ((change.member, change.key), change.rows))
                .collect();
            if process.table != remote {
                self.fail(format!("{id} tells of {} at once", summarize(&remote)));
                return;
            }
            if !process.replication.is_settled() {
                self.fail(format!("{id} is not settled in the end"));
                return;
            }
        }
    }

    /// Checks that quick restarts cause no gap in served records.
    fn check_quick_restarts(&mut self) {
        let mut missed = None;
        for restart in &self.quick_restarts {
            let old = &self.processes[restart.old];
            let new = &self.processes[restart.new];
            if restart.old == restart.new || !new.is_running() || restart.booted == self.now {
                continue;
            }
            for viewer in &restart.viewers {
                let process = &self.processes[*viewer];
                let connected = self.is_connected(*viewer, restart.new);
                let is_out = connected.is_none_or(|since| since > restart.booted)
                    || !self.is_direct(*viewer, restart.new);
                if is_out || !process.is_running() {
                    continue;
                }
                let serves = |id: &MemberId, key: u64| process.table.get(&(id.clone(), key));
                for (key, rows) in &restart.rows {
                    let still = new.local_rows.get(key) == Some(rows);
                    let served = [serves(&old.id, *key), serves(&new.id, *key)];
                    if still && !served.into_iter().flatten().any(|it| is_same(it, rows)) {
                        let viewer = &process.id;
                        let old = &old.id;
                        missed = Some(format!("{viewer} misses {key} of {old}, restarted"));
                    }
                }
            }
        }
        self.quick_restarts
            .retain(|restart| self.now < restart.killed + PROPAGATION);
        if let Some(text) = missed {
            self.fail(text);
        }
    }

    /// Checks that no records of offline members are served beyond their hold time.
    fn check_presence(&mut self, viewer: usize) {
        let process = &self.processes[viewer];
        let hold = self.history.dead_hold.max(LEAVE_HOLD) + ROSTER;
        let index = |id: &MemberId| self.processes.iter().position(|other| other.id == *id);
        let mut last = None;
        for ((id, key), rows) in &process.table {
            if last == Some(id) {
                continue;
            }
            last = Some(id);
            let owner = index(id).unwrap();
            let since = process.offline.get(&owner).copied().unwrap_or(0);
            let is_held = !rows.iter().any(RecordRow::is_active) && self.may_hold(viewer, owner);
            if !process.online.contains_key(&owner) && since + hold < self.now && !is_held {
                let text = format!("{} serves {key} of {id}, which is not there", process.id);
                self.fail(text);
                return;
            }
        }
    }

    /// Checks that no version decreases.
    fn check_versions(&mut self, viewer: usize) {
        let clock = self.processes[viewer].clock(self.now);
        let process = &mut self.processes[viewer];
        let stamps = process
            .replication
            .member_statuses(clock)
            .into_iter()
            .map(|view| (view.id, (view.epoch, view.version)))
            .collect();
        let before = std::mem::replace(&mut process.stamps, stamps);
        let back = before
            .into_iter()
            .find(|(id, before)| process.stamps.get(id).is_some_and(|after| after < before));
        if let Some((id, before)) = back {
            let text = format!("{}: the set of {id} goes back from {before:?}", process.id);
            self.fail(text);
        }
    }

    /// Checks that `viewer` serves exactly the stable records of `owner`, if both have been
    /// connected for long enough.
    fn check_records(&mut self, viewer: usize, owner: usize) {
        let long_ago = |since: u64| since + PROPAGATION < self.now;
        let here = &self.processes[viewer];
        let there = &self.processes[owner];
        let stable = [
            self.is_connected(viewer, owner),
            here.online.get(&owner).copied(),
            there.online.get(&viewer).copied(),
        ];
        if !stable.iter().all(|since| since.is_some_and(long_ago)) {
            return;
        }
        for (key, changed) in &there.changed {
            let served = here.table.get(&(there.id.clone(), *key));
            let expected = there.local_rows.get(key);
            if long_ago(*changed) && served != expected {
                let here = &here.id;
                let there = &there.id;
                self.fail(format!(
                    "{here} serves {served:?} as {key} of {there}, not {expected:?}"
                ));
                return;
            }
        }
    }

    /// Records a violation, unless there already is one.
    pub(super) fn fail(&mut self, text: String) {
        let seconds = self.now / 1_000;
        let millis = self.now % 1_000;
        self.violation
            .get_or_insert_with(|| format!("{seconds}.{millis:03}: {text}"));
    }
}

/// Summarizes a table for a failure message.
fn summarize(table: &BTreeMap<(MemberId, u64), Vec<RecordRow>>) -> String {
    let keys: Vec<String> = table
        .keys()
        .take(40)
        .map(|(id, key)| format!("{id}/{key}"))
        .collect();
    format!("{} sources {keys:?}", table.len())
}
