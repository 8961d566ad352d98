//! How many transfers go out at a time.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::PoisonError;
use std::sync::Weak;

use tokio::sync::OwnedSemaphorePermit;
use tokio::sync::Semaphore;

/// Bounds the transfers of a process. Those that have no place wait for one.
#[derive(Debug)]
pub struct TransferLimiter {
    /// Those of all clients.
    all: Arc<Semaphore>,
    /// Places to wait in.
    waiting: Semaphore,
    /// Those of each client that has some.
    clients: Mutex<BTreeMap<IpAddr, Weak<Semaphore>>>,
}

/// A transfer that may begin. It gives its place back at the end.
#[derive(Debug)]
pub(super) struct TransferPermit {
    /// Among all.
    _global: OwnedSemaphorePermit,
    /// Among those of its client.
    _per_client: OwnedSemaphorePermit,
    /// Those of the client, which are known as long as one has them.
    _client: Arc<Semaphore>,
}

// === impl TransferPlaces ===

impl TransferLimiter {
    /// Transfers at a time.
    pub const MAX_TRANSFERS: usize = 16;

    /// Transfers of one client at a time.
    pub const MAX_PER_CLIENT: usize = 4;

    /// Transfers that wait at a time, each with its first message.
    const MAX_WAITING: usize = 256;

    /// Waits for a place; `None` if too many wait.
    pub(super) async fn acquire(&self, client: IpAddr) -> Option<TransferPermit> {
        let _waiting = self.waiting.try_acquire().ok()?;
        let own = self.client_semaphore(client);
        // A client that has too many keeps nobody else waiting.
        let permit = Arc::clone(&own).acquire_owned().await.ok()?;
        Some(TransferPermit {
            _global: Arc::clone(&self.all).acquire_owned().await.ok()?,
            _per_client: permit,
            _client: own,
        })
    }

    /// The places of a client.
    fn client_semaphore(&self, client: IpAddr) -> Arc<Semaphore> {
        let mut clients = self.clients.lock().unwrap_or_else(PoisonError::into_inner);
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
        assert!(limiter.clients.lock().unwrap().len() <= 2);
    }
}
