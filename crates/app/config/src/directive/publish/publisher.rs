//! The configuration types of a publisher.

use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use ipnet::IpNet;
use portolan_proto::Name;
use portolan_proto::Rtype;

use super::secret::AdoptKey;
use super::secret::PublishKey;
use super::secret::PublishToken;

/// The settings of one `publish` directive, which writes local names to an external DNS provider.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Publish {
    /// The publisher's name. Defaults to the provider's name.
    pub name: String,
    /// The protocol or API used to update records.
    pub provider: PublishProvider,
    /// The base URL of the provider's API. `None` for `rfc2136`.
    pub url: Option<PublishUrl>,
    /// The API token for Cloudflare or Gandi.
    pub token: Option<PublishToken>,
    /// Explicit Cloudflare zone IDs. By default they are looked up through the API.
    pub zone_ids: Vec<(Name, String)>,
    /// The names that Cloudflare should proxy. Empty by default.
    pub proxied: Vec<PublishDomain>,
    /// Text for the comments of Cloudflare records. Empty by default.
    pub comment: String,
    /// The Gandi organization ID. Defaults to the token's organization.
    pub sharing_id: Option<String>,
    /// The way records are marked as ours. Defaults to a comment for Cloudflare and a TXT record
    /// otherwise.
    pub ownership: PublishOwnership,
    /// The first label of an ownership record's name, where `%{record_type}` is replaced by the
    /// record type.
    pub txt_label: String,
    /// A suffix for the first label of an ownership record's name, used instead of `txt_label` if
    /// set.
    pub txt_suffix: Option<String>,
    /// The label that replaces `*` in the names of ownership records.
    pub txt_wildcard: String,
    /// Whether to connect to the `rfc2136` servers over TLS. Off by default.
    pub tls: bool,
    /// The CA file used to verify the servers' TLS certificates. Defaults to the system roots.
    pub authorities: Option<PathBuf>,
    /// The `rfc2136` servers in failover order.
    pub servers: Vec<PublishServer>,
    /// The owner ID that marks this publisher's records in the zones.
    pub owner: String,
    /// The zones to update. If empty, all of the provider's zones are used.
    pub zones: Vec<Name>,
    /// The TSIG key that signs messages. `None` sends them unsigned.
    pub key: Option<PublishKey>,
    /// The kinds of change that the publisher may make. All by default.
    pub policy: PublishPolicy,
    /// Whether to publish names even if no label requests it. Off by default.
    pub all_names: bool,
    /// The domains to publish. If empty, names are not restricted by domain.
    pub domains: Vec<PublishDomain>,
    /// The domains that are never published.
    pub excluded: Vec<PublishDomain>,
    /// A regular expression that names must match to be published.
    pub pattern: Option<String>,
    /// A regular expression that excludes matching names from publishing.
    pub excluded_pattern: Option<String>,
    /// The record types to publish. Defaults to A, AAAA and CNAME.
    pub types: Vec<Rtype>,
    /// The networks whose addresses may be published. Defaults to public addresses for Cloudflare
    /// and Gandi, and to all otherwise.
    pub networks: Vec<PublishNetwork>,
    /// The networks whose addresses are never published.
    pub excluded_networks: Vec<PublishNetwork>,
    /// The replacement for addresses that may not be published. None by default.
    pub target: Option<PublishTarget>,
    /// The TTL in seconds for records that do not set their own. Defaults to 300.
    pub ttl: u32,
    /// The minimum TTL in seconds. Defaults to 0.
    pub min_ttl: u32,
    /// The time for which a name stays published after it is last desired. Defaults to 5 minutes.
    pub linger: Duration,
    /// The limit on deletions in one sync. Defaults to 50%.
    pub max_delete: PublishDeleteLimit,
    /// The time between periodic checks of the zones. Defaults to 1 minute.
    pub interval: Duration,
    /// The time for which the desired records must be unchanged before a sync starts. Defaults to 1
    /// s.
    pub debounce: Duration,
    /// The maximum retry delay after the first failure, and the overall maximum. Defaults to 5 s
    /// and 5 minutes.
    pub backoff: (Duration, Duration),
    /// The timeout for a response from the provider. Defaults to 10 s.
    pub timeout: Duration,
    /// Whether to log changes instead of making them. Off by default.
    pub dry_run: bool,
    /// Whether to avoid zone transfers, for servers that refuse them. Off by default.
    pub no_axfr: bool,
    /// The owners from other tools whose records this publisher takes over.
    pub adopt: Vec<PublishAdopt>,
    /// The key that decrypts encrypted external-dns ownership records.
    pub adopt_key: Option<AdoptKey>,
    /// The port of the health endpoint that is compatible with external-dns-docker. Only set from
    /// that program's environment variables.
    pub health_port: Option<u16>,
}

/// The protocol or API through which a publisher updates records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PublishProvider {
    /// DNS dynamic updates (RFC 2136).
    Rfc2136,
    /// Cloudflare's API.
    Cloudflare,
    /// Gandi's API.
    Gandi,
    /// The webhook protocol of external-dns.
    Webhook,
}

/// The base URL of a provider's HTTP API.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PublishUrl {
    /// Whether the scheme is HTTPS.
    pub is_encrypted: bool,
    /// The host and port.
    pub server: PublishServer,
    /// The path, without a final slash.
    pub path: String,
}

/// The way a publisher marks the records that it owns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PublishOwnership {
    /// A separate TXT ownership record.
    Txt,
    /// The record's comment (Cloudflare only).
    Comment,
    /// No marker: ownership is tracked only in the memory of the process.
    None,
}

/// The host and port of a server that a publisher connects to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PublishServer {
    /// An IP address or host name.
    pub host: String,
    /// The port number.
    pub port: u16,
}

/// The kinds of change that a publisher may make.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PublishPolicy {
    /// Create, update and delete records.
    #[default]
    Sync,
    /// Create and update records, but never delete a name.
    UpsertOnly,
    /// Create records, but never change existing ones.
    CreateOnly,
}

/// A domain filter that selects a name and its subdomains.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PublishDomain {
    /// The root of the selected subtree.
    pub name: Name,
    /// Whether only subdomains match, excluding `name` itself.
    pub is_below: bool,
}

/// An address filter for `networks` and `exclude_networks`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PublishNetwork {
    /// Any address that another host can use.
    Any,
    /// Globally routable addresses.
    Public,
    /// The addresses in one network.
    Net(IpNet),
}

/// The replacement for addresses that a publisher's network filters exclude.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PublishTarget {
    /// A fixed list of addresses.
    Addresses(Vec<IpAddr>),
    /// The host's detected public address, possibly together with other addresses.
    Public(Vec<portolan_target::AddressTarget>),
    /// A CNAME to this name.
    Alias(Name),
}

/// The limit on how many RRsets a publisher may delete in one sync.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PublishDeleteLimit {
    /// A percentage of the publisher's RRsets.
    Share(u8),
    /// An absolute number of RRsets.
    Count(usize),
}

/// An owner from another tool whose records a publisher takes over.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PublishAdopt {
    /// Records owned by external-dns.
    ExternalDns {
        /// The external-dns owner ID.
        owner: String,
        /// The prefix, suffix and wildcard replacement that external-dns uses in the names of its
        /// ownership records.
        affixes: [String; 3],
    },
    /// Records that external-dns-docker published under this owner ID.
    ExternalDnsDocker(String),
}
