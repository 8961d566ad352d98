//! The log of clients that may not have names resolved.
//!
//! Without a line in the log, whoever runs the server looks for the cause of a
//! refusal everywhere else. So each client is logged once, with the property that
//! lets it in. On a public address there are many of them: the log has a few a day.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::net::Ipv6Addr;
use std::sync::Mutex;
use std::time::Duration;
use std::time::Instant;

use portolan_forward::Resolver;
use portolan_proto::Qname;

/// The clients that were refused and logged lately.
#[derive(Debug, Default)]
pub struct RefusedClientLog(Mutex<LoggedClients>);

/// The clients of one period.
#[derive(Debug, Default)]
struct LoggedClients {
    /// Their networks.
    networks: BTreeSet<IpAddr>,
    /// When the period began.
    since: Option<Instant>,
    /// Whether none is logged.
    is_silent: bool,
}

/// How many clients are logged in a period.
const MAX_LOGGED: usize = 32;

/// How long a period is.
const PERIOD: Duration = Duration::from_hours(24);

// === impl RefusedClients ===

impl RefusedClientLog {
    /// Logs nobody.
    pub(crate) fn silent() -> Self {
        Self(Mutex::new(LoggedClients {
            is_silent: true,
            ..LoggedClients::default()
        }))
    }

    /// Tells the stanza of a client that was refused, and logs it unless that has been done.
    pub(crate) fn log(&self, resolver: &Resolver, qname: &Qname, client: IpAddr, now: Instant) {
        // A worker does not wait for another one: the client asks again.
        let Some(mut logged) = self.0.try_lock().ok().filter(|it| !it.is_silent) else {
            return;
        };
        let is_new = logged.add(client, now);
        drop(logged);
        let Some(stanza) = resolver.stanzas().iter().find(|it| it.claims(qname)) else {
            return;
        };
        stanza.refused(client);
        if is_new {
            let remedy = stanza.config().allow_from.remedy(client);
            tracing::info!(
                plugin = "forward",
                %client,
                "client refused: `{remedy}` lets it use the upstreams"
            );
        }
    }
}

// === impl Logged ===

impl LoggedClients {
    /// Adds a client; whether it is new and there is room for it.
    fn add(&mut self, client: IpAddr, now: Instant) -> bool {
        let since = *self.since.get_or_insert(now);
        if now.saturating_duration_since(since) >= PERIOD {
            self.networks.clear();
            self.since = Some(now);
        }
        !self.is_silent && self.networks.len() < MAX_LOGGED && self.networks.insert(network(client))
    }
}

/// The network that a client is told apart by. The lower half of an IPv6 address
/// changes every day (RFC 8981).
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
        let mut logged = LoggedClients::default();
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
        let others = (0..=u8::MAX).map(|last| IpAddr::from([192, 0, 2, last]));
        let count = others.filter(|client| logged.add(*client, start)).count();
        assert_eq!(count, MAX_LOGGED - 4);
        let client = [203, 0, 113, 7].into();
        assert!(!logged.add(client, start + PERIOD / 2));
        assert!(logged.add(client, start + PERIOD));
        assert!(!logged.add(client, start + PERIOD));
    }
}
