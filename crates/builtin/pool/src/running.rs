//! The runtime state of one pool: its probes, and the answer that follows from them.

use std::hash::Hasher as _;
use std::net::IpAddr;
use std::sync::Arc;

use arc_swap::ArcSwap;
use fnv::FnvHasher;
use portolan_health::{HealthProbe, HealthProber};
use portolan_problems::ProblemReporter;
use portolan_table::{DesiredRecord, LoadState, PublishPrecedence, RecordPriority, RecordRow};
use portolan_targets::{
    AddressTarget, HealthCheck, HealthVoteTally, PeerHealthVotes, PoolDefinition, PoolTarget,
    PublicAddresses, TargetAddressSource,
};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::answer::PoolAnswer;
use crate::hosts::HostLookups;
use crate::problems;
use crate::resolved::{ResolvedPool, SharedPool, resolve};
use crate::status::{HostLookupStatus, PoolStatus, PoolTargetStatus, TargetHealthState};

/// The runtime state of one pool: its probed targets and its current answer.
pub(crate) struct ActivePool {
    /// The pool as configured.
    pub(crate) pool: Arc<PoolDefinition>,
    pub(crate) resolved: SharedPool,
    /// The host name lookup results from which `resolved` was built.
    hosts: Vec<HostLookupStatus>,
    /// The pool's first name, without the final dot.
    pub(crate) name: Arc<str>,
    pub(crate) answer: PoolAnswer,
    /// The targets whose addresses are known.
    targets: Vec<ProbedTarget>,
    /// The public addresses from which `targets` was built, or `None` if it must be rebuilt.
    public: Option<PublicAddresses>,
    /// Whether the pool has published an IPv4 address (index 0) and an IPv6 address (index 1) to
    /// external DNS servers.
    published_families: [bool; 2],
    /// Whether the answer has ever consisted of addresses that were known and probed.
    is_complete: bool,
    pub(crate) state: watch::Sender<LoadState>,
}

/// One address of a pool, with its probes and its health.
struct ProbedTarget {
    status: PoolTargetStatus,
    /// One probe for each of the pool's checks.
    probes: Vec<Arc<HealthProbe>>,
    /// The hash that identifies the target when cluster members vote on its health, or `None` if
    /// they do not vote on it.
    digest: Option<u64>,
    /// This server's vote on the target's health: whether all its probes pass, or `None` if they
    /// have no result yet.
    vote: Option<bool>,
}

impl ActivePool {
    pub(crate) fn new(pool: Arc<PoolDefinition>) -> Self {
        let name = pool
            .names
            .first()
            .map(ToString::to_string)
            .unwrap_or_default();
        Self {
            resolved: Arc::new(ArcSwap::new(Arc::clone(&pool))),
            hosts: Vec::new(),
            pool,
            name: name.trim_end_matches('.').into(),
            answer: PoolAnswer::default(),
            targets: Vec::new(),
            public: None,
            published_families: [false; 2],
            is_complete: false,
            state: watch::Sender::default(),
        }
    }

    /// Applies the latest lookups of host names, and raises or clears their problems.
    pub(crate) fn resolve(&mut self, hosts: &HostLookups, reporter: &ProblemReporter) {
        let latest = self.pool.hosts().filter_map(|name| hosts.get(name));
        if latest.clone().eq(&self.hosts) {
            return;
        }
        self.hosts = latest.cloned().collect();
        let ResolvedPool { pool, truncated } = resolve(&self.pool, &self.hosts);
        self.resolved.store(Arc::new(pool));
        self.public = None;
        for host in self.active_hosts() {
            let subject = problems::target_subject(&self.name, &host.name);
            if let Some(error) = &host.error {
                reporter.raise(problems::target_unresolved(&self.name, host, error));
            } else {
                reporter.clear(problems::TARGET_UNRESOLVED, &subject);
            }
            if truncated.contains(&host.name) {
                reporter.raise(problems::target_truncated(&self.name, &host.name));
            } else {
                reporter.clear(problems::TARGET_TRUNCATED, &subject);
            }
        }
    }

    /// Returns the lookups of the host names that are not switched off.
    fn active_hosts(&self) -> impl Iterator<Item = &HostLookupStatus> {
        self.pool
            .targets
            .iter()
            .filter(|target| !target.is_off)
            .filter_map(|target| self.lookup(target.source.host()?))
    }

    fn lookup(&self, name: &str) -> Option<&HostLookupStatus> {
        self.hosts.iter().find(|it| *it.name == *name)
    }

    /// Updates the targets and the answer from the probes, votes and public addresses. Returns
    /// whether the rows may have changed.
    pub(crate) fn update(
        &mut self,
        prober: &HealthProber,
        public: &PublicAddresses,
        count: &PeerHealthVotes,
        reporter: &ProblemReporter,
        now: Instant,
    ) -> bool {
        let before = self.public.replace(*public);
        let is_new = before.is_none_or(|before| before != *public && self.pool.is_public());
        if is_new {
            let targets = self.probe(prober, public);
            for old in std::mem::replace(&mut self.targets, targets) {
                let address = old.status.address;
                if self.targets.iter().all(|it| it.status.address != address) {
                    let subject = problems::target_subject(&self.name, address);
                    reporter.clear(problems::TARGET_DOWN, &subject);
                }
            }
        }
        let mut has_changed = is_new || self.answer.short_until.is_some_and(|until| until <= now);
        for target in &mut self.targets {
            let before = target.status;
            target.update(count, self.pool.agree);
            has_changed |= before != target.status;
            if is_new || before != target.status {
                target.report(&self.name, (!is_new).then_some(before.state), reporter);
            }
        }
        if !has_changed {
            return false;
        }
        let targets: Vec<_> = self.targets.iter().map(|it| it.status).collect();
        let next = self.answer.next(&self.pool, &targets, public, now);
        let before = std::mem::replace(&mut self.answer, next);
        self.report(before.is_all_down, reporter);
        let is_guess = |target: &PoolTargetStatus| {
            target.state == TargetHealthState::Unknown
                && self.answer.addresses.contains(&target.address)
        };
        let awaits_address = self.awaits_address(public);
        let completes = !self.is_complete && !awaits_address && !targets.iter().any(is_guess);
        self.is_complete |= completes;
        before != self.answer || is_new || completes
    }

    /// Returns whether the answer may still gain an address that is not known yet.
    fn awaits_address(&self, public: &PublicAddresses) -> bool {
        let has_dynamic_targets = self.pool.is_public() || self.active_hosts().next().is_some();
        if has_dynamic_targets && self.answer.addresses.is_empty() {
            return true;
        }
        if !self.lacks_address(public) {
            return false;
        }
        // Once one family is known, a missing one may be one that this host never has.
        public.is_unknown() || self.active_hosts().any(HostLookupStatus::is_pending)
    }

    /// Returns whether a target of the first tier waits for the public address or for a lookup.
    fn lacks_address(&self, public: &PublicAddresses) -> bool {
        self.pool
            .targets
            .iter()
            .filter(|target| !target.is_off && target.tier == 0)
            .any(|target| match &target.source {
                TargetAddressSource::Address(target) => public.resolve(&[*target]).is_empty(),
                TargetAddressSource::Host(name) => {
                    self.lookup(name).is_none_or(HostLookupStatus::is_pending)
                }
            })
    }

    /// Returns a callback that announces the pool's progress, for when its current rows are served.
    pub(crate) fn announcement(&self) -> impl FnOnce() + use<> {
        let state = self.state.clone();
        let reached = if self.is_complete {
            LoadState::Complete
        } else {
            LoadState::Named
        };
        move || reached.announce(&state)
    }

    /// Raises or clears the problems of the whole pool.
    fn report(&self, was_all_down: bool, reporter: &ProblemReporter) {
        let pool = &*self.name;
        if self.answer.is_all_down {
            reporter.raise_with(problems::all_down(&self.status()), |problem| {
                if !was_all_down {
                    tracing::warn!(
                        plugin = "pool",
                        pool,
                        answer = ?self.answer.addresses,
                        problem = problem.kind.code,
                        hint = problem.remedy,
                        "all targets are down"
                    );
                }
            });
        } else if was_all_down {
            reporter.clear(problems::ALL_DOWN, pool);
        }
        if self.targets.is_empty() && self.pool.is_public() {
            // This is normal during the first round of wan-address, which logs its own failures.
            reporter.raise_with(problems::no_address(pool), |_| {});
        } else if self.pool.is_public() {
            reporter.clear(problems::NO_PUBLIC_ADDRESS, pool);
        }
    }

    /// Returns the pool's rows for the record table.
    pub(crate) fn rows(&self) -> Vec<RecordRow> {
        let PoolAnswer { addresses, ttl, .. } = &self.answer;
        let mut rows = Vec::new();
        for name in &self.pool.names {
            rows.extend(
                addresses
                    .iter()
                    .map(|&address| RecordRow::new(name.clone(), address.into(), *ttl)),
            );
            rows.extend(
                addresses
                    .is_empty()
                    .then(|| RecordRow::placeholder(name.clone())),
            );
        }
        rows
    }

    /// Returns the pool's records to publish to external DNS servers. Publishers leave a name
    /// without addresses unchanged, so a restart publishes neither a dead target nor a needless backup.
    pub(crate) fn desired_records(&mut self, public: &PublicAddresses) -> Vec<DesiredRecord> {
        let listed = || self.pool.targets.iter().filter(|it| !it.is_off);
        let addresses = if !self.is_complete || self.lacks_address(public) {
            &[]
        } else {
            &self.answer.addresses[..]
        };
        let record = |name| DesiredRecord {
            name,
            data: addresses.iter().map(|it| (*it).into()).collect(),
            ttl: Some(self.pool.ttl),
            proxied: None,
            provider_specific: None,
            publishers: Vec::new(),
            // Until the probes have decided, the records of another member count, and nothing is amiss.
            priority: if self.is_complete
                || self.answer.addresses.is_empty()
                || self.lacks_address(public)
            {
                RecordPriority::Active
            } else {
                RecordPriority::Placeholder
            },
            precedence: PublishPrecedence::Explicit,
        };
        let mut records: Vec<DesiredRecord> = self.pool.names.iter().cloned().map(record).collect();
        for address in addresses {
            self.published_families[usize::from(address.is_ipv6())] = true;
        }
        // Once a backup has been published for the unknown family, the existing record is not a
        // public address worth keeping.
        let lacks_family = (public.v4.is_none() || public.v6.is_none())
            && self.published_families.contains(&false);
        if lacks_family && listed().any(|it| it.source.address() == Some(AddressTarget::Wan)) {
            records
                .iter_mut()
                .for_each(DesiredRecord::mark_other_family_unknown);
        }
        records
    }

    /// Returns this server's health votes for the cluster: each target's ID and whether it is up,
    /// or `None` if undecided.
    pub(crate) fn votes(&self) -> impl Iterator<Item = (u64, Option<bool>)> {
        self.targets
            .iter()
            .filter_map(|it| Some((it.digest?, it.vote)))
    }

    pub(crate) fn status(&self) -> PoolStatus {
        let cause = |target: &ProbedTarget| {
            target
                .failure()
                .map(|(check, cause)| format!("{check}: {cause}"))
        };
        PoolStatus {
            name: Arc::clone(&self.name),
            addresses: self.answer.addresses.clone(),
            is_all_down: self.answer.is_all_down,
            targets: self
                .targets
                .iter()
                .map(|it| (it.status, cause(it)))
                .collect(),
            hosts: self.active_hosts().cloned().collect(),
        }
    }

    /// Resolves the pool's targets to addresses and starts their probes.
    fn probe(&self, prober: &HealthProber, public: &PublicAddresses) -> Vec<ProbedTarget> {
        let pool = self.resolved.load();
        let addresses = |listed: &PoolTarget| public.resolve(listed.source.address().as_slice());
        let off: Vec<IpAddr> = pool
            .targets
            .iter()
            .filter(|target| target.is_off)
            .flat_map(addresses)
            .collect();
        let mut targets: Vec<ProbedTarget> = Vec::with_capacity(pool.targets.len());
        for listed in &pool.targets {
            for address in addresses(listed) {
                if targets.iter().any(|it| it.status.address == address) {
                    continue;
                }
                let is_off = off.contains(&address);
                let checks = if is_off { &[] } else { &pool.checks[..] };
                targets.push(ProbedTarget {
                    status: PoolTargetStatus {
                        address,
                        tier: listed.tier,
                        state: if is_off {
                            TargetHealthState::Off
                        } else {
                            TargetHealthState::Up
                        },
                        votes: HealthVoteTally::default(),
                        is_in_doubt: false,
                    },
                    probes: checks
                        .iter()
                        .map(|check| prober.probe(address, check, pool.timing))
                        .collect(),
                    digest: (pool.agree.is_some() && !checks.is_empty())
                        .then(|| target_digest(&self.name, address, &self.pool.checks)),
                    vote: None,
                });
            }
        }
        targets
    }
}

/// Returns the ID of a target in cluster votes: the sum of an FNV-1a hash for each check, so that
/// the order of checks does not matter.
fn target_digest(pool_name: &str, address: IpAddr, checks: &[Arc<HealthCheck>]) -> u64 {
    checks
        .iter()
        .map(|check| {
            let mut hasher = FnvHasher::default();
            hasher.write(format!("{pool_name} {address} {}", check.canonical()).as_bytes());
            hasher.finish()
        })
        .fold(0, u64::wrapping_add)
}

impl ProbedTarget {
    /// Updates the target's health state from its local probes and the other cluster members' votes
    /// on whether it is up.
    fn update(&mut self, count: &PeerHealthVotes, agree: Option<u8>) {
        if self.probes.is_empty() {
            return;
        }
        self.vote = Some(true);
        self.status.is_in_doubt = false;
        for health in self.probes.iter().map(|probe| probe.health()) {
            self.status.is_in_doubt |= health.is_transitioning();
            if self.vote != Some(false) && health.is_up != Some(true) {
                self.vote = health.is_up;
            }
        }
        let tally = |vote| match self.digest {
            Some(digest) => count.tally(digest, vote),
            None => PeerHealthVotes::default().tally(0, vote),
        };
        self.status.votes = tally(self.vote);
        // An undecided member votes up, so that just after a start a partitioned member cannot
        // decide alone.
        self.status.state = match tally(self.vote.or(Some(true))).is_up(agree.unwrap_or(100)) {
            Some(false) => TargetHealthState::Down,
            _ if self.vote.is_none() => TargetHealthState::Unknown,
            _ => TargetHealthState::Up,
        };
    }

    /// Returns the first check that fails on this server, and the cause.
    fn failure(&self) -> Option<(String, String)> {
        self.probes.iter().find_map(|probe| {
            probe
                .cause()
                .map(|cause| (probe.check().to_string(), cause))
        })
    }

    /// Raises or clears the target's problem. `before` is its previous state, or `None` if it has
    /// just been created.
    fn report(&self, pool: &str, before: Option<TargetHealthState>, reporter: &ProblemReporter) {
        let PoolTargetStatus {
            address,
            state,
            votes,
            ..
        } = self.status;
        let was_down = before.map(|before| before == TargetHealthState::Down);
        let votes = || format!("{} up, {} down", votes.up, votes.down);
        if state == TargetHealthState::Down {
            let failure = self.failure();
            let problem = problems::target_down(pool, address, failure.as_ref());
            reporter.raise_with(problem, |problem| {
                if was_down == Some(false) {
                    let (check, cause) = failure.unzip();
                    let cause = cause.as_deref().unwrap_or(problems::OUTVOTED);
                    tracing::warn!(
                        plugin = "pool",
                        pool,
                        %address,
                        check,
                        cause,
                        votes = votes(),
                        problem = problem.kind.code,
                        hint = problem.remedy,
                        "target is down"
                    );
                }
            });
        } else if was_down != Some(false) {
            let subject = problems::target_subject(pool, address);
            reporter.clear(problems::TARGET_DOWN, &subject);
            if was_down == Some(true) {
                tracing::info!(plugin = "pool", pool, %address, votes = votes(), "target is up");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_id_of_a_target_in_votes_never_changes() {
        let name = "web.example.org".parse().unwrap();
        let checks = ["80", "443"]
            .map(|port| HealthCheck::parse(&["tcp", port], &name).unwrap())
            .map(Arc::new);
        let digest = target_digest("web.example.org.", [192, 0, 2, 1].into(), &checks);
        assert_eq!(digest, 0x2800_3529_ca5e_6093);
    }
}
