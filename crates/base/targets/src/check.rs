//! Health check definitions and their parser.

use std::fmt;
use std::time::Duration;

use portolan_proto::{Name, Rtype};

/// A health check: the test that an address must pass to be considered up.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum HealthCheck {
    /// The address must accept a TCP connection on this port and keep it open.
    Tcp(u16),
    /// The address must answer a GET request on this port.
    Http(u16, Box<HttpHealthCheck>),
    /// The address must answer the question with NOERROR. Without a question, any DNS response
    /// passes.
    Dns(u16, Option<(Name, Rtype)>),
}

/// The request of an HTTP health check and the expected response.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct HttpHealthCheck {
    /// Whether the request uses HTTPS.
    pub is_tls: bool,
    /// Whether certificate verification is skipped.
    pub is_insecure: bool,
    /// The host name sent in the `Host` header and used as the TLS server name.
    pub host: String,
    /// The request path, starting with `/`.
    pub path: String,
    /// The inclusive range of accepted status codes.
    pub status: (u16, u16),
    /// Text that the response body must contain; may be empty.
    pub body: String,
}

/// The probe interval and timeout of a health check, and its thresholds for changing state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct HealthCheckTiming {
    /// The time between probes.
    pub interval: Duration,
    /// The timeout of one probe.
    pub timeout: Duration,
    /// The number of consecutive successes that mark an address up.
    pub rise: u8,
    /// The number of failures that mark an address down.
    pub fall: u8,
}

/// The error for an invalid health check definition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HealthCheckParseError {
    /// The 0-based index of the invalid or missing argument.
    pub word: usize,
    /// A message that describes the expected argument.
    pub remedy: &'static str,
}

/// Maximum length of the path and of the expected body text, in bytes.
const MAX_TEXT: usize = 1_024;

impl HealthCheck {
    /// Parses the arguments of `check`. HTTP requests use `name` as the host unless the `host`
    /// option is given.
    ///
    /// # Errors
    ///
    /// Returns the first invalid argument.
    pub fn parse(words: &[&str], name: &Name) -> Result<Self, HealthCheckParseError> {
        let word = |index: usize| words.get(index).copied().unwrap_or_default();
        let port = |text: &str| {
            text.parse()
                .ok()
                .filter(|port| *port > 0)
                .ok_or(HealthCheckParseError {
                    word: 1,
                    remedy: "expected a port from 1 to 65535 after the check type",
                })
        };
        match (word(0), words.len()) {
            ("tcp", ..=2) => Ok(Self::Tcp(port(word(1))?)),
            ("tcp", _) => Err(invalid_argument(2, "tcp takes a port and nothing else")),
            ("dns", ..=2) => Ok(Self::Dns(port(word(1))?, None)),
            ("dns", ..=4) => {
                let qname = Name::from_ascii_or_idn(word(2))
                    .map_err(|_| invalid_argument(2, "expected a name to query"))?;
                let qtype = words
                    .get(3)
                    .map_or(Ok(Rtype::A), |text| text.parse())
                    .map_err(|_| invalid_argument(3, "expected a record type, such as A or SOA"))?;
                Ok(Self::Dns(port(word(1))?, Some((qname, qtype))))
            }
            ("dns", _) => Err(invalid_argument(4, "dns takes a port, a name and a type")),
            ("http" | "https", _) => {
                let (digits, path) = word(1).split_once('/').unwrap_or_else(|| (word(1), ""));
                let is_plain = |octet: u8| octet.is_ascii_graphic() && !b"\"#<>`".contains(&octet);
                if path.len() > MAX_TEXT || !path.bytes().all(is_plain) {
                    return Err(invalid_argument(
                        1,
                        "expected a percent-encoded path of at most 1024 bytes",
                    ));
                }
                let mut http = HttpHealthCheck {
                    is_tls: word(0) == "https",
                    is_insecure: false,
                    host: host(name),
                    path: format!("/{path}"),
                    status: (200, 399),
                    body: String::new(),
                };
                let port = port(digits)?;
                http.read_options(words)?;
                Ok(Self::Http(port, Box::new(http)))
            }
            _ => Err(invalid_argument(
                0,
                "the check types are tcp, http, https and dns",
            )),
        }
    }

    /// Returns the check type as it is written in the configuration.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Tcp(_) => "tcp",
            Self::Http(_, http) if http.is_tls => "https",
            Self::Http(..) => "http",
            Self::Dns(..) => "dns",
        }
    }

    /// Returns the port that is probed.
    pub fn port(&self) -> u16 {
        let (Self::Tcp(port) | Self::Http(port, _) | Self::Dns(port, _)) = self;
        *port
    }

    /// Returns a canonical text with all parameters of the check. Cluster members compare digests
    /// of this text, so its format is part of their protocol.
    pub fn canonical(&self) -> String {
        match self {
            Self::Tcp(_) | Self::Dns(_, None) => self.to_string(),
            Self::Dns(_, Some((qname, qtype))) => format!("{self} {qname} {}", qtype.0),
            Self::Http(_, http) => {
                let HttpHealthCheck {
                    is_insecure,
                    host,
                    path,
                    status: (low, high),
                    body,
                    ..
                } = &**http;
                format!("{self}{path} {low}-{high} {host} {is_insecure} {body}")
            }
        }
    }
}

/// Formats only the type and port, because a path may contain a secret.
impl fmt::Display for HealthCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.kind(), self.port())
    }
}

impl HttpHealthCheck {
    /// Parses the options after the check type and port.
    fn read_options(&mut self, words: &[&str]) -> Result<(), HealthCheckParseError> {
        let mut words = words.iter().copied().enumerate().skip(2);
        while let Some((index, option)) = words.next() {
            let mut value = || words.next().map_or("", |(_, value)| value);
            let bad = |remedy| invalid_argument(index + 1, remedy);
            match option {
                "insecure" if self.is_tls => self.is_insecure = true,
                "status" => {
                    self.status = status(value()).ok_or_else(|| {
                        bad("expected a status such as 204, or a range such as 200-399")
                    })?;
                }
                "host" => {
                    self.host = host(
                        &Name::from_host(value())
                            .map_err(|_| bad("expected a host name after 'host'"))?,
                    );
                }
                "body" => {
                    value().clone_into(&mut self.body);
                    if !(1..=MAX_TEXT).contains(&self.body.len()) {
                        return Err(bad("expected a text of 1 to 1024 bytes after 'body'"));
                    }
                }
                _ if option.starts_with('/') => {
                    return Err(invalid_argument(
                        index,
                        "the path must directly follow the port, as in 80/health",
                    ));
                }
                _ => {
                    return Err(invalid_argument(
                        index,
                        "the options are status, host, body and, for https, insecure",
                    ));
                }
            }
        }
        Ok(())
    }
}

impl HealthCheckTiming {
    /// Returns a copy with the given timeout. For `None`, the current timeout is capped at half the
    /// interval.
    ///
    /// # Errors
    ///
    /// Fails if the timeout is zero or not less than the interval.
    pub fn with_timeout(self, timeout: Option<Duration>) -> Result<Self, &'static str> {
        let timeout = timeout.unwrap_or_else(|| self.timeout.min(self.interval / 2));
        if timeout.is_zero() || timeout >= self.interval {
            return Err("timeout has to be more than 0 and less than interval");
        }
        Ok(Self { timeout, ..self })
    }
}

impl Default for HealthCheckTiming {
    fn default() -> Self {
        Self {
            interval: Duration::from_secs(10),
            timeout: Duration::from_secs(2),
            rise: 2,
            fall: 3,
        }
    }
}

fn invalid_argument(word: usize, remedy: &'static str) -> HealthCheckParseError {
    HealthCheckParseError { word, remedy }
}

/// Formats a name as an HTTP host. A wildcard is replaced by its parent.
fn host(name: &Name) -> String {
    name.to_string()
        .trim_start_matches("*.")
        .trim_end_matches('.')
        .to_owned()
}

/// Parses an HTTP status code, or a range of them, into inclusive bounds. Returns `None` if the
/// text is invalid.
fn status(text: &str) -> Option<(u16, u16)> {
    let (low, high) = text.split_once('-').unwrap_or((text, text));
    let low = low.parse().ok()?;
    let high = high.parse().ok()?;
    (100 <= low && low <= high && high <= 599).then_some((low, high))
}
