//! The limits of TLS and QUIC handshakes, and the problem of those that fail.

use std::hash::{BuildHasher as _, RandomState};
use std::io;
use std::net::{IpAddr, Ipv6Addr};
use std::pin::pin;
use std::time::Duration;

use portolan_problems::{Problem, ProblemKind};
use portolan_proto::is_private;
use tokio::sync::Semaphore;
use tokio::time::timeout;

/// A limit on concurrent TLS and QUIC handshakes across all listeners, both in total and per
/// client.
pub(crate) struct HandshakeLimiter {
    /// Permits for concurrent handshakes of all clients.
    permits: Semaphore,
    /// Per-client permits, selected by a hash of the client's address.
    clients: [Semaphore; BUCKETS],
    /// A randomly keyed hasher, so that a client cannot choose which other clients share its
    /// bucket.
    hasher: RandomState,
}

/// The time allowed for a handshake, including the wait for a permit.
pub(crate) const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// Anyone can fail a handshake, so this does not make the server unhealthy.
const HANDSHAKES_FAIL: ProblemKind = ProblemKind::info("handshakes_fail");

/// Returns the problem of a client whose handshakes fail. There is none for a probe that sends
/// nothing, or for a scanner on the internet.
pub(crate) fn problem(client: IpAddr, error: &io::Error) -> Option<Problem> {
    (is_private(client) && error.kind() == io::ErrorKind::InvalidData).then(|| {
        let title = format!("The TLS handshakes of {client} fail.");
        Problem::new(HANDSHAKES_FAIL, client.to_string(), title)
            .with_plugin("tls")
            .with_detail(format!("The error is: {error}."))
            .with_remedy(
                "Check that the client uses TLS, trusts the certificate and asks for a name that \
                 it covers. If this is a proxy that sends PROXY headers, allow it in proxyproto.",
            )
    })
}

impl HandshakeLimiter {
    pub(crate) fn new() -> Self {
        Self {
            permits: Semaphore::new(MAX_HANDSHAKES),
            clients: [const { Semaphore::const_new(MAX_PER_CLIENT) }; BUCKETS],
            hasher: RandomState::new(),
        }
    }

    /// Runs a handshake once it has a global and a per-client permit. A slow handshake gives up its
    /// permits after `PERMIT_HOLD_TIME` and continues without them.
    pub(crate) async fn run<T>(&self, client: IpAddr, handshake: impl Future<Output = T>) -> T {
        let mut handshake = pin!(handshake);
        // Neither semaphore is ever closed.
        let permits = (
            self.client_semaphore(client).acquire().await,
            self.permits.acquire().await,
        );
        let result = timeout(PERMIT_HOLD_TIME, &mut handshake).await;
        drop(permits);
        match result {
            Ok(result) => result,
            Err(_) => handshake.await,
        }
    }

    /// Returns the semaphore of the bucket that `client` hashes to.
    fn client_semaphore(&self, client: IpAddr) -> &Semaphore {
        let client = match client {
            IpAddr::V4(_) => client,
            // An IPv6 host can use any address in its /64 (RFC 8981).
            IpAddr::V6(v6) => Ipv6Addr::from_bits(v6.to_bits() >> 64 << 64).into(),
        };
        let [low, ..] = self.hasher.hash_one(client).to_le_bytes();
        &self.clients[usize::from(low) % BUCKETS]
    }
}

/// The maximum number of concurrent TLS and QUIC handshakes. Each one costs the CPU time of a
/// cryptographic signature.
const MAX_HANDSHAKES: usize = 32;

/// The maximum number of concurrent handshakes of one client.
const MAX_PER_CLIENT: usize = 8;

/// The number of buckets that clients are hashed into.
const BUCKETS: usize = 64;

/// The maximum time for which a handshake holds its permits.
const PERMIT_HOLD_TIME: Duration = Duration::from_millis(100);

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};
    use std::sync::Arc;

    use tokio::task::{JoinSet, yield_now};
    use tokio::time::Instant;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn stalled_handshakes_briefly_delay_only_their_own_client() {
        let handshakes = Arc::new(HandshakeLimiter::new());
        let in_network = |last: u16| IpAddr::from([0x2001, 0xdb8, 0, 0, 0, 0, 0, last]);
        let mut stalled = JoinSet::new();
        for last in (1..).take(MAX_PER_CLIENT) {
            let handshakes = Arc::clone(&handshakes);
            stalled.spawn(async move { handshakes.run(in_network(last), pending::<()>()).await });
        }
        yield_now().await;
        let other = (0..=255)
            .map(|last| IpAddr::from([192, 0, 2, last]))
            .find(|it| {
                !std::ptr::eq(
                    handshakes.client_semaphore(*it),
                    handshakes.client_semaphore(in_network(0)),
                )
            });

        let start = Instant::now();
        handshakes.run(other.unwrap(), ready(())).await;
        assert_eq!(start.elapsed(), Duration::ZERO);
        handshakes.run(in_network(0), ready(())).await;
        assert_eq!(start.elapsed(), PERMIT_HOLD_TIME);
    }
}
