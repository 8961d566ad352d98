//! Sends a message to one member: as a datagram, over TCP, or in fragments if TCP fails.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use portolan_replication::MAX_MEMBERS;
use portolan_replication::wire::MAX_FRAGMENTED_OCTETS;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::{GossipNode, SendError, fragments};
use crate::problems::BrokenLink;

/// The time after which a message that is still on its way over TCP is also sent in fragments.
const FRAGMENT_FALLBACK_DELAY: Duration = Duration::from_millis(500);

/// The maximum number of TCP transfers that run in background tasks.
const MAX_BACKGROUND_TRANSFERS: usize = 64;

/// The number of fragments after which the sender pauses, so that the receiver's buffer has room.
const FRAGMENT_BURST: usize = 16;

const FRAGMENT_PAUSE: Duration = Duration::from_millis(4);

/// The members that TCP does not reach, and the limit on concurrent transfers.
#[derive(Debug)]
pub(super) struct TcpReachability {
    /// The addresses to which the last transfer has failed or was slow.
    blocked: Mutex<BTreeSet<SocketAddr>>,
    transfers: Arc<Semaphore>,
}

impl Default for TcpReachability {
    fn default() -> Self {
        let transfers = Arc::new(Semaphore::new(MAX_BACKGROUND_TRANSFERS));
        Self {
            blocked: Mutex::default(),
            transfers,
        }
    }
}

impl GossipNode {
    /// Sends a message to one member, over a connection if `reliable` is set and otherwise as one
    /// datagram. A connection times out after ten seconds. A reliable message may arrive twice.
    pub(crate) async fn send(
        &self,
        to: SocketAddr,
        reliable: bool,
        message: Bytes,
    ) -> Result<(), SendError> {
        if !reliable {
            return self.send_datagram(to, message).await;
        }
        let has_fallback = self.is_online(to).await && message.len() <= MAX_FRAGMENTED_OCTETS;
        if has_fallback {
            self.send_with_fallback(to, message).await
        } else {
            self.send_over_tcp(to, message).await
        }
    }

    async fn is_online(&self, member: SocketAddr) -> bool {
        self.online()
            .await
            .into_iter()
            .any(|(_, address)| address == member)
    }

    /// Sends a message over TCP, and in fragments if that fails, is slow, or was so the last time.
    async fn send_with_fallback(&self, to: SocketAddr, message: Bytes) -> Result<(), SendError> {
        let Ok(permit) = Arc::clone(&self.tcp.transfers).try_acquire_owned() else {
            // Transfers to a member behind a firewall may hold all permits.
            if self.is_tcp_blocked(to) {
                return self.send_in_fragments(to, &message).await;
            }
            return self.send_over_tcp(to, message).await;
        };

        // TCP is tried even if it has failed before, so that a changed firewall is noticed.
        let was_blocked = self.is_tcp_blocked(to);
        let node = self.clone();
        let copy = message.clone();
        let transfer = self.tracker.spawn(async move {
            let _permit = permit;
            node.send_over_tcp(to, copy).await
        });
        if !was_blocked {
            match timeout(FRAGMENT_FALLBACK_DELAY, transfer).await {
                Ok(Ok(Ok(()))) => return Ok(()),
                _ => self.set_tcp_blocked(to, true),
            }
        }
        self.send_in_fragments(to, &message).await
    }

    async fn send_in_fragments(&self, to: SocketAddr, message: &[u8]) -> Result<(), SendError> {
        let fragments = fragments::split(message, rand::random()).unwrap_or_default();
        // The copies of a fragment are far apart, because losses come in bursts.
        let copies: Vec<_> = (0..fragments::copies(fragments.len()))
            .flat_map(|_| &fragments)
            .collect();
        for (number, fragment) in (1..).zip(copies) {
            self.send_datagram(to, fragment.clone()).await?;
            if number % FRAGMENT_BURST == 0 {
                tokio::time::sleep(FRAGMENT_PAUSE).await;
            }
        }
        Ok(())
    }

    /// Describes the connection to a member whose data does not arrive.
    pub(crate) fn broken_link<'a>(&self, member: &'a str, address: SocketAddr) -> BrokenLink<'a> {
        BrokenLink {
            member,
            address,
            own_port: self.sockets.advertise.port(),
            is_outbound: self.is_tcp_blocked(address),
        }
    }

    /// Returns whether the last TCP transfer to an address has failed or is overdue.
    fn is_tcp_blocked(&self, address: SocketAddr) -> bool {
        self.tcp.blocked.lock().contains(&address)
    }

    async fn send_datagram(&self, to: SocketAddr, message: Bytes) -> Result<(), SendError> {
        Box::pin(self.list().send(&to, message))
            .await
            .map_err(|error| SendError(error.to_string()))
    }

    async fn send_over_tcp(&self, to: SocketAddr, message: Bytes) -> Result<(), SendError> {
        let sent = Box::pin(self.list().send_reliable(&to, message)).await;
        self.set_tcp_blocked(to, sent.is_err());
        sent.map_err(|error| SendError(error.to_string()))
    }

    fn set_tcp_blocked(&self, address: SocketAddr, is_blocked: bool) {
        let mut blocked = self.tcp.blocked.lock();
        if !is_blocked {
            blocked.remove(&address);
        } else if blocked.insert(address) && blocked.len() > MAX_MEMBERS {
            blocked.pop_first();
        }
    }
}
