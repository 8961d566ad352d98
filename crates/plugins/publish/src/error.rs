//! Errors from talking to a DNS server or provider, with hints on how to fix them.

use std::io;
use std::time::Duration;

use portolan_client::{LookupError, ProxyError};
use portolan_proto::{Name, Rcode};
use portolan_zone::TransferError;

/// An error that prevents reading or updating the zones at a DNS server or provider.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum PublishError {
    /// The server's host name cannot be resolved.
    #[error("{host} has no address: {error}")]
    Unresolved {
        /// The host name.
        host: String,
        /// The reason why the lookup failed.
        error: LookupError,
    },
    /// The connection to the server failed.
    #[error("cannot connect to {server}: {error}")]
    Unreachable {
        /// The server's address.
        server: String,
        /// The error from the operating system.
        error: io::Error,
    },
    /// The request cannot pass the HTTP proxy.
    #[error(transparent)]
    Proxy(#[from] ProxyError),
    /// The connection was interrupted.
    #[error("the connection to the server was interrupted: {0}")]
    Io(#[from] io::Error),
    /// The server did not respond within the timeout.
    #[error("no answer within {1:?} from {0}")]
    Timeout(String, Duration),
    /// The server does not know the TSIG key.
    #[error("the server does not know the key {0} with this algorithm")]
    UnknownKey(String),
    /// The server has a different secret for the TSIG key.
    #[error("the server has a different secret for the key {0}")]
    WrongSecret(String),
    /// The server's clock differs too much from ours; by this many seconds, if known.
    #[error("the clock of the server is {}", describe_skew(*.0))]
    ClockSkew(Option<i64>),
    /// The server rejected a signed request without giving a TSIG error.
    #[error("the server rejected a request signed with the key {0} (unsigned {1} response)")]
    KeyRefused(String, Rcode),
    /// The response lacks a valid signature.
    #[error("the response is not signed with the configured key, or was modified in transit")]
    Unsigned,
    /// The server is not authoritative for the zone.
    #[error("the server is not authoritative for the zone {0} ({1})")]
    NotAuthoritative(Name, Rcode),
    /// The server refused to transfer the zone.
    #[error("the server refused to transfer the zone {0} ({1})")]
    TransferRefused(Name, Rcode),
    /// The server refused to update the zone.
    #[error("the server refused to update the zone {0} ({1})")]
    UpdateRefused(Name, Rcode),
    /// The server responded with another error code.
    #[error("the server answers {0}")]
    Server(Rcode),
    /// The zone transfer is invalid or incomplete.
    #[error("the zone transfer is invalid: {0}")]
    InvalidTransfer(#[from] TransferError),
    /// The response cannot be parsed.
    #[error("the answer cannot be read: {0}")]
    Malformed(&'static str),
    /// The TLS connection failed.
    #[error("the TLS connection failed: {0}")]
    Tls(String),
    /// The provider rejected the API token.
    #[error("the provider does not accept the token: it answers {0}")]
    Token(String),
    /// The API token lacks a permission.
    #[error("the token lacks permission for this request: the provider answers {0}")]
    Forbidden(String),
    /// The zone is not visible to the API token.
    #[error("the provider has no zone {0} for this token")]
    UnknownZone(String),
    /// The URL does not point to the provider's API.
    #[error("the URL does not point to the provider's API: it answers {0}")]
    NoApi(String),
    /// The provider's rate limit was reached, and requests are paused for this long.
    #[error("the provider's rate limit was reached: requests are paused for {0:.0?}")]
    RateLimited(Duration),
    /// The provider responded with an HTTP error status.
    #[error("the provider answers {0}")]
    Status(String),
    /// The provider rejected several names in a row.
    #[error("the provider rejected several names in a row: it answers {0}")]
    RepeatedRejections(String),
    /// The webhook lists its records, but every write fails.
    #[error("the webhook lists its records, but fails to write any: it answers {0}")]
    Unwritable(String),
    /// The provider's record listing is incomplete, or changed while it was read.
    #[error("the list of records is incomplete, or changed while it was read")]
    Incomplete,
    /// This publisher's records cannot be listed without knowing their names.
    #[error(
        "this publisher's records cannot be listed: the zone cannot be transferred, or has no \
         ownership records"
    )]
    Unlisted,
}

impl PublishError {
    /// Returns advice on how to fix the error, or an empty string if the only option is to wait.
    pub fn hint(&self) -> &'static str {
        match self {
            Self::Unresolved { .. } => "use an IP address, or a name that this host can resolve",
            Self::Unreachable { .. } | Self::Timeout(..) => {
                "check the address and port, and that the server and any firewall in between \
                 accept TCP connections"
            }
            Self::Proxy(_) => {
                "check the address and the credentials in HTTPS_PROXY, and the proxy's log; to \
                 bypass the proxy, add the provider's host to NO_PROXY"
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
                 host's clock, and the authority (SSL_CERT_FILE, or 'tls CA-FILE' for rfc2136)"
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

    /// Returns whether the error concerns the TSIG key, so that a rotated secret may fix it.
    pub(crate) fn is_key_error(&self) -> bool {
        matches!(
            self,
            Self::UnknownKey(_) | Self::WrongSecret(_) | Self::KeyRefused(..) | Self::Unsigned
        )
    }

    /// Returns whether another address of the server is worth trying.
    pub(crate) fn is_connection_error(&self) -> bool {
        matches!(
            self,
            Self::Unresolved { .. } | Self::Unreachable { .. } | Self::Timeout(..) | Self::Io(_)
        )
    }
}

/// Describes a clock offset, given in seconds, for an error message.
fn describe_skew(seconds: Option<i64>) -> String {
    match seconds {
        Some(ahead @ 1..) => format!("{ahead} seconds ahead of this host's"),
        Some(behind) => format!("{} seconds behind this host's", behind.unsigned_abs()),
        None => "more than 5 minutes from this host's".to_owned(),
    }
}
