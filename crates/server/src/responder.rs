//! A worker without a socket.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use portolan_table::SnapshotGuard;
use portolan_table::Table;

use crate::Families;
use crate::Routing;
use crate::Transport;
use crate::clock::now;
use crate::fast::AHEAD;
use crate::fast::Ahead;
use crate::fast::Batch;
use crate::fast::Scratch;
use crate::fast::ShortWay;
use crate::fast::for_each;
use crate::handle;
use crate::handle::Step;
use crate::heard::Heard;
use crate::outcome;
use crate::received::Received;
use crate::received::Shared;
use crate::rotation::Rotation;

/// Answers messages as a UDP worker does, but for receiving and sending: what
/// benches measure.
pub struct Responder {
    /// What all listeners share.
    shared: Shared,
    /// Which block answers.
    routing: Routing,
    /// What is at hand.
    scratch: Scratch,
    /// The response in hand.
    out: Vec<u8>,
}

// === impl Responder ===

impl Responder {
    /// Answers from a table.
    pub fn new(table: Arc<Table>, families: Families, routing: Routing) -> Self {
        Self {
            shared: Shared {
                table,
                families,
                rotation: Rotation::default(),
                heard: Heard::default(),
            },
            routing,
            scratch: Scratch::default(),
            out: Vec::with_capacity(4096),
        }
    }

    /// Answers a batch of messages from one client, and hands each response to
    /// `respond`. What would have to be asked elsewhere is left out.
    pub fn respond(
        &mut self,
        messages: &[&[u8]],
        client: SocketAddr,
        mut respond: impl FnMut(&[u8]),
    ) {
        let snapshot: SnapshotGuard = self.shared.table.load();
        let now = now();
        let (scratch, out) = (&mut self.scratch, &mut self.out);
        let (shared, routing) = (&self.shared, &self.routing);
        let batch = Batch {
            shared,
            routing,
            snapshot: &snapshot,
        };
        for messages in messages.chunks(AHEAD) {
            let mut ahead = Ahead::default();
            batch.read(messages.iter().copied(), &mut scratch.qnames, &mut ahead);
            let Scratch {
                qnames,
                missed,
                tallies,
                ..
            } = scratch;
            let read = ahead.queries(qnames);
            for_each(messages.iter().zip(read), |(message, read)| {
                out.clear();
                let short_way = read.map_or(ShortWay::None, |read| {
                    batch.answer(read, message.len(), client.ip(), tallies, out)
                });
                let received = || Received {
                    message,
                    client,
                    local: client,
                    transport: Transport::Udp,
                    tcp_idle: 0,
                    now,
                    looked_at: now,
                    aliases: 0,
                    is_signed: false,
                };
                let step = handle::go_on(&batch, short_way, received, out, missed, tallies);
                if let Step::Respond = step {
                    respond(out);
                }
            });
        }
        if scratch.tallies.has_any() {
            scratch.tallies.flush(outcome::elapsed(now));
        }
    }
}

impl fmt::Debug for Responder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Responder")
            .field("routing", &self.routing)
            .finish_non_exhaustive()
    }
}
