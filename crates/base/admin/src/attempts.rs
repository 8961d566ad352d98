//! The limit on failed attempts to present the token.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};
use std::time::Duration;

use tokio::time::Instant;

use crate::peer::AdminConnectionInfo;

/// The number of wrong tokens that one client may present within `WINDOW`.
pub(crate) const MAX_FAILURES: u32 = 10;

/// The time for which failures are counted, starting with the first.
const WINDOW: Duration = Duration::from_secs(60);

/// The maximum number of clients that are counted separately. Further clients share one count.
const MAX_CLIENTS: usize = 1_024;

/// The recent failures of each client.
#[derive(Debug, Default)]
pub(crate) struct FailedAttempts(HashMap<AttemptSource, FailureWindow>);

/// The party to which a failed attempt is attributed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum AttemptSource {
    /// An IPv4 address, or an IPv6 /64, because one host can use every address of its /64.
    Network(IpAddr),
    /// A user on the Unix socket.
    User(u32),
    /// All clients that do not fit into the table.
    Others,
}

#[derive(Debug)]
struct FailureWindow {
    failures: u32,
    ends: Instant,
}

impl FailedAttempts {
    /// Returns how long `source` must wait before its next attempt, if it has reached the limit.
    pub(crate) fn wait(&mut self, source: AttemptSource, now: Instant) -> Option<Duration> {
        self.0.retain(|_, window| window.ends > now);
        let window = self.0.get(&self.key(source))?;
        (window.failures >= MAX_FAILURES).then(|| window.ends - now)
    }

    /// Counts a failure, and returns whether `source` has now reached the limit.
    pub(crate) fn record(&mut self, source: AttemptSource, now: Instant) -> bool {
        let key = self.key(source);
        let window = self.0.entry(key).or_insert_with(|| FailureWindow {
            failures: 0,
            ends: now + WINDOW,
        });
        window.failures += 1;
        window.failures == MAX_FAILURES
    }

    /// Takes back one failure.
    pub(crate) fn forgive(&mut self, source: AttemptSource) {
        if let Some(window) = self.0.get_mut(&self.key(source)) {
            window.failures = window.failures.saturating_sub(1);
        }
    }

    fn key(&self, source: AttemptSource) -> AttemptSource {
        if self.0.len() < MAX_CLIENTS || self.0.contains_key(&source) {
            source
        } else {
            AttemptSource::Others
        }
    }
}

impl From<AdminConnectionInfo> for AttemptSource {
    fn from(info: AdminConnectionInfo) -> Self {
        match (info.peer.map(|peer| peer.to_canonical()), info.user) {
            (Some(IpAddr::V6(peer)), _) => {
                Self::Network(Ipv6Addr::from_bits(peer.to_bits() >> 64 << 64).into())
            }
            (Some(peer), _) => Self::Network(peer),
            (None, Some(user)) => Self::User(user),
            (None, None) => Self::Others,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_waits_for_the_rest_of_the_minute_after_ten_failures() {
        let mut attempts = FailedAttempts::default();
        let now = Instant::now();
        for _ in 0..MAX_FAILURES {
            assert_eq!(attempts.wait(source("192.0.2.1"), now), None);
            attempts.record(source("192.0.2.1"), now);
        }
        let half = WINDOW / 2;
        assert_eq!(attempts.wait(source("192.0.2.1"), now + half), Some(half));
        assert_eq!(attempts.wait(source("192.0.2.2"), now + half), None);
        assert_eq!(attempts.wait(source("192.0.2.1"), now + WINDOW), None);
    }

    #[test]
    fn ipv6_clients_are_counted_by_their_64_bit_prefix() {
        assert_eq!(source("2001:db8::1"), source("2001:db8::ffff:0:0:2"));
        assert_ne!(source("2001:db8::1"), source("2001:db8:0:1::1"));
        assert_ne!(source("::ffff:192.0.2.1"), source("::ffff:192.0.2.2"));
    }

    #[test]
    fn clients_beyond_the_size_of_the_table_share_one_limit() {
        let mut attempts = FailedAttempts::default();
        let now = Instant::now();
        for user in 0..2_000 {
            attempts.record(AttemptSource::User(user), now);
        }
        assert_eq!(attempts.0.len(), MAX_CLIENTS + 1);
        assert!(attempts.wait(AttemptSource::User(5_000), now).is_some());
        assert_eq!(attempts.wait(AttemptSource::User(0), now), None);
    }

    fn source(address: &str) -> AttemptSource {
        AttemptSource::from(AdminConnectionInfo {
            peer: Some(address.parse().unwrap()),
            ..AdminConnectionInfo::default()
        })
    }
}
