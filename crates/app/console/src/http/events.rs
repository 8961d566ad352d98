//! The API's stream of server-sent events.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

use portolan_querylog::HistoryFollower;
use portolan_telemetry::admin::{AdminRequest, AdminResponse, ServerSentEvent};
use serde::Serialize;
use tokio::sync::mpsc;
use tokio::time::MissedTickBehavior;

use super::{json, parameters};
use crate::Console;
use crate::queries::QueryLogRequestError;
use crate::records::changes::change_item;

/// The interval between `status` events.
const STATUS_INTERVAL: Duration = Duration::from_secs(1);

/// The number of events buffered for a slow client. Further changes stay in the change log, which
/// eventually drops them.
const MAX_QUEUED_EVENTS: usize = 16;

/// A client that is subscribed to the event stream.
struct EventSubscriber {
    console: Console,
    /// The event kinds that the client subscribed to.
    kinds: BTreeSet<&'static str>,
    events: mpsc::Sender<ServerSentEvent>,
}

/// The error returned when the subscriber has disconnected.
struct SubscriberDisconnected;

impl Console {
    /// Starts an event stream, which resumes after the client's `Last-Event-ID` if it sent one.
    pub(crate) async fn events(&self, request: &AdminRequest) -> AdminResponse {
        let kinds = match parameters::event_kinds(&request.query) {
            Ok(kinds) => kinds,
            Err(error) => return error.into_response(),
        };
        let mut queries = None;
        if kinds.contains("query") {
            if request.identity.author().is_none() {
                let detail = "query events need the token in the console's token_file".to_owned();
                return AdminResponse::Problem {
                    status: 401,
                    detail,
                };
            }
            match self.0.query_history.follow().await {
                Ok(follower) => queries = Some(follower),
                Err(error) => return QueryLogRequestError::from(error).into_response(),
            }
        }
        let count = *self.0.builder.change_log().count().borrow();
        let last = request.last_event.as_ref().and_then(|id| id.parse().ok());
        let (events, receiver) = mpsc::channel(MAX_QUEUED_EVENTS);
        let subscriber = EventSubscriber {
            console: self.clone(),
            kinds,
            events,
        };
        // An ID that has not been assigned yet comes from an earlier process.
        let last_change_id = last.filter(|last| *last <= count).unwrap_or(count);
        let stream = subscriber.run(queries, last_change_id);
        let stream = self.0.stop.clone().run_until_cancelled_owned(stream);
        self.0.tasks.spawn(stream);
        AdminResponse::Events(receiver)
    }
}

impl EventSubscriber {
    /// Sends events until the client disconnects.
    async fn run(self, queries: Option<HistoryFollower>, last_change_id: u64) {
        // Each kind has its own loop, so that frequent events of one do not interrupt another.
        tokio::select! {
            () = self.events.closed() => {}
            _ = self.send_statuses(), if self.kinds.contains("status") => {}
            _ = self.send_changes(last_change_id), if self.kinds.contains("change") => {}
            _ = self.send_queries(queries) => {}
        }
    }

    async fn send_statuses(&self) -> Result<Infallible, SubscriberDisconnected> {
        let mut ticks = tokio::time::interval(STATUS_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            let status = self.console.status().await;
            self.send("status", None, &status).await?;
        }
    }

    /// Sends an event for each addition or removal of a name after the one with `last_id`.
    async fn send_changes(&self, mut last_id: u64) -> Result<Infallible, SubscriberDisconnected> {
        let log = self.console.0.builder.change_log();
        let mut count = log.count();
        loop {
            let host = self.console.host();
            for entry in log.since(last_id) {
                let item = change_item(&entry, &host);
                self.send("change", Some(entry.id), &item).await?;
                last_id = entry.id;
            }
            count.changed().await.map_err(|_| SubscriberDisconnected)?;
        }
    }

    /// Sends an event for each new entry of the query log, if the client has subscribed to them.
    async fn send_queries(
        &self,
        follower: Option<HistoryFollower>,
    ) -> Result<Infallible, SubscriberDisconnected> {
        let Some(mut follower) = follower else {
            return std::future::pending().await;
        };
        loop {
            for entry in follower.next_entries().await {
                self.send("query", None, &entry).await?;
            }
        }
    }

    /// Sends one event, waiting for room in the client's queue.
    async fn send(
        &self,
        kind: &'static str,
        id: Option<u64>,
        payload: &impl Serialize,
    ) -> Result<(), SubscriberDisconnected> {
        let data = json(payload);
        let sent = self.events.send(ServerSentEvent { kind, id, data }).await;
        sent.map_err(|_| SubscriberDisconnected)
    }
}
