//! Response filters: directives that modify a response just before it is sent.

use std::fmt;
use std::sync::Arc;

use portolan_proto::{Flags, Message};
use portolan_zone::ZoneAnswer;

use crate::{DnsRequest, RewrittenQuery};

/// A directive that modifies responses before they are sent, such as `loadbalance` or `dns64`.
pub trait ResponseFilter: fmt::Debug + Send + Sync {
    /// Returns `false` only if the filter has no effect on any response to the query, so that it
    /// may be skipped.
    fn may_apply(&self, _: &DnsRequest<'_>) -> bool {
        true
    }

    /// Modifies a complete response in place.
    fn finish(&self, _: &DnsRequest<'_>, _: &mut Message) {}

    /// Removes records from a zone's answer before it is signed. A signature covers a whole RRset,
    /// so for clients that request DNSSEC this cannot wait for [`finish`](Self::finish).
    fn select_records(&self, _: &DnsRequest<'_>, _: &mut ZoneAnswer) {}

    /// Returns whether the filter may send a second query after seeing the response to this
    /// request, as `dns64` does.
    fn may_follow_up(&self, _: &DnsRequest<'_>) -> bool {
        false
    }

    /// Returns a follow-up query whose response replaces the current response, or `None` to keep
    /// the current one. The `Message` argument is `None` if the upstreams failed.
    fn follow_up(&self, _: &DnsRequest<'_>, _: Option<&Message>) -> Option<RewrittenQuery> {
        None
    }

    /// Returns a copy of the filter that updates no metrics, or `None` if the filter has no
    /// metrics.
    fn without_metrics(&self) -> Option<Arc<dyn ResponseFilter>> {
        None
    }

    /// Returns the server identifier for clients that send the NSID option (RFC 5001), if the
    /// filter provides one.
    fn nsid(&self) -> Option<&[u8]> {
        None
    }

    /// Returns the header flags to use in place of `flags`.
    fn flags(&self, flags: Flags) -> Flags {
        flags
    }

    /// Returns whether the filter decides the order of addresses, which disables the default
    /// rotation.
    fn orders_addresses(&self) -> bool {
        false
    }

    /// Returns whether the filter does nothing but rotate addresses. The fast path does that for local
    /// answers anyway, and then skips the filter.
    fn only_rotates(&self) -> bool {
        false
    }
}
