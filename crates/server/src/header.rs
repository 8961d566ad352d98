//! The `header` directive: other flags in queries and in responses.

use std::sync::Arc;

use portolan_proto::DecodedReply;
use portolan_proto::Flags;

use crate::DnsRequest;
use crate::FilterVerdict;
use crate::QueryFilter;
use crate::ResponseFilter;
use crate::ResponseRewriter;
use crate::RewrittenQuery;

/// Sets and clears flags: as a guard those of queries, as a finisher those of
/// responses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HeaderFlagsFilter {
    /// Flags that are set.
    pub set: u16,
    /// Flags that are cleared.
    pub clear: u16,
}

impl HeaderFlagsFilter {
    /// The flags in place of these.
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
    /// The response has the flags of the client's query by itself.
    fn revert(&self, _: &mut DecodedReply) {}
}

impl ResponseFilter for HeaderFlagsFilter {
    fn flags(&self, flags: Flags) -> Flags {
        self.apply(flags)
    }
}
