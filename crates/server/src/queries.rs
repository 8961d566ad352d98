//! Queries that wait for upstreams, on the query runtime.

use std::sync::Arc;

use portolan_forward::UnfinishedQuery;
use tokio::runtime::EnterGuard;
use tokio::runtime::Handle;
use tokio_util::task::TaskTracker;

use crate::ClientLimits;
use crate::limiter::LimitExceeded;
use crate::limiter::QueryLimiter;
use crate::pending::PendingQuery;
use crate::received::ServerState;

/// Queries that wait for upstreams.
pub(crate) struct QueryRunner {
    /// The query runtime.
    runtime: Handle,
    /// Their tasks.
    tasks: TaskTracker,
    /// How many may wait.
    limiter: Arc<QueryLimiter>,
}

// === impl Queries ===

impl QueryRunner {
    /// Queries that wait on `runtime`, as many as the limits let.
    pub(crate) fn new(runtime: Handle, limits: &ClientLimits) -> Self {
        Self {
            runtime,
            tasks: TaskTracker::new(),
            limiter: Arc::new(QueryLimiter::new(limits)),
        }
    }

    /// Makes the query runtime the current one of this thread.
    pub(crate) fn enter(&self) -> EnterGuard<'_> {
        self.runtime.enter()
    }

    /// Runs a task that belongs to the queries, such as that of a connection.
    pub(crate) fn run(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.tasks.spawn_on(task, &self.runtime);
    }

    /// Runs a task that belongs to no query, and waits for what comes of it; `None` if it
    /// breaks off.
    pub(crate) async fn run_untracked<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> Option<T> {
        self.runtime.spawn(task).await.ok()
    }

    /// Waits until no task is left. No other one should begin.
    pub(crate) async fn finish(&self) {
        self.tasks.close();
        self.tasks.wait().await;
    }

    /// The tasks that shutting down waits for.
    pub(crate) fn tasks(&self) -> &TaskTracker {
        &self.tasks
    }

    /// Lets a query wait, which a lane may have `begun` to ask, and hands its
    /// response to `respond`: SERVFAIL if too many wait, at once, or as soon as
    /// another one wants its place.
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
        let (client, size, now) = (pending.client(), pending.permits(), pending.received_at());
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
            let waiting = PendingGaugeGuard::new(&shared, 1);
            let mut out = Vec::new();
            let is_evicted = tokio::select! {
                biased;
                () = pending.finish(&shared, started, &mut out) => None,
                () = permit.evicted() => Some(true),
                () = pending.timed_out() => Some(false),
            };
            match is_evicted {
                None => {}
                Some(true) => reject(&shared, &pending, LimitExceeded::Total, &mut out),
                Some(false) => pending.reject(TIMEOUT_MESSAGE, &mut out),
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

/// Lets all that are ready answer one after the other: whom they wake then
/// finds more to do than for one. A large response does not wait for that, as
/// no bound counts it before it is handed on: a thousand would wait at a time.
async fn let_others_finish(response: &[u8]) {
    if response.len() < LARGE_RESPONSE_SIZE {
        tokio::task::yield_now().await;
    }
}

/// Octets of a response that is large.
const LARGE_RESPONSE_SIZE: usize = 4096;

/// Why a query is not answered whose client has waited for as long as it may.
const TIMEOUT_MESSAGE: &str = "the query exceeded the timeout set by 'cancel'";

/// Refuses to let a query wait, or to let it wait longer.
fn reject(shared: &ServerState, pending: &PendingQuery, limit: LimitExceeded, out: &mut Vec<u8>) {
    shared.families.pending_rejected.inc();
    pending.reject(limit.as_str(), out);
}

// === Waiting ===

/// Counts queries for as long as they wait.
pub(crate) struct PendingGaugeGuard {
    /// All that wait.
    gauge: prometheus::IntGauge,
    /// How many of these.
    count: i64,
}

impl PendingGaugeGuard {
    /// So many begin to wait.
    pub(crate) fn new(shared: &ServerState, count: usize) -> Self {
        let mut waiting = Self {
            gauge: shared.families.pending.clone(),
            count: 0,
        };
        waiting.set(count);
        waiting
    }

    /// So many wait now.
    pub(crate) fn set(&mut self, count: usize) {
        let count = i64::try_from(count).unwrap_or(i64::MAX);
        let before = std::mem::replace(&mut self.count, count);
        if count != before {
            self.gauge.add(count - before);
        }
    }
}

impl Drop for PendingGaugeGuard {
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
