//! Runs the requests for an engine's stopped containers, beside all others.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use futures_util::stream::BoxStream;
use futures_util::{StreamExt as _, TryStreamExt as _};
use portolan_runtime::clock::{now, sleep_until};

use super::lists::LIST_OVERDUE_AFTER;
use crate::engine::client::EngineClient;
use crate::engine::error::EngineError;
use crate::facts::{ContainerFacts, ContainerId};

/// The scheduler of the lists of stopped containers on one engine connection. All of them are read
/// once. After that, a list has only the containers that names depend on.
pub(crate) struct StoppedListScheduler {
    client: EngineClient,
    pending: Option<PendingList>,
    last_outcome: StoppedListState,
}

/// The outcome of a list of stopped containers. A later variant tells more.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum StoppedListState {
    /// No list has ended or failed yet.
    #[default]
    Awaited,
    /// A list has not ended in time, and may still do so.
    Overdue,
    Failed,
    /// The engine has listed all its containers.
    Listed,
}

/// The containers that a list asks for.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum ListScope {
    All,
    Only(BTreeSet<ContainerId>),
}

/// One step of a list.
pub(crate) enum ListProgress {
    Batch(Vec<ContainerFacts>),
    Ended,
    /// The engine has not sent the next part in time. The wait continues.
    Overdue,
    Failed(EngineError),
}

struct PendingList {
    batches: BoxStream<'static, Result<Vec<ContainerFacts>, EngineError>>,
    /// The time at which the list is overdue, unless another part arrives or that was reported.
    overdue: Option<Instant>,
    /// The time at which the list fails, unless another part arrives.
    deadline: Instant,
}

/// The longest wait for a part of a list. Podman inspects each container before it responds.
const BATCH_TIMEOUT: Duration = Duration::from_mins(5);

impl StoppedListScheduler {
    pub(crate) fn new(client: EngineClient) -> Self {
        Self {
            client,
            pending: None,
            last_outcome: StoppedListState::Awaited,
        }
    }

    /// Returns the scope of the list that is needed to confirm the containers `wanted`. Returns
    /// `None` if none is needed, or one is in flight.
    pub(crate) fn next_scope(&self, wanted: BTreeSet<ContainerId>) -> Option<ListScope> {
        if self.pending.is_some() {
            return None;
        }
        if self.last_outcome != StoppedListState::Listed {
            return Some(ListScope::All);
        }
        (!wanted.is_empty()).then_some(ListScope::Only(wanted))
    }

    /// Starts a list request.
    pub(crate) fn begin(&mut self, scope: &ListScope) {
        let batches = match scope {
            // Over SSH, a slow response would hold up the other lists on their connection.
            ListScope::All => self.client.independent().list_all().boxed(),
            ListScope::Only(ids) => self.client.clone().list_by_id(ids).boxed(),
        };
        self.pending = Some(PendingList {
            batches,
            overdue: Some(now() + LIST_OVERDUE_AFTER),
            deadline: now() + BATCH_TIMEOUT,
        });
    }

    pub(crate) fn is_pending(&self) -> bool {
        self.pending.is_some()
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.last_outcome == StoppedListState::Failed
    }

    /// Waits for the next step of the list in flight, or forever if there is none. Cancel safe.
    pub(crate) async fn next(&mut self) -> ListProgress {
        let Some(pending) = &mut self.pending else {
            return std::future::pending().await;
        };
        let batch = tokio::select! {
            biased;
            batch = pending.batches.try_next() => batch,
            () = sleep_until(pending.overdue) => {
                pending.overdue = None;
                return ListProgress::Overdue;
            }
            () = sleep_until(Some(pending.deadline)) => Err(EngineError::Timeout),
        };
        match batch {
            Ok(Some(batch)) => {
                pending.overdue = Some(now() + LIST_OVERDUE_AFTER);
                pending.deadline = now() + BATCH_TIMEOUT;
                ListProgress::Batch(batch)
            }
            Ok(None) => {
                self.end(StoppedListState::Listed);
                ListProgress::Ended
            }
            Err(error) => {
                self.end(StoppedListState::Failed);
                ListProgress::Failed(error)
            }
        }
    }

    fn end(&mut self, outcome: StoppedListState) {
        self.pending = None;
        self.last_outcome = outcome;
    }
}
