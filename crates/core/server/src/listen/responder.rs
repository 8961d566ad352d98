//! A UDP worker without a socket, for benchmarks.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use portolan_problems::RepeatedFailures;
use portolan_table::{RecordTable, SnapshotGuard};

use crate::clock::now;
use crate::fast::{
    FastPathContext, FastPathResult, MAX_PARSED_BATCH, ParsedQueryBatch, UdpWorkerBuffers,
    for_each_catching_panics,
};
use crate::local::rotation::RoundRobinCounters;
use crate::metrics::top_names::TopNamesSampler;
use crate::pipeline::handle::MessageDisposition;
use crate::pipeline::received::{ReceivedMessage, ServerState};
use crate::pipeline::{handle, outcome};
use crate::{ListenerRouting, ServerMetrics, Transport};

/// Answers messages as a UDP worker does, but without receiving or sending them. Used by
/// benchmarks.
pub struct QueryBatchResponder {
    shared: ServerState,
    routing: ListenerRouting,
    scratch: UdpWorkerBuffers,
    out: Vec<u8>,
}

impl QueryBatchResponder {
    /// Creates a responder that answers from `table`.
    pub fn new(table: Arc<RecordTable>, families: ServerMetrics, routing: ListenerRouting) -> Self {
        Self {
            shared: ServerState {
                client_failures: RepeatedFailures::default(),
                table,
                families,
                rotation: RoundRobinCounters::default(),
                top_names: TopNamesSampler::default(),
            },
            routing,
            scratch: UdpWorkerBuffers::default(),
            out: Vec::with_capacity(4096),
        }
    }

    /// Answers a batch of messages from one client, and passes each response to `respond`. Queries
    /// that need an upstream are skipped.
    pub fn respond(
        &mut self,
        messages: &[&[u8]],
        client: SocketAddr,
        mut respond: impl FnMut(&[u8]),
    ) {
        let snapshot: SnapshotGuard = self.shared.table.load();
        let now = now();
        let scratch = &mut self.scratch;
        let out = &mut self.out;
        let shared = &self.shared;
        let routing = &self.routing;
        let batch = FastPathContext {
            shared,
            routing,
            snapshot: &snapshot,
        };
        for messages in messages.chunks(MAX_PARSED_BATCH) {
            let mut parsed_batch = ParsedQueryBatch::default();
            batch.parse_batch(
                messages.iter().copied(),
                &mut scratch.qnames,
                &mut parsed_batch,
            );
            let UdpWorkerBuffers {
                qnames,
                missed,
                tallies,
                ..
            } = scratch;
            let parsed_queries = messages.iter().zip(parsed_batch.queries(qnames));
            for_each_catching_panics(parsed_queries, |(message, parsed)| {
                out.clear();
                let received = || ReceivedMessage {
                    message,
                    client,
                    local: client,
                    transport: Transport::Udp,
                    tcp_idle: 0,
                    now,
                    snapshot_time: now,
                    aliases: 0,
                    is_signed: false,
                    has_awaited_client: false,
                };
                let fast_path = parsed.map_or(FastPathResult::Fallback, |parsed| {
                    batch.answer(parsed, message.len(), client.ip(), received, tallies, out)
                });
                let disposition = handle::continue_after_fast_path(
                    &batch, fast_path, received, out, missed, tallies,
                );
                if let MessageDisposition::Respond = disposition {
                    respond(out);
                }
            });
        }
        if scratch.tallies.has_any() {
            scratch.tallies.flush(outcome::elapsed(now));
        }
    }
}

impl fmt::Debug for QueryBatchResponder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("QueryBatchResponder")
            .field("routing", &self.routing)
            .finish_non_exhaustive()
    }
}
