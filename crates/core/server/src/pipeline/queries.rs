//! The execution of pending queries on the query runtime.

use std::sync::Arc;

use portolan_forward::UnfinishedQuery;
use portolan_metrics::gauge_value;
use portolan_runtime::BoxFuture;
use tokio::runtime::{EnterGuard, Handle};
use tokio_util::task::TaskTracker;

use crate::ClientLimits;
use crate::pipeline::limiter::{QueryLimitExceeded, QueryLimiter};
use crate::pipeline::pending::PendingQuery;
use crate::pipeline::pending_update::PendingUpdate;
use crate::pipeline::received::ServerState;

/// Runs queries that wait for upstreams as tasks on the query runtime, within the limit on pending
/// queries.
pub(crate) struct QueryRunner {
    runtime: Handle,
    tasks: TaskTracker,
    limiter: Arc<QueryLimiter>,
}

/// The event that ends the wait of a pending query.
enum WaitEnd {
    Finished,
    Evicted,
    TimedOut,
}

impl QueryRunner {
    /// Creates a runner that spawns on `runtime` and enforces `limits`.
    pub(crate) fn new(runtime: Handle, limits: &ClientLimits) -> Self {
        Self {
            runtime,
            tasks: TaskTracker::new(),
            limiter: Arc::new(QueryLimiter::new(limits)),
        }
    }

    /// Makes the query runtime the current runtime of this thread.
    pub(crate) fn enter(&self) -> EnterGuard<'_> {
        self.runtime.enter()
    }

    /// Spawns a task that shutdown waits for, such as that of a connection.
    pub(crate) fn run(&self, task: impl Future<Output = ()> + Send + 'static) {
        let task: BoxFuture<'static, ()> = Box::pin(task);
        self.tasks.spawn_on(task, &self.runtime);
    }

    /// Runs an untracked task on the query runtime and returns its result, or `None` if it panics
    /// or is cancelled.
    pub(crate) async fn run_untracked<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> Option<T> {
        self.runtime.spawn(task).await.ok()
    }

    /// Waits until all tracked tasks have finished. No new ones should be spawned.
    pub(crate) async fn finish(&self) {
        self.tasks.close();
        self.tasks.wait().await;
    }

    /// Returns the tracker of the tasks that shutdown waits for.
    pub(crate) fn tasks(&self) -> &TaskTracker {
        &self.tasks
    }

    /// Spawns a task that waits for an update and passes its response to `respond`. The update's
    /// handler limits the number of these tasks.
    pub(crate) fn spawn_update(
        &self,
        update: Box<PendingUpdate>,
        respond: impl FnOnce(&[u8]) + Send + 'static,
    ) {
        self.run(async move {
            if let Some(response) = update.finish().await {
                respond(&response);
            }
        });
    }

    /// Spawns a task that finishes a pending query and passes its response to `respond`. `started`
    /// is the upstream exchange that the UDP worker has already begun, if any. The response is
    /// SERVFAIL if the query gets no limiter permit, is evicted or times out.
    pub(crate) fn spawn(
        &self,
        shared: &Arc<ServerState>,
        mut pending: Box<PendingQuery>,
        started: Option<Box<UnfinishedQuery>>,
        respond: impl FnOnce(&[u8]) + Send + 'static,
    ) {
        let mut signing = pending.take_signing();
        let mut sign = move |response: &mut Vec<u8>| {
            if let Some(signing) = &mut signing {
                signing.sign(response);
            }
        };

        let client = pending.client();
        let size = pending.permits();
        let now = pending.received_at();
        let mut permit = match self.limiter.try_acquire(client, size, now) {
            Ok(permit) => permit,
            Err(limit) => {
                let mut out = Vec::new();
                reject(shared, &pending, limit, &mut out);
                sign(&mut out);
                respond(&out);
                return;
            }
        };

        let shared = Arc::clone(shared);
        let task = async move {
            let waiting = PendingQueryGaugeGuard::new(&shared, 1);
            let mut out = Vec::new();
            let end = tokio::select! {
                biased;
                () = pending.finish(&shared, started, &mut out) => WaitEnd::Finished,
                () = permit.evicted() => WaitEnd::Evicted,
                () = pending.timed_out() => WaitEnd::TimedOut,
            };
            match end {
                WaitEnd::Finished => {}
                WaitEnd::Evicted => reject(&shared, &pending, QueryLimitExceeded::Total, &mut out),
                WaitEnd::TimedOut => pending.reject(TIMEOUT_MESSAGE, &mut out),
            }

            drop(waiting);
            drop(permit);
            let_others_finish(&out).await;
            if !out.is_empty() {
                sign(&mut out);
                respond(&out);
            }
        };
        self.tasks.spawn_on(task, &self.runtime);
    }
}

/// Yields to the runtime so that all ready queries finish together, and the sending task can send
/// several responses at once. Does not yield for a large response, because no limit covers its
/// memory until it is handed to that task, and a thousand could wait at once.
async fn let_others_finish(response: &[u8]) {
    if response.len() < LARGE_RESPONSE_SIZE {
        tokio::task::yield_now().await;
    }
}

/// The size in octets from which a response is passed to the sending task without first yielding to
/// other tasks.
const LARGE_RESPONSE_SIZE: usize = 4096;

/// The error message for a query that exceeded its server block's timeout.
const TIMEOUT_MESSAGE: &str = "the query exceeded the timeout set by 'cancel'";

/// Writes SERVFAIL for a query that got no permit or was evicted, and counts the rejection.
fn reject(
    shared: &ServerState,
    pending: &PendingQuery,
    limit: QueryLimitExceeded,
    out: &mut Vec<u8>,
) {
    shared.families.pending_rejected.inc();
    pending.reject(limit.as_str(), out);
}

/// An RAII guard that adds a number of queries to the gauge of pending queries until it is dropped.
pub(crate) struct PendingQueryGaugeGuard {
    gauge: prometheus::IntGauge,
    /// This guard's contribution to the gauge.
    count: i64,
}

impl PendingQueryGaugeGuard {
    /// Adds `count` queries to the gauge.
    pub(crate) fn new(shared: &ServerState, count: usize) -> Self {
        let mut waiting = Self {
            gauge: shared.families.pending.clone(),
            count: 0,
        };
        waiting.set(count);
        waiting
    }

    /// Changes this guard's contribution to `count`.
    pub(crate) fn set(&mut self, count: usize) {
        let count = gauge_value(count);
        let before = std::mem::replace(&mut self.count, count);
        if count != before {
            self.gauge.add(count - before);
        }
    }
}

impl Drop for PendingQueryGaugeGuard {
    fn drop(&mut self) {
        self.set(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_large_response_does_not_wait_for_others() {
        for (octets, waits) in [
            (LARGE_RESPONSE_SIZE - 1, true),
            (LARGE_RESPONSE_SIZE, false),
        ] {
            let response = vec![0; octets];
            let waited = tokio::select! {
                biased;
                () = let_others_finish(&response) => false,
                () = std::future::ready(()) => true,
            };
            assert_eq!(waited, waits, "{octets} octets");
        }
    }
}
