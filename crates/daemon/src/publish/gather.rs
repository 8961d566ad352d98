//! `names all` and `publish_only`: what the sources of a block answer or want becomes what the
//! block wants.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use portolan_config::ServerBlock;
use portolan_feed::{Ground, Listener, Wanted, Wish};
use portolan_problems::Reporter;
use portolan_proto::{Name, Rtype};
use portolan_publish::{SOURCE_GRACE, names_not_gathered};
use portolan_table::{Row, Source as Origin};
use portolan_target::Target;
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::source::{Answered, Source};

/// Keeps the wishes of a block up to date.
pub(crate) struct Gatherer {
    /// The source that leads the block.
    lead: Answered,
    /// The sources, in the order in which queries ask them.
    sources: Vec<Answered>,
    /// Whether each has said what it has.
    complete: Vec<watch::Receiver<bool>>,
    /// The zones of the block.
    zones: Vec<Name>,
    /// The publishers of all names, and their zones if the configuration has them.
    publishers: Vec<(Arc<str>, Vec<Name>)>,
    /// Whether the names in Traefik's files point to `wan`.
    traefik_is_wan: bool,
}

/// Changes within this time are gathered together.
const TOGETHER: Duration = Duration::from_millis(100);

/// The source whose wishes are those of its block: the one that a cluster shares, else the first.
pub(crate) fn lead<'a>(sources: &[&'a Source]) -> Option<&'a Source> {
    sources
        .iter()
        .copied()
        .filter(|it| it.wishes().is_some())
        .min_by_key(|it| it.board().is_none())
}

// === impl Gatherer ===

impl Gatherer {
    /// That of a block with these sources, if it publishes all names.
    pub(crate) fn new(block: &ServerBlock, sources: &[&Source]) -> Option<Self> {
        let loads = sources.iter().flat_map(|it| it.loads());
        let takes_all = block.publish.iter().any(|it| it.all_names);
        let files = sources
            .iter()
            .filter(|it| takes_all || it.kubernetes().is_some())
            .filter_map(|it| it.answered()?.is_whole.clone());
        let publishers = block.publish.iter().filter(|it| it.all_names);
        Some(Self {
            lead: lead(sources)?.answered()?.clone(),
            sources: sources
                .iter()
                .filter_map(|it| it.answered().cloned())
                .collect(),
            complete: loads
                .map(|load| load.is_complete.clone())
                .chain(files)
                .collect(),
            zones: block.zones().cloned().collect(),
            traefik_is_wan: block
                .traefik_externals
                .iter()
                .any(|it| it.host.public.contains(&Target::Wan)),
            publishers: publishers
                .map(|it| (it.name.as_str().into(), it.zones.clone()))
                .collect(),
        })
    }

    /// Whether it has gathered once.
    pub(crate) fn is_gathered(&self) -> watch::Receiver<bool> {
        self.lead.is_gathered.subscribe()
    }

    /// Starts it, after the one before it was told to stop. That one has gathered for other
    /// zones and sources, so new publishers wait for this one.
    pub(crate) fn spawn(self, tasks: &TaskTracker, stop: CancellationToken) {
        self.lead.is_gathered.send_replace(false);
        tasks.spawn(stop.clone().run_until_cancelled_owned(self.run(stop)));
    }

    /// Follows the sources, once all have said what they have.
    async fn run(mut self, stop: CancellationToken) {
        if !self.await_sources().await {
            return;
        }
        let changed = Arc::new(Notify::new());
        let listen = |it: &Answered| (it.feed.listen(Arc::clone(&changed)), Wanted::new());
        let mut feeds: Vec<_> = self.sources.iter().map(listen).collect();
        let mut own: Vec<_> = self.sources.iter().map(|it| it.own.listen()).collect();
        loop {
            let layers = feeds.iter_mut().zip(&mut own).map(|((feed, rows), own)| {
                update(rows, feed, self.traefik_is_wan);
                let mut wanted = own.borrow_and_update().clone();
                wanted.extend(rows.clone());
                wanted
            });
            let merged = self.merge(&layers.collect::<Vec<_>>());
            // Under the lock of the flag, so that a last round cannot overtake a successor.
            self.lead.is_gathered.send_modify(|is_gathered| {
                if !stop.is_cancelled() {
                    self.lead.gathered.replace(merged);
                    *is_gathered = true;
                }
            });
            tokio::select! {
                () = changed.notified() => {}
                () = any_change(&mut own) => {}
            }
            tokio::time::sleep(TOGETHER).await;
        }
    }

    /// Waits until all sources are complete. Returns `false` if one has ended before that.
    async fn await_sources(&mut self) -> bool {
        let (reporter, problem) = (Reporter::new(), names_not_gathered());
        for source in &mut self.complete {
            let soon = tokio::time::timeout(SOURCE_GRACE, source.wait_for(|is| *is));
            if soon.await.is_err() {
                reporter.raise_with(problem.clone(), |problem| {
                    tracing::warn!(
                        plugin = "publish",
                        problem = problem.kind.code,
                        hint = problem.remedy,
                        "'names all' waits for an engine, or a file that is missing, cannot be \
                         read or has names without an address; it and 'publish_only' also wait \
                         for every kind of Kubernetes"
                    );
                });
            }
            if source.wait_for(|is| *is).await.is_err() {
                return false;
            }
        }
        reporter.clear(problem.kind, &problem.subject);
        true
    }

    /// The wishes of all layers, without those that a label or an earlier layer hides.
    fn merge(&self, layers: &[Wanted]) -> Wanted {
        let mut all = Vec::new();
        for (place, layer) in layers.iter().enumerate() {
            for (origin, wishes) in layer {
                all.extend(
                    wishes
                        .iter()
                        .map(|wish| (wish, (wish.ground, place), origin)),
                );
            }
        }
        all.sort_by_key(|&(wish, rank, _)| (&wish.name, rank));
        let mut merged: BTreeMap<_, Vec<Wish>> = BTreeMap::new();
        for rivals in all.chunk_by(|one, other| one.0.name == other.0.name) {
            for &(wish, rank, origin) in rivals {
                let mut wish = wish.clone();
                if wish.ground != Ground::Labelled {
                    let is_in = |zones: &[Name]| zones.iter().any(|zone| wish.name.is_within(zone));
                    let takers = self.publishers.iter().filter(|(name, zones)| {
                        let first = rivals.iter().find(|(it, ..)| it.is_for(name));
                        wish.is_for(name)
                            && first.is_some_and(|it| it.1 == rank)
                            && is_in(&self.zones)
                            && (zones.is_empty() || is_in(zones))
                    });
                    wish.publishers = takers.map(|(name, _)| Arc::clone(name)).collect();
                    if wish.publishers.is_empty() {
                        continue;
                    }
                }
                merged.entry(origin).or_default().push(wish);
            }
        }
        merged
            .into_iter()
            .map(|(origin, wishes)| (origin.clone(), wishes.into()))
            .collect()
    }
}

/// Makes wishes of the rows that have changed. Publishers choose TTLs and reverse records.
fn update(wanted: &mut Wanted, feed: &Listener, traefik_is_wan: bool) {
    let wish = |row: &Row| Wish {
        name: row.owner.clone(),
        data: if row.is_placeholder() {
            Vec::new()
        } else {
            vec![row.rdata.clone()]
        },
        ttl: None,
        proxied: None,
        provider_specific: None,
        publishers: Vec::new(),
        ground: Ground::Written,
    };
    for (origin, rows) in feed.take() {
        let forward = rows.iter().filter(|row| row.rdata.rtype() != Rtype::PTR);
        let mut wishes: Vec<Wish> = forward.map(wish).collect();
        if traefik_is_wan && matches!(origin, Origin::TraefikFile(_)) {
            wishes.iter_mut().for_each(Wish::leave_other_family);
        }
        wanted.insert(origin, wishes.into());
    }
    wanted.retain(|_, wishes| !wishes.is_empty());
}

/// Waits until one of some sources wants something else. Cancel safe.
async fn any_change(sources: &mut [watch::Receiver<Wanted>]) {
    let mut changes: Vec<_> = sources
        .iter_mut()
        .map(|it| Box::pin(it.changed()))
        .collect();
    std::future::poll_fn(|context| {
        match changes
            .iter_mut()
            .any(|it| it.as_mut().poll(context).is_ready())
        {
            true => Poll::Ready(()),
            false => Poll::Pending,
        }
    })
    .await;
}
