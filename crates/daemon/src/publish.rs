//! The `publish` directive: names for other DNS servers.

mod collect;
mod command;
mod report;
mod routes;
mod takeover;
mod translate;

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use portolan_config as config;
use portolan_config::{Located, ServerBlock};
use portolan_feed::{DesiredBySource, DesiredState, PublisherElection};
use portolan_proto::Name;
use portolan_publish::{
    Provider, PublishFamilies, PublishReports, Publisher, RunResult, TakeoverHandle,
};
use portolan_table::LayerId;
use portolan_wan::WanMonitor;
use prometheus::Registry;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use self::translate::{job, publisher_config, rfc2136, web};
use crate::flush::ActiveCaches;
use crate::source::RunningSource;

pub(crate) use self::collect::{DesiredCollector, primary_source};
pub(crate) use self::command::publish;
pub(crate) use self::report::ZoneReport;
pub(crate) use self::routes::routes;
pub(crate) use self::takeover::names_to_take_over;

/// What tells other servers names, whatever the configuration in effect. Clones are the same.
#[derive(Clone)]
pub(crate) struct Publishers(Arc<PublishersState>);

/// What the clones share.
struct PublishersState {
    /// What it says of its names.
    reports: PublishReports,
    /// Where figures are registered, once there is a publisher.
    registry: Registry,
    /// The figures.
    families: OnceLock<Option<PublishFamilies>>,
    /// What upstreams said of names, which is another thing once they are published.
    caches: ActiveCaches,
    /// The public address.
    wan: WanMonitor,
    /// Those that run.
    running: Mutex<Vec<RunningPublisher>>,
    /// Ends the gatherers of the configuration in effect.
    collectors_stop: Mutex<CancellationToken>,
    /// Their tasks.
    tasks: TaskTracker,
    /// Ends them all.
    stop: CancellationToken,
}

/// A publisher that a configuration asks for.
pub(crate) struct PlannedPublisher {
    /// What it does.
    directive: config::Publish,
    /// The layer of the source that it publishes names of.
    layer: LayerId,
    /// What that wants.
    desired: DesiredState,
    /// Where it takes turns with other members, in a cluster.
    election: Option<PublisherElection>,
    /// Whether each source of its block has said what it has.
    complete: Vec<watch::Receiver<bool>>,
    /// What gathers all names of its block, with the first publisher there.
    collector: Option<DesiredCollector>,
}

/// A publisher at work.
struct RunningPublisher {
    /// What it does.
    directive: config::Publish,
    /// The layer of the source that it publishes names of.
    layer: LayerId,
    /// What that wants.
    wanted: watch::Receiver<DesiredBySource>,
    /// Counts how often somebody agreed that many names go.
    confirmed: watch::Sender<u64>,
    takeovers: TakeoverHandle,
    /// Ends it.
    stop: CancellationToken,
    /// Its task.
    task: JoinHandle<()>,
}

/// The publishers of a server block that has these sources.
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

// === impl Publishers ===

impl Publishers {
    /// None yet.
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

    /// These publish from now on. One that is the same as before goes on.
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
        // One of the same name may still be at work.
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

    /// These gather names from now on.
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

    /// Runs one cycle of a publisher. Without wishes it withdraws all that is ours.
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

    /// Does that at a provider.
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

    /// A publisher that has not begun.
    fn publisher<P: Provider>(
        &self,
        provider: P,
        directive: &config::Publish,
        desired: &DesiredState,
    ) -> Option<Publisher<P>> {
        let families = self.0.families.get_or_init(|| {
            let families = PublishFamilies::register(&self.0.registry);
            // Names of figures are ours: a test shows that they differ.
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

    /// Starts one once those before it are over.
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
                        // A source that has ended says nothing any more.
                        std::future::pending::<()>().await;
                    }
                }
            };
            // What it waits for keeps what is wanted alive.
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

    /// Somebody agrees that many names of a publisher go. Says whether it is there.
    pub(crate) fn confirm(&self, publisher: &str) -> bool {
        let running = self.lock();
        let found = running.iter().find(|it| it.directive.name == publisher);
        found
            .map(|found| found.confirmed.send_modify(|count| *count += 1))
            .is_some()
    }

    /// Whether each publisher has seen all its zones as they should be, or stands by.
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

    /// Those that run, locked. A panic elsewhere leaves them as good as they were.
    fn lock(&self) -> MutexGuard<'_, Vec<RunningPublisher>> {
        self.0
            .running
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

// === impl Running ===

impl RunningPublisher {
    /// Whether it does what is planned.
    fn matches(&self, planned: &PlannedPublisher) -> bool {
        self.layer == planned.layer && self.directive == planned.directive
    }
}
