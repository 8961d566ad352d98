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
use portolan_runtime::clock::{now, sleep_until};
use portolan_runtime::{Backoff, Tasks};
use portolan_table::{HoldReason, SourceRecordsUpdate};
use portolan_target::PublicAddresses;
use tokio::sync::watch;

use crate::config::DockerConfig;
use crate::engine::error::EngineError;
use crate::engine::socket_watch::SocketWatch;
use crate::inventory::{ContainerInventory, ContainerInventoryActions, EngineAbsence};
use crate::reports::explain::ExplainRequestReceiver;
use crate::reports::outage::EngineOutageReporter;
use crate::reports::problems::{INSPECTION_FAILS, SWARM_FAILS, remote_engine};
use crate::source::checks::ContainerHealthChecks;
use crate::source::inherited::{InheritedRows, RowsBySource};
use crate::source::sink::{DockerRecordSink, RecordTableClosed};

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
    pub(crate) inherited: InheritedRows,
    pub(crate) sink: DockerRecordSink,
    /// Reports that the engine is unreachable.
    pub(crate) outage: EngineOutageReporter,
    /// Reports the requests that fail on a connection that otherwise works.
    pub(crate) reporter: ProblemReporter,
    /// The problem to raise while names point to this host, if the engine is on another one.
    pub(crate) remote_engine: Option<Problem>,
    /// Incoming requests from `DockerExplainer` for data from the container inventory.
    pub(crate) explain_requests: ExplainRequestReceiver,
    /// The tasks of the connections, whose cancellation stops the watcher.
    pub(crate) tasks: Tasks,
    /// The time at which the current connection first synced.
    pub(crate) synced_at: Option<Instant>,
    /// The gap since the engine stopped responding, until it sends a list again.
    pub(crate) absence: Option<EngineAbsence>,
    /// Whether all rows are held because of that gap.
    is_holding: bool,
    /// Whether the containers have been synchronized with the engine at least once, on any
    /// connection.
    pub(crate) was_synced: bool,
    /// Whether the first sync waits for inspections.
    pub(crate) awaits_inspections: bool,
    /// Whether the first sync waits for the services of the swarm.
    pub(crate) awaits_services: bool,
    /// The engine's version, if it reports one.
    pub(crate) version: Option<String>,
    backoff: Backoff,
    /// The time until which reconnects use the short delay.
    quick_until: Option<Instant>,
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
        inherited: InheritedRows,
        sink: DockerRecordSink,
        explain_requests: ExplainRequestReceiver,
        tasks: Tasks,
    ) -> Self {
        let is_misdirected =
            config.settings.is_host_detected() && config.endpoint.is_on_another_host();
        Self {
            explain_requests,
            remote_engine: is_misdirected.then(|| remote_engine(&config.endpoint)),
            awaits_services: config.settings.swarm,
            addresses: HostAddressWatch {
                host_ips: config.host_ips.clone(),
                second_ips: config.second_ips.clone(),
                public: config.public.clone(),
            },
            checks: ContainerHealthChecks::new(&config),
            inventory: ContainerInventory::new(Arc::clone(&config)),
            config,
            inherited,
            sink,
            outage: EngineOutageReporter::default(),
            reporter: ProblemReporter::new(),
            tasks,
            synced_at: None,
            absence: None,
            is_holding: false,
            was_synced: false,
            awaits_inspections: false,
            version: None,
            backoff: Backoff::new(MIN_RECONNECT_DELAY, MAX_RECONNECT_DELAY),
            quick_until: None,
        }
    }

    /// Runs until shutdown.
    pub(crate) async fn run(mut self) {
        let config = Arc::clone(&self.config);
        // A reload switches to this watcher after its first attempt, so the rows must be there by then.
        let served = self.sink.send_and_wait(self.inherited.serve(&config)).await;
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
        for kind in [
            INSPECTION_FAILS,
            SWARM_FAILS,
            crate::reports::problems::EVENTS_MISSING,
        ] {
            self.reporter.retain(kind, |_| false);
        }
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
            self.set_holding(true).await?;
        }
        self.sink.count_error();
        let has_records = self.was_synced || !self.inherited.is_empty();
        self.outage
            .failed(error, &self.config.endpoint, has_records, now());
        self.sink.first_attempt_failed();
        Ok(())
    }

    /// Serves stored rows, as far as the engine has not made them obsolete.
    pub(crate) async fn restore(&mut self, stored: RowsBySource) -> Result<(), RecordTableClosed> {
        self.inherited.restore(stored);
        self.inherited.forget(&self.inventory.rows(), &self.config);
        let changes = match self.was_synced && !self.awaits_services {
            true => self.inherited.settle(&self.inventory, &self.config, now()),
            false => self.inherited.serve(&self.config),
        };
        self.sink.send_and_wait(changes).await
    }

    /// Begins or ends the hold of all rows.
    pub(crate) async fn set_holding(
        &mut self,
        is_holding: bool,
    ) -> Result<(), EngineDisconnectReason> {
        if std::mem::replace(&mut self.is_holding, is_holding) == is_holding {
            return Ok(());
        }
        if is_holding {
            self.send_checked(self.inherited.serve(&self.config))
                .await?;
        }
        self.send(self.inventory.rows()).await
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

    /// Awaits `future` while still handling timers, health checks, host address changes and explain
    /// requests.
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
                    self.sink.send_desired(&mut actions.desired);
                    // Requests for inspections and lists are dropped here; the next connection
                    // repeats them.
                    self.send(actions.changes).await?;
                    self.sink.log_notices(self.inventory.filter_notices(actions.notices), false);
                    self.sink.update_gauges(false, &self.inventory);
                }
                changes = self.checks.changed() => self.send_checked(changes).await?,
                host_ips = self.addresses.changed() => {
                    let mut actions = self.inventory.handle_host_ips(host_ips);
                    self.sink.send_desired(&mut actions.desired);
                    self.send(actions.changes).await?;
                }
                request = self.explain_requests.next() => request.answer(self).await?,
                output = &mut future => return Ok(output),
            }
        }
    }

    pub(crate) async fn send(
        &mut self,
        mut changes: Vec<SourceRecordsUpdate>,
    ) -> Result<(), EngineDisconnectReason> {
        self.inherited.forget(&changes, &self.config);
        self.checks.apply(&mut changes, &self.inventory);
        self.send_checked(changes).await
    }

    /// Sends the desired records and table changes that complete the first sync.
    pub(crate) async fn send_first(
        &mut self,
        actions: &mut ContainerInventoryActions,
    ) -> Result<(), EngineDisconnectReason> {
        self.sink.send_desired(&mut actions.desired);
        let mut changes = std::mem::take(&mut actions.changes);
        self.inherited.forget(&changes, &self.config);
        self.checks.apply(&mut changes, &self.inventory);
        changes.extend(self.inherited.settle(&self.inventory, &self.config, now()));
        tokio::select! {
            biased;
            () = self.tasks.cancelled() => Err(EngineDisconnectReason::Stopped),
            sent = self.sink.send_first(changes) => Ok(sent?),
        }
    }

    /// Sends `changes` to the record table. They must already reflect the results of health checks.
    pub(crate) async fn send_checked(
        &self,
        mut changes: Vec<SourceRecordsUpdate>,
    ) -> Result<(), EngineDisconnectReason> {
        if self.is_holding {
            for change in &mut changes {
                change.hold(HoldReason::EngineAway);
            }
        }
        tokio::select! {
            biased;
            () = self.tasks.cancelled() => Err(EngineDisconnectReason::Stopped),
            sent = self.sink.send(changes) => Ok(sent?),
        }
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
