//! Schedules requests for the list of Swarm services.
//!
//! Tasks on other nodes produce no events, and start some time after their service's event. So
//! lists are fetched often after a change, and less and less often without one.

use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use portolan_runtime::clock::sleep_until;

use super::lists::RELIST_DELAY;
use crate::engine::client::EngineClient;
use crate::engine::error::EngineError;
use crate::facts::ContainerFacts;
use crate::facts::event::{ContainerEvent, ContainerEventAction};
use crate::inventory::admission::{ListAdmission, MemoryRefusal};
use crate::naming::pattern::is_task;

/// The scheduler of requests for the Swarm service list on one engine connection. Only one request
/// is in flight at a time.
pub(crate) struct ServiceListScheduler {
    /// The request in flight.
    pending: Option<BoxFuture<'static, Result<ServiceList, EngineError>>>,
    /// The time of the next request.
    due: Instant,
    /// The time of the last change.
    changed_at: Instant,
    /// The outcome of the last request.
    outcome: Option<ServiceListOutcome>,
}

/// The services of a swarm.
#[derive(Default)]
pub(crate) struct ServiceList {
    pub(crate) services: Vec<ContainerFacts>,
    /// The first of the services that were left out.
    pub(crate) refusal: Option<MemoryRefusal>,
}

/// The outcome of a request for the list of Swarm services.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ServiceListOutcome {
    /// The engine returned the list.
    Listed,
    /// The engine is a worker, or in no swarm.
    NotManager,
    /// A proxy blocks the request.
    Blocked,
    /// The request failed for now, for example because the swarm has no leader.
    Failed,
}

/// The minimum delay between two polls of the Swarm service list. Requests that an event triggers
/// are exempt.
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The delay between two polls of the Swarm service list while nothing changes.
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(15);

/// The delay before polling an engine again that is not a Swarm manager.
const WORKER_POLL_INTERVAL: Duration = Duration::from_mins(1);

impl ServiceListScheduler {
    /// Creates a scheduler whose first list is due immediately.
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            pending: None,
            due: now,
            changed_at: now,
            outcome: None,
        }
    }

    /// Schedules a list shortly if the event concerns a service, node or task.
    pub(crate) fn handle_event(&mut self, event: &ContainerEvent, now: Instant) {
        let is_of_task = matches!(
            event.action,
            ContainerEventAction::Start
                | ContainerEventAction::Die
                | ContainerEventAction::Health(_)
        ) && is_task(&event.labels);
        if event.action == ContainerEventAction::Swarm
            || is_of_task && self.outcome == Some(ServiceListOutcome::Listed)
        {
            self.changed_at = now;
            self.list_by(now + RELIST_DELAY);
        }
    }

    /// Schedules the next request for the service list. Returns whether the outcome of the last
    /// request differs from the one before.
    pub(crate) fn handle_outcome(
        &mut self,
        outcome: ServiceListOutcome,
        has_changed: bool,
        now: Instant,
    ) -> bool {
        if has_changed {
            self.changed_at = now;
        }
        let quiet = now.saturating_duration_since(self.changed_at);
        let delay = match outcome {
            ServiceListOutcome::NotManager => WORKER_POLL_INTERVAL,
            _ => (quiet / 2).clamp(MIN_POLL_INTERVAL, MAX_POLL_INTERVAL),
        };
        self.due = now + delay;
        self.outcome.replace(outcome) != Some(outcome)
    }

    /// Schedules the next request for the service list no later than `time`.
    pub(crate) fn list_by(&mut self, time: Instant) {
        self.due = self.due.min(time);
    }

    /// Waits until the next list is due and fetches it. Cancel safe.
    pub(crate) async fn next(
        &mut self,
        client: &EngineClient,
        admission: impl FnOnce() -> ListAdmission,
    ) -> Result<ServiceList, EngineError> {
        if self.pending.is_none() {
            sleep_until(Some(self.due)).await;
        }
        let pending = self.pending.get_or_insert_with(|| {
            let client = client.clone();
            let mut admission = admission();
            Box::pin(async move {
                let services = client.services(|facts| admission.admits(facts)).await?;
                let refusal = admission.into_refusal();
                Ok(ServiceList { services, refusal })
            })
        });
        let list = pending.await;
        self.pending = None;
        list
    }
}

impl ServiceListOutcome {
    /// Classifies a request by its error, if any.
    pub(crate) fn from_error(error: Option<&EngineError>) -> Self {
        match error {
            None => Self::Listed,
            Some(error) if error.is_not_swarm_manager() => Self::NotManager,
            Some(error) if error.is_blocked() => Self::Blocked,
            Some(_) => Self::Failed,
        }
    }
}

#[cfg(test)]
mod tests {
    use portolan_runtime::clock::now;

    use super::*;

    #[test]
    fn lists_slow_down_to_15_seconds_and_to_a_minute_on_a_worker() {
        let mut lists = ServiceListScheduler::new(now());
        let mut delay = |outcome, has_changed| {
            let at = lists.due;
            lists.handle_outcome(outcome, has_changed, at);
            (lists.due - at).as_millis()
        };
        let delays = [(); 12].map(|()| delay(ServiceListOutcome::Listed, false));
        assert!(delays.is_sorted());
        assert_eq!((delays[0], delays[11]), (500, 15_000));
        assert_eq!(delay(ServiceListOutcome::NotManager, false), 60_000);
        assert_eq!(delay(ServiceListOutcome::Listed, true), 500);
    }
}
