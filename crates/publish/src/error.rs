//! What goes wrong with a server, and what to do about it.

use std::io;
use std::time::Duration;

use portolan_proto::Name;
use portolan_proto::Rcode;
use portolan_zone::TransferError;

/// Why a server was of no use.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum PublishError {
    /// It has no address.
    #[error("{host} has no address: {error}")]
    Unresolved {
        /// Its name.
        host: String,
        /// What the system says.
        error: io::Error,
    },
    /// It cannot be reached.
    #[error("cannot connect to {server}: {error}")]
    Unreachable {
        /// The server.
        server: String,
        /// What the system says.
        error: io::Error,
    },
    /// It breaks off.
    #[error("the connection to the server was interrupted: {0}")]
    Io(#[from] io::Error),
    /// It takes too long.
    #[error("no answer within {1:?} from {0}")]
    Timeout(String, Duration),
    /// It does not know the key.
    #[error("the server does not know the key {0} with this algorithm")]
    UnknownKey(String),
    /// It has another secret for the key.
    #[error("the server has a different secret for the key {0}")]
    WrongSecret(String),
    /// The clocks differ.
    #[error("the clock of the server is {}", describe_skew(*.0))]
    ClockSkew(Option<i64>),
    /// It refuses what is signed, and does not say why.
    #[error("the server rejected a request signed with the key {0} (unsigned {1} response)")]
    KeyRefused(String, Rcode),
    /// Its answer is not signed as it should be.
    #[error("the response is not signed with the configured key, or was modified in transit")]
    Unsigned,
    /// It does not have the zone.
    #[error("the server is not authoritative for the zone {0} ({1})")]
    NotAuthoritative(Name, Rcode),
    /// It does not hand the zone over.
    #[error("the server refused to transfer the zone {0} ({1})")]
    TransferRefused(Name, Rcode),
    /// It takes no updates of the zone from us.
    #[error("the server refused to update the zone {0} ({1})")]
    UpdateRefused(Name, Rcode),
    /// It fails.
    #[error("the server answers {0}")]
    Server(Rcode),
    /// What comes is no transfer of the zone, or not all of it.
    #[error("the zone transfer is invalid: {0}")]
    InvalidTransfer(#[from] TransferError),
    /// What comes cannot be read.
    #[error("the answer cannot be read: {0}")]
    Malformed(&'static str),
    /// There is no TLS with it.
    #[error("the TLS connection failed: {0}")]
    Tls(String),
    /// It does not know the token.
    #[error("the provider does not accept the token: it answers {0}")]
    Token(String),
    /// The token lacks a right.
    #[error("the token lacks permission for this request: the provider answers {0}")]
    Forbidden(String),
    /// The token does not show a zone.
    #[error("the provider has no zone {0} for this token")]
    UnknownZone(String),
    /// It does not speak the provider's protocol.
    #[error("the URL does not point to the provider's API: it answers {0}")]
    NoApi(String),
    /// It wants no requests for a while.
    #[error("the provider's rate limit was reached: requests are paused for {0:.0?}")]
    RateLimited(Duration),
    /// It fails, in the words of HTTP.
    #[error("the provider answers {0}")]
    Status(String),
    /// It takes none of many names.
    #[error("the provider rejected several names in a row: it answers {0}")]
    RepeatedRejections(String),
    /// It lists its records, but fails at every write.
    #[error("the webhook lists its records, but fails to write any: it answers {0}")]
    Unwritable(String),
    /// Its list is not all of the zone.
    #[error("the list of records is incomplete, or changed while it was read")]
    Incomplete,
    /// What is ours cannot be found without knowing the names.
    #[error(
        "this publisher's records cannot be listed: the zone cannot be transferred, or has no \
         ownership records"
    )]
    Unlisted,
}

// === impl Failure ===

impl PublishError {
    /// What to do about it; nothing if waiting is all.
    pub fn hint(&self) -> &'static str {
        match self {
            Self::Unresolved { .. } => "use an IP address, or a name that this host can resolve",
            Self::Unreachable { .. } | Self::Timeout(..) => {
                "check the address and port, and that the server and any firewall in between \
                 accept TCP connections"
            }
            Self::UnknownKey(_) => {
                "use the same key name and algorithm as in the DNS server's configuration"
            }
            Self::WrongSecret(_) => "copy the secret of the key from the server's configuration",
            Self::ClockSkew(_) => {
                "synchronize the clocks of both hosts: they may differ by at most 5 minutes"
            }
            Self::KeyRefused(..) => {
                "check the name, algorithm and secret of the key, and the clocks of both hosts"
            }
            Self::Unsigned => {
                "configure the key on the DNS server; if that server uses no key, remove 'key' \
                 here"
            }
            Self::NotAuthoritative(..) => {
                "check 'zone', and that this server is its primary; a forwarder zone has to allow \
                 transfers"
            }
            Self::TransferRefused(..) => {
                "allow the key to transfer the zone (BIND: allow-transfer { key NAME; };), or add \
                 'no_axfr'"
            }
            Self::UpdateRefused(..) => {
                "allow the key to update the zone (BIND: update-policy { grant NAME zonesub \
                 ANY; };)"
            }
            Self::Tls(_) => {
                "check that the server offers TLS on this port, the name in its certificate, this \
                 host's clock, and the authority ('tls CA-FILE' or SSL_CERT_FILE)"
            }
            Self::Token(_) => {
                "check that the token is complete, has not expired, and is allowed from this address"
            }
            Self::Forbidden(_) => {
                "check that the token has not expired, and let it read the zone and edit its \
                 records (Cloudflare: Zone:Read and DNS:Edit; Gandi: a personal access token, not \
                 an API key, for the domain's technical configuration, and 'sharing_id')"
            }
            Self::UnknownZone(_) => {
                "check 'zone' and which zones the token covers; a pending zone must be listed in \
                 'zone'"
            }
            Self::NoApi(_) => "check the URL after 'publish', with its port and path",
            Self::RateLimited(_) => "raise 'interval', or check what else uses this account",
            Self::Unlisted => "allow the transfer, and remove 'no_axfr' and 'ownership none'",
            Self::RepeatedRejections(_) => {
                "check the settings that apply to all records: 'comment', 'ttl' and 'txt_prefix'"
            }
            Self::Unwritable(_) => {
                "check the webhook's log and its write permission; if the server does not support \
                 TXT records, set 'ownership none'"
            }
            Self::Status(_) | Self::Incomplete => "",
            Self::Server(_) => "check the log of the DNS server or provider for details",
            Self::Io(_) | Self::InvalidTransfer(_) | Self::Malformed(_) => "",
        }
    }

    /// Whether another secret may help, if it has been replaced meanwhile.
    pub(crate) fn is_key_error(&self) -> bool {
        matches!(
            self,
            Self::UnknownKey(_) | Self::WrongSecret(_) | Self::KeyRefused(..) | Self::Unsigned
        )
    }

    /// Whether another address of the server may do better.
    pub(crate) fn is_connection_error(&self) -> bool {
        matches!(
            self,
            Self::Unresolved { .. } | Self::Unreachable { .. } | Self::Timeout(..) | Self::Io(_)
        )
    }
}

/// How far a clock is off, in seconds.
fn describe_skew(seconds: Option<i64>) -> String {
    match seconds {
        Some(ahead @ 1..) => format!("{ahead} seconds ahead of this host's"),
        Some(behind) => format!("{} seconds behind this host's", behind.unsigned_abs()),
        None => "more than 5 minutes from this host's".to_owned(),
    }
}
