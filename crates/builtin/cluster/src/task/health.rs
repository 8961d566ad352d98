//! Raises and clears a member's problems from the state of membership, joins and replication.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use portolan_problems::{Problem, ProblemReporter};
use portolan_proto::Name;
use portolan_replication::{
    MemberId, MemberReplicationStatus, MemberState, RecordRejection, RecordRejectionCounts,
    ReplicationNotice, ReplicationState,
};

use super::joyride::JoyrideHosts;
use super::shared_address::SharedAddressDetector;
use super::{ClusterTask, now};
use crate::gossip::{JoinError, PeerMismatch};
use crate::problems::{
    JoinObstacle, MemberIsolationCause, PLUGIN, {self},
};
use crate::seeds::SeedLookup;
use crate::{advertise, shared_names};

/// The problems that a cluster member reports, and the state kept only to detect them.
#[derive(Debug, Default)]
pub(super) struct ClusterHealth {
    pub(super) reporter: ProblemReporter,
    /// Whether records have changed since the last search for shared names.
    pub(super) have_records_changed: bool,
    pub(super) shared_address: SharedAddressDetector,
    pub(super) joyrides: JoyrideHosts,
    /// Members whose record sets exceed a limit, with the number of their records and the reason.
    oversized: BTreeMap<MemberId, (usize, RecordRejection)>,
    /// Members with records that fail validation.
    invalid: BTreeMap<MemberId, InvalidRecordCounts>,
    sensitive: BTreeMap<MemberId, SensitiveNameSearch>,
}

/// The result of searching a member's record set for a sensitive name, such as a public suffix.
#[derive(Debug)]
struct SensitiveNameSearch {
    /// The epoch and version of the record set that was searched.
    version: Option<(u64, u64)>,
    name: Option<Name>,
}

#[derive(Debug, Default)]
struct InvalidRecordCounts {
    /// The epoch and version of the record set whose invalid records were counted. Counting reads
    /// the whole set.
    counted: Option<(u64, u64)>,
    refusals: RecordRejectionCounts,
}

/// The peers with which a connection fails because of different settings.
pub(super) type PeerConfigMismatches = BTreeMap<IpAddr, PeerMismatch>;

impl ClusterTask {
    /// Handles the replication notices that raise or clear a problem.
    pub(super) fn note_problems(&mut self, notices: &[ReplicationNotice]) {
        let health = &mut self.health;
        for notice in notices {
            match notice {
                ReplicationNotice::Joined(id, address) => {
                    self.gossip.forget_mismatch(address.ip());
                    health.joyrides.remove(address.ip());
                    // A member that returns does not send its records again.
                    health.invalid.entry(id.clone()).or_default();
                }
                ReplicationNotice::TooMany {
                    unshared,
                    shared,
                    limit,
                    source,
                } => health.report_unshared(*unshared, *shared, *limit, source.as_deref()),
                ReplicationNotice::Refused {
                    member,
                    records,
                    why: why @ (RecordRejection::TooManyRecords | RecordRejection::NoMemory),
                } => drop(health.oversized.insert(member.clone(), (*records, *why))),
                ReplicationNotice::Refused { member, .. } => {
                    health.invalid.entry(member.clone()).or_default().counted = None;
                }
                _ => {}
            }
        }
    }

    /// Raises and clears the problems that concern other members and seeds.
    pub(super) fn report_membership(&mut self, views: &[MemberReplicationStatus]) {
        self.update_hosts(views);
        for view in views.iter().filter(|view| view.state.is_live()) {
            self.search
                .errors
                .retain(|address| Some(*address) != view.address);
        }

        let seeds = self.search.seeds.lookups();
        let knows_nobody = self.knows_nobody(views);
        let is_address_shared = self.health.shared_address.other_member(now()).is_some();
        let is_explained = is_address_shared || self.hosts.known.are_all_absent_often_off();
        let is_alone = knows_nobody && self.start.is_over && !is_explained;
        let mismatches = self.config_mismatches(&seeds, is_alone);
        let isolation = is_alone.then(|| self.isolation_cause(views, &seeds, &mismatches));

        self.report_isolation(views, isolation.as_ref());
        self.report_failures(views, &mismatches);
        self.report_refusals(&mismatches, isolation.as_ref());
        self.report_unresolved(&seeds, isolation.as_ref());
        self.report_absences(views, &seeds, &mismatches, isolation.as_ref());
        if knows_nobody {
            self.health.reporter.replace(problems::SEED_UNREACHABLE, []);
        } else {
            self.report_unreachable_seeds(views, &seeds, &mismatches);
        }
        self.report_indirect();
        self.report_out_of_sync(views);
        self.report_clashes();
        self.report_exposure();
    }

    /// Returns whether all other members are held, if there are any, and no host has failed recently.
    fn knows_nobody(&self, views: &[MemberReplicationStatus]) -> bool {
        let has_no_peer = views
            .iter()
            .all(|view| view.state == MemberState::Local || view.is_held);
        has_no_peer && self.hosts.known.failed().next().is_none()
    }

    fn report_isolation(
        &self,
        views: &[MemberReplicationStatus],
        isolation: Option<&MemberIsolationCause<'_>>,
    ) {
        let is_held = views.iter().any(|view| view.is_held);
        let alone = isolation.map(|cause| problems::alone(&self.config.name, cause, is_held));
        // One member has to start first, so this is logged as a warning.
        self.health.reporter.replace_with(
            problems::ALONE,
            alone,
            portolan_problems::log_as_warning,
        );
    }

    fn report_unreachable_seeds(
        &self,
        views: &[MemberReplicationStatus],
        seeds: &[SeedLookup],
        mismatches: &PeerConfigMismatches,
    ) {
        let unreachable = seeds.iter().filter_map(|seed| {
            let problem = self.unreachable_seed_problem(seed, mismatches)?;
            Some(problem.duplicate_if(self.is_missing_seed(seed, views)))
        });
        self.health
            .reporter
            .replace(problems::SEED_UNREACHABLE, unreachable);
    }

    fn report_indirect(&self) {
        let host = &self.config.name;
        let port = self.config.bind.port();
        let indirect = self
            .replication
            .indirect_members(now())
            .next()
            .map(|id| problems::member_indirect(host, id.name(), port));
        self.health
            .reporter
            .replace(problems::MEMBER_INDIRECT, indirect);
    }

    fn report_refusals(
        &self,
        mismatches: &PeerConfigMismatches,
        isolation: Option<&MemberIsolationCause<'_>>,
    ) {
        let refused = mismatches.iter().map(|(ip, mismatch)| {
            // Either of these problems gives the mismatch as its cause.
            let has_failed = self
                .hosts
                .known
                .failed()
                .any(|host| host.address.ip() == *ip);
            let isolates = isolation.is_some_and(|cause| cause.is_mismatch(mismatch));
            problems::member_refused(*ip, mismatch).duplicate_if(isolates || has_failed)
        });
        let strangers = problems::strangers_refused(&self.admission.strangers());
        self.health.reporter.replace(
            problems::MEMBER_REFUSED,
            strangers.into_iter().chain(refused),
        );
    }

    /// Reports each live member that is out of sync, unless another member has our address and explains that.
    fn report_out_of_sync(&self, views: &[MemberReplicationStatus]) {
        let own = self.address.advertised.address;
        let behind = views
            .iter()
            .filter(|view| view.state.is_live() && !view.in_sync);
        let at_own_address = self.health.shared_address.other_member(now()).or_else(|| {
            let view = behind.clone().find(|view| view.address == Some(own))?;
            Some(&view.id)
        });
        let reporter = &self.health.reporter;
        // What is sent to one of the two members goes to the other, which explains any missing changes.
        if let Some(other) = at_own_address {
            let problem = problems::shared_address(&self.config.name, other.name(), own);
            return reporter.replace(problems::OUT_OF_SYNC, [problem]);
        }
        let problems = behind.filter_map(|view| {
            let link = self.gossip.broken_link(view.id.name(), view.address?);
            Some(problems::out_of_sync(link, view.served))
        });
        reporter.replace(problems::OUT_OF_SYNC, problems);
    }

    /// Raises and clears the problems that concern members' records. This can read whole record
    /// sets.
    pub(super) fn report_records(&mut self) {
        let health = &mut self.health;
        let replication = &self.replication;
        health
            .oversized
            .retain(|id, _| replication.is_oversized(id));
        health.recount_invalid(replication, &self.me);

        health.report_limits(replication);
        health.report_sensitive(replication);
        health.report_invalid(&self.me);
        if std::mem::take(&mut health.have_records_changed) {
            let shared = shared_names::find(replication.active_records(), |name| {
                self.tables.collisions.is_reported(name)
            });
            health.reporter.replace(problems::SHARED_NAME, shared);
        }
    }

    /// Returns the peers whose differing cluster settings indicate a configuration error.
    ///
    /// A different label or an excluded network is the normal way for separate clusters to share a
    /// network, so those are reported only for a peer that is expected to be a member. A Joyride
    /// that broadcasts is looking for members, so it is always reported.
    fn config_mismatches(&self, seeds: &[SeedLookup], is_alone: bool) -> PeerConfigMismatches {
        let failed = self.hosts.known.failed().map(|host| &host.address);
        let expected = seeds.iter().flat_map(|seed| &seed.addresses).chain(failed);
        let is_expected = |ip| expected.clone().any(|address| address.ip() == ip);

        let mut all = PeerConfigMismatches::new();
        for (ip, mismatch) in self.gossip.mismatches() {
            if mismatch.concerns_secret() || is_expected(ip) {
                all.insert(ip, mismatch);
            }
        }

        for (address, error) in self.search.errors.failures() {
            let ip = address.ip();
            // To memberlist, the response of Joyride only lacks the label.
            if all.get(&ip) == Some(&PeerMismatch::Joyride) {
                continue;
            }
            let mismatch = match error {
                JoinError::Foreign(mismatch, _) => mismatch.clone(),
                _ if !self.gossip.is_within_networks(ip) => PeerMismatch::Network,
                JoinError::Unreachable(_) | JoinError::Closed => continue,
            };
            let should_be_member = match seeds.iter().find(|seed| seed.addresses.contains(address))
            {
                // One address of a seed is enough, so it counts only if all of them fail.
                Some(seed) => self.join_error(seed).is_some(),
                // A member that is alone and has no seeds depends on the peers that it discovers.
                None => is_expected(ip) || (is_alone && seeds.is_empty()),
            };
            if mismatch.concerns_secret() || should_be_member {
                all.insert(ip, mismatch);
            }
        }

        for ip in self.health.joyrides.current(now()) {
            all.insert(ip, PeerMismatch::Joyride);
        }
        all
    }

    /// Returns the most likely reason why this member is alone.
    fn isolation_cause<'s>(
        &'s self,
        views: &[MemberReplicationStatus],
        seeds: &'s [SeedLookup],
        mismatches: &PeerConfigMismatches,
    ) -> MemberIsolationCause<'s> {
        if let Some((ip, mismatch)) = mismatches.first_key_value() {
            MemberIsolationCause::Refused(*ip, mismatch.clone())
        } else if let Some(host) = self.hosts.known.last_stopped() {
            MemberIsolationCause::MemberLeft {
                member: host.id.name(),
                port: host.address.port(),
                loss: self.loss_of(host, views),
            }
        } else if let Some((address, error)) = seeds.iter().find_map(|seed| self.join_error(seed)) {
            let obstacle = self.join_obstacle(address, error);
            MemberIsolationCause::SeedUnreachable(address, error.to_string(), obstacle)
        } else if let Some(lookup) = seeds.iter().find(|seed| seed.failure.is_some()) {
            MemberIsolationCause::SeedUnresolved(&lookup.seed)
        } else if let Some(address) = self.former_peer(seeds) {
            MemberIsolationCause::SeedUnreachable(
                address,
                "it is not currently a member".to_owned(),
                JoinObstacle::Unknown,
            )
        } else if !self.search.discovery.is_running() {
            match advertise::foreign_address(&self.config) {
                Some(ip) => MemberIsolationCause::SeedIsAdvertised(ip),
                None => MemberIsolationCause::NoOtherSeed,
            }
        } else {
            MemberIsolationCause::NothingDiscovered {
                port: self.config.bind.port(),
                discovery_port: self.config.discovery_port,
            }
        }
    }

    /// Returns the address of a seed that has not been tried since it left the cluster.
    fn former_peer(&self, seeds: &[SeedLookup]) -> Option<SocketAddr> {
        let own = self.address.advertised.address;
        seeds
            .iter()
            .filter(|seed| !seed.addresses.contains(&own))
            .flat_map(|seed| &seed.addresses)
            .copied()
            .next()
    }

    /// Returns an address of a seed and its error, if none of its addresses can be joined.
    pub(super) fn join_error(&self, seed: &SeedLookup) -> Option<(SocketAddr, &JoinError)> {
        let errors: Vec<_> = seed
            .addresses
            .iter()
            .map(|address| Some((*address, self.search.errors.failure(address)?)))
            .collect::<Option<_>>()?;
        errors.first().copied()
    }

    /// Returns the problem of a seed that cannot be joined, unless another problem covers it.
    fn unreachable_seed_problem(
        &self,
        seed: &SeedLookup,
        mismatches: &PeerConfigMismatches,
    ) -> Option<Problem> {
        let (address, error) = self.join_error(seed)?;
        let mut failed = self.hosts.known.failed();
        let is_covered = mismatches.contains_key(&address.ip())
            || self.hosts.known.is_often_off_seed(seed)
            || failed.any(|host| seed.addresses.contains(&host.address));
        if is_covered {
            return None;
        }
        let obstacle = self.join_obstacle(address, error);
        Some(problems::seed_unreachable(
            &seed.seed,
            address,
            &error.to_string(),
            obstacle,
        ))
    }

    /// Returns the most likely reason why joining `address` fails with `error`.
    fn join_obstacle(&self, address: SocketAddr, error: &JoinError) -> JoinObstacle {
        match error {
            JoinError::Closed => JoinObstacle::Closed,
            _ if address.is_ipv4() => JoinObstacle::Unknown,
            _ if !advertise::has_route_to(address.ip()) => JoinObstacle::NoIpv6Route,
            _ if self.config.bind.is_ipv4() => JoinObstacle::Ipv6Unbound,
            _ => JoinObstacle::Unknown,
        }
    }

    fn report_unresolved(
        &self,
        seeds: &[SeedLookup],
        isolation: Option<&MemberIsolationCause<'_>>,
    ) {
        let reporter = &self.health.reporter;
        let failures: Vec<(&SeedLookup, &str)> = seeds
            .iter()
            .filter(|lookup| !self.hosts.known.is_often_off_seed(lookup))
            .filter_map(|lookup| Some((lookup, lookup.failure.as_deref()?)))
            .collect();
        reporter.retain(problems::SEED_UNRESOLVED, |host| {
            failures.iter().any(|(lookup, _)| lookup.seed.host == host)
        });
        for (lookup, reason) in failures {
            let seed = &lookup.seed;
            // The name of a host that is switched off may disappear with it.
            let is_duplicate = self.join_error(lookup).is_some()
                || isolation.is_some_and(|cause| cause.is_unresolved(seed));
            reporter.raise_with(
                problems::seed_unresolved(seed, reason).duplicate_if(is_duplicate),
                |problem| {
                    tracing::warn!(
                        plugin = PLUGIN,
                        seed = seed.host,
                        reason,
                        problem = problem.kind.code,
                        hint = problem.remedy,
                        "cannot look up a cluster seed"
                    );
                },
            );
        }
    }

    fn report_clashes(&self) {
        let reporter = &self.health.reporter;
        let clashes: Vec<_> = self.replication.clashes().collect();
        reporter.retain(problems::NAME_CLASH, |name| {
            clashes.iter().any(|(one, _)| one.name() == name)
        });
        for (one, other) in clashes {
            reporter.raise_with(problems::name_clash(one.name()), |problem| {
                tracing::warn!(
                    plugin = PLUGIN,
                    member = one.name(),
                    ids = format!("{one} {other}"),
                    problem = problem.kind.code,
                    hint = problem.remedy,
                    "two members have the same name: both work, but cannot be told apart; \
                     set node_name (NODE_NAME) on each host"
                );
            });
        }
    }

    fn report_exposure(&self) {
        let ip = self.address.advertised.address.ip();
        let is_open = self.secrets.is_empty()
            && advertise::is_exposed(&self.config, &self.address.advertised);
        let problem = is_open.then(|| problems::unprotected(ip));
        let reporter = &self.health.reporter;
        reporter.replace_with(problems::UNPROTECTED, problem, |problem| {
            tracing::warn!(
                plugin = PLUGIN,
                address = %ip,
                problem = problem.kind.code,
                hint = problem.remedy,
                "members reach this one at a public address and there is no secret: other hosts \
                 in its subnet can join and claim names; set CLUSTER_SECRET"
            );
        });
    }
}

impl ClusterHealth {
    /// Counts the invalid records of the sets that have changed, and forgets the members without any.
    fn recount_invalid(&mut self, replication: &ReplicationState, me: &MemberId) {
        self.invalid.entry(me.clone()).or_default();
        self.invalid.retain(|id, invalid| {
            let version = replication.version_of(id);
            if version.is_none() || invalid.counted != version {
                invalid.refusals = replication.count_invalid_records(id);
            }
            if version.is_some() {
                invalid.counted = version;
            }
            !invalid.refusals.is_empty()
        });
    }

    fn report_unshared(&self, unshared: usize, shared: usize, limit: usize, source: Option<&str>) {
        let problem = problems::records_unshared(unshared, limit, source);
        if unshared == 0 {
            self.reporter.clear(problem.kind, &problem.subject);
            return;
        }
        self.reporter.raise_with(problem, |problem| {
            tracing::warn!(
                plugin = PLUGIN,
                records = unshared,
                shared,
                limit,
                container = source,
                problem = problem.kind.code,
                hint = problem.remedy,
                "more records than a member may have: so many are not shared; a container is \
                 shared as a whole or not at all, such as this one (cluster_max_records)"
            );
        });
    }

    fn report_limits(&self, replication: &ReplicationState) {
        // The empty subject belongs to `report_unshared`.
        let mut subjects = vec![String::new()];
        for (id, (records, why)) in &self.oversized {
            let problem = problems::too_many_records(id, *records, *why);
            subjects.push(problem.subject.clone());
            self.raise_ignored(problem, id, *records, *why);
        }
        for id in replication.oversized_desired_sets() {
            let problem = problems::too_many_desired_records(id);
            subjects.push(problem.subject.clone());
            self.reporter.raise_with(problem, |problem| {
                tracing::warn!(
                    plugin = "publish",
                    member = id.name(),
                    problem = problem.kind.code,
                    hint = problem.remedy,
                    "a member has too many names to publish: others publish none of them and \
                     delete no name; raise cluster_max_records on all, or publish fewer"
                );
            });
        }
        self.reporter.retain(problems::RECORD_LIMIT, |subject| {
            subjects.iter().any(|current| current == subject)
        });
    }

    /// Reports sensitive names in the records of members, and searches only the sets that have changed.
    fn report_sensitive(&mut self, replication: &ReplicationState) {
        let mut before = std::mem::take(&mut self.sensitive);
        for id in replication.unrestricted_members() {
            let version = replication.version_of(id);
            let searched = before
                .remove(id)
                .filter(|search| search.version == version)
                .unwrap_or_else(|| SensitiveNameSearch {
                    version,
                    name: replication.sensitive_name(id),
                });
            self.sensitive.insert(id.clone(), searched);
        }
        let found = self
            .sensitive
            .iter()
            .filter_map(|(id, search)| Some(problems::sensitive_name(id, search.name.as_ref()?)));
        self.reporter.replace(problems::SENSITIVE_NAME, found);
    }

    fn report_invalid(&self, me: &MemberId) {
        let mut subjects = Vec::new();
        for (id, invalid) in &self.invalid {
            for (reason, records) in &invalid.refusals {
                let problem = if id == me {
                    problems::records_host_local(*records, reason.as_str())
                } else {
                    problems::records_ignored(id, *records, *reason)
                };
                subjects.push(problem.subject.clone());
                self.raise_ignored(problem, id, *records, *reason);
            }
        }
        for kind in [problems::RECORDS_HOST_LOCAL, problems::RECORDS_IGNORED] {
            self.reporter.retain(kind, |subject| {
                subjects.iter().any(|current| current == subject)
            });
        }
    }

    fn raise_ignored(
        &self,
        problem: Problem,
        id: &MemberId,
        records: usize,
        reason: RecordRejection,
    ) {
        self.reporter.raise_with(problem, |problem| {
            tracing::warn!(
                plugin = PLUGIN,
                member = id.name(),
                id = id.as_str(),
                records,
                reason = reason.as_str(),
                problem = problem.kind.code,
                hint = problem.remedy,
                "records of a member ignored"
            );
        });
    }
}
