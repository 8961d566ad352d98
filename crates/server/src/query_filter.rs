//! Guards: they see a question before anything answers it.

use std::fmt;
use std::sync::Arc;

use portolan_proto::DecodedReply;
use portolan_proto::Ede;
use portolan_proto::Flags;
use portolan_proto::Name;
use portolan_proto::Rcode;

use crate::DnsRequest;

/// A directive that lets questions pass, or does not, or has another one asked.
pub trait QueryFilter: fmt::Debug + Send + Sync {
    /// Name of the directive, for metrics and logs.
    fn plugin(&self) -> &'static str;

    /// What is to be done about a question.
    fn check(&self, request: &DnsRequest<'_>) -> FilterVerdict;

    /// Returns whether the guard has rules that also apply to the other names in a response.
    fn controls_access(&self) -> bool {
        false
    }

    /// Returns whether those rules would let a query pass. Nothing is counted.
    fn permits(&self, _: &DnsRequest<'_>) -> bool {
        true
    }

    /// Codes of the EDNS options that go on to upstreams. Others end here.
    fn passed_options(&self) -> Vec<u16> {
        Vec::new()
    }

    /// The same for questions that no client asks: it counts nothing. `None` if this one
    /// counts nothing either.
    fn without_metrics(&self) -> Option<Arc<dyn QueryFilter>> {
        None
    }

    /// Most octets of a response over UDP, if the directive bounds them.
    fn udp_limit(&self) -> Option<u16> {
        None
    }
}

/// What a guard says of a question.
#[derive(Debug)]
pub enum FilterVerdict {
    /// It may pass.
    Pass,
    /// There is no response to it.
    Drop,
    /// It is answered without records.
    Deny {
        /// Response code.
        rcode: Rcode,
        /// Why, for clients with EDNS.
        ede: Ede,
    },
    /// It cannot be asked.
    Fail(String),
    /// Another question is asked in its place.
    Rewrite(RewrittenQuery),
}

/// A question that a guard puts in place of the client's.
#[derive(Debug)]
pub struct RewrittenQuery {
    /// Flags of the query.
    pub flags: Flags,
    /// Name, type and class in wire form.
    pub question: Vec<u8>,
    /// EDNS options in wire form, if they are others.
    pub options: Option<Vec<u8>>,
    /// What makes its response one to the client's question.
    pub revert: Arc<dyn ResponseRewriter>,
}

/// Makes the response to a rewritten question one to the question before.
pub trait ResponseRewriter: fmt::Debug + Send + Sync {
    /// Changes the response. Its question is seen to.
    fn revert(&self, reply: &mut DecodedReply);

    /// Whether aliases may point to other names than the response says.
    fn redirects(&self) -> bool {
        false
    }

    /// The name that an alias points to in place of `target`.
    fn redirect(&self, _target: &Name) -> Option<Name> {
        None
    }
}
