//! What a listener does before a query reaches a block.

use std::num::NonZeroU32;
use std::sync::Arc;

use portolan_certificates::ServerTls;

use crate::RateLimiter;
use crate::TimeoutOverrides;
use crate::TrustedProxies;

/// What a listener does before a query reaches a block. A reload changes it for the
/// connections that are opened afterwards.
#[derive(Clone, Debug, Default)]
pub struct ListenerSettings {
    /// What its connections may take.
    pub timeouts: TimeoutOverrides,
    /// How they are encrypted; `None` for plain DNS, and where a proxy ends TLS.
    pub tls: Option<Arc<ServerTls>>,
    /// Proxies that tell who their clients are.
    pub proxies: Option<TrustedProxies>,
    /// Limits the responses to remote clients over UDP.
    pub rate_limiter: Option<Arc<RateLimiter>>,
    /// Most connections; `None` for as many as all listeners may have together.
    pub max_connections: Option<NonZeroU32>,
    /// Most streams of a QUIC connection; `None` for 256.
    pub max_streams: Option<NonZeroU32>,
}
