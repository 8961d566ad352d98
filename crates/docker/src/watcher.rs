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

use portolan_problems::Reporter;
use portolan_table::Change;
use portolan_target::Public;
use portolan_transport::Backoff;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::checks::Checks;
use crate::clock::now;
use crate::clock::sleep_until;
use crate::config::Config;
use crate::error::Error;
use crate::inventory::Actions;
use crate::inventory::Inventory;
use crate::outage::Outage;
use crate::outlet::Outlet;
use crate::outlet::TableGone;
use crate::problems::{INSPECTION_FAILS, SWARM_FAILS};
use crate::reasons::Questions;
use crate::socket_watch::SocketWatch;

/// Shortest delay before a connection is tried again.
const SHORTEST_DELAY: Duration = Duration::from_secs(1);

/// Longest delay before a connection is tried again.
const LONGEST_DELAY: Duration = Duration::from_secs(10);

/// Delay while the engine is likely just starting.
const QUICK_DELAY: Duration = Duration::from_millis(100);

/// How long it is likely just starting: after a new socket has appeared, and
/// after a connection has been lost.
const QUICK_TIME: Duration = Duration::from_secs(2);

/// A connection that did not last this long says nothing of a restart.
const STEADY_TIME: Duration = Duration::from_secs(10);

/// Follows one engine.
pub(crate) struct Watcher {
    /// What is wanted.
    pub(crate) config: Arc<Config>,
    /// The addresses of this host.
    pub(crate) host_ips: watch::Receiver<Vec<IpAddr>>,
    /// The public address.
    pub(crate) public: watch::Receiver<Public>,
    /// The health checks of containers.
    pub(crate) checks: Checks,
    /// Decides.
    pub(crate) inventory: Inventory,
    /// Where decisions leave.
    pub(crate) outlet: Outlet,
    /// Whether the engine is away.
    pub(crate) outage: Outage,
    /// Reports the requests that fail on a connection that otherwise works.
    pub(crate) reporter: Reporter,
    /// Who wants to know how long the rows of which container stay.
    pub(crate) questions: Questions,
    /// Shutdown waits for connections here.
    pub(crate) tracker: TaskTracker,
    /// Shutdown.
    pub(crate) cancel: CancellationToken,
    /// When the present connection was in step first.
    pub(crate) synced_at: Option<Instant>,
    /// Whether any connection was in step.
    pub(crate) was_synced: bool,
    /// Whether the first sync waits for inspections.
    pub(crate) is_held: bool,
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
pub(crate) enum End {
    /// Shutdown, or nobody takes changes any more.
    Stopped,
    /// The engine.
    Lost(Error),
}

// === impl Watcher ===

impl Watcher {
    /// Follows the engine of `config`.
    pub(crate) fn new(
        config: Arc<Config>,
        outlet: Outlet,
        questions: Questions,
        tracker: TaskTracker,
        cancel: CancellationToken,
    ) -> Self {
        Self {
            questions,
            awaits_services: config.swarm,
            host_ips: config.host_ips.clone(),
            public: config.public.clone(),
            checks: Checks::new(&config),
            inventory: Inventory::new(Arc::clone(&config)),
            config,
            outlet,
            outage: Outage::default(),
            reporter: Reporter::new(),
            tracker,
            cancel,
            synced_at: None,
            was_synced: false,
            is_held: false,
            version: None,
            backoff: Backoff::new(SHORTEST_DELAY, LONGEST_DELAY),
            quick_until: None,
        }
    }

    /// Runs until shutdown.
    pub(crate) async fn run(mut self) {
        let mut watch = None;
        loop {
            if let Some(watch) = &mut watch {
                SocketWatch::mark(watch);
            }
            let result: Result<Infallible, End> = Box::pin(self.session(&mut watch)).await;
            let error = match result {
                Err(End::Lost(error)) => error,
                Err(End::Stopped) => return,
                Ok(never) => match never {},
            };
            self.lost(&error);
            if watch.is_none() {
                watch = self.config.endpoint.socket_path().map(SocketWatch::new);
            }
            if self.wait_to_retry(watch.as_mut()).await.is_err() {
                return;
            }
        }
    }

    /// A connection is lost, or there was none.
    fn lost(&mut self, error: &Error) {
        if let Some(since) = self.synced_at.take() {
            self.backoff.reset();
            if now().saturating_duration_since(since) >= STEADY_TIME {
                self.quick_until = Some(now() + QUICK_TIME);
            }
        }
        self.outlet.gauge(false, &self.inventory);
        self.failed(error);
        for kind in [INSPECTION_FAILS, SWARM_FAILS] {
            self.reporter.retain(kind, |_| false);
        }
    }

    /// Counts a failure, and reports it unless that has been done.
    pub(crate) fn failed(&mut self, error: &Error) {
        self.outlet.count_error();
        self.outage
            .failed(error, &self.config.endpoint, self.was_synced, now());
        self.outlet.first_attempt_failed();
    }

    /// Waits until another attempt is due.
    async fn wait_to_retry(&mut self, watch: Option<&mut SocketWatch>) -> Result<(), End> {
        // Nothing to wait for quickly where no socket file is.
        let is_there = watch.as_ref().is_some_and(|watch| watch.exists());
        let is_quick = is_there && self.quick_until.is_some_and(|until| now() < until);
        let delay = if is_quick {
            QUICK_DELAY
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
            self.quick_until = Some(now() + QUICK_TIME);
            self.backoff.reset();
        }
        Ok(())
    }

    /// Waits for a future while linger times run on and names follow this host.
    pub(crate) async fn drive<F: Future>(&mut self, future: F) -> Result<F::Output, End> {
        let mut future = pin!(future);
        loop {
            tokio::select! {
                biased;
                () = self.cancel.cancelled() => return Err(End::Stopped),
                () = sleep_until(self.inventory.poll_timeout()) => {
                    let mut actions = self.inventory.handle_timeout(now());
                    self.outlet.wish(&mut actions.wishes);
                    // What is asked for without a connection is asked for
                    // again as soon as there is one.
                    self.send(actions.changes).await?;
                    self.outlet.tell(self.inventory.news(actions.notices), false);
                    self.outlet.gauge(false, &self.inventory);
                }
                changes = self.checks.changed() => self.send_checked(changes).await?,
                host_ips = changed(&mut self.host_ips, &mut self.public) => {
                    let mut actions = self.inventory.handle_host_ips(host_ips);
                    self.outlet.wish(&mut actions.wishes);
                    self.send(actions.changes).await?;
                }
                question = self.questions.next() => question.answer(&self.inventory),
                output = &mut future => return Ok(output),
            }
        }
    }

    /// Hands changes to the table.
    pub(crate) async fn send(&mut self, mut changes: Vec<Change>) -> Result<(), End> {
        self.checks.pass(&mut changes, &self.inventory);
        self.send_checked(changes).await
    }

    /// Hands over the wishes and changes that complete the first sync.
    pub(crate) async fn send_first(&mut self, actions: &mut Actions) -> Result<(), End> {
        self.outlet.wish(&mut actions.wishes);
        let mut changes = std::mem::take(&mut actions.changes);
        self.checks.pass(&mut changes, &self.inventory);
        tokio::select! {
            biased;
            () = self.cancel.cancelled() => Err(End::Stopped),
            sent = self.outlet.send_first(changes) => Ok(sent?),
        }
    }

    /// Hands changes to the table in which what is down is marked.
    pub(crate) async fn send_checked(&self, changes: Vec<Change>) -> Result<(), End> {
        tokio::select! {
            biased;
            () = self.cancel.cancelled() => Err(End::Stopped),
            sent = self.outlet.send(changes) => Ok(sent?),
        }
    }
}

// === impl End ===

impl From<TableGone> for End {
    fn from(_: TableGone) -> Self {
        Self::Stopped
    }
}

impl From<Error> for End {
    fn from(error: Error) -> Self {
        Self::Lost(error)
    }
}

/// Waits for other addresses; for ever if there will be none. Cancel safe.
pub(crate) async fn changed(
    host_ips: &mut watch::Receiver<Vec<IpAddr>>,
    public: &mut watch::Receiver<Public>,
) -> Vec<IpAddr> {
    tokio::select! {
        Ok(()) = host_ips.changed() => {}
        Ok(()) = public.changed() => {}
        else => std::future::pending().await,
    }
    host_ips.borrow_and_update().clone()
}
