//! Whether an upstream reads queries with an OPT.
//!
//! An upstream that does not read them says so by FORMERR (RFC 6891 §7), by NOTIMP
//! or SERVFAIL, as RFC 2671 §5.3 allowed, or by BADVERS. The query is sent again
//! without an OPT, at once. Some old routers, and middleboxes in front of some
//! resolvers, silently drop such queries instead. Silence has other reasons, too,
//! and so costs no query more: while an upstream has never sent an OPT, a query
//! that has to be repeated goes without.
//!
//! What is learned from silence holds only for questions without DO, which lose
//! nothing by it: an outage looks the same, and answers without signatures would
//! outlast the outage in the caches of validating clients.

use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering;
use std::time::Instant;

use portolan_proto::Message;
use portolan_proto::Rcode;

use crate::upstream::expiring_flag::ExpiringFlag;

/// Queries with an OPT that may be in vain since the upstream sent one, before
/// it is treated as if it never had: another server may have taken its place.
const MAX_UNANSWERED: u32 = 8;

/// What is known of an upstream and queries with an OPT.
#[derive(Debug)]
pub(crate) struct EdnsSupport {
    /// Queries with an OPT that were in vain since the upstream last sent one;
    /// [`MAX_IN_VAIN`] before it ever did.
    unanswered: AtomicU32,
    /// Set while the upstream is known to refuse queries with an OPT.
    refuses: ExpiringFlag,
    /// Set while it is known to ignore queries with an OPT, and to answer others.
    ignores: ExpiringFlag,
}

// === impl Edns ===

impl EdnsSupport {
    /// Whether a query is to have an OPT, after so many to the same upstream for
    /// the same question.
    pub(crate) fn is_offered(&self, dnssec_ok: bool, sent: u32, now: Instant) -> bool {
        // Without an OPT there are no signatures: the last resort.
        let (is_ignored, max_sent) = if dnssec_ok {
            (false, 2)
        } else {
            (self.ignores.is_set(now), 1)
        };
        !self.refuses.is_set(now) && !is_ignored && (sent < max_sent || !self.is_unconfirmed())
    }

    /// Whether the upstream has not sent an OPT, though it was asked with one.
    pub(crate) fn is_unconfirmed(&self) -> bool {
        self.unanswered.load(Ordering::Relaxed) >= MAX_UNANSWERED
    }

    /// Whether the upstream is known to refuse an OPT.
    pub(crate) fn is_refused(&self, now: Instant) -> bool {
        self.refuses.is_set(now)
    }

    /// Notes an answer. Whoever sends an OPT reads queries with one (RFC 6891
    /// §6.1.1).
    pub(crate) fn on_response(&self, message: &Message) {
        if message.has_edns() && self.unanswered.load(Ordering::Relaxed) > 0 {
            self.unanswered.store(0, Ordering::Relaxed);
            self.ignores.clear();
        }
    }

    /// Notes that a query with an OPT was in vain.
    pub(crate) fn missed(&self) {
        self.unanswered.fetch_add(1, Ordering::Relaxed);
    }

    /// Notes that a query was answered without an OPT, after it was refused with
    /// one.
    pub(crate) fn refused(&self, now: Instant) {
        if self.is_unconfirmed() {
            self.refuses.set(now);
        } else {
            self.missed();
        }
    }

    /// Notes that a query was answered that had no OPT from the beginning.
    pub(crate) fn answered_without(&self, now: Instant) {
        // A flag that is set is left to expire, so that it is tested again.
        let is_known = self.refuses.is_set(now) || self.ignores.is_set(now);
        if !is_known && self.is_unconfirmed() {
            self.ignores.set(now);
        }
    }
}

impl Default for EdnsSupport {
    /// For an upstream that was not asked yet.
    fn default() -> Self {
        Self {
            unanswered: AtomicU32::new(MAX_UNANSWERED),
            refuses: ExpiringFlag::default(),
            ignores: ExpiringFlag::default(),
        }
    }
}

/// Whether the answer to a query with an OPT says that the OPT is too much.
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
        let (edns, now) = (EdnsSupport::default(), Instant::now());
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
