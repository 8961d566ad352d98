//! The task that makes all changes to one zone.
//!
//! It takes all waiting requests at once and commits them together, so that they share one flush
//! of the disk. Queries see a change only after it is durable, and the client gets its reply only
//! after that.

use std::sync::Arc;
use std::time::Duration;

use portolan_metrics::gauge_value;
use portolan_problems::ProblemReporter;
use portolan_proto::Rrset;
use portolan_server::ZoneFeedContent;
use portolan_zone::RecordTree;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;

use crate::history::DeletedRrset;
use crate::limits::MAX_WAITING_UPDATES;
use crate::queue::{PendingChange, WriterJob, plan};
use crate::records::{ChangeOrigin, ZoneChange, ZoneRecords, ZoneTotals};
use crate::refusal::{Refusal, RefusalKind};
use crate::shared::SharedZone;
use crate::store::{CommitOutcome, StoreError, ZoneCommit, ZoneStore, blocking};
use crate::update::RequestResult;
use crate::{PLUGIN, problems, report, seed};

/// The only writer of a zone.
pub(crate) struct ZoneWriter {
    zone: Arc<SharedZone>,
    store: Box<dyn ZoneStore>,
    queue: mpsc::Receiver<WriterJob>,
    /// The records in the form in which they are published.
    tree: RecordTree,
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
    ) -> Self {
        Self {
            tree: RecordTree::new(zone.apex.clone()),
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
        let (mut jobs, mut watch_from) = (Vec::new(), None);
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
            sleep(RETRY_INTERVAL).await;
        }
        self.recover();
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
        self.apply(&stored, false);
        self.seed().await?;
        self.warn_of_unused_seed();
        self.publish().await
    }

    fn warn_of_unused_seed(&self) {
        if let Some(path) = self.zone.seed.borrow().as_ref()
            && !self.zone.records().is_seeded(&self.zone.apex)
        {
            tracing::warn!(
                plugin = PLUGIN,
                zone = %self.zone.apex,
                path = %path.display(),
                "the seed file is not used, because the store already contains the zone"
            );
        }
    }

    /// Fills the store from the seed file, unless it contains the zone.
    async fn seed(&mut self) -> Result<(), StoreError> {
        let path = self.zone.seed.borrow().clone();
        let Some(path) = path.filter(|_| self.zone.records().serial.is_none()) else {
            return Ok(());
        };
        let apex = self.zone.apex.clone();
        let (change, warnings) =
            blocking(move || seed::read(&apex, &path))
                .await?
                .map_err(|cause| {
                    let remedy = "Correct the file, or remove 'file' from dynupdate.";
                    StoreError::new(format!("cannot read the seed file: {cause}"), remedy)
                })?;
        for warning in warnings {
            tracing::warn!(plugin = PLUGIN, zone = %self.zone.apex, "{warning}");
        }
        let mut records = ZoneRecords::default();
        records.apply(&change);
        let (change, deadline) = (Arc::new(change), Instant::now() + SEED_TIMEOUT);
        while self.zone.records().serial.is_none()
            && !self
                .commit(Arc::clone(&change), records.totals, deadline)
                .await?
        {
            if Instant::now() >= deadline {
                let cause = "another host has not finished writing the seed";
                return Err(StoreError::new(cause, "Check the logs of the other hosts."));
            }
            self.catch_up(deadline).await?;
        }
        Ok(())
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
                    let reason = format!("the store has failed: {error}");
                    let refusal = Refusal::new(RefusalKind::StoreFailed, reason);
                    vec![Err(refusal.with_hint(error.remedy)); jobs.len()]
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
        let (zone, properties) = (Arc::clone(&self.zone), self.store.properties());
        let planned = blocking(move || plan(&zone.apex, &zone.records(), properties, &changes));
        let (results, change) = planned.await?;
        let is_done = match change {
            Some((change, totals)) => self.commit(Arc::new(change), totals, deadline).await?,
            None => {
                // A database that can be read may still be on a full disk.
                if properties.is_shared {
                    self.recover();
                }
                true
            }
        };
        Ok(is_done.then_some(results))
    }

    /// Stores and publishes a change. Returns `false` if another host changed the zone first.
    async fn commit(
        &mut self,
        change: Arc<ZoneChange>,
        totals: ZoneTotals,
        deadline: Instant,
    ) -> Result<bool, StoreError> {
        let commit = ZoneCommit {
            change: Arc::clone(&change),
            totals,
            deadline,
        };
        if self.store.commit(commit).await? == CommitOutcome::Conflict {
            return Ok(false);
        }
        self.zone.metrics.commits.inc();
        self.apply(&change, false);
        self.publish().await?;
        self.recover();
        Ok(true)
    }

    async fn catch_up(&mut self, deadline: Instant) -> Result<(), StoreError> {
        let changes = self.store.catch_up(deadline).await?;
        self.take_over(&changes).await
    }

    /// Handles the result of waiting for changes from elsewhere.
    async fn follow(
        &mut self,
        changes: Result<Vec<ZoneChange>, StoreError>,
    ) -> Result<(), StoreError> {
        self.take_over(&changes?).await?;
        // The zone may have been deleted from a shared store.
        self.seed().await?;
        self.recover();
        Ok(())
    }

    /// Applies and publishes changes that were made elsewhere.
    async fn take_over(&mut self, changes: &[ZoneChange]) -> Result<(), StoreError> {
        if changes.is_empty() {
            return Ok(());
        }
        for change in changes {
            self.apply(change, true);
        }
        self.publish().await
    }

    /// Applies a stored change to the records in memory.
    fn apply(&mut self, change: &ZoneChange, is_from_elsewhere: bool) {
        let lock = &self.zone.records;
        let mut records = lock.write();
        let totals_before = records.totals;
        let previous = records.apply(change);
        let current = previous.iter().map(|(name, _)| {
            let sets = records.rrsets(name).iter().map(|set| set.rrset.clone());
            (name.clone(), sets.collect::<Vec<Rrset>>())
        });
        self.tree = self.tree.with_names(current);
        for (name, sets) in previous.iter().filter(|_| is_from_elsewhere) {
            let is_gone = |rtype: &_| records.rrsets(name).iter().all(|it| it.rtype() != *rtype);
            for rtype in sets.iter().map(|set| set.rtype()).filter(is_gone) {
                self.zone.history().add_deletion(DeletedRrset {
                    name: name.clone(),
                    rtype,
                    origin: ChangeOrigin::now("another host", None),
                });
            }
        }
        let (totals, metrics) = (records.totals, &self.zone.metrics);
        drop(records);
        metrics.records.set(gauge_value(totals.records));
        metrics.bytes.set(gauge_value(totals.bytes));
        if totals != totals_before {
            self.problems.replace(problems::ZONE_FULL, None);
        }
    }

    /// Makes the records visible to queries.
    fn publish(&self) -> impl Future<Output = Result<(), StoreError>> + use<> {
        let records = self.zone.records();
        let has_serial = self.store.properties().is_shared || records.is_seeded(&self.zone.apex);
        let content = ZoneFeedContent {
            records: self.tree.clone(),
            serial: records.serial.filter(|_| has_serial),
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

    fn fail(&self, error: &StoreError) {
        self.zone.metrics.store_failures.inc();
        let is_loaded = *self.zone.is_loaded.borrow();
        self.problems
            .raise(problems::store_failed(&self.zone.apex, error, is_loaded));
        self.zone.error.send_replace(Some(error.clone()));
    }

    fn recover(&self) {
        if self.zone.error.send_if_modified(|it| it.take().is_some()) {
            self.problems.replace(problems::STORE_FAILED, None);
        }
    }
}
