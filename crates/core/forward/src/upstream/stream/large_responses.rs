//! A memory limit for large responses that have been read but not yet delivered.
//!
//! An upstream may send a thousand of them at once, faster than the waiting queries process them.
//! All connections together read only up to a limit; the rest stays with the upstream through flow
//! control (TCP's, per RFC 7766 §6.2.1.1, or the HTTP/2 windows of RFC 9113 §5.2).

use std::pin::pin;
use std::time::Duration;

use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;

/// The process-wide memory budget for large responses.
pub(crate) static LARGE_RESPONSES: ResponseMemoryBudget = ResponseMemoryBudget::new(4 << 20);

/// The size from which a response has to reserve memory before it is read, in octets.
pub(crate) const LARGE_THRESHOLD: usize = 4096;

/// The time for which a large response keeps its reservation while being read. A slower one
/// continues without it, so that an upstream that stalls mid-response cannot block others.
const STALL_TIMEOUT: Duration = Duration::from_secs(1);

/// A semaphore that limits the octets of large responses in memory. Each holds its share for a
/// bounded time: while it is read, and then until its query's task runs or is cancelled.
#[derive(Debug)]
pub(crate) struct ResponseMemoryBudget(Semaphore);

/// The memory reserved for one large response, released on drop.
#[derive(Debug)]
pub(crate) struct MemoryReservation {
    /// One permit per octet.
    _permit: SemaphorePermit<'static>,
}

impl ResponseMemoryBudget {
    pub(crate) const fn new(octets: usize) -> Self {
        Self(Semaphore::const_new(octets))
    }

    /// Runs `reading` for a response of `octets` length. A small response is read immediately; a
    /// large one first waits for a reservation, which is returned with the result.
    pub(crate) async fn read<T>(
        &'static self,
        octets: u16,
        reading: impl Future<Output = T>,
    ) -> (T, Option<MemoryReservation>) {
        if usize::from(octets) < LARGE_THRESHOLD {
            return (reading.await, None);
        }
        let permit = self.0.acquire_many(u32::from(octets)).await;
        let reservation = MemoryReservation {
            _permit: permit.expect("it is never closed"),
        };
        let mut reading = pin!(reading);
        match timeout(STALL_TIMEOUT, &mut reading).await {
            Ok(read) => (read, Some(reservation)),
            Err(_) => {
                drop(reservation);
                (reading.await, None)
            }
        }
    }

    #[cfg(test)]
    pub(crate) fn free(&self) -> usize {
        self.0.available_permits()
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_large_response_waits_for_memory() {
        let memory: &'static ResponseMemoryBudget =
            Box::leak(Box::new(ResponseMemoryBudget::new(9_000)));
        let wait = STALL_TIMEOUT * 10;
        let (_, first) = memory.read(5_000, ready(())).await;
        assert_eq!(memory.free(), 4_000);
        timeout(wait, memory.read(5_000, async { panic!("no memory") }))
            .await
            .unwrap_err();
        let (_, small) = memory.read(4_095, ready(())).await;
        assert!(small.is_none());
        drop(first);
        let (_, second) = timeout(wait, memory.read(5_000, ready(()))).await.unwrap();
        assert_eq!(memory.free(), 4_000);
        drop(second);
        assert_eq!(memory.free(), 9_000);
    }

    #[tokio::test(start_paused = true)]
    async fn a_stalled_response_releases_its_memory() {
        let memory: &'static ResponseMemoryBudget =
            Box::leak(Box::new(ResponseMemoryBudget::new(9_000)));
        let mut stalling = pin!(memory.read(5_000, pending::<()>()));
        timeout(STALL_TIMEOUT / 2, &mut stalling).await.unwrap_err();
        assert_eq!(memory.free(), 4_000);
        timeout(STALL_TIMEOUT, &mut stalling).await.unwrap_err();
        assert_eq!(memory.free(), 9_000);
    }
}
