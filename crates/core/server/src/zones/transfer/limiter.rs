//! The limit on concurrent outgoing zone transfers.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// A process-wide limit on concurrent outgoing zone transfers, in total and per client. Transfers
/// above the limit wait in a bounded queue.
#[derive(Debug)]
pub struct TransferLimiter {
    /// The permits shared by all clients.
    all: Arc<Semaphore>,
    /// The permits for waiting in the queue.
    waiting: Semaphore,
    /// The per-client semaphores, for clients with a running or waiting transfer.
    clients: Mutex<BTreeMap<IpAddr, Weak<Semaphore>>>,
}

/// The right to run one zone transfer. Dropping it releases the global and the per-client permit.
#[derive(Debug)]
pub(super) struct TransferPermit {
    _global: OwnedSemaphorePermit,
    _per_client: OwnedSemaphorePermit,
    /// Keeps the client's semaphore alive, because the transfer limiter holds only a weak
    /// reference.
    _client: Arc<Semaphore>,
}

impl TransferLimiter {
    /// The maximum number of concurrent transfers.
    pub const MAX_TRANSFERS: usize = 16;

    /// The maximum number of concurrent transfers to one client.
    pub const MAX_PER_CLIENT: usize = 4;

    /// The maximum number of waiting transfers, each of which holds its first message.
    const MAX_WAITING: usize = 256;

    /// Waits for a permit. Returns `None` if too many transfers are already waiting.
    pub(super) async fn acquire(&self, client: IpAddr) -> Option<TransferPermit> {
        let _waiting = self.waiting.try_acquire().ok()?;
        let own = self.client_semaphore(client);
        // Acquire the per-client permit first, so that a client at its limit does not block others.
        let permit = Arc::clone(&own).acquire_owned().await.ok()?;
        Some(TransferPermit {
            _global: Arc::clone(&self.all).acquire_owned().await.ok()?,
            _per_client: permit,
            _client: own,
        })
    }

    /// Returns the semaphore of `client`, creating it if necessary.
    fn client_semaphore(&self, client: IpAddr) -> Arc<Semaphore> {
        let mut clients = self.clients.lock();
        if let Some(known) = clients.get(&client).and_then(Weak::upgrade) {
            return known;
        }
        clients.retain(|_, semaphore| semaphore.strong_count() > 0);
        let semaphore = Arc::new(Semaphore::new(Self::MAX_PER_CLIENT));
        clients.insert(client, Arc::downgrade(&semaphore));
        semaphore
    }
}

impl Default for TransferLimiter {
    fn default() -> Self {
        Self {
            all: Arc::new(Semaphore::new(Self::MAX_TRANSFERS)),
            waiting: Semaphore::new(Self::MAX_WAITING),
            clients: Mutex::default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::time::timeout;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_number_of_waiting_transfers_is_bounded() {
        let limiter = Arc::new(TransferLimiter::default());
        let mut transfers = tokio::task::JoinSet::new();
        for _ in 0..TransferLimiter::MAX_PER_CLIENT + TransferLimiter::MAX_WAITING {
            let limiter = Arc::clone(&limiter);
            transfers.spawn(async move { limiter.acquire([0; 4].into()).await });
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
        let one_more = timeout(Duration::from_secs(1), limiter.acquire([0; 4].into())).await;
        assert!(matches!(one_more, Ok(None)));
    }

    #[tokio::test(start_paused = true)]
    async fn one_client_cannot_take_all_permits() {
        let limiter = TransferLimiter::default();
        let enter = |client: u8| {
            timeout(
                Duration::from_secs(1),
                limiter.acquire([0, 0, 0, client].into()),
            )
        };
        let mut held = Vec::new();
        for client in 0..4 {
            for _ in 0..TransferLimiter::MAX_PER_CLIENT {
                held.push(enter(client).await.unwrap());
            }
            assert!(
                enter(client).await.is_err(),
                "one client has more than its own"
            );
        }
        assert!(enter(9).await.is_err(), "there are more than all");
        held.pop();
        assert!(enter(9).await.is_ok());
        held.clear();
        assert!(enter(0).await.is_ok());
        assert!(limiter.clients.lock().len() <= 2);
    }
}
