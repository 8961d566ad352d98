//! The API's stream of server-sent events.

use std::collections::BTreeSet;
use std::time::Duration;

use portolan_admin::error::RequestError;
use portolan_admin::handler::json;
use portolan_admin::{AdminRequest, AdminResponse, ServerSentEvent};
use portolan_inspection::records::owner::change_item;
use serde::Serialize;
use tokio::sync::mpsc;
use tokio::time::MissedTickBehavior;

use super::api::status_with_details;
use crate::{Console, parameters};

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

/// Starts an event stream, which resumes after the client's `Last-Event-ID` if it sent one.
pub(crate) async fn events(
    console: &Console,
    request: &AdminRequest,
) -> Result<AdminResponse, RequestError> {
    let (events, receiver) = mpsc::channel(MAX_QUEUED_EVENTS);
    let offers: Vec<_> = console
        .plugins
        .events
        .iter()
        .filter_map(|plugin| plugin.events(request, &events))
        .collect();
    let plugin_kinds: Vec<_> = offers.iter().map(|offer| offer.kind).collect();
    let kinds = parameters::event_kinds(&request.query, &plugin_kinds)?;
    let mut streams = Vec::new();
    for offer in offers {
        if kinds.contains(offer.kind) {
            streams.push(offer.subscribe.await?);
        }
    }
    let count = *console.view.builder.change_log().count().borrow();
    let last = request.last_event.as_ref().and_then(|id| id.parse().ok());
    let subscriber = EventSubscriber {
        console: console.clone(),
        kinds,
        events,
    };
    // An ID that has not been assigned yet comes from an earlier process.
    let last_change_id = last.filter(|last| *last <= count).unwrap_or(count);
    streams.push(Box::pin(subscriber.run(last_change_id)));
    for stream in streams {
        console.tasks.spawn(stream);
    }
    Ok(AdminResponse::Events(receiver))
}

impl EventSubscriber {
    /// Sends events until the client disconnects.
    async fn run(self, last_change_id: u64) {
        // Each kind has its own loop, so that frequent events of one do not interrupt another.
        tokio::select! {
            () = self.events.closed() => {}
            _ = self.send_statuses(), if self.kinds.contains("status") => {}
            _ = self.send_changes(last_change_id), if self.kinds.contains("change") => {}
        }
    }

    async fn send_statuses(&self) -> Result<!, SubscriberDisconnected> {
        let mut ticks = tokio::time::interval(STATUS_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            let (status, ..) = status_with_details(&self.console, None).await;
            self.send("status", None, &status).await?;
        }
    }

    /// Sends an event for each addition or removal of a name after the one with `last_id`.
    async fn send_changes(&self, mut last_id: u64) -> Result<!, SubscriberDisconnected> {
        let log = self.console.view.builder.change_log();
        let mut count = log.count();
        loop {
            let host = self.console.view.host();
            for entry in log.since(last_id) {
                let item = change_item(&entry, &host);
                self.send("change", Some(entry.id), &item).await?;
                last_id = entry.id;
            }
            count.changed().await.map_err(|_| SubscriberDisconnected)?;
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
        self.events
            .send(ServerSentEvent { kind, id, data })
            .await
            .map_err(|_| SubscriberDisconnected)
    }
}
