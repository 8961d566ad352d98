//! The task of one directive, which converts the objects of its watchers to table rows and desired
//! records.

mod report;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use portolan_problems::ProblemReporter;
use portolan_runtime::Tasks;
use portolan_table::{
    DesiredRecordStore, LoadState, RecordChangeBatch, SourceRecordsUpdate, TableLayerId,
};
use portolan_targets::PublicAddresses;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep_until};
use tracing::info;

use crate::client::{KubernetesClient, WatchHandle};
use crate::directive::{K8sGateway, PLUGIN};
use crate::handle::{KubernetesHandle, KubernetesSourceError};
use crate::kind::ResourceKind;
use crate::object::ObjectSet;
use crate::tracker::KindStats;
use crate::watcher::WatcherState;

/// The destinations of the records of a Kubernetes source.
pub struct KubernetesRecordSink {
    /// The source's layer of the record table.
    pub layer: TableLayerId,
    /// The channel to the builder of the record table.
    pub table: mpsc::Sender<RecordChangeBatch>,
    /// The store of records to publish to external DNS servers, or `None` if there are no
    /// publishers.
    pub desired: Option<DesiredRecordStore>,
}

/// The task that keeps the records of one `k8s_gateway` directive in sync with the cluster.
struct KubernetesTask {
    handle: Arc<KubernetesHandle>,
    client: Arc<KubernetesClient>,
    sink: KubernetesRecordSink,
    /// The bit set of the watched kinds.
    needs: u16,
    /// The watches, sorted by kind and namespace.
    watches: Vec<Arc<WatchHandle>>,
    /// This source's current contribution to the gauges.
    stats: [KindStats; ResourceKind::COUNT],
    /// Whether the end of the initial sync has been logged.
    has_settled: bool,
    reporter: ProblemReporter,
}

/// The minimum time between updates. Changes within it are processed together.
const MIN_UPDATE_INTERVAL: Duration = Duration::from_millis(10);

/// The time for which DNS queries wait for the initial lists from the API server. During it, no
/// resource kind is served until all are listed.
const QUERY_HOLD_TIMEOUT: Duration = Duration::from_secs(1);

/// The time for which unknown names in the root zone do not fall through while the first lists are
/// pending.
const ROOT_HOLD_TIMEOUT: Duration = Duration::from_secs(5);

/// The time for which unknown names in other zones do not fall through. It is limited, because
/// their public names must keep working, and the API server's own name may be among them.
const ZONE_HOLD_TIMEOUT: Duration = Duration::from_mins(1);

/// Starts the task of a Kubernetes source, which runs until `tasks` is cancelled.
pub fn follow(
    mut config: K8sGateway,
    client: Arc<KubernetesClient>,
    public: watch::Receiver<PublicAddresses>,
    sink: KubernetesRecordSink,
    tasks: &Tasks,
) -> Arc<KubernetesHandle> {
    // With sorted namespaces, concatenating the objects of the watches keeps them sorted by key.
    for namespaces in [&mut config.namespaces, &mut config.gateway_namespaces] {
        namespaces.sort_unstable();
        namespaces.dedup();
    }
    let handle = Arc::new(KubernetesHandle::new(
        config,
        Arc::clone(client.shared.cluster()),
        Instant::now(),
    ));

    let mut task = KubernetesTask {
        handle: Arc::clone(&handle),
        client,
        sink,
        needs: 0,
        watches: Vec::new(),
        stats: [KindStats::default(); ResourceKind::COUNT],
        has_settled: false,
        reporter: ProblemReporter::new(),
    };
    task.watch();
    let stop = tasks.token().clone();
    tasks.spawn_to_end(async move {
        stop.run_until_cancelled(task.run(public)).await;
        task.update_gauges(&[KindStats::default(); ResourceKind::COUNT]);
    });
    handle
}

impl KubernetesTask {
    /// Processes changes of the watchers and of the public address. Never returns.
    async fn run(&mut self, mut public: watch::Receiver<PublicAddresses>) {
        let began = Instant::now();
        let mut changed = self.client.shared.changed.subscribe();
        loop {
            let now = Instant::now();
            changed.mark_unchanged();
            let address = *public.borrow_and_update();
            let progress = self.update(address, now);
            self.report_kinds();
            if progress > LoadState::Unlisted
                || self.has_settled
                || now >= began + QUERY_HOLD_TIMEOUT
            {
                self.send().await;
                self.announce(progress, now - began);
            }
            let due = [QUERY_HOLD_TIMEOUT, ROOT_HOLD_TIMEOUT, ZONE_HOLD_TIMEOUT]
                .map(|time| began + time)
                .into_iter()
                .filter(|mark| *mark > now)
                .chain(self.handle.tracker().due())
                .min();
            sleep_until(now + MIN_UPDATE_INTERVAL).await;
            tokio::select! {
                _ = changed.changed() => {}
                Ok(()) = public.changed() => {}
                () = sleep_until(due.unwrap_or(now)), if due.is_some() => {}
            }
        }
    }

    /// Passes the watchers' current objects to the object tracker, and repeats that if they
    /// require other resource kinds to be watched.
    fn update(&mut self, public: PublicAddresses, now: Instant) -> LoadState {
        loop {
            let lists_any = self.watches.iter().any(|watch| {
                self.handle.config().kinds().contains(&watch.kind)
                    && watch.listing.borrow().was_listed
            });

            let mut objects = ObjectSet::default();
            let mut progress = LoadState::Complete;
            let mut errors = Vec::new();
            let mut listed = 0;
            let mut awaited = 0;
            for watch in &self.watches {
                let listing = watch.listing.borrow();
                objects.0.extend_from_slice(&listing.objects.0);
                progress = progress.min(match listing.state {
                    // If listing Namespaces is forbidden, routes are evaluated by their status
                    // alone.
                    _ if listing.is_known
                        || watch.kind == ResourceKind::Namespace
                            && listing.state == WatcherState::Forbidden =>
                    {
                        listed |= watch.kind.bit();
                        LoadState::Complete
                    }
                    WatcherState::Forbidden if lists_any => LoadState::Reduced,
                    _ => {
                        awaited |= watch.kind.bit();
                        LoadState::Unlisted
                    }
                });
                match &listing.state {
                    WatcherState::Unreachable(error, hint) => {
                        errors.push(KubernetesSourceError::Unreachable(error.clone(), hint));
                    }
                    WatcherState::Forbidden
                        if self.requires(watch.kind) || listing.is_known || !lists_any =>
                    {
                        errors.push(KubernetesSourceError::Forbidden(watch.kind));
                    }
                    _ => {}
                }
            }

            *self.handle.errors.lock() = errors;
            self.handle
                .tracker()
                .update(objects, listed & !awaited, public, now);
            if !self.watch() {
                return progress;
            }
        }
    }

    /// Starts and stops watches to match the kinds that are needed, and returns whether these have
    /// changed.
    fn watch(&mut self) -> bool {
        let needs = self.handle.tracker().needs();
        if std::mem::replace(&mut self.needs, needs) == needs {
            return false;
        }
        let mut watches = Vec::new();
        for kind in ResourceKind::all().filter(|kind| needs & kind.bit() != 0) {
            let watch = |namespace: &str| self.client.watch(kind, namespace, self.requires(kind));
            let namespaces = self.handle.config().namespaces_of(kind);
            if namespaces.is_empty() {
                watches.push(watch(""));
            } else {
                watches.extend(namespaces.iter().map(|it| watch(it)));
            }
        }
        self.watches = watches;
        true
    }

    /// Returns whether the configuration depends on a kind, as opposed to it merely being a
    /// default.
    fn requires(&self, kind: ResourceKind) -> bool {
        let config = self.handle.config();
        if kind == ResourceKind::Namespace {
            return self.sink.desired.is_some();
        }
        if config.resources.is_some() || self.sink.desired.is_some() {
            return true;
        }
        match kind {
            // The roles that were written for CoreDNS's plugin cover only these defaults.
            ResourceKind::Ingress | ResourceKind::Service => true,
            ResourceKind::Gateway => false,
            _ => !config.kinds().contains(&kind),
        }
    }

    /// Sends the changed records, and waits until they are visible to queries.
    async fn send(&mut self) {
        let handle = &self.handle;
        let sink = &self.sink;
        let config = handle.config();
        let mut changes = Vec::new();
        let mut changed_desired = Vec::new();
        let records = handle.tracker().drain_changes(&mut |entry, has_grace| {
            report::report_object(&self.reporter, handle, entry);
            let source = handle.source(entry);
            if sink.desired.is_some() {
                changed_desired.push((source.clone(), entry.desired_records(config, has_grace)));
            }
            if !config.publish_only {
                changes.push(SourceRecordsUpdate {
                    layer: sink.layer,
                    source,
                    rows: entry.rows(),
                });
            }
        });
        self.clear_lost_addresses();
        self.report_ignored_annotations();

        if let Some(all) = &sink.desired
            && !changed_desired.is_empty()
        {
            // Replace all records at once, so that a name that moves to another object is never
            // missing.
            all.update(|wanted| {
                for (source, desired) in changed_desired {
                    if desired.is_empty() {
                        wanted.by_source.remove(&source)
                    } else {
                        wanted.by_source.insert(source, desired.into())
                    };
                }
            });
        }
        if let Some(records) = records.filter(|it| *it != **handle.records.borrow()) {
            handle.records.send_replace(Arc::new(records));
        }

        let (published, is_published) = oneshot::channel::<()>();
        let batch = RecordChangeBatch {
            changes,
            published: Some(Box::new(move || drop(published))),
            ..RecordChangeBatch::default()
        };
        if !batch.changes.is_empty() && sink.table.send(batch).await.is_ok() {
            drop(is_published.await);
        }
        let stats = self.handle.tracker().stats();
        self.update_gauges(&stats);
    }

    /// Updates the readiness signals from `progress` and the time `age` since the start.
    fn announce(&mut self, progress: LoadState, age: Duration) {
        let handle = &self.handle;
        let is_settled = progress > LoadState::Unlisted;
        if age >= ROOT_HOLD_TIMEOUT {
            handle.holds_root.store(false, Ordering::Release);
        }
        if is_settled {
            handle.is_unlisted.store(false, Ordering::Release);
        }
        if age >= ZONE_HOLD_TIMEOUT {
            handle.holds_zones.store(false, Ordering::Release);
        }
        progress.announce(&handle.state);
        if is_settled && !std::mem::replace(&mut self.has_settled, true) {
            let objects: i64 = self.stats.iter().map(|it| it.objects).sum();
            let names: i64 = self.stats.iter().map(|it| it.names).sum();
            info!(
                plugin = PLUGIN,
                cluster = &**handle.cluster(),
                objects,
                names,
                "names are known"
            );
        }
    }

    /// Replaces this source's contribution to the gauges.
    fn update_gauges(&mut self, stats: &[KindStats; ResourceKind::COUNT]) {
        let cluster = self.handle.cluster();
        let kinds = self.handle.config().kinds();
        self.client
            .shared
            .families
            .recount(cluster, kinds, &self.stats, stats);
        self.stats = *stats;
    }
}
