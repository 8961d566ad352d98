//! The parameters and results of one run of the load generator, and the text in which they pass
//! between its process and the benchmark.

use std::fmt;
use std::net::SocketAddr;
use std::str::FromStr;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};

use crate::encrypted::EncryptedTransport;

/// The transport, socket count and pacing of the generated queries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LoadShape {
    /// 192 sockets with one query outstanding each, like many separate clients.
    Many,
    /// 8 sockets with bursts of up to 24 queries, like forwarders.
    Few,
    /// 32 TCP connections with one query outstanding each.
    Tcp,
    /// 10 encrypted connections with one query outstanding each.
    Encrypted(EncryptedTransport),
    /// Back-to-back TLS handshakes without queries.
    Handshakes,
    /// 8 sockets in an open loop, with this interval between queries.
    Paced(Duration),
    /// Like `Paced`, for a client that shares its core: its own delays are not measured.
    Stamped(Duration),
}

/// The set of names that a load run queries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NameSelection {
    /// This many known names, queried repeatedly.
    Known(u32),
    /// Like `Known`, and the address in each response is checked.
    Verified(u32),
    /// Names that are unique to the round with this number, each queried once.
    Unknown(u32),
    /// This many names that do not exist in the zone.
    Absent(u32),
    /// This many names of the block list.
    Listed(u32),
}

/// The parameters of one run of the load generator.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LoadSpec {
    pub(crate) server: SocketAddr,
    pub(crate) shape: LoadShape,
    pub(crate) selection: NameSelection,
    /// Whether queries have an OPT record.
    pub(crate) edns: bool,
    /// The duration in milliseconds. 0 means until each name has been queried once.
    pub(crate) milliseconds: u64,
}

/// The response counts and latencies of one run of the load generator.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LoadResults {
    /// The number of responses with the expected code.
    pub(crate) good: u64,
    /// The number of other responses.
    pub(crate) bad: u64,
    /// The number of queries without a response.
    pub(crate) lost: u64,
    /// The duration of the run, in microseconds.
    pub(crate) microseconds: u64,
    /// The median latency in nanoseconds, or 0 if it was not measured.
    pub(crate) p50: u64,
    /// The 99th percentile latency in nanoseconds, or 0 if it was not measured.
    pub(crate) p99: u64,
}

impl fmt::Display for LoadResults {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            good,
            bad,
            lost,
            microseconds,
            p50,
            p99,
        } = self;
        write!(f, "{good} {bad} {lost} {microseconds} {p50} {p99}")
    }
}

impl FromStr for LoadResults {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> anyhow::Result<Self> {
        let words: Vec<u64> = text
            .split_whitespace()
            .map(str::parse)
            .collect::<Result<_, _>>()?;
        let [good, bad, lost, microseconds, p50, p99] = words[..] else {
            bail!("the generator said {text:?}");
        };
        ensure!(microseconds > 0, "it took no time");
        Ok(Self {
            good,
            bad,
            lost,
            microseconds,
            p50,
            p99,
        })
    }
}

impl LoadShape {
    /// Returns the shape's form on the command line.
    fn word(self) -> String {
        match self {
            Self::Many => "many".to_owned(),
            Self::Few => "few".to_owned(),
            Self::Encrypted(EncryptedTransport::Tls) => "tls".to_owned(),
            Self::Encrypted(EncryptedTransport::Https) => "https".to_owned(),
            Self::Handshakes => "handshakes".to_owned(),
            Self::Tcp => "tcp".to_owned(),
            Self::Paced(pause) => pause.as_nanos().to_string(),
            Self::Stamped(pause) => format!("stamped:{}", pause.as_nanos()),
        }
    }
}

impl LoadSpec {
    /// Returns the command-line arguments that make a child process perform this run.
    pub(crate) fn arguments(&self) -> [String; 5] {
        let selection = match self.selection {
            NameSelection::Known(count) => format!("known:{count}"),
            NameSelection::Verified(count) => format!("verified:{count}"),
            NameSelection::Unknown(round) => format!("unknown:{round}"),
            NameSelection::Absent(count) => format!("absent:{count}"),
            NameSelection::Listed(count) => format!("listed:{count}"),
        };
        [
            self.server.to_string(),
            self.shape.word(),
            selection,
            u8::from(self.edns).to_string(),
            self.milliseconds.to_string(),
        ]
    }

    /// Parses the output of `arguments`.
    pub(crate) fn parse(words: &[String]) -> anyhow::Result<Self> {
        let [server, shape, selection, edns, milliseconds] = words else {
            bail!("five words say what to ask");
        };
        let (kind, number) = selection.split_once(':').context("what to ask")?;
        let number = number.parse()?;
        Ok(Self {
            server: server.parse()?,
            shape: match shape.as_str() {
                "many" => LoadShape::Many,
                "few" => LoadShape::Few,
                "tcp" => LoadShape::Tcp,
                "tls" => LoadShape::Encrypted(EncryptedTransport::Tls),
                "https" => LoadShape::Encrypted(EncryptedTransport::Https),
                "handshakes" => LoadShape::Handshakes,
                word => match word.strip_prefix("stamped:") {
                    Some(pause) => LoadShape::Stamped(Duration::from_nanos(pause.parse()?)),
                    None => LoadShape::Paced(Duration::from_nanos(word.parse()?)),
                },
            },
            selection: match kind {
                "known" => NameSelection::Known(number),
                "verified" => NameSelection::Verified(number),
                "absent" => NameSelection::Absent(number),
                "listed" => NameSelection::Listed(number),
                _ => NameSelection::Unknown(number),
            },
            edns: edns == "1",
            milliseconds: milliseconds.parse()?,
        })
    }
}
