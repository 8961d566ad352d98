//! The queue of containers that are to be inspected.

use std::collections::BTreeMap;

use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;

use crate::client::Client;
use crate::error::Error;
use crate::inventory::Ticket;
use crate::model::Id;
use crate::model::Inspected;

/// The inspections of a connection, a few at a time.
pub(super) struct Inspections {
    /// Asks them.
    client: Client,
    /// Those under way.
    pending: FuturesUnordered<BoxFuture<'static, Inspection>>,
    /// Those that wait for their turn, one a container at most.
    waiting: BTreeMap<Id, Ticket>,
}

/// An inspection that is done.
pub(super) type Inspection = (Ticket, Inspected, Option<Error>);

/// How many inspections are under way at once.
const MAX_INSPECTIONS: usize = 8;

// === impl Inspections ===

impl Inspections {
    /// No inspection yet.
    pub(super) fn new(client: Client) -> Self {
        Self {
            client,
            pending: FuturesUnordered::new(),
            waiting: BTreeMap::new(),
        }
    }

    /// Asks for more.
    pub(super) fn add(&mut self, tickets: Vec<Ticket>) {
        for ticket in tickets {
            self.waiting.insert(Id::clone(&ticket.id), ticket);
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
    pub(super) async fn next(&mut self) -> Inspection {
        match self.pending.next().await {
            Some(done) => {
                self.add(Vec::new());
                done
            }
            None => std::future::pending().await,
        }
    }
}
