//! The state that a listener keeps for dynamic updates: the keys, the zones, and the log of the
//! updates that never reach a handler.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use portolan_problems::RepeatedFailures;
use portolan_proto::{Name, Opcode, Qname, Query, Rtype};
use portolan_tsig::{RejectedTsigRequest, TsigKeyring};

use super::rejections;
use crate::UpdateHandler;
use crate::block::routes::ZoneRoutes;
use crate::pipeline::received::ReceivedMessage;

/// The maximum number of rejected messages that one listener logs in a [`LOG_PERIOD`]. Anyone can
/// send such messages, without a key.
const MAX_LOGGED_REJECTIONS: u32 = 30;

const LOG_PERIOD: Duration = Duration::from_mins(1);

/// The maximum number of zones that one log line lists.
const MAX_LISTED_ZONES: usize = 10;

/// The reason that is logged for a message that is signed with HMAC-MD5.
const MD5_REASON: &str = "BADKEY: HMAC-MD5 is not supported: configure the client to use \
                          hmac-sha256; for certbot, set dns_rfc2136_algorithm = HMAC-SHA256";

/// The state of a listener on which at least one server block accepts updates.
#[derive(Debug)]
pub(crate) struct ListenerUpdateState {
    /// The TSIG keys, which are the same in all server blocks.
    keys: Arc<TsigKeyring>,
    /// The zones of all update handlers.
    zones: BTreeSet<Name>,
    log_quota: Mutex<LogQuota>,
    rejections: RepeatedFailures,
}

/// The count of log lines in the current period.
#[derive(Debug, Default)]
struct LogQuota {
    /// The start of the current period.
    since: Option<Instant>,
    logged: u32,
    /// The number of lines that were left out since the last one.
    suppressed: u64,
}

impl ListenerUpdateState {
    /// Returns the state for a listener, or `None` if none of its blocks accepts updates.
    pub(crate) fn from_routes(routes: &ZoneRoutes) -> Option<Self> {
        let blocks = || routes.iter().map(|(_, block)| block);
        let zones: BTreeSet<Name> = blocks()
            .filter_map(|block| block.update_handler())
            .flat_map(UpdateHandler::zones)
            .collect();
        if zones.is_empty() {
            return None;
        }
        let policy = blocks().find_map(|block| block.tsig());
        Some(Self {
            keys: policy.map(|it| Arc::clone(&it.keys)).unwrap_or_default(),
            zones,
            log_quota: Mutex::default(),
            rejections: RepeatedFailures::default(),
        })
    }

    pub(crate) fn keys(&self) -> &TsigKeyring {
        &self.keys
    }

    /// Explains to the operator why no handler received an update of `zone`.
    pub(crate) fn explain_unknown_zone(&self, zone: &Name) -> String {
        if self.zones.contains(zone) {
            return format!(
                "the server block that serves {zone} to this client does not contain dynupdate: \
                 check the zones and views of the server blocks"
            );
        }
        let mut listed: Vec<String> = self
            .zones
            .iter()
            .take(MAX_LISTED_ZONES)
            .map(Name::to_string)
            .collect();
        if self.zones.len() > listed.len() {
            listed.push(format!("{} more", self.zones.len() - listed.len()));
        }
        format!(
            "{zone} is not a dynamic zone: set the client's zone to one of {}",
            listed.join(", ")
        )
    }

    /// Logs an update that the server rejected itself.
    pub(crate) fn log_rejection(
        &self,
        received: &ReceivedMessage<'_>,
        zone: Option<&Qname>,
        key: Option<&Name>,
        reason: &str,
    ) {
        self.log("update rejected", received, zone, key, reason);
    }

    /// Logs an update or a SOA query whose signature is invalid. Clients such as certbot search for
    /// the zone with signed SOA queries, and give up before they send an update.
    pub(crate) fn log_bad_signature(
        &self,
        query: &Query<'_>,
        received: &ReceivedMessage<'_>,
        refusal: &RejectedTsigRequest,
    ) {
        let zone = Some(&query.qname);
        let key = refusal.key();
        let reason = if refusal.uses_md5() {
            MD5_REASON
        } else {
            refusal.reason()
        };
        match (query.flags.opcode(), query.qtype) {
            (Opcode::UPDATE, _) => self.log_rejection(received, zone, key, reason),
            (Opcode::QUERY, Rtype::SOA) => {
                self.log("signed SOA query rejected", received, zone, key, reason);
            }
            _ => return,
        }
        if let Some(key) = key {
            let problem = rejections::bad_signature(key, reason);
            self.rejections.on_failure(problem, received.now);
        }
    }

    /// Records an update of `zone` that has a valid signature with `key`, or no signature.
    pub(crate) fn on_verified(
        &self,
        key: Option<&Name>,
        zone: &Qname,
        received: &ReceivedMessage<'_>,
    ) {
        let client = received.client.ip();
        let zone = zone.to_name();
        let now = received.now;
        if let Some(key) = key {
            self.rejections.on_success(key, now);
            self.rejections.on_success(client, now);
        }
        let problem = match (key, self.zones.contains(&zone)) {
            (Some(_), false) => rejections::unknown_zone(&zone),
            (None, true) => rejections::unsigned(client),
            _ => return,
        };
        self.rejections.on_failure(problem, now);
    }

    /// Writes a line to the log, unless too many were written recently.
    fn log(
        &self,
        message: &str,
        received: &ReceivedMessage<'_>,
        zone: Option<&Qname>,
        key: Option<&Name>,
        reason: &str,
    ) {
        let taken = self.log_quota.lock().take(received.now);
        let Some(suppressed) = taken else {
            return;
        };
        tracing::warn!(
            plugin = "dynupdate",
            client = %received.client.ip(),
            zone = zone.map(tracing::field::display),
            key = key.map(tracing::field::display),
            reason,
            suppressed = (suppressed > 0).then_some(suppressed),
            "{message}"
        );
    }
}

impl LogQuota {
    /// Counts a line. Returns `None` if it is to be left out, and otherwise the number of lines
    /// that were left out before it.
    fn take(&mut self, now: Instant) -> Option<u64> {
        let since = *self.since.get_or_insert(now);
        if now.saturating_duration_since(since) >= LOG_PERIOD {
            self.since = Some(now);
            self.logged = 0;
        }
        if self.logged >= MAX_LOGGED_REJECTIONS {
            self.suppressed += 1;
            return None;
        }
        self.logged += 1;
        Some(std::mem::take(&mut self.suppressed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::name;

    #[test]
    fn lines_beyond_the_quota_are_counted_in_the_next_line() {
        let start = crate::clock::now();
        let mut quota = LogQuota::default();
        for _ in 0..MAX_LOGGED_REJECTIONS {
            assert_eq!(quota.take(start), Some(0));
        }
        assert_eq!(quota.take(start), None);
        assert_eq!(quota.take(start + LOG_PERIOD / 2), None);
        assert_eq!(quota.take(start + LOG_PERIOD), Some(2));
        assert_eq!(quota.take(start + LOG_PERIOD), Some(0));
    }

    #[test]
    fn the_explanation_lists_a_limited_number_of_zones() {
        let state = ListenerUpdateState {
            rejections: RepeatedFailures::default(),
            keys: Arc::default(),
            zones: ('a'..='l').map(|it| name(&it.to_string())).collect(),
            log_quota: Mutex::default(),
        };
        assert_eq!(
            state.explain_unknown_zone(&Name::root()),
            ". is not a dynamic zone: set the client's zone to one of a., b., c., d., e., f., g., \
             h., i., j., 2 more"
        );
        assert!(state.explain_unknown_zone(&name("a")).contains("views"));
    }
}
