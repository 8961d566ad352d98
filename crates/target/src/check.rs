//! Health checks as they are written.

use std::fmt;
use std::time::Duration;

use portolan_proto::{Name, Rtype};

/// What an address has to do to count as up.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum HealthCheck {
    /// Accept a connection at a port, and keep it.
    Tcp(u16),
    /// Answer a GET request at a port.
    Http(u16, Box<HttpCheck>),
    /// Answer a question with NOERROR; without a question, answer in any way.
    Dns(u16, Option<(Name, Rtype)>),
}

/// A request, and what its response has to be.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct HttpCheck {
    /// Whether it goes over TLS.
    pub is_tls: bool,
    /// Whether any certificate will do.
    pub is_insecure: bool,
    /// The name for `Host` and for TLS.
    pub host: String,
    /// The path.
    pub path: String,
    /// The lowest and the highest status.
    pub status: (u16, u16),
    /// What the body has to contain; may be empty.
    pub body: String,
}

/// How often an address is probed, and how many results it takes to change its state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CheckTiming {
    /// From one probe to the next.
    pub interval: Duration,
    /// How long a probe may take.
    pub timeout: Duration,
    /// So many successes in a row make it up.
    pub rise: u8,
    /// So many failures make it down.
    pub fall: u8,
}

/// A mistake in a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CheckParseError {
    /// Which word is wrong or missing, from 0.
    pub word: usize,
    /// What to write there.
    pub remedy: &'static str,
}

/// Longest path, and longest text that is looked for, in octets.
const MAX_TEXT: usize = 1_024;

// === impl Check ===

impl HealthCheck {
    /// Reads the words behind `check`. Requests are for `name`, unless they say otherwise.
    ///
    /// # Errors
    ///
    /// The first mistake.
    pub fn parse(words: &[&str], name: &Name) -> Result<Self, CheckParseError> {
        let word = |index: usize| words.get(index).copied().unwrap_or_default();
        let port = |text: &str| {
            let port = text.parse().ok().filter(|port| *port > 0);
            port.ok_or(CheckParseError {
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
                let qtype = words.get(3).map_or(Ok(Rtype::A), |text| text.parse());
                let qtype = qtype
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
                let mut http = HttpCheck {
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

    /// Its kind, as it is written.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Tcp(_) => "tcp",
            Self::Http(_, http) if http.is_tls => "https",
            Self::Http(..) => "http",
            Self::Dns(..) => "dns",
        }
    }

    /// Its port.
    pub fn port(&self) -> u16 {
        let (Self::Tcp(port) | Self::Http(port, _) | Self::Dns(port, _)) = self;
        *port
    }

    /// All that it says. Members of a cluster compare digests of this text, so its form is a
    /// part of their protocol.
    pub fn canonical(&self) -> String {
        match self {
            Self::Tcp(_) | Self::Dns(_, None) => self.to_string(),
            Self::Dns(_, Some((qname, qtype))) => format!("{self} {qname} {}", qtype.0),
            Self::Http(_, http) => {
                let HttpCheck {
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

/// Kind and port alone: a path may hold a secret.
impl fmt::Display for HealthCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.kind(), self.port())
    }
}

// === impl Http ===

impl HttpCheck {
    /// Reads what follows the kind and the port.
    fn read_options(&mut self, words: &[&str]) -> Result<(), CheckParseError> {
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

// === impl Timing ===

impl CheckTiming {
    /// The same with a timeout, or with the default that fits its interval.
    ///
    /// # Errors
    ///
    /// If the timeout does not fit.
    pub fn with_timeout(self, timeout: Option<Duration>) -> Result<Self, &'static str> {
        let timeout = timeout.unwrap_or_else(|| self.timeout.min(self.interval / 2));
        if timeout.is_zero() || timeout >= self.interval {
            return Err("timeout has to be more than 0 and less than interval");
        }
        Ok(Self { timeout, ..self })
    }
}

impl Default for CheckTiming {
    fn default() -> Self {
        Self {
            interval: Duration::from_secs(10),
            timeout: Duration::from_secs(2),
            rise: 2,
            fall: 3,
        }
    }
}

/// A mistake in a word.
fn invalid_argument(word: usize, remedy: &'static str) -> CheckParseError {
    CheckParseError { word, remedy }
}

/// A name as HTTP has it; the parent stands for a wildcard.
fn host(name: &Name) -> String {
    name.to_string()
        .trim_start_matches("*.")
        .trim_end_matches('.')
        .to_owned()
}

/// Reads a status, or a range of them.
fn status(text: &str) -> Option<(u16, u16)> {
    let (low, high) = text.split_once('-').unwrap_or((text, text));
    let (low, high) = (low.parse().ok()?, high.parse().ok()?);
    (100 <= low && low <= high && high <= 599).then_some((low, high))
}
