//! The `header` directive: sets and clears header flags in queries and responses.

mod setup;

use std::sync::Arc;

use portolan_corefile::position::Located;
use portolan_proto::{DecodedReply, Flags};
use portolan_server::{
    DnsRequest, FilterVerdict, QueryFilter, ResponseFilter, ResponseRewriter, RewrittenQuery,
};

pub(crate) use self::setup::{FORM, setup};
use crate::install::{Handlers, InstallContext, ResponsePhase};

/// The settings of the `header` directive: the flags to change in queries and in responses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HeaderChanges {
    /// The changes to queries.
    pub query: HeaderBits,
    /// The changes to responses.
    pub response: HeaderBits,
}

/// The DNS header flags to set and to clear, as bit masks. The type serves as both a query filter
/// and a response filter.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HeaderBits {
    /// The flags to set.
    pub set: u16,
    /// The flags to clear.
    pub clear: u16,
}

pub(crate) fn note(_: &HeaderChanges) -> String {
    "changes flags of queries and responses".to_owned()
}

pub(crate) fn install(
    header: &Located<HeaderChanges>,
    _: &InstallContext<'_>,
    handlers: &mut Handlers,
) -> anyhow::Result<()> {
    if header.query != HeaderBits::default() {
        handlers.add_query_filter(header.query);
    }
    if header.response != HeaderBits::default() {
        handlers.add_response_filter(ResponsePhase::Edit, header.response);
    }
    Ok(())
}

impl HeaderBits {
    fn apply(self, flags: Flags) -> Flags {
        Flags(flags.0 & !self.clear | self.set)
    }
}

impl QueryFilter for HeaderBits {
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

impl ResponseRewriter for HeaderBits {
    /// Does nothing, because the response already copies its flags from the client's original
    /// query.
    fn revert(&self, _: &mut DecodedReply) {}
}

impl ResponseFilter for HeaderBits {
    fn flags(&self, flags: Flags) -> Flags {
        self.apply(flags)
    }
}
