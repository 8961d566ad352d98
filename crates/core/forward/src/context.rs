//! The process-wide state that all stanzas and caches share.

use std::sync::Arc;

use portolan_namespace::OwnTopLevelDomains;
use portolan_runtime::{BoxFuture, Tasks};
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::clients::NeighborNetworks;
use crate::sockets::SocketRegistry;
use crate::{ChallengeNames, ForwardMetrics, LoopWatch, SocketBudget};

/// The default limit on queries waiting for upstreams, each of which uses about 10 kB. See
/// [`ForwardContext::with_max_in_flight`].
pub const MAX_IN_FLIGHT: usize = 10_000;

/// Maximum number of concurrent checks for forwarding loops.
const MAX_LOOP_CHECKS: usize = 16;

/// The task tracker, metrics and limits that all resolvers of the process share.
///
/// Cloning is cheap, and clones share their state.
#[derive(Clone, Debug)]
pub struct ForwardContext {
    /// Tracks background tasks, so that shutdown can wait for them.
    pub tracker: TaskTracker,
    /// Cancels the background tasks.
    pub token: CancellationToken,
    /// Closes the connections to upstreams, even if queries wait on them.
    pub(crate) shutdown: CancellationToken,
    /// The metric families of forwarding and caching.
    pub families: ForwardMetrics,
    /// The tokio runtime for background tasks, regardless of which thread starts them. `None` if
    /// the context was created outside a runtime.
    runtime: Option<Handle>,
    /// One permit for each query that waits for upstreams.
    pub(crate) in_flight: Arc<Semaphore>,
    /// The total number of permits in `in_flight`.
    pub(crate) max_in_flight: usize,
    /// One permit for each running check for a forwarding loop.
    pub(crate) loop_checks: Arc<Semaphore>,
    /// The UDP sockets that are open to upstreams.
    pub(crate) sockets: SocketRegistry,
    /// This host's local networks. Their clients may use the upstreams by default, and their
    /// upstreams get private names.
    pub(crate) neighbors: NeighborNetworks,
    /// The top-level domains that are private because they have local names.
    pub(crate) own_domains: Arc<OwnTopLevelDomains>,
    pub(crate) challenges: Arc<ChallengeNames>,
    pub(crate) loop_watch: Arc<LoopWatch>,
}

impl ForwardContext {
    /// Creates a context that allows [`MAX_IN_FLIGHT`] queries. Background tasks run on the tokio
    /// runtime in which this is called.
    pub fn new(tasks: &Tasks, families: ForwardMetrics) -> Self {
        Self {
            tracker: tasks.tracker().clone(),
            shutdown: tasks.token().clone(),
            token: tasks.token().clone(),
            families,
            runtime: Handle::try_current().ok(),
            in_flight: Arc::new(Semaphore::new(MAX_IN_FLIGHT)),
            max_in_flight: MAX_IN_FLIGHT,
            loop_checks: Arc::new(Semaphore::new(MAX_LOOP_CHECKS)),
            sockets: SocketRegistry::default(),
            neighbors: NeighborNetworks::default(),
            own_domains: Arc::default(),
            challenges: Arc::default(),
            loop_watch: Arc::default(),
        }
    }

    /// Lets connections outlive [`Self::token`], so that a reload fails no query that waits on one.
    /// They close when no stanza has their upstream any longer, or else when `shutdown` is
    /// cancelled.
    pub fn with_shutdown(mut self, shutdown: CancellationToken) -> Self {
        self.shutdown = shutdown;
        self
    }

    /// Sets the limit on queries that wait for upstreams.
    pub fn with_max_in_flight(mut self, maximum: usize) -> Self {
        self.in_flight = Arc::new(Semaphore::new(maximum.min(Semaphore::MAX_PERMITS)));
        self.max_in_flight = maximum;
        self
    }

    /// Keeps idle sockets for reuse, within `budget`.
    pub fn with_socket_budget(mut self, budget: SocketBudget) -> Self {
        self.sockets = SocketRegistry::new(budget);
        self
    }

    /// Sets this host's local networks, which `allow_from local` admits.
    pub fn with_neighbors(mut self, neighbors: NeighborNetworks) -> Self {
        self.neighbors = neighbors;
        self
    }

    /// Sets the top-level domains whose names are kept from public upstreams, like those of `lan`.
    pub fn with_own_domains(mut self, domains: Arc<OwnTopLevelDomains>) -> Self {
        self.own_domains = domains;
        self
    }

    /// Shares the targets of ACME aliases with other server blocks, which may forward them.
    pub fn with_challenges(mut self, challenges: Arc<ChallengeNames>) -> Self {
        self.challenges = challenges;
        self
    }

    /// Lets `watch` see the queries, because the servers on trial would become upstreams of this block.
    pub fn with_loop_watch(mut self, watch: Arc<LoopWatch>) -> Self {
        self.loop_watch = watch;
        self
    }

    /// Spawns a background task that is cancelled at shutdown. The caller need not be on a runtime;
    /// if no runtime is known, the task is dropped.
    pub(crate) fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) {
        let Some(runtime) = self.runtime.clone().or_else(|| Handle::try_current().ok()) else {
            return;
        };
        let work: BoxFuture<'static, ()> = Box::pin(work);
        let work = self.token.clone().run_until_cancelled_owned(work);
        self.tracker.spawn_on(work, &runtime);
    }
}
