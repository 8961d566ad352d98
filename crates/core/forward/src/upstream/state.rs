//! The status of an upstream, for the console and the API.

use std::time::Duration;

use portolan_proto::Rcode;

use super::Upstream;
use super::error::ExchangeErrorKind;
use super::health::{UpstreamCondition, UpstreamHealth};
use crate::Transport;
use crate::problems::UpstreamOutage;

/// A snapshot of an upstream's health and latency, for display.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpstreamStatus {
    /// The address and port, or the host name or file if there is no address.
    pub address: String,
    /// The transport.
    pub via: UpstreamTransport,
    /// The health state: `good`, `suspect`, `failing` or `down`.
    pub state: &'static str,
    /// The smoothed round-trip time, or `None` before the first response.
    pub round_trip: Option<Duration>,
    /// The symptom of the most recent failure, such as `refuses`.
    pub last_failure: Option<&'static str>,
    /// The number of failures so far, including probes.
    pub failures: u64,
    /// The response code of the most recent failure, if there was a response.
    pub failure_code: Option<Rcode>,
    /// Whether the upstream is in a local network.
    pub is_local: bool,
    /// Whether it is asked only while the others are out of service.
    pub is_backup: bool,
    is_failing: bool,
}

/// The way in which queries reach an upstream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UpstreamTransport {
    /// Without encryption, over UDP or TCP.
    Plain,
    /// DNS over TLS.
    Tls,
    /// DNS over HTTPS.
    Https,
}

impl UpstreamTransport {
    /// Returns its word in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Plain => "udp",
            Self::Tls => "tls",
            Self::Https => "https",
        }
    }
}

impl UpstreamStatus {
    /// Returns whether a query to the upstream is likely to fail.
    pub fn fails(&self) -> bool {
        self.is_failing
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
            failure_code: None,
            is_local: false,
            is_backup: outage.is_backup,
            is_failing: true,
        }
    }
}

impl Upstream {
    /// Returns the upstream's current status.
    pub(crate) fn state(&self, is_backup: bool) -> UpstreamStatus {
        let condition = self.condition();
        let (cause, failures) = self.failure();
        let is_failing = condition.is_failing();
        UpstreamStatus {
            address: self.label().to_string(),
            via: self.target().encryption.via(),
            state: match condition {
                UpstreamCondition::Down => "down",
                _ if is_failing => "failing",
                UpstreamCondition::Suspect => "suspect",
                _ => "good",
            },
            round_trip: self.round_trip(),
            last_failure: cause.as_ref().map(ExchangeErrorKind::symptom),
            failures,
            failure_code: match cause {
                Some(ExchangeErrorKind::ServerFailure(rcode)) => Some(rcode),
                _ => None,
            },
            is_local: self.is_local(),
            is_backup,
            is_failing,
        }
    }

    /// Returns why the upstream cannot be used. This is `Some` exactly if its status
    /// [fails](UpstreamStatus::fails).
    pub(crate) fn outage(&self) -> Option<UpstreamOutage> {
        self.condition().is_failing().then(|| {
            UpstreamOutage::for_address(
                self.label(),
                self.target().encryption.via(),
                &self.failure().0.unwrap_or(ExchangeErrorKind::Timeout),
                self.inspect(UpstreamHealth::has_looped),
            )
        })
    }

    /// Returns the cause of the current or last failure, and the number of failures.
    pub(crate) fn failure(&self) -> (Option<ExchangeErrorKind>, u64) {
        self.health.lock().failure()
    }

    /// Returns the smoothed round-trip time over UDP, or else over a connection.
    pub(crate) fn round_trip(&self) -> Option<Duration> {
        self.transports
            .round_trip(Transport::Udp)
            .or_else(|| self.transports.round_trip(Transport::Tcp))
            .map(|known| known.smoothed)
    }
}
