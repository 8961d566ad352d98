//! The record of a TCP, TLS or HTTPS connection's activity, and the timeouts that depend on it.

use std::future::pending;
use std::mem;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Notify, SetOnce};
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::upstream::error::{ExchangeErrorKind, ExchangeStepError, UpstreamExchangeStep};
use crate::upstream::exchange::ExchangeDeadline;
use crate::upstream::round_trip::RttEstimate;

/// The minimum silence after which a connection is replaced. With less, many of a resolver's cache
/// misses would cost a handshake.
pub(super) const MIN_SILENCE: Duration = Duration::from_millis(125);

/// The time without a response after which a connection gets no new queries, even if it has never
/// responded.
pub(crate) const SILENCE_TIMEOUT: Duration = Duration::from_secs(1);

/// The margin by which a connection is closed before the upstream's idle timeout, at most half of
/// that timeout.
const KEEPALIVE_MARGIN: Duration = Duration::from_millis(500);

/// The interval at which a connection that is due to close is checked for pending queries.
const RECHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The limits on the idle time, age and idle count of connections to an upstream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ConnectionLimits {
    /// The idle timeout.
    pub(crate) expire: Duration,
    /// The age at which a connection gets no more queries.
    pub(crate) max_age: Option<Duration>,
    /// Maximum number of idle connections; 0 means no extra limit.
    pub(crate) max_idle: usize,
}

/// What has happened on a connection, which tells whether it is idle or has gone silent.
#[derive(Debug)]
pub(crate) struct ConnectionActivity {
    limits: ConnectionLimits,
    /// The time at which dialing started.
    pub(super) created: Instant,
    opened: SetOnce<Instant>,
    traffic: Mutex<ConnectionTraffic>,
    /// Notified when the upstream's idle timeout has changed.
    keepalive_changed: Notify,
}

#[derive(Debug)]
struct ConnectionTraffic {
    /// The number of pending queries.
    waiting: usize,
    /// The time since which a query has been pending without any response arriving.
    silent_since: Option<Instant>,
    /// The time of the last query or response.
    used: Instant,
    last_response: Option<Instant>,
    /// The time that the last answered query took, without the handshake.
    last_round_trip: Option<Duration>,
    /// The idle timeout in the latest response's keepalive option, if it had one.
    keepalive: Option<Duration>,
    /// The number of complete responses.
    responses: usize,
    /// Whether the connection only finishes its pending queries.
    is_retired: bool,
    /// Whether the pool has been told that the connection has lost a query.
    is_loss_reported: bool,
}

/// A snapshot of a connection's state, used to choose a connection for a query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ConnectionStatus {
    /// Whether the connection accepts another query.
    pub(crate) usable: bool,
    /// Whether the connection is established.
    pub(crate) open: bool,
    /// The number of pending queries.
    pub(crate) waiting: usize,
    /// The number of complete responses.
    pub(crate) responses: usize,
}

/// The phases of every kind of connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ConnectionPhaseKind {
    Dialing,
    Open,
    Closed,
}

/// A guard that counts a query as pending on a connection until it is dropped.
#[derive(Debug)]
pub(super) struct PendingQueryGuard(Arc<ConnectionActivity>);

impl ConnectionActivity {
    pub(super) fn new(limits: ConnectionLimits, now: Instant) -> Arc<Self> {
        Arc::new(Self {
            limits,
            created: now,
            opened: SetOnce::new(),
            traffic: Mutex::new(ConnectionTraffic {
                waiting: 0,
                silent_since: None,
                used: now,
                last_response: None,
                last_round_trip: None,
                keepalive: None,
                responses: 0,
                is_retired: false,
                is_loss_reported: false,
            }),
            keepalive_changed: Notify::new(),
        })
    }

    /// Records the end of the handshake.
    pub(super) fn on_open(&self, now: Instant) {
        self.opened.set(now).ok();
        let mut traffic = self.traffic.lock();
        traffic.silent_since = traffic.silent_since.and(Some(now));
    }

    /// Records a query, which is pending until the guard is dropped.
    pub(super) fn on_query(self: &Arc<Self>, now: Instant) -> PendingQueryGuard {
        let mut traffic = self.traffic.lock();
        traffic.waiting += 1;
        traffic.used = now;
        traffic.silent_since.get_or_insert(now);
        PendingQueryGuard(Arc::clone(self))
    }

    /// Records a response. `sent` is the time of its query, if that is still pending.
    pub(super) fn on_response(&self, sent: Option<Instant>, now: Instant) {
        let mut traffic = self.traffic.lock();
        traffic.record_arrival(sent, now);
        traffic.responses = traffic.responses.saturating_add(1);
    }

    /// Records the header of an HTTP response, whose body is yet to be read.
    pub(super) fn on_header(&self, sent: Instant, now: Instant) {
        self.traffic.lock().record_arrival(Some(sent), now);
    }

    /// Keeps further queries from the connection.
    pub(super) fn retire(&self) {
        self.traffic.lock().is_retired = true;
    }

    /// Returns `true` for only the first of the queries that are lost with the connection.
    pub(super) fn take_first_loss(&self) -> bool {
        !mem::replace(&mut self.traffic.lock().is_loss_reported, true)
    }

    /// Records the upstream's idle timeout, in units of 100 ms. `None` means that the response had
    /// no keepalive option, which cancels an earlier timeout (RFC 7828 §3.2.2).
    pub(super) fn keep_alive(&self, timeout: Option<u16>) {
        let timeout = timeout.map(|units| Duration::from_millis(100) * u32::from(units));
        if mem::replace(&mut self.traffic.lock().keepalive, timeout) != timeout {
            self.keepalive_changed.notify_one();
        }
    }

    /// Returns the status of the connection, which is in this `phase`.
    pub(super) fn status(&self, phase: ConnectionPhaseKind, now: Instant) -> ConnectionStatus {
        let traffic = self.traffic.lock();
        ConnectionStatus {
            usable: phase != ConnectionPhaseKind::Closed && self.is_usable(&traffic, now),
            open: phase == ConnectionPhaseKind::Open,
            waiting: traffic.waiting,
            responses: traffic.responses,
        }
    }

    /// Returns whether the handshake has succeeded, even if the connection has closed since.
    pub(super) fn has_opened(&self) -> bool {
        self.opened.initialized()
    }

    pub(super) fn last_response(&self) -> Option<Instant> {
        self.traffic.lock().last_response
    }

    /// Returns whether there has been neither a query nor a response within `time`.
    pub(super) fn is_quiet_for(&self, time: Duration, now: Instant) -> bool {
        self.traffic.lock().used + time <= now
    }

    /// Returns whether the upstream leaves queries waiting on the connection, and has never responded on it.
    pub(super) fn is_ignored(&self, now: Instant) -> bool {
        let traffic = self.traffic.lock();
        let is_in_use = traffic.waiting > 0 && !traffic.is_retired;
        is_in_use && traffic.last_response.is_none() && traffic.is_silent(now)
    }

    /// Returns whether the connection may be given another query, unless it has closed.
    fn is_usable(&self, traffic: &ConnectionTraffic, now: Instant) -> bool {
        // RFC 7828 §3.2.2: with a timeout of 0, the upstream wants no more queries.
        if traffic.is_retired || traffic.keepalive == Some(Duration::ZERO) {
            return false;
        }
        let is_expired = traffic.waiting == 0 && now >= traffic.used + self.limits.expire;
        if is_expired {
            return false;
        }
        if traffic.is_silent(now) {
            return false;
        }
        self.limits
            .max_age
            .is_none_or(|age| now < self.created + age)
    }

    /// Completes when the connection has been idle for `expire`, or just before the upstream would
    /// close it (RFC 7828 §3.2.2), so that no query is sent on a closing connection.
    pub(super) async fn wait_until_expired(&self) {
        loop {
            let due = {
                let traffic = self.traffic.lock();
                let now = Instant::now();
                let idle_timeout = traffic
                    .keepalive
                    .map(|keepalive| keepalive - KEEPALIVE_MARGIN.min(keepalive / 2))
                    .unwrap_or(Duration::MAX)
                    .min(self.limits.expire);
                match traffic.waiting {
                    0 if now >= traffic.used + idle_timeout => return,
                    0 => traffic.used + idle_timeout,
                    _ => now + idle_timeout.max(RECHECK_INTERVAL),
                }
            };
            timeout_at(due, self.keepalive_changed.notified())
                .await
                .ok();
        }
    }

    /// Returns the silence after which the connection is replaced: three round trips. The upstream's
    /// `estimate` includes handshakes, and the last query may have been for a slow name, so the
    /// shorter time counts.
    pub(super) fn silence_timeout(&self, estimate: Option<RttEstimate>) -> Duration {
        let times = [
            self.traffic.lock().last_round_trip,
            estimate.map(|estimate| estimate.smoothed),
        ];
        MIN_SILENCE.max(3 * times.into_iter().flatten().min().unwrap_or_default())
    }

    /// Returns whether the connection has delivered a response, but none within `timeout`.
    pub(super) fn has_gone_silent(&self, timeout: Duration, now: Instant) -> bool {
        self.traffic
            .lock()
            .last_response
            .is_some_and(|last| last + timeout <= now)
    }

    /// Runs an `exchange` that has `started` until `deadline`, which is postponed by the wait for the
    /// handshake. A future that is passed by value would be stored twice for each waiting query.
    pub(super) async fn run_until<T>(
        &self,
        started: Instant,
        deadline: ExchangeDeadline,
        exchange: Pin<&mut impl Future<Output = Result<T, ExchangeStepError>>>,
    ) -> Result<T, ExchangeStepError> {
        let expiry = async {
            let Ok(opened) = timeout_at(deadline.latest, self.opened.wait()).await else {
                return;
            };
            let handshake = opened.saturating_duration_since(started);
            sleep_until(deadline.latest.min(deadline.response + handshake)).await;
        };
        tokio::select! {
            biased;
            result = exchange => return result,
            () = expiry => {}
        }
        let step = match self.opened.get() {
            Some(_) => UpstreamExchangeStep::Read,
            None => UpstreamExchangeStep::Dial,
        };
        Err(ExchangeStepError::new(step, ExchangeErrorKind::Timeout))
    }

    /// Completes once `timeout` has passed without a response, after `started`. It never does so on a
    /// connection that has yet to respond, because another new one would do no better.
    pub(super) async fn wait_for_silence(&self, started: Instant, timeout: Duration) {
        loop {
            let Some(last) = self.traffic.lock().last_response else {
                return pending().await;
            };
            sleep_until(last.max(started) + timeout).await;
            if self.has_gone_silent(timeout, Instant::now()) {
                return;
            }
        }
    }
}

impl ConnectionTraffic {
    fn record_arrival(&mut self, sent: Option<Instant>, now: Instant) {
        self.used = now;
        self.last_response = Some(now);
        self.silent_since = (self.waiting > usize::from(sent.is_some())).then_some(now);
        self.last_round_trip = sent.map(|sent| now - sent).or(self.last_round_trip);
    }

    fn is_silent(&self, now: Instant) -> bool {
        self.silent_since
            .is_some_and(|since| now >= since + SILENCE_TIMEOUT)
    }
}

impl Drop for PendingQueryGuard {
    fn drop(&mut self) {
        self.0.traffic.lock().waiting -= 1;
    }
}
