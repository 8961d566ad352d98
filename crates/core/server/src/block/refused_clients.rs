//! Logging of clients that are refused recursion.
//!
//! Without a log line, an operator would look for the cause of a refusal everywhere else. So each
//! client is logged once, with the setting that would allow it. A public address attracts many such
//! clients, so only a few are logged per day.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv6Addr};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use portolan_forward::Resolver;
use portolan_proto::Qname;

/// A rate-limited log of the clients that `forward` refused.
#[derive(Debug, Default)]
pub struct RefusedClientLog(Mutex<LoggedRefusedClients>);

/// The refused clients that were logged in the current period.
#[derive(Debug, Default)]
struct LoggedRefusedClients {
    /// The logged IPv4 addresses and IPv6 /64 networks.
    networks: BTreeSet<IpAddr>,
    /// The start of the current period.
    since: Option<Instant>,
    /// Whether logging is disabled.
    is_silent: bool,
}

/// The maximum number of clients logged in one period.
const MAX_LOGGED: usize = 32;

/// The interval after which the logged clients are forgotten.
const PERIOD: Duration = Duration::from_hours(24);

impl RefusedClientLog {
    /// Creates a log that records nothing.
    pub(crate) fn silent() -> Self {
        Self(Mutex::new(LoggedRefusedClients {
            is_silent: true,
            ..LoggedRefusedClients::default()
        }))
    }

    /// Reports a refused client to the `forward` directive that matches `qname`, and logs the
    /// client unless it was logged recently.
    pub(crate) fn log(&self, resolver: &Resolver, qname: &Qname, client: IpAddr, now: Instant) {
        // Never block a worker on the lock. The client will retry.
        let Some(mut logged) = self.0.try_lock().filter(|it| !it.is_silent) else {
            return;
        };
        let is_new = logged.add(client, now);
        drop(logged);
        let Some(stanza) = resolver.stanza_for(qname) else {
            return;
        };
        stanza.refused(client);
        if is_new {
            let remedy = stanza.remedy(client);
            tracing::info!(
                plugin = "forward",
                %client,
                "client refused: `{remedy}` lets it use the upstreams"
            );
        }
    }
}

impl LoggedRefusedClients {
    /// Adds a client. Returns whether to log it: it is new, and the limit is not reached.
    fn add(&mut self, client: IpAddr, now: Instant) -> bool {
        let since = *self.since.get_or_insert(now);
        if now.saturating_duration_since(since) >= PERIOD {
            self.networks.clear();
            self.since = Some(now);
        }
        !self.is_silent && self.networks.len() < MAX_LOGGED && self.networks.insert(network(client))
    }
}

/// Returns the address that identifies a client. For IPv6 that is the /64, because the lower half
/// changes daily (RFC 8981).
fn network(client: IpAddr) -> IpAddr {
    match client.to_canonical() {
        IpAddr::V6(v6) => Ipv6Addr::from_bits(v6.to_bits() >> 64 << 64).into(),
        v4 @ IpAddr::V4(_) => v4,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_few_clients_a_day_are_logged_once_each() {
        let start = crate::clock::now();
        let mut logged = LoggedRefusedClients::default();
        for (client, is_new) in [
            ("203.0.113.7", true),
            ("::ffff:203.0.113.7", false),
            ("203.0.113.8", true),
            ("2001:db8::1", true),
            ("2001:db8::2", false),
            ("2001:db8:0:1::1", true),
        ] {
            let client = client.parse().unwrap();
            assert_eq!(logged.add(client, start), is_new, "{client}");
        }
        let count = (0..=u8::MAX)
            .map(|last| IpAddr::from([192, 0, 2, last]))
            .filter(|client| logged.add(*client, start))
            .count();
        assert_eq!(count, MAX_LOGGED - 4);
        let client = [203, 0, 113, 7].into();
        assert!(!logged.add(client, start + PERIOD / 2));
        assert!(logged.add(client, start + PERIOD));
        assert!(!logged.add(client, start + PERIOD));
    }
}
