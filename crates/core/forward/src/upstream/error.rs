//! Errors from exchanges with an upstream.

use std::net::SocketAddr;
use std::sync::Arc;
use std::{fmt, io};

use portolan_proto::Rcode;
use tokio_rustls::rustls;
use tokio_rustls::rustls::CertificateError;

use crate::question::UpstreamProtocol;

/// A failed exchange with an upstream, displayed in the format of Go and CoreDNS: `read udp
/// 192.0.2.1:40000->192.0.2.53:53: i/o timeout`.
#[derive(Debug)]
pub(crate) struct ExchangeError {
    pub(crate) step: UpstreamExchangeStep,
    pub(crate) protocol: UpstreamProtocol,
    /// The local address, once a socket exists.
    pub(crate) local: Option<SocketAddr>,
    /// The upstream's address.
    pub(crate) peer: SocketAddr,
    pub(crate) cause: ExchangeErrorKind,
}

/// The step of an upstream exchange at which an error occurred.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UpstreamExchangeStep {
    /// Getting a socket or a connection.
    Dial,
    /// Sending the query.
    Write,
    /// Waiting for the response.
    Read,
}

/// The failed step of an exchange and its cause, without the addresses.
#[derive(Clone, Debug)]
pub(crate) struct ExchangeStepError {
    pub(crate) step: UpstreamExchangeStep,
    pub(crate) cause: ExchangeErrorKind,
}

/// The cause of a failed exchange with an upstream.
#[derive(Clone, Debug)]
pub(crate) enum ExchangeErrorKind {
    /// No response arrived in time.
    Timeout,
    /// A system or network error.
    Io(Arc<io::Error>),
    /// The upstream's certificate is not valid, or the TLS handshake failed.
    Tls(Arc<rustls::Error>),
    /// The HTTP response does not conform to RFC 8484.
    Http(Arc<str>),
    /// The upstream closed the connection.
    Closed,
    /// The upstream did not process the query, which may be retried on another connection.
    Declined,
    /// The response on a connection is malformed or does not match the query.
    Mismatch,
    /// The name came back in a different letter case, either from a spoofer or from an upstream
    /// that does not preserve it.
    CaseMismatch,
    /// The upstream does not support EDNS.
    NoEdns,
    /// The response code concerns only the exchange with this upstream, not the queried name (RFC
    /// 6895 §2.3).
    HopRcode(Rcode),
    /// The response code indicates that the upstream cannot resolve the query.
    ServerFailure(Rcode),
}

impl ExchangeError {
    /// Returns whether the error lies with this host and says nothing about the upstream: no
    /// descriptors, no buffers, or no such source address.
    pub(crate) fn is_local(&self) -> bool {
        let ExchangeErrorKind::Io(error) = &self.cause else {
            return false;
        };
        // EMFILE, ENFILE, ENOMEM, ENOBUFS by number: std has no names for
        // most of them.
        matches!(error.raw_os_error(), Some(23 | 24 | 12 | 105))
            || error.kind() == io::ErrorKind::AddrNotAvailable
    }

    /// Returns whether the upstream was reached but gave no usable response.
    pub(crate) fn is_reached(&self) -> bool {
        match self.cause {
            ExchangeErrorKind::Timeout | ExchangeErrorKind::Io(_) => false,
            ExchangeErrorKind::Tls(_)
            | ExchangeErrorKind::Http(_)
            | ExchangeErrorKind::Closed
            | ExchangeErrorKind::Declined
            | ExchangeErrorKind::Mismatch
            | ExchangeErrorKind::CaseMismatch
            | ExchangeErrorKind::NoEdns
            | ExchangeErrorKind::HopRcode(_)
            | ExchangeErrorKind::ServerFailure(_) => true,
        }
    }

    /// Returns whether the exchange timed out.
    pub(crate) fn is_timeout(&self) -> bool {
        matches!(self.cause, ExchangeErrorKind::Timeout)
    }

    /// Returns whether the upstream did not accept a plain TCP connection.
    pub(crate) fn is_tcp_dial_failure(&self) -> bool {
        self.protocol == UpstreamProtocol::Tcp
            && self.step == UpstreamExchangeStep::Dial
            && !self.is_local()
    }

    /// Returns whether ICMP reported the upstream's UDP port or host as unreachable.
    pub(crate) fn is_unreachable(&self) -> bool {
        let is_icmp = |kind| {
            matches!(
                kind,
                io::ErrorKind::ConnectionRefused | io::ErrorKind::HostUnreachable
            )
        };
        self.protocol == UpstreamProtocol::Udp
            && matches!(&self.cause, ExchangeErrorKind::Io(error) if is_icmp(error.kind()))
    }

    /// Returns whether the upstream is alive despite the error, because it sent a DNS response.
    pub(crate) fn is_answer(&self) -> bool {
        matches!(
            self.cause,
            ExchangeErrorKind::NoEdns | ExchangeErrorKind::HopRcode(_)
        )
    }
}

impl fmt::Display for ExchangeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let step = match self.step {
            UpstreamExchangeStep::Dial => "dial",
            UpstreamExchangeStep::Write => "write",
            UpstreamExchangeStep::Read => "read",
        };
        write!(f, "{step} {} ", self.protocol.network_name())?;
        if let Some(local) = self.local {
            write!(f, "{local}->")?;
        }
        write!(f, "{}: ", self.peer)?;
        match &self.cause {
            // Go names the system call that failed, and operators match on that text.
            ExchangeErrorKind::Io(error) if error.kind() != io::ErrorKind::TimedOut => {
                let call = if self.step == UpstreamExchangeStep::Dial {
                    "connect"
                } else {
                    step
                };
                write!(f, "{call}: {}", self.cause)
            }
            cause => cause.fmt(f),
        }
    }
}

impl std::error::Error for ExchangeError {}

impl ExchangeStepError {
    pub(crate) fn new(step: UpstreamExchangeStep, cause: ExchangeErrorKind) -> Self {
        Self { step, cause }
    }

    /// Returns whether an established connection was lost, so that a new one may succeed.
    pub(crate) fn is_connection_lost(&self) -> bool {
        self.step != UpstreamExchangeStep::Dial
            && matches!(
                self.cause,
                ExchangeErrorKind::Closed | ExchangeErrorKind::Declined | ExchangeErrorKind::Io(_)
            )
    }
}

impl ExchangeErrorKind {
    /// Returns the underlying TLS error, if any. With TLS 1.3, a server rejects a client only after
    /// the handshake.
    pub(crate) fn tls(&self) -> Option<&rustls::Error> {
        match self {
            Self::Tls(error) => Some(error),
            Self::Io(error) => error.get_ref()?.downcast_ref(),
            _ => None,
        }
    }

    /// Returns whether this error can be caused by a broken domain, even though the upstream works.
    pub(crate) fn can_depend_on_name(&self) -> bool {
        matches!(self, Self::Timeout) || self.is_error_response()
    }

    /// Returns whether the upstream has responded with an error code.
    pub(crate) fn is_error_response(&self) -> bool {
        matches!(self, Self::ServerFailure(_) | Self::HopRcode(_))
    }

    /// Describes the symptom as a verb phrase, such as `times out`.
    pub(crate) fn symptom(&self) -> &'static str {
        match self.tls() {
            Some(rustls::Error::InvalidCertificate(
                CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. },
            )) => return "has a certificate that is not valid yet by this host's clock",
            Some(rustls::Error::InvalidCertificate(_)) => {
                return "has a certificate that cannot be verified";
            }
            _ => {}
        }
        match self {
            Self::Timeout => "times out",
            Self::Io(error) if error.kind() == io::ErrorKind::ConnectionRefused => "refuses",
            Self::Io(_) if self.tls().is_none() => "cannot be reached",
            Self::Io(_) | Self::Tls(_) => "fails the TLS handshake",
            Self::Closed => "closes connections",
            Self::ServerFailure(Rcode::REFUSED) => "answers REFUSED",
            Self::ServerFailure(Rcode::SERVFAIL) => "answers SERVFAIL",
            Self::Http(_)
            | Self::Declined
            | Self::Mismatch
            | Self::CaseMismatch
            | Self::NoEdns
            | Self::HopRcode(_)
            | Self::ServerFailure(_) => "sends invalid or unexpected responses",
        }
    }
}

impl From<io::Error> for ExchangeErrorKind {
    fn from(error: io::Error) -> Self {
        Self::Io(Arc::new(error))
    }
}

impl fmt::Display for ExchangeErrorKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Timeout => f.write_str("i/o timeout"),
            Self::Io(error) => match error.kind() {
                io::ErrorKind::ConnectionRefused => f.write_str("connection refused"),
                io::ErrorKind::TimedOut => f.write_str("i/o timeout"),
                _ => error.fmt(f),
            },
            Self::Tls(reason) => write!(f, "tls: {reason}"),
            Self::Http(reason) => write!(f, "http: {reason}"),
            Self::Closed | Self::Declined => f.write_str("connection closed by the upstream"),
            Self::Mismatch => f.write_str("response does not match the query"),
            Self::CaseMismatch => {
                f.write_str("response does not preserve the case of the query name")
            }
            Self::NoEdns => f.write_str("upstream does not support EDNS"),
            Self::HopRcode(rcode) | Self::ServerFailure(rcode) => {
                write!(f, "upstream answered {rcode}")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_texts_match_those_of_coredns() {
        let mut error = ExchangeError {
            step: UpstreamExchangeStep::Read,
            protocol: UpstreamProtocol::Udp,
            local: Some("127.0.0.1:48495".parse().unwrap()),
            peer: "127.0.0.1:5351".parse().unwrap(),
            cause: ExchangeErrorKind::Timeout,
        };
        assert_eq!(
            error.to_string(),
            "read udp 127.0.0.1:48495->127.0.0.1:5351: i/o timeout"
        );
        error.local = None;
        error.cause = io::Error::from(io::ErrorKind::ConnectionRefused).into();
        assert_eq!(
            error.to_string(),
            "read udp 127.0.0.1:5351: read: connection refused"
        );
        error.step = UpstreamExchangeStep::Dial;
        error.protocol = UpstreamProtocol::Tcp;
        assert_eq!(
            error.to_string(),
            "dial tcp 127.0.0.1:5351: connect: connection refused"
        );
    }

    #[test]
    fn a_lack_of_descriptors_is_not_held_against_the_upstream() {
        let error = |cause| ExchangeError {
            step: UpstreamExchangeStep::Dial,
            protocol: UpstreamProtocol::Udp,
            local: None,
            peer: "127.0.0.1:53".parse().unwrap(),
            cause,
        };
        assert!(error(io::Error::from_raw_os_error(24).into()).is_local());
        assert!(!error(io::Error::from_raw_os_error(111).into()).is_local());
        assert!(!error(ExchangeErrorKind::Timeout).is_local());
    }
}
