//! The timeouts that depend on a connection's handshake and on its last response.

use std::future::pending;
use std::pin::Pin;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::SetOnce;
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::upstream::error::{ExchangeErrorKind, ExchangeStepError, UpstreamExchangeStep};
use crate::upstream::exchange::ExchangeDeadline;
use crate::upstream::round_trip::RttEstimate;

/// The minimum silence after which a connection is replaced. With less, many of a resolver's cache
/// misses would cost a handshake.
const MIN_SILENCE: Duration = Duration::from_millis(125);

/// The times at which a connection was established and last delivered a response.
#[derive(Debug, Default)]
pub(crate) struct ConnectionProgress {
    opened: SetOnce<Instant>,
    last_response: Mutex<Option<Instant>>,
    /// The time that the last answered query took, without the handshake.
    last_round_trip: Mutex<Option<Duration>>,
}

impl ConnectionProgress {
    /// Records the end of the handshake.
    pub(super) fn on_open(&self, now: Instant) {
        self.opened.set(now).ok();
    }

    /// Records a response. `sent` is the time of its query, unless that was abandoned.
    pub(super) fn on_response(&self, sent: Option<Instant>, now: Instant) {
        *self.last_response.lock() = Some(now);
        if let Some(sent) = sent {
            *self.last_round_trip.lock() = Some(now - sent);
        }
    }

    /// Returns the silence after which the connection is replaced: three round trips. The upstream's
    /// `estimate` includes handshakes, and the last query may have been for a slow name, so the
    /// shorter time counts.
    pub(super) fn silence_timeout(&self, estimate: Option<RttEstimate>) -> Duration {
        let times = [
            *self.last_round_trip.lock(),
            estimate.map(|estimate| estimate.smoothed),
        ];
        MIN_SILENCE.max(3 * times.into_iter().flatten().min().unwrap_or_default())
    }

    /// Returns whether the connection has delivered a response, but none within `timeout`.
    pub(super) fn has_gone_silent(&self, timeout: Duration, now: Instant) -> bool {
        self.last_response
            .lock()
            .is_some_and(|last| last + timeout <= now)
    }

    /// Runs `exchange` until `deadline`, which is postponed by the wait for the handshake. A future that
    /// is passed by value would be stored twice for each waiting query.
    pub(super) async fn run_until<T>(
        &self,
        deadline: ExchangeDeadline,
        exchange: Pin<&mut impl Future<Output = Result<T, ExchangeStepError>>>,
    ) -> Result<T, ExchangeStepError> {
        let started = Instant::now();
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

    /// Completes once a further `timeout` has passed without a response. It never does so on a
    /// connection that has yet to respond, because another new one would do no better.
    pub(super) async fn silence(&self, timeout: Duration) {
        let started = Instant::now();
        loop {
            let Some(last) = *self.last_response.lock() else {
                return pending().await;
            };
            sleep_until(last.max(started) + timeout).await;
            if self.has_gone_silent(timeout, Instant::now()) {
                return;
            }
        }
    }
}
