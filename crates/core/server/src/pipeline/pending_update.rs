//! Dynamic updates that wait for their handler, and the response to an update.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;

use portolan_proto::Query;

use crate::block::tsig::TsigResponseSigner;
use crate::pipeline::outcome::QueryOutcome;
use crate::pipeline::received::{ReceivedMessage, response_params};
use crate::pipeline::writer::{self, ResponseParams};
use crate::{RuntimeServerBlock, ServerBlockTelemetry, UpdateResponse};

/// The name of the directive that answers updates, for metrics and logs.
pub(crate) const UPDATE_PLUGIN: &str = "dynupdate";

/// An update that its handler has not finished yet.
///
/// Unlike a pending query it is never evicted or timed out, because the handler would apply it
/// anyway and the client would be told that it failed.
pub(crate) struct PendingUpdate {
    block: Arc<RuntimeServerBlock>,
    message: Vec<u8>,
    /// The details of how the update was received, without the message.
    received: ReceivedMessage<'static>,
    signing: Option<TsigResponseSigner>,
    result: Pin<Box<dyn Future<Output = UpdateResponse> + Send>>,
}

/// The data that is needed to write and report the response to an update.
pub(crate) struct UpdateResponder<'a> {
    /// The server block of the update's zone, if there is one.
    pub(crate) block: Option<&'a RuntimeServerBlock>,
    pub(crate) hooks: &'a ServerBlockTelemetry,
    /// The update, with its zone section as the question.
    pub(crate) query: &'a Query<'a>,
    pub(crate) received: &'a ReceivedMessage<'a>,
}

impl PendingUpdate {
    /// Copies an update out of the receive buffer. `result` is the future of its handler.
    pub(crate) fn new(
        block: Arc<RuntimeServerBlock>,
        received: &ReceivedMessage<'_>,
        signing: Option<TsigResponseSigner>,
        result: Pin<Box<dyn Future<Output = UpdateResponse> + Send>>,
    ) -> Self {
        Self {
            block,
            message: received.message.to_vec(),
            received: ReceivedMessage {
                message: &[],
                ..*received
            },
            signing,
            result,
        }
    }

    /// Returns whether the update has a valid signature.
    pub(crate) fn is_signed(&self) -> bool {
        self.signing.is_some()
    }

    /// Waits for the handler, and returns the response.
    pub(crate) async fn finish(self) -> Option<Vec<u8>> {
        let outcome = self.result.await.into();
        // This cannot fail, because the message has been parsed before.
        let query = &Query::read_update(&self.message).ok()?;
        let responder = UpdateResponder {
            block: Some(&self.block),
            hooks: self.block.hooks(),
            query,
            received: &ReceivedMessage {
                message: &self.message,
                ..self.received
            },
        };
        let mut out = Vec::new();
        responder.respond(&outcome, self.signing, &mut out);
        Some(out)
    }
}

impl UpdateResponder<'_> {
    /// Reports the outcome to the metrics and logs, and writes and signs its response, if any.
    pub(crate) fn respond(
        &self,
        outcome: &QueryOutcome,
        signing: Option<TsigResponseSigner>,
        out: &mut Vec<u8>,
    ) {
        let Some(rcode) = outcome.rcode else {
            outcome.report(self.hooks, None, self.query, self.received, &[]);
            return;
        };
        let params = ResponseParams {
            // RFC 2136 §2.2: the bit that is RA in a query is reserved.
            recursion_available: false,
            ede: outcome.extended_error(),
            ..response_params(self.block, self.query, self.received)
        };
        // RFC 2136 §3.8 allows the other sections to be left out. Clients match the zone section.
        writer::empty(out, self.query, &params, rcode, false);
        let room = signing.as_ref().map_or(0, TsigResponseSigner::room);
        if out.len() + room > params.limit {
            // A truncated response would lose its code, and make the client send the update again.
            let ede = params.ede.map(|(code, _)| (code, ""));
            writer::empty(
                out,
                self.query,
                &ResponseParams { ede, ..params },
                rcode,
                false,
            );
        }
        outcome.report(self.hooks, None, self.query, self.received, out);
        if let Some(mut signing) = signing {
            signing.sign(out);
        }
    }
}

impl From<UpdateResponse> for QueryOutcome {
    fn from(response: UpdateResponse) -> Self {
        Self {
            ede: response.ede.map(|(code, text)| (code, text.into())),
            ..Self::answered(UPDATE_PLUGIN, response.rcode)
        }
    }
}

impl fmt::Debug for PendingUpdate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PendingUpdate")
            .field("client", &self.received.client)
            .finish_non_exhaustive()
    }
}
