//! What happens, told as it happens.

use std::collections::BTreeSet;
use std::time::Duration;

use portolan_telemetry::admin::{AdminRequest, AdminResponse, StreamEvent};
use serde::Serialize;
use tokio::sync::mpsc;
use tokio::time::MissedTickBehavior;

use super::changes::change_item;
use super::parameters::ParameterError;
use super::routes::json;
use super::{Console, parameters};

/// How often it is told whether all is well.
const STATUS_INTERVAL: Duration = Duration::from_secs(1);

/// Events that wait for a client that reads slowly. Behind them changes wait in the list of
/// the last ones, where they are forgotten in time.
const MAX_QUEUED_EVENTS: usize = 16;

/// A client that listens.
struct EventSubscriber {
    /// What there is to tell.
    console: Console,
    /// Which kinds of it the client wants.
    kinds: BTreeSet<&'static str>,
    /// The id of the last change that it was told.
    last_change_id: u64,
    /// Where it hears.
    events: mpsc::Sender<StreamEvent>,
}

/// The client is gone.
struct Disconnected;

// === impl Console ===

impl Console {
    /// Tells a client of what happens from now on, or from where it has heard last.
    pub(super) fn events(&self, request: &AdminRequest) -> Result<AdminResponse, ParameterError> {
        let kinds = parameters::event_kinds(&request.query)?;
        let count = *self.0.builder.change_log().count().borrow();
        let last = request.last_event.as_ref().and_then(|id| id.parse().ok());
        let (events, receiver) = mpsc::channel(MAX_QUEUED_EVENTS);
        let subscriber = EventSubscriber {
            console: self.clone(),
            kinds,
            // An id that is still to come is of another process.
            last_change_id: last.filter(|last| *last <= count).unwrap_or(count),
            events,
        };
        let stream = subscriber.run();
        let stream = self.0.stop.clone().run_until_cancelled_owned(stream);
        self.0.tasks.spawn(stream);
        Ok(AdminResponse::Events(receiver))
    }
}

// === impl Listener ===

impl EventSubscriber {
    /// Tells what happens until the client is gone.
    async fn run(mut self) {
        let mut count = self.console.0.builder.change_log().count();
        // What it has missed is told at once.
        count.mark_changed();
        let mut ticks = tokio::time::interval(STATUS_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let sent = tokio::select! {
                () = self.events.closed() => Err(Disconnected),
                _ = ticks.tick(), if self.kinds.contains("status") => self.send_status().await,
                Ok(()) = count.changed(), if self.kinds.contains("change") => {
                    self.send_changes().await
                }
            };
            if sent.is_err() {
                return;
            }
        }
    }

    /// Tells whether all is well.
    async fn send_status(&self) -> Result<(), Disconnected> {
        let status = self.console.status().await;
        self.send("status", None, &status).await
    }

    /// Tells of the names that came and went since the last one.
    async fn send_changes(&mut self) -> Result<(), Disconnected> {
        let host = self.console.host();
        for entry in self
            .console
            .0
            .builder
            .change_log()
            .since(self.last_change_id)
        {
            let item = change_item(&entry, &host);
            self.send("change", Some(entry.id), &item).await?;
            self.last_change_id = entry.id;
        }
        Ok(())
    }

    /// Tells one thing, once the client has heard enough of what was before.
    async fn send(
        &self,
        kind: &'static str,
        id: Option<u64>,
        payload: &impl Serialize,
    ) -> Result<(), Disconnected> {
        let data = json(payload);
        let sent = self.events.send(StreamEvent { kind, id, data }).await;
        sent.map_err(|_| Disconnected)
    }
}
