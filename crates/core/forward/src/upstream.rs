//! An upstream server and the tracking of its health.

mod denials;
mod edns;
pub(crate) mod error;
mod evidence;
pub(crate) mod exchange;
mod expiring_flag;
pub(crate) mod health;
pub(crate) mod hedge_delay;
pub(crate) mod round_trip;
pub(crate) mod settings;
pub(crate) mod state;
pub(crate) mod stream;
pub(crate) mod target;
pub(crate) mod tls;
pub(crate) mod transports;
pub(crate) mod udp;

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use portolan_proto::{Message, Name, Rcode};
use tokio::sync::Notify;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::stanza::quality::QueryCounts;
use crate::upstream::denials::DenialStreak;
use crate::upstream::error::{ExchangeError, ExchangeErrorKind, UpstreamExchangeStep};
use crate::upstream::evidence::SharedUpstreamFailures;
use crate::upstream::exchange::{ExchangeDeadline, UDP_PAYLOAD, is_usable_rcode};
use crate::upstream::health::{SharedUpstreamHealth, UpstreamHealthState, UpstreamHealthTracker};
use crate::upstream::settings::UpstreamSettings;
use crate::upstream::state::LastUpstreamFailure;
use crate::upstream::target::UpstreamTarget;
use crate::upstream::transports::{UpstreamSendOptions, UpstreamTransports};
use crate::upstream::udp::StartedUdpExchange;
use crate::{ForwardContext, Question, Transport};

/// The timeout for a control query, which tests a failing upstream with a question that it should
/// be able to answer.
const CONTROL_TIMEOUT: Duration = Duration::from_secs(1);

/// The time after which a requested probe for the root is followed by one for an ordinary name.
const ORDINARY_PROBE_DELAY: Duration = Duration::from_millis(300);

/// An upstream server: its transports, health and failure history.
#[derive(Debug)]
pub(crate) struct Upstream {
    pub(crate) transports: UpstreamTransports,
    /// The address and port, as text.
    label: Arc<str>,
    /// The settings that all upstreams of the `forward` directive share.
    settings: Arc<UpstreamSettings>,
    /// The health state and the probe schedule.
    health: SharedUpstreamHealth,
    /// Notified when a probe may be due earlier than [`probe_loop`] has scheduled it.
    failure: Arc<Notify>,
    /// Notified when the upstream refuses a datagram (ICMP).
    refusal: Notify,
    /// Notified when a probe has failed.
    probe_failure: Notify,
    /// The number of datagrams that the upstream has refused (ICMP unreachable).
    refusals: AtomicU64,
    /// Whether probes have been requested without a failed query, as `/serving` does.
    has_requested_probes: AtomicBool,
    /// The number of queries that got an error response or none.
    failed_queries: AtomicU64,
    /// The failures that health checks do not detect, such as error responses and loops.
    pub(crate) evidence: SharedUpstreamFailures,
    denials: DenialStreak,
    /// The most recent error, for status reports.
    last_failure: LastUpstreamFailure,
}

impl Upstream {
    /// Creates an upstream. It inherits the connections of its match among `previous`, which are
    /// the upstreams before a reload.
    pub(crate) fn new(
        target: UpstreamTarget,
        settings: Arc<UpstreamSettings>,
        context: &ForwardContext,
        previous: &[Arc<Self>],
    ) -> Self {
        let previous = previous.iter().map(|upstream| &upstream.transports);
        Self {
            label: target.addr.to_string().into(),
            health: SharedUpstreamHealth::new(UpstreamHealthTracker::new(
                settings.max_fails,
                settings.interval,
            )),
            failure: Arc::default(),
            refusal: Notify::new(),
            probe_failure: Notify::new(),
            refusals: AtomicU64::new(0),
            has_requested_probes: AtomicBool::new(false),
            failed_queries: AtomicU64::new(0),
            evidence: SharedUpstreamFailures::default(),
            denials: DenialStreak::default(),
            last_failure: LastUpstreamFailure::default(),
            transports: UpstreamTransports::new(target, Arc::clone(&settings), context, previous),
            settings,
        }
    }

    pub(crate) fn target(&self) -> &UpstreamTarget {
        self.transports.target()
    }

    pub(crate) fn label(&self) -> &Arc<str> {
        &self.label
    }

    pub(crate) fn query_counts(&self) -> QueryCounts {
        QueryCounts {
            sent: self.transports.metrics().requests(),
            failed: self.failed_queries.load(Ordering::Relaxed),
        }
    }

    /// Returns the health state by which queries order the upstreams.
    pub(crate) fn health_state(&self, now: Instant) -> UpstreamHealthState {
        self.health.health_state(now.into_std())
    }

    /// Returns `false` if the upstream has failed its last probe, or fails every query.
    pub(crate) fn is_alive(&self) -> bool {
        let now = Instant::now();
        self.health_state(now) < UpstreamHealthState::Failing
            && !self
                .evidence
                .with(|evidence| evidence.resolves_nothing(now))
    }

    /// Waits until a probe fails, unless the upstream is already not [alive](Self::is_alive).
    pub(crate) async fn probe_failure(&self) {
        let failure = self.probe_failure.notified();
        if self.is_alive() {
            failure.await;
        }
    }

    /// See [`SharedUpstreamHealth::signs_of_life`].
    pub(crate) fn signs_of_life(&self) -> u64 {
        self.health.signs_of_life()
    }

    /// Counts a query that was also sent to another upstream because this one is slow.
    pub(crate) fn hedged(&self) {
        self.transports.metrics().hedged();
    }

    /// Sends a query, or continues a `resumed` one, and waits for the response until `deadline`.
    /// The result affects the upstream's health, except for a failure on a fallback transport,
    /// since not every server supports TCP.
    pub(crate) async fn attempt(
        self: &Arc<Self>,
        question: &Question,
        options: UpstreamSendOptions,
        resumed: Option<Box<StartedUdpExchange>>,
        deadline: ExchangeDeadline,
    ) -> Result<Message, ExchangeError> {
        let started = match &resumed {
            Some(resumed) => resumed.started,
            None => {
                self.transports.metrics().sent();
                Instant::now()
            }
        };
        let transport = options.transport;
        let result = self
            .transports
            .exchange(question, options, resumed, deadline)
            .await;
        let elapsed = started.elapsed();
        // A verdict is the fault of the name, so it does not count as a failed domain. It only
        // prompts the control queries, which find a validator that rejects every name.
        let is_bogus = result.as_ref().is_ok_and(Message::is_bogus);
        let record = |cause: &ExchangeErrorKind| {
            // Only the first attempt of a query may reuse a socket.
            let name = Name::from_wire(question.qname.as_wire()).ok();
            let name = name.filter(|_| !options.new_socket && !is_bogus);
            self.evidence
                .with(|it| it.failed(cause, name, started, Instant::now()));
            self.settings.monitor_wakeup.notify_one();
        };
        match &result {
            Ok(message) => {
                if !is_usable_rcode(message.rcode()) {
                    record(&ExchangeErrorKind::ServerFailure(message.rcode()));
                }
                // With `prefer_udp`, a large response has come over TCP.
                if transport == Transport::Tcp || message.wire().len() > usize::from(UDP_PAYLOAD) {
                    self.evidence.tcp_answered();
                }
                self.transports.metrics().answered(message.rcode(), elapsed);
                self.on_response(message, transport, elapsed);
            }
            Err(error) if error.is_answer() => {
                record(&error.cause);
                self.answered();
            }
            Err(error) if error.is_local() => {
                tracing::debug!(plugin = "forward", %error, "cannot open a socket for a query");
                self.evidence
                    .with(|it| it.lacked_socket(&error.cause, Instant::now()));
                self.settings.monitor_wakeup.notify_one();
            }
            Err(error) => {
                tracing::debug!(plugin = "forward", to = %self.label, %error, "exchange failed");
                self.last_failure.note(error);
                self.failed_queries.fetch_add(1, Ordering::Relaxed);
                if transport == self.transports.transport(question) {
                    if error.network == "tcp"
                        && error.step == UpstreamExchangeStep::Dial
                        && self.is_probed_over_udp()
                    {
                        self.evidence
                            .with(|it| it.tcp_failed(&error.cause, Instant::now()));
                    }
                    record(&error.cause);
                    self.failed();
                    self.notify_refusal(error);
                }
            }
        }
        result
    }

    fn is_probed_over_udp(&self) -> bool {
        self.settings.max_fails > 0
            && self.transports.transport(&self.settings.probe) == Transport::Udp
    }

    /// Records a response and its round-trip time.
    fn on_response(self: &Arc<Self>, message: &Message, transport: Transport, elapsed: Duration) {
        self.transports.record_round_trip(transport, elapsed);
        if message.is_bogus() {
            return self.answered();
        }
        if self.settings.is_strict && message.rcode() == Rcode::SERVFAIL {
            // The name may be at fault; a probe will decide.
            self.failed();
        } else {
            self.answered();
        }
        if is_usable_rcode(message.rcode()) {
            self.evidence.answered(message);
            self.count_denial(message);
        } else {
            self.failed_queries.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Records a response that a UDP worker thread received directly and counts in its thread-local
    /// metrics. Post-processes the message as `udp::exchange` and [`UpstreamTransports::exchange`]
    /// do.
    pub(crate) fn on_inline_response(self: &Arc<Self>, message: &mut Message, elapsed: Duration) {
        self.transports.receive(message);
        self.on_response(message, Transport::Udp, elapsed);
    }

    /// Sends a query on this server's own behalf, for example to test the upstream, and waits for
    /// the response until `deadline`. The result does not affect the upstream's health.
    pub(crate) async fn query(
        &self,
        question: &Question,
        deadline: Instant,
    ) -> Result<Message, ExchangeError> {
        let options = UpstreamSendOptions {
            transport: self.transports.transport(question),
            new_socket: true,
            edns: self.transports.is_offered_edns(question, 0, Instant::now()),
        };
        self.transports
            .exchange(question, options, None, ExchangeDeadline::fixed(deadline))
            .await
    }

    /// Returns whether the upstream responds to a query before `deadline`. The result does not
    /// affect its health.
    pub(crate) async fn responds(&self, question: &Question, deadline: Instant) -> bool {
        self.query(question, deadline).await.is_ok()
    }

    /// Sends control queries, which a working upstream can answer, if they are due. They show
    /// whether error responses are the fault of the upstream or of the queried names. `max_fails 0`
    /// turns them off, as it does probes.
    pub(crate) async fn control(&self) {
        if self.settings.max_fails == 0
            || !self.evidence.with(|it| it.begin_control(Instant::now()))
        {
            return;
        }
        let known_good = self.evidence.with(|it| it.known_good());
        for question in std::iter::once(&self.settings.control).chain(&known_good) {
            match self.query(question, Instant::now() + CONTROL_TIMEOUT).await {
                Ok(message) if is_usable_rcode(message.rcode()) => {
                    let is_broad = self.evidence.with(|it| it.has_broad_streak());
                    let has_failed = is_broad && !self.resolves_new_names().await;
                    return self
                        .evidence
                        .with(|it| it.end_control(has_failed, Instant::now()));
                }
                // A lost packet proves nothing.
                Err(error) if !error.is_answer() => return,
                _ => {}
            }
        }
        self.evidence
            .with(|it| it.end_control(true, Instant::now()));
    }

    /// Returns whether the upstream responds properly for a name that cannot be in its cache. The
    /// server of a single zone needs no other server for that, and may refuse unknown names.
    async fn resolves_new_names(&self) -> bool {
        let name = format!("portolan-check-{:08x}.example.com.", rand::random::<u32>());
        let Some(name) = name.parse().ok().filter(|_| !self.settings.is_for_zone) else {
            return true;
        };
        let question = self.settings.control.with_name(&name);
        let response = self
            .query(&question, Instant::now() + CONTROL_TIMEOUT)
            .await;
        response.is_ok_and(|message| is_usable_rcode(message.rcode()))
    }

    /// Records a forwarding loop: the upstream sends queries back to this server.
    pub(crate) fn looped(&self) {
        self.transports.metrics().looped();
        self.evidence.with(|it| it.looped(Instant::now()));
        self.settings.monitor_wakeup.notify_one();
    }

    /// Records that a query failed or is too slow, and schedules a probe.
    pub(crate) fn failed(self: &Arc<Self>) {
        let now = Instant::now().into_std();
        let is_unwatched = self.health.change(|health| health.failed(now));
        self.schedule_probe(is_unwatched);
    }

    /// Records that a response is overdue, and schedules a probe. If the upstream is gone, the
    /// probe completes [`Self::refusal`].
    pub(crate) fn on_overdue(self: &Arc<Self>) {
        let now = Instant::now().into_std();
        let is_unwatched = self.health.change(|health| health.on_overdue(now));
        self.schedule_probe(is_unwatched);
    }

    /// Makes the upstream suspect until a probe has decided, unless probes are turned off.
    pub(crate) fn request_probe(self: &Arc<Self>) {
        if self.settings.max_fails > 0 {
            self.has_requested_probes.store(true, Ordering::Relaxed);
            self.failed();
        }
    }

    /// Counts the upstream as failing until a probe succeeds, if it did before a reload.
    pub(crate) fn inherit_outage(self: &Arc<Self>, previous: &[Arc<Self>]) {
        let has_failed =
            |old: &Arc<Self>| old.target() == self.target() && old.state(Instant::now()).fails();
        if self.settings.max_fails > 0 && previous.iter().any(has_failed) {
            self.health.change(|health| health.probed(false));
            self.failed();
        }
    }

    /// Waits until the upstream refuses a query or a probe over UDP.
    pub(crate) async fn refusal(&self) {
        self.refusal.notified().await;
    }

    /// Returns the number of datagrams that the upstream has refused (ICMP unreachable).
    pub(crate) fn refusals(&self) -> u64 {
        self.refusals.load(Ordering::Relaxed)
    }

    /// Wakes the [`probe_loop`] task to send the probe that is due, or spawns it if none is
    /// running.
    fn schedule_probe(self: &Arc<Self>, is_unwatched: bool) {
        if is_unwatched {
            let (failure, token) = (Arc::clone(&self.failure), self.settings.token.clone());
            let watch = probe_loop(Arc::downgrade(self), failure, token);
            self.settings.tracker.spawn(watch);
        } else {
            self.failure.notify_one();
        }
    }

    /// Counts the error and wakes the waiters if it is an ICMP refusal.
    fn notify_refusal(&self, error: &ExchangeError) {
        if error.is_refusal() {
            self.refusals.fetch_add(1, Ordering::Relaxed);
            self.refusal.notify_waiters();
        }
    }

    /// Records that a query failed immediately because all upstreams are down.
    pub(crate) fn missed(&self) {
        let now = Instant::now().into_std();
        if self.health.change(|health| health.missed(now)) {
            self.failure.notify_one();
        }
    }

    /// Records that the upstream responded.
    fn answered(&self) {
        self.health.answered();
    }

    /// Follows an unanswered probe for the root with one for an ordinary name. Some routers ignore
    /// the root, and on a standby no client's query shows that they work.
    async fn probe_ordinary_name(&self) -> Option<Rcode> {
        let is_for_root = self.settings.probe.octets().first() == Some(&0);
        if !is_for_root || !self.has_requested_probes.load(Ordering::Relaxed) {
            return None;
        }
        tokio::time::sleep(ORDINARY_PROBE_DELAY).await;
        let question = self.settings.probe.with_name(&"example.com.".parse().ok()?);
        let rcode = Box::pin(self.transports.probe(&question)).await.ok()?;
        is_usable_rcode(rcode).then_some(rcode)
    }

    /// Sends a health probe and records its result.
    async fn probe(&self) {
        let question = &self.settings.probe;
        let signs_of_life = self.signs_of_life();
        let result = tokio::select! {
            result = self.transports.probe(question) => result,
            Some(rcode) = self.probe_ordinary_name() => Ok(rcode),
        };
        let result = match result {
            Ok(Rcode::SERVFAIL) if self.settings.is_strict => Err(ExchangeError {
                step: UpstreamExchangeStep::Read,
                network: self.target().network(self.transports.transport(question)),
                local: None,
                peer: self.target().addr,
                cause: ExchangeErrorKind::ServerFailure(Rcode::SERVFAIL),
            }),
            other => other,
        };
        if let Err(error) = &result {
            // A lack of descriptors on this host says nothing about the upstream, and neither does
            // a lost probe if queries were answered meanwhile.
            if error.is_local() || error.is_timeout() && self.signs_of_life() > signs_of_life {
                return;
            }
            tracing::debug!(plugin = "forward", to = %self.label, %error, "probe failed");
            self.transports.metrics().probe_failed();
            self.last_failure.note(error);
            self.notify_refusal(error);
        }
        self.health.change(|health| health.probed(result.is_ok()));
        self.evidence
            .with(|it| it.probed(result.is_ok(), Instant::now()));
        if result.is_err() {
            self.probe_failure.notify_waiters();
            self.settings.monitor_wakeup.notify_one();
        }
    }
}

/// Probes an upstream until it responds, it is removed, or `token` is cancelled. A notification on
/// `failure` may bring the next probe forward.
async fn probe_loop(upstream: Weak<Upstream>, failure: Arc<Notify>, token: CancellationToken) {
    loop {
        let due = match upstream.upgrade() {
            Some(upstream) => upstream.health.change(UpstreamHealthTracker::poll_timeout),
            None => None,
        };
        let Some(due) = due else {
            return;
        };
        tokio::select! {
            () = token.cancelled() => return,
            () = failure.notified() => continue,
            () = tokio::time::sleep_until(due.into()) => {}
        }
        let Some(upstream) = upstream.upgrade() else {
            return;
        };
        let now = Instant::now().into_std();
        let jitter = rand::random();
        let is_due = |health: &mut UpstreamHealthTracker| health.handle_timeout(now, jitter);
        if upstream.health.change(is_due) {
            upstream.probe().await;
        }
    }
}
