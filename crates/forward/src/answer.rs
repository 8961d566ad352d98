//! The answer to a question, or why there is none.

use std::sync::Arc;

use portolan_proto::Ede;
use portolan_proto::Message;
use portolan_proto::Rcode;

/// A response to pass on.
#[derive(Clone, Debug)]
pub struct ForwardAnswer {
    /// The upstream's message, its TTLs as they are to be sent.
    pub message: Message,
    /// Extended error to add: ours if the answer is stale or a cached
    /// failure, else the upstream's.
    pub ede: Option<Ede>,
    /// The upstream that gave it, as `address:port`; `None` for an answer from the
    /// cache, or about a special-use name.
    pub upstream: Option<Arc<str>>,
}

/// Why there is no response to pass on.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct ForwardError {
    /// What the client is told: SERVFAIL or REFUSED.
    pub rcode: Rcode,
    /// Why, for a client that speaks EDNS.
    pub ede: Option<Ede>,
    /// Why, for the log.
    pub message: String,
}

// === impl Answer ===

impl ForwardAnswer {
    /// The answer that an upstream gave.
    pub(crate) fn from_upstream(message: Message, upstream: Arc<str>) -> Self {
        Self {
            ede: message.ede(),
            message,
            upstream: Some(upstream),
        }
    }
}

// === impl Failure ===

impl ForwardError {
    /// No upstream gave an answer.
    pub(crate) fn unreachable(message: String) -> Self {
        Self {
            rcode: Rcode::SERVFAIL,
            ede: Some(Ede::NO_REACHABLE_AUTHORITY),
            message,
        }
    }

    /// Upstreams can be reached, and what they say is of no use (RFC 8914
    /// §4.24).
    pub(crate) fn network(message: String) -> Self {
        Self {
            ede: Some(Ede::NETWORK_ERROR),
            ..Self::unreachable(message)
        }
    }

    /// The question is in a forwarding loop.
    pub(crate) fn looped() -> Self {
        Self::network("forwarding loop: the upstreams send queries back to this server".into())
    }

    /// Whether the fault is that of upstreams.
    pub(crate) fn is_upstream_error(&self) -> bool {
        matches!(
            self.ede,
            Some(Ede::NO_REACHABLE_AUTHORITY | Ede::NETWORK_ERROR)
        )
    }

    /// Too much is asked at once.
    pub(crate) fn overload(maximum: usize) -> Self {
        Self {
            rcode: Rcode::REFUSED,
            ede: None,
            message: format!("concurrent queries exceeded maximum {maximum}"),
        }
    }

    /// A zone transfer is asked for.
    pub(crate) fn transfer() -> Self {
        Self {
            rcode: Rcode::REFUSED,
            ede: None,
            message: "zone transfers are not forwarded".into(),
        }
    }

    /// No stanza is there for the name.
    pub(crate) fn no_stanza() -> Self {
        Self {
            rcode: Rcode::SERVFAIL,
            ede: None,
            message: "no next plugin found".into(),
        }
    }
}
