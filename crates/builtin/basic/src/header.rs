//! The `header` directive: sets and clears header flags in queries and responses.

mod setup;

use std::sync::Arc;

use portolan_corefile::position::Located;
use portolan_proto::{DecodedReply, Flags};
use portolan_server::{
    DnsRequest, QueryFilter, QueryFilterVerdict, ResponseFilter, ResponseRewriter, RewrittenQuery,
};

pub(crate) use self::setup::{FORM, setup};
use crate::install::{DirectiveInstallContext, ResponseFilterPhase, ServerBlockHandlers};

/// The settings of the `header` directive: the flags to change in queries and in responses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HeaderFlagChanges {
    /// The changes to queries.
    pub query: HeaderFlagMasks,
    /// The changes to responses.
    pub response: HeaderFlagMasks,
}

/// The DNS header flags to set and to clear, as bit masks. The type serves as both a query filter
/// and a response filter.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HeaderFlagMasks {
    /// The flags to set.
    pub set: u16,
    /// The flags to clear.
    pub clear: u16,
}

pub(crate) fn note(_: &HeaderFlagChanges) -> String {
    "changes flags of queries and responses".to_owned()
}

pub(crate) fn install(
    header: &Located<HeaderFlagChanges>,
    _: &DirectiveInstallContext<'_>,
    handlers: &mut ServerBlockHandlers,
) -> anyhow::Result<()> {
    if header.query != HeaderFlagMasks::default() {
        handlers.add_query_filter(header.query);
    }
    if header.response != HeaderFlagMasks::default() {
        handlers.add_response_filter(ResponseFilterPhase::Edit, header.response);
    }
    Ok(())
}

impl HeaderFlagMasks {
    fn apply(self, flags: Flags) -> Flags {
        Flags(flags.0 & !self.clear | self.set)
    }
}

impl QueryFilter for HeaderFlagMasks {
    fn plugin(&self) -> &'static str {
        "header"
    }

    fn check(&self, request: &DnsRequest<'_>) -> QueryFilterVerdict {
        let query = request.query;
        let flags = self.apply(query.flags);
        if flags == query.flags {
            return QueryFilterVerdict::Pass;
        }
        QueryFilterVerdict::Rewrite(RewrittenQuery {
            flags,
            question: query.question.to_vec(),
            options: None,
            revert: Arc::new(*self),
        })
    }
}

impl ResponseRewriter for HeaderFlagMasks {
    /// Does nothing, because the response already copies its flags from the client's original
    /// query.
    fn revert(&self, _: &mut DecodedReply) {}
}

impl ResponseFilter for HeaderFlagMasks {
    fn flags(&self, flags: Flags) -> Flags {
        self.apply(flags)
    }
}
