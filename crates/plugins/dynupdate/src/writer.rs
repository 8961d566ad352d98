//! The task that makes all changes to one zone.
//!
//! It takes all waiting requests at once and commits them together, so that they share one flush
//! of the disk. Queries see a change only after it is durable, and the client gets its reply only
//! after that.

mod recovery;

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use portolan_metrics::gauge_value;
use portolan_problems::ProblemReporter;
use portolan_runtime::clock::{wall_time, wrapping_seconds};
use portolan_server::ZoneFeedContent;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;

pub(crate) use self::recovery::{RecoveryChoice, RecoveryRequest};
use crate::history::DeletedRrset;
use crate::limits::MAX_WAITING_UPDATES;
use crate::queue::{PendingChange, WriterJob, plan};
use crate::records::{ChangeOrigin, ZoneRecords};
use crate::refusal::{Refusal, RefusalKind};
use crate::shared::SharedZone;
use crate::store::{
    CommitOutcome, StoreChanges, StoreError, StoreErrorKind, StoredContent, ZoneCommit, ZoneStore,
    blocking,
};
use crate::update::RequestResult;
use crate::{PLUGIN, problems, report, seed};

/// The only writer of a zone.
pub(crate) struct ZoneWriter {
    zone: Arc<SharedZone>,
    store: Box<dyn ZoneStore>,
    queue: mpsc::Receiver<WriterJob>,
    recoveries: mpsc::Receiver<RecoveryRequest>,
    /// The content of a store that has lost records, until an operator decides between it and the
    /// records that are served.
    diverged: Option<ZoneRecords>,
    /// Whether the served records come from before a reload, and the store has not been read yet.
    is_inherited: bool,
    /// The time of the last change to the served records, by the clock that is furthest ahead.
    changed_at: SystemTime,
    /// The error of the last write, unless that has succeeded.
    write_error: Option<StoreError>,
    problems: ProblemReporter,
}

/// The time between attempts to use a store that cannot be opened or watched.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// The time that a store on the network has for writing a seed, or for waiting until another host
/// has written it.
const SEED_TIMEOUT: Duration = Duration::from_secs(60);

impl ZoneWriter {
    pub(crate) fn new(
        zone: Arc<SharedZone>,
        store: Box<dyn ZoneStore>,
        queue: mpsc::Receiver<WriterJob>,
        recoveries: mpsc::Receiver<RecoveryRequest>,
    ) -> Self {
        let is_inherited = *zone.is_loaded.borrow();
        Self {
            is_inherited,
            recoveries,
            diverged: None,
            changed_at: wall_time(),
            write_error: None,
            zone,
            store,
            queue,
            problems: ProblemReporter::new(),
        }
    }

    /// Loads the zone and processes requests until `stop` is cancelled. Requests that are in the
    /// queue by then are still processed.
    pub(crate) async fn run(mut self, stop: CancellationToken) {
        let mut seed = self.zone.seed.subscribe();
        if stop.run_until_cancelled(self.open()).await.is_none() {
            return;
        }
        let mut jobs = Vec::new();
        let mut watch_from = None;
        loop {
            let store = &mut self.store;
            let changed = async move {
                if let Some(time) = watch_from {
                    sleep_until(time).await;
                }
                store.changed().await
            };
            tokio::select! {
                count = self.queue.recv_many(&mut jobs, MAX_WAITING_UPDATES) => match count {
                    0 => return,
                    _ => self.process(&mut jobs).await,
                },
                changes = changed => {
                    if let Err(error) = self.follow(changes).await {
                        self.fail(&error);
                        watch_from = Some(Instant::now() + RETRY_INTERVAL);
                    }
                }
                Some(request) = self.recoveries.recv() => self.on_recovery(request).await,
                _ = seed.changed() => match self.seed().await {
                    Ok(()) => self.warn_of_unused_seed(),
                    Err(error) => self.fail(&error),
                },
                () = stop.cancelled(), if !self.queue.is_closed() => self.queue.close(),
            }
        }
    }

    /// Loads the zone, and tries again until that works.
    async fn open(&mut self) {
        while let Err(error) = self.load().await {
            self.fail(&error);
            if *self.zone.is_loaded.borrow() {
                // The zone has inherited records, so it is served and its updates are answered.
                return;
            }
            tokio::select! {
                () = sleep(RETRY_INTERVAL) => {}
                Some(request) = self.recoveries.recv() => self.on_recovery(request).await,
            }
        }
        self.clear_error();
        self.zone.is_loaded.send_replace(true);
        tracing::info!(
            plugin = PLUGIN,
            zone = %self.zone.apex,
            records = self.zone.records().totals.records,
            store = %self.zone.location(),
            "dynamic records loaded"
        );
    }

    async fn load(&mut self) -> Result<(), StoreError> {
        let stored = self.store.open().await?;
        self.accept(stored);
        self.seed().await?;
        self.warn_of_unused_seed();
        self.publish().await
    }

    fn warn_of_unused_seed(&self) {
        if let Some(path) = self.zone.seed.borrow().as_ref()
            && !self.zone.records().is_seeded()
        {
            tracing::warn!(
                plugin = PLUGIN,
                zone = %self.zone.apex,
                path = %path.display(),
                "the seed file is not used, because the store already contains the zone"
            );
        }
    }

    /// Fills the store from the seed file, unless it contains the zone. Fails if it has lost it.
    async fn seed(&mut self) -> Result<(), StoreError> {
        self.ensure_no_loss()?;
        if self.zone.records().serial.is_some() {
            return Ok(());
        }
        let Some(records) = self.read_seed().await? else {
            return Ok(());
        };
        let deadline = Instant::now() + SEED_TIMEOUT;
        while self.zone.records().serial.is_none() {
            let commit = ZoneCommit {
                content: StoredContent::Whole(Box::new(records.clone())),
                is_recovery: false,
                restored_commits: None,
                totals: records.totals,
                deadline,
            };
            if self.commit(commit).await? {
                tracing::info!(
                    plugin = PLUGIN,
                    zone = %self.zone.apex,
                    records = records.totals.records,
                    "seed file applied"
                );
                break;
            }
            if Instant::now() >= deadline {
                let cause = "another host has not finished writing the seed";
                return Err(StoreError::new(cause, "Check the logs of the other hosts."));
            }
            self.catch_up(deadline).await?;
        }
        Ok(())
    }

    /// Reads the seed file, if there is one.
    fn read_seed(&self) -> impl Future<Output = Result<Option<ZoneRecords>, StoreError>> + use<> {
        let path = self.zone.seed.borrow().clone();
        let apex = self.zone.apex.clone();
        let properties = self.store.properties();
        let read = move || {
            let Some(path) = path else {
                return Ok(None);
            };
            let (mut records, warnings) = seed::read(&apex, &path).map_err(|cause| {
                let remedy = "Correct the file, or remove 'file' from dynupdate.";
                StoreError::new(format!("cannot read the seed file: {cause}"), remedy)
                    .with_kind(StoreErrorKind::Seed)
            })?;
            for warning in warnings {
                tracing::warn!(plugin = PLUGIN, zone = %apex, "{warning}");
            }
            records.serial_base = records
                .serial
                .map(|serial| properties.serial_base(serial, wrapping_seconds()));
            Ok(Some(records))
        };
        async { blocking(read).await? }
    }

    /// Answers all `jobs`, with as few commits as the store allows.
    async fn process(&mut self, jobs: &mut Vec<WriterJob>) {
        while let Some(deadline) = jobs.first().map(|job| job.deadline) {
            let changes: Vec<_> = jobs.iter().map(|job| Arc::clone(&job.change)).collect();
            let results = match self.try_batch(changes, deadline).await {
                Ok(Some(results)) => results,
                Ok(None) => {
                    let now = Instant::now();
                    let expired = jobs.iter().take_while(|job| job.deadline <= now);
                    let reason = "other hosts kept changing the zone at the same time";
                    vec![Err(Refusal::new(RefusalKind::NotReady, reason)); expired.count()]
                }
                Err(error) => {
                    self.fail(&error);
                    vec![Err(refusal(error)); jobs.len()]
                }
            };
            for (job, result) in jobs.drain(..results.len()).zip(results) {
                self.answer(job, result);
            }
        }
    }

    /// Plans and commits one batch. Returns the results of the first requests, at least one, or
    /// `None` if another host has changed the zone meanwhile.
    async fn try_batch(
        &mut self,
        changes: Vec<Arc<PendingChange>>,
        deadline: Instant,
    ) -> Result<Option<Vec<RequestResult>>, StoreError> {
        self.catch_up(deadline).await?;
        // An update before the seed would create the zone, and the seed would never be used.
        self.seed().await?;
        let zone = Arc::clone(&self.zone);
        let properties = self.store.properties();
        let invalid = self.store.invalid_names();
        let (results, change) =
            blocking(move || plan(&zone.records(), properties, invalid, &changes)).await?;
        let Some((change, totals)) = change else {
            self.clear_error();
            return Ok(Some(results));
        };
        let commit = ZoneCommit {
            content: StoredContent::Names(Arc::new(change)),
            is_recovery: false,
            restored_commits: None,
            totals,
            deadline,
        };
        Ok(self.commit(commit).await?.then_some(results))
    }

    /// Stores and publishes a change. Returns `false` if another host changed the zone first.
    async fn commit(&mut self, commit: ZoneCommit) -> Result<bool, StoreError> {
        let content = commit.content.clone();
        if self.store.commit(commit).await? == CommitOutcome::Conflict {
            return Ok(false);
        }
        self.zone.metrics.commits.inc();
        self.write_error = None;
        if let Some(stored) = self.diverged.take() {
            self.apply(StoredContent::Whole(Box::new(stored)), false);
        }
        self.apply(content, false);
        self.publish().await?;
        self.clear_error();
        Ok(true)
    }

    /// Applies and publishes the changes that were made elsewhere so far.
    async fn catch_up(&mut self, deadline: Instant) -> Result<(), StoreError> {
        let update = self.store.catch_up(deadline).await?;
        self.take_over(update).await
    }

    /// Handles the result of waiting for changes from elsewhere.
    async fn follow(
        &mut self,
        update: Result<Option<StoreChanges>, StoreError>,
    ) -> Result<(), StoreError> {
        self.take_over(update?).await?;
        self.seed().await?;
        self.clear_error();
        Ok(())
    }

    /// Applies and publishes changes that were made elsewhere. Fails if the store has lost records.
    async fn take_over(&mut self, update: Option<StoreChanges>) -> Result<(), StoreError> {
        if self.accept(update) {
            self.publish().await?;
        }
        self.ensure_no_loss()
    }

    /// Applies stored content to the records in memory.
    fn apply(&mut self, content: StoredContent, is_from_elsewhere: bool) {
        self.changed_at = self.changed_at.max(wall_time());
        if self.store.properties().is_shared {
            self.changed_at = content
                .names()
                .flat_map(|(_, sets)| sets)
                .map(|set| set.origin.time)
                .fold(self.changed_at, Ord::max);
        }
        let mut records = self.zone.records.write();
        let totals_before = records.totals;
        let removed = content.apply_to(&mut records);
        let totals = records.totals;
        drop(records);

        if is_from_elsewhere {
            for (name, rtype) in removed {
                self.zone.history().add_deletion(DeletedRrset {
                    name,
                    rtype,
                    origin: ChangeOrigin::now("another host", None),
                });
            }
        }

        let metrics = &self.zone.metrics;
        metrics.records.set(gauge_value(totals.records));
        metrics.bytes.set(gauge_value(totals.bytes));
        if totals != totals_before {
            self.problems.replace(problems::ZONE_FULL, None);
        }
    }

    /// Makes the records visible to queries.
    fn publish(&self) -> impl Future<Output = Result<(), StoreError>> + use<> {
        let records = self.zone.records();
        let has_serial = self.store.properties().is_shared || records.is_seeded();
        let serial = if has_serial { records.serial } else { None };
        let content = ZoneFeedContent {
            records: records.tree().clone(),
            serial,
            serial_base: serial.map(|serial| records.serial_base.unwrap_or(serial)),
            commits: self.store.commits(),
        };
        let feed = Arc::clone(&self.zone.feed);
        blocking(move || feed.publish(content))
    }

    fn answer(&self, job: WriterJob, result: RequestResult) {
        let PendingChange {
            request, origin, ..
        } = &*job.change;
        match &result {
            Ok(changes) => report::accepted(&self.zone, origin, changes),
            Err(refusal) => {
                report::refused(&self.zone, request, origin, refusal);
                if refusal.kind == RefusalKind::ZoneFull {
                    self.problems
                        .raise(problems::zone_full(&self.zone.apex, refusal));
                }
            }
        }
        // A client that has its reply must find room for its next update.
        drop(job.permit);
        drop(job.reply.send(result));
    }

    fn fail(&mut self, error: &StoreError) {
        self.zone.metrics.store_failures.inc();
        if error.kind == StoreErrorKind::Write {
            self.write_error = Some(error.clone());
        }
        self.report(error);
    }

    fn report(&self, error: &StoreError) {
        let is_loaded = *self.zone.is_loaded.borrow();
        self.problems
            .raise(problems::store_failed(&self.zone.apex, error, is_loaded));
        self.zone.error.send_replace(Some(error.clone()));
    }

    /// Clears the problem of the store, which has been read. A store that can be read may still be
    /// full.
    fn clear_error(&self) {
        if let Some(error) = &self.write_error {
            self.report(error);
        } else if self.zone.error.send_if_modified(|it| it.take().is_some()) {
            self.problems.replace(problems::STORE_FAILED, None);
        }
    }
}

fn refusal(error: StoreError) -> Refusal {
    let reason = format!("the store has failed: {error}");
    Refusal::new(RefusalKind::StoreFailed, reason).with_hint(error.remedy)
}
