//! A message that has been read, and what it takes to answer it.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use portolan_proto::OPTION_NSID;
use portolan_proto::OPTION_TCP_KEEPALIVE;
use portolan_proto::Query;
use portolan_table::RecordTable;

use crate::DnsRequest;
use crate::Families;
use crate::RuntimeBlock;
use crate::Transport;
use crate::rotation::RotationCounters;
use crate::top_names::TopNames;
use crate::writer::ResponseParams;
use crate::writer::UDP_PAYLOAD;

/// What all listeners share while they answer.
pub(crate) struct ServerState {
    /// The record table.
    pub(crate) table: Arc<RecordTable>,
    /// What is counted.
    pub(crate) families: Families,
    /// Which address is first in which answer.
    pub(crate) rotation: RotationCounters,
    /// Names that clients ask for, while somebody watches.
    pub(crate) top_names: TopNames,
}

/// A message and where it came from.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReceivedMessage<'a> {
    /// The octets.
    pub(crate) message: &'a [u8],
    /// Who sent them.
    pub(crate) client: SocketAddr,
    /// Address and port they were sent to.
    pub(crate) local: SocketAddr,
    /// How they came.
    pub(crate) transport: Transport,
    /// Idle time of the connection in units of 100 ms.
    pub(crate) tcp_idle: u16,
    /// When they were read.
    pub(crate) now: Instant,
    /// When the table was looked at, or sooner.
    pub(crate) snapshot_time: Instant,
    /// How many aliases led from the client's question to this one.
    pub(crate) aliases: u8,
    /// Whether the client's query had a valid TSIG signature.
    pub(crate) is_signed: bool,
}

// === impl Received ===

impl ReceivedMessage<'_> {
    /// The query as guards, stages and finishers see it.
    pub(crate) fn request<'q>(&self, query: &'q Query<'q>) -> DnsRequest<'q> {
        DnsRequest {
            query,
            client: self.client,
            local: self.local,
            transport: self.transport,
        }
    }
}

/// What a response of a block, if there is one, to `query` has beyond its records.
pub(crate) fn response_params<'a>(
    block: Option<&'a RuntimeBlock>,
    query: &Query<'_>,
    received: &ReceivedMessage<'_>,
) -> ResponseParams<'a> {
    let tcp = matches!(received.transport, Transport::Tcp | Transport::Tls);
    // RFC 7828 §3.2.1: over TCP only, and only to a client that sent it.
    let has_option = |option| {
        let edns = query.edns.as_ref();
        edns.is_some_and(|edns| edns.options.find(option).is_some())
    };
    let keepalive = tcp && has_option(OPTION_TCP_KEEPALIVE);
    let nsid = block.and_then(RuntimeBlock::nsid);
    let is_compact = |block: &RuntimeBlock| {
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
        recursion_available: block.is_some_and(RuntimeBlock::recursion_available),
        tcp_keepalive: keepalive.then_some(received.tcp_idle),
        ede: None,
        nsid: nsid.filter(|_| has_option(OPTION_NSID)),
        compact_ok: query.compact_ok() && block.is_some_and(is_compact),
    }
}
