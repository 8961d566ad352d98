//! Memory for large responses that were read and not passed on yet.
//!
//! An upstream may send a thousand of them at once, faster than those who
//! asked pass them on. All connections together read no more than a bound; the
//! rest waits with the upstream (RFC 7766 §6.2.1.1 leaves that
//! to TCP, RFC 9113 §5.2 to the windows of HTTP/2).

use std::pin::pin;
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::sync::SemaphorePermit;
use tokio::time::timeout;

/// The memory for large responses in the whole process.
pub(crate) static LARGE_RESPONSES: ResponseMemoryBudget = ResponseMemoryBudget::new(4 << 20);

/// Octets from which on a response is large: it reserves memory before it is
/// read.
pub(crate) const LARGE_THRESHOLD: usize = 4096;

/// How long a large response keeps its reservation while it is being read. One
/// that takes longer is read without, so that an upstream which stops in the midst
/// of responses does not keep others from theirs.
const STALL_TIMEOUT: Duration = Duration::from_secs(1);

/// A bound on the octets of large responses. A response counts for a bounded
/// time: until it was read, and then until whoever asked has a turn, or has
/// gone.
#[derive(Debug)]
pub(crate) struct ResponseMemoryBudget(Semaphore);

/// The memory that a large response takes, until dropped.
#[derive(Debug)]
pub(crate) struct MemoryReservation {
    /// A permit for each octet.
    _permit: SemaphorePermit<'static>,
}

// === impl ResponseMemory ===

impl ResponseMemoryBudget {
    /// Memory for so many octets.
    pub(crate) const fn new(octets: usize) -> Self {
        Self(Semaphore::const_new(octets))
    }

    /// Reads a response of so many octets: at once if they are few, otherwise
    /// when there is memory, and returns the reservation with it.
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

    /// Octets that are free just now.
    #[cfg(test)]
    pub(crate) fn free(&self) -> usize {
        self.0.available_permits()
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;
    use std::future::ready;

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
