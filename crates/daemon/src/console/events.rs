//! What happens, told as it happens.

use std::collections::BTreeSet;
use std::time::Duration;

use portolan_telemetry::admin::{Event, Request, Response};
use serde::Serialize;
use tokio::sync::mpsc;
use tokio::time::MissedTickBehavior;

use super::changes::change;
use super::parameters::Fault;
use super::routes::json;
use super::{Console, parameters};

/// How often it is told whether all is well.
const EVERY: Duration = Duration::from_secs(1);

/// Events that wait for a client that reads slowly. Behind them changes wait in the list of
/// the last ones, where they are forgotten in time.
const WAITING: usize = 16;

/// A client that listens.
struct Listener {
    /// What there is to tell.
    console: Console,
    /// Which kinds of it the client wants.
    kinds: BTreeSet<&'static str>,
    /// The id of the last change that it was told.
    last: u64,
    /// Where it hears.
    events: mpsc::Sender<Event>,
}

/// The client is gone.
struct Gone;

// === impl Console ===

impl Console {
    /// Tells a client of what happens from now on, or from where it has heard last.
    pub(super) fn events(&self, request: &Request) -> Result<Response, Fault> {
        let kinds = parameters::kinds(&request.query)?;
        let count = *self.0.builder.turnover().count().borrow();
        let last = request.last_event.as_ref().and_then(|id| id.parse().ok());
        let (events, heard) = mpsc::channel(WAITING);
        let listener = Listener {
            console: self.clone(),
            kinds,
            // An id that is still to come is of another process.
            last: last.filter(|last| *last <= count).unwrap_or(count),
            events,
        };
        let telling = listener.run();
        let telling = self.0.stop.clone().run_until_cancelled_owned(telling);
        self.0.tasks.spawn(telling);
        Ok(Response::Events(heard))
    }
}

// === impl Listener ===

impl Listener {
    /// Tells what happens until the client is gone.
    async fn run(mut self) {
        let mut count = self.console.0.builder.turnover().count();
        // What it has missed is told at once.
        count.mark_changed();
        let mut ticks = tokio::time::interval(EVERY);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let told = tokio::select! {
                () = self.events.closed() => Err(Gone),
                _ = ticks.tick(), if self.kinds.contains("status") => self.tell_status().await,
                Ok(()) = count.changed(), if self.kinds.contains("change") => {
                    self.tell_changes().await
                }
            };
            if told.is_err() {
                return;
            }
        }
    }

    /// Tells whether all is well.
    async fn tell_status(&self) -> Result<(), Gone> {
        let status = self.console.status().await;
        self.tell("status", None, &status).await
    }

    /// Tells of the names that came and went since the last one.
    async fn tell_changes(&mut self) -> Result<(), Gone> {
        let host = self.console.host();
        for dated in self.console.0.builder.turnover().since(self.last) {
            let told = change(&dated, &host);
            self.tell("change", Some(dated.id), &told).await?;
            self.last = dated.id;
        }
        Ok(())
    }

    /// Tells one thing, once the client has heard enough of what was before.
    async fn tell(
        &self,
        kind: &'static str,
        id: Option<u64>,
        told: &impl Serialize,
    ) -> Result<(), Gone> {
        let data = json(told);
        let sent = self.events.send(Event { kind, id, data }).await;
        sent.map_err(|_| Gone)
    }
}
