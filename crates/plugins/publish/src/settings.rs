//! The settings of a publisher.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use portolan_client::HostPort;
use portolan_proto::{Name, Rtype};
use portolan_targets::AddressTarget;

use crate::ownership::OwnershipNameScheme;
use crate::plan::{
    AddressFilter, PublishNameScope, PublishPlanSettings, RecordOwnershipMode, RrsetDeletionLimit,
    SyncPolicy,
};
use crate::schedule::ZoneSyncTiming;
use crate::secret::{ApiToken, PublisherTsigKey};

/// The default first label of an ownership record's name.
pub(crate) const DEFAULT_TXT_LABEL: &str = "_portolan-%{record_type}";

/// The default label that replaces `*` in the names of ownership records.
pub(crate) const DEFAULT_TXT_WILDCARD: &str = "_any";

pub(crate) const DEFAULT_TYPES: [Rtype; 3] = [Rtype::A, Rtype::AAAA, Rtype::CNAME];

/// The settings of one `publish` directive, which writes local names to an external DNS provider.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PublisherConfig {
    /// The publisher's name. Defaults to the provider's name.
    pub name: String,
    /// The protocol or API used to update records.
    pub provider: PublishProviderKind,
    /// The base URL of the provider's API. `None` for `rfc2136`.
    pub url: Option<ApiEndpoint>,
    /// The API token for Cloudflare or Gandi.
    pub token: Option<ApiToken>,
    /// Explicit Cloudflare zone IDs. By default they are looked up through the API.
    pub zone_ids: Vec<(Name, String)>,
    /// Text for the comments of Cloudflare records. Empty by default.
    pub comment: String,
    /// The Gandi organization ID. Defaults to the token's organization.
    pub sharing_id: Option<String>,
    /// Whether to connect to the `rfc2136` servers over TLS. Off by default.
    pub tls: bool,
    /// The CA file used to verify the servers' TLS certificates. Defaults to the system roots.
    pub authorities: Option<PathBuf>,
    /// The `rfc2136` servers in failover order.
    pub servers: Vec<HostPort>,
    /// The zones to update. If empty, all of the provider's zones are used.
    pub zones: Vec<Name>,
    /// The TSIG key that signs messages. `None` sends them unsigned.
    pub key: Option<PublisherTsigKey>,
    /// Whether to publish all local names, even those for which no container label requests it. Off
    /// by default.
    pub all_names: bool,
    /// The settings that determine which changes are planned.
    pub plan: PublishPlanSettings,
    /// The arguments of `target`, if they refer to the host's public address. They determine
    /// `plan.target` at run time.
    pub public_targets: Vec<AddressTarget>,
    /// The intervals between zone synchronizations and between retries.
    pub timing: ZoneSyncTiming,
    /// The time for which a name stays published after it is last desired. Defaults to 5 minutes.
    pub linger: Duration,
    /// The timeout for a response from the provider. Defaults to 10 s.
    pub timeout: Duration,
    /// Whether to log changes instead of making them. Off by default.
    pub dry_run: bool,
    /// Whether to avoid zone transfers, for servers that refuse them. Off by default.
    pub no_axfr: bool,
    /// The port of the health endpoint that is compatible with external-dns-docker. Only set from
    /// that program's environment variables.
    pub health_port: Option<u16>,
}

/// The protocol or API through which a publisher updates records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PublishProviderKind {
    /// DNS dynamic updates (RFC 2136).
    Rfc2136,
    /// Cloudflare's API.
    Cloudflare,
    /// Gandi's API.
    Gandi,
    /// The webhook protocol of external-dns.
    Webhook,
}

/// The base URL of a provider's API.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApiEndpoint {
    /// The host and port.
    pub server: HostPort,
    /// Whether connections use TLS.
    pub is_encrypted: bool,
    /// The prefix of all paths, without a final slash.
    pub path: String,
}

impl Default for PublisherConfig {
    /// Returns the defaults of an `rfc2136` publisher. Settings without a default are left empty.
    fn default() -> Self {
        Self {
            name: PublishProviderKind::Rfc2136.name().to_owned(),
            provider: PublishProviderKind::Rfc2136,
            url: None,
            token: None,
            zone_ids: Vec::new(),
            comment: String::new(),
            sharing_id: None,
            tls: false,
            authorities: None,
            servers: Vec::new(),
            zones: Vec::new(),
            key: None,
            all_names: false,
            plan: PublishPlanSettings {
                owner: String::new(),
                policy: SyncPolicy::default(),
                scope: PublishNameScope::default(),
                types: DEFAULT_TYPES.to_vec(),
                networks: AddressFilter::default(),
                target: None,
                ttl: 300,
                min_ttl: 0,
                max_ttl: u32::MAX,
                proxied: None,
                ownership: RecordOwnershipMode::Txt,
                ownership_names: OwnershipNameScheme::new(DEFAULT_TXT_LABEL, DEFAULT_TXT_WILDCARD),
                has_apex_alias: false,
                max_delete: RrsetDeletionLimit::Share(50),
                adopt: Vec::new(),
                ownership_key: None,
                has_provider_specific: false,
                take_over: BTreeSet::new(),
            },
            public_targets: Vec::new(),
            timing: ZoneSyncTiming {
                interval: Duration::from_secs(60),
                debounce: Duration::from_secs(1),
                backoff: Duration::from_secs(5),
                max_backoff: Duration::from_mins(5),
            },
            linger: Duration::from_mins(5),
            timeout: Duration::from_secs(10),
            dry_run: false,
            no_axfr: false,
            health_port: None,
        }
    }
}

impl PublisherConfig {
    /// Returns the zones to manage. For a webhook without configured zones this is the root zone,
    /// which stands for all names.
    pub(crate) fn managed_zones(&self) -> Vec<Name> {
        match self.provider {
            PublishProviderKind::Webhook if self.zones.is_empty() => vec![Name::root()],
            _ => self.zones.clone(),
        }
    }

    /// Returns the key under which equivalent publishers on different cluster members elect a
    /// leader. Members running other releases compare it, so its format must not change. A dry run
    /// never replaces a publisher that writes.
    ///
    /// The key includes the publisher's name, because container labels select publishers by name.
    /// The name is also all that distinguishes accounts, whose tokens are left out of the key, and
    /// the servers behind webhooks on loopback.
    pub(crate) fn job(&self) -> String {
        let mut words: Vec<String> = self
            .servers
            .iter()
            .chain(self.url.iter().map(|url| &url.server))
            .map(|it| format!("{}:{}", it.host, it.port))
            .collect();
        words.extend(self.url.iter().map(|url| url.path.clone()));
        words.extend(self.zones.iter().map(Name::to_string));
        words.extend(self.zone_ids.iter().map(|(_, id)| id.clone()));
        words.extend(self.sharing_id.clone());
        words.sort();
        format!(
            "{} {} {} {} {}",
            self.name,
            self.provider.name(),
            self.plan.owner,
            self.dry_run,
            words.join(" ")
        )
    }
}

impl PublishProviderKind {
    /// Returns the provider's name as written in the configuration.
    pub fn name(self) -> &'static str {
        match self {
            Self::Rfc2136 => "rfc2136",
            Self::Cloudflare => "cloudflare",
            Self::Gandi => "gandi",
            Self::Webhook => "webhook",
        }
    }
}
