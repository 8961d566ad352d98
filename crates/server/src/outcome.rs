//! What became of a query, for whoever watches.

use std::borrow::Cow;
use std::time::Duration;
use std::time::Instant;

use portolan_proto::Ede;
use portolan_proto::Flags;
use portolan_proto::Query;
use portolan_proto::Rcode;

use crate::BlockHooks;
use crate::QueryEvent;
use crate::received::ReceivedMessage;
use crate::tally::QuerySample;
use crate::tally::WorkerMetrics;

/// One decision of a block: who answered, with which code.
#[derive(Debug)]
pub(crate) struct QueryOutcome {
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

impl QueryOutcome {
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
    pub(crate) fn with_error(self, error: impl Into<Cow<'static, str>>) -> Self {
        Self {
            error: Some(error.into()),
            ..self
        }
    }

    /// Tells metrics and logs.
    pub(crate) fn report(
        &self,
        hooks: &BlockHooks,
        tallies: Option<&mut WorkerMetrics>,
        query: &Query<'_>,
        received: &ReceivedMessage<'_>,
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
    received: &ReceivedMessage<'a>,
    plugin: &'static str,
    rcode: Option<Rcode>,
    response: &'a [u8],
    upstream: Option<&'a str>,
) -> QueryEvent<'a> {
    let flags = match response.get(2..4) {
        Some([high, low]) => u16::from_be_bytes([*high, *low]),
        _ => 0,
    };
    QueryEvent {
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
    hooks: &BlockHooks,
    event: &QueryEvent<'_>,
    error: Option<&str>,
    tallies: Option<&mut WorkerMetrics>,
) {
    match (&hooks.metrics, tallies) {
        (Some(metrics), Some(tallies)) => tallies.observe(metrics, QuerySample::from_event(event)),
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
