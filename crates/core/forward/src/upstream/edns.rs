//! Detects whether an upstream supports EDNS.
//!
//! An upstream without EDNS responds with FORMERR (RFC 6891 §7), with NOTIMP or SERVFAIL, as RFC
//! 2671 §5.3 allowed, or with BADVERS. The query is then repeated immediately without an OPT
//! record. Some old routers, and middleboxes in front of some resolvers, silently drop such queries
//! instead. Silence has other causes too, so it triggers no extra query: as long as an upstream has
//! never sent an OPT record, a query that has to be repeated anyway is sent without one.
//!
//! A conclusion from silence applies only to queries without DO, which lose nothing by it: an
//! outage looks the same, and answers without signatures would outlast the outage in the caches of
//! validating clients.

use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Instant;

use portolan_proto::{Message, Rcode};

use crate::upstream::expiring_flag::ExpiringFlag;

/// The number of unanswered EDNS queries after which an upstream is treated as if it had never sent
/// an OPT record, since another server may have replaced it.
const MAX_UNANSWERED: u32 = 8;

/// The state of EDNS support detection for one upstream.
#[derive(Debug)]
pub(crate) struct EdnsSupport {
    /// The number of unanswered EDNS queries since the upstream last sent an OPT record;
    /// [`MAX_UNANSWERED`] if it never has.
    unanswered: AtomicU32,
    /// Set while the upstream is known to refuse queries with an OPT.
    refuses: ExpiringFlag,
    /// Set while the upstream is known to drop queries with an OPT record but answer others.
    ignores: ExpiringFlag,
}

impl EdnsSupport {
    /// Returns whether a query should carry an OPT record, given that it has already been `sent`
    /// this many times to the upstream.
    pub(crate) fn is_offered(&self, dnssec_ok: bool, sent: u32, now: Instant) -> bool {
        // There are no signatures without an OPT record, so dropping it is the last resort.
        let (is_ignored, max_sent) = if dnssec_ok {
            (false, 2)
        } else {
            (self.ignores.is_set(now), 1)
        };
        if self.refuses.is_set(now) || is_ignored {
            return false;
        }
        sent < max_sent || !self.is_unconfirmed()
    }

    /// Returns whether EDNS support is unconfirmed, because the upstream has not sent an OPT record
    /// recently or ever.
    pub(crate) fn is_unconfirmed(&self) -> bool {
        self.unanswered.load(Ordering::Relaxed) >= MAX_UNANSWERED
    }

    /// Returns whether the upstream is known to refuse queries with an OPT record.
    pub(crate) fn is_refused(&self, now: Instant) -> bool {
        self.refuses.is_set(now)
    }

    /// Records a response. A server that sends an OPT record supports EDNS (RFC 6891 §6.1.1).
    pub(crate) fn on_response(&self, message: &Message) {
        if message.has_edns() && self.unanswered.load(Ordering::Relaxed) > 0 {
            self.unanswered.store(0, Ordering::Relaxed);
            self.ignores.clear();
        }
    }

    /// Records that a query with an OPT record went unanswered.
    pub(crate) fn missed(&self) {
        self.unanswered.fetch_add(1, Ordering::Relaxed);
    }

    /// Records that the upstream refused a query with an OPT record, and then answered it without
    /// one.
    pub(crate) fn refused(&self, now: Instant) {
        if self.is_unconfirmed() {
            self.refuses.set(now);
        } else {
            self.missed();
        }
    }

    /// Records that the upstream answered a query that was sent without an OPT record from the
    /// start.
    pub(crate) fn answered_without(&self, now: Instant) {
        // A flag that is set is left to expire, so that it is tested again.
        let is_known = self.refuses.is_set(now) || self.ignores.is_set(now);
        if !is_known && self.is_unconfirmed() {
            self.ignores.set(now);
        }
    }
}

impl Default for EdnsSupport {
    /// Returns the state for an upstream that has not been queried yet.
    fn default() -> Self {
        Self {
            unanswered: AtomicU32::new(MAX_UNANSWERED),
            refuses: ExpiringFlag::default(),
            ignores: ExpiringFlag::default(),
        }
    }
}

/// Returns whether the response to an EDNS query indicates that the upstream does not support EDNS.
pub(crate) fn is_refusal(message: &Message) -> bool {
    match message.rcode() {
        Rcode::BADVERS => true,
        Rcode::FORMERR | Rcode::NOTIMP | Rcode::SERVFAIL => !message.has_edns(),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[expect(clippy::disallowed_methods, reason = "a test needs some instant")]
    fn edns_support_is_assumed_until_many_queries_go_unanswered() {
        let edns = EdnsSupport::default();
        let now = Instant::now();
        let repeated = |edns: &EdnsSupport| edns.is_offered(false, 1, now);
        assert!(edns.is_offered(false, 0, now) && !repeated(&edns));
        let with_opt = b"\0\0\x81\x80\0\0\0\0\0\0\0\x01\0\0\x29\x04\xd0\0\0\0\0\0\0";
        edns.on_response(&Message::parse(with_opt.to_vec()).unwrap());
        for _ in 0..MAX_UNANSWERED {
            assert!(repeated(&edns));
            edns.answered_without(now);
            edns.missed();
        }
        assert!(!repeated(&edns));
        edns.answered_without(now);
        assert!(!edns.is_offered(false, 0, now));
        // Signatures are worth another try.
        assert!(edns.is_offered(true, 1, now) && !edns.is_offered(true, 2, now));
    }
}
