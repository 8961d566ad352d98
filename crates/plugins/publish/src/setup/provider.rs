//! Provider-specific parts of `publish`: addresses, defaults and properties.

use std::net::IpAddr;

use portolan_corefile::diagnostic::ConfigError;
use portolan_corefile::key::DEFAULT_PORT;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::words::ArgumentCursor;
use portolan_proto::Name;

use super::{DeferredPublishProperties, read, read_all, values};
use crate::plan::{DomainFilter, RecordOwnershipMode};
use crate::settings::{ApiEndpoint, PublishProviderKind, PublisherConfig};
use crate::web::{cloudflare, gandi};

/// The port of DNS over TLS (RFC 9103 §7.3).
const TLS_PORT: u16 = 853;

/// The placeholder for the record type in `txt_prefix` and `txt_suffix`.
const TYPE_PLACEHOLDER: &str = "%{record_type}";

impl PublishProviderKind {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        [Self::Rfc2136, Self::Cloudflare, Self::Gandi, Self::Webhook]
            .into_iter()
            .find(|provider| provider.name() == text)
            .ok_or_else(|| {
                format!("unknown provider '{text}': write rfc2136, cloudflare, gandi or webhook")
            })
    }

    /// Sets this provider in the `publish` settings, along with the provider's defaults and limits.
    pub(super) fn apply_to(self, publish: &mut PublisherConfig) {
        publish.provider = self;
        publish.name = self.name().to_owned();
        let plan = &mut publish.plan;
        match self {
            Self::Cloudflare => {
                plan.min_ttl = cloudflare::MIN_TTL;
                plan.max_ttl = cloudflare::MAX_TTL;
                plan.ownership = RecordOwnershipMode::Comment;
                plan.proxied = Some(Vec::new());
                plan.has_apex_alias = true;
            }
            Self::Gandi => {
                plan.min_ttl = gandi::MIN_TTL;
                plan.max_ttl = gandi::MAX_TTL;
            }
            Self::Webhook => plan.has_provider_specific = true,
            Self::Rfc2136 => {}
        }
    }

    /// Returns the conventional environment variable for the provider's API token, or `None` if it
    /// uses no token.
    pub(super) fn token_variable(self) -> Option<&'static str> {
        match self {
            Self::Cloudflare => Some("CF_API_TOKEN"),
            Self::Gandi => Some("GANDI_PAT"),
            Self::Rfc2136 | Self::Webhook => None,
        }
    }

    /// Rejects a property that only other providers support.
    pub(super) fn check_property(self, property: &str) -> Result<(), String> {
        let providers: &[Self] = match property {
            "key" | "key_file" | "no_axfr" | "tls" => &[Self::Rfc2136],
            "token_file" => &[Self::Cloudflare, Self::Gandi],
            "zone_id" | "proxied" | "comment" | "ownership comment" => &[Self::Cloudflare],
            "sharing_id" => &[Self::Gandi],
            "ownership none" => &[Self::Webhook],
            _ => return Ok(()),
        };
        if providers.contains(&self) {
            return Ok(());
        }
        let names: Vec<&str> = providers.iter().map(|provider| provider.name()).collect();
        Err(format!(
            "'{property}' is for {}, not for {}: remove it",
            names.join(" and "),
            self.name()
        ))
    }
}

/// Parses the addresses that follow the provider name. Must run after the properties, because `tls`
/// changes the default port.
pub(super) fn read_addresses(
    words: &mut ArgumentCursor<'_>,
    publish: &mut PublisherConfig,
) -> Result<(), ConfigError> {
    let default_url = match publish.provider {
        PublishProviderKind::Rfc2136 => {
            let port = if publish.tls { TLS_PORT } else { DEFAULT_PORT };
            publish.servers = read_all(words, |text| values::parse_server(text, port))?;
            return Ok(());
        }
        PublishProviderKind::Cloudflare => "https://api.cloudflare.com/client/v4",
        PublishProviderKind::Gandi => "https://api.gandi.net/v5/livedns",
        PublishProviderKind::Webhook => "http://127.0.0.1:8888",
    };
    let text = words.take().map_or(default_url, |token| &token.text);
    // The error does not quote the URL, which may contain a password.
    let url = parse_url(text).ok_or_else(|| {
        words.error(format!(
            "write a URL as in {default_url}, without user or query"
        ))
    })?;
    let is_local = url
        .server
        .host
        .parse()
        .is_ok_and(|it: IpAddr| it.is_loopback());
    if publish.provider.token_variable().is_some() && !url.is_encrypted && !is_local {
        return Err(words.error("the token would cross the network unencrypted: write https://"));
    }
    publish.url = Some(url);
    words.end()
}

/// Parses a provider-specific property or one that configures ownership records.
pub(super) fn read_property(
    words: &mut ArgumentCursor<'_>,
    scope: &DirectiveParseContext<'_>,
    publish: &mut PublisherConfig,
    pending: &mut DeferredPublishProperties,
) -> Result<(), ConfigError> {
    match words.current().text.as_str() {
        "ownership" => {
            publish.plan.ownership = read(words, |text| parse_ownership(text, publish.provider))?;
        }
        "txt_prefix" => pending.txt_label = Some(read(words, parse_txt_prefix)?),
        "txt_wildcard" => pending.txt_wildcard = Some(read(words, parse_label)?),
        "txt_suffix" => pending.txt_suffix = Some(read(words, parse_txt_suffix)?),
        "tls" => {
            publish.tls = true;
            publish.authorities = words.take().map(|file| scope.path(&file.text));
            if let Some(path) = &publish.authorities
                && let Err(error) = portolan_text::file::open(path)
            {
                return Err(words.error(format!("{}: {error}", path.display())));
            }
        }
        "zone_id" => loop {
            let zone = read(words, values::parse_domain)?.name;
            publish
                .zone_ids
                .push((zone.clone(), read(words, parse_label)?));
            publish.zones.push(zone);
            if words.remaining() == 0 {
                break;
            }
        },
        "proxied" if words.remaining() == 0 => {
            publish
                .plan
                .proxied
                .get_or_insert_default()
                .push(DomainFilter {
                    name: Name::root(),
                    is_below: false,
                });
        }
        "proxied" => publish
            .plan
            .proxied
            .get_or_insert_default()
            .extend(read_all(words, values::parse_domain)?),
        "comment" => publish.comment.clone_from(&words.expect()?.text),
        "sharing_id" => publish.sharing_id = Some(read(words, parse_label)?),
        _ => return Err(words.unknown_property()),
    }
    Ok(())
}

/// Returns a warning if Cloudflare may refuse every new record for the length of its comment. Only
/// the provider knows the plan of a zone.
pub(super) fn comment_warning(publish: &PublisherConfig) -> Option<String> {
    if publish.provider != PublishProviderKind::Cloudflare {
        return None;
    }
    let length = cloudflare::comment("", &publish.comment, &publish.plan)
        .chars()
        .count();
    let limit = cloudflare::MAX_FREE_COMMENT_CHARS;
    (length > limit).then(|| {
        format!(
            "the comments of records would have {length} characters, but Cloudflare's free plan \
             refuses more than {limit}: shorten 'comment' or 'owner'"
        )
    })
}

/// Parses an HTTP or HTTPS URL. Returns `None` if it is invalid or contains a user or query.
fn parse_url(text: &str) -> Option<ApiEndpoint> {
    let (is_encrypted, port, rest) = match text.split_once("://")? {
        ("https", rest) => (true, 443, rest),
        ("http", rest) => (false, 80, rest),
        _ => return None,
    };
    let is_plain = |octet: u8| octet.is_ascii_alphanumeric() || b"/-._~%:[]".contains(&octet);
    let (server, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    let address = server.strip_circumfix('[', ']');
    let server = values::parse_server(address.unwrap_or(server), port).ok()?;
    let path = path.trim_end_matches('/').to_owned();
    rest.bytes().all(is_plain).then_some(ApiEndpoint {
        is_encrypted,
        server,
        path,
    })
}

/// Parses the value of `ownership` and checks that the provider supports it.
fn parse_ownership(
    text: &str,
    provider: PublishProviderKind,
) -> Result<RecordOwnershipMode, String> {
    provider.check_property(&format!("ownership {text}"))?;
    match text {
        "txt" => Ok(RecordOwnershipMode::Txt),
        "comment" => Ok(RecordOwnershipMode::Comment),
        "none" => Ok(RecordOwnershipMode::None),
        _ => Err(format!("invalid ownership: {text} (txt, comment or none)")),
    }
}

/// Parses `txt_prefix`. The record type must be in a label of its own, so that an ownership
/// record's name identifies the record that it belongs to.
fn parse_txt_prefix(text: &str) -> Result<String, String> {
    let is_good = |it: &&str| {
        it.contains(TYPE_PLACEHOLDER) && parse_label(&it.replace(TYPE_PLACEHOLDER, "cname")).is_ok()
    };
    text.strip_suffix('.')
        .filter(is_good)
        .map(str::to_owned)
        .ok_or_else(|| {
            format!(
                "write one label that contains the type placeholder and ends with a dot, as in \
                 portolan-{TYPE_PLACEHOLDER}."
            )
        })
}

/// Parses `txt_suffix`. A separator is required before the type, to distinguish `appaaa` with `a`
/// from `app` with `aaaa`.
fn parse_txt_suffix(text: &str) -> Result<String, String> {
    let has_type = text
        .split_once(TYPE_PLACEHOLDER)
        .is_some_and(|(before, _)| before.ends_with(['-', '_', '.']));
    let longest = format!("x{}", text.replace(TYPE_PLACEHOLDER, "cname"));
    if has_type && longest.split('.').all(|it| parse_label(it).is_ok()) {
        Ok(text.to_owned())
    } else {
        Err(format!(
            "write the type placeholder after '-', '_' or '.', without a final dot, as in \
             -portolan-{TYPE_PLACEHOLDER}"
        ))
    }
}

/// Parses a value that must be safe both as a DNS label and in a URL.
fn parse_label(text: &str) -> Result<String, String> {
    let is_plain = |octet: u8| matches!(octet, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_');
    if (1..=63).contains(&text.len()) && text.bytes().all(is_plain) {
        Ok(text.to_owned())
    } else {
        Err(format!("invalid value: {text} (1 to 63 of a-z 0-9 _ -)"))
    }
}
