//! Per-listener settings that apply before a query reaches a server block.

use std::num::NonZeroU32;
use std::sync::Arc;

use portolan_certificates::ServerTls;

use crate::RateLimiter;
use crate::proxyproto::TrustedProxies;
use crate::timeouts::ConnectionTimeouts;

/// The settings of a listener that apply before a query reaches a server block. After a reload,
/// they apply to newly opened connections.
#[derive(Clone, Debug, Default)]
pub struct ListenerSettings {
    /// The timeouts and the query limit of the listener's connections.
    pub timeouts: ConnectionTimeouts,
    /// The TLS configuration; `None` for plain DNS, or if a proxy terminates TLS.
    pub tls: Option<Arc<ServerTls>>,
    /// The proxies that are trusted to report client addresses.
    pub proxies: Option<TrustedProxies>,
    /// Limits the responses to remote clients over UDP.
    pub rate_limiter: Option<Arc<RateLimiter>>,
    /// The maximum number of connections; `None` to apply only the limit across all listeners.
    pub max_connections: Option<NonZeroU32>,
    /// The maximum number of concurrent streams of a QUIC connection; `None` for 256.
    pub max_streams: Option<NonZeroU32>,
}
