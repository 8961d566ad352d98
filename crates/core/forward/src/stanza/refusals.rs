//! Distinguishes an occasional refused client from an `allow_from` that locks every client out.

use std::net::IpAddr;
use std::time::Duration;

use tokio::time::Instant;

/// The time for which a refused client is reported as a problem.
const REPORT_DURATION: Duration = Duration::from_secs(600);

/// The time without a forwarded query after which a `forward` directive that has been in use may be
/// reported as refusing all clients.
const LOCKOUT_IDLE_TIME: Duration = Duration::from_secs(300);

/// The number of queries refused since the last forwarded one at which all clients may be reported
/// as refused, even if the queries come from a single client.
const LOCKOUT_REFUSALS: u64 = 100;

/// The number of refused queries at which a `forward` directive that has not forwarded anything yet
/// is reported as refusing all clients. A real client reaches it within a few lookups.
const INITIAL_LOCKOUT_REFUSALS: u64 = 3;

/// The clients that a `forward` directive has refused since it last forwarded a query.
#[derive(Clone, Debug, Default)]
pub(super) struct RefusedClients {
    last: Option<(IpAddr, Instant)>,
    count: u64,
    are_several: bool,
    last_forwarded: Option<Instant>,
}

impl RefusedClients {
    pub(super) fn refused(&mut self, client: IpAddr, now: Instant) {
        self.are_several |= self.count > 0 && self.last.is_some_and(|(last, _)| last != client);
        self.count += 1;
        self.last = Some((client, now));
    }

    pub(super) fn forwarded(&mut self, now: Instant) {
        self.count = 0;
        self.are_several = false;
        self.last_forwarded = Some(now);
    }

    /// Returns the client that was refused last and whether all clients are refused, or `None` if
    /// there is no refusal to report.
    pub(super) fn verdict(&self, now: Instant) -> Option<(IpAddr, bool)> {
        let (client, at) = self.last.filter(|(_, at)| now < *at + REPORT_DURATION)?;
        let is_locked_out = |forwarded| {
            at >= forwarded + LOCKOUT_IDLE_TIME
                && (self.are_several || self.count >= LOCKOUT_REFUSALS)
        };
        Some((
            client,
            self.last_forwarded
                .map_or(self.count >= INITIAL_LOCKOUT_REFUSALS, is_locked_out),
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stanza_that_has_not_forwarded_needs_a_few_refusals() {
        let client = IpAddr::from([192, 0, 2, 1]);
        let mut refusals = RefusedClients::default();
        let now = Instant::now();
        for are_all in [false, false, true] {
            refusals.refused(client, now);
            assert_eq!(refusals.verdict(now), Some((client, are_all)));
        }
    }

    #[test]
    fn a_stanza_that_has_been_in_use_needs_more_than_one_stray_client() {
        let [first, second] = [1, 2].map(|host| IpAddr::from([192, 0, 2, host]));
        let mut refusals = RefusedClients::default();
        let start = Instant::now();
        refusals.forwarded(start);
        let now = start + LOCKOUT_IDLE_TIME;
        refusals.refused(first, now);
        assert_eq!(refusals.verdict(now), Some((first, false)));
        refusals.refused(second, now);
        assert_eq!(refusals.verdict(now), Some((second, true)));
        assert_eq!(refusals.verdict(now + REPORT_DURATION), None);
    }
}
