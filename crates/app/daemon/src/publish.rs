//! Runs the `publish` directives, which write names to external DNS servers.

mod collect;
mod command;
mod report;
mod routes;
mod takeover;
mod translate;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::MutexGuard;
use std::sync::OnceLock;
use std::sync::PoisonError;

use portolan_config as config;
use portolan_config::Located;
use portolan_config::ServerBlock;
use portolan_proto::Name;
use portolan_publish::Provider;
use portolan_publish::PublishFamilies;
use portolan_publish::PublishReports;
use portolan_publish::Publisher;
use portolan_publish::RunResult;
use portolan_publish::TakeoverHandle;
use portolan_table::DesiredBySource;
use portolan_table::DesiredState;
use portolan_table::LayerId;
use portolan_table::PublisherElection;
use portolan_wan::WanMonitor;
use prometheus::Registry;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

pub(crate) use self::collect::DesiredCollector;
pub(crate) use self::collect::primary_source;
pub(crate) use self::command::publish;
pub(crate) use self::report::ZoneReport;
pub(crate) use self::routes::routes;
pub(crate) use self::takeover::names_to_take_over;
use self::translate::job;
use self::translate::publisher_config;
use self::translate::rfc2136;
use self::translate::web;
use crate::flush::ActiveCaches;
use crate::source::RunningSource;

/// The manager of all running publishers, kept across reloads. Clones share their state.
#[derive(Clone)]
pub(crate) struct Publishers(Arc<PublishersState>);

/// The state shared by all clones of `Publishers`.
struct PublishersState {
    /// The publishers' reports on their zones and names.
    reports: PublishReports,
    /// The registry for the metrics, which are registered when the first publisher is created.
    registry: Registry,
    /// The publishing metrics, or `None` inside if registration failed.
    families: OnceLock<Option<PublishFamilies>>,
    /// The response caches, in which names are invalidated once they are published.
    caches: ActiveCaches,
    wan: WanMonitor,
    running: Mutex<Vec<RunningPublisher>>,
    /// Cancels the collectors of the active configuration.
    collectors_stop: Mutex<CancellationToken>,
    tasks: TaskTracker,
    /// Cancels all publishers and collectors.
    stop: CancellationToken,
}

/// A publisher that a configuration requests, before it is started.
pub(crate) struct PlannedPublisher {
    directive: config::Publish,
    /// The layer of the source whose names are published.
    layer: LayerId,
    /// The desired records of that source.
    desired: DesiredState,
    /// The leader election among cluster members, if the block is clustered.
    election: Option<PublisherElection>,
    /// For each source of the block, whether it has loaded completely.
    complete: Vec<watch::Receiver<bool>>,
    /// The collector of the block's names. Only the block's first publisher carries it.
    collector: Option<DesiredCollector>,
}

/// A running publisher and the handles to control it.
struct RunningPublisher {
    directive: config::Publish,
    /// The layer of the source whose names are published.
    layer: LayerId,
    /// The desired records of that source.
    wanted: watch::Receiver<DesiredBySource>,
    /// Counts the operator's confirmations of deletions above `max_delete`.
    confirmed: watch::Sender<u64>,
    takeovers: TakeoverHandle,
    stop: CancellationToken,
    task: JoinHandle<()>,
}

/// Plans the publishers of a server block with the given sources.
pub(crate) fn plan(block: &ServerBlock, sources: &[&RunningSource]) -> Vec<PlannedPublisher> {
    if block.publish.is_empty() {
        return Vec::new();
    }
    let loads = sources.iter().flat_map(|source| source.loads());
    let mut complete: Vec<_> = loads.map(|load| load.is_complete.clone()).collect();
    let mut collector = DesiredCollector::new(block, sources);
    complete.extend(collector.as_ref().map(DesiredCollector::is_collected));
    let wanting = primary_source(sources)
        .and_then(|source| Some((source.layer, source.desired()?, source.election())));
    let Some((layer, desired, election)) = wanting else {
        return Vec::new();
    };
    let publishers = block
        .publish
        .iter()
        .map(|publish: &Located<_>| PlannedPublisher {
            directive: publish.value.clone(),
            layer,
            desired: desired.clone(),
            election: election.cloned(),
            complete: complete.clone(),
            collector: collector.take(),
        });
    publishers.collect()
}

impl Publishers {
    pub(crate) fn new(
        registry: &Registry,
        caches: &ActiveCaches,
        wan: &WanMonitor,
        tasks: &TaskTracker,
        stop: &CancellationToken,
    ) -> Self {
        Self(Arc::new(PublishersState {
            reports: PublishReports::default(),
            registry: registry.clone(),
            families: OnceLock::new(),
            caches: caches.clone(),
            wan: wan.clone(),
            running: Mutex::default(),
            collectors_stop: Mutex::default(),
            tasks: tasks.clone(),
            stop: stop.clone(),
        }))
    }

    /// Replaces the set of publishers. Unchanged ones keep running.
    pub(crate) fn replace(&self, mut planned: Vec<PlannedPublisher>) {
        self.replace_collectors(planned.iter_mut().filter_map(|it| it.collector.take()));
        let mut running = self.lock();
        let (mut kept, mut new) = (Vec::new(), Vec::new());
        for planned in planned {
            match running.iter().position(|running| running.matches(&planned)) {
                Some(index) => kept.push(running.swap_remove(index)),
                None => new.push(planned),
            }
        }
        let ended = std::mem::replace(&mut *running, kept);
        for ended in &ended {
            ended.stop.cancel();
        }
        if new.is_empty() {
            return;
        }
        // A stopped publisher of the same name may still be running, so new ones wait for it.
        let (over, is_over) = watch::channel(ended.is_empty());
        self.0.tasks.spawn(async move {
            for ended in ended {
                drop(ended.task.await);
            }
            over.send_replace(true);
        });
        for planned in new {
            let is_over = is_over.clone();
            running.extend(match web(&planned.directive, &self.0.tasks) {
                Some(web) => self.start(web, planned, is_over),
                None => self.start(rfc2136(&planned.directive), planned, is_over),
            });
        }
    }

    /// Stops the current collectors and starts the given ones.
    pub(crate) fn replace_collectors(
        &self,
        collectors: impl IntoIterator<Item = DesiredCollector>,
    ) {
        let mut stop = self
            .0
            .collectors_stop
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        std::mem::replace(&mut *stop, self.0.stop.child_token()).cancel();
        for collector in collectors {
            collector.spawn(&self.0.tasks, stop.clone());
        }
    }

    /// Runs one cycle of a publisher. If `desired` is `None`, withdraws all records that it owns.
    pub(crate) async fn run_once(
        &self,
        directive: &config::Publish,
        desired: Option<&DesiredState>,
        take_over: BTreeSet<Name>,
    ) -> RunResult {
        match web(directive, &self.0.tasks) {
            Some(web) => Box::pin(self.run_once_with(web, directive, desired, take_over)).await,
            None => {
                Box::pin(self.run_once_with(rfc2136(directive), directive, desired, take_over))
                    .await
            }
        }
    }

    /// Runs one cycle of a publisher against `provider`.
    async fn run_once_with(
        &self,
        provider: impl Provider,
        directive: &config::Publish,
        desired: Option<&DesiredState>,
        take_over: BTreeSet<Name>,
    ) -> RunResult {
        match self.publisher(provider, directive, &desired.cloned().unwrap_or_default()) {
            Some(mut publisher) if desired.is_some() => {
                publisher.take_over(take_over);
                publisher.once().await
            }
            Some(publisher) => publisher.withdraw().await,
            None => RunResult::Failed,
        }
    }

    /// Creates a publisher without starting it. Returns `None` if its metrics cannot be registered.
    fn publisher<P: Provider>(
        &self,
        provider: P,
        directive: &config::Publish,
        desired: &DesiredState,
    ) -> Option<Publisher<P>> {
        let families = self.0.families.get_or_init(|| {
            let families = PublishFamilies::register(&self.0.registry);
            // Registration should not fail: a test checks that our metric names are distinct.
            families
                .inspect_err(
                    |error| tracing::error!(plugin = "publish", %error, "cannot register metrics"),
                )
                .ok()
        });
        let caches = self.0.caches.clone();
        let mut publisher = Publisher::new(
            publisher_config(directive),
            provider,
            desired.subscribe(),
            self.0.reports.clone(),
            families.clone()?,
            Box::new(move |zone, names| caches.invalidate(zone, names)),
        );
        let targets = match &directive.target {
            Some(config::PublishTarget::Public(targets)) => targets.clone(),
            _ => Vec::new(),
        };
        let (wan, name) = (self.0.wan.clone(), directive.name.clone());
        publisher.follow_public(
            wan.public(),
            targets,
            Box::new(move |zone, records| wan.update_records(&format!("{name} {zone}"), records)),
        );
        Some(publisher)
    }

    /// Spawns a publisher, which starts once `is_over` signals that its predecessors have stopped.
    fn start(
        &self,
        provider: impl Provider,
        planned: PlannedPublisher,
        mut is_over: watch::Receiver<bool>,
    ) -> Option<RunningPublisher> {
        let PlannedPublisher {
            directive,
            layer,
            desired,
            election,
            mut complete,
            ..
        } = planned;
        let mut publisher = self.publisher(provider, &directive, &desired)?;
        if let Some(election) = election {
            publisher.join(election, &job(&directive));
        }
        let wanted = desired.subscribe();
        let takeovers = publisher.takeovers();
        let (confirmed, confirmations) = watch::channel(0);
        let stop = self.0.stop.child_token();
        let work = async move {
            drop(is_over.wait_for(|is_over| *is_over).await);
            let complete = async move {
                for source in &mut complete {
                    if source.wait_for(|is_complete| *is_complete).await.is_err() {
                        // A source that has stopped will never be complete.
                        std::future::pending::<()>().await;
                    }
                }
            };
            // Keep the sender of the desired records alive while the publisher runs.
            let _desired = desired;
            publisher.run(complete, confirmations).await;
        };
        let work = stop.clone().run_until_cancelled_owned(work);
        let task = self.0.tasks.spawn(async move {
            Box::pin(work).await;
        });
        Some(RunningPublisher {
            directive,
            layer,
            wanted,
            confirmed,
            takeovers,
            stop,
            task,
        })
    }

    /// Confirms the deletions that a publisher is holding back. Returns whether the publisher
    /// exists.
    pub(crate) fn confirm(&self, publisher: &str) -> bool {
        let running = self.lock();
        let found = running.iter().find(|it| it.directive.name == publisher);
        found
            .map(|found| found.confirmed.send_modify(|count| *count += 1))
            .is_some()
    }

    /// Returns whether every publisher has synchronized all its zones once, or is on standby.
    fn are_ready(&self) -> bool {
        let reports = self.0.reports.all();
        let is_ready = |running: &RunningPublisher| {
            let name = running.directive.name.as_str();
            let mut own = reports.iter().filter(|((it, _), _)| **it == *name);
            own.clone().count() >= running.directive.zones.len().max(1)
                && own.all(|(_, it)| it.success.is_some() || it.elsewhere.is_some())
        };
        self.lock().iter().all(is_ready)
    }

    /// Locks the running publishers. Poisoning is ignored, because a panic cannot leave them
    /// inconsistent.
    fn lock(&self) -> MutexGuard<'_, Vec<RunningPublisher>> {
        self.0
            .running
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

impl RunningPublisher {
    /// Returns whether this publisher has the same source and settings as `planned`.
    fn matches(&self, planned: &PlannedPublisher) -> bool {
        self.layer == planned.layer && self.directive == planned.directive
    }
}
