//! The reconnect loop for one engine.
//!
//! A failed connection is retried after 1 s, doubling up to 10 s, or as soon as the engine's socket
//! is recreated. Meanwhile all records are held, also those of stopped containers.

use std::convert::Infallible;
use std::future::Future;
use std::net::IpAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use portolan_problems::{Problem, ProblemReporter};
use portolan_proto::Name;
use portolan_runtime::clock::{now, sleep_until};
use portolan_runtime::{Backoff, Tasks};
use portolan_table::{LoadState, SourceRecordsUpdate, TableLayerId};
use portolan_targets::PublicAddresses;
use tokio::sync::{mpsc, oneshot, watch};

use crate::config::DockerConfig;
use crate::engine::error::EngineError;
use crate::engine::socket_watch::SocketWatch;
use crate::inventory::ContainerInventory;
use crate::inventory::actions::ContainerInventoryActions;
use crate::reports::outage::EngineOutageReporter;
use crate::reports::problems::{
    EVENTS_MISSING, INSPECTION_FAILS, REMOTE_ENGINE, SWARM_FAILS, remote_engine,
};
use crate::snapshot::EngineSnapshot;
use crate::source::checks::ContainerHealthChecks;
use crate::source::sink::{DockerRecordSink, RecordTableClosed};
use crate::verdict::hold::EngineAbsence;
use crate::verdict::rows::RowsBySource;

const MIN_RECONNECT_DELAY: Duration = Duration::from_secs(1);

const MAX_RECONNECT_DELAY: Duration = Duration::from_secs(10);

/// The reconnect delay while the engine is probably starting.
const QUICK_RETRY_DELAY: Duration = Duration::from_millis(100);

/// The time for which the engine is assumed to be starting after a new socket appears or a
/// connection is lost.
const QUICK_RETRY_WINDOW: Duration = Duration::from_secs(2);

/// The time that a connection must have lasted for its loss to suggest an engine restart.
const MIN_STABLE_DURATION: Duration = Duration::from_secs(10);

/// The state of the task that tracks one Docker engine's containers across reconnects.
pub(crate) struct EngineWatcher {
    pub(crate) config: Arc<DockerConfig>,
    pub(crate) addresses: HostAddressWatch,
    /// The health checks of containers.
    pub(crate) checks: ContainerHealthChecks,
    pub(crate) inventory: ContainerInventory,
    pub(crate) sink: DockerRecordSink,
    /// Reports that the engine is unreachable.
    pub(crate) outage: EngineOutageReporter,
    /// Reports the requests that fail on a connection that otherwise works.
    pub(crate) reporter: ProblemReporter,
    /// Reports that the stopped containers cannot be listed.
    pub(crate) stopped_reporter: ProblemReporter,
    /// The problem to raise while names point to this host, if the engine is on another one.
    pub(crate) remote_engine: Option<Problem>,
    pub(crate) requests: mpsc::Receiver<WatcherRequest>,
    /// The signal that a snapshot may differ from the last one.
    pub(crate) changes: watch::Sender<()>,
    /// The tasks of the connections, whose cancellation stops the watcher.
    pub(crate) tasks: Tasks,
    /// The time at which the current connection first synced.
    pub(crate) synced_at: Option<Instant>,
    /// The gap since the engine stopped responding, until it sends a list again.
    pub(crate) absence: Option<EngineAbsence>,
    /// Whether the last attempt to reach the engine has failed, other than by a timeout.
    pub(crate) is_missing: bool,
    /// Whether the containers have been synchronized with the engine at least once, on any
    /// connection.
    pub(crate) was_synced: bool,
    /// Whether the first sync waits for inspections.
    pub(crate) awaits_inspections: bool,
    /// The inventory's progress, as far as it has been announced.
    pub(crate) announced: LoadState,
    /// The engine's version, if it reports one.
    pub(crate) version: Option<String>,
    backoff: Backoff,
    /// The time until which reconnects use the short delay.
    quick_until: Option<Instant>,
}

/// A request from another task, with the channel for the reply.
#[derive(Debug)]
pub(crate) enum WatcherRequest {
    Snapshot(oneshot::Sender<EngineSnapshot>),
    /// Passes stored rows, and requests a reply when queries see them.
    Restore(RowsBySource, oneshot::Sender<()>),
}

/// The addresses of this host on which names depend.
pub(crate) struct HostAddressWatch {
    host_ips: watch::Receiver<Vec<IpAddr>>,
    second_ips: watch::Receiver<Vec<IpAddr>>,
    public: watch::Receiver<PublicAddresses>,
}

/// The reason why a connection to the engine ended.
#[derive(Debug)]
pub(crate) enum EngineDisconnectReason {
    /// The server is shutting down, or the table's channel is closed.
    Stopped,
    /// The connection failed with this error.
    Lost(EngineError),
}

impl EngineWatcher {
    pub(crate) fn new(
        config: Arc<DockerConfig>,
        sink: DockerRecordSink,
        requests: mpsc::Receiver<WatcherRequest>,
        tasks: Tasks,
    ) -> Self {
        let is_misdirected =
            config.settings.is_host_detected() && config.endpoint.is_on_another_host();
        Self {
            requests,
            changes: watch::Sender::default(),
            remote_engine: is_misdirected.then(|| remote_engine(&config.endpoint)),
            announced: LoadState::Starting,
            addresses: HostAddressWatch {
                host_ips: config.host_ips.clone(),
                second_ips: config.second_ips.clone(),
                public: config.public.clone(),
            },
            checks: ContainerHealthChecks::new(&config),
            inventory: ContainerInventory::new(Arc::clone(&config)),
            config,
            sink,
            outage: EngineOutageReporter::default(),
            reporter: ProblemReporter::new(),
            stopped_reporter: ProblemReporter::new(),
            tasks,
            synced_at: None,
            absence: None,
            is_missing: false,
            was_synced: false,
            awaits_inspections: false,
            version: None,
            backoff: Backoff::new(MIN_RECONNECT_DELAY, MAX_RECONNECT_DELAY),
            quick_until: None,
        }
    }

    /// Runs until shutdown.
    pub(crate) async fn run(mut self, previous: Option<EngineSnapshot>) {
        let config = Arc::clone(&self.config);
        // A reload switches to this watcher after its first attempt, so the rows must be there by then.
        let inherited = previous.map(|previous| self.inventory.inherit(&previous, now()));
        let changes = self.take_changes(&mut inherited.unwrap_or_default());
        let served = self.sink.send_and_wait(changes).await;
        if served.is_err() || self.drive(config.wait_until_may_connect()).await.is_err() {
            return;
        }
        let mut watch = None;
        loop {
            if let Some(watch) = &mut watch {
                SocketWatch::mark_seen(watch);
            }
            let result: Result<Infallible, EngineDisconnectReason> =
                Box::pin(self.session(&mut watch)).await;
            let error = match result {
                Err(EngineDisconnectReason::Lost(error)) => error,
                Err(EngineDisconnectReason::Stopped) => return,
                Ok(never) => match never {},
            };
            if self.on_connection_lost(&error).await.is_err() {
                return;
            }
            if let (None, Some(path)) = (&watch, config.endpoint.socket_path()) {
                let Ok(started) = self.drive(SocketWatch::new(path)).await else {
                    return;
                };
                watch = Some(started);
            }
            if self.wait_to_retry(watch.as_mut()).await.is_err() {
                return;
            }
        }
    }

    /// Handles a lost connection or a failed attempt to connect.
    async fn on_connection_lost(
        &mut self,
        error: &EngineError,
    ) -> Result<(), EngineDisconnectReason> {
        self.note_absence(self.synced_at.is_none());
        let mut was_stable = false;
        if let Some(since) = self.synced_at.take() {
            self.backoff.reset();
            was_stable = now().saturating_duration_since(since) >= MIN_STABLE_DURATION;
        }
        if was_stable {
            self.quick_until = Some(now() + QUICK_RETRY_WINDOW);
        }
        self.sink.update_gauges(false, &self.inventory);
        // Proxies close idle connections. The next attempt shows whether the engine is away.
        if was_stable {
            self.sink.count_error();
        } else {
            self.report_failure(error).await?;
        }
        for kind in [INSPECTION_FAILS, SWARM_FAILS, EVENTS_MISSING] {
            self.reporter.retain(kind, |_| false);
        }
        self.stopped_reporter.retain(INSPECTION_FAILS, |_| false);
        Ok(())
    }

    /// Records that the engine is not responding. `has_failed` is set if a request has failed.
    pub(crate) fn note_absence(&mut self, has_failed: bool) {
        let absence = self.absence.get_or_insert_with(|| EngineAbsence {
            since: now(),
            has_failed,
        });
        absence.has_failed |= has_failed;
    }

    /// Counts a failure, and reports it unless it is already reported. Holds all rows, unless a proxy
    /// may only have closed an idle connection.
    pub(crate) async fn report_failure(
        &mut self,
        error: &EngineError,
    ) -> Result<(), EngineDisconnectReason> {
        self.note_absence(false);
        if matches!(error, EngineError::Timeout)
            || self.absence.is_some_and(|absence| absence.has_failed)
        {
            let mut actions = self.inventory.handle_absence(now());
            self.carry_out(&mut actions).await?;
        }
        self.is_missing = !matches!(error, EngineError::Timeout);
        self.changes.send_replace(());
        self.sink.count_error();
        let has_records = self.was_synced || self.inventory.has_rows();
        self.outage
            .failed(error, &self.config.endpoint, has_records, now());
        self.sink.first_attempt_failed();
        Ok(())
    }

    /// Replies to a request, whose sender may have stopped waiting.
    pub(crate) async fn answer(
        &mut self,
        request: WatcherRequest,
    ) -> Result<(), RecordTableClosed> {
        match request {
            WatcherRequest::Snapshot(reply) => {
                drop(reply.send(EngineSnapshot {
                    is_missing: self.is_missing,
                    ..self.inventory.snapshot()
                }));
            }
            WatcherRequest::Restore(stored, done) => {
                let mut actions = self.inventory.restore(stored, now());
                let changes = self.take_changes(&mut actions);
                self.sink.send_and_wait(changes).await?;
                let _ = done.send(());
            }
        }
        Ok(())
    }

    /// Waits until the next attempt to connect to the engine is due.
    async fn wait_to_retry(
        &mut self,
        watch: Option<&mut SocketWatch>,
    ) -> Result<(), EngineDisconnectReason> {
        // Quick retries are pointless without a socket file.
        let socket_exists = watch.as_ref().is_some_and(|watch| watch.exists());
        let is_socket_missing = watch.is_some() && !socket_exists;
        let is_quick = socket_exists && self.quick_until.is_some_and(|until| now() < until);
        let delay = if is_quick {
            QUICK_RETRY_DELAY
        } else {
            self.backoff.next(rand::random::<f64>())
        };
        let appeared = async {
            match watch {
                Some(watch) => watch.appeared().await,
                None => std::future::pending().await,
            }
        };
        let appeared = self
            .drive(tokio::time::timeout(delay, appeared))
            .await?
            .is_ok();
        // A missing or new socket shows an outage, even if no attempt falls into it.
        self.note_absence(is_socket_missing || appeared);
        if appeared {
            self.quick_until = Some(now() + QUICK_RETRY_WINDOW);
            self.backoff.reset();
        }
        Ok(())
    }

    /// Awaits `future` while still handling timers, health checks, host address changes and requests.
    /// The inventory's requests to the engine are dropped, because the next connection repeats them.
    pub(crate) async fn drive<F: Future>(
        &mut self,
        future: F,
    ) -> Result<F::Output, EngineDisconnectReason> {
        let mut future = pin!(future);
        loop {
            tokio::select! {
                biased;
                () = self.tasks.cancelled() => return Err(EngineDisconnectReason::Stopped),
                () = sleep_until(self.inventory.poll_timeout()) => {
                    let mut actions = self.inventory.handle_timeout(now());
                    self.carry_out(&mut actions).await?;
                }
                changes = self.checks.changed() => self.send(changes, Vec::new()).await?,
                host_ips = self.addresses.changed() => {
                    let mut actions = self.inventory.handle_host_ips(host_ips, now());
                    self.carry_out(&mut actions).await?;
                }
                Some(request) = self.requests.recv() => self.answer(request).await?,
                output = &mut future => return Ok(output),
            }
        }
    }

    /// Carries out the `actions` other than requests. The table is updated before anything is logged.
    pub(crate) async fn carry_out(
        &mut self,
        actions: &mut ContainerInventoryActions,
    ) -> Result<(), EngineDisconnectReason> {
        let changes = self.take_changes(actions);
        self.send(changes, std::mem::take(&mut actions.expected))
            .await?;
        if actions.has_changed {
            self.changes.send_replace(());
        }
        if !self.inventory.mirror.has_refusals() {
            self.reporter.retain(INSPECTION_FAILS, |_| false);
        }
        if let Some(problem) = &self.remote_engine {
            let is_used = self.inventory.totals.host_users > 0;
            self.reporter
                .replace(REMOTE_ENGINE, is_used.then(|| problem.clone()));
        }
        // The containers of the first sync are logged as a summary.
        let notices = self
            .inventory
            .filter_notices(std::mem::take(&mut actions.notices));
        self.sink.log_notices(notices, !self.was_synced);
        self.sink
            .update_gauges(self.synced_at.is_some(), &self.inventory);
        Ok(())
    }

    /// Sends the desired records and the table changes, and announces `progress` once queries see them.
    pub(crate) async fn announce(
        &mut self,
        progress: LoadState,
        actions: &mut ContainerInventoryActions,
    ) -> Result<(), EngineDisconnectReason> {
        let changes = self.take_changes(actions);
        tokio::select! {
            biased;
            () = self.tasks.cancelled() => Err(EngineDisconnectReason::Stopped),
            sent = self.sink.announce(progress, changes) => Ok(sent?),
        }
    }

    /// Sends `changes` to the record table. They must already reflect the results of health checks.
    pub(crate) async fn send(
        &self,
        changes: Vec<SourceRecordsUpdate>,
        expected: Vec<(TableLayerId, Name)>,
    ) -> Result<(), EngineDisconnectReason> {
        tokio::select! {
            biased;
            () = self.tasks.cancelled() => Err(EngineDisconnectReason::Stopped),
            sent = self.sink.send(changes, expected) => Ok(sent?),
        }
    }

    /// Passes the desired records to the publishers, and returns the changes with the results of health checks.
    fn take_changes(
        &mut self,
        actions: &mut ContainerInventoryActions,
    ) -> Vec<SourceRecordsUpdate> {
        self.sink.send_desired(&mut actions.desired);
        let mut changes = std::mem::take(&mut actions.changes);
        self.checks.apply(&mut changes, &self.inventory);
        changes
    }
}

impl From<RecordTableClosed> for EngineDisconnectReason {
    fn from(_: RecordTableClosed) -> Self {
        Self::Stopped
    }
}

impl From<EngineError> for EngineDisconnectReason {
    fn from(error: EngineError) -> Self {
        Self::Lost(error)
    }
}

impl HostAddressWatch {
    /// Waits until any of the addresses change, and returns those that names point to by default.
    /// Never returns if all senders are gone. Cancel safe.
    pub(crate) async fn changed(&mut self) -> Vec<IpAddr> {
        tokio::select! {
            Ok(()) = self.host_ips.changed() => {}
            Ok(()) = self.second_ips.changed() => {}
            Ok(()) = self.public.changed() => {}
            else => std::future::pending().await,
        }
        self.host_ips.borrow_and_update().clone()
    }
}
