//! The task of one directive: from what its watchers know to the table and the publishers.

mod report;

use std::sync::atomic::Ordering;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use portolan_feed::DesiredState;
use portolan_problems::ProblemReporter;
use portolan_table::{ChangeBatch, LayerId, SourceChange};
use portolan_target::PublicAddresses;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;
use tracing::info;

use crate::client::{KubernetesClient, WatchHandle};
use crate::config::{KubernetesConfig, PLUGIN};
use crate::handle::{KubernetesHandle, KubernetesSourceError};
use crate::inventory::KindStats;
use crate::kind::ResourceKind;
use crate::object::ObjectSet;
use crate::watcher::WatcherState;

/// Where the names of a source go.
pub struct KubernetesSink {
    /// Its layer.
    pub layer: LayerId,
    /// The builder of the table.
    pub table: mpsc::Sender<ChangeBatch>,
    /// What publishers are told, if there are any.
    pub desired: Option<DesiredState>,
}

/// The task.
struct KubernetesTask {
    /// What others see of it.
    handle: Arc<KubernetesHandle>,
    /// Its cluster.
    client: Arc<KubernetesClient>,
    /// Where its names go.
    sink: KubernetesSink,
    /// The kinds that it watches, as bits.
    needs: u16,
    /// Their watches, by kind and namespace.
    watches: Vec<Arc<WatchHandle>>,
    /// What it adds to the gauges.
    stats: [KindStats; ResourceKind::COUNT],
    /// Whether the log says that its names are known.
    has_settled: bool,
    /// Holds its problems.
    reporter: ProblemReporter,
}

/// How far the first lists have come.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum SyncProgress {
    /// A kind has not answered, or all are forbidden.
    Waiting,
    /// All have, and one is forbidden.
    Settled,
    /// All were listed or are absent.
    Complete,
}

/// Changes within this time are taken together.
const MIN_UPDATE_INTERVAL: Duration = Duration::from_millis(10);

/// For so long queries wait for the first lists, and no kind is served without the others.
const QUERY_HOLD_TIMEOUT: Duration = Duration::from_secs(1);

/// For so long unknown names of the root zone fail without the first lists.
const ROOT_HOLD_TIMEOUT: Duration = Duration::from_secs(5);

/// The same for other zones, and for readiness.
const ZONE_HOLD_TIMEOUT: Duration = Duration::from_mins(1);

/// Starts a source, which runs until `stop`.
pub fn follow(
    mut config: KubernetesConfig,
    client: Arc<KubernetesClient>,
    public: watch::Receiver<PublicAddresses>,
    sink: KubernetesSink,
    stop: CancellationToken,
) -> Arc<KubernetesHandle> {
    // The objects of one watch after another are then in the order of their keys.
    for namespaces in [&mut config.namespaces, &mut config.gateway_namespaces] {
        namespaces.sort_unstable();
        namespaces.dedup();
    }
    let handle = Arc::new(KubernetesHandle::new(
        config,
        Arc::clone(client.shared.cluster()),
        Instant::now(),
    ));
    let tasks = client.shared.api.tasks.clone();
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
    tasks.spawn(async move {
        stop.run_until_cancelled(task.run(public)).await;
        task.update_gauges(&[KindStats::default(); ResourceKind::COUNT]);
    });
    handle
}

// === impl Task ===

impl KubernetesTask {
    /// Follows the watchers and the public address, for ever.
    async fn run(&mut self, mut public: watch::Receiver<PublicAddresses>) {
        let (began, mut changed) = (Instant::now(), self.client.shared.changed.subscribe());
        loop {
            let now = Instant::now();
            changed.mark_unchanged();
            let address = *public.borrow_and_update();
            let progress = self.update(address, now);
            self.report_kinds();
            if progress > SyncProgress::Waiting
                || self.has_settled
                || now >= began + QUERY_HOLD_TIMEOUT
            {
                self.send().await;
                self.announce(progress, now - began);
            }
            let marks =
                [QUERY_HOLD_TIMEOUT, ROOT_HOLD_TIMEOUT, ZONE_HOLD_TIMEOUT].map(|time| began + time);
            let due = marks
                .into_iter()
                .filter(|mark| *mark > now)
                .chain(self.handle.inventory().due())
                .min();
            sleep_until(now + MIN_UPDATE_INTERVAL).await;
            tokio::select! {
                _ = changed.changed() => {}
                Ok(()) = public.changed() => {}
                () = sleep_until(due.unwrap_or(now)), if due.is_some() => {}
            }
        }
    }

    /// Hands the objects to the inventory; again if these need other kinds.
    fn update(&mut self, public: PublicAddresses, now: Instant) -> SyncProgress {
        loop {
            let (mut objects, mut progress, mut errors) =
                (ObjectSet::default(), SyncProgress::Complete, Vec::new());
            let knows_any = self.watches.iter().any(|it| it.listing.borrow().is_known);
            let (mut listed, mut awaited) = (0, 0);
            for watch in &self.watches {
                let listing = watch.listing.borrow();
                objects.0.extend_from_slice(&listing.objects.0);
                progress = progress.min(match listing.state {
                    // Routes are judged by their status alone if Namespaces are forbidden.
                    _ if listing.is_known
                        || watch.kind == ResourceKind::Namespace
                            && listing.state == WatcherState::Forbidden =>
                    {
                        listed |= watch.kind.bit();
                        SyncProgress::Complete
                    }
                    WatcherState::Forbidden if knows_any => SyncProgress::Settled,
                    _ => {
                        awaited |= watch.kind.bit();
                        SyncProgress::Waiting
                    }
                });
                match &listing.state {
                    WatcherState::Unreachable(error, hint) => {
                        errors.push(KubernetesSourceError::Unreachable(error.clone(), hint));
                    }
                    WatcherState::Forbidden
                        if self.requires(watch.kind) || listing.is_known || !knows_any =>
                    {
                        errors.push(KubernetesSourceError::Forbidden(watch.kind));
                    }
                    _ => {}
                }
            }
            *self
                .handle
                .errors
                .lock()
                .unwrap_or_else(PoisonError::into_inner) = errors;
            self.handle
                .inventory()
                .update(objects, listed & !awaited, public, now);
            if !self.watch() {
                return progress;
            }
        }
    }

    /// Watches the kinds that are needed now, and says whether those are others.
    fn watch(&mut self) -> bool {
        let needs = self.handle.inventory().needs();
        if std::mem::replace(&mut self.needs, needs) == needs {
            return false;
        }
        let mut watches = Vec::new();
        for kind in ResourceKind::all().filter(|kind| needs & kind.bit() != 0) {
            let watch = |namespace: &str| self.client.watch(kind, namespace, self.requires(kind));
            let namespaces = self.handle.config().namespaces_of(kind);
            match namespaces.is_empty() {
                true => watches.push(watch("")),
                false => watches.extend(namespaces.iter().map(|it| watch(it))),
            }
        }
        self.watches = watches;
        true
    }

    /// Whether somebody counts on a kind: it is not merely one of the usual ones.
    fn requires(&self, kind: ResourceKind) -> bool {
        let config = self.handle.config();
        if kind == ResourceKind::Namespace {
            return self.sink.desired.is_some();
        }
        config.resources.is_some()
            || self.sink.desired.is_some()
            || kind != ResourceKind::Gateway && !config.kinds().contains(&kind)
    }

    /// Sends what has changed, and waits until queries see it.
    async fn send(&mut self) {
        let (handle, sink, mut changes) = (&self.handle, &self.sink, Vec::new());
        let (config, mut changed_desired) = (handle.config(), Vec::new());
        let records = handle.inventory().drain_changes(&mut |entry, has_grace| {
            report::report_object(&self.reporter, handle, entry);
            let source = handle.source(entry);
            if sink.desired.is_some() {
                changed_desired.push((source.clone(), entry.desired_records(config, has_grace)));
            }
            if !config.publish_only {
                changes.push(SourceChange {
                    layer: sink.layer,
                    source,
                    rows: entry.rows(),
                });
            }
        });
        self.clear_lost_addresses();
        if let Some(all) = sink
            .desired
            .as_ref()
            .filter(|_| !changed_desired.is_empty())
        {
            // All at once: a name that moves to another object is never missing.
            let mut wanted = all.subscribe().borrow().clone();
            for (source, desired) in changed_desired {
                match desired.is_empty() {
                    true => wanted.remove(&source),
                    false => wanted.insert(source, desired.into()),
                };
            }
            all.replace(wanted);
        }
        if let Some(records) = records.filter(|it| *it != **handle.records.borrow()) {
            handle.records.send_replace(Arc::new(records));
        }
        let (published, is_published) = oneshot::channel::<()>();
        let batch = ChangeBatch {
            changes,
            published: Some(Box::new(move || drop(published))),
        };
        if !batch.changes.is_empty() && sink.table.send(batch).await.is_ok() {
            drop(is_published.await);
        }
        let stats = self.handle.inventory().stats();
        self.update_gauges(&stats);
    }

    /// Tells those who wait how far the source has come at some age.
    fn announce(&mut self, progress: SyncProgress, age: Duration) {
        let (handle, is_settled) = (&self.handle, progress > SyncProgress::Waiting);
        let raise =
            |flag: &watch::Sender<bool>| flag.send_if_modified(|is| !std::mem::replace(is, true));
        if progress == SyncProgress::Complete {
            raise(&handle.is_complete);
        }
        if age >= ROOT_HOLD_TIMEOUT {
            handle.holds_root.store(false, Ordering::Release);
        }
        if is_settled || age >= ZONE_HOLD_TIMEOUT {
            handle.holds_zones.store(false, Ordering::Release);
            raise(&handle.is_ready);
        }
        raise(&handle.has_begun);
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

    /// Replaces what it adds to the gauges.
    fn update_gauges(&mut self, stats: &[KindStats; ResourceKind::COUNT]) {
        let (cluster, kinds) = (self.handle.cluster(), self.handle.config().kinds());
        self.client
            .shared
            .families
            .recount(cluster, kinds, &self.stats, stats);
        self.stats = *stats;
    }
}
