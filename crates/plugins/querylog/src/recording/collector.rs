//! The thread that owns the history and folds the buffered records into it.
//!
//! It is a thread of its own because the tasks of the control runtime have a low priority, and the
//! buffers would overflow whenever the host is busy.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use std::{io, thread};

use portolan_clients::ClientDirectory;
use portolan_metrics::gauge_value;
use portolan_proto::Name;
use prometheus::IntGauge;
use tokio::sync::mpsc::error::TryRecvError;
use tokio::sync::{mpsc, oneshot, watch};

use super::buffers::RecordBuffers;
use super::exclusions::ExclusionRegistry;
use super::held::{HeldRecordVerdict, HeldRecords};
use super::record::QueryRecord;
use crate::clock::{corrected_ms, expiry_ms, now_ms, now_us};
use crate::entry::{EncodedEntry, QueryDetails, RecordedClient};
use crate::history::QueryHistory;
use crate::limits::HistoryLimits;

/// The state of the collector thread.
#[derive(Debug)]
pub(crate) struct RecordCollector {
    pub(crate) history: QueryHistory,
    held: HeldRecords,
    links: CollectorLinks,
    /// The records that were last taken from the buffers.
    batch: Vec<u8>,
    /// The time at which old entries were last removed, in microseconds since the Unix epoch.
    maintained_us: u64,
    /// The time that entries get while the clock is behind it, or else zero.
    least_ms: u64,
}

/// The collector's inputs and outputs.
#[derive(Debug)]
pub(crate) struct CollectorLinks {
    pub(crate) buffers: Arc<RecordBuffers>,
    pub(crate) exclusions: Arc<ExclusionRegistry>,
    pub(crate) clients: ClientDirectory,
    /// The current limits, which the collector applies before each round.
    pub(crate) limits: watch::Receiver<HistoryLimits>,
    /// Receives the ID of the newest entry.
    pub(crate) last_id: watch::Sender<u64>,
    /// Receives the new entries that a container answered.
    pub(crate) container_answers: mpsc::Sender<ContainerAnswer>,
    pub(crate) entries_gauge: IntGauge,
    pub(crate) bytes_gauge: IntGauge,
}

/// An entry whose container has yet to be looked up.
#[derive(Debug)]
pub(crate) struct ContainerAnswer {
    pub(crate) id: u64,
    pub(crate) name: Name,
}

/// A handle for running code on the collector thread, which ends when all handles are dropped.
#[derive(Clone, Debug)]
pub(crate) struct CollectorHandle {
    commands: mpsc::Sender<CollectorCommand>,
    buffers: Arc<RecordBuffers>,
}

type CollectorCommand = Box<dyn FnOnce(&mut RecordCollector) + Send>;

/// The position of a record in a batch.
#[derive(Clone, Copy, Debug)]
struct BatchPosition {
    time_us: u64,
    offset: usize,
}

const MAX_QUEUED_COMMANDS: usize = 16;

/// The time between two rounds while queries arrive, unless a buffer fills up earlier.
const ACTIVE_INTERVAL: Duration = Duration::from_millis(100);

/// The time between two rounds while no queries arrive.
const IDLE_INTERVAL: Duration = Duration::from_secs(30);

/// The time between two removals of old entries while queries arrive, in microseconds.
const MAINTENANCE_INTERVAL_US: u64 = 1_000_000;

/// The directive that answers with the names of containers.
const CONTAINER_DIRECTIVE: &str = "docker-cluster";

impl CollectorHandle {
    /// Starts the collector thread with an empty history.
    pub(crate) fn spawn(links: CollectorLinks) -> io::Result<Self> {
        let (commands, receiver) = mpsc::channel(MAX_QUEUED_COMMANDS);
        let buffers = Arc::clone(&links.buffers);
        let limits = *links.limits.borrow();
        let collector = RecordCollector {
            history: QueryHistory::new(limits),
            held: HeldRecords::new(Arc::clone(&links.exclusions), limits.buffer_size / 2),
            links,
            batch: Vec::new(),
            maintained_us: 0,
            least_ms: 0,
        };
        let builder = thread::Builder::new().name("querylog".to_owned());
        let running = builder.spawn(move || collector.run(receiver))?;
        buffers.collector.get_or_init(|| running.thread().clone());
        Ok(Self { commands, buffers })
    }

    /// Runs `action` once the queries that have been answered so far are in the history. Returns
    /// `None` if the thread has ended.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        action: impl FnOnce(&mut RecordCollector) -> T + Send + 'static,
    ) -> Option<T> {
        let (sender, result) = oneshot::channel();
        let command: CollectorCommand = Box::new(|it| drop(sender.send(action(it))));
        self.commands.send(command).await.ok()?;
        self.buffers.wake_collector();
        result.await.ok()
    }
}

impl RecordCollector {
    fn run(mut self, mut commands: mpsc::Receiver<CollectorCommand>) {
        let buffers = Arc::clone(&self.links.buffers);
        loop {
            let command = match commands.try_recv() {
                Ok(command) => Some(command),
                Err(TryRecvError::Empty) => None,
                Err(TryRecvError::Disconnected) => return,
            };
            // If the flag is set before the buffers are found empty, no record can be missed.
            let was_idle = buffers.is_collector_idle.load(Ordering::Relaxed);
            let now_us = now_us();
            self.collect(now_us);
            let is_idle = self.batch.is_empty() && self.held.is_empty();
            if let Some(command) = command {
                command(&mut self);
                // The next round must not sleep long, so that the metrics follow the command.
                buffers.is_collector_idle.store(false, Ordering::Relaxed);
                continue;
            }
            if (is_idle && was_idle)
                || self.maintained_us.abs_diff(now_us) >= MAINTENANCE_INTERVAL_US
            {
                self.maintain(now_us);
            }
            if is_idle && was_idle {
                thread::park_timeout(IDLE_INTERVAL);
            } else {
                buffers.is_collector_idle.store(is_idle, Ordering::Relaxed);
                thread::park_timeout(ACTIVE_INTERVAL);
            }
        }
    }

    /// Decides about all held records now, without waiting for their clients.
    pub(crate) fn release_held(&mut self) {
        let capacity = std::mem::take(&mut self.held.capacity);
        self.retry_held(now_us());
        self.held.capacity = capacity;
    }

    /// Moves the buffered records to the history, in the order of their times.
    fn collect(&mut self, now_us: u64) {
        let limits = *self.links.limits.borrow();
        if limits != self.history.limits() {
            self.history.set_limits(limits);
            self.held.capacity = limits.buffer_size / 2;
        }
        let mut batch = std::mem::take(&mut self.batch);
        batch.clear();
        self.links.buffers.drain(&mut batch);
        self.least_ms = corrected_ms().unwrap_or(0);
        self.retry_held(now_us);
        let mut positions = Vec::new();
        let mut offset = 0;
        for record in QueryRecord::read_all(&batch) {
            let time_us = record.header.time_us;
            positions.push(BatchPosition { time_us, offset });
            offset += record.bytes.len();
        }
        positions.sort_by_key(|position| position.time_us);
        for position in positions {
            if let Some(record) = batch.get(position.offset..).and_then(QueryRecord::read) {
                self.add(&record, now_us);
            }
        }
        self.batch = batch;
        let last_id = self.history.last_id();
        self.links
            .last_id
            .send_if_modified(|id| std::mem::replace(id, last_id) != last_id);
    }

    fn retry_held(&mut self, now_us: u64) {
        for record in QueryRecord::read_all(&self.held.take()) {
            self.add(&record, now_us);
        }
    }

    #[inline]
    fn add(&mut self, record: &QueryRecord<'_>, now_us: u64) {
        if record.header.pending.is_none() {
            return self.record(&record.entry, record.header.is_safe_search);
        }
        let Some(recorded) = RecordedClient::read(record.entry.client) else {
            return;
        };
        let current = self.links.clients.by_address(recorded.address);
        match self.held.decide(record, &recorded, current, now_us) {
            HeldRecordVerdict::Record(identity) => {
                let mut client = Vec::new();
                RecordedClient::new(&identity).write(&mut client);
                let entry = EncodedEntry {
                    client: &client,
                    ..record.entry
                };
                self.record(&entry, record.header.is_safe_search);
            }
            HeldRecordVerdict::Dropped => self.links.buffers.dropped.inc(),
            HeldRecordVerdict::Excluded | HeldRecordVerdict::Held => {}
        }
    }

    #[inline]
    fn record(&mut self, query: &EncodedEntry<'_>, is_safe_search: bool) {
        let first_ms = query.first_ms.max(self.least_ms);
        self.history
            .measure(first_ms, query.duration_us, is_safe_search);
        if let Some(id) = self.history.record(&EncodedEntry { first_ms, ..*query })
            && let Some(details) = QueryDetails::read(query.details)
            && details.directive == CONTAINER_DIRECTIVE
            && details.source.is_empty()
            // If too many lookups are waiting, the entry names only the directive.
            && let Ok(permit) = self.links.container_answers.try_reserve()
            && let Ok(name) = Name::from_wire(query.name)
        {
            permit.send(ContainerAnswer { id, name });
        }
    }

    fn maintain(&mut self, now_us: u64) {
        self.maintained_us = now_us;
        self.history.seal(now_ms());
        self.history.expire(expiry_ms());
        self.links
            .entries_gauge
            .set(gauge_value(self.history.entry_count()));
        self.links.bytes_gauge.set(gauge_value(self.history.size()));
    }
}
