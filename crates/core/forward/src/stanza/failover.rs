//! Decides whether a response ends a query, or the next upstream is asked.

use std::ops::RangeInclusive;

use portolan_proto::{Message, Rcode};

use crate::ForwardConfig;
use crate::UpstreamSelectionPolicy::Sequential;
use crate::upstream::exchange::is_usable_rcode;
use crate::upstream::health::UpstreamCondition;

/// What becomes of a response that is not [final](is_final).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Failover {
    /// The client gets the response.
    No,
    /// The next upstream is asked.
    Yes,
    /// The next upstream is asked if this one refuses other names too.
    IfAllRefused,
}

/// The extended errors Blocked, Censored and Filtered (RFC 8914 §4.16 to §4.18).
const FILTER_ERRORS: RangeInclusive<u16> = 15..=17;

/// Returns whether a response ends the query under any policy. A validator's verdict does so even if
/// `failover` lists SERVFAIL, because an upstream that does not validate would return the rejected records.
pub(super) fn is_final(failover: &[Rcode], message: &Message) -> bool {
    message.is_bogus() || is_final_rcode(failover, message.rcode())
}

/// Returns whether a response code says something about the name, and is not listed in `failover`.
pub(super) fn is_final_rcode(failover: &[Rcode], rcode: Rcode) -> bool {
    is_usable_rcode(rcode) && !failover.contains(&rcode)
}

impl Failover {
    /// Judges a response from an upstream in this condition. The next upstream gets the failures,
    /// but not the decisions of a filter, because it may not filter.
    pub(super) fn after(
        message: &Message,
        condition: UpstreamCondition,
        config: &ForwardConfig,
    ) -> Self {
        let rcode = message.rcode();
        let is_listed = config.failover.contains(&rcode)
            || config.health_check.strict && rcode == Rcode::SERVFAIL;
        // Without tests, many blocked names in a row look like an outage.
        let is_failing = config.max_fails > 0 && condition.is_failing();
        // An access list may mark its REFUSED as blocked too.
        let is_filtered = rcode != Rcode::REFUSED
            && message
                .ede()
                .is_some_and(|ede| FILTER_ERRORS.contains(&ede.0));
        match config.policy {
            _ if is_listed || condition.is_unresponsive() => Self::Yes,
            _ if config.failover_none => Self::No,
            Sequential if is_filtered => Self::No,
            Sequential if is_failing => Self::Yes,
            Sequential if !config.failover.is_empty() => Self::No,
            Sequential if rcode == Rcode::REFUSED => Self::IfAllRefused,
            _ => Self::Yes,
        }
    }
}
