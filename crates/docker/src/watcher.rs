//! The sequence of connections to one engine.
//!
//! A connection that fails is followed by another: after 1 s, doubled up to
//! 10 s, or as soon as the engine's socket is created anew. Meanwhile the
//! linger times of stopped containers run on; everything else stays as it is.

use std::convert::Infallible;
use std::future::Future;
use std::net::IpAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use std::time::Instant;

use portolan_problems::ProblemReporter;
use portolan_table::SourceChange;
use portolan_target::PublicAddresses;
use portolan_transport::Backoff;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::checks::ContainerChecks;
use crate::clock::now;
use crate::clock::sleep_until;
use crate::config::DockerConfig;
use crate::error::EngineError;
use crate::explain::ExplainReceiver;
use crate::inventory::ContainerInventory;
use crate::inventory::InventoryActions;
use crate::outage::OutageReporter;
use crate::problems::{INSPECTION_FAILS, SWARM_FAILS};
use crate::sink::OutputSink;
use crate::sink::TableClosed;
use crate::socket_watch::SocketWatch;

/// Shortest delay before a connection is tried again.
const MIN_RECONNECT_DELAY: Duration = Duration::from_secs(1);

/// Longest delay before a connection is tried again.
const MAX_RECONNECT_DELAY: Duration = Duration::from_secs(10);

/// Delay while the engine is likely just starting.
const QUICK_RETRY_DELAY: Duration = Duration::from_millis(100);

/// How long it is likely just starting: after a new socket has appeared, and
/// after a connection has been lost.
const QUICK_RETRY_WINDOW: Duration = Duration::from_secs(2);

/// A connection that did not last this long says nothing of a restart.
const MIN_STABLE_DURATION: Duration = Duration::from_secs(10);

/// Follows one engine.
pub(crate) struct EngineWatcher {
    /// What is wanted.
    pub(crate) config: Arc<DockerConfig>,
    /// The addresses of this host.
    pub(crate) host_ips: watch::Receiver<Vec<IpAddr>>,
    /// The public address.
    pub(crate) public: watch::Receiver<PublicAddresses>,
    /// The health checks of containers.
    pub(crate) checks: ContainerChecks,
    /// Decides.
    pub(crate) inventory: ContainerInventory,
    /// Where decisions leave.
    pub(crate) sink: OutputSink,
    /// Whether the engine is away.
    pub(crate) outage: OutageReporter,
    /// Reports the requests that fail on a connection that otherwise works.
    pub(crate) reporter: ProblemReporter,
    /// Who wants to know how long the rows of which container stay.
    pub(crate) explain_requests: ExplainReceiver,
    /// Shutdown waits for connections here.
    pub(crate) tracker: TaskTracker,
    /// Shutdown.
    pub(crate) cancel: CancellationToken,
    /// When the present connection was in step first.
    pub(crate) synced_at: Option<Instant>,
    /// Whether any connection was in step.
    pub(crate) was_synced: bool,
    /// Whether the first sync waits for inspections.
    pub(crate) awaits_inspections: bool,
    /// Whether the first sync waits for the services of the swarm.
    pub(crate) awaits_services: bool,
    /// The engine's version, if it tells.
    pub(crate) version: Option<String>,
    /// Delays between attempts.
    backoff: Backoff,
    /// Until when attempts follow one another quickly.
    quick_until: Option<Instant>,
}

/// Why a connection ended.
#[derive(Debug)]
pub(crate) enum SessionEnd {
    /// Shutdown, or nobody takes changes any more.
    Stopped,
    /// The engine.
    Lost(EngineError),
}

// === impl Watcher ===

impl EngineWatcher {
    /// Follows the engine of `config`.
    pub(crate) fn new(
        config: Arc<DockerConfig>,
        sink: OutputSink,
        explain_requests: ExplainReceiver,
        tracker: TaskTracker,
        cancel: CancellationToken,
    ) -> Self {
        Self {
            explain_requests,
            awaits_services: config.swarm,
            host_ips: config.host_ips.clone(),
            public: config.public.clone(),
            checks: ContainerChecks::new(&config),
            inventory: ContainerInventory::new(Arc::clone(&config)),
            config,
            sink,
            outage: OutageReporter::default(),
            reporter: ProblemReporter::new(),
            tracker,
            cancel,
            synced_at: None,
            was_synced: false,
            awaits_inspections: false,
            version: None,
            backoff: Backoff::new(MIN_RECONNECT_DELAY, MAX_RECONNECT_DELAY),
            quick_until: None,
        }
    }

    /// Runs until shutdown.
    pub(crate) async fn run(mut self) {
        let mut watch = None;
        loop {
            if let Some(watch) = &mut watch {
                SocketWatch::mark_seen(watch);
            }
            let result: Result<Infallible, SessionEnd> = Box::pin(self.session(&mut watch)).await;
            let error = match result {
                Err(SessionEnd::Lost(error)) => error,
                Err(SessionEnd::Stopped) => return,
                Ok(never) => match never {},
            };
            self.on_connection_lost(&error);
            if watch.is_none() {
                watch = self.config.endpoint.socket_path().map(SocketWatch::new);
            }
            if self.wait_to_retry(watch.as_mut()).await.is_err() {
                return;
            }
        }
    }

    /// A connection is lost, or there was none.
    fn on_connection_lost(&mut self, error: &EngineError) {
        if let Some(since) = self.synced_at.take() {
            self.backoff.reset();
            if now().saturating_duration_since(since) >= MIN_STABLE_DURATION {
                self.quick_until = Some(now() + QUICK_RETRY_WINDOW);
            }
        }
        self.sink.update_gauges(false, &self.inventory);
        self.report_failure(error);
        for kind in [INSPECTION_FAILS, SWARM_FAILS] {
            self.reporter.retain(kind, |_| false);
        }
    }

    /// Counts a failure, and reports it unless that has been done.
    pub(crate) fn report_failure(&mut self, error: &EngineError) {
        self.sink.count_error();
        self.outage
            .failed(error, &self.config.endpoint, self.was_synced, now());
        self.sink.first_attempt_failed();
    }

    /// Waits until another attempt is due.
    async fn wait_to_retry(&mut self, watch: Option<&mut SocketWatch>) -> Result<(), SessionEnd> {
        // Nothing to wait for quickly where no socket file is.
        let socket_exists = watch.as_ref().is_some_and(|watch| watch.exists());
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
        if appeared {
            self.quick_until = Some(now() + QUICK_RETRY_WINDOW);
            self.backoff.reset();
        }
        Ok(())
    }

    /// Waits for a future while linger times run on and names follow this host.
    pub(crate) async fn drive<F: Future>(&mut self, future: F) -> Result<F::Output, SessionEnd> {
        let mut future = pin!(future);
        loop {
            tokio::select! {
                biased;
                () = self.cancel.cancelled() => return Err(SessionEnd::Stopped),
                () = sleep_until(self.inventory.poll_timeout()) => {
                    let mut actions = self.inventory.handle_timeout(now());
                    self.sink.send_desired(&mut actions.desired);
                    // What is asked for without a connection is asked for
                    // again as soon as there is one.
                    self.send(actions.changes).await?;
                    self.sink.log_notices(self.inventory.filter_notices(actions.notices), false);
                    self.sink.update_gauges(false, &self.inventory);
                }
                changes = self.checks.changed() => self.send_checked(changes).await?,
                host_ips = host_ips_changed(&mut self.host_ips, &mut self.public) => {
                    let mut actions = self.inventory.handle_host_ips(host_ips);
                    self.sink.send_desired(&mut actions.desired);
                    self.send(actions.changes).await?;
                }
                request = self.explain_requests.next() => request.answer(&self.inventory),
                output = &mut future => return Ok(output),
            }
        }
    }

    /// Hands changes to the table.
    pub(crate) async fn send(&mut self, mut changes: Vec<SourceChange>) -> Result<(), SessionEnd> {
        self.checks.apply(&mut changes, &self.inventory);
        self.send_checked(changes).await
    }

    /// Hands over the wishes and changes that complete the first sync.
    pub(crate) async fn send_first(
        &mut self,
        actions: &mut InventoryActions,
    ) -> Result<(), SessionEnd> {
        self.sink.send_desired(&mut actions.desired);
        let mut changes = std::mem::take(&mut actions.changes);
        self.checks.apply(&mut changes, &self.inventory);
        tokio::select! {
            biased;
            () = self.cancel.cancelled() => Err(SessionEnd::Stopped),
            sent = self.sink.send_first(changes) => Ok(sent?),
        }
    }

    /// Hands changes to the table in which what is down is marked.
    pub(crate) async fn send_checked(&self, changes: Vec<SourceChange>) -> Result<(), SessionEnd> {
        tokio::select! {
            biased;
            () = self.cancel.cancelled() => Err(SessionEnd::Stopped),
            sent = self.sink.send(changes) => Ok(sent?),
        }
    }
}

// === impl End ===

impl From<TableClosed> for SessionEnd {
    fn from(_: TableClosed) -> Self {
        Self::Stopped
    }
}

impl From<EngineError> for SessionEnd {
    fn from(error: EngineError) -> Self {
        Self::Lost(error)
    }
}

/// Waits for other addresses; for ever if there will be none. Cancel safe.
pub(crate) async fn host_ips_changed(
    host_ips: &mut watch::Receiver<Vec<IpAddr>>,
    public: &mut watch::Receiver<PublicAddresses>,
) -> Vec<IpAddr> {
    tokio::select! {
        Ok(()) = host_ips.changed() => {}
        Ok(()) = public.changed() => {}
        else => std::future::pending().await,
    }
    host_ips.borrow_and_update().clone()
}
