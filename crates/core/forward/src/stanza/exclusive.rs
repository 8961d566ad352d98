//! The rule of `policy sequential`: while an upstream is alive, the later ones do not see the name.
//!
//! They may not filter, not know an office's names, or not encrypt. A slow response says nothing
//! about the upstream, so a probe decides, and the query is only repeated meanwhile.

use std::future::pending;

use crate::upstream::Upstream;
use crate::upstream::error::ExchangeError;

/// The upstream that has a query to itself.
#[derive(Clone, Copy)]
pub(super) struct ExclusiveUpstream<'a> {
    /// The index of the upstream in its stanza.
    pub(super) index: usize,
    upstream: &'a Upstream,
    /// The value of [`Upstream::signs_of_life`] when the upstream got the query.
    signs_of_life: u64,
}

impl<'a> ExclusiveUpstream<'a> {
    /// Gives a query to `upstream`, if that is alive.
    pub(super) fn new(index: usize, upstream: &'a Upstream) -> Option<Self> {
        upstream.is_alive().then(|| Self {
            index,
            upstream,
            signs_of_life: upstream.signs_of_life(),
        })
    }

    /// Returns whether the upstream keeps the query after an attempt has failed.
    pub(super) fn keeps_query_after(&self, error: &ExchangeError) -> bool {
        let may_lack_tcp = error.network == "tcp" && self.upstream.transports.allows_udp();
        let has_responded = self.upstream.signs_of_life() > self.signs_of_life;
        error.is_local() || may_lack_tcp || error.is_timeout() && has_responded
    }
}

/// Completes when the exclusive upstream has failed a probe, and never if there is none.
pub(super) async fn probe_failure(exclusive: Option<ExclusiveUpstream<'_>>) {
    match exclusive {
        Some(exclusive) => exclusive.upstream.probe_failure().await,
        None => pending().await,
    }
}
