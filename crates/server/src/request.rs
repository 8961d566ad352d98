//! A question, and who asks it.

use std::net::SocketAddr;

use portolan_proto::Query;

use crate::Transport;

/// What guards, stages and finishers are told of a query.
#[derive(Clone, Copy, Debug)]
pub struct DnsRequest<'a> {
    /// The query.
    pub query: &'a Query<'a>,
    /// Who asks.
    pub client: SocketAddr,
    /// Where the query was received.
    pub local: SocketAddr,
    /// How it came.
    pub transport: Transport,
}
