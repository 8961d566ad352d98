//! Finishers: they see a response last.

use std::fmt;
use std::sync::Arc;

use portolan_proto::Flags;
use portolan_proto::Message;
use portolan_zone::ZoneAnswer;

use crate::DnsRequest;
use crate::RewrittenQuery;

/// A directive that changes responses.
pub trait ResponseFilter: fmt::Debug + Send + Sync {
    /// Changes a response.
    fn finish(&self, _: &DnsRequest<'_>, _: &mut Message) {}

    /// Leaves records out of what a zone answers. A signature covers a whole RRset, so for
    /// clients that ask for signatures this cannot wait for [`finish`](Self::finish).
    fn select_records(&self, _: &DnsRequest<'_>, _: &mut ZoneAnswer) {}

    /// Whether it may ask another question because of the response.
    fn may_follow_up(&self, _: &DnsRequest<'_>) -> bool {
        false
    }

    /// Another question to ask because of the response so far, which its own response then
    /// takes the place of. There is none so far if upstreams have failed.
    fn follow_up(&self, _: &DnsRequest<'_>, _: Option<&Message>) -> Option<RewrittenQuery> {
        None
    }

    /// A copy that counts nothing, if the finisher counts.
    fn without_metrics(&self) -> Option<Arc<dyn ResponseFilter>> {
        None
    }

    /// The name that clients are told who ask for that of the server (RFC 5001).
    fn nsid(&self) -> Option<&[u8]> {
        None
    }

    /// The flags of a response that would have `flags`.
    fn flags(&self, flags: Flags) -> Flags {
        flags
    }

    /// Whether it decides the order of addresses. Nobody else turns them then.
    fn orders_addresses(&self) -> bool {
        false
    }
}
