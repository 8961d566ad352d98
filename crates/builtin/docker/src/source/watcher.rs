//! The reconnect loop for one engine.
//!
//! A failed connection is retried after 1 s, doubling up to 10 s, or as soon as the engine's socket
//! is recreated. Meanwhile all records are held, also those of stopped containers.

mod addresses;
mod availability;
mod progress;
mod reconnect;
mod reporters;

use std::future::Future;
use std::pin::pin;
use std::sync::Arc;

use portolan_proto::Name;
use portolan_runtime::Tasks;
use portolan_runtime::clock::{now, sleep_until};
use portolan_sites::DirectoryChanges;
use portolan_source::{Item, RowSender, TableClosed};
use portolan_table::{LoadState, SourceRecordsUpdate, TableLayerId};
use tokio::sync::{mpsc, oneshot, watch};

use self::addresses::HostAddressWatch;
use self::availability::EngineAvailability;
use self::progress::SyncProgress;
use self::reconnect::{LostConnection, ReconnectSchedule};
use self::reporters::EngineReporters;
use crate::config::DockerConfig;
use crate::engine::error::EngineError;
use crate::engine::socket_watch::SocketWatch;
use crate::inventory::ContainerInventory;
use crate::inventory::actions::ContainerInventoryActions;
use crate::proxies::ProxyPublisher;
use crate::snapshot::{EngineAddresses, EngineSnapshot, PortSelection};
use crate::source::checks::ContainerHealthChecks;
use crate::source::sink::DockerRecordSink;
use crate::verdict::sites::ProxyNetworks;

/// The state of the task that tracks one Docker engine's containers across reconnects.
pub(crate) struct EngineWatcher {
    pub(crate) config: Arc<DockerConfig>,
    pub(crate) addresses: HostAddressWatch,
    /// The changes of this host's proxies, on which the names of sites depend.
    pub(crate) proxy_changes: DirectoryChanges,
    pub(crate) proxies: ProxyPublisher,
    /// The health checks of containers.
    pub(crate) checks: ContainerHealthChecks,
    pub(crate) inventory: ContainerInventory,
    rows: RowSender,
    pub(crate) sink: DockerRecordSink,
    pub(crate) reporters: EngineReporters,
    pub(crate) requests: mpsc::Receiver<WatcherRequest>,
    /// The signal that a snapshot may differ from the last one.
    pub(crate) changes: watch::Sender<()>,
    /// The tasks of the connections, whose cancellation stops the watcher.
    pub(crate) tasks: Tasks,
    pub(crate) sync: SyncProgress,
    pub(crate) availability: EngineAvailability,
    reconnect: ReconnectSchedule,
}

/// A request from another task, with the channel for the reply.
#[derive(Debug)]
pub(crate) enum WatcherRequest {
    /// Requests the verdicts of the selected containers, or of all.
    Snapshot(Option<PortSelection>, oneshot::Sender<EngineSnapshot>),
    Addresses(oneshot::Sender<Option<EngineAddresses>>),
    /// Passes stored rows, and requests a reply when queries see them.
    Restore(Vec<Item>, oneshot::Sender<()>),
    /// Passes the stored networks of the proxies.
    RecallProxies(ProxyNetworks),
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
        rows: RowSender,
        sink: DockerRecordSink,
        proxies: ProxyPublisher,
        requests: mpsc::Receiver<WatcherRequest>,
        tasks: Tasks,
    ) -> Self {
        Self {
            addresses: HostAddressWatch::new(&config),
            proxy_changes: config.proxies.state_changes(),
            proxies,
            checks: ContainerHealthChecks::new(&config),
            inventory: ContainerInventory::new(Arc::clone(&config)),
            rows,
            sink,
            reporters: EngineReporters::default(),
            requests,
            changes: watch::Sender::default(),
            tasks,
            sync: SyncProgress::default(),
            availability: EngineAvailability::default(),
            reconnect: ReconnectSchedule::new(),
            config,
        }
    }

    /// Serves the rows of the `previous` watcher, and then follows the engine until shutdown.
    pub(crate) async fn run(mut self, previous: Option<EngineSnapshot>) {
        let config = Arc::clone(&self.config);

        let earlier = previous.as_ref().map(|previous| &previous.proxy_networks);
        self.inventory
            .begin_with_proxies(earlier, &config.proxies.state(), now());

        // A reload switches to this watcher after its first attempt, so the rows must be there by then.
        let inherited = previous.map(|previous| self.inventory.inherit(&previous, now()));
        if self
            .serve_earlier(inherited.unwrap_or_default())
            .await
            .is_err()
        {
            return;
        }
        if self.drive(config.wait_until_may_connect()).await.is_err() {
            return;
        }

        let mut socket_watch = None;
        loop {
            if let Some(socket_watch) = &mut socket_watch {
                SocketWatch::mark_seen(socket_watch);
            }
            let result: Result<!, EngineDisconnectReason> =
                Box::pin(self.run_session(&mut socket_watch)).await;
            let error = match result {
                Err(EngineDisconnectReason::Lost(error)) => error,
                Err(EngineDisconnectReason::Stopped) => return,
                Ok(never) => match never {},
            };
            if self.on_connection_lost(&error).await.is_err() {
                return;
            }

            if let (None, Some(path)) = (&socket_watch, config.endpoint.socket_path()) {
                let Ok(started) = self.drive(SocketWatch::new(path)).await else {
                    return;
                };
                socket_watch = Some(started);
            }
            if self.wait_to_retry(socket_watch.as_mut()).await.is_err() {
                return;
            }
        }
    }

    /// Handles a lost connection or a failed attempt to connect.
    async fn on_connection_lost(
        &mut self,
        error: &EngineError,
    ) -> Result<(), EngineDisconnectReason> {
        if self.sync.is_connection_synced() {
            self.availability.note_silence(now());
        } else {
            self.availability.note_failure(now());
        }
        let lost = LostConnection::new(self.sync.synced_at.take(), now());
        self.reconnect.note_loss(lost, now());

        self.sink.update_gauges(false, &self.inventory);
        match lost {
            // Proxies close idle connections. The next attempt shows whether the engine is away.
            LostConnection::Stable => self.sink.count_error(),
            LostConnection::Unsynced | LostConnection::Brief => self.report_failure(error).await?,
        }
        self.reporters.clear_request_problems();
        Ok(())
    }

    /// Counts a failure, and reports it unless it is already reported. Holds all rows, unless a proxy
    /// may only have closed an idle connection.
    pub(crate) async fn report_failure(
        &mut self,
        error: &EngineError,
    ) -> Result<(), EngineDisconnectReason> {
        let is_timeout = matches!(error, EngineError::Timeout);
        self.availability.note_silence(now());
        if is_timeout || self.availability.has_failed() {
            self.proxies.handle_absence();
            let mut actions = self.inventory.handle_absence(now());
            self.carry_out(&mut actions).await?;
        }
        self.availability.note_error(error);
        self.changes.send_replace(());

        self.sink.count_error();
        let has_records = self.sync.was_synced || self.inventory.has_rows();
        self.reporters
            .outage
            .failed(error, &self.config.endpoint, has_records, now());
        self.send(Vec::new(), Vec::new(), LoadState::Unlisted).await
    }

    /// Replies to a request, whose sender may have stopped waiting.
    pub(crate) async fn answer(&mut self, request: WatcherRequest) -> Result<(), TableClosed> {
        match request {
            WatcherRequest::Snapshot(selection, reply) => {
                let snapshot = match selection {
                    Some(selection) => self.inventory.partial_snapshot(&selection),
                    None => self.inventory.snapshot(),
                };
                drop(reply.send(EngineSnapshot {
                    published_proxies: Arc::clone(&self.proxies.state),
                    is_missing: self.availability.is_missing(),
                    ..snapshot
                }));
            }
            WatcherRequest::Addresses(reply) => drop(reply.send(self.inventory.addresses())),
            WatcherRequest::Restore(stored, done) => {
                let actions = self.inventory.restore(stored, now());
                self.serve_earlier(actions).await?;
                let _ = done.send(());
            }
            WatcherRequest::RecallProxies(networks) => self.inventory.recall_proxies(&networks),
        }
        Ok(())
    }

    /// Waits until the next attempt to connect to the engine is due.
    async fn wait_to_retry(
        &mut self,
        watch: Option<&mut SocketWatch>,
    ) -> Result<(), EngineDisconnectReason> {
        let socket_exists = watch.as_ref().is_some_and(|watch| watch.exists());
        let is_socket_missing = watch.is_some() && !socket_exists;
        let jitter = rand::random::<f64>();
        let delay = self.reconnect.next_delay(socket_exists, now(), jitter);

        let new_socket = async {
            match watch {
                Some(watch) => watch.appeared().await,
                None => std::future::pending().await,
            }
        };
        let has_new_socket = self
            .drive(tokio::time::timeout(delay, new_socket))
            .await?
            .is_ok();

        // A missing or new socket shows an outage, even if no attempt falls into it.
        if is_socket_missing || has_new_socket {
            self.availability.note_failure(now());
        } else {
            self.availability.note_silence(now());
        }
        if has_new_socket {
            self.reconnect.expect_engine_start(now());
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
                changes = self.checks.changed() => {
                    self.send(changes, Vec::new(), LoadState::Starting).await?;
                }
                host_ips = self.addresses.changed() => {
                    let mut actions = self.inventory.handle_host_ips(host_ips, now());
                    self.carry_out(&mut actions).await?;
                }
                () = self.proxy_changes.changed() => {
                    let state = self.config.proxies.state();
                    let mut actions = self.inventory.handle_proxies(&state, now());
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
        let expected = std::mem::take(&mut actions.expected);
        self.send(changes, expected, actions.reached).await?;
        if actions.has_changed {
            self.changes.send_replace(());
        }

        self.reporters
            .update(&self.inventory, &self.config, self.addresses.failure());
        // The containers of the first sync are logged as a summary.
        let notices = self
            .inventory
            .filter_notices(std::mem::take(&mut actions.notices));
        self.sink.log_notices(notices, !self.sync.was_synced);
        self.sink
            .update_gauges(self.sync.is_connection_synced(), &self.inventory);
        Ok(())
    }

    /// Sends `changes` to the record table, and raises the progress to `reached` once queries see them.
    /// They must already reflect the results of health checks.
    pub(crate) async fn send(
        &mut self,
        changes: Vec<SourceRecordsUpdate>,
        expected: Vec<(TableLayerId, Name)>,
        reached: LoadState,
    ) -> Result<(), EngineDisconnectReason> {
        tokio::select! {
            biased;
            () = self.tasks.cancelled() => Err(EngineDisconnectReason::Stopped),
            sent = self.rows.send_expecting(changes, expected, reached) => Ok(sent?),
        }
    }

    /// Sends the rows from before a reload or a restart, and waits until queries see them.
    async fn serve_earlier(
        &mut self,
        mut actions: ContainerInventoryActions,
    ) -> Result<(), TableClosed> {
        let changes = self.take_changes(&mut actions);
        self.rows.send_and_wait(changes, actions.reached).await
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

impl From<TableClosed> for EngineDisconnectReason {
    fn from(_: TableClosed) -> Self {
        Self::Stopped
    }
}

impl From<EngineError> for EngineDisconnectReason {
    fn from(error: EngineError) -> Self {
        Self::Lost(error)
    }
}
