//! The reconciliation loop that keeps external zones in sync with the desired records.

mod diff;
mod leader;
mod once;
mod public;
mod reconcile;
mod reporting;
mod takeover;
mod zones;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use leader::PublisherCandidacy;
pub use once::PublishRunResult;
use portolan_problems::ProblemReporter;
use portolan_proto::Name;
use portolan_runtime::clock::wall_time;
use portolan_table::{
    DesiredRecord, DesiredRecords, DesiredRecordsBySource, PeerPublishState, RecordPriority,
};
use public::PublicAddressTracker;
pub use takeover::RecordTakeoverHandle;
use takeover::RecordTakeoverQueue;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::error::PublishError;
use crate::history::NameChangeHistory;
use crate::metrics::PublishMetrics;
use crate::plan::{NameChange, NameSkipReason, add_pointers, waiting_names};
use crate::provider::DnsProvider;
use crate::report::{PublishReports, ZonePublishStatus, problems};
use crate::schedule::{ZoneSyncSchedule, ZoneSyncTiming};
use crate::settings::PublisherConfig;

/// A task that keeps the zones of one provider in sync with the desired records.
pub struct Publisher<P> {
    config: PublisherConfig,
    provider: P,
    /// The desired records of this server's sources.
    wanted: watch::Receiver<DesiredRecords>,
    zones: Vec<ManagedZone>,
    /// The state of zone discovery, if the provider supplies the zones. It is reported as the root
    /// zone.
    discovery: Option<ManagedZone>,
    /// The publisher's candidacy in the cluster's leader election, if it is in a cluster.
    candidacy: Option<PublisherCandidacy>,
    /// The subscription to the host's public IP address, or `None` if the publisher does not follow
    /// it.
    public: Option<PublicAddressTracker>,
    /// The latest known publishing state of the other cluster members.
    others: PeerPublishState,
    /// Whether the publisher exits after synchronizing each zone once.
    is_once: bool,
    /// Whether the publisher is deleting all of its records, and therefore needs complete listings.
    is_withdrawing: bool,
    reports: PublishReports,
    families: PublishMetrics,
    /// This publisher's contribution to the gauge `external_dns_docker_records_managed`, which all
    /// publishers share.
    legacy_gauge_share: i64,
    /// Called after names have been changed at the provider.
    on_change: Box<ZoneChangeCallback>,
    requests: RecordTakeoverQueue,
}

/// A callback that receives a zone and the names in it that were changed.
pub(crate) type ZoneChangeCallback = dyn Fn(&Name, &[&Name]) + Send + Sync;

/// The state that a publisher keeps for one zone between synchronization cycles.
struct ManagedZone {
    apex: Name,
    schedule: ZoneSyncSchedule,
    history: NameChangeHistory,
    /// The latest publishing status of the zone and its names.
    report: Arc<ZonePublishStatus>,
    /// The names that we own or may own by now. They are looked up individually if the zone cannot
    /// be listed.
    owned_names: Vec<Name>,
    /// Whether the zone has ever contained a record of ours.
    is_known: bool,
    /// The names whose deletion is held back because too many would be deleted at once.
    held: BTreeSet<Name>,
    /// The names whose deletion was held back as a mass deletion and that the user has since
    /// confirmed.
    confirmed: BTreeSet<Name>,
    /// The changes that a dry run logged last.
    dry_run_changes: Vec<NameChange>,
}

/// The result of a successful reconciliation cycle for one zone.
#[derive(Debug, Default)]
struct ZoneSyncResult {
    /// The names that were skipped, with the reason.
    skipped: BTreeMap<Name, NameSkipReason>,
    /// The skipped names that the user could publish by taking over their existing records.
    claimable: BTreeSet<Name>,
    /// The skipped names whose change waits for an incomplete source.
    put_off: BTreeSet<Name>,
    /// The time at which the next delayed deletion or retry is due, or `None` if none is pending.
    next: Option<Instant>,
}

impl<P: DnsProvider> Publisher<P> {
    /// Creates a publisher. It does nothing until it is run.
    pub fn new(
        mut config: PublisherConfig,
        provider: P,
        wanted: watch::Receiver<DesiredRecords>,
        reports: PublishReports,
        families: PublishMetrics,
        on_change: Box<ZoneChangeCallback>,
    ) -> Self {
        config.zones = config.managed_zones();
        let zone = |apex: &Name| ManagedZone::new(apex.clone(), config.timing);
        Self {
            zones: config.zones.iter().map(zone).collect(),
            discovery: config.zones.is_empty().then(|| zone(&Name::root())),
            candidacy: None,
            public: None,
            others: PeerPublishState::default(),
            is_once: false,
            is_withdrawing: false,
            config,
            provider,
            wanted,
            reports,
            families,
            legacy_gauge_share: 0,
            on_change,
            requests: RecordTakeoverQueue::new(),
        }
    }

    /// Runs the publisher once the desired records have been `collected`. `confirmed`
    /// changes whenever the user confirms a mass deletion.
    pub async fn run(
        mut self,
        collected: impl Future<Output = ()>,
        mut confirmed: watch::Receiver<u64>,
    ) {
        self.gauge();
        collected.await;
        let reporter = ProblemReporter::new();
        loop {
            self.report_missing_source(&reporter);
            self.offer();
            if self.candidacy.is_some() {
                self.provider.expect_others(&self.all_wanted().by_source);
            }
            let due = self
                .all_zones()
                .filter(|zone| self.is_scheduled(zone))
                .map(|zone| zone.schedule.due())
                .min();
            let deadline = due.unwrap_or_else(Instant::now);
            tokio::select! {
                biased;
                changed = self.wanted.changed() => {
                    if changed.is_err() {
                        return;
                    }
                    let now = Instant::now();
                    for zone in &mut self.zones {
                        zone.schedule.changed(now);
                    }
                }
                Ok(()) = confirmed.changed() => {
                    let now = Instant::now();
                    for zone in &mut self.zones {
                        zone.confirm();
                        zone.schedule.run_now(now);
                    }
                }
                Some(request) = self.requests.receiver.recv() => {
                    Box::pin(self.on_takeover(request)).await;
                }
                others = PublisherCandidacy::changed(&mut self.candidacy) => {
                    self.on_cluster_update(others);
                }
                () = PublicAddressTracker::changed(&mut self.public) => self.on_public(),
                () = tokio::time::sleep_until(deadline), if due.is_some() => {
                    self.run_due_cycles().await;
                }
            }
        }
    }

    /// Raises or clears the problem about a source that is incomplete.
    fn report_missing_source(&self, reporter: &ProblemReporter) {
        let publisher = &*self.config.name;
        let missing = self.wanted.borrow().missing_source.clone();
        let problem = missing.map(|source| problems::waits(publisher, &source));
        reporter.replace_with(problems::WAITS, problem, |problem| {
            tracing::warn!(
                plugin = "publish",
                publisher,
                problem = problem.kind.code,
                hint = problem.remedy,
                "nothing is published until all sources have been read, except new names"
            );
        });
    }

    /// Returns the state of every zone, and that of zone discovery.
    fn all_zones(&self) -> impl Iterator<Item = &ManagedZone> {
        self.zones.iter().chain(&self.discovery)
    }

    /// Reconciles the zones that are due. While another cluster member is the leader, only checks
    /// that they can be listed.
    async fn run_due_cycles(&mut self) {
        self.discover_zones().await;
        let mut zones = std::mem::take(&mut self.zones);
        for (index, zone) in zones.iter_mut().enumerate() {
            if !self.is_scheduled(zone) || zone.schedule.due() > Instant::now() {
                continue;
            }
            if self.is_active() {
                self.cycle(zone, index == 0).await;
            } else {
                self.probe(zone).await;
            }
        }
        self.zones = zones;
        self.gauge();
    }

    /// Runs one reconciliation cycle for a zone and updates its schedule and report.
    async fn cycle(&mut self, zone: &mut ManagedZone, is_first: bool) {
        let begin = Instant::now();
        zone.schedule.begin();
        let DesiredRecords {
            by_source: wanted,
            missing_source,
        } = self.all_wanted();
        let desired = self.desired_records(&wanted, &zone.apex, is_first);
        let waiting = waiting_names(&wanted, &self.config.name);
        let result = self
            .reconcile(zone, &desired, &waiting, missing_source.as_deref())
            .await;
        self.provider.end_cycle();
        if result.is_err() || !self.config.dry_run {
            let skipped = result.as_ref().ok().map(|cycle| &cycle.skipped);
            self.report_public_records(&zone.apex, &desired, &|name| {
                public::after_changes(skipped, name)
            });
        }

        let now = Instant::now();
        let publisher = &*self.config.name;
        let seconds = (now - begin).as_secs_f64();
        self.families
            .count_cycle(publisher, result.is_ok(), seconds);
        let apex = &zone.apex;
        let cycle = match result {
            Ok(cycle) => cycle,
            Err(failure) => return self.handle_failure(zone, &failure),
        };
        if zone.report.success.is_none() {
            tracing::info!(
                plugin = "publish",
                publisher,
                zone = %apex,
                "DNS preflight check passed"
            );
        }
        zone.schedule.done(cycle.next, now, rand::random());
        let dropped_ownership_records = self.provider.dropped_ownership_records(&zone.apex);
        if dropped_ownership_records > 0 && zone.report.dropped_ownership_records == 0 {
            tracing::warn!(
                plugin = "publish",
                publisher,
                zone = %apex,
                problem = problems::OWNERSHIP_DROPPED.code,
                hint = problems::OWNERSHIP_DROPPED_REMEDY,
                "the provider does not store ownership records"
            );
        }
        zone.report = Arc::new(ZonePublishStatus {
            names: self.name_statuses(zone, &wanted, &desired, &cycle),
            dropped_ownership_records,
            success: Some(wall_time()),
            ..ZonePublishStatus::default()
        });
        self.store_report(zone);
    }

    /// Logs and reports a failed cycle, and schedules a retry with backoff.
    fn handle_failure(&self, zone: &mut ManagedZone, failure: &PublishError) {
        let publisher = &*self.config.name;
        let apex = &zone.apex;
        let now = Instant::now();
        let err = failure.to_string();
        let hint = failure.hint();
        tracing::error!(
            plugin = "publish",
            publisher,
            zone = %apex,
            err,
            problem = problems::FAILS.code,
            hint,
            "reconciliation failed"
        );

        let mut wait = zone.schedule.failed(now, rand::random());
        if let PublishError::RateLimited(pause) = failure {
            wait = wait.max(*pause);
            zone.schedule.postpone(now + wait);
        }
        if let PublishError::Unwritable(_) = failure {
            zone.schedule.retry_on_change();
        }
        if !self.is_once {
            let backoff = format!("{wait:.1?}");
            let consecutive_errors = zone.schedule.failures();
            tracing::warn!(
                plugin = "publish",
                publisher,
                zone = %apex,
                backoff,
                consecutive_errors,
                "backing off before next reconciliation"
            );
        }
        Arc::make_mut(&mut zone.report).failure = Some((err, hint));
        self.store_report(zone);
    }

    /// Returns the records that this server and the other cluster members want published.
    fn all_wanted(&self) -> DesiredRecords {
        let mut all = self.wanted.borrow().clone();
        let wanted = &mut all.by_source;
        wanted.extend(
            self.others
                .wanted
                .iter()
                .flat_map(|it| DesiredRecordsBySource::clone(it)),
        );
        add_held(wanted, &self.others.held);
        keep_best(wanted, &self.config.name);
        add_pointers(wanted, &self.config.zones, &self.config.plan);
        all
    }

    /// Returns the desired records whose closest zone is `apex`. Records outside all zones go to
    /// the first zone, so that they are reported.
    fn desired_records<'w>(
        &self,
        wanted: &'w DesiredRecordsBySource,
        apex: &Name,
        is_first: bool,
    ) -> Vec<&'w DesiredRecord> {
        let closest = |name: &Name| {
            self.config
                .zones
                .iter()
                .filter(|zone| name.is_within(zone))
                .max_by_key(|zone| zone.label_count())
        };
        wanted
            .values()
            .flat_map(|records| records.iter())
            .filter(|record| record.is_for(&self.config.name))
            .filter(|record| match closest(&record.name) {
                Some(zone) => zone == apex,
                None => is_first,
            })
            .collect()
    }
}

impl ManagedZone {
    fn new(apex: Name, timing: ZoneSyncTiming) -> Self {
        Self {
            apex,
            schedule: ZoneSyncSchedule::new(timing, Instant::now()),
            history: NameChangeHistory::default(),
            report: Arc::default(),
            owned_names: Vec::new(),
            is_known: false,
            held: BTreeSet::new(),
            confirmed: BTreeSet::new(),
            dry_run_changes: Vec::new(),
        }
    }

    /// Confirms the deletions that are held back for exceeding the deletion limit. Later mass
    /// deletions need a new confirmation.
    fn confirm(&mut self) {
        self.confirmed.append(&mut self.held);
    }
}

/// Adds the records of members whose server is down, which rank as held ones at best.
fn add_held(wanted: &mut DesiredRecordsBySource, held: &[Arc<DesiredRecordsBySource>]) {
    let hold = |record: &DesiredRecord| DesiredRecord {
        priority: record.priority.max(RecordPriority::Held),
        ..record.clone()
    };
    for (source, records) in held.iter().flat_map(|sources| sources.iter()) {
        wanted.insert(source.clone(), records.iter().map(hold).collect());
    }
}

/// Keeps only the best of the records that all sources and members want from `publisher` for each name.
fn keep_best(wanted: &mut DesiredRecordsBySource, publisher: &str) {
    let rank = |record: &DesiredRecord| (record.precedence, record.priority);
    let all = wanted
        .values()
        .flat_map(|records| records.iter())
        .filter(|record| record.is_for(publisher));
    let last = all.clone().map(rank).max();
    let mut best = BTreeMap::new();
    for record in all.filter(|record| Some(rank(record)) < last) {
        let known = best
            .entry(record.name.clone())
            .or_insert_with(|| rank(record));
        *known = rank(record).min(*known);
    }
    let applies = |record: &DesiredRecord| {
        best.get(&record.name)
            .is_none_or(|best| rank(record) <= *best)
    };
    for records in wanted
        .values_mut()
        .filter(|records| !records.iter().all(applies))
    {
        *records = records
            .iter()
            .filter(|record| applies(record))
            .cloned()
            .collect();
    }
}

#[cfg(test)]
mod tests;
