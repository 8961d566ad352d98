//! The tasks that keep the copy of one path current.

mod leases;
mod writer;

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use arc_swap::Guard;
use portolan_etcd_client::{
    EtcdClient, EtcdError, KeyChange, KeyValue, Mirror, MirrorConsumer, MirrorHandle, MirrorLimits,
    MirrorStatus,
};
use portolan_runtime::Tasks;
use tokio::sync::{Notify, watch};
use tokio::task::{JoinError, spawn_blocking};
use tokio::time::sleep;
use tokio_util::sync::DropGuard;
use tracing::info;

use self::writer::CopyWriter;
use crate::copy::KeyCopy;
use crate::directive::{EtcdDirective, PLUGIN};
use crate::exact::{ExactZone, ExactZoneSettings};
use crate::problems;

/// The maximum number of leases that are looked up before the TTLs in the zones are updated.
const MAX_LEASE_BATCH: usize = 1_000;

/// The pause after a batch of lease lookups, during which new leases are queued.
const LEASE_BATCH_PAUSE: Duration = Duration::from_millis(100);

const LEASE_RETRY_DELAY: Duration = Duration::from_secs(2);

/// The copy of one path of one etcd cluster. Its tasks stop when it is dropped.
pub(crate) struct EtcdSource {
    writer: Arc<CopyWriter>,
    pub(crate) mirror: MirrorHandle,
    /// Whether the first load has finished.
    pub(crate) loaded: watch::Receiver<bool>,
    _stop: DropGuard,
}

/// The receiver of the keys that the mirror reads.
struct CopyUpdater {
    writer: Arc<CopyWriter>,
    mirror: MirrorHandle,
    loaded: watch::Sender<bool>,
    /// The signal that wakes the task that looks up leases.
    changed: Arc<Notify>,
}

impl EtcdSource {
    /// Starts to read and watch the path of a directive.
    pub(crate) fn start(directive: &EtcdDirective, tasks: &Tasks) -> Self {
        let prefix = &directive.prefix;
        let connection = directive.connection.clone();
        let name = format!("{prefix} at {}", connection.urls().join(", "));
        let writer = Arc::new(CopyWriter::new(prefix, name));
        let client = EtcdClient::new(&connection, tasks);
        let mirror = Mirror::new(client.clone(), prefix, MirrorLimits::DEFAULT);
        let updater = CopyUpdater {
            writer: Arc::clone(&writer),
            mirror: mirror.handle(),
            loaded: watch::Sender::new(false),
            changed: Arc::default(),
        };
        let source = Self {
            writer: Arc::clone(&writer),
            mirror: mirror.handle(),
            loaded: updater.loaded.subscribe(),
            _stop: tasks.cancel_on_drop(),
        };
        let leases = look_up_leases(client, writer, Arc::clone(&updater.changed));
        tasks.spawn(leases);
        tasks.spawn(mirror.run(updater));
        source
    }

    /// Returns the path and the endpoints, such as `/skydns/ at http://localhost:2379`.
    pub(crate) fn name(&self) -> &str {
        &self.writer.name
    }

    /// Returns the current version of the copy, without taking a lock.
    pub(crate) fn current(&self) -> Guard<Option<Arc<KeyCopy>>> {
        self.writer.current.load()
    }

    /// Returns a zone that follows the copy.
    pub(crate) async fn zone(
        &self,
        settings: ExactZoneSettings,
    ) -> Result<Arc<ExactZone>, JoinError> {
        let writer = Arc::clone(&self.writer);
        spawn_blocking(move || writer.zone(settings)).await
    }
}

impl MirrorConsumer for CopyUpdater {
    async fn load_page(&mut self, entries: Vec<KeyValue>, is_first: bool) {
        self.write(move |it| it.load_page(&entries, is_first)).await;
    }

    async fn finish_load(&mut self, revision: i64) {
        if self.write(move |it| it.finish_load(revision)).await {
            let copy = self.writer.current.load_full().unwrap_or_default();
            let keys = copy.valid.len() + copy.skipped.len();
            let source = &self.writer.name;
            info!(plugin = PLUGIN, source, keys, revision, "read all keys");
            self.loaded.send_replace(true);
        }
    }

    async fn apply(&mut self, revision: i64, changes: Vec<KeyChange>) {
        self.write(move |it| it.apply(revision, changes)).await;
    }

    fn status_changed(&mut self, status: &MirrorStatus) {
        let has_copy = *self.loaded.borrow();
        let problem = status
            .current_error()
            .map(|error| problems::cannot_read(&self.writer.name, error, has_copy));
        for kind in [problems::UNREACHABLE, problems::TOO_LARGE] {
            let problem = problem.clone().filter(|problem| problem.kind == kind);
            self.writer.reporter.replace(kind, problem);
        }
    }
}

impl CopyUpdater {
    /// Changes the copy on a blocking thread. Returns whether the change was completed.
    async fn write(&self, change: impl FnOnce(&CopyWriter) + Send + 'static) -> bool {
        let writer = Arc::clone(&self.writer);
        let is_done = spawn_blocking(move || change(&writer)).await.is_ok();
        if !is_done {
            self.mirror.request_reload();
        }
        self.changed.notify_one();
        is_done
    }
}

/// Looks up the granted time of each new lease.
async fn look_up_leases(client: EtcdClient, writer: Arc<CopyWriter>, changed: Arc<Notify>) {
    loop {
        let batch = writer.leases.lock().dequeue(MAX_LEASE_BATCH);
        if batch.is_empty() {
            changed.notified().await;
            continue;
        }
        let mut resolved = BTreeSet::new();
        let mut pause = LEASE_BATCH_PAUSE;
        for (index, lease) in batch.iter().enumerate() {
            match client.granted_seconds(lease.id).await {
                Ok(Some(seconds)) => {
                    let seconds = u32::try_from(seconds).unwrap_or(u32::MAX);
                    lease.granted.store(seconds, Ordering::Relaxed);
                    resolved.insert(lease.id);
                }
                // The keys of a lease that has ended or cannot be read keep the shortest TTL.
                Ok(None) | Err(EtcdError::Refused(_)) => {}
                Err(_) => {
                    let mut leases = writer.leases.lock();
                    batch.iter().skip(index).for_each(|it| leases.enqueue(it));
                    pause = LEASE_RETRY_DELAY;
                    break;
                }
            }
        }
        if !resolved.is_empty() {
            let writer = Arc::clone(&writer);
            // The panic hook reports a failure.
            drop(spawn_blocking(move || writer.refresh_leases(&resolved)).await);
        }
        sleep(pause).await;
    }
}

impl fmt::Debug for EtcdSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("EtcdSource").field(&self.name()).finish()
    }
}
