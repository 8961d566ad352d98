//! The queue of containers that are to be inspected.

use std::collections::BTreeMap;

use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;

use crate::engine::client::EngineClient;
use crate::engine::error::EngineError;
use crate::engine::mirror::ContainerInspectRequest;
use crate::facts::{ContainerId, ContainerInspectResult};

/// A queue that runs one connection's inspections with limited concurrency.
pub(crate) struct ContainerInspectQueue {
    client: EngineClient,
    /// The requests in flight.
    pending: FuturesUnordered<BoxFuture<'static, CompletedInspection>>,
    /// The queued requests, at most one of each kind per container, with those in the background last.
    waiting: BTreeMap<(bool, ContainerId), ContainerInspectRequest>,
}

/// A finished inspection: its request, result and error.
pub(crate) type CompletedInspection = (
    ContainerInspectRequest,
    ContainerInspectResult,
    Option<EngineError>,
);

/// Maximum number of concurrent inspections.
const MAX_INSPECTIONS: usize = 8;

impl ContainerInspectQueue {
    pub(crate) fn new(client: EngineClient) -> Self {
        Self {
            client,
            pending: FuturesUnordered::new(),
            waiting: BTreeMap::new(),
        }
    }

    /// Queues inspections and starts as many as the limit allows.
    pub(crate) fn add(&mut self, tickets: Vec<ContainerInspectRequest>) {
        for ticket in tickets {
            self.waiting.insert(
                (ticket.is_background, ContainerId::clone(&ticket.id)),
                ticket,
            );
        }
        // A request that waits for its turn in the client would use up its timeout there.
        let limit = if self.client.connection().is_sequential() {
            1
        } else {
            MAX_INSPECTIONS
        };
        while let Some(next) = self.waiting.first_entry() {
            // Those in the background leave room for the others, even if they hang.
            let max_pending = if next.get().is_background {
                limit.div_ceil(2)
            } else {
                limit
            };
            if self.pending.len() >= max_pending {
                break;
            }
            let ticket = next.remove();
            let client = self.client.clone();
            self.pending.push(Box::pin(async move {
                let (outcome, error) = client.inspect(&ticket.id).await;
                (ticket, outcome, error)
            }));
        }
    }

    /// Waits for the next inspection to finish. Cancel safe.
    pub(crate) async fn next(&mut self) -> CompletedInspection {
        match self.pending.next().await {
            Some(done) => {
                self.add(Vec::new());
                done
            }
            None => std::future::pending().await,
        }
    }
}
