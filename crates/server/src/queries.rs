//! Queries that wait for upstreams, on the query runtime.

use std::sync::Arc;

use portolan_forward::Unfinished;
use tokio::runtime::EnterGuard;
use tokio::runtime::Handle;
use tokio_util::task::TaskTracker;

use crate::Limits;
use crate::pending::Pending;
use crate::places::Full;
use crate::places::Places;
use crate::received::Shared;

/// Queries that wait for upstreams.
pub(crate) struct Queries {
    /// The query runtime.
    runtime: Handle,
    /// Their tasks.
    tasks: TaskTracker,
    /// How many may wait.
    places: Arc<Places>,
}

// === impl Queries ===

impl Queries {
    /// Queries that wait on `runtime`, as many as the limits let.
    pub(crate) fn new(runtime: Handle, limits: &Limits) -> Self {
        Self {
            runtime,
            tasks: TaskTracker::new(),
            places: Arc::new(Places::new(limits)),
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
    pub(crate) async fn run_aside<T: Send + 'static>(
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
        shared: &Arc<Shared>,
        mut pending: Box<Pending>,
        begun: Option<Box<Unfinished>>,
        respond: impl FnOnce(&[u8]) + Send + 'static,
    ) {
        let mut signing = pending.take_signing();
        let mut sign = move |response: &mut Vec<u8>| {
            if let Some(signing) = &mut signing {
                signing.sign(response);
            }
        };
        let (client, size, now) = (pending.client(), pending.places(), pending.received_at());
        let mut place = match self.places.enter(client, size, now) {
            Ok(place) => place,
            Err(full) => {
                let mut out = Vec::new();
                reject(shared, &pending, full, &mut out);
                sign(&mut out);
                respond(&out);
                return;
            }
        };
        let shared = Arc::clone(shared);
        let task = async move {
            let waiting = Waiting::new(&shared, 1);
            let mut out = Vec::new();
            let is_displaced = tokio::select! {
                biased;
                () = pending.finish(&shared, begun, &mut out) => None,
                () = place.is_wanted() => Some(true),
                () = pending.run_out() => Some(false),
            };
            match is_displaced {
                None => {}
                Some(true) => reject(&shared, &pending, Full::Everybody, &mut out),
                Some(false) => pending.reject(RAN_OUT, &mut out),
            }
            drop(waiting);
            drop(place);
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
    if response.len() < LARGE {
        tokio::task::yield_now().await;
    }
}

/// Octets of a response that is large.
const LARGE: usize = 4096;

/// Why a query is not answered whose client has waited for as long as it may.
const RAN_OUT: &str = "the query exceeded the timeout set by 'cancel'";

/// Refuses to let a query wait, or to let it wait longer.
fn reject(shared: &Shared, pending: &Pending, full: Full, out: &mut Vec<u8>) {
    shared.families.pending_rejected.inc();
    pending.reject(full.as_str(), out);
}

// === Waiting ===

/// Counts queries for as long as they wait.
pub(crate) struct Waiting {
    /// All that wait.
    gauge: prometheus::IntGauge,
    /// How many of these.
    count: i64,
}

impl Waiting {
    /// So many begin to wait.
    pub(crate) fn new(shared: &Shared, count: usize) -> Self {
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

impl Drop for Waiting {
    fn drop(&mut self) {
        self.set(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_large_response_does_not_wait_for_others() {
        for (octets, waits) in [(LARGE - 1, true), (LARGE, false)] {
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
