//! Runs work that reads all records.

use tokio::sync::Semaphore;
use tokio::task::JoinError;

/// The number of scans that run at the same time. Further requests wait.
const MAX_CONCURRENT_SCANS: usize = 4;

static SCANS: Semaphore = Semaphore::const_new(MAX_CONCURRENT_SCANS);

/// Searches of files take turns among themselves, so that a file system that hangs holds up no
/// search of records.
static FILE_SCANS: Semaphore = Semaphore::const_new(MAX_CONCURRENT_SCANS);

/// Runs `work` on a thread of its own, because it takes too long for the thread that all callers
/// share. The work never starts if the future is dropped while it waits for its turn.
pub async fn run<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, JoinError> {
    run_in_turn(&SCANS, work).await
}

/// Like [`run`], for work that reads files.
pub(crate) async fn run_on_files<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, JoinError> {
    run_in_turn(&FILE_SCANS, work).await
}

async fn run_in_turn<T: Send + 'static>(
    turns: &'static Semaphore,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, JoinError> {
    let permit = turns.acquire().await;
    // The work holds the permit, because it continues if the client disconnects.
    tokio::task::spawn_blocking(move || {
        let _permit = permit;
        work()
    })
    .await
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::sync::{Arc, Barrier};
    use std::task::{Context, Waker};

    use super::*;

    #[tokio::test]
    async fn abandoned_scans_do_not_pile_up() {
        let barrier = Arc::new(Barrier::new(MAX_CONCURRENT_SCANS + 1));
        for _ in 0..20 {
            let barrier = Arc::clone(&barrier);
            let scan = pin!(run(move || barrier.wait()));
            assert!(
                scan.poll(&mut Context::from_waker(Waker::noop()))
                    .is_pending()
            );
        }
        // Only the scans that have started still have the barrier.
        assert_eq!(Arc::strong_count(&barrier), MAX_CONCURRENT_SCANS + 1);
        barrier.wait();
        assert_eq!(run(|| 7).await.unwrap(), 7);
    }
}
