//! The one writer of the record table, as a task.

use std::collections::BTreeMap;
use std::sync::Weak;
use std::time::Duration;

use portolan_feed::Feed;
use portolan_proto::Name;
use portolan_table::{Batch, Builder, Census, Explanation, Figures, LayerId, LayerOptions, Survey};
use prometheus::{Histogram, HistogramOpts, IntCounter, IntGauge, Registry};
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::turnover::Turnover;

/// How long changes gather after one was published: many changes are one
/// swap, and a single one does not wait.
const COALESCE: Duration = Duration::from_millis(10);

/// How long after a snapshot was replaced its last reader is done with it.
const RECLAIM: Duration = Duration::from_secs(1);

/// Batches that sources may have on the way; then they wait.
const BATCHES: usize = 256;

/// Orders that may be on the way.
const ORDERS: usize = 16;

/// What the daemon tells the builder, and who waits for the outcome.
#[derive(Debug)]
enum Order {
    /// A layer comes into being, with a feed if somebody listens to its sources.
    Add(LayerId, LayerOptions, Option<Feed>, oneshot::Sender<()>),
    /// A layer ends, with all its rows.
    Remove(LayerId, oneshot::Sender<()>),
    /// Something is made of the table from now on, until it is dropped.
    Follow(Weak<dyn Follower>),
    /// Somebody wants to know where the values of a name come from.
    Explain(Name, oneshot::Sender<Vec<Explanation>>),
    /// Somebody wants to see all that sources say.
    Survey(oneshot::Sender<Survey>),
    /// Somebody wants to know how much that is.
    Census(oneshot::Sender<(Census, Figures)>),
}

/// Something that is made of the table.
pub(crate) trait Follower: Send + Sync {
    /// Takes the table as it is now. Called after each change, before those are told who
    /// wait for it to be served.
    fn follow(&self);
}

/// Talks to the builder.
#[derive(Clone, Debug)]
pub(crate) struct BuilderHandle {
    /// For sources.
    batches: mpsc::Sender<Batch>,
    /// For the daemon.
    orders: mpsc::Sender<Order>,
    /// The names that came or went last.
    turnover: Turnover,
}

/// The task.
struct BuilderTask {
    /// The table's writer.
    builder: Builder,
    /// Changes of sources.
    batches: mpsc::Receiver<Batch>,
    /// Orders of the daemon.
    orders: mpsc::Receiver<Order>,
    /// The layers whose sources somebody listens to.
    feeds: BTreeMap<LayerId, Feed>,
    /// What is made of the table.
    followers: Vec<Weak<dyn Follower>>,
    /// What is counted.
    families: Families,
    /// Callbacks of batches that are applied and not yet published.
    unpublished: Vec<Box<dyn FnOnce() + Send>>,
    /// Whether something was applied since the last snapshot.
    applied: bool,
    /// Whether an earlier snapshot may be left to free.
    retired: bool,
    /// The names that came or went last.
    turnover: Turnover,
}

/// What the builder counts.
struct Families {
    /// `portolan_table_names`
    names: IntGauge,
    /// `portolan_table_rows`
    rows: IntGauge,
    /// `portolan_table_hidden_rows`
    hidden: IntGauge,
    /// `portolan_table_changes_total`
    changes: IntCounter,
    /// `portolan_table_swaps_total`
    swaps: IntCounter,
    /// `portolan_table_build_seconds`
    build: Histogram,
}

// === impl BuilderHandle ===

impl BuilderHandle {
    /// Starts the task.
    ///
    /// # Errors
    ///
    /// If its metrics are registered already.
    pub(crate) fn spawn(
        builder: Builder,
        registry: &Registry,
        tasks: &TaskTracker,
        stop: CancellationToken,
    ) -> prometheus::Result<Self> {
        let (batches, batches_in) = mpsc::channel(BATCHES);
        let (orders, orders_in) = mpsc::channel(ORDERS);
        let turnover = Turnover::default();
        let task = BuilderTask {
            builder,
            batches: batches_in,
            orders: orders_in,
            feeds: BTreeMap::new(),
            followers: Vec::new(),
            families: Families::register(registry)?,
            unpublished: Vec::new(),
            applied: false,
            retired: false,
            turnover: turnover.clone(),
        };
        tasks.spawn(task.run(stop));
        Ok(Self {
            batches,
            orders,
            turnover,
        })
    }

    /// Where sources send their changes.
    pub(crate) fn batches(&self) -> mpsc::Sender<Batch> {
        self.batches.clone()
    }

    /// Adds a layer; once this returns, changes to it count. What its sources say is noted
    /// in `feed`, if there is one.
    pub(crate) async fn add_layer(
        &self,
        layer: LayerId,
        options: LayerOptions,
        feed: Option<Feed>,
    ) {
        let order = |done| Order::Add(layer, options, feed, done);
        self.order(order).await;
    }

    /// Removes a layer.
    pub(crate) async fn remove_layer(&self, layer: LayerId) {
        self.order(|done| Order::Remove(layer, done)).await;
    }

    /// Adds something that follows the table. It has to look at the table once by itself:
    /// what is there then, it is not told.
    pub(crate) async fn add_follower(&self, follower: Weak<dyn Follower>) {
        // A table that is kept no more ends the process.
        drop(self.orders.send(Order::Follow(follower)).await);
    }

    /// All rows of a name in the snapshot published last, who asserts them, and why
    /// some are not answered. None if the task has ended.
    pub(crate) async fn explain(&self, name: Name) -> Option<Vec<Explanation>> {
        self.order(|told| Order::Explain(name, told)).await
    }

    /// All that sources say in the snapshot published last. None if the task has ended.
    pub(crate) async fn survey(&self) -> Option<Survey> {
        self.order(Order::Survey).await
    }

    /// How much sources say. The cost does not grow with the number of names.
    pub(crate) async fn census(&self) -> (Census, Figures) {
        self.order(Order::Census).await.unwrap_or_default()
    }

    /// The names that came or went last.
    pub(crate) fn turnover(&self) -> &Turnover {
        &self.turnover
    }

    /// Waits until the task has ended, which it does not do by itself.
    pub(crate) async fn ended(&self) {
        self.orders.closed().await;
    }

    /// Gives an order and waits for its outcome. After the task has ended there is
    /// none.
    async fn order<T>(&self, order: impl FnOnce(oneshot::Sender<T>) -> Order) -> Option<T> {
        let (outcome, waiting) = oneshot::channel();
        self.orders.send(order(outcome)).await.ok()?;
        waiting.await.ok()
    }
}

// === impl BuilderTask ===

impl BuilderTask {
    /// Applies changes until told to stop.
    async fn run(mut self, stop: CancellationToken) {
        let mut quiet_at = Instant::now();
        loop {
            tokio::select! {
                biased;
                () = stop.cancelled() => return,
                Some(order) = self.orders.recv() => self.carry_out(order),
                Some(batch) = self.batches.recv() => {
                    self.apply(batch);
                    if Instant::now() >= quiet_at {
                        self.publish();
                        quiet_at = Instant::now() + COALESCE;
                    }
                }
                () = tokio::time::sleep_until(quiet_at), if self.applied => {
                    self.publish();
                    quiet_at = Instant::now() + COALESCE;
                }
                () = tokio::time::sleep_until(quiet_at + RECLAIM), if self.retired => {
                    self.builder.reclaim();
                    self.retired = false;
                }
            }
        }
    }

    /// Carries out one order. Nobody may be waiting for its outcome any more.
    fn carry_out(&mut self, order: Order) {
        match order {
            Order::Add(layer, options, feed, done) => {
                self.builder.add_layer(layer, options);
                self.feeds.extend(feed.map(|feed| (layer, feed)));
                let _ = done.send(());
            }
            Order::Remove(layer, done) => {
                self.feeds.remove(&layer);
                self.builder.remove_layer(layer);
                self.publish();
                let _ = done.send(());
            }
            Order::Follow(follower) => self.followers.push(follower),
            Order::Explain(name, told) => {
                let _ = told.send(self.builder.explain(&name));
            }
            Order::Survey(told) => {
                let _ = told.send(self.builder.survey());
            }
            Order::Census(told) => {
                let _ = told.send((self.builder.census().clone(), self.builder.figures()));
            }
        }
    }

    /// Applies a batch, and notes it for those who listen.
    fn apply(&mut self, batch: Batch) {
        let layers = batch.changes.chunk_by(|one, next| one.layer == next.layer);
        for changes in layers {
            let layer = changes.first().map(|change| change.layer);
            if let Some(feed) = layer.and_then(|layer| self.feeds.get(&layer)) {
                feed.note(changes);
            }
        }
        for change in batch.changes {
            self.families.changes.inc();
            self.builder.apply(change);
        }
        self.unpublished.extend(batch.published);
        self.applied = true;
    }

    /// Makes what was applied visible.
    fn publish(&mut self) {
        self.applied = false;
        let timer = self.families.build.start_timer();
        if self.builder.publish() {
            timer.observe_duration();
            self.retired = true;
            self.families.swaps.inc();
            self.families.count(&self.builder);
            self.followers.retain(|follower| {
                let follower = follower.upgrade();
                follower.is_some_and(|follower| {
                    follower.follow();
                    true
                })
            });
            self.turnover.note(self.builder.take_turnover());
        } else {
            timer.stop_and_discard();
        }
        for published in self.unpublished.drain(..) {
            published();
        }
    }
}

// === impl Families ===

impl Families {
    /// Registers the families.
    fn register(registry: &Registry) -> prometheus::Result<Self> {
        let families = Self {
            names: IntGauge::new("portolan_table_names", "Names in the record table.")?,
            rows: IntGauge::new("portolan_table_rows", "Records that the sources provide.")?,
            hidden: IntGauge::new(
                "portolan_table_hidden_rows",
                "Records that conflict with others or exceed the size limit of an RRset.",
            )?,
            changes: IntCounter::new(
                "portolan_table_changes_total",
                "Updates from sources that were applied to the record table.",
            )?,
            swaps: IntCounter::new("portolan_table_swaps_total", "Snapshots published.")?,
            build: Histogram::with_opts(
                HistogramOpts::new(
                    "portolan_table_build_seconds",
                    "Time to build and publish a snapshot of the record table.",
                )
                .buckets(prometheus::exponential_buckets(0.000_01, 4.0, 10)?),
            )?,
        };
        registry.register(Box::new(families.names.clone()))?;
        registry.register(Box::new(families.rows.clone()))?;
        registry.register(Box::new(families.hidden.clone()))?;
        registry.register(Box::new(families.changes.clone()))?;
        registry.register(Box::new(families.swaps.clone()))?;
        registry.register(Box::new(families.build.clone()))?;
        Ok(families)
    }

    /// Notes how large the table is.
    fn count(&self, builder: &Builder) {
        let figure = |count: usize| i64::try_from(count).unwrap_or(i64::MAX);
        let figures = builder.figures();
        self.names.set(figure(figures.names));
        self.rows.set(figure(figures.rows));
        self.hidden.set(figure(figures.hidden));
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use portolan_table::{Change, Row, Source, Table};

    use super::*;

    /// A builder at work, its table, and what ends it.
    fn start() -> (BuilderHandle, Arc<Table>, CancellationToken) {
        let table = Arc::new(Table::new());
        let builder = Builder::new(Arc::clone(&table));
        let stop = CancellationToken::new();
        let tasks = TaskTracker::new();
        let handle = BuilderHandle::spawn(builder, &Registry::new(), &tasks, stop.clone());
        (handle.unwrap(), table, stop)
    }

    /// A batch of one name in a layer; `published` counts.
    fn batch(layer: LayerId, owner: &str, published: &Arc<AtomicUsize>) -> Batch {
        let row = Row {
            owner: owner.parse().unwrap(),
            rdata: portolan_proto::Rdata::A([192, 0, 2, 1].into()),
            ttl: 60,
        };
        let published = Arc::clone(published);
        Batch {
            changes: vec![Change {
                layer,
                source: Source::HostsFile(owner.into()),
                rows: vec![row],
            }],
            published: Some(Box::new(move || {
                published.fetch_add(1, Ordering::Relaxed);
            })),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_first_change_is_served_at_once_and_the_next_ones_together() {
        let (handle, table, _stop) = start();
        handle
            .add_layer(LayerId(0), LayerOptions::default(), None)
            .await;
        let published = Arc::new(AtomicUsize::new(0));
        let before = table.load().serial();
        for owner in ["a.test", "b.test", "c.test"] {
            let batch = batch(LayerId(0), owner, &published);
            handle.batches().send(batch).await.unwrap();
        }
        tokio::time::sleep(COALESCE / 2).await;
        assert_eq!(published.load(Ordering::Relaxed), 1);
        tokio::time::sleep(COALESCE).await;
        assert_eq!(published.load(Ordering::Relaxed), 3);
        assert_eq!(table.load().serial(), before + 2);
    }

    #[tokio::test(start_paused = true)]
    async fn what_a_removed_layer_still_has_to_say_is_dropped() {
        let (handle, table, _stop) = start();
        let published = Arc::new(AtomicUsize::new(0));
        handle
            .add_layer(LayerId(0), LayerOptions::default(), None)
            .await;
        let late = batch(LayerId(0), "a.test", &published);
        handle.remove_layer(LayerId(0)).await;
        let before = table.load().serial();
        handle.batches().send(late).await.unwrap();
        tokio::time::sleep(COALESCE * 2).await;
        // Whoever waits for it is told all the same.
        assert_eq!(published.load(Ordering::Relaxed), 1);
        assert_eq!(table.load().serial(), before);
    }

    #[tokio::test(start_paused = true)]
    async fn a_layer_with_a_feed_is_heard_until_it_is_removed() {
        let (handle, _table, _stop) = start();
        let (feed, published) = (Feed::default(), Arc::default());
        let listener = feed.listen(Arc::default());
        let options = LayerOptions::default();
        handle.add_layer(LayerId(0), options, Some(feed)).await;
        handle.add_layer(LayerId(1), options, None).await;
        let say = async |layer, owner: &str| {
            let batch = batch(LayerId(layer), owner, &published);
            handle.batches().send(batch).await.unwrap();
            tokio::time::sleep(COALESCE * 2).await;
            let told = listener.take().into_iter();
            told.map(|(source, _)| source).collect::<Vec<_>>()
        };
        assert_eq!(say(0, "a.test").await, [Source::HostsFile("a.test".into())]);
        assert_eq!(say(1, "b.test").await, []);
        handle.remove_layer(LayerId(0)).await;
        assert_eq!(say(0, "c.test").await, []);
    }

    #[tokio::test(start_paused = true)]
    async fn where_the_values_of_a_name_come_from_is_explained() {
        let (handle, _table, _stop) = start();
        let published = Arc::new(AtomicUsize::new(0));
        for layer in [LayerId(1), LayerId(0)] {
            handle.add_layer(layer, LayerOptions::default(), None).await;
            let batch = batch(layer, "a.test", &published);
            handle.batches().send(batch).await.unwrap();
        }
        tokio::time::sleep(COALESCE * 2).await;
        assert_eq!(published.load(Ordering::Relaxed), 2);
        let explained = |layer| Explanation {
            layer,
            source: Source::HostsFile("a.test".into()),
            rdata: portolan_proto::Rdata::A([192, 0, 2, 1].into()),
            ttl: 60,
            hidden: None,
        };
        let rows = handle.explain("a.test".parse().unwrap()).await.unwrap();
        assert_eq!(rows, [explained(LayerId(0)), explained(LayerId(1))]);
        let nothing = handle.explain("b.test".parse().unwrap()).await;
        assert_eq!(nothing, Some(Vec::new()));
    }

    #[tokio::test(start_paused = true)]
    async fn the_end_of_the_task_is_told_and_holds_nobody_up() {
        let (handle, _table, stop) = start();
        let early = tokio::time::timeout(Duration::from_secs(60), handle.ended()).await;
        assert!(early.is_err(), "it ended by itself");
        stop.cancel();
        handle.ended().await;
        handle.remove_layer(LayerId(0)).await;
        assert_eq!(handle.explain("a.test".parse().unwrap()).await, None);
    }
}
