//! What became of a query, for whoever watches.

use std::borrow::Cow;
use std::time::Duration;
use std::time::Instant;

use portolan_proto::Ede;
use portolan_proto::Flags;
use portolan_proto::Query;
use portolan_proto::Rcode;

use crate::Event;
use crate::Hooks;
use crate::received::Received;
use crate::tally::Count;
use crate::tally::Tallies;

/// One decision of a block: who answered, with which code.
#[derive(Debug)]
pub(crate) struct Outcome {
    /// Directive that answered.
    pub(crate) plugin: &'static str,
    /// Code of the response, which is in the buffer; `None` for silence.
    pub(crate) rcode: Option<Rcode>,
    /// What to tell the error log.
    pub(crate) error: Option<Cow<'static, str>>,
    /// The extended error of the response, where it has a text.
    pub(crate) ede: Option<(Ede, Cow<'static, str>)>,
}

// === impl Outcome ===

impl Outcome {
    /// A response that is no error.
    pub(crate) fn answered(plugin: &'static str, rcode: Rcode) -> Self {
        Self {
            plugin,
            rcode: Some(rcode),
            error: None,
            ede: None,
        }
    }

    /// The same, with something for the error log.
    pub(crate) fn because(self, error: impl Into<Cow<'static, str>>) -> Self {
        Self {
            error: Some(error.into()),
            ..self
        }
    }

    /// Tells metrics and logs.
    pub(crate) fn report(
        &self,
        hooks: &Hooks,
        tallies: Option<&mut Tallies>,
        query: &Query<'_>,
        received: &Received<'_>,
        out: &[u8],
    ) {
        let response = self.rcode.map_or(&[][..], |_| out);
        let mut event = event(query, received, self.plugin, self.rcode, response, None);
        // How long it took is told for the batch, where there is one.
        if tallies.is_none() || hooks.log.is_some() {
            event.duration = elapsed(received.now);
        }
        observe(hooks, &event, self.error.as_deref(), tallies);
    }
}

/// Describes a query and its response. How long it took is not said yet.
pub(crate) fn event<'a>(
    query: &'a Query<'a>,
    received: &Received<'a>,
    plugin: &'static str,
    rcode: Option<Rcode>,
    response: &'a [u8],
    upstream: Option<&'a str>,
) -> Event<'a> {
    let flags = match response.get(2..4) {
        Some([high, low]) => u16::from_be_bytes([*high, *low]),
        _ => 0,
    };
    Event {
        query,
        message: received.message,
        client: received.client,
        local: received.local,
        transport: received.transport,
        rcode,
        flags: Flags(flags),
        response,
        plugin,
        upstream,
        duration: Duration::ZERO,
    }
}

/// Hands an event to what watches the block: to the metrics at once, or with
/// the other tallies of a worker.
pub(crate) fn observe(
    hooks: &Hooks,
    event: &Event<'_>,
    error: Option<&str>,
    tallies: Option<&mut Tallies>,
) {
    match (&hooks.metrics, tallies) {
        (Some(metrics), Some(tallies)) => tallies.observe(metrics, Count::of(event)),
        (Some(metrics), None) => metrics.observe(event),
        (None, _) => {}
    }
    if let (Some(errors), Some(error)) = (&hooks.errors, error) {
        errors.report(event.query, event.rcode.unwrap_or(Rcode::SERVFAIL), error);
    }
    if let Some(log) = &hooks.log {
        log.log(event);
    }
}

/// Time since a message was read.
#[expect(
    clippy::disallowed_methods,
    reason = "the duration of a query is read off the clock"
)]
pub(crate) fn elapsed(since: Instant) -> Duration {
    Instant::now().saturating_duration_since(since)
}
