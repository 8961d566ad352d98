//! An upstream server and the tracking of its health.

mod edns;
pub(crate) mod error;
pub(crate) mod exchange;
mod expiring_flag;
pub(crate) mod health;
pub(crate) mod hedge_delay;
pub(crate) mod round_trip;
pub(crate) mod settings;
pub(crate) mod state;
pub(crate) mod stream;
pub(crate) mod target;
mod tester;
pub(crate) mod tls;
pub(crate) mod transports;
pub(crate) mod udp;

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use portolan_proto::Message;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use crate::stanza::quality::QueryCounts;
use crate::upstream::error::ExchangeError;
use crate::upstream::exchange::{ExchangeDeadline, StartedExchange, UDP_PAYLOAD, is_usable_rcode};
use crate::upstream::health::{AttemptRole, SentQuery, UpstreamCondition, UpstreamHealth};
use crate::upstream::settings::UpstreamSettings;
use crate::upstream::target::UpstreamTarget;
use crate::upstream::transports::{UpstreamSendOptions, UpstreamTransports};
use crate::{Question, Transport};

/// An upstream server: its transports and its health.
#[derive(Debug)]
pub(crate) struct Upstream {
    pub(crate) transports: UpstreamTransports,
    /// The address and port, as text.
    label: Arc<str>,
    /// The settings that all upstreams of the `forward` directive share.
    settings: Arc<UpstreamSettings>,
    health: Mutex<UpstreamHealth>,
    /// A copy of [`UpstreamHealth::is_settled`], so that queries to a healthy upstream take no lock.
    is_settled: AtomicBool,
    /// The time of the next test, for the task that the first test starts.
    test_due: OnceLock<watch::Sender<Option<Instant>>>,
    /// Notified when the upstream refuses a datagram (ICMP).
    pub(crate) unreachable: Notify,
    /// Notified when a probe has failed.
    pub(crate) probe_failure: Notify,
    /// The number of datagrams that the upstream has refused (ICMP unreachable).
    refusals: AtomicU64,
    /// Whether probes have been requested without a failed query, as `/serving` does.
    has_requested_probes: AtomicBool,
}

impl Upstream {
    /// Creates an upstream. It inherits the connections and the failure of its match among
    /// `previous`, which are the upstreams before a reload.
    pub(crate) fn new(
        target: UpstreamTarget,
        settings: &Arc<UpstreamSettings>,
        previous: &[Arc<Self>],
    ) -> Arc<Self> {
        let old_transports = previous.iter().map(|old| &old.transports);
        let upstream = Arc::new(Self {
            label: target.addr.to_string().into(),
            health: Mutex::new(UpstreamHealth::new(settings.health)),
            is_settled: AtomicBool::new(false),
            test_due: OnceLock::new(),
            unreachable: Notify::new(),
            probe_failure: Notify::new(),
            refusals: AtomicU64::new(0),
            has_requested_probes: AtomicBool::new(false),
            transports: UpstreamTransports::new(target, Arc::clone(settings), old_transports),
            settings: Arc::clone(settings),
        });
        if let Some(old) = previous
            .iter()
            .find(|old| old.target() == upstream.target())
        {
            upstream.update_health(|health, now| health.inherit(&old.health.lock(), now));
        }
        upstream
    }

    pub(crate) fn target(&self) -> &UpstreamTarget {
        self.transports.target()
    }

    pub(crate) fn label(&self) -> &Arc<str> {
        &self.label
    }

    /// Returns whether the upstream is in a local network, so that it may get private names.
    pub(crate) fn is_local(&self) -> bool {
        self.settings
            .local_networks
            .contains(self.target().addr.ip())
    }

    pub(crate) fn query_counts(&self) -> QueryCounts {
        QueryCounts {
            sent: self.transports.metrics().requests(),
            failed: self.health.lock().failed_queries,
        }
    }

    /// Returns whether the upstream works. The order of attempts, `status`, `/serving` and stale
    /// answers all follow from this.
    #[inline]
    pub(crate) fn condition(&self) -> UpstreamCondition {
        if self.is_settled.load(Ordering::Acquire) {
            UpstreamCondition::Good
        } else {
            self.inspect(UpstreamHealth::condition)
        }
    }

    /// Reads the upstream's health at the current time.
    pub(crate) fn inspect<R>(&self, read: impl FnOnce(&UpstreamHealth, Instant) -> R) -> R {
        read(&self.health.lock(), Instant::now())
    }

    /// Sends a query, or continues a `resumed` one, and waits for the response until `deadline`.
    /// The result affects the upstream's health.
    pub(crate) async fn attempt(
        self: &Arc<Self>,
        question: &Question,
        role: AttemptRole,
        options: UpstreamSendOptions,
        resumed: Option<StartedExchange>,
        deadline: ExchangeDeadline,
    ) -> Result<Message, ExchangeError> {
        let sent_at = match &resumed {
            Some(resumed) => resumed.started(),
            None => {
                self.transports.metrics().sent();
                Instant::now()
            }
        };
        let result = self
            .transports
            .exchange(question, options, resumed, deadline)
            .await;

        let query = SentQuery {
            qname: &question.qname,
            at: sent_at,
            role,
        };
        match &result {
            Ok(message) => self.on_response(query, options.transport, message),
            Err(error) => {
                let is_fallback = options.transport != self.transports.transport_for(question);
                self.on_error(query, error, is_fallback);
            }
        }
        result
    }

    /// Records a final answer to a query that a UDP worker thread sent, which the caller counts in the
    /// metrics. Post-processes the message as [`UpstreamTransports::exchange`] does.
    pub(crate) fn on_inline_response(
        self: &Arc<Self>,
        message: &mut Message,
        transport: Transport,
        elapsed: Duration,
    ) {
        self.transports.on_response(message);
        self.transports.record_round_trip(transport, elapsed);
        if self.affects_health(message) {
            self.update_health(|health, now| {
                if transport == Transport::Tcp {
                    health.transport.tcp_answered();
                }
                health.on_answer(message, now);
            });
        }
    }

    /// Sends a query on this server's own behalf, for example to test the upstream, and waits for
    /// the response until `deadline`. The result is not recorded.
    pub(crate) async fn query(
        &self,
        question: &Question,
        deadline: Instant,
    ) -> Result<Message, ExchangeError> {
        let options = UpstreamSendOptions {
            transport: self.transports.transport_for(question),
            new_socket: true,
            edns: self.transports.is_offered_edns(question, 0, Instant::now()),
        };
        self.transports
            .exchange(question, options, None, ExchangeDeadline::fixed(deadline))
            .await
    }

    /// Records a forwarding loop: the upstream sends queries back to this server.
    pub(crate) fn record_loop(self: &Arc<Self>) {
        self.transports.metrics().looped();
        self.update_health(UpstreamHealth::on_loop);
        self.settings.monitor_wakeup.notify_one();
    }

    /// Makes the upstream suspect until a probe has decided.
    pub(crate) fn mark_suspect(self: &Arc<Self>) {
        self.update_health(|health, now| health.probes.query_failed(now));
    }

    /// Probes the upstream as soon as the interval allows, without making it suspect.
    pub(crate) fn probe_soon(self: &Arc<Self>) {
        self.update_health(|health, now| health.probes.request(now));
    }

    /// Probes the upstream although no query has failed, unless probes are turned off.
    pub(crate) fn request_probe(self: &Arc<Self>) {
        if self.settings.health.max_fails > 0 {
            self.has_requested_probes.store(true, Ordering::Relaxed);
            self.mark_suspect();
        }
    }

    /// Returns the number of datagrams that the upstream has refused (ICMP unreachable).
    pub(crate) fn refusals(&self) -> u64 {
        self.refusals.load(Ordering::Relaxed)
    }

    fn on_response(
        self: &Arc<Self>,
        query: SentQuery<'_>,
        transport: Transport,
        message: &Message,
    ) {
        let elapsed = query.at.elapsed();
        self.transports.metrics().answered(message.rcode(), elapsed);
        self.transports.record_round_trip(transport, elapsed);
        if !self.affects_health(message) {
            return;
        }
        self.update_health(|health, now| {
            // With `prefer_udp`, a large response has come over TCP.
            if transport == Transport::Tcp || message.wire().len() > usize::from(UDP_PAYLOAD) {
                health.transport.tcp_answered();
            }
            health.on_response(query, message, now);
        });
    }

    fn on_error(self: &Arc<Self>, query: SentQuery<'_>, error: &ExchangeError, is_fallback: bool) {
        tracing::debug!(plugin = "forward", to = %self.label, %error, "exchange failed");
        let is_tcp_fault = !is_fallback && error.is_tcp_dial_failure() && self.is_probed_over_udp();
        self.update_health(|health, now| {
            if is_tcp_fault {
                health.transport.tcp_failed(&error.cause, now);
            }
            health.on_error(query, error, is_fallback, now);
        });
        self.settings.monitor_wakeup.notify_one();
        if !is_fallback {
            self.notify_unreachable(error);
        }
    }

    fn is_probed_over_udp(&self) -> bool {
        self.settings.health.max_fails > 0
            && self.transports.transport_for(&self.settings.tests.probe) == Transport::Udp
    }

    #[inline]
    fn affects_health(&self, response: &Message) -> bool {
        !self.is_settled.load(Ordering::Acquire)
            || !is_usable_rcode(response.rcode())
            || self.settings.health.counts_as_denial(response)
    }

    /// Changes the upstream's health, and tells the tasks that test it and that report it.
    fn update_health<R>(
        self: &Arc<Self>,
        change: impl FnOnce(&mut UpstreamHealth, Instant) -> R,
    ) -> R {
        let mut health = self.health.lock();
        let now = Instant::now();
        let condition_before = health.condition(now);
        let due_before = health.due();

        let result = change(&mut health, now);
        self.is_settled
            .store(health.is_settled(), Ordering::Release);

        if health.condition(now) != condition_before {
            self.settings.monitor_wakeup.notify_one();
            self.settings.condition_change.notify_waiters();
        }
        if health.due() != due_before {
            let tester = self.test_due.get_or_init(|| self.spawn_tester());
            tester.send_replace(health.due());
        }
        result
    }

    fn notify_unreachable(&self, error: &ExchangeError) {
        if error.is_unreachable() {
            self.refusals.fetch_add(1, Ordering::Relaxed);
            self.unreachable.notify_waiters();
        }
    }
}
