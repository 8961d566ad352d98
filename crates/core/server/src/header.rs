//! The `header` directive: sets and clears header flags in queries and responses.

use std::sync::Arc;

use portolan_proto::DecodedReply;
use portolan_proto::Flags;

use crate::DnsRequest;
use crate::FilterVerdict;
use crate::QueryFilter;
use crate::ResponseFilter;
use crate::ResponseRewriter;
use crate::RewrittenQuery;

/// A filter that sets and clears header flags: those of queries as a query filter, and those of
/// responses as a response filter.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HeaderFlagsFilter {
    /// The mask of flags to set.
    pub set: u16,
    /// The mask of flags to clear.
    pub clear: u16,
}

impl HeaderFlagsFilter {
    fn apply(self, flags: Flags) -> Flags {
        Flags(flags.0 & !self.clear | self.set)
    }
}

impl QueryFilter for HeaderFlagsFilter {
    fn plugin(&self) -> &'static str {
        "header"
    }

    fn check(&self, request: &DnsRequest<'_>) -> FilterVerdict {
        let query = request.query;
        let flags = self.apply(query.flags);
        if flags == query.flags {
            return FilterVerdict::Pass;
        }
        FilterVerdict::Rewrite(RewrittenQuery {
            flags,
            question: query.question.to_vec(),
            options: None,
            revert: Arc::new(*self),
        })
    }
}

impl ResponseRewriter for HeaderFlagsFilter {
    /// Does nothing, because the response already copies its flags from the client's original
    /// query.
    fn revert(&self, _: &mut DecodedReply) {}
}

impl ResponseFilter for HeaderFlagsFilter {
    fn flags(&self, flags: Flags) -> Flags {
        self.apply(flags)
    }
}
