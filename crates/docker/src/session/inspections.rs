//! The queue of containers that are to be inspected.

use std::collections::BTreeMap;

use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;

use crate::client::EngineClient;
use crate::error::EngineError;
use crate::inventory::InspectionRequest;
use crate::model::ContainerId;
use crate::model::InspectionResult;

/// The inspections of a connection, a few at a time.
pub(super) struct InspectionQueue {
    /// Asks them.
    client: EngineClient,
    /// Those under way.
    pending: FuturesUnordered<BoxFuture<'static, CompletedInspection>>,
    /// Those that wait for their turn, one a container at most.
    waiting: BTreeMap<ContainerId, InspectionRequest>,
}

/// An inspection that is done.
pub(super) type CompletedInspection = (InspectionRequest, InspectionResult, Option<EngineError>);

/// How many inspections are under way at once.
const MAX_INSPECTIONS: usize = 8;

// === impl Inspections ===

impl InspectionQueue {
    /// No inspection yet.
    pub(super) fn new(client: EngineClient) -> Self {
        Self {
            client,
            pending: FuturesUnordered::new(),
            waiting: BTreeMap::new(),
        }
    }

    /// Asks for more.
    pub(super) fn add(&mut self, tickets: Vec<InspectionRequest>) {
        for ticket in tickets {
            self.waiting.insert(ContainerId::clone(&ticket.id), ticket);
        }
        while self.pending.len() < MAX_INSPECTIONS {
            let Some((_, ticket)) = self.waiting.pop_first() else {
                break;
            };
            let client = self.client.clone();
            self.pending.push(Box::pin(async move {
                let (outcome, error) = client.inspect(&ticket.id).await;
                (ticket, outcome, error)
            }));
        }
    }

    /// Whether none is under way.
    pub(super) fn is_idle(&self) -> bool {
        self.pending.is_empty()
    }

    /// The next one that is done. Cancel safe.
    pub(super) async fn next(&mut self) -> CompletedInspection {
        match self.pending.next().await {
            Some(done) => {
                self.add(Vec::new());
                done
            }
            None => std::future::pending().await,
        }
    }
}
