//! Query filters: directives that see a query before any stage answers it.

use std::fmt;
use std::sync::Arc;

use portolan_proto::{DecodedReply, ExtendedDnsError, Flags, Name, Rcode};

use crate::DnsRequest;

/// A directive that allows, denies or rewrites queries before they are answered, such as `acl` or
/// `rewrite`.
pub trait QueryFilter: fmt::Debug + Send + Sync {
    /// Returns the name of the directive, for metrics and logs.
    fn plugin(&self) -> &'static str;

    /// Decides whether a query passes, is rejected or is rewritten.
    fn check(&self, request: &DnsRequest<'_>) -> QueryFilterVerdict;

    /// Returns `false` only if [`check`](Self::check) would let the query pass unchanged, so that
    /// the fast path may skip the filter. Updates no metrics.
    fn may_apply(&self, _: &DnsRequest<'_>) -> bool {
        true
    }

    /// Updates the metrics for a query that skipped the filter, as `check` would have.
    fn count_skipped(&self) {}

    /// Returns whether the filter has access rules that apply not only to the queried name, but
    /// also to the other names in a response.
    fn controls_access(&self) -> bool {
        false
    }

    /// Returns whether the filter's access rules would let a query pass, without updating metrics.
    fn permits(&self, _: &DnsRequest<'_>) -> bool {
        true
    }

    /// Returns the codes of the EDNS options to pass on to upstreams. All other options are
    /// removed.
    fn passed_options(&self) -> Vec<u16> {
        Vec::new()
    }

    /// Returns a copy of the filter that updates no metrics, for queries that do not come from a
    /// client. Returns `None` if the filter has no metrics.
    fn without_metrics(&self) -> Option<Arc<dyn QueryFilter>> {
        None
    }

    /// Returns the maximum size of a UDP response in octets, if the directive sets one.
    fn udp_limit(&self) -> Option<u16> {
        None
    }
}

/// A query filter's decision about a query.
#[derive(Debug)]
pub enum QueryFilterVerdict {
    /// Let the query pass.
    Pass,
    /// Send no response.
    Drop,
    /// Respond without records.
    Deny {
        /// Response code.
        rcode: Rcode,
        /// The extended DNS error for clients that use EDNS.
        ede: ExtendedDnsError,
    },
    /// Fail the query with this error message.
    Fail(String),
    /// Process another query in place of this one.
    Rewrite(RewrittenQuery),
}

/// A query that a filter substitutes for the client's query.
#[derive(Debug)]
pub struct RewrittenQuery {
    /// Flags of the query.
    pub flags: Flags,
    /// Name, type and class in wire form.
    pub question: Vec<u8>,
    /// Replacement EDNS options in wire form; `None` to keep the client's.
    pub options: Option<Vec<u8>>,
    /// The transformation that turns the response into one for the client's query.
    pub revert: Arc<dyn ResponseRewriter>,
}

/// A transformation that turns the response to a rewritten query into a response to the original
/// query.
pub trait ResponseRewriter: fmt::Debug + Send + Sync {
    /// Rewrites the response's records and flags. The caller restores the question section.
    fn revert(&self, reply: &mut DecodedReply);

    /// Returns whether this rewriter can change CNAME targets.
    fn redirects(&self) -> bool {
        false
    }

    /// Returns the name that replaces the CNAME `target`, or `None` if no rule matches it. The name
    /// is resolved even if it equals `target`.
    fn redirect(&self, _target: &Name) -> Option<Name> {
        None
    }
}
