//! Answers UDP queries from outside the local networks, within the [rate
//! limits](crate::listen::rrl).

use std::sync::Arc;

use portolan_proto::{Query as DnsQuery, Rcode, ResponseWriter};

use super::inbox::QueryDatagram;
use super::peer::PeerAddr;
use super::{UdpWorker, UdpWorkerSender};
use crate::clock::now;
use crate::fast::{FastPathContext, FastPathResult, ParsedQuery};
use crate::listen::rrl::{RateLimitTicket, RateLimiter};
use crate::metrics::tally::WorkerMetrics;
use crate::pipeline::handle::{
    MessageDisposition, {self},
};
use crate::pipeline::received::ReceivedMessage;

/// A UDP query from a client outside the local networks, to which rate limits apply.
pub(super) struct RemoteClientQuery<'a, 'm, 's, P> {
    /// The received datagram. The response goes to its sender, which may be a proxy rather than the
    /// client.
    pub(super) datagram: &'a QueryDatagram<P>,
    pub(super) received: ReceivedMessage<'a>,
    /// The query as parsed for the fast path, or `None` if it cannot take that path.
    pub(super) parsed: Option<ParsedQuery<'a, 'm, 's>>,
}

impl UdpWorker {
    /// Answers a remote query, unless the rate limits drop it or its response. `response`
    /// is a scratch buffer.
    #[inline(never)]
    pub(super) fn answer_remote<P: PeerAddr>(
        &self,
        batch: &FastPathContext<'_>,
        limiter: &Arc<RateLimiter>,
        query: RemoteClientQuery<'_, '_, '_, P>,
        response: &mut Vec<u8>,
        tallies: &mut WorkerMetrics,
        outgoing: &mut UdpWorkerSender<P>,
    ) {
        let RemoteClientQuery {
            datagram,
            received,
            parsed,
        } = query;
        let peer = datagram.peer;
        let local = datagram.local;
        response.clear();
        let Some(admission) = limiter.admit(batch.routing.zones(), &received) else {
            return;
        };

        let disposition = if admission.has_malformed_cookie
            && let Ok(query) = DnsQuery::read(received.message)
        {
            self.shared.families.malformed.inc();
            ResponseWriter::header_only(response, query.id, query.flags, Rcode::FORMERR);
            MessageDisposition::Respond
        } else {
            let size = received.message.len();
            let client = received.client.ip();
            let fast_path = parsed.map_or(FastPathResult::Fallback, |parsed| {
                batch.answer(parsed, size, client, || received, tallies, response)
            });
            handle::continue_after_fast_path(
                batch,
                fast_path,
                || received,
                response,
                &mut None,
                tallies,
            )
        };

        let send_limited = |admission: RateLimitTicket| {
            let send = self.response_sender(peer.to_std(), local);
            move |response: &[u8]| {
                let mut response = response.to_vec();
                if admission.finish(&mut response, now()) {
                    send(&response);
                }
            }
        };
        match disposition {
            MessageDisposition::Respond => {
                if admission.finish(response, received.now) {
                    outgoing.outbox.push(response, peer, local);
                }
            }
            MessageDisposition::Resolve(pending) => {
                let respond = send_limited(admission);
                self.queries.spawn(&self.shared, pending, None, respond);
            }
            // A client that has a key must learn that its update was applied. The response is no
            // larger than such an update, apart from the text of an error.
            MessageDisposition::Update(update) if update.is_signed() => {
                self.await_update(update, datagram);
            }
            MessageDisposition::Update(update) => {
                self.queries.spawn_update(update, send_limited(admission));
            }
            MessageDisposition::NoResponse | MessageDisposition::Transfer(_) => {}
        }
    }
}
