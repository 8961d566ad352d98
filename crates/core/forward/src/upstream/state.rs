//! The status of an upstream, for the console and the API.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use super::Upstream;
use super::error::{ExchangeError, ExchangeErrorKind};
use super::health::UpstreamHealthState;
use crate::Transport;
use crate::problems::UpstreamOutage;

/// A snapshot of an upstream's health and latency, for display.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpstreamStatus {
    /// The address and port, or the host name or file if there is no address.
    pub address: String,
    /// The transport: `udp`, `tls` or `https`.
    pub via: &'static str,
    /// The health state: `good`, `suspect`, `failing` or `down`.
    pub state: &'static str,
    /// The smoothed round-trip time, or `None` before the first response.
    pub round_trip: Option<Duration>,
    /// The symptom of the most recent failure, such as `refuses`.
    pub last_failure: Option<&'static str>,
    /// The number of failures so far, including probes.
    pub failures: u64,
}

/// The cause of an upstream's most recent failure, and its total number of failures.
#[derive(Debug, Default)]
pub(super) struct LastUpstreamFailure(Mutex<(Option<ExchangeErrorKind>, u64)>);

impl UpstreamStatus {
    /// Returns whether a query to the upstream is likely to fail.
    pub fn fails(&self) -> bool {
        matches!(self.state, "failing" | "down")
    }

    /// Returns the status of an upstream host name or resolv.conf file that yields no address.
    pub(crate) fn unavailable(outage: &UpstreamOutage) -> Self {
        Self {
            address: outage.upstream.clone(),
            via: outage.via,
            state: "down",
            round_trip: None,
            last_failure: Some(outage.symptom),
            failures: 0,
        }
    }
}

impl LastUpstreamFailure {
    /// Records a failed exchange.
    pub(super) fn note(&self, error: &ExchangeError) {
        let mut noted = self.0.lock();
        *noted = (Some(error.cause.clone()), noted.1 + 1);
    }

    /// Returns the most recent cause and the number of failures.
    fn get(&self) -> (Option<ExchangeErrorKind>, u64) {
        self.0.lock().clone()
    }
}

impl Upstream {
    /// Returns the upstream's current status.
    pub(crate) fn state(&self, now: Instant) -> UpstreamStatus {
        let transport = match self.target().is_encrypted() {
            true => Transport::Tcp,
            false => Transport::Udp,
        };
        let (health_state, cause, failures) = self.condition(now);
        UpstreamStatus {
            address: self.label().to_string(),
            via: self.target().encryption.via(),
            state: match health_state {
                UpstreamHealthState::Good => "good",
                UpstreamHealthState::Suspect => "suspect",
                UpstreamHealthState::Failing => "failing",
                UpstreamHealthState::Down => "down",
            },
            round_trip: self.transports.round_trip(transport).map(|it| it.smoothed),
            last_failure: cause.as_ref().map(ExchangeErrorKind::symptom),
            failures,
        }
    }

    /// Returns why the upstream cannot be used. This is `Some` exactly if its status
    /// [fails](UpstreamStatus::fails).
    pub(crate) fn outage(&self, now: Instant) -> Option<UpstreamOutage> {
        let (health_state, cause, _) = self.condition(now);
        (health_state >= UpstreamHealthState::Failing).then(|| {
            let is_looping = self.evidence.with(|it| it.is_looping(now));
            let cause = cause.unwrap_or(ExchangeErrorKind::Timeout);
            UpstreamOutage::for_address(
                self.label(),
                self.target().encryption.via(),
                &cause,
                is_looping,
            )
        })
    }

    /// Returns whether the upstream's status can change over time, without another failure.
    pub(crate) fn is_unsettled(&self, now: Instant) -> bool {
        self.health_state(now) != UpstreamHealthState::Good
            || self.evidence.with(|it| it.is_unsettled(now))
    }

    /// Combines health checks and failure evidence into a health state, the last cause and the
    /// number of failures.
    fn condition(&self, now: Instant) -> (UpstreamHealthState, Option<ExchangeErrorKind>, u64) {
        let health_state = self.health_state(now);
        let (cause, failures) = self.last_failure.get();
        match self.evidence.with(|it| it.verdict(now)) {
            Some((cause, count)) if health_state < UpstreamHealthState::Failing => (
                UpstreamHealthState::Failing,
                Some(cause),
                failures.max(count),
            ),
            _ => (health_state, cause, failures),
        }
    }
}
