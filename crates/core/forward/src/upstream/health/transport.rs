//! The faults on the way to an upstream that are reported, but do not change its condition.

use std::time::Duration;

use tokio::time::Instant;

use crate::upstream::error::ExchangeErrorKind;

/// The time for which a lack of sockets is reported if no query is answered.
const SOCKET_LIFETIME: Duration = Duration::from_secs(60);

/// The time for which sockets must be available again before a shortage is considered over.
const SOCKET_RECOVERY: Duration = Duration::from_secs(2);

/// The time for which failed TCP connections are reported if no further one is attempted.
const TCP_LIFETIME: Duration = Duration::from_secs(600);

/// The time for which TCP connections must keep failing before that is reported. A restart of the
/// upstream takes less.
const TCP_PERSISTENCE: Duration = Duration::from_secs(1);

/// The time after a failed probe during which a failed TCP connection is blamed on the same outage.
const OUTAGE_AFTERMATH: Duration = Duration::from_secs(10);

/// The recent failures to open a socket or a TCP connection to an upstream.
#[derive(Debug, Default)]
pub(crate) struct TransportFaults {
    socket: Option<(Instant, ExchangeErrorKind)>,
    /// The first and the last failed connection since the last response over TCP, and the cause.
    tcp: Option<(Instant, Instant, ExchangeErrorKind)>,
    last_failed_probe: Option<Instant>,
}

impl TransportFaults {
    /// Returns the error that keeps this host from opening a socket to the upstream, if any.
    pub(crate) fn socket_error(&self, now: Instant) -> Option<ExchangeErrorKind> {
        let (at, cause) = self.socket.as_ref()?;
        (now < *at + SOCKET_LIFETIME).then(|| cause.clone())
    }

    /// Returns why TCP connections fail, if they keep failing while UDP works.
    pub(crate) fn tcp_error(&self, now: Instant) -> Option<ExchangeErrorKind> {
        let (first, last, cause) = self.tcp.as_ref()?;
        (*last >= *first + TCP_PERSISTENCE && now < *last + TCP_LIFETIME).then(|| cause.clone())
    }

    /// Records a failed TCP connection to an upstream that is probed over UDP.
    pub(crate) fn tcp_failed(&mut self, cause: &ExchangeErrorKind, now: Instant) {
        if self
            .last_failed_probe
            .is_none_or(|at| now >= at + OUTAGE_AFTERMATH)
        {
            let first = self.tcp.as_ref().map_or(now, |(first, ..)| *first);
            let is_recent = matches!(self.tcp, Some((_, last, _)) if now < last + TCP_LIFETIME);
            self.tcp = Some((if is_recent { first } else { now }, now, cause.clone()));
        }
    }

    pub(crate) fn tcp_answered(&mut self) {
        self.tcp = None;
    }

    pub(super) fn lacked_socket(&mut self, cause: &ExchangeErrorKind, now: Instant) {
        self.socket = Some((now, cause.clone()));
    }

    pub(super) fn probe_failed(&mut self, now: Instant) {
        self.last_failed_probe = Some(now);
        self.tcp = None;
    }

    pub(super) fn answered(&mut self, now: Instant) {
        self.socket.take_if(|(at, _)| now >= *at + SOCKET_RECOVERY);
        self.tcp.take_if(|(_, last, _)| now >= *last + TCP_LIFETIME);
    }

    pub(super) fn is_settled(&self) -> bool {
        self.socket.is_none() && self.tcp.is_none()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tcp_failures_count_if_they_persist_outside_an_outage() {
        let mut faults = TransportFaults::default();
        let start = Instant::now();
        let now = start + TCP_PERSISTENCE;
        faults.tcp_failed(&ExchangeErrorKind::Timeout, start);
        assert!(faults.tcp_error(now).is_none());
        faults.tcp_failed(&ExchangeErrorKind::Timeout, now);
        assert!(faults.tcp_error(now).is_some());
        assert!(faults.tcp_error(now + TCP_LIFETIME).is_none());
        faults.probe_failed(now);
        faults.tcp_failed(&ExchangeErrorKind::Timeout, now);
        faults.tcp_failed(&ExchangeErrorKind::Timeout, now + TCP_PERSISTENCE);
        assert!(faults.tcp_error(now + TCP_PERSISTENCE).is_none());
    }
}
