//! The result of forwarding a query: an answer or an error.

use std::sync::Arc;

use portolan_proto::{ExtendedDnsError, Message, Rcode, Rtype, Section};

/// A response from an upstream or the cache, ready to be sent to the client.
#[derive(Clone, Debug)]
pub struct ForwardAnswer {
    /// The upstream's message, with the TTLs that the client should get.
    pub message: Message,
    /// The extended DNS error to add: our own for a stale answer or a cached failure, otherwise the
    /// upstream's.
    pub ede: Option<ExtendedDnsError>,
    /// The upstream that answered, as `address:port`; `None` for a cached answer or a special-use
    /// name.
    pub upstream: Option<Arc<str>>,
}

/// The reason why a query could not be forwarded, and the response code for the client.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct ForwardError {
    /// The response code for the client: SERVFAIL or REFUSED.
    pub rcode: Rcode,
    /// The extended DNS error for clients that support EDNS.
    pub ede: Option<ExtendedDnsError>,
    /// A description of the error for the log.
    pub message: String,
}

impl ForwardAnswer {
    pub(crate) fn from_upstream(message: Message, upstream: Arc<str>) -> Self {
        Self {
            ede: message.ede(),
            message,
            upstream: Some(upstream),
        }
    }

    /// Returns whether `message` has an alias whose target the upstream does not know, so that the server
    /// may look for it elsewhere. NODATA for type A counts, because compact denial (RFC 9824) looks like that.
    #[inline]
    pub fn has_dangling_alias(message: &Message) -> bool {
        let mut answers = message
            .records()
            .take_while(|record| record.section == Section::Answer);
        if answers
            .next()
            .is_none_or(|first| !matches!(first.rtype, Rtype::CNAME | Rtype::DNAME))
        {
            return false;
        }
        match message.rcode() {
            Rcode::NXDOMAIN => true,
            Rcode::NOERROR => {
                answers.all(|record| record.rtype != Rtype::A)
                    && message
                        .question()
                        .is_some_and(|(_, qtype, _)| qtype == Rtype::A)
            }
            _ => false,
        }
    }
}

impl ForwardError {
    /// Creates the error for a query that no upstream answered.
    pub(crate) fn unreachable(message: String) -> Self {
        Self {
            rcode: Rcode::SERVFAIL,
            ede: Some(ExtendedDnsError::NO_REACHABLE_AUTHORITY),
            message,
        }
    }

    /// Creates the error for upstreams that are reachable but send unusable responses (RFC 8914
    /// §4.24).
    pub(crate) fn network(message: String) -> Self {
        Self {
            ede: Some(ExtendedDnsError::NETWORK_ERROR),
            ..Self::unreachable(message)
        }
    }

    /// Creates the error for a query that is caught in a forwarding loop.
    pub(crate) fn looped() -> Self {
        Self::network("forwarding loop: the upstreams send queries back to this server".into())
    }

    /// Returns whether the upstreams caused the error.
    pub(crate) fn is_upstream_error(&self) -> bool {
        matches!(
            self.ede,
            Some(ExtendedDnsError::NO_REACHABLE_AUTHORITY | ExtendedDnsError::NETWORK_ERROR)
        )
    }

    /// Creates the error for exceeding the limit on concurrent queries.
    pub(crate) fn overload(maximum: usize) -> Self {
        Self {
            rcode: Rcode::REFUSED,
            ede: None,
            message: format!("concurrent queries exceeded maximum {maximum}"),
        }
    }

    /// Creates the error for a zone transfer request, which is never forwarded.
    pub(crate) fn transfer() -> Self {
        Self {
            rcode: Rcode::REFUSED,
            ede: None,
            message: "zone transfers are not forwarded".into(),
        }
    }

    /// Creates the error for a name that no `forward` directive matches.
    pub(crate) fn no_stanza() -> Self {
        Self {
            rcode: Rcode::SERVFAIL,
            ede: None,
            message: "no next plugin found".into(),
        }
    }
}
