//! Fixtures and helpers shared by the forwarding tests.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::os::fd::AsFd as _;
use std::os::unix::net::UnixDatagram;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::mpsc::TryRecvError;
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::Duration;

use portolan_forward::{
    CacheConfig, CacheMetricLabels, ForwardAnswer, ForwardConfig, ForwardContext, ForwardError,
    ForwardMetrics, ForwardStanza, InlineForwardOutcome, InlineForwardRequest, InlineOutcomeSink,
    InlineUdpForwarder, QueryOrigin, Question, Resolver, ResponseCache, SocketBudget,
    UnstartedForwardStanza, UpstreamConfig,
};
use portolan_proto::{Class, Rtype};
use portolan_runtime::Tasks;
use portolan_testkit::upstream::{FakeUpstream, ReceivedQuery, ReplyBuilder, UpstreamAction};
use prometheus::Registry;
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// The client on whose behalf test queries are sent, with documentation addresses.
pub(crate) const CLIENT: QueryOrigin = QueryOrigin {
    client: SocketAddr::new(IpAddr::V4(Ipv4Addr::new(192, 0, 2, 99)), 4000),
    local: IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)),
};

/// A task that drives an inline forwarder, as a UDP worker of the server does.
pub(crate) struct InlineWorker {
    tasks: mpsc::Sender<InlineTask>,
    /// The number of queries that were answered inline.
    pub(crate) answered: Arc<AtomicUsize>,
    /// Whether the worker hands off all queries to the general path.
    is_stopping: Arc<AtomicBool>,
    /// Whether the worker polls without waiting, like a worker under constant load.
    is_busy: Arc<AtomicBool>,
}

/// A question for the inline forwarder, with the channel for its result. The result is `None` if
/// the forwarder declines the question.
pub(crate) struct InlineTask {
    resolver: Resolver,
    question: Question,
    result_tx: oneshot::Sender<Option<InlineForwardOutcome>>,
}

impl InlineForwardRequest for InlineTask {
    fn resolver(&self) -> Option<&Resolver> {
        Some(&self.resolver)
    }

    fn octets(&self) -> &[u8] {
        self.question.octets()
    }

    fn question(&self) -> Option<Question> {
        Some(self.question.clone())
    }
}

impl InlineTask {
    /// Creates a task and the receiver for its result.
    pub(crate) fn new(
        resolver: &Resolver,
        question: &Question,
    ) -> (Self, oneshot::Receiver<Option<InlineForwardOutcome>>) {
        let (result_tx, result) = oneshot::channel();
        (
            Self {
                resolver: resolver.clone(),
                question: question.clone(),
                result_tx,
            },
            result,
        )
    }
}

/// Passes outcomes to their tasks, and counts the answers.
struct ResultSender(Arc<AtomicUsize>);

impl InlineOutcomeSink<InlineTask> for ResultSender {
    fn accept(&mut self, task: InlineTask, outcome: InlineForwardOutcome) {
        let is_answer = matches!(outcome, InlineForwardOutcome::Answer { .. });
        self.0.fetch_add(usize::from(is_answer), Ordering::Relaxed);
        drop(task.result_tx.send(Some(outcome)));
    }

    fn set_waiting(&mut self, _count: usize) {}
}

/// Writes the queued queries on another thread, because one of the runtime must not.
fn write_queued(forwarder: &mut InlineUdpForwarder<InlineTask>) {
    let runtime = Handle::current();
    thread::scope(|scope| {
        scope.spawn(|| {
            let _entered = runtime.enter();
            forwarder.write_queued();
        });
    });
}

impl InlineWorker {
    /// Starts the worker, which also advances the clock until it is dropped.
    fn start() -> Self {
        let (tasks, task_rx) = mpsc::channel::<InlineTask>();
        // The worker shares its thread with the upstreams, so it waits for a socket that is always
        // readable.
        let (listener, client) = UnixDatagram::pair().unwrap();
        client.send(&[0]).unwrap();
        let answered = Arc::<AtomicUsize>::default();
        let is_stopping = Arc::<AtomicBool>::default();
        let is_busy = Arc::<AtomicBool>::default();
        let count = Arc::clone(&answered);
        let end = Arc::clone(&is_stopping);
        let busy = Arc::clone(&is_busy);
        TaskTracker::new().spawn(async move {
            let mut forwarder = InlineUdpForwarder::new();
            let results = ResultSender(Arc::clone(&count));
            TaskTracker::new().spawn(forwarder.use_connections(results));
            for round in (0..BUSY_ROUNDS).cycle() {
                let is_busy = busy.load(Ordering::Relaxed);
                if is_busy && round > 0 {
                    tokio::task::yield_now().await;
                } else {
                    advance_clock().await;
                }
                loop {
                    match task_rx.try_recv() {
                        Ok(task) => {
                            let question = task.question.clone();
                            match forwarder.forward(&question, task) {
                                Ok(()) => write_queued(&mut forwarder),
                                Err(task) => drop(task.result_tx.send(None)),
                            }
                        }
                        Err(TryRecvError::Empty) => break,
                        Err(TryRecvError::Disconnected) => return,
                    }
                }
                // Send the results only after the metrics have been updated.
                let mut arrivals = Vec::new();
                let each = |task, arrival| arrivals.push((task, arrival));
                if end.load(Ordering::Relaxed) {
                    forwarder.hand_over_all(each);
                } else {
                    forwarder.poll((!is_busy).then(|| listener.as_fd()), each);
                }
                for (task, arrival) in arrivals {
                    ResultSender(Arc::clone(&count)).accept(task, arrival);
                }
                forwarder.sweep_idle();
            }
        });
        Self {
            tasks,
            answered,
            is_stopping,
            is_busy,
        }
    }

    /// Makes the worker hand off all current and future queries to the general path.
    pub(crate) fn hand_off_all(&self) {
        self.is_stopping.store(true, Ordering::Relaxed);
    }

    /// Switches the worker between polling without (`true`) and with a wait.
    pub(crate) fn set_busy(&self, is_busy: bool) {
        self.is_busy.store(is_busy, Ordering::Relaxed);
    }

    /// Forwards a question inline and returns the result, or `None` if the forwarder declines it.
    pub(crate) async fn query(
        &self,
        resolver: &Resolver,
        question: &Question,
    ) -> Option<InlineForwardOutcome> {
        let (task, arrival) = InlineTask::new(resolver, question);
        self.tasks.send(task).unwrap();
        arrival.await.unwrap()
    }
}

/// The number of times that a busy worker polls in each millisecond.
const BUSY_ROUNDS: usize = 16;

/// Advances the paused clock by one millisecond.
///
/// On its own, tokio would jump to the next timeout whenever all tasks wait for sockets. With this
/// step always pending, it handles all ready sockets once per millisecond instead. The clock never
/// runs faster than real time, so that the kernel's own delays, such as delayed ACKs, do not grow.
#[expect(
    clippy::disallowed_methods,
    reason = "a timer would not wait in real time"
)]
async fn advance_clock() {
    thread::sleep(Duration::from_millis(1));
    sleep_ms(1).await;
}

/// A test resolver with its inline forwarder, cache and metrics registry.
pub(crate) struct ResolverFixture {
    pub(crate) inline: InlineWorker,
    pub(crate) cache: Option<Arc<ResponseCache>>,
    pub(crate) resolver: Resolver,
    pub(crate) context: ForwardContext,
    pub(crate) registry: Registry,
}

impl ResolverFixture {
    /// Creates a resolver with one stanza for all names and no cache.
    pub(crate) async fn new(
        upstreams: &[&FakeUpstream],
        change: impl FnOnce(&mut ForwardConfig),
    ) -> Self {
        Self::with_stanzas(None, &[config(upstreams, change)]).await
    }

    /// Creates a resolver with one stanza per configuration, and a cache if `cache` is set.
    pub(crate) async fn with_stanzas(
        cache: Option<CacheConfig>,
        configs: &[ForwardConfig],
    ) -> Self {
        // Building a stanza may resolve host names, which needs the clock.
        let inline = InlineWorker::start();
        let (context, registry) = context();
        let mut stanzas = Vec::new();
        for config in configs {
            stanzas.push(
                ForwardStanza::build(config.clone(), &context)
                    .await
                    .unwrap(),
            );
        }
        let cache =
            cache.map(|cache| ResponseCache::new(cache, &CacheMetricLabels::default(), &context));
        Self {
            inline,
            resolver: Resolver::new(cache.clone(), stanzas, &context),
            cache,
            context,
            registry,
        }
    }

    /// Replaces all stanzas with one for `config`, as a reload does.
    pub(crate) async fn reload(&mut self, config: &ForwardConfig) {
        let stanza = ForwardStanza::prepare(Vec::new(), config.clone(), &self.context).await;
        let previous = self.resolver.stanzas().iter().cloned().collect();
        let stanzas = UnstartedForwardStanza::start(vec![stanza.unwrap()], &previous).await;
        self.resolver = Resolver::new(self.cache.clone(), stanzas, &self.context);
    }

    /// Resolves a question as the server does: from the cache, then inline, then on the general
    /// path.
    pub(crate) async fn query(&self, question: &Question) -> Result<ForwardAnswer, ForwardError> {
        self.query_at(&self.resolver, question).await
    }

    /// Resolves the address of a name, and panics if no upstream responds.
    pub(crate) async fn ask(&self, name: &str) -> ForwardAnswer {
        self.query(&question(name)).await.unwrap()
    }

    /// Like [`Self::query`], with another resolver. Each further fixture would slow the clock down.
    pub(crate) async fn query_at(
        &self,
        resolver: &Resolver,
        question: &Question,
    ) -> Result<ForwardAnswer, ForwardError> {
        if let Some(answer) = resolver.cached(question, Instant::now().into_std()) {
            return Ok(answer);
        }
        match self.inline.query(resolver, question).await {
            Some(InlineForwardOutcome::Answer { answer, .. }) => Ok(answer),
            Some(InlineForwardOutcome::Unfinished(unfinished)) => unfinished.finish().await,
            None => resolver.resolve(&Arc::new(question.clone()), CLIENT).await,
        }
    }

    /// Returns the number of cache entries, as reported by the metrics.
    pub(crate) fn cached_entries(&self) -> f64 {
        let families = self.registry.gather();
        families
            .iter()
            .filter(|family| family.name() == "coredns_cache_entries")
            .flat_map(|family| family.get_metric())
            .map(|metric| metric.get_gauge().get_value())
            .sum()
    }

    /// Returns the value of a counter, summed over all its labels.
    pub(crate) fn counter(&self, name: &str) -> f64 {
        self.registry
            .gather()
            .iter()
            .filter(|family| family.name() == name)
            .flat_map(|family| family.get_metric())
            .map(|metric| metric.get_counter().get_value())
            .sum()
    }
}

/// Creates a forwarding context with its own metrics registry.
pub(crate) fn context() -> (ForwardContext, Registry) {
    let registry = Registry::new();
    let families = ForwardMetrics::register(&registry).unwrap();
    let context = ForwardContext::new(&Tasks::default(), families)
        .with_shutdown(CancellationToken::new())
        .with_socket_budget(SocketBudget::from_limits(1 << 20, u64::MAX, 1));
    (context, registry)
}

/// Returns a configuration that tries `upstreams` sequentially, with `change` applied to it.
pub(crate) fn config(
    upstreams: &[&FakeUpstream],
    change: impl FnOnce(&mut ForwardConfig),
) -> ForwardConfig {
    let mut config = ForwardConfig {
        upstreams: upstreams
            .iter()
            .map(|upstream| UpstreamConfig::Addr(upstream.addr()))
            .collect(),
        policy: portolan_forward::UpstreamSelectionPolicy::Sequential,
        ..ForwardConfig::default()
    };
    change(&mut config);
    config
}

/// Selects a policy under which no upstream is a mere backup, and the first query still tries them in order.
pub(crate) fn round_robin(config: &mut ForwardConfig) {
    config.policy = portolan_forward::UpstreamSelectionPolicy::RoundRobin;
}

pub(crate) fn random(config: &mut ForwardConfig) {
    config.policy = portolan_forward::UpstreamSelectionPolicy::Random;
}

/// Starts an upstream that does what `script` returns.
pub(crate) async fn scripted(
    script: impl Fn(&ReceivedQuery) -> UpstreamAction + Send + Sync + 'static,
) -> FakeUpstream {
    FakeUpstream::start(script).await.unwrap()
}

/// Returns an address at which nothing listens.
pub(crate) async fn closed_port() -> SocketAddr {
    let upstream = scripted(address).await;
    let address = upstream.addr();
    upstream.stop().await;
    address
}

/// Answers a query with 192.0.2.1.
pub(crate) fn address(query: &ReceivedQuery) -> UpstreamAction {
    ReplyBuilder::to(query).a([192, 0, 2, 1], 60).send()
}

pub(crate) fn after(millis: u64, action: UpstreamAction) -> UpstreamAction {
    UpstreamAction::After(Duration::from_millis(millis), Box::new(action))
}

#[track_caller]
pub(crate) fn assert_faster(started: Instant, millis: u128) {
    let elapsed = started.elapsed();
    assert!(elapsed.as_millis() < millis, "{elapsed:?}");
}

#[track_caller]
pub(crate) fn assert_from(answer: &ForwardAnswer, upstream: SocketAddr) {
    assert_eq!(answer.upstream.as_deref(), Some(&*upstream.to_string()));
}

/// Returns a question of type A.
pub(crate) fn question(name: &str) -> Question {
    question_with_type(name, Rtype::A)
}

pub(crate) fn question_with_type(name: &str, qtype: Rtype) -> Question {
    Question::new(&name.parse().unwrap(), qtype, Class::IN)
}

/// Waits until `condition` holds. Panics with `what` after 5 s.
pub(crate) async fn eventually(what: &str, mut condition: impl FnMut() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(5);
    while !condition() {
        assert!(Instant::now() < deadline, "{what}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

pub(crate) async fn sleep_ms(millis: u64) {
    tokio::time::sleep(Duration::from_millis(millis)).await;
}
