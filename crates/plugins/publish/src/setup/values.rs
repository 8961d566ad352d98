//! Parsers for `publish` property values, shared by the Corefile and environment variables.

use std::net::IpAddr;
use std::time::Duration;

use portolan_client::HostPort;
use portolan_corefile::address::split_host_port;
use portolan_corefile::foreign_syntax::hostname;
use portolan_expression::parse_range;
use portolan_proto::{Name, Rtype};
use portolan_targets::AddressTarget;

use crate::ownership::{ForeignPublisher, OwnershipNameAffixes, RecordAdoptionRule};
use crate::plan::{AddressRange, DomainFilter, RrsetDeletionLimit, SubstituteTarget, SyncPolicy};
use crate::settings::DEFAULT_TYPES;

/// The inclusive minimum and maximum of a duration, in seconds.
#[derive(Clone, Copy, Debug)]
pub(super) struct DurationBounds(u64, u64);

pub(super) const INTERVAL_BOUNDS: DurationBounds = DurationBounds(10, 86_400);

pub(super) const DEBOUNCE_BOUNDS: DurationBounds = DurationBounds(0, 60);

pub(super) const TIMEOUT_BOUNDS: DurationBounds = DurationBounds(1, 60);

pub(super) const BACKOFF_BOUNDS: DurationBounds = DurationBounds(1, 86_400);

/// The maximum length in bytes of an owner ID or publisher name.
const MAX_IDENTIFIER_LEN: usize = 40;

impl DurationBounds {
    /// Returns `time` if it is within the bounds, or an error message that names `what`.
    pub(super) fn check(self, what: &str, time: Duration) -> Result<Duration, String> {
        let Self(min, max) = self;
        let is_within = (Duration::from_secs(min)..=Duration::from_secs(max)).contains(&time);
        if is_within {
            Ok(time)
        } else {
            Err(format!("{what} must be between {min}s and {max}s"))
        }
    }
}

/// Parses an address or host name with an optional port.
pub(super) fn parse_server(text: &str, default_port: u16) -> Result<HostPort, String> {
    let wrong = || {
        format!(
            "'{text}' is not a valid server: write an address or a name, as in 192.0.2.53 or \
             ns.example.org:5300"
        )
    };
    let (host, port) = match (text.parse::<IpAddr>(), split_host_port(text)) {
        (Err(_), Ok((host, port))) => {
            let port = port.parse().ok().filter(|port| *port != 0);
            (host, port.ok_or_else(wrong)?)
        }
        _ => (text, default_port),
    };
    let is_host = host.parse::<IpAddr>().is_ok() || hostname(host).is_some();
    let host = host.to_owned();
    is_host.then_some(HostPort { host, port }).ok_or_else(wrong)
}

/// Parses an owner ID. `default` is rejected because it is not unique.
pub(super) fn parse_owner(text: &str) -> Result<String, String> {
    if text == "default" {
        return Err(
            "the owner 'default' is shared by all installations that have not chosen an owner: \
             write a unique name"
                .to_owned(),
        );
    }
    parse_identifier("owner", text)
}

pub(super) fn parse_publisher_name(text: &str) -> Result<String, String> {
    parse_identifier("name", text)
}

/// Parses an identifier that is safe to use in ownership records, metrics and labels.
fn parse_identifier(what: &str, text: &str) -> Result<String, String> {
    let is_fine =
        |octet: u8| octet.is_ascii_lowercase() || octet.is_ascii_digit() || b"._-".contains(&octet);
    if (1..=MAX_IDENTIFIER_LEN).contains(&text.len()) && text.bytes().all(is_fine) {
        return Ok(text.to_owned());
    }
    Err(format!(
        "invalid {what}: {text} (1 to {MAX_IDENTIFIER_LEN} of a-z 0-9 . _ -)"
    ))
}

pub(super) fn parse_policy(text: &str) -> Result<SyncPolicy, String> {
    match text {
        "sync" => Ok(SyncPolicy::Sync),
        "upsert-only" => Ok(SyncPolicy::UpsertOnly),
        "create-only" => Ok(SyncPolicy::CreateOnly),
        _ => Err(format!(
            "invalid policy: {text} (sync, upsert-only or create-only)"
        )),
    }
}

/// Parses the value of `names`: `true` for `all`, `false` for `labelled`.
pub(super) fn parse_names(text: &str) -> Result<bool, String> {
    match text {
        "labelled" => Ok(false),
        "all" => Ok(true),
        _ => Err(format!("invalid names: {text} (labelled or all)")),
    }
}

/// Parses a domain filter. A leading dot selects only subdomains.
pub(super) fn parse_domain(text: &str) -> Result<DomainFilter, String> {
    let below = text.strip_prefix('.').filter(|below| !below.is_empty());
    let name = Name::from_ascii_or_idn(below.unwrap_or(text))
        .map_err(|error| format!("'{text}': {error}"))?;
    Ok(DomainFilter {
        name,
        is_below: below.is_some(),
    })
}

pub(super) fn publishable_type(text: &str) -> Result<Rtype, String> {
    match text.parse::<Rtype>() {
        Ok(rtype) if DEFAULT_TYPES.contains(&rtype) || rtype == Rtype::PTR => Ok(rtype),
        _ => Err(format!(
            "'{text}' records cannot be published: the supported types are A, AAAA, CNAME and PTR"
        )),
    }
}

pub(super) fn parse_network(text: &str) -> Result<AddressRange, String> {
    match text {
        "any" => Ok(AddressRange::Any),
        "public" => Ok(AddressRange::Public),
        _ => parse_range(text).map(AddressRange::Net).ok_or_else(|| {
            format!("'{text}' is not a valid network: write one as in 192.0.2.0/24, public or any")
        }),
    }
}

/// Parses the arguments of `target`: a list of addresses or one CNAME target. Arguments that refer
/// to the host's public address are returned in the second element, with an empty address list in
/// the first.
pub(super) fn parse_target(
    texts: &[&str],
) -> Result<(SubstituteTarget, Vec<AddressTarget>), String> {
    let addresses: Result<Vec<IpAddr>, _> = texts.iter().map(|text| text.parse()).collect();
    match (addresses, texts) {
        (Ok(addresses), _) => Ok((SubstituteTarget::Addresses(addresses), Vec::new())),
        _ if let Ok(targets) = texts.iter().map(|text| text.parse()).collect() => {
            Ok((SubstituteTarget::Addresses(Vec::new()), targets))
        }
        (Err(_), [name]) => hostname(name)
            .map(|name| (SubstituteTarget::Alias(name), Vec::new()))
            .ok_or_else(|| format!("'{name}' is neither an address nor a name")),
        _ => Err("write addresses, or one name".to_owned()),
    }
}

/// Parses the value of `max_delete`: a percentage or a count.
pub(super) fn delete_limit(text: &str) -> Result<RrsetDeletionLimit, String> {
    let limit = match text.strip_suffix('%') {
        Some(share) => share
            .parse()
            .ok()
            .filter(|share| *share <= 100)
            .map(RrsetDeletionLimit::Share),
        None => text.parse().ok().map(RrsetDeletionLimit::Count),
    };
    limit.ok_or_else(|| {
        format!("invalid max_delete: {text} (a percentage such as 50%, or a number)")
    })
}

pub(super) fn parse_adopt(texts: &[&str]) -> Result<RecordAdoptionRule, String> {
    match texts {
        ["external-dns-docker", owner] => Ok(RecordAdoptionRule {
            program: ForeignPublisher::ExternalDnsDocker,
            owner: (*owner).to_owned(),
        }),
        ["external-dns", owner, affixes @ ..] if affixes.len() <= 3 => {
            let affix = |index: usize| affixes.get(index).copied().unwrap_or_default().to_owned();
            let affixes = OwnershipNameAffixes {
                prefix: affix(0),
                suffix: affix(1),
                wildcard: affix(2),
            };
            if !affixes.prefix.is_empty() && !affixes.suffix.is_empty() {
                return Err(
                    "external-dns has a prefix or a suffix, not both: write \"\" for the \
                            other one"
                        .to_owned(),
                );
            }
            Ok(RecordAdoptionRule {
                program: ForeignPublisher::ExternalDns(affixes),
                owner: (*owner).to_owned(),
            })
        }
        _ => Err(
            "write 'adopt external-dns OWNER [PREFIX [SUFFIX [WILDCARD]]]' or 'adopt \
                  external-dns-docker OWNER'"
                .to_owned(),
        ),
    }
}
