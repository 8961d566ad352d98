//! The view of a query that filters and stages receive.

use std::net::SocketAddr;

use portolan_proto::Query;

use crate::Transport;

/// A query with its client and transport, as passed to query filters, stages and response filters.
#[derive(Clone, Copy, Debug)]
pub struct DnsRequest<'a> {
    /// The parsed query.
    pub query: &'a Query<'a>,
    /// The client's address and port.
    pub client: SocketAddr,
    /// The local address and port that received the query.
    pub local: SocketAddr,
    /// The transport over which the query arrived.
    pub transport: Transport,
}
