//! Starts, replaces and stops the publishers of a configuration.

mod routes;
mod status;
mod takeover;

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use portolan_proto::Name;
use portolan_runtime::Tasks;
use portolan_table::{DesiredRecordStore, DesiredRecords, PublisherElection, TableLayerId};
use portolan_wan::WanMonitor;
use prometheus::Registry;
use tokio::sync::watch;
use tokio::task::JoinHandle;

pub use self::routes::routes;
pub use self::status::{PublishedNameReport, PublishedZoneReport};
use crate::collect::DesiredRecordCollector;
use crate::metrics::PublishMetrics;
use crate::provider::DnsProvider;
use crate::publisher::{PublishRunResult, Publisher, RecordTakeoverHandle, ZoneChangeCallback};
use crate::report::PublishReports;
use crate::rfc2136::Rfc2136Provider;
use crate::settings::PublisherConfig;
use crate::web::HttpProvider;

/// The manager of all running publishers, kept across reloads. Clones share their state.
#[derive(Clone)]
pub struct PublisherManager(Arc<PublisherManagerState>);

/// The state shared by all clones of `PublisherManager`.
struct PublisherManagerState {
    /// The publishers' reports on their zones and names.
    reports: PublishReports,
    /// The registry for the metrics, which are registered when the first publisher is created.
    registry: Registry,
    /// The publishing metrics, or `None` inside if registration failed.
    families: OnceLock<Option<PublishMetrics>>,
    on_change: Arc<ZoneChangeCallback>,
    wan: WanMonitor,
    running: Mutex<Vec<RunningPublisher>>,
    /// The active configuration's tasks that merge the records to publish.
    collectors: Mutex<Tasks>,
    tasks: Tasks,
}

/// A publisher that a configuration requests, before it is started.
pub struct PlannedPublisher {
    /// The publisher's settings.
    pub directive: PublisherConfig,
    /// The record table layer of the source whose names are published.
    pub layer: TableLayerId,
    /// The records that the source requests to publish.
    pub desired: DesiredRecordStore,
    /// The leader election among cluster members, if the block is clustered.
    pub election: Option<PublisherElection>,
    /// The task that fills `desired`. `None` except for the block's first publisher.
    pub collector: Option<DesiredRecordCollector>,
}

/// A running publisher and the handles to control it.
struct RunningPublisher {
    directive: PublisherConfig,
    /// The record table layer of the source whose names are published.
    layer: TableLayerId,
    /// The records that the source requests to publish.
    wanted: watch::Receiver<DesiredRecords>,
    /// Counts the operator's confirmations of deletions above `max_delete`.
    confirmed: watch::Sender<u64>,
    takeovers: RecordTakeoverHandle,
    tasks: Tasks,
    task: JoinHandle<Option<()>>,
}

impl PublisherManager {
    /// Creates a manager without publishers. `on_change` receives a zone and the names that a
    /// publisher has changed in it, so that cached answers can be invalidated.
    pub fn new(
        registry: &Registry,
        on_change: impl Fn(&Name, &[&Name]) + Send + Sync + 'static,
        wan: &WanMonitor,
        tasks: &Tasks,
    ) -> Self {
        Self(Arc::new(PublisherManagerState {
            reports: PublishReports::default(),
            registry: registry.clone(),
            families: OnceLock::new(),
            on_change: Arc::new(on_change),
            wan: wan.clone(),
            running: Mutex::default(),
            collectors: Mutex::default(),
            tasks: tasks.clone(),
        }))
    }

    /// Replaces the set of publishers. Unchanged ones keep running.
    pub fn replace(&self, mut planned: Vec<PlannedPublisher>) {
        self.replace_collectors(planned.iter_mut().filter_map(|it| it.collector.take()));
        let mut running = self.0.running.lock();
        let mut kept = Vec::new();
        let mut new = Vec::new();
        for planned in planned {
            match running.iter().position(|running| running.matches(&planned)) {
                Some(index) => kept.push(running.swap_remove(index)),
                None => new.push(planned),
            }
        }
        let ended = std::mem::replace(&mut *running, kept);
        for ended in &ended {
            ended.tasks.cancel();
        }
        if new.is_empty() {
            return;
        }
        // A stopped publisher of the same name may still be running, so new ones wait for it.
        let (over, is_over) = watch::channel(ended.is_empty());
        self.0.tasks.spawn_to_end(async move {
            for ended in ended {
                drop(ended.task.await);
            }
            over.send_replace(true);
        });
        for planned in new {
            let is_over = is_over.clone();
            running.extend(match HttpProvider::new(&planned.directive, &self.0.tasks) {
                Some(web) => self.start(web, planned, is_over),
                None => self.start(
                    Rfc2136Provider::new(planned.directive.clone()),
                    planned,
                    is_over,
                ),
            });
        }
    }

    /// Stops the running tasks that merge the records to publish, and starts `collectors` instead.
    pub fn replace_collectors(&self, collectors: impl IntoIterator<Item = DesiredRecordCollector>) {
        let mut tasks = self.0.collectors.lock();
        std::mem::replace(&mut *tasks, self.0.tasks.child()).cancel();
        for collector in collectors {
            collector.spawn(&tasks);
        }
    }

    /// Synchronizes a publisher's zones with `desired` once. If `desired` is `None`, withdraws all
    /// records that the publisher owns.
    pub async fn run_once(
        &self,
        directive: &PublisherConfig,
        desired: Option<&DesiredRecordStore>,
        take_over: BTreeSet<Name>,
    ) -> PublishRunResult {
        match HttpProvider::new(directive, &self.0.tasks) {
            Some(web) => Box::pin(self.run_once_with(web, directive, desired, take_over)).await,
            None => {
                Box::pin(self.run_once_with(
                    Rfc2136Provider::new(directive.clone()),
                    directive,
                    desired,
                    take_over,
                ))
                .await
            }
        }
    }

    /// Synchronizes a publisher's zones once, using `provider`.
    async fn run_once_with(
        &self,
        provider: impl DnsProvider,
        directive: &PublisherConfig,
        desired: Option<&DesiredRecordStore>,
        take_over: BTreeSet<Name>,
    ) -> PublishRunResult {
        match self.publisher(provider, directive, &desired.cloned().unwrap_or_default()) {
            Some(mut publisher) if desired.is_some() => {
                publisher.take_over(take_over);
                publisher.once().await
            }
            Some(publisher) => publisher.withdraw().await,
            None => PublishRunResult::Failed,
        }
    }

    /// Creates a publisher without starting it. Returns `None` if its metrics cannot be registered.
    fn publisher<P: DnsProvider>(
        &self,
        provider: P,
        directive: &PublisherConfig,
        desired: &DesiredRecordStore,
    ) -> Option<Publisher<P>> {
        let families = self.0.families.get_or_init(|| {
            let families = PublishMetrics::register(&self.0.registry);
            // Registration should not fail: a test checks that our metric names are distinct.
            families
                .inspect_err(
                    |error| tracing::error!(plugin = "publish", %error, "cannot register metrics"),
                )
                .ok()
        });
        let on_change = Arc::clone(&self.0.on_change);
        let mut publisher = Publisher::new(
            directive.clone(),
            provider,
            desired.subscribe(),
            self.0.reports.clone(),
            families.clone()?,
            Box::new(move |zone, names| on_change(zone, names)),
        );
        let wan = self.0.wan.clone();
        let name = directive.name.clone();
        publisher.follow_public(
            wan.public(),
            Box::new(move |zone, records| wan.update_records(&format!("{name} {zone}"), records)),
        );
        Some(publisher)
    }

    /// Spawns a publisher, which starts once `is_over` signals that its predecessors have stopped.
    fn start(
        &self,
        provider: impl DnsProvider,
        planned: PlannedPublisher,
        mut is_over: watch::Receiver<bool>,
    ) -> Option<RunningPublisher> {
        let PlannedPublisher {
            directive,
            layer,
            desired,
            election,
            ..
        } = planned;
        let mut publisher = self.publisher(provider, &directive, &desired)?;
        if let Some(election) = election {
            publisher.join(election, &directive.job());
        }
        let wanted = desired.subscribe();
        let mut is_collected = desired.is_collected().subscribe();
        let takeovers = publisher.takeovers();
        let (confirmed, confirmations) = watch::channel(0);
        let tasks = self.0.tasks.child();
        let work = async move {
            drop(is_over.wait_for(|is_over| *is_over).await);
            // Keep the senders of the desired records and of `is_collected` alive while the publisher runs.
            let _desired = desired;
            let collected = async move {
                drop(is_collected.wait_for(|is_collected| *is_collected).await);
            };
            publisher.run(collected, confirmations).await;
        };
        let task = tasks.spawn(Box::pin(work));
        Some(RunningPublisher {
            directive,
            layer,
            wanted,
            confirmed,
            takeovers,
            tasks,
            task,
        })
    }

    /// Confirms the deletions that a publisher is holding back because they exceed `max_delete`.
    /// Returns whether the publisher exists.
    pub fn confirm(&self, publisher: &str) -> bool {
        let running = self.0.running.lock();
        let found = running.iter().find(|it| it.directive.name == publisher);
        found
            .map(|found| found.confirmed.send_modify(|count| *count += 1))
            .is_some()
    }

    /// Returns whether every publisher has all its sources, and has synchronized all its zones once or
    /// is on standby because another cluster member publishes.
    fn are_ready(&self) -> bool {
        let reports = self.0.reports.all();
        let is_ready = |running: &RunningPublisher| {
            let name = running.directive.name.as_str();
            let mut own = reports.iter().filter(|((it, _), _)| **it == *name);
            running.wanted.borrow().missing_source.is_none()
                && own.clone().count() >= running.directive.zones.len().max(1)
                && own.all(|(_, it)| it.success.is_some() || it.elsewhere.is_some())
        };
        self.0.running.lock().iter().all(is_ready)
    }
}

impl RunningPublisher {
    /// Returns whether this publisher has the same source and settings as `planned`.
    fn matches(&self, planned: &PlannedPublisher) -> bool {
        self.layer == planned.layer && self.directive == planned.directive
    }
}
