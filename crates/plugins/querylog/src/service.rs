//! The query log of the process, which outlives reloads.

pub(crate) mod clear;
pub(crate) mod searches;
mod statistics;
mod storage;

use std::pin::Pin;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use std::{fmt, io};

use portolan_clients::ClientDirectory;
use portolan_proto::Name;
use portolan_runtime::Tasks;
use portolan_state::{MemberRequests, StateDirectory};
use prometheus::{IntCounter, IntGauge, Registry};
use tokio::runtime::Handle;
use tokio::sync::{Mutex, Semaphore, mpsc, watch};

use self::storage::StorageState;
use crate::directive::{HistorySettings, HistoryStorage, MIN_SIZE, QueryLogDirective};
use crate::limits::HistoryLimits;
use crate::recording::buffers::RecordBuffers;
use crate::recording::collector::{CollectorHandle, CollectorLinks, ContainerAnswer};
use crate::recording::exclusions::ExclusionRegistry;
use crate::recording::recorder::QueryRecorder;

/// A handle to the query log. Clones share their state.
///
/// It starts no thread or task and touches no file until a configuration has a `querylog`.
#[derive(Clone)]
pub struct QueryHistoryService(Arc<QueryHistoryShared>);

/// The parts of the server that the query log uses.
pub struct QueryHistoryHandles {
    /// The names and MAC addresses of clients.
    pub clients: ClientDirectory,
    /// The directory in which the history is stored by default.
    pub state: StateDirectory,
    /// The other members of the cluster.
    pub members: MemberRequests,
    /// Finds the container that provides a name.
    pub containers: ContainerLookup,
    /// The registry of the metrics.
    pub registry: Registry,
    /// The memory limit of the process, in bytes.
    pub memory_limit: u64,
    /// The number of threads that answer queries.
    pub threads: usize,
    /// The background tasks.
    pub tasks: Tasks,
}

/// A function that returns the name of the container that provides a DNS name.
pub type ContainerLookup =
    Box<dyn Fn(Name) -> Pin<Box<dyn Future<Output = Option<String>> + Send>> + Send + Sync>;

struct QueryHistoryShared {
    handles: QueryHistoryHandles,
    /// The runtime on whose blocking threads searches and writes run.
    runtime: Handle,
    running: OnceLock<RunningCollector>,
    exclusions: Arc<ExclusionRegistry>,
    limits: watch::Sender<HistoryLimits>,
    /// Where the active configuration stores the history; `None` if it has no `querylog`.
    wanted_storage: watch::Sender<Option<HistoryStorage>>,
    /// The value of `wanted_storage` whose files have been loaded.
    loaded_storage: watch::Sender<Option<HistoryStorage>>,
    storage: Mutex<StorageState>,
    /// The number of stored files that could not be read completely.
    skipped_files: AtomicU64,
    searches: Arc<Semaphore>,
    last_participation: parking_lot::Mutex<statistics::Participation>,
    /// The ID of the newest entry.
    last_id: watch::Sender<u64>,
    save_interval: Duration,
}

struct RunningCollector {
    collector: CollectorHandle,
    buffers: Arc<RecordBuffers>,
}

/// The time between two writes to the disk.
const SAVE_INTERVAL: Duration = Duration::from_secs(300);

/// The maximum number of searches that run at a time.
const MAX_SEARCHES: usize = 2;

/// The maximum number of entries that wait for the name of their container.
const MAX_QUEUED_LOOKUPS: usize = 256;

/// The pause after a lookup of a container, which limits the load on the record table's task.
const LOOKUP_PAUSE: Duration = Duration::from_millis(2);

impl QueryHistoryService {
    /// Creates the query log, which records nothing yet. Must be called within a Tokio runtime.
    pub fn new(handles: QueryHistoryHandles) -> Self {
        Self::with_save_interval(handles, SAVE_INTERVAL)
    }

    fn with_save_interval(handles: QueryHistoryHandles, save_interval: Duration) -> Self {
        Self(Arc::new(QueryHistoryShared {
            handles,
            runtime: Handle::current(),
            running: OnceLock::new(),
            exclusions: Arc::default(),
            limits: watch::Sender::new(HistoryLimits::new(MIN_SIZE, Duration::MAX)),
            wanted_storage: watch::Sender::new(None),
            loaded_storage: watch::Sender::new(None),
            storage: Mutex::default(),
            skipped_files: AtomicU64::new(0),
            searches: Arc::new(Semaphore::new(MAX_SEARCHES)),
            last_participation: parking_lot::Mutex::default(),
            last_id: watch::Sender::new(0),
            save_interval,
        }))
    }

    pub(crate) fn clients(&self) -> &ClientDirectory {
        &self.0.handles.clients
    }

    /// Creates the query logger of a server block. Call [`configure`](Self::configure) before the
    /// block receives queries.
    ///
    /// # Errors
    ///
    /// Fails if the thread of the query log cannot be started.
    pub fn recorder(&self, directive: &QueryLogDirective) -> io::Result<QueryRecorder> {
        let running = match self.0.running.get() {
            Some(running) => running,
            None => self.start()?,
        };
        Ok(QueryRecorder::new(
            directive,
            &self.0.exclusions,
            self.0.handles.clients.clone(),
            Arc::clone(&running.buffers),
        ))
    }

    /// Applies the settings of a new configuration, and keeps the entries that they allow. With
    /// `None`, the history is saved and its memory is freed.
    pub fn configure(&self, settings: Option<&HistorySettings>) {
        let Some(running) = self.0.running.get() else {
            return;
        };
        if let Some(settings) = settings {
            let limits = HistoryLimits {
                keeps_entries: settings.keeps_entries,
                ..HistoryLimits::new(self.affordable_size(settings), settings.max_age)
            };
            running.buffers.resize(limits.buffer_size);
            self.0.limits.send_replace(limits);
        }
        self.answer_member_searches(settings.is_some());
        self.answer_member_clears(settings.is_some());
        self.answer_member_statistics(settings.is_some());
        let storage = settings.map(|settings| settings.store.clone());
        self.0.wanted_storage.send_replace(storage);
    }

    /// Returns whether the active configuration has a `querylog` directive.
    pub fn is_enabled(&self) -> bool {
        self.0.wanted_storage.borrow().is_some()
    }

    /// Returns whether the active configuration keeps entries, and not only statistics.
    pub(crate) fn keeps_entries(&self) -> bool {
        self.is_enabled() && self.0.limits.borrow().keeps_entries
    }

    /// Returns `max_size`, lowered to an eighth of the memory limit.
    fn affordable_size(&self, settings: &HistorySettings) -> u64 {
        let limit = (self.0.handles.memory_limit / 8).max(MIN_SIZE);
        if settings.max_size > limit {
            tracing::warn!(
                plugin = "querylog",
                bytes = limit,
                "max_size is lowered to an eighth of the memory limit"
            );
        }
        settings.max_size.min(limit)
    }

    fn collector(&self) -> Option<&CollectorHandle> {
        self.0.running.get().map(|running| &running.collector)
    }

    fn start(&self) -> io::Result<&RunningCollector> {
        let shared = &self.0;
        let handles = &shared.handles;
        let dropped = IntCounter::new(
            "portolan_querylog_dropped_total",
            "Queries that the query log could not record.",
        )
        .map_err(io::Error::other)?;
        let entries_gauge = IntGauge::new("portolan_querylog_entries", "Entries in the query log.")
            .map_err(io::Error::other)?;
        let bytes_gauge = IntGauge::new(
            "portolan_querylog_bytes",
            "Memory that the entries of the query log occupy.",
        )
        .map_err(io::Error::other)?;

        let buffers = Arc::new(RecordBuffers::new(handles.threads, dropped.clone()));
        let (container_answers, lookups) = mpsc::channel(MAX_QUEUED_LOOKUPS);
        let collector = CollectorHandle::spawn(CollectorLinks {
            buffers: Arc::clone(&buffers),
            exclusions: Arc::clone(&shared.exclusions),
            clients: handles.clients.clone(),
            limits: shared.limits.subscribe(),
            last_id: shared.last_id.clone(),
            container_answers,
            entries_gauge: entries_gauge.clone(),
            bytes_gauge: bytes_gauge.clone(),
        })?;

        let registry = &handles.registry;
        registry
            .register(Box::new(dropped))
            .and_then(|()| registry.register(Box::new(entries_gauge)))
            .and_then(|()| registry.register(Box::new(bytes_gauge)))
            .map_err(io::Error::other)?;

        let naming = self.clone().name_containers(collector.clone(), lookups);
        let running = shared
            .running
            .get_or_init(|| RunningCollector { collector, buffers });
        handles.tasks.spawn(naming);
        handles.tasks.spawn_to_end(self.clone().save_periodically());
        Ok(running)
    }

    /// Adds the container's name to each entry that a container answered.
    async fn name_containers(
        self,
        collector: CollectorHandle,
        mut lookups: mpsc::Receiver<ContainerAnswer>,
    ) {
        while let Some(ContainerAnswer { id, name }) = lookups.recv().await {
            if let Some(container) = (self.0.handles.containers)(name).await {
                collector
                    .run(move |it| it.history.set_source(id, &container))
                    .await;
            }
            tokio::time::sleep(LOOKUP_PAUSE).await;
        }
    }
}

impl fmt::Debug for QueryHistoryService {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("QueryHistoryService")
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests;
