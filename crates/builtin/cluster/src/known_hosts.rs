//! The other hosts of the cluster, which are remembered while they are absent and across restarts.
//!
//! Replication knows processes, and forgets one within minutes. This list decides which host a new
//! process stands for, which hosts are admitted and joined again, which are reported as missing, and for which of them
//! publishers delete no name.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use portolan_replication::{MAX_MEMBERS, MemberId, MemberReplicationStatus, MemberState};

pub(crate) use self::names::{HostNames, RememberedNames};
pub(crate) use self::store::KnownHostStore;
use crate::absent::Absence;
use crate::problems::PLUGIN;
use crate::seeds::SeedLookup;

mod names;
mod store;
#[cfg(test)]
mod tests;
mod writer;

/// The other hosts, by the IDs of their latest processes.
#[derive(Debug, Default)]
pub(crate) struct KnownHosts {
    hosts: BTreeMap<MemberId, KnownHost>,
    /// The processes that replication listed at the last update.
    listed: BTreeSet<MemberId>,
    /// Whether all seeds are written as addresses, and so do not follow pods.
    are_seeds_fixed: bool,
}

/// A host that is or was a member.
#[derive(Clone, Debug)]
pub(crate) struct KnownHost {
    pub(crate) id: MemberId,
    pub(crate) address: SocketAddr,
    presence: HostPresence,
    /// The time for which this server has been running without the host. It needs no clock.
    absent_for: Duration,
    /// The further time of absence for which its names are kept at providers.
    keeps_names_for: Duration,
    /// The time up to which `absent_for` is counted.
    updated: Instant,
    /// Whether the host is known only from the file, so that its state may have changed since.
    is_restored: bool,
    /// Whether replication lists its process for another reason than a hold.
    is_listed: bool,
    /// Whether the user has said that its absence is no fault.
    pub(crate) is_often_off: bool,
    /// Whether the name of a seed has led to it and to other hosts, as that of a headless Service does.
    is_replica: bool,
    /// Whether a seed has led to its address.
    was_seed: bool,
    heard_at: Option<Instant>,
}

/// The addresses of all seeds.
#[derive(Clone, Copy)]
struct SeedList<'a> {
    addresses: &'a [SocketAddr],
    /// Whether their names lead to every live host, as that of a headless Service does.
    lists_all_live_hosts: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum HostPresence {
    Live,
    /// The host has announced that it stops.
    Stopped,
    /// The host is away, and has not announced that.
    Lost,
}

/// The reason why an absent host is taken off the list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RemovalReason {
    /// It has been absent for [`MAX_ABSENCE`].
    Expired,
    /// A live process has taken its name or its address.
    Replaced,
    /// The seeds no longer lead to it. A pod is replaced under another name and address, and the name of
    /// its seed follows that.
    NoLongerSeed,
}

/// The time for which an absent host counts as a recent member, and keeps publishers from deleting names.
pub(crate) const MISSING_GRACE: Duration = Duration::from_hours(1);

/// The time that a restart or an upgrade may take before it is reported.
pub(crate) const RESTART_GRACE: Duration = Duration::from_mins(5);

/// The time after which an absent host is forgotten.
const MAX_ABSENCE: Duration = Duration::from_hours(30 * 24);

/// The time for which this server tries to join a lost host.
const REJOIN_TIME: Duration = Duration::from_hours(24);

const MAX_KNOWN_HOSTS: usize = 2 * MAX_MEMBERS;

impl KnownHosts {
    /// Follows the states of all members. `seeds` has the addresses of the seeds, if all are known.
    pub(crate) fn update(
        &mut self,
        views: &[MemberReplicationStatus],
        seeds: Option<&[SocketAddr]>,
        now: Instant,
    ) {
        for host in self.hosts.values_mut() {
            host.assume_absent(now);
        }
        for view in views {
            self.observe(view, now);
        }
        self.listed = views.iter().map(|view| view.id.clone()).collect();

        self.remove_obsolete(views, seeds);
        self.evict_longest_absent();
    }

    /// Notes which hosts the seeds lead to, and removes each host that has a [`RemovalReason`].
    fn remove_obsolete(&mut self, views: &[MemberReplicationStatus], seeds: Option<&[SocketAddr]>) {
        let seeds = seeds.map(|addresses| SeedList {
            addresses,
            lists_all_live_hosts: !self.are_seeds_fixed
                && self.hosts.values().all(|host| {
                    host.presence != HostPresence::Live || addresses.contains(&host.address)
                }),
        });
        self.hosts.retain(|id, host| {
            host.was_seed |= seeds.is_some_and(|seeds| seeds.addresses.contains(&host.address));
            let Some(reason) = host.removal_reason(views, seeds) else {
                return true;
            };
            tracing::debug!(
                plugin = PLUGIN,
                member = id.name(),
                ?reason,
                "forgetting a host"
            );
            false
        });
    }

    fn evict_longest_absent(&mut self) {
        while self.hosts.len() > MAX_KNOWN_HOSTS
            && let Some(oldest) = self.absent().max_by_key(|host| host.absent_for)
        {
            self.hosts.remove(&oldest.id.clone());
        }
    }

    /// Adds or replaces the entry of a process that replication lists.
    fn observe(&mut self, view: &MemberReplicationStatus, now: Instant) {
        if view.state == MemberState::Local {
            return;
        }
        let Some(address) = view.address else {
            return;
        };
        let presence = match view.state {
            MemberState::Alive => HostPresence::Live,
            MemberState::Leaving => HostPresence::Stopped,
            _ => HostPresence::Lost,
        };
        let known = self.hosts.get(&view.id);
        // Replication still lists a process for a while after its host was replaced or forgotten.
        if known.is_none() && presence != HostPresence::Live && self.listed.contains(&view.id) {
            return;
        }

        // The times of a live host start again.
        let ongoing_absence = if presence == HostPresence::Live {
            None
        } else {
            known
        };
        let host = KnownHost {
            id: view.id.clone(),
            address,
            presence,
            absent_for: ongoing_absence
                .map(|host| host.absent_for)
                .unwrap_or_default(),
            keeps_names_for: ongoing_absence.map_or(MISSING_GRACE, |host| host.keeps_names_for),
            updated: now,
            is_restored: false,
            is_listed: !view.is_held,
            is_often_off: false,
            is_replica: known.is_some_and(|host| host.is_replica),
            was_seed: known.is_some_and(|host| host.was_seed),
            heard_at: view.heard_at,
        };
        self.hosts.insert(view.id.clone(), host);
    }

    /// Records a leave notice, which may follow the report of a failure. A host that does not ask for a hold
    /// has said how long its names are to stay.
    pub(crate) fn on_leave(&mut self, id: &MemberId, asks_for_hold: bool) {
        if let Some(host) = self.hosts.get_mut(id) {
            host.presence = HostPresence::Stopped;
            if !asks_for_hold {
                host.keeps_names_for = Duration::ZERO;
            }
        }
    }

    /// Marks the hosts that are often off, and the replicas behind the names of `seeds`. Call it after each update.
    pub(crate) fn mark(&mut self, often_off: &BTreeSet<String>, seeds: &[SeedLookup]) {
        self.are_seeds_fixed = seeds
            .iter()
            .all(|lookup| lookup.seed.host.parse::<IpAddr>().is_ok());
        for host in self.hosts.values_mut() {
            host.is_often_off = often_off.contains(host.id.name());
            host.is_replica |= seeds.iter().any(|seed| seed.has_replica_at(host.address));
        }
    }

    pub(crate) fn contains(&self, id: &MemberId) -> bool {
        self.hosts.contains_key(id)
    }

    /// Returns the names of all hosts.
    pub(crate) fn names(&self) -> BTreeSet<&str> {
        self.hosts.keys().map(MemberId::name).collect()
    }

    /// Returns whether some hosts are absent, and each of them is often off.
    pub(crate) fn are_all_absent_often_off(&self) -> bool {
        self.absent().next().is_some() && self.absent().all(|host| host.is_often_off)
    }

    /// Returns whether a seed stands for an absent host that is often off.
    pub(crate) fn is_often_off_seed(&self, seed: &SeedLookup) -> bool {
        // The router may forget the name of a host that is off.
        let first_label = seed.seed.host.split('.').next();
        self.absent().filter(|host| host.is_often_off).any(|host| {
            seed.addresses.contains(&host.address) || first_label == Some(host.id.name())
        })
    }

    /// Forgets the absent hosts called `name`.
    pub(crate) fn forget(&mut self, name: &str) {
        self.hosts
            .retain(|id, host| id.name() != name || host.presence == HostPresence::Live);
    }

    pub(crate) fn addresses(&self) -> Vec<SocketAddr> {
        self.hosts.values().map(|host| host.address).collect()
    }

    /// Returns the addresses at which hosts may return to a cluster without a secret. That leaves out those
    /// of another cluster, which are kept [for their names](KnownHost::for_names_only).
    pub(crate) fn admitted(&self) -> Vec<SocketAddr> {
        self.hosts
            .values()
            .filter(|host| !host.is_about_to_expire())
            .map(|host| host.address)
            .collect()
    }

    /// Returns whether a live host has one of the addresses.
    pub(crate) fn is_any_live(&self, addresses: &[SocketAddr]) -> bool {
        self.hosts
            .values()
            .any(|host| host.presence == HostPresence::Live && addresses.contains(&host.address))
    }

    /// Returns the absent hosts. One whose server keeps crashing may appear several times.
    pub(crate) fn absent(&self) -> impl Iterator<Item = &KnownHost> + Clone {
        self.hosts
            .values()
            .filter(|host| host.presence != HostPresence::Live)
    }

    /// Returns an absent host whose names must not be deleted at providers yet.
    pub(crate) fn missing(&self) -> Option<&KnownHost> {
        self.absent().find(|host| !host.keeps_names_for.is_zero())
    }

    /// Returns the hosts whose failure is an alarm.
    pub(crate) fn failed(&self) -> impl Iterator<Item = &KnownHost> + Clone {
        self.hosts.values().filter(|host| host.has_failed())
    }

    /// Returns the host that went away last, if this process has seen it stop.
    pub(crate) fn last_stopped(&self) -> Option<&KnownHost> {
        let last = self
            .absent()
            .filter(|host| !host.is_often_off)
            .min_by_key(|host| host.absent_for);
        last.filter(|host| host.presence == HostPresence::Stopped && !host.is_restored)
    }

    /// Returns the hosts that should be joined if they are not online. One that has stopped joins by
    /// itself when it returns, unless it now belongs to another cluster.
    pub(crate) fn joinable(&self) -> impl Iterator<Item = &KnownHost> {
        self.hosts
            .values()
            .filter(|host| host.presence != HostPresence::Stopped && host.absent_for < REJOIN_TIME)
    }
}

impl KnownHost {
    /// Returns whether the host was a member within the last hour.
    pub(crate) fn is_recent(&self) -> bool {
        self.is_listed || self.absent_for < MISSING_GRACE
    }

    /// Returns whether this process has seen the host fail within the last hour, and it is not often off.
    pub(crate) fn has_failed(&self) -> bool {
        self.presence == HostPresence::Lost
            && !self.is_restored
            && self.is_recent()
            && !self.is_often_off
    }

    /// Decides whether the absence of this host is an alarm. `views` has the states of all members.
    pub(crate) fn absence(&self, views: &[MemberReplicationStatus]) -> Absence {
        if self.is_often_off {
            return Absence::OftenOff;
        }
        if self.has_failed() {
            return Absence::Unexpected;
        }
        let is_restarting = self
            .served_process(views)
            .is_some_and(|view| view.held_for < RESTART_GRACE);
        // A pod leaves the seeds only some time after it has stopped.
        let may_be_replaced = self.is_replica && self.absent_for < RESTART_GRACE;
        if is_restarting || may_be_replaced || self.is_about_to_expire() {
            Absence::Excused
        } else {
            Absence::Unexpected
        }
    }

    /// Returns the last process of this absent host, if its records are still served.
    pub(crate) fn served_process<'v>(
        &self,
        views: &'v [MemberReplicationStatus],
    ) -> Option<&'v MemberReplicationStatus> {
        views
            .iter()
            .find(|view| view.served && !view.state.is_live() && view.id.name() == self.id.name())
    }

    fn is_about_to_expire(&self) -> bool {
        self.absent_for + MISSING_GRACE >= MAX_ABSENCE
    }

    /// Returns whether a seed has led to the host, although it may no longer do so.
    pub(crate) fn was_seed(&self) -> bool {
        self.was_seed
    }

    /// Counts the time of absence up to `now`, and treats the host as absent until it is observed again.
    fn assume_absent(&mut self, now: Instant) {
        let elapsed = now - self.updated;
        self.updated = now;
        self.is_listed = false;
        match self.presence {
            // Replication drops a member at once only after a leave notice or a restart.
            HostPresence::Live => self.presence = HostPresence::Stopped,
            HostPresence::Stopped | HostPresence::Lost => {
                self.absent_for += elapsed;
                self.keeps_names_for = self.keeps_names_for.saturating_sub(elapsed);
            }
        }
    }

    /// Returns the host as one that is not joined, and that expires as soon as its names may be deleted.
    fn for_names_only(self) -> Self {
        Self {
            presence: HostPresence::Stopped,
            absent_for: MAX_ABSENCE.saturating_sub(self.keeps_names_for),
            ..self
        }
    }

    /// Returns why the host is to be taken off the list, if it is.
    fn removal_reason(
        &self,
        views: &[MemberReplicationStatus],
        seeds: Option<SeedList<'_>>,
    ) -> Option<RemovalReason> {
        if self.presence == HostPresence::Live {
            return None;
        }
        if self.absent_for >= MAX_ABSENCE {
            return Some(RemovalReason::Expired);
        }
        let mut live = views.iter().filter(|view| view.state.is_live());
        if live.any(|view| self.is_replaced_by(view)) {
            return Some(RemovalReason::Replaced);
        }
        self.is_retired_seed(views, seeds?)
            .then_some(RemovalReason::NoLongerSeed)
    }

    /// Returns whether this absent host is one that the seeds have led to, and have dropped for good.
    fn is_retired_seed(&self, views: &[MemberReplicationStatus], seeds: SeedList<'_>) -> bool {
        if seeds.addresses.contains(&self.address) {
            return false;
        }
        if self.has_failed() {
            // A pod that has failed also leaves the seeds. It has a successor once another has joined.
            let has_successor = views
                .iter()
                .any(|view| view.state.is_live() && view.joined_at > self.heard_at);
            return self.was_seed && has_successor;
        }

        // A new pod may know its predecessor only from the others.
        let is_known_from_others = self.heard_at.is_none() && !self.is_restored;
        let is_predecessor = is_known_from_others && seeds.lists_all_live_hosts;
        self.was_seed || is_predecessor
    }

    /// Returns whether a live process stands for this absent host. One that has the same name is another
    /// host if both were running at the same time.
    fn is_replaced_by(&self, live: &MemberReplicationStatus) -> bool {
        if live.address == Some(self.address) {
            return true;
        }
        let has_overlapped = if self.is_restored {
            live.state == MemberState::Local
        } else {
            self.presence == HostPresence::Lost && self.heard_at > live.joined_at
        };
        live.id.name() == self.id.name() && !has_overlapped
    }
}

/// Returns, for each name among `hosts`, the one that went away last.
pub(crate) fn latest_by_name<'a>(
    hosts: impl Iterator<Item = &'a KnownHost>,
) -> BTreeMap<&'a str, &'a KnownHost> {
    let mut hosts: Vec<_> = hosts.collect();
    hosts.sort_by_key(|host| host.absent_for);
    hosts
        .into_iter()
        .rev()
        .map(|host| (host.id.name(), host))
        .collect()
}
