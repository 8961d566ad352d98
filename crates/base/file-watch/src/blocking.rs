//! Runs file system work on the blocking pool, a few jobs at a time.

use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::stopped::FileTaskError;

/// The maximum number of concurrent jobs on the blocking pool, not counting slow ones. The timers
/// of a thousand directives expire together, and the pool would start a thread for each.
const MAX_JOBS: usize = 4;

/// The time after which a job no longer counts against [`MAX_JOBS`], so that a large file or a
/// file system that hangs does not hold up the other files.
const SLOW_JOB: Duration = Duration::from_millis(250);

static JOBS: Semaphore = Semaphore::const_new(MAX_JOBS);

/// Runs `work` on the blocking pool. Fails if the job panics or is cancelled.
pub async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, FileTaskError> {
    let permit = JOBS.acquire().await;
    let mut job = spawn_blocking(work);
    let quick = timeout(SLOW_JOB, &mut job).await;
    drop(permit);
    let done = match quick {
        Ok(done) => done,
        Err(_) => job.await,
    };
    done.map_err(FileTaskError::Interrupted)
}
