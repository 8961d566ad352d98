//! The loop that keeps zones as sources want them.

mod diff;
mod leader;
mod once;
mod public;
mod reconcile;
mod reporting;
mod takeover;
mod zones;

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use std::time::SystemTime;

use portolan_feed::DesiredBySource;
use portolan_feed::DesiredRecord;
use portolan_feed::PeerPublishState;
use portolan_problems::ProblemReporter;
use portolan_proto::Name;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::error::PublishError;
use crate::history::ChangeHistory;
use crate::metrics::PublishFamilies;
use crate::plan::NameChange;
use crate::plan::PlanSettings;
use crate::plan::SkipReason;
use crate::plan::add_pointers;
use crate::plan::waiting_names;
use crate::provider::Provider;
use crate::report::PublishReports;
use crate::report::ZoneStatus;
use crate::report::problems;
use crate::schedule::CycleSchedule;
use crate::schedule::CycleTiming;

pub use once::RunResult;
pub use takeover::TakeoverHandle;

use leader::Candidacy;
use public::PublicAddressTracker;
use takeover::TakeoverQueue;

/// What a publisher does.
#[derive(Clone, Debug)]
pub struct PublisherConfig {
    /// What it is called.
    pub name: Arc<str>,
    /// The zones that it works in; none for those that the provider names.
    pub zones: Vec<Name>,
    /// What it may do there, and how.
    pub settings: PlanSettings,
    /// How often.
    pub timing: CycleTiming,
    /// How long a name stays that nobody wants any more.
    pub linger: Duration,
    /// Whether it only says what it would do.
    pub is_dry_run: bool,
}

/// Keeps zones as sources want them.
pub struct Publisher<P> {
    /// What it does.
    config: PublisherConfig,
    /// What lists and changes zones.
    provider: P,
    /// What is wanted.
    wanted: watch::Receiver<DesiredBySource>,
    /// Its zones.
    zones: Vec<ManagedZone>,
    /// The search for zones, where the provider names them. It is told of as the root zone.
    discovery: Option<ManagedZone>,
    /// Its place in a cluster.
    candidacy: Option<Candidacy>,
    /// How it follows the public address.
    public: Option<PublicAddressTracker>,
    /// What it last heard of the other members.
    others: PeerPublishState,
    /// Whether it ends after one cycle.
    is_once: bool,
    /// Whether it has to find all that is ours, to delete it.
    is_withdrawing: bool,
    /// Tells people.
    reports: PublishReports,
    /// Counts.
    families: PublishFamilies,
    /// How many names it added to the gauge of all publishers.
    legacy_gauge_share: i64,
    /// Called with the names that have changed elsewhere.
    on_change: Box<ChangeCallback>,
    requests: TakeoverQueue,
}

/// Called with the zone and its names that have changed.
type ChangeCallback = dyn Fn(&Name, &[&Name]) + Send + Sync;

/// A zone between cycles.
struct ManagedZone {
    /// Its name.
    apex: Name,
    /// When it is looked at.
    schedule: CycleSchedule,
    /// What happened to its names.
    history: ChangeHistory,
    /// What was said last.
    report: Arc<ZoneStatus>,
    /// The names that are ours, or may be so by now: they are looked up where the zone cannot
    /// be listed.
    owned_names: Vec<Name>,
    /// Whether something of ours was ever there.
    is_known: bool,
    /// The names that are held because many would go at once.
    held: BTreeSet<Name>,
    /// Those that somebody has confirmed since.
    confirmed: BTreeSet<Name>,
    /// What a dry run has logged.
    dry_run_changes: Vec<NameChange>,
}

/// What a cycle has come to.
#[derive(Debug, Default)]
struct CycleResult {
    /// The names that are left alone.
    skipped: BTreeMap<Name, SkipReason>,
    /// Those of them that a takeover would help.
    claimable: BTreeSet<Name>,
    /// When something is to be done that has to wait.
    next: Option<Instant>,
}

// === impl Publisher ===

impl<P: Provider> Publisher<P> {
    /// A publisher that has not begun.
    pub fn new(
        config: PublisherConfig,
        provider: P,
        wanted: watch::Receiver<DesiredBySource>,
        reports: PublishReports,
        families: PublishFamilies,
        on_change: Box<ChangeCallback>,
    ) -> Self {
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
            requests: TakeoverQueue::new(),
        }
    }

    /// Publishes from the time when `complete` says that all sources have said what they
    /// have. `confirmed` changes when somebody agrees that many names go.
    pub async fn run(
        mut self,
        complete: impl Future<Output = ()>,
        mut confirmed: watch::Receiver<u64>,
    ) {
        self.await_sources(complete).await;
        loop {
            self.offer();
            if self.candidacy.is_some() {
                self.provider.expect_others(&self.all_wanted());
            }
            let due = self
                .all_zones()
                .filter(|zone| self.is_scheduled(zone))
                .map(|zone| zone.schedule.due())
                .min();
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
                Some(request) = self.requests.receiver.recv() => Box::pin(self.on_takeover(request)).await,
                others = Candidacy::changed(&mut self.candidacy) => self.on_cluster_update(others),
                () = PublicAddressTracker::changed(&mut self.public) => self.on_public(),
                () = tokio::time::sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => self.run_due_cycles().await,
            }
        }
    }

    /// Waits until the sources have said what they have, and says so if that takes long.
    async fn await_sources(&mut self, complete: impl Future<Output = ()>) {
        self.gauge();
        let mut complete = std::pin::pin!(complete);
        let soon = tokio::time::timeout(problems::SOURCE_GRACE, &mut complete);
        if soon.await.is_ok() {
            return;
        }
        let (reporter, publisher) = (ProblemReporter::new(), &*self.config.name);
        reporter.raise_with(problems::waits(publisher), |problem| {
            tracing::warn!(
                plugin = "publish",
                publisher,
                problem = problem.kind.code,
                hint = problem.remedy,
                "nothing is published until all sources have been read"
            );
        });
        complete.await;
        reporter.clear(problems::WAITS, publisher);
    }

    /// Its zones, and the search for them.
    fn all_zones(&self) -> impl Iterator<Item = &ManagedZone> {
        self.zones.iter().chain(&self.discovery)
    }

    /// Looks at the zones that are due.
    async fn run_due_cycles(&mut self) {
        self.discover_zones().await;
        let mut zones = std::mem::take(&mut self.zones);
        for (index, zone) in zones.iter_mut().enumerate() {
            if !self.is_scheduled(zone) || zone.schedule.due() > Instant::now() {
                continue;
            }
            match self.is_active() {
                true => self.cycle(zone, index == 0).await,
                false => self.probe(zone).await,
            }
        }
        self.zones = zones;
        self.gauge();
    }

    /// Compares a zone with what is wanted, and changes it.
    async fn cycle(&mut self, zone: &mut ManagedZone, is_first: bool) {
        let begin = Instant::now();
        zone.schedule.begin();
        let wanted = self.all_wanted();
        let desired = self.desired_records(&wanted, &zone.apex, is_first);
        let waiting = waiting_names(&wanted, &self.config.name);
        let result = self.reconcile(zone, &desired, &waiting).await;
        self.provider.end_cycle();
        if result.is_err() || !self.config.is_dry_run {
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
            tracing::info!(plugin = "publish", publisher, zone = %apex, "DNS preflight check passed");
        }
        zone.schedule.done(cycle.next, now, rand::random());
        let dropped_ownership_records = self.provider.dropped_ownership_records(&zone.apex);
        if dropped_ownership_records > 0 && zone.report.dropped_ownership_records == 0 {
            let (problem, hint) = (
                problems::OWNERSHIP_DROPPED.code,
                problems::OWNERSHIP_DROPPED_REMEDY,
            );
            tracing::warn!(plugin = "publish", publisher, zone = %apex, problem, hint, "the provider does not store ownership records");
        }
        zone.report = Arc::new(ZoneStatus {
            names: self.name_statuses(zone, &wanted, &desired, &cycle),
            dropped_ownership_records,
            success: Some(wall_clock()),
            ..ZoneStatus::default()
        });
        self.store_report(zone);
    }

    /// Tells of a failure, and puts the next attempt off.
    fn handle_failure(&self, zone: &mut ManagedZone, failure: &PublishError) {
        let (publisher, apex, now) = (&*self.config.name, &zone.apex, Instant::now());
        let (err, hint) = (failure.to_string(), failure.hint());
        tracing::error!(plugin = "publish", publisher, zone = %apex, err, problem = problems::FAILS.code, hint, "reconciliation failed");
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
            tracing::warn!(plugin = "publish", publisher, zone = %apex, backoff, consecutive_errors, "backing off before next reconciliation");
        }
        Arc::make_mut(&mut zone.report).failure = Some((err, hint));
        self.store_report(zone);
    }

    /// What is wanted here and at the other members.
    fn all_wanted(&self) -> DesiredBySource {
        let mut wanted = self.wanted.borrow().clone();
        wanted.extend(
            self.others
                .wanted
                .iter()
                .flat_map(|it| DesiredBySource::clone(it)),
        );
        if !self.others.wanted.is_empty() {
            drop_overridden(&mut wanted, &self.config.name);
        }
        add_pointers(&mut wanted, &self.config.zones, &self.config.settings);
        wanted
    }

    /// The wishes that are for a zone: the one that is closest. Those for none are told of
    /// with the first.
    fn desired_records<'w>(
        &self,
        wanted: &'w DesiredBySource,
        apex: &Name,
        is_first: bool,
    ) -> Vec<&'w DesiredRecord> {
        let closest = |name: &Name| {
            let zones = self.config.zones.iter().filter(|zone| name.is_within(zone));
            zones.max_by_key(|zone| zone.label_count())
        };
        let all = wanted.values().flat_map(|records| records.iter());
        let here = all
            .filter(|record| record.is_for(&self.config.name))
            .filter(|record| match closest(&record.name) {
                Some(zone) => zone == apex,
                None => is_first,
            });
        here.collect()
    }
}

// === impl ZoneState ===

impl ManagedZone {
    /// A zone that is due now.
    fn new(apex: Name, timing: CycleTiming) -> Self {
        Self {
            apex,
            schedule: CycleSchedule::new(timing, Instant::now()),
            history: ChangeHistory::default(),
            report: Arc::default(),
            owned_names: Vec::new(),
            is_known: false,
            held: BTreeSet::new(),
            confirmed: BTreeSet::new(),
            dry_run_changes: Vec::new(),
        }
    }

    /// Somebody agrees that what is held goes. What is to go later is another matter.
    fn confirm(&mut self) {
        self.confirmed.append(&mut self.held);
    }
}

/// Leaves a publisher those wishes for each name that have the first ground. A member can see
/// to that only among its own.
fn drop_overridden(wanted: &mut DesiredBySource, publisher: &str) {
    let all = wanted
        .values()
        .flat_map(|records| records.iter())
        .filter(|record| record.is_for(publisher));
    let last = all.clone().map(|record| record.precedence).max();
    let mut first = BTreeMap::new();
    for record in all.filter(|record| Some(record.precedence) < last) {
        let precedence = first
            .entry(record.name.clone())
            .or_insert(record.precedence);
        *precedence = record.precedence.min(*precedence);
    }
    let applies = |record: &DesiredRecord| {
        first
            .get(&record.name)
            .is_none_or(|it| record.precedence <= *it)
    };
    for records in wanted.values_mut().filter(|it| !it.iter().all(applies)) {
        *records = records.iter().filter(|it| applies(it)).cloned().collect();
    }
}

/// The time on the clock.
#[expect(clippy::disallowed_methods, reason = "people want to know when")]
fn wall_clock() -> SystemTime {
    SystemTime::now()
}

#[cfg(test)]
mod tests;
