//! The task that is the only writer of the record table.

use std::collections::BTreeMap;
use std::sync::Weak;
use std::time::Duration;

use portolan_metrics::{gauge_value, metrics};
use portolan_proto::Name;
use portolan_runtime::Tasks;
use prometheus::{Histogram, IntCounter, IntGauge, Registry, exponential_buckets};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::change_history::NameChangeLog;
use crate::{
    EarlierNames, LargeSourceUpdate, NameCounts, RecordChangeBatch, RecordChangeFeed,
    RecordServingStatus, SourceRecordsUpdate, TableBuilder, TableLayerId, TableLayerOptions,
    TableRecordListing, TableStats,
};

/// The time for which changes are collected after a snapshot is published. A burst of changes
/// becomes one snapshot, while a single change is not delayed.
const COALESCE_INTERVAL: Duration = Duration::from_millis(10);

/// The delay before a replaced snapshot is freed, by which time its readers have finished.
const RECLAIM_DELAY: Duration = Duration::from_secs(1);

/// The capacity of the channel that carries change batches to the table builder. Sources wait when
/// it is full.
const MAX_QUEUED_BATCHES: usize = 256;

const MAX_QUEUED_COMMANDS: usize = 16;

/// A command for the task that builds the record table, with the channel for its reply.
#[derive(Debug)]
enum TableBuilderCommand {
    /// Tells the history of a layer about the time before this process.
    Recall(TableLayerId, EarlierNames, oneshot::Sender<()>),
    /// Adds a layer to the record table, with a change feed if its records have subscribers.
    Add(
        TableLayerId,
        TableLayerOptions,
        Option<RecordChangeFeed>,
        oneshot::Sender<()>,
    ),
    /// Removes a layer and all its records from the table.
    Remove(TableLayerId, oneshot::Sender<()>),
    /// Registers an observer of the table until it is dropped.
    Observe(Weak<dyn TableObserver>, oneshot::Sender<()>),
    /// Requests the rows of a name with their sources.
    Explain(Name, oneshot::Sender<Vec<RecordServingStatus>>),
    /// Requests a listing of all rows.
    List(oneshot::Sender<TableRecordListing>),
    /// Requests the counts of names and rows.
    Count(oneshot::Sender<(NameCounts, TableStats)>),
}

/// A component that derives its state from the record table and is notified of each new snapshot.
pub trait TableObserver: Send + Sync {
    /// Updates the observer from the current record table. Called on a blocking thread after each
    /// change, or once for several, before the callbacks that wait for the change to be served.
    fn on_table_change(&self);
}

/// A handle for sending changes and commands to the task that builds the record table.
#[derive(Clone, Debug)]
pub struct TableBuilderHandle {
    /// The channel for changes from sources.
    batches: mpsc::Sender<RecordChangeBatch>,
    /// The channel for commands from the daemon.
    commands: mpsc::Sender<TableBuilderCommand>,
    /// The most recently added and removed names.
    change_log: NameChangeLog,
}

/// The task that applies changes to the record table and publishes its snapshots.
struct TableBuilderTask {
    builder: TableBuilder,
    batches: mpsc::Receiver<RecordChangeBatch>,
    commands: mpsc::Receiver<TableBuilderCommand>,
    /// The change feeds of the table layers whose records have subscribers.
    feeds: BTreeMap<TableLayerId, RecordChangeFeed>,
    observers: Vec<Weak<dyn TableObserver>>,
    metrics: TableBuilderMetrics,
    /// Callbacks of batches that are applied and not yet published.
    unpublished: Vec<Box<dyn FnOnce() + Send>>,
    /// The published changes of which the observers have not been told yet.
    unobserved: PublishedChanges,
    /// The thread that is updating the observers. New snapshots do not wait for it.
    observing: JoinSet<()>,
    /// Whether changes were applied since the last snapshot.
    needs_publish: bool,
    /// Whether a replaced snapshot may still need to be freed.
    needs_reclaim: bool,
    change_log: NameChangeLog,
}

/// The number of callbacks that may wait for the observers before sources have to wait too.
const MAX_UNOBSERVED_CALLBACKS: usize = 10_000;

/// The work that follows new snapshots, once the observers have seen them.
#[derive(Default)]
struct PublishedChanges {
    has_new_snapshot: bool,
    callbacks: Vec<Box<dyn FnOnce() + Send>>,
}

metrics! {
    /// The Prometheus metrics of the record table and its builder.
    struct TableBuilderMetrics {
        names: IntGauge = ("portolan_table_names", "Names in the record table."),
        rows: IntGauge = ("portolan_table_rows", "Records that the sources provide."),
        hidden: IntGauge = (
            "portolan_table_hidden_rows",
            "Records that conflict with others or exceed the size limit of an RRset.",
        ),
        changes: IntCounter = (
            "portolan_table_changes_total",
            "Updates from sources that were applied to the record table.",
        ),
        swaps: IntCounter = ("portolan_table_swaps_total", "Snapshots published."),
        build: Histogram = (
            "portolan_table_build_seconds",
            "Time to build and publish a snapshot of the record table.",
            exponential_buckets(0.000_01, 4.0, 10)?,
        ),
    }
}

impl TableBuilderHandle {
    /// Starts the builder task.
    ///
    /// # Errors
    ///
    /// If its metrics are already registered.
    pub fn spawn(
        builder: TableBuilder,
        registry: &Registry,
        tasks: &Tasks,
    ) -> prometheus::Result<Self> {
        let (handle, task) = Self::new(builder, registry)?;
        tasks.spawn_to_end(task.run(tasks.token().clone()));
        Ok(handle)
    }

    fn new(
        builder: TableBuilder,
        registry: &Registry,
    ) -> prometheus::Result<(Self, TableBuilderTask)> {
        let (batches, batches_in) = mpsc::channel(MAX_QUEUED_BATCHES);
        let (commands, commands_in) = mpsc::channel(MAX_QUEUED_COMMANDS);
        let change_log = NameChangeLog::default();
        let task = TableBuilderTask {
            builder,
            batches: batches_in,
            commands: commands_in,
            feeds: BTreeMap::new(),
            observers: Vec::new(),
            metrics: TableBuilderMetrics::register(registry)?,
            unpublished: Vec::new(),
            unobserved: PublishedChanges::default(),
            observing: JoinSet::new(),
            needs_publish: false,
            needs_reclaim: false,
            change_log: change_log.clone(),
        };
        let handle = Self {
            batches,
            commands,
            change_log,
        };
        Ok((handle, task))
    }

    /// Returns the channel on which sources send their changes.
    pub fn batches(&self) -> mpsc::Sender<RecordChangeBatch> {
        self.batches.clone()
    }

    /// Adds a layer to the record table. Once this returns, changes to the layer are applied, and
    /// recorded in `feed` if there is one.
    pub async fn add_layer(
        &self,
        layer: TableLayerId,
        options: TableLayerOptions,
        feed: Option<RecordChangeFeed>,
    ) {
        self.request(|done| TableBuilderCommand::Add(layer, options, feed, done))
            .await;
    }

    /// Removes a layer and all its records from the table, and waits until that is done.
    pub async fn remove_layer(&self, layer: TableLayerId) {
        self.request(|done| TableBuilderCommand::Remove(layer, done))
            .await;
    }

    /// Tells the history of a layer which names it had before this process started. Queries see them
    /// once this returns.
    pub async fn recall_earlier_names(&self, layer: TableLayerId, names: EarlierNames) {
        self.request(|done| TableBuilderCommand::Recall(layer, names, done))
            .await;
    }

    /// Registers an observer, which is notified of every snapshot that is published after this
    /// returns. It must then read the current table itself.
    pub async fn add_observer(&self, observer: Weak<dyn TableObserver>) {
        // Without waiting for the reply, the observer could miss a snapshot that is being built.
        self.request(|done| TableBuilderCommand::Observe(observer, done))
            .await;
    }

    /// Returns all rows of a name in the latest snapshot, with their sources and the reasons why
    /// some are hidden. Returns `None` if the task has ended.
    pub async fn explain(&self, name: Name) -> Option<Vec<RecordServingStatus>> {
        self.request(|reply_tx| TableBuilderCommand::Explain(name, reply_tx))
            .await
    }

    /// Returns a listing of all rows in the latest snapshot, or `None` if the task has ended.
    pub async fn list_rows(&self) -> Option<TableRecordListing> {
        self.request(TableBuilderCommand::List).await
    }

    /// Returns the counts of names and rows. The cost does not grow with the number of names.
    pub async fn counts(&self) -> (NameCounts, TableStats) {
        self.request(TableBuilderCommand::Count)
            .await
            .unwrap_or_default()
    }

    /// Returns the log of recently added and removed names.
    pub fn change_log(&self) -> &NameChangeLog {
        &self.change_log
    }

    /// Waits until the task has ended, which happens only if it is stopped or panics.
    pub async fn ended(&self) {
        self.commands.closed().await;
    }

    /// Sends a command and waits for its reply. Returns `None` if the task has ended.
    async fn request<T>(
        &self,
        command: impl FnOnce(oneshot::Sender<T>) -> TableBuilderCommand,
    ) -> Option<T> {
        let (outcome, waiting) = oneshot::channel();
        self.commands.send(command(outcome)).await.ok()?;
        waiting.await.ok()
    }
}

impl TableBuilderTask {
    /// Applies changes and commands until `stop` is cancelled.
    async fn run(mut self, stop: CancellationToken) {
        let mut publish_at = Instant::now();
        loop {
            let has_room = self.unobserved.callbacks.len() < MAX_UNOBSERVED_CALLBACKS;
            let reclaim_at = publish_at + RECLAIM_DELAY;
            tokio::select! {
                biased;
                () = stop.cancelled() => return,
                Some(result) = self.observing.join_next() => {
                    if result.is_err() {
                        // An observer has panicked, and would never be current again.
                        return;
                    }
                    self.on_observers_done();
                }
                // Commands wait for the observers, so a report is ahead of the zones
                // only by the changes that have arrived meanwhile.
                Some(command) = self.commands.recv(), if self.observing.is_empty() => {
                    self.execute(command);
                }
                Some(batch) = self.batches.recv(), if has_room => {
                    self.apply(batch);
                    if Instant::now() >= publish_at {
                        self.publish();
                        publish_at = Instant::now() + COALESCE_INTERVAL;
                    }
                }
                () = tokio::time::sleep_until(publish_at), if self.needs_publish => {
                    self.publish();
                    publish_at = Instant::now() + COALESCE_INTERVAL;
                }
                () = tokio::time::sleep_until(reclaim_at), if self.needs_reclaim => {
                    self.builder.reclaim();
                    self.needs_reclaim = false;
                }
            }
        }
    }

    fn on_observers_done(&mut self) {
        // Frequent changes must not keep the commands waiting.
        while let Ok(command) = self.commands.try_recv() {
            self.execute(command);
        }
        self.notify_observers();
    }

    /// Executes one command. Send errors are ignored, because the caller may have stopped waiting.
    fn execute(&mut self, command: TableBuilderCommand) {
        match command {
            TableBuilderCommand::Add(layer, options, feed, done) => {
                self.builder.add_layer(layer, options);
                self.feeds.extend(feed.map(|feed| (layer, feed)));
                let _ = done.send(());
            }
            TableBuilderCommand::Remove(layer, done) => {
                self.feeds.remove(&layer);
                self.builder.remove_layer(layer);
                self.unpublished.push(Box::new(move || {
                    let _ = done.send(());
                }));
                self.publish();
            }
            TableBuilderCommand::Recall(layer, names, done) => {
                self.builder.recall(layer, &names);
                // A layer that has had no rows yet is in no snapshot.
                self.publish();
                let _ = done.send(());
            }
            TableBuilderCommand::Observe(observer, done) => {
                self.observers.push(observer);
                let _ = done.send(());
            }
            TableBuilderCommand::Explain(name, reply_tx) => {
                let _ = reply_tx.send(self.builder.explain(&name));
            }
            TableBuilderCommand::List(reply_tx) => {
                let _ = reply_tx.send(self.builder.listing());
            }
            TableBuilderCommand::Count(reply_tx) => {
                let _ = reply_tx.send((self.builder.name_counts().clone(), self.builder.stats()));
            }
        }
    }

    /// Applies a batch of changes to the table, and passes them to the change feeds of the affected
    /// layers.
    fn apply(&mut self, batch: RecordChangeBatch) {
        self.pass_to_feeds(&batch.changes);
        for change in batch.changes {
            self.metrics.changes.inc();
            self.builder.apply(change);
        }
        for change in batch.large_changes {
            self.metrics.changes.inc();
            self.apply_large(change);
        }
        for (layer, name) in &batch.expected {
            self.builder.expect_name(*layer, name);
        }
        self.unpublished.extend(batch.published);
        self.needs_publish = true;
    }

    fn apply_large(&mut self, change: LargeSourceUpdate) {
        let Some(feed) = self.feeds.get(&change.layer) else {
            self.builder
                .apply_rows(change.layer, change.source, change.rows);
            return;
        };
        // A feed keeps all rows anyway.
        let change = change.into();
        feed.apply(std::slice::from_ref(&change));
        self.builder.apply(change);
    }

    fn pass_to_feeds(&self, changes: &[SourceRecordsUpdate]) {
        for of_layer in changes.chunk_by(|one, next| one.layer == next.layer) {
            if let Some(first) = of_layer.first()
                && let Some(feed) = self.feeds.get(&first.layer)
            {
                feed.apply(of_layer);
            }
        }
    }

    /// Publishes the applied changes as a new snapshot, then notifies observers and runs the
    /// batches' callbacks.
    fn publish(&mut self) {
        self.needs_publish = false;
        let timer = self.metrics.build.start_timer();
        if self.builder.publish() {
            timer.observe_duration();
            self.needs_reclaim = true;
            self.metrics.swaps.inc();
            self.metrics.update_gauges(&self.builder);

            let log = self.change_log.clone();
            let changes = self.builder.take_name_changes();
            self.unobserved.has_new_snapshot = true;
            self.unobserved
                .callbacks
                .push(Box::new(move || log.record(changes)));
        } else {
            timer.stop_and_discard();
        }

        self.unobserved.callbacks.append(&mut self.unpublished);
        self.notify_observers();
    }

    /// Starts to tell the observers about the published changes, unless they are still busy.
    fn notify_observers(&mut self) {
        if !self.observing.is_empty() {
            return;
        }

        let PublishedChanges {
            has_new_snapshot,
            callbacks,
        } = std::mem::take(&mut self.unobserved);
        let run_callbacks = || callbacks.into_iter().for_each(|callback| callback());
        self.observers
            .retain(|observer| observer.strong_count() > 0);
        if !has_new_snapshot || self.observers.is_empty() {
            run_callbacks();
            return;
        }

        let observers = self.observers.clone();
        self.observing.spawn_blocking(move || {
            for observer in observers.iter().filter_map(Weak::upgrade) {
                observer.on_table_change();
            }
            run_callbacks();
        });
    }
}

impl TableBuilderMetrics {
    /// Updates the gauges for the size of the table.
    fn update_gauges(&self, builder: &TableBuilder) {
        let stats = builder.stats();
        self.names.set(gauge_value(stats.names));
        self.rows.set(gauge_value(stats.rows));
        self.hidden.set(gauge_value(stats.hidden));
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU32, AtomicUsize, Ordering};

    use super::*;
    use crate::{RecordRow, RecordSource, RecordTable};

    /// Starts a builder task, and returns its handle, its table and its tasks.
    fn start() -> (TableBuilderHandle, Arc<RecordTable>, Tasks) {
        let table = Arc::new(RecordTable::new());
        let builder = TableBuilder::new(Arc::clone(&table));
        let stop = Tasks::default();
        let handle = TableBuilderHandle::spawn(builder, &Registry::new(), &stop);
        (handle.unwrap(), table, stop)
    }

    /// Returns a batch with one name, which increments `published` when it is published.
    fn batch(layer: TableLayerId, owner: &str, published: &Arc<AtomicUsize>) -> RecordChangeBatch {
        let row = RecordRow::new(
            owner.parse().unwrap(),
            portolan_proto::Rdata::A([192, 0, 2, 1].into()),
            60,
        );
        let published = Arc::clone(published);
        RecordChangeBatch {
            changes: vec![SourceRecordsUpdate {
                layer,
                source: RecordSource::file(&crate::SourceKind::FILE, owner.into()),
                rows: vec![row],
            }],
            published: Some(Box::new(move || {
                published.fetch_add(1, Ordering::Relaxed);
            })),
            ..RecordChangeBatch::default()
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_first_change_is_served_at_once_and_the_next_ones_together() {
        let (handle, table, _stop) = start();
        handle
            .add_layer(TableLayerId(0), TableLayerOptions::default(), None)
            .await;
        let published = Arc::new(AtomicUsize::new(0));
        let before = table.load().serial();
        for owner in ["a.test", "b.test", "c.test"] {
            let batch = batch(TableLayerId(0), owner, &published);
            handle.batches().send(batch).await.unwrap();
        }
        tokio::time::sleep(COALESCE_INTERVAL / 2).await;
        assert_eq!(published.load(Ordering::Relaxed), 1);
        tokio::time::sleep(COALESCE_INTERVAL).await;
        assert_eq!(published.load(Ordering::Relaxed), 3);
        assert_eq!(table.load().serial(), before + 2);
    }

    #[tokio::test]
    async fn a_large_change_reaches_the_table_and_the_feed() {
        let (handle, table, _stop) = start();
        let feed = RecordChangeFeed::default();
        let subscription = feed.subscribe(Arc::default());
        let name = |number: usize| format!("n{number}.test").parse::<Name>().unwrap();
        for (layer, feed) in [(TableLayerId(0), None), (TableLayerId(1), Some(feed))] {
            handle
                .add_layer(layer, TableLayerOptions::default(), feed)
                .await;
            for numbers in [0..1_000, 500..1_200] {
                let address = portolan_proto::Rdata::A([192, 0, 2, 1].into());
                let rows = numbers
                    .clone()
                    .map(move |number| RecordRow::new(name(number), address.clone(), 60));
                let (done, is_done) = oneshot::channel();
                let batch = RecordChangeBatch {
                    large_changes: vec![LargeSourceUpdate {
                        layer,
                        source: RecordSource::config(),
                        rows: Box::new(rows),
                    }],
                    published: Some(Box::new(move || done.send(()).unwrap())),
                    ..RecordChangeBatch::default()
                };
                handle.batches().send(batch).await.unwrap();
                is_done.await.unwrap();

                let snapshot = table.load();
                let served =
                    (0..2_000).filter(|number| snapshot.find(name(*number).as_wire()).has(layer));
                assert!(served.eq(numbers));
            }
        }
        assert_eq!(handle.counts().await.0.names, 700);
        let fed: Vec<_> = subscription.take();
        assert_eq!(fed.iter().map(|(_, rows)| rows.len()).sum::<usize>(), 700);
    }

    /// An observer that takes as long as the test wants.
    struct SlowObserver(tokio::sync::Semaphore);

    impl TableObserver for SlowObserver {
        fn on_table_change(&self) {
            drop(tokio::runtime::Handle::current().block_on(self.0.acquire()));
        }
    }

    #[tokio::test]
    async fn a_slow_observer_delays_the_callbacks_but_no_snapshot() {
        let (handle, table, _stop) = start();
        handle
            .add_layer(TableLayerId(0), TableLayerOptions::default(), None)
            .await;
        let observer = Arc::new(SlowObserver(tokio::sync::Semaphore::new(0)));
        handle
            .add_observer(Arc::<SlowObserver>::downgrade(&observer))
            .await;
        let published = Arc::new(AtomicUsize::new(0));
        for owner in ["a.test", "b.test"] {
            let before = table.load().serial();
            handle
                .batches()
                .send(batch(TableLayerId(0), owner, &published))
                .await
                .unwrap();
            while table.load().serial() == before {
                tokio::time::sleep(COALESCE_INTERVAL).await;
            }
        }
        assert_eq!(published.load(Ordering::Relaxed), 0);
        observer.0.add_permits(1);
        while published.load(Ordering::Relaxed) < 2 {
            tokio::time::sleep(COALESCE_INTERVAL).await;
        }
    }

    /// An observer that remembers the serial of the last snapshot that it has read.
    struct SerialObserver(Arc<RecordTable>, AtomicU32);

    impl TableObserver for SerialObserver {
        fn on_table_change(&self) {
            self.1.store(self.0.load().serial(), Ordering::Relaxed);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_observer_that_is_added_while_a_snapshot_is_built_does_not_miss_it() {
        let table = Arc::new(RecordTable::new());
        let builder = TableBuilder::new(Arc::clone(&table));
        let (handle, mut task) = TableBuilderHandle::new(builder, &Registry::new()).unwrap();
        task.builder
            .add_layer(TableLayerId(0), TableLayerOptions::default());
        task.apply(batch(TableLayerId(0), "a.test", &Arc::default()));

        let observer = Arc::new(SerialObserver(Arc::clone(&table), AtomicU32::new(0)));
        let observe = async {
            let weak = Arc::<SerialObserver>::downgrade(&observer);
            handle.add_observer(weak).await;
            observer.on_table_change();
        };
        // The task does not read its commands until it has published the snapshot.
        let build = async {
            task.publish();
            let command = task.commands.recv().await.unwrap();
            task.execute(command);
        };
        tokio::join!(biased; observe, build);
        assert_eq!(observer.1.load(Ordering::Relaxed), table.load().serial());
    }

    #[tokio::test(start_paused = true)]
    async fn late_changes_to_a_removed_layer_are_dropped() {
        let (handle, table, _stop) = start();
        let published = Arc::new(AtomicUsize::new(0));
        handle
            .add_layer(TableLayerId(0), TableLayerOptions::default(), None)
            .await;
        let late = batch(TableLayerId(0), "a.test", &published);
        handle.remove_layer(TableLayerId(0)).await;
        let before = table.load().serial();
        handle.batches().send(late).await.unwrap();
        tokio::time::sleep(COALESCE_INTERVAL * 2).await;
        // The batch's callback still runs.
        assert_eq!(published.load(Ordering::Relaxed), 1);
        assert_eq!(table.load().serial(), before);
    }

    #[tokio::test(start_paused = true)]
    async fn a_feed_receives_a_layers_changes_until_it_is_removed() {
        let (handle, _table, _stop) = start();
        let feed = RecordChangeFeed::default();
        let published = Arc::default();
        let listener = feed.subscribe(Arc::default());
        let options = TableLayerOptions::default();
        handle.add_layer(TableLayerId(0), options, Some(feed)).await;
        handle.add_layer(TableLayerId(1), options, None).await;
        let send_change = async |layer, owner: &str| {
            let batch = batch(TableLayerId(layer), owner, &published);
            handle.batches().send(batch).await.unwrap();
            tokio::time::sleep(COALESCE_INTERVAL * 2).await;
            listener
                .take()
                .into_iter()
                .map(|(source, _)| source)
                .collect::<Vec<_>>()
        };
        assert_eq!(
            send_change(0, "a.test").await,
            [RecordSource::file(
                &crate::SourceKind::FILE,
                "a.test".into()
            )]
        );
        assert_eq!(send_change(1, "b.test").await, []);
        handle.remove_layer(TableLayerId(0)).await;
        assert_eq!(send_change(0, "c.test").await, []);
    }

    #[tokio::test(start_paused = true)]
    async fn explain_returns_the_sources_of_a_name() {
        let (handle, _table, _stop) = start();
        let published = Arc::new(AtomicUsize::new(0));
        for layer in [TableLayerId(1), TableLayerId(0)] {
            handle
                .add_layer(layer, TableLayerOptions::default(), None)
                .await;
            let batch = batch(layer, "a.test", &published);
            handle.batches().send(batch).await.unwrap();
        }
        tokio::time::sleep(COALESCE_INTERVAL * 2).await;
        assert_eq!(published.load(Ordering::Relaxed), 2);
        let explained = |layer| RecordServingStatus {
            held: None,
            layer,
            source: RecordSource::file(&crate::SourceKind::FILE, "a.test".into()),
            rdata: portolan_proto::Rdata::A([192, 0, 2, 1].into()),
            ttl: 60,
            hidden: None,
        };
        let rows = handle.explain("a.test".parse().unwrap()).await.unwrap();
        assert_eq!(
            rows,
            [explained(TableLayerId(0)), explained(TableLayerId(1))]
        );
        let nothing = handle.explain("b.test".parse().unwrap()).await;
        assert_eq!(nothing, Some(Vec::new()));
    }

    #[tokio::test(start_paused = true)]
    async fn a_stopped_task_is_detected_and_blocks_no_caller() {
        let (handle, _table, stop) = start();
        let early = tokio::time::timeout(Duration::from_secs(60), handle.ended()).await;
        assert!(early.is_err(), "it ended by itself");
        stop.cancel();
        handle.ended().await;
        handle.remove_layer(TableLayerId(0)).await;
        assert_eq!(handle.explain("a.test".parse().unwrap()).await, None);
    }
}
