//! Schedules requests for the list of an engine's running and created containers.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use portolan_runtime::clock::now;

use crate::engine::client::EngineClient;
use crate::engine::error::EngineError;
use crate::facts::ContainerFacts;
use crate::inventory::admission::{ListAdmission, MemoryRefusal};
use crate::proxies::selection::{ProxySelection, list_filter};

/// The scheduler of container list requests on one engine connection. Only one request is in flight
/// at a time.
pub(crate) struct ContainerListScheduler {
    /// Whether the networks are listed too.
    with_networks: bool,
    /// The request in flight.
    pending: Option<BoxFuture<'static, Result<EngineList, EngineError>>>,
    /// The time at which the request in flight is reported as overdue, unless that has happened.
    pub(crate) overdue: Option<Instant>,
    /// The time of the next request.
    pub(crate) due: Instant,
    /// Whether the container list must be fetched again right after the request in flight.
    needs_another: bool,
    /// The number of consecutive failures.
    pub(crate) failures: u32,
    /// The number of lists that have shown a new running container since the last event.
    pub(crate) unannounced_changes: u32,
}

/// The containers of an engine, and the IDs of its macvlan and ipvlan networks.
pub(crate) struct EngineList {
    pub(crate) containers: Vec<ContainerFacts>,
    /// The first of the containers that were left out.
    pub(crate) refusal: Option<MemoryRefusal>,
    pub(crate) lan_networks: Result<Vec<String>, EngineError>,
}

/// The delay between an event that requires a new container list and the request for it.
pub(super) const RELIST_DELAY: Duration = Duration::from_millis(100);

/// The time after which an engine that has not sent its list is reported. The wait continues.
pub(super) const LIST_OVERDUE_AFTER: Duration = Duration::from_secs(10);

impl ContainerListScheduler {
    pub(crate) fn new(with_networks: bool) -> Self {
        Self {
            with_networks,
            pending: None,
            overdue: None,
            due: now(),
            needs_another: false,
            failures: 0,
            unannounced_changes: 0,
        }
    }

    /// Starts a list request. Only the containers of `selection` keep their program and their mounts.
    pub(crate) fn begin(
        &mut self,
        client: &EngineClient,
        mut admission: ListAdmission,
        selection: Option<Arc<ProxySelection>>,
    ) {
        let client = client.clone();
        let with_networks = self.with_networks;
        self.pending = Some(Box::pin(async move {
            let mut filter = list_filter(selection);
            let is_kept = |facts: &mut ContainerFacts| {
                filter(facts);
                admission.admits(facts)
            };
            let containers = client.list_live(is_kept).await?;
            let lan_networks = if with_networks {
                client.lan_networks().await
            } else {
                Ok(Vec::new())
            };
            Ok(EngineList {
                containers,
                refusal: admission.into_refusal(),
                lan_networks,
            })
        }));
        self.overdue = Some(now() + LIST_OVERDUE_AFTER);
    }

    /// Returns the time of the next request, or `None` while one is in flight.
    pub(crate) fn due(&self) -> Option<Instant> {
        self.pending.is_none().then_some(self.due)
    }

    /// Schedules a request for the container list after a short delay, because an event requires
    /// one.
    pub(crate) fn schedule_soon(&mut self, now: Instant) {
        self.needs_another = self.pending.is_some();
        self.due = self.due.min(now + RELIST_DELAY);
    }

    /// Schedules the next request after the regular `interval`, or soon if an event has required
    /// another list while this one was in flight.
    pub(crate) fn schedule_after_success(&mut self, interval: Duration, now: Instant) {
        let delay = if self.needs_another {
            RELIST_DELAY
        } else {
            interval
        };
        self.due = now + delay;
        self.needs_another = false;
        self.failures = 0;
    }

    /// Waits for the list in flight, or forever if there is none. Cancel safe.
    pub(crate) async fn next(&mut self) -> Result<EngineList, EngineError> {
        match &mut self.pending {
            Some(pending) => {
                let list = pending.await;
                self.pending = None;
                self.overdue = None;
                list
            }
            None => std::future::pending().await,
        }
    }
}
