//! The task of one directive, which converts the objects of its watchers to items and desired records.

mod items;
mod report;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use portolan_problems::ProblemReporter;
use portolan_source::{Inventory, SourceContext};
use portolan_table::{
    DesiredRecordStore, LoadState, LocalSource, RecordRow, RecordSource, TableLayerId,
};
use portolan_targets::PublicAddresses;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};
use tracing::info;

use crate::client::{KubernetesClient, WatchHandle};
use crate::directive::{K8sGateway, PLUGIN};
use crate::handle::{KubernetesHandle, KubernetesSourceError};
use crate::kind::ResourceKind;
use crate::object::ObjectSet;
use crate::tracker::KindStats;
use crate::watcher::WatcherState;

/// The task that keeps the records of one `k8s_gateway` directive in sync with the cluster.
struct KubernetesTask {
    handle: Arc<KubernetesHandle>,
    client: Arc<KubernetesClient>,
    layer: TableLayerId,
    /// The records to publish to external DNS servers, or `None` if there are no publishers.
    desired: Option<DesiredRecordStore>,
    /// The bit set of the watched kinds.
    needs: u16,
    /// The watches, sorted by kind and namespace.
    watches: Vec<Arc<WatchHandle>>,
    /// The watches whose first list may yet confirm earlier items, each with the end of that wait.
    pending: Vec<(Arc<WatchHandle>, Option<Instant>)>,
    /// The changed rows that the inventory has yet to get, with the bit set of the kinds that they depend on.
    unreported: BTreeMap<LocalSource, (Vec<RecordRow>, u16)>,
    /// Whether the inventory has an outage.
    is_away: bool,
    /// This source's current contribution to the gauges.
    stats: [KindStats; ResourceKind::COUNT],
    reporter: ProblemReporter,
}

/// The minimum time between updates. Changes within it are processed together.
const MIN_UPDATE_INTERVAL: Duration = Duration::from_millis(10);

/// The time for which DNS queries wait for the initial lists from the API server. During it, no
/// resource kind is served until all are listed.
const QUERY_HOLD_TIMEOUT: Duration = Duration::from_secs(1);

/// Starts the task of a Kubernetes source, which runs until the tasks of `context` are cancelled.
pub(crate) async fn start(
    mut config: K8sGateway,
    client: Arc<KubernetesClient>,
    inventory: Inventory,
    context: &SourceContext<'_>,
) -> Arc<KubernetesHandle> {
    // With sorted namespaces, concatenating the objects of the watches keeps them sorted by key.
    for namespaces in [&mut config.namespaces, &mut config.gateway_namespaces] {
        namespaces.sort_unstable();
        namespaces.dedup();
    }
    let access = client.shared.api.access.clone();
    let handle = Arc::new(KubernetesHandle::new(config, access, inventory));

    let mut task = KubernetesTask {
        handle: Arc::clone(&handle),
        client,
        layer: context.layer(),
        desired: context.desired.clone(),
        needs: 0,
        watches: Vec::new(),
        pending: Vec::new(),
        unreported: BTreeMap::new(),
        is_away: false,
        stats: [KindStats::default(); ResourceKind::COUNT],
        reporter: ProblemReporter::new(),
    };
    task.watch();
    if context.predecessor.is_some() {
        task.forget_excluded_items();
        handle.inventory.served().await;
    }
    let public = context.services.public_addresses.clone();
    let stop = context.tasks.token().clone();
    context.tasks.spawn_to_end(async move {
        stop.run_until_cancelled(task.run(public)).await;
        task.update_gauges(&[KindStats::default(); ResourceKind::COUNT]);
    });
    handle
}

impl KubernetesTask {
    /// Processes changes of the watchers and of the public address. Never returns.
    async fn run(&mut self, mut public: watch::Receiver<PublicAddresses>) {
        let hold_end = self.handle.began + QUERY_HOLD_TIMEOUT;
        let mut changed = self.client.shared.changed.subscribe();
        loop {
            let now = Instant::now();
            changed.mark_unchanged();
            let address = *public.borrow_and_update();
            let progress = self.update(address, now);
            self.report_outage();
            self.report_kinds();
            let is_unlisted = self.handle.is_unlisted.load(Ordering::Acquire);
            if progress > LoadState::Unlisted || !is_unlisted || now >= hold_end {
                self.send().await;
                self.announce(progress);
            }
            let due = self
                .pending
                .iter()
                .filter_map(|(_, until)| *until)
                .chain((now < hold_end).then_some(hold_end))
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
            self.pending.clear();
            for watch in &self.watches {
                let listing = watch.listing.borrow();
                objects.0.extend_from_slice(&listing.objects.0);
                // If listing Namespaces is forbidden, routes are evaluated by their status alone.
                let is_waived = watch.kind == ResourceKind::Namespace
                    && listing.state == WatcherState::Forbidden;
                // An API server that is starting may refuse a kind for a moment.
                let hold = self.handle.config().address_hold;
                let until = listing.refused_since.map(|since| since + hold);
                if !listing.was_listed && !is_waived && until.is_none_or(|until| now < until) {
                    self.pending.push((Arc::clone(watch), until));
                }
                progress = progress.min(match listing.state {
                    _ if listing.is_known || is_waived => {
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
            return self.desired.is_some();
        }
        if config.resources.is_some() || self.desired.is_some() {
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
        let config = handle.config();
        let mut changed_desired = Vec::new();
        let records = handle.tracker().drain_changes(&mut |entry, has_grace| {
            report::report_object(&self.reporter, handle, entry);
            let source = handle.source(entry);
            if self.desired.is_some() {
                let desired = entry.desired_records(config, has_grace);
                changed_desired.push((RecordSource::Local(source.clone()), desired));
            }
            if !config.publish_only {
                self.unreported
                    .insert(source, (entry.rows(), entry.outcome.needs));
            }
        });
        self.clear_lost_addresses();
        self.report_ignored_annotations();

        if let Some(all) = &self.desired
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

        self.report_items();
        self.handle.inventory.served().await;
        let stats = self.handle.tracker().stats();
        self.update_gauges(&stats);
    }

    /// Announces the progress, once its rows are served.
    fn announce(&self, progress: LoadState) {
        let handle = &self.handle;
        // This comes first, so that a server that is ready fails no query.
        if progress > LoadState::Unlisted && handle.is_unlisted.swap(false, Ordering::AcqRel) {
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
        handle.inventory.edit().advance(progress);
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
