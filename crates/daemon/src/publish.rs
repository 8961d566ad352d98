//! The `publish` directive: names for other DNS servers.

mod command;
mod gather;
mod routes;
mod takeover;
mod told;
mod translate;

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use portolan_config as config;
use portolan_config::{Located, ServerBlock};
use portolan_feed::{Board, Wanted, Wishes};
use portolan_proto::Name;
use portolan_publish::{Ending, Families, Provider, Publisher, Reports, Takeovers};
use portolan_table::LayerId;
use portolan_wan::Wan;
use prometheus::Registry;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use self::translate::{job, rfc2136, translated, web};
use crate::flush::Caches;
use crate::source::Source;

pub(crate) use self::command::publish;
pub(crate) use self::gather::{Gatherer, lead};
pub(crate) use self::routes::routes;
pub(crate) use self::takeover::names_to_take_over;
pub(crate) use self::told::ToldZone;

/// What tells other servers names, whatever the configuration in effect. Clones are the same.
#[derive(Clone)]
pub(crate) struct Publishers(Arc<Shared>);

/// What the clones share.
struct Shared {
    /// What it says of its names.
    reports: Reports,
    /// Where figures are registered, once there is a publisher.
    registry: Registry,
    /// The figures.
    families: OnceLock<Option<Families>>,
    /// What upstreams said of names, which is another thing once they are published.
    caches: Caches,
    /// The public address.
    wan: Wan,
    /// Those that run.
    running: Mutex<Vec<Running>>,
    /// Ends the gatherers of the configuration in effect.
    gathering: Mutex<CancellationToken>,
    /// Their tasks.
    tasks: TaskTracker,
    /// Ends them all.
    stop: CancellationToken,
}

/// A publisher that a configuration asks for.
pub(crate) struct Planned {
    /// What it does.
    directive: config::Publish,
    /// The layer of the source that it publishes names of.
    layer: LayerId,
    /// What that wants.
    wishes: Wishes,
    /// Where it takes turns with other members, in a cluster.
    board: Option<Board>,
    /// Whether each source of its block has said what it has.
    complete: Vec<watch::Receiver<bool>>,
    /// What gathers all names of its block, with the first publisher there.
    gatherer: Option<Gatherer>,
}

/// A publisher at work.
struct Running {
    /// What it does.
    directive: config::Publish,
    /// The layer of the source that it publishes names of.
    layer: LayerId,
    /// What that wants.
    wanted: watch::Receiver<Wanted>,
    /// Counts how often somebody agreed that many names go.
    confirmed: watch::Sender<u64>,
    takeovers: Takeovers,
    /// Ends it.
    stop: CancellationToken,
    /// Its task.
    task: JoinHandle<()>,
}

/// The publishers of a server block that has these sources.
pub(crate) fn planned(block: &ServerBlock, sources: &[&Source]) -> Vec<Planned> {
    if block.publish.is_empty() {
        return Vec::new();
    }
    let loads = sources.iter().flat_map(|source| source.loads());
    let mut complete: Vec<_> = loads.map(|load| load.is_complete.clone()).collect();
    let mut gatherer = Gatherer::new(block, sources);
    complete.extend(gatherer.as_ref().map(Gatherer::is_gathered));
    let wanting =
        lead(sources).and_then(|source| Some((source.layer, source.wishes()?, source.board())));
    let Some((layer, wishes, board)) = wanting else {
        return Vec::new();
    };
    let publishers = block.publish.iter().map(|publish: &Located<_>| Planned {
        directive: publish.value.clone(),
        layer,
        wishes: wishes.clone(),
        board: board.cloned(),
        complete: complete.clone(),
        gatherer: gatherer.take(),
    });
    publishers.collect()
}

// === impl Publishers ===

impl Publishers {
    /// None yet.
    pub(crate) fn new(
        registry: &Registry,
        caches: &Caches,
        wan: &Wan,
        tasks: &TaskTracker,
        stop: &CancellationToken,
    ) -> Self {
        Self(Arc::new(Shared {
            reports: Reports::default(),
            registry: registry.clone(),
            families: OnceLock::new(),
            caches: caches.clone(),
            wan: wan.clone(),
            running: Mutex::default(),
            gathering: Mutex::default(),
            tasks: tasks.clone(),
            stop: stop.clone(),
        }))
    }

    /// These publish from now on. One that is the same as before goes on.
    pub(crate) fn replace(&self, mut planned: Vec<Planned>) {
        self.gather(planned.iter_mut().filter_map(|it| it.gatherer.take()));
        let mut running = self.lock();
        let (mut kept, mut new) = (Vec::new(), Vec::new());
        for planned in planned {
            match running.iter().position(|running| running.is(&planned)) {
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
    pub(crate) fn gather(&self, gatherers: impl IntoIterator<Item = Gatherer>) {
        let mut stop = self
            .0
            .gathering
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        std::mem::replace(&mut *stop, self.0.stop.child_token()).cancel();
        for gatherer in gatherers {
            gatherer.spawn(&self.0.tasks, stop.clone());
        }
    }

    /// Runs one cycle of a publisher. Without wishes it withdraws all that is ours.
    pub(crate) async fn once(
        &self,
        directive: &config::Publish,
        wishes: Option<&Wishes>,
        take_over: BTreeSet<Name>,
    ) -> Ending {
        match web(directive, &self.0.tasks) {
            Some(web) => Box::pin(self.once_at(web, directive, wishes, take_over)).await,
            None => Box::pin(self.once_at(rfc2136(directive), directive, wishes, take_over)).await,
        }
    }

    /// Does that at a provider.
    async fn once_at(
        &self,
        provider: impl Provider,
        directive: &config::Publish,
        wishes: Option<&Wishes>,
        take_over: BTreeSet<Name>,
    ) -> Ending {
        match self.publisher(provider, directive, &wishes.cloned().unwrap_or_default()) {
            Some(mut publisher) if wishes.is_some() => {
                publisher.take_over(take_over);
                publisher.once().await
            }
            Some(publisher) => publisher.withdraw().await,
            None => Ending::Failed,
        }
    }

    /// A publisher that has not begun.
    fn publisher<P: Provider>(
        &self,
        provider: P,
        directive: &config::Publish,
        wishes: &Wishes,
    ) -> Option<Publisher<P>> {
        let families = self.0.families.get_or_init(|| {
            let families = Families::register(&self.0.registry);
            // Names of figures are ours: a test shows that they differ.
            families
                .inspect_err(
                    |error| tracing::error!(plugin = "publish", %error, "cannot register metrics"),
                )
                .ok()
        });
        let caches = self.0.caches.clone();
        let mut publisher = Publisher::new(
            translated(directive),
            provider,
            wishes.listen(),
            self.0.reports.clone(),
            families.clone()?,
            Box::new(move |zone, names| caches.forget(zone, names)),
        );
        let targets = match &directive.target {
            Some(config::PublishTarget::Public(targets)) => targets.clone(),
            _ => Vec::new(),
        };
        let (wan, name) = (self.0.wan.clone(), directive.name.clone());
        publisher.follow_public(
            wan.public(),
            targets,
            Box::new(move |zone, records| wan.note_records(&format!("{name} {zone}"), records)),
        );
        Some(publisher)
    }

    /// Starts one once those before it are over.
    fn start(
        &self,
        provider: impl Provider,
        planned: Planned,
        mut is_over: watch::Receiver<bool>,
    ) -> Option<Running> {
        let Planned {
            directive,
            layer,
            wishes,
            board,
            mut complete,
            ..
        } = planned;
        let mut publisher = self.publisher(provider, &directive, &wishes)?;
        if let Some(board) = board {
            publisher.join(board, &job(&directive));
        }
        let wanted = wishes.listen();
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
            let _wishes = wishes;
            publisher.run(complete, confirmations).await;
        };
        let work = stop.clone().run_until_cancelled_owned(work);
        let task = self.0.tasks.spawn(async move {
            Box::pin(work).await;
        });
        Some(Running {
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
        let is_ready = |running: &Running| {
            let name = running.directive.name.as_str();
            let mut own = reports.iter().filter(|((it, _), _)| **it == *name);
            own.clone().count() >= running.directive.zones.len().max(1)
                && own.all(|(_, it)| it.success.is_some() || it.elsewhere.is_some())
        };
        self.lock().iter().all(is_ready)
    }

    /// Those that run, locked. A panic elsewhere leaves them as good as they were.
    fn lock(&self) -> MutexGuard<'_, Vec<Running>> {
        self.0
            .running
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

// === impl Running ===

impl Running {
    /// Whether it does what is planned.
    fn is(&self, planned: &Planned) -> bool {
        self.layer == planned.layer && self.directive == planned.directive
    }
}
