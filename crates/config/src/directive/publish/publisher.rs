//! A publisher as the configuration has it.

use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use ipnet::IpNet;
use portolan_proto::Name;
use portolan_proto::Rtype;

use super::secret::AdoptKey;
use super::secret::PublishKey;
use super::secret::PublishToken;

/// Names for other servers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Publish {
    /// What it is called. Default as its provider.
    pub name: String,
    /// What it speaks.
    pub provider: PublishProvider,
    /// Where the API is, unless the provider is `rfc2136`.
    pub url: Option<PublishUrl>,
    /// Who we are at Cloudflare or Gandi.
    pub token: Option<PublishToken>,
    /// Cloudflare's ids of zones. Default those that it tells.
    pub zone_ids: Vec<(Name, String)>,
    /// The names that Cloudflare proxies. Default none.
    pub proxied: Vec<PublishDomain>,
    /// What stands in the comments of Cloudflare's records. Default nothing.
    pub comment: String,
    /// The organization at Gandi. Default that of the token.
    pub sharing_id: Option<String>,
    /// What says that a record is ours. Default its comment at Cloudflare, else a TXT record.
    pub ownership: PublishOwnership,
    /// The first label of marks, in which `%{record_type}` stands for the type.
    pub txt_label: String,
    /// What ends the first label of marks instead. Default nothing.
    pub txt_suffix: Option<String>,
    /// Stands for `*` in the names of marks.
    pub txt_wildcard: String,
    /// Whether the servers are spoken to over TLS. Default no.
    pub tls: bool,
    /// The authorities that are trusted then. Default those of the system.
    pub authorities: Option<PathBuf>,
    /// The servers of `rfc2136`: the next one is asked if one cannot be reached.
    pub servers: Vec<PublishServer>,
    /// Who we are in the zones.
    pub owner: String,
    /// The zones; none for all that the provider has.
    pub zones: Vec<Name>,
    /// What messages are signed with. Default nothing.
    pub key: Option<PublishKey>,
    /// Which changes are made. Default all.
    pub policy: PublishPolicy,
    /// Whether names are published that no label asks for. Default no.
    pub all_names: bool,
    /// The names that it is for. Default all.
    pub domains: Vec<PublishDomain>,
    /// Names that it is not for.
    pub excluded: Vec<PublishDomain>,
    /// What names have to match.
    pub pattern: Option<String>,
    /// What they must not match.
    pub excluded_pattern: Option<String>,
    /// The types that are published. Default A, AAAA and CNAME.
    pub types: Vec<Rtype>,
    /// The addresses that others are told. Default public ones at Cloudflare and Gandi, else all.
    pub networks: Vec<PublishNetwork>,
    /// Addresses that they are not.
    pub excluded_networks: Vec<PublishNetwork>,
    /// What is published in the place of the others. Default nothing.
    pub target: Option<PublishTarget>,
    /// TTL of what has none, in seconds. Default 300.
    pub ttl: u32,
    /// The least TTL. Default 0.
    pub min_ttl: u32,
    /// How long a name stays that nobody wants any more. Default 5 minutes.
    pub linger: Duration,
    /// How much may be deleted at a time. Default half.
    pub max_delete: PublishDeleteLimit,
    /// How often zones are looked at. Default 1 minute.
    pub interval: Duration,
    /// How long wishes have to stay the same. Default 1 s.
    pub debounce: Duration,
    /// The longest wait after a first failure, and of all. Default 5 s and 5 minutes.
    pub backoff: (Duration, Duration),
    /// How long an answer may take. Default 10 s.
    pub timeout: Duration,
    /// Whether it only logs what it would do. Default no.
    pub dry_run: bool,
    /// Whether the servers hand over no zones. Default no.
    pub no_axfr: bool,
    /// Whose records are taken over.
    pub adopt: Vec<PublishAdopt>,
    /// What their marks may be encrypted with.
    pub adopt_key: Option<AdoptKey>,
    /// The port where external-dns-docker tells how it is. Default none; from its
    /// environment.
    pub health_port: Option<u16>,
}

/// What a publisher speaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PublishProvider {
    /// Dynamic updates.
    Rfc2136,
    /// Cloudflare's API.
    Cloudflare,
    /// Gandi's API.
    Gandi,
    /// The webhook protocol of external-dns.
    Webhook,
}

/// Where an API is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PublishUrl {
    /// Whether it is HTTPS.
    pub is_encrypted: bool,
    /// The server.
    pub server: PublishServer,
    /// The path, without a final slash.
    pub path: String,
}

/// What says that a record is ours.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PublishOwnership {
    /// A TXT record.
    Txt,
    /// Its comment.
    Comment,
    /// Only the memory of the process.
    None,
}

/// A server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PublishServer {
    /// An address, or a name that has some.
    pub host: String,
    /// Its port.
    pub port: u16,
}

/// Which changes are made.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PublishPolicy {
    /// All.
    #[default]
    Sync,
    /// No name is deleted.
    UpsertOnly,
    /// What is there stays as it is.
    CreateOnly,
}

/// Some names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PublishDomain {
    /// This name and those below it.
    pub name: Name,
    /// Whether the name itself is not meant.
    pub is_below: bool,
}

/// Some addresses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PublishNetwork {
    /// All that another host may use.
    Any,
    /// Those that are reached from everywhere.
    Public,
    /// Those of a network.
    Net(IpNet),
}

/// What is published in the place of addresses that others are not told.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PublishTarget {
    /// These addresses.
    Addresses(Vec<IpAddr>),
    /// The public address, perhaps beside others.
    Public(Vec<portolan_target::AddressTarget>),
    /// An alias of this name.
    Alias(Name),
}

/// How much may be deleted at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PublishDeleteLimit {
    /// So many percent.
    Share(u8),
    /// So many RRsets.
    Count(usize),
}

/// Whose records are taken over.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PublishAdopt {
    /// Those of external-dns.
    ExternalDns {
        /// The owner.
        owner: String,
        /// What stands before the names of its marks, behind the first label, and in the
        /// place of `*`.
        affixes: [String; 3],
    },
    /// Those that external-dns-docker has of an owner.
    ExternalDnsDocker(String),
}
