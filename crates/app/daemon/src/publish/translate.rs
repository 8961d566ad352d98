//! Translates a `publish` directive into the types of the `publish` crate.

use std::collections::BTreeSet;
use std::sync::Arc;

use portolan_client::HostPort;
use portolan_config as config;
use portolan_config::PublishAdopt;
use portolan_config::PublishNetwork;
use portolan_config::PublishOwnership;
use portolan_config::PublishProvider;
use portolan_proto::Name;
use portolan_publish as publish;
use portolan_publish::CycleTiming;
use portolan_publish::ownership::AdoptionRule;
use portolan_publish::ownership::ForeignPublisher;
use portolan_publish::ownership::OwnershipAffixes;
use portolan_publish::ownership::OwnershipKey;
use portolan_publish::ownership::OwnershipNames;
use portolan_publish::plan::AddressFilter;
use portolan_publish::plan::AddressRange;
use portolan_publish::plan::DeletionLimit;
use portolan_publish::plan::DomainFilter;
use portolan_publish::plan::NameScope;
use portolan_publish::plan::OwnershipMode;
use portolan_publish::plan::PlanSettings;
use portolan_publish::plan::SubstituteTarget;
use portolan_publish::plan::SyncPolicy;
use portolan_publish::rfc2136::Rfc2136Provider;
use portolan_publish::rfc2136::{self};
use portolan_publish::web::ApiClient;
use portolan_publish::web::ApiEndpoint;
use portolan_publish::web::ApiToken;
use portolan_publish::web::CloudflareApi;
use portolan_publish::web::GandiApi;
use portolan_publish::web::HttpProvider;
use portolan_publish::web::ProviderApi;
use portolan_publish::web::WebhookApi;
use regex::Regex;
use tokio_util::task::TaskTracker;

/// Builds the configuration of a publisher.
pub(super) fn publisher_config(from: &config::Publish) -> publish::PublisherConfig {
    let (backoff, max_backoff) = from.backoff;
    publish::PublisherConfig {
        name: Arc::from(from.name.as_str()),
        zones: zones(from),
        settings: settings(from),
        timing: CycleTiming {
            interval: from.interval,
            debounce: from.debounce,
            backoff,
            max_backoff,
        },
        linger: from.linger,
        is_dry_run: from.dry_run,
    }
}

/// Builds the settings that limit what a publisher may change in its zones.
fn settings(from: &config::Publish) -> PlanSettings {
    let domains = |domains: &[config::PublishDomain]| {
        let domains = domains.iter().map(|domain| DomainFilter {
            name: domain.name.clone(),
            is_below: domain.is_below,
        });
        domains.collect()
    };
    // The pattern was already validated when the configuration was loaded.
    let pattern = |text: &Option<String>| text.as_ref().and_then(|text| Regex::new(text).ok());
    let networks = |networks: &[PublishNetwork]| {
        let networks = networks.iter().map(|network| match network {
            PublishNetwork::Any => AddressRange::Any,
            PublishNetwork::Public => AddressRange::Public,
            PublishNetwork::Net(network) => AddressRange::Net(*network),
        });
        networks.collect()
    };
    let is_cloudflare = from.provider == PublishProvider::Cloudflare;
    let (min_ttl, max_ttl) = match from.provider {
        PublishProvider::Cloudflare => (60, 86_400),
        PublishProvider::Gandi => (300, 2_592_000),
        PublishProvider::Rfc2136 | PublishProvider::Webhook => (0, u32::MAX),
    };
    PlanSettings {
        owner: from.owner.clone(),
        policy: match from.policy {
            config::PublishPolicy::Sync => SyncPolicy::Sync,
            config::PublishPolicy::UpsertOnly => SyncPolicy::UpsertOnly,
            config::PublishPolicy::CreateOnly => SyncPolicy::CreateOnly,
        },
        scope: NameScope {
            domains: domains(&from.domains),
            shared: Vec::new(),
            excluded: domains(&from.excluded),
            pattern: pattern(&from.pattern),
            excluded_pattern: pattern(&from.excluded_pattern),
        },
        types: from.types.clone(),
        networks: AddressFilter {
            allowed: networks(&from.networks),
            excluded: networks(&from.excluded_networks),
        },
        target: from.target.as_ref().map(|target| match target {
            config::PublishTarget::Addresses(addresses) => {
                SubstituteTarget::Addresses(addresses.clone())
            }
            config::PublishTarget::Public(_) => SubstituteTarget::Addresses(Vec::new()),
            config::PublishTarget::Alias(name) => SubstituteTarget::Alias(name.clone()),
        }),
        ttl: from.ttl,
        min_ttl: from.min_ttl.max(min_ttl),
        max_ttl,
        proxied: is_cloudflare.then(|| domains(&from.proxied)),
        ownership: match from.ownership {
            PublishOwnership::Txt => OwnershipMode::Txt,
            PublishOwnership::Comment => OwnershipMode::Comment,
            PublishOwnership::None => OwnershipMode::None,
        },
        ownership_names: match &from.txt_suffix {
            Some(suffix) => OwnershipNames::with_suffix(suffix, &from.txt_wildcard),
            None => OwnershipNames::new(&from.txt_label, &from.txt_wildcard),
        },
        has_provider_specific: from.provider == PublishProvider::Webhook,
        take_over: BTreeSet::new(),
        has_apex_alias: is_cloudflare,
        max_delete: match from.max_delete {
            config::PublishDeleteLimit::Share(percent) => DeletionLimit::Share(percent),
            config::PublishDeleteLimit::Count(count) => DeletionLimit::Count(count),
        },
        adopt: from.adopt.iter().map(adopted).collect(),
        // The key was already validated when the configuration was loaded.
        ownership_key: from
            .adopt_key
            .as_ref()
            .and_then(|key| OwnershipKey::new(key.octets()).ok()),
    }
}

/// Translates an `adopt` property, which names another program whose records are taken over.
fn adopted(from: &PublishAdopt) -> AdoptionRule {
    let (program, owner) = match from {
        PublishAdopt::ExternalDnsDocker(owner) => (ForeignPublisher::ExternalDnsDocker, owner),
        PublishAdopt::ExternalDns { owner, affixes } => {
            let [prefix, suffix, wildcard] = affixes.clone();
            let affixes = OwnershipAffixes {
                prefix,
                suffix,
                wildcard,
            };
            (ForeignPublisher::ExternalDns(affixes), owner)
        }
    };
    let owner = owner.clone();
    AdoptionRule { program, owner }
}

/// Builds the RFC 2136 provider of a publisher.
pub(super) fn rfc2136(from: &config::Publish) -> Rfc2136Provider {
    let servers = from.servers.iter().map(|server| rfc2136::UpdateServer {
        host: server.host.clone(),
        port: server.port,
    });
    let filed = from.key.clone().filter(|key| key.file.is_some());
    Rfc2136Provider::new(rfc2136::Rfc2136Config {
        servers: servers.collect(),
        key: from.key.as_ref().map(|key| key.key.clone()),
        reread: filed.map(|key| Box::new(move || key.read_again()) as _),
        owner: from.owner.clone(),
        timeout: from.timeout,
        no_transfer: from.no_axfr,
        is_encrypted: from.tls,
        authorities: from.authorities.clone(),
    })
}

/// Builds the HTTP provider of a publisher, or returns `None` for RFC 2136.
pub(super) fn web(from: &config::Publish, tasks: &TaskTracker) -> Option<HttpProvider> {
    let api = match from.provider {
        PublishProvider::Rfc2136 => return None,
        PublishProvider::Cloudflare => ProviderApi::Cloudflare(CloudflareApi::new(
            from.zone_ids.iter().cloned().collect(),
            from.comment.clone(),
        )),
        PublishProvider::Gandi => ProviderApi::Gandi(GandiApi {
            sharing_id: from.sharing_id.clone(),
        }),
        PublishProvider::Webhook => ProviderApi::Webhook(WebhookApi::new(zones(from))),
    };
    let url = from.url.clone()?;
    let endpoint = ApiEndpoint {
        server: HostPort {
            host: url.server.host,
            port: url.server.port,
        },
        is_encrypted: url.is_encrypted,
        path: url.path,
    };
    let token = from.token.clone().map(|token| ApiToken {
        secret: token.secret().to_owned(),
        reread: Arc::new(move || token.read_again()),
    });
    let client = ApiClient::new(endpoint, token, from.timeout, tasks);
    Some(HttpProvider::new(api, client, settings(from)))
}

/// Returns the zones of a publisher. A webhook without configured zones has a single list for all
/// names, under the root.
fn zones(from: &config::Publish) -> Vec<Name> {
    match from.provider {
        PublishProvider::Webhook if from.zones.is_empty() => vec![Name::root()],
        _ => from.zones.clone(),
    }
}

/// Returns the key under which equivalent publishers on different members elect a leader. Members
/// of other releases compare it, so its format must not change. A dry run never replaces a
/// publisher that writes.
///
/// Labels select publishers by name. The name also distinguishes what nothing else can: accounts,
/// whose tokens are left out of the key, and the servers behind webhooks on loopback.
pub(super) fn job(from: &config::Publish) -> String {
    let servers = from
        .servers
        .iter()
        .chain(from.url.iter().map(|url| &url.server));
    let mut words: Vec<String> = servers
        .map(|it| format!("{}:{}", it.host, it.port))
        .collect();
    words.extend(from.url.iter().map(|url| url.path.clone()));
    words.extend(from.zones.iter().map(Name::to_string));
    words.extend(from.zone_ids.iter().map(|(_, id)| id.clone()));
    words.extend(from.sharing_id.clone());
    words.sort();
    format!(
        "{} {} {} {} {}",
        from.name,
        from.provider.name(),
        from.owner,
        from.dry_run,
        words.join(" ")
    )
}
