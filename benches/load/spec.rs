//! The parameters and results of one run of the load generator.

use std::net::SocketAddr;
use std::time::Duration;

use super::encrypted::EncryptedTransport;

/// The transport, socket count and pacing of the generated queries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LoadShape {
    /// 192 sockets with one query outstanding each, like many separate clients.
    Many,
    /// This many sockets with one query outstanding each.
    Sockets(usize),
    /// 8 sockets with bursts of up to 24 queries, like forwarders.
    Few,
    /// 32 TCP connections with one query outstanding each.
    Tcp,
    /// A new TCP connection for each query, one at a time.
    Connections,
    /// 10 encrypted connections with one query outstanding each.
    Encrypted(EncryptedTransport),
    /// Back-to-back TLS handshakes without queries.
    Handshakes,
    /// 8 sockets in an open loop, with this interval between queries.
    Paced(Duration),
    /// Like `Paced`, for a client that shares its core: its own delays are not measured.
    Stamped(Duration),
}

/// The set of names that a load run queries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NameSelection {
    /// This many known names, queried repeatedly.
    Known(u32),
    /// Like `Known`, and the address in each response is checked.
    Verified(u32),
    /// Names that are unique to the round with this number, each queried once.
    Unknown(u32),
    /// This many names that do not exist in the zone.
    Absent(u32),
    /// This many names of the block list.
    Listed(u32),
    /// This one name.
    Only(&'static str),
    /// Like `Known`, with queries for AAAA records. Each response must have one.
    Translated(u32),
    /// Of ten queries, seven are for this many known names, two for the block list and one for a container.
    Mixed(u32),
}

/// The parameters of one run of the load generator.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LoadSpec {
    pub(crate) server: SocketAddr,
    pub(crate) shape: LoadShape,
    pub(crate) selection: NameSelection,
    /// Whether queries have an OPT record.
    pub(crate) edns: bool,
    /// The duration in milliseconds. 0 means until each name has been queried once.
    pub(crate) milliseconds: u32,
}

/// The response counts and latencies of one run of the load generator.
#[derive(Debug, Default)]
pub(crate) struct LoadResults {
    /// The number of responses with the expected code.
    pub(crate) good: u32,
    /// The number of other responses.
    pub(crate) bad: u32,
    /// The number of queries without a response.
    pub(crate) lost: u32,
    pub(crate) duration: Duration,
    /// The CPU time of the load generator.
    pub(crate) client_time: Duration,
    /// The latency of each response. Only open-loop loads measure it.
    pub(crate) latencies: Vec<Duration>,
}
