//! Schedules requests for an engine's container list.

use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use portolan_runtime::clock::now;

use crate::config::DockerConfig;
use crate::engine::client::EngineClient;
use crate::engine::error::EngineError;
use crate::facts::ObservedContainer;

/// The scheduler of container list requests on one engine connection. Only one request is in flight
/// at a time.
pub(super) struct ContainerListScheduler {
    /// Whether lists include stopped containers.
    with_stopped: bool,
    /// Whether the networks are listed too.
    with_networks: bool,
    /// The request in flight.
    pending: Option<BoxFuture<'static, Result<EngineList, EngineError>>>,
    /// The time at which the request in flight is reported as overdue, unless that has happened.
    pub(super) overdue: Option<Instant>,
    /// The time of the next request.
    pub(super) due: Instant,
    /// Whether the container list must be fetched again right after the request in flight.
    pub(super) needs_another: bool,
    /// The number of consecutive failures.
    pub(super) failures: u32,
    /// The number of lists that have changed the served containers since the last event.
    pub(super) unannounced_changes: u32,
}

/// The containers of an engine, and the IDs of its macvlan and ipvlan networks.
pub(super) struct EngineList {
    pub(super) containers: Vec<ObservedContainer>,
    pub(super) lan_networks: Vec<String>,
}

/// The delay between an event that requires a new container list and the request for it.
pub(super) const RELIST_DELAY: Duration = Duration::from_millis(100);

/// The time after which an engine that has not sent its list is reported. The wait continues.
const LIST_OVERDUE_AFTER: Duration = Duration::from_secs(10);

impl ContainerListScheduler {
    pub(super) fn new(config: &DockerConfig) -> Self {
        Self {
            with_stopped: config.settings.keeps_stopped,
            with_networks: config.follows_lan_networks(),
            pending: None,
            overdue: None,
            due: now(),
            needs_another: false,
            failures: 0,
            unannounced_changes: 0,
        }
    }

    /// Starts a list request.
    pub(super) fn begin(&mut self, client: &EngineClient) {
        let (client, with_stopped) = (client.clone(), self.with_stopped);
        let with_networks = self.with_networks;
        self.pending = Some(Box::pin(async move {
            let containers = client.list(with_stopped).await?;
            let lan_networks = match with_networks {
                true => client.lan_networks().await,
                false => Vec::new(),
            };
            Ok(EngineList {
                containers,
                lan_networks,
            })
        }));
        self.overdue = Some(now() + LIST_OVERDUE_AFTER);
    }

    /// Returns the time of the next request, or `None` while one is in flight.
    pub(super) fn due(&self) -> Option<Instant> {
        self.pending.is_none().then_some(self.due)
    }

    /// Schedules a request for the container list after a short delay, because an event requires
    /// one.
    pub(super) fn schedule_soon(&mut self, now: Instant) {
        self.needs_another = self.pending.is_some();
        self.due = self.due.min(now + RELIST_DELAY);
    }

    /// Waits for the list in flight, or forever if there is none. Cancel safe.
    pub(super) async fn next(&mut self) -> Result<EngineList, EngineError> {
        match &mut self.pending {
            Some(pending) => {
                let list = pending.await;
                (self.pending, self.overdue) = (None, None);
                list
            }
            None => std::future::pending().await,
        }
    }
}
