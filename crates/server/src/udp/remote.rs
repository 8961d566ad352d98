//! Answers UDP queries from outside the local networks, within the [rate limits](crate::rrl).

use std::sync::Arc;

use portolan_proto::{Query as DnsQuery, Rcode, ResponseWriter};

use super::inbox::Query;
use super::peer::Peer;
use super::{Outgoing, Worker};
use crate::clock::now;
use crate::fast::{Batch, Read, ShortWay};
use crate::handle::{self, Step};
use crate::received::Received;
use crate::rrl::RateLimiter;
use crate::tally::Tallies;

/// One query of a remote client.
pub(super) struct RemoteQuery<'a, 'm, 's, P> {
    /// The datagram, whose sender gets the response. Behind a proxy that is not the client.
    pub(super) datagram: &'a Query<P>,
    pub(super) received: Received<'a>,
    /// The query as the fast path has read it, if it may take that path.
    pub(super) read: Option<Read<'a, 'm, 's>>,
}

// === impl Worker ===

impl Worker {
    /// Answers a remote query. `response` is a scratch buffer.
    #[inline(never)]
    pub(super) fn answer_remote<P: Peer>(
        &self,
        batch: &Batch<'_>,
        limiter: &Arc<RateLimiter>,
        query: RemoteQuery<'_, '_, '_, P>,
        (response, tallies): (&mut Vec<u8>, &mut Tallies),
        outgoing: &mut Outgoing<P>,
    ) {
        let RemoteQuery {
            datagram,
            received,
            read,
        } = query;
        let (peer, local) = (datagram.peer, datagram.local);
        response.clear();
        let Some(admission) = limiter.admit(batch.routing.zones(), &received) else {
            return;
        };
        let step = if admission.is_malformed
            && let Ok(query) = DnsQuery::read(received.message)
        {
            self.shared.families.malformed.inc();
            ResponseWriter::bare(response, query.id, query.flags, Rcode::FORMERR);
            Step::Respond
        } else {
            let (size, client) = (received.message.len(), received.client.ip());
            let short_way = read.map_or(ShortWay::None, |read| {
                batch.answer(read, size, client, tallies, response)
            });
            handle::go_on(batch, short_way, || received, response, &mut None, tallies)
        };
        match step {
            Step::Respond => {
                if admission.finish(response, received.now) {
                    outgoing.outbox.push(response, peer, local);
                }
            }
            Step::Resolve(pending) => {
                let send = self.sender(peer.to_std(), local);
                self.queries
                    .spawn(&self.shared, pending, None, move |response| {
                        let mut response = response.to_vec();
                        if admission.finish(&mut response, now()) {
                            send(&response);
                        }
                    });
            }
            Step::Silent | Step::Transfer(_) => {}
        }
    }
}
