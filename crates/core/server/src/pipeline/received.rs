//! A received message, and the shared state needed to answer it.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use portolan_problems::RepeatedFailures;
use portolan_proto::{OPTION_NSID, OPTION_TCP_KEEPALIVE, Query};
use portolan_table::RecordTable;

use crate::local::rotation::RoundRobinCounters;
use crate::metrics::top_names::TopNamesSampler;
use crate::pipeline::writer::{ResponseParams, UDP_PAYLOAD};
use crate::{DnsRequest, RuntimeServerBlock, ServerMetrics, Transport};

/// The state that all listeners share to answer queries.
pub(crate) struct ServerState {
    pub(crate) table: Arc<RecordTable>,
    pub(crate) families: ServerMetrics,
    /// The round-robin counters for the order of addresses.
    pub(crate) rotation: RoundRobinCounters,
    /// The sampler of the most frequently queried names.
    pub(crate) top_names: TopNamesSampler,
    /// The requests that keep failing because a client is set up wrongly.
    pub(crate) client_failures: RepeatedFailures,
}

/// A DNS message with the details of how it was received.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReceivedMessage<'a> {
    pub(crate) message: &'a [u8],
    /// The client's address and port.
    pub(crate) client: SocketAddr,
    /// The local address and port that received the message.
    pub(crate) local: SocketAddr,
    pub(crate) transport: Transport,
    /// The idle timeout of the connection, in units of 100 ms.
    pub(crate) tcp_idle: u16,
    /// The time at which the message was read.
    pub(crate) now: Instant,
    /// A lower bound on the time at which the record table snapshot for this query was taken.
    pub(crate) snapshot_time: Instant,
    /// The number of CNAMEs that were followed from the client's question to this one.
    pub(crate) aliases: u8,
    /// Whether the client's query had a valid TSIG signature.
    pub(crate) is_signed: bool,
    /// Whether the query has waited for the lookup of its client, which it does only once.
    pub(crate) has_awaited_client: bool,
}

impl ReceivedMessage<'_> {
    /// Returns the view of `query` that filters and stages receive.
    pub(crate) fn request<'q>(&self, query: &'q Query<'q>) -> DnsRequest<'q> {
        DnsRequest {
            query,
            client: self.client,
            local: self.local,
            transport: self.transport,
        }
    }
}

/// Returns the parameters of the response to `query`: its size limit, RA flag and EDNS options.
/// `block` is `None` if no block matches.
pub(crate) fn response_params<'a>(
    block: Option<&'a RuntimeServerBlock>,
    query: &Query<'_>,
    received: &ReceivedMessage<'_>,
) -> ResponseParams<'a> {
    let tcp = matches!(received.transport, Transport::Tcp | Transport::Tls);
    // RFC 7828 §3.2.1: over TCP only, and only to a client that sent it.
    let has_option = |option| {
        query
            .edns
            .as_ref()
            .is_some_and(|edns| edns.options.find(option).is_some())
    };
    let keepalive = tcp && has_option(OPTION_TCP_KEEPALIVE);
    let nsid = match block.and_then(RuntimeServerBlock::nsid) {
        Some(nsid) if has_option(OPTION_NSID) => Some(nsid),
        _ => None,
    };
    let is_compact = |block: &RuntimeServerBlock| {
        block
            .zones()
            .iter()
            .any(|zones| zones.denies_compactly(&query.qname))
    };
    ResponseParams {
        limit: if received.transport != Transport::Udp {
            usize::from(u16::MAX)
        } else {
            let client = received.client.ip();
            query.udp_limit(block.map_or(UDP_PAYLOAD, |block| block.udp_payload(client)))
        },
        recursion_available: block.is_some_and(RuntimeServerBlock::recursion_available),
        tcp_keepalive: keepalive.then_some(received.tcp_idle),
        ede: None,
        nsid,
        compact_ok: query.compact_ok() && block.is_some_and(is_compact),
    }
}
