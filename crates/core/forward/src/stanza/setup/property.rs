//! The properties of a `forward` stanza.

use std::net::{IpAddr, SocketAddr};
use std::path::Path;

use portolan_corefile::diagnostic::ConfigError;
use portolan_corefile::form::{ArgumentSyntax, PropertySyntax, TomlArgumentFallback};
use portolan_corefile::token::Token;
use portolan_corefile::values::network;
use portolan_corefile::words::ArgumentCursor;
use portolan_corefile::{foreign_syntax, mnemonic};
use portolan_proto::{Name, Rcode};

use crate::clients::AllowFrom;
use crate::config::{
    DohMethod, ForwardConfig, HealthCheckConfig, UpstreamSelectionPolicy, UpstreamTlsConfig,
};

/// The property with which a directive asks for the upstreams in the settings.
pub(super) const SETTINGS: &str = "settings";

/// Parses one property of a `forward` directive. Relative paths are resolved against `root`.
pub(super) fn read(
    words: &mut ArgumentCursor<'_>,
    root: &Path,
    forward: &mut ForwardConfig,
) -> Result<(), ConfigError> {
    let property = words.current();
    if let Some(flag) = flag(forward, &property.text) {
        words.end()?;
        *flag = true;
        return Ok(());
    }
    match property.text.as_str() {
        // It has been read before the upstreams, whose meaning it changes.
        SETTINGS => words.end()?,
        "except" => forward.except.extend(read_zones(words)?),
        "local_zones" => forward.local_zones.extend(read_zones(words)?),
        "private_zones" if is_none_next(words) => {
            words.take();
            words.end()?;
            forward.private_zones_none = true;
        }
        "private_zones" => forward.private_zones.extend(read_zones(words)?),
        "expire" => forward.expire = words.duration("expire")?,
        "max_age" => {
            forward.max_age = Some(words.duration("max_age")?).filter(|age| !age.is_zero());
        }
        "max_idle_conns" => {
            let count: u32 = words.count("max_idle_conns")?;
            forward.max_idle_conns = usize::try_from(count).unwrap_or(0);
        }
        "read_timeout" => {
            forward.read_timeout = words.duration("read_timeout")?;
            if forward.read_timeout.is_zero() {
                return Err(words.error("read_timeout must be positive"));
            }
        }
        "max_fails" => forward.max_fails = words.count("max_fails")?,
        "max_connect_attempts" => {
            let count: u32 = words.count("max_connect_attempts")?;
            forward.max_connect_attempts = Some(usize::try_from(count).unwrap_or(usize::MAX));
        }
        "max_concurrent" => {
            // A limit beyond 32 bits is never reached.
            let count: u64 = words.count("max_concurrent")?;
            forward.max_concurrent =
                u32::try_from(count).map_or(0, |count| usize::try_from(count).unwrap_or(0));
        }
        "health_check" => forward.health_check = read_health_check(words)?,
        "policy" => forward.policy = read_policy(words)?,
        "next" => forward.next.extend(read_rcodes(words)?),
        "failover" if is_none_next(words) => {
            words.take();
            words.end()?;
            forward.failover_none = true;
        }
        "failover" => {
            let codes = read_rcodes(words)?;
            if codes.contains(&Rcode::NOERROR) {
                return Err(words.error("NOERROR cannot be used in failover"));
            }
            forward.failover.extend(codes);
        }
        _ => return read_connection_property(words, root, forward),
    }
    Ok(())
}

fn is_none_next(words: &ArgumentCursor<'_>) -> bool {
    words
        .peek()
        .is_some_and(|word| word.text.eq_ignore_ascii_case("none"))
}

fn read_zones(words: &mut ArgumentCursor<'_>) -> Result<Vec<Name>, ConfigError> {
    let tokens = words.expect_rest()?;
    words.zones(tokens)
}

/// Returns the field for a boolean property, or `None` if `property` is not one.
fn flag<'f>(forward: &'f mut ForwardConfig, property: &str) -> Option<&'f mut bool> {
    Some(match property {
        "force_tcp" => &mut forward.force_tcp,
        "prefer_udp" => &mut forward.prefer_udp,
        "case_randomization" => &mut forward.case_randomization,
        "forward_special_names" => &mut forward.forward_special_names,
        "next_on_nodata" => &mut forward.next_on_nodata,
        "failfast_all_unhealthy_upstreams" => &mut forward.failfast_all_unhealthy_upstreams,
        _ => return None,
    })
}

/// Parses a property about encryption, addresses or client access.
fn read_connection_property(
    words: &mut ArgumentCursor<'_>,
    root: &Path,
    forward: &mut ForwardConfig,
) -> Result<(), ConfigError> {
    match words.current().text.as_str() {
        "tls" => read_tls(words, root, &mut forward.tls)?,
        "tls_servername" => forward.tls.server_name = Some(words.expect()?.text.clone()),
        "doh_method" => {
            let token = words.expect()?;
            forward.doh_method = match token.text.to_ascii_uppercase().as_str() {
                "POST" => DohMethod::Post,
                "GET" => DohMethod::Get,
                _ => {
                    return Err(words.error(format!(
                        "unknown doh_method '{}' (valid: POST, GET)",
                        token.text
                    )));
                }
            };
        }
        "source_address" => {
            let token = words.expect()?;
            let address = token.text.parse().map_err(|_| {
                words.error(format!(
                    "source_address: invalid IP address: {:?}",
                    token.text
                ))
            })?;
            forward.source_address = Some(address);
        }
        "resolver" => {
            for token in words.expect_rest()? {
                forward.resolver.push(read_resolver(words, token)?);
            }
        }
        "allow_from" => read_allow_from(words, &mut forward.allow_from)?,
        _ => return Err(words.unknown_property()),
    }
    Ok(())
}

/// Parses `DURATION [no_rec] [domain FQDN] [strict]`.
fn read_health_check(words: &mut ArgumentCursor<'_>) -> Result<HealthCheckConfig, ConfigError> {
    let mut check = HealthCheckConfig {
        interval: words.duration("health_check")?,
        ..HealthCheckConfig::default()
    };
    while let Some(option) = words.take() {
        match option.text.as_str() {
            "no_rec" => check.no_rec = true,
            "strict" => check.strict = true,
            "domain" => {
                let token = words.expect()?;
                check.domain = Name::from_ascii_or_idn(&token.text).map_err(|error| {
                    words.error(format!(
                        "health_check: invalid domain name {}: {error}",
                        token.text
                    ))
                })?;
            }
            other => {
                return Err(words.error(format!(
                    "health_check: unknown option {other} (valid: no_rec, domain FQDN, strict)"
                )));
            }
        }
    }
    Ok(check)
}

fn read_policy(words: &mut ArgumentCursor<'_>) -> Result<UpstreamSelectionPolicy, ConfigError> {
    let token = words.expect()?;
    Ok(match token.text.as_str() {
        "random" => UpstreamSelectionPolicy::Random,
        "round_robin" => UpstreamSelectionPolicy::RoundRobin,
        "sequential" => UpstreamSelectionPolicy::Sequential,
        "fastest" => UpstreamSelectionPolicy::Fastest,
        other => {
            return Err(words.error(format!(
                "unknown policy '{other}' (valid: random, round_robin, sequential, fastest)"
            )));
        }
    })
}

/// Parses `RCODE…`.
fn read_rcodes(words: &mut ArgumentCursor<'_>) -> Result<Vec<Rcode>, ConfigError> {
    words
        .expect_rest()?
        .iter()
        .map(|token| {
            mnemonic::rcode(&token.text).ok_or_else(|| {
                words.error_at(token, format!("{} is not a valid rcode", token.text))
            })
        })
        .collect()
}

/// Parses `[CERT KEY] [CA]`.
fn read_tls(
    words: &mut ArgumentCursor<'_>,
    root: &Path,
    tls: &mut UpstreamTlsConfig,
) -> Result<(), ConfigError> {
    let path = |token: &Token| root.join(&token.text);
    let (identity, authority) = match words.rest() {
        [] => (None, None),
        [ca] => (None, Some(path(ca))),
        [cert, key] => (Some((path(cert), path(key))), None),
        [cert, key, ca] => (Some((path(cert), path(key))), Some(path(ca))),
        _ => return Err(words.argument_error()),
    };
    tls.identity = identity;
    tls.authority = authority;
    Ok(())
}

/// Parses the address of a resolver. The port defaults to 53.
fn read_resolver(words: &ArgumentCursor<'_>, token: &Token) -> Result<SocketAddr, ConfigError> {
    let text = token.text.as_str();
    text.parse::<SocketAddr>()
        .or_else(|_| {
            text.parse::<IpAddr>()
                .map(|address| SocketAddr::new(address, 53))
        })
        .map_err(|_| {
            let remedy = foreign_syntax::translate_upstream(text)
                .filter(|text| text.parse::<SocketAddr>().is_ok())
                .map_or_else(String::new, |text| format!(" (write {text})"));
            let message = format!("resolver: invalid IP address: {text:?}{remedy}");
            words.error_at(token, message)
        })
}

/// Parses the arguments of `allow_from` (`any`, `local` or `CIDR…`) and adds them to those of
/// earlier lines.
pub fn read_allow_from(
    words: &mut ArgumentCursor<'_>,
    allow_from: &mut Option<AllowFrom>,
) -> Result<(), ConfigError> {
    for token in words.expect_rest()? {
        if token.text == "any" {
            *allow_from = Some(AllowFrom::Any);
            continue;
        }
        let is_local = token.text == "local";
        let network = (!is_local)
            .then(|| network(words, token).map_err(|error| suggest_clients(words, token, error)))
            .transpose()?;
        *allow_from = Some(match allow_from.take() {
            Some(AllowFrom::Any) => AllowFrom::Any,
            Some(AllowFrom::Local(mut networks)) => {
                networks.extend(network);
                AllowFrom::Local(networks)
            }
            before => {
                let mut networks = match before {
                    Some(AllowFrom::Networks(networks)) => networks,
                    _ => Vec::new(),
                };
                networks.extend(network);
                if is_local {
                    AllowFrom::Local(networks)
                } else {
                    AllowFrom::Networks(networks)
                }
            }
        });
    }
    Ok(())
}

/// Replaces `error` with a suggestion if the word is another program's keyword for a group of
/// clients.
fn suggest_clients(words: &ArgumentCursor<'_>, token: &Token, error: ConfigError) -> ConfigError {
    let lower = token.text.to_ascii_lowercase();
    let remedy = match lower.as_str() {
        "*" | "all" | "everybody" | "everyone" | "public" | "world" => {
            "write 'any' for every client, including those on the internet, or 'local' for \
             clients on local networks"
        }
        "internal" | "lan" | "localnet" | "localnets" | "private" => {
            "write 'local' for clients of local networks"
        }
        "localhost" | "loopback" => "write 127.0.0.0/8 ::1",
        _ => return error,
    };
    words.error_at(token, format!("unknown clients '{}': {remedy}", token.text))
}

/// The syntax of the properties of `forward`.
pub(super) const PROPERTIES: &[PropertySyntax] = &[
    PropertySyntax::flag("settings"),
    PropertySyntax::words("except NAME..."),
    PropertySyntax::words("local_zones ZONE..."),
    PropertySyntax::words("private_zones none|ZONE..."),
    PropertySyntax::word("policy random|round_robin|sequential|fastest"),
    PropertySyntax::flag("case_randomization"),
    PropertySyntax::flag("forward_special_names"),
    PropertySyntax::flag("force_tcp"),
    PropertySyntax::flag("prefer_udp"),
    PropertySyntax::word("expire DURATION"),
    PropertySyntax::word("max_age DURATION"),
    PropertySyntax::word("max_idle_conns COUNT"),
    PropertySyntax::table(
        "tls [CERTIFICATE KEY] [AUTHORITY]",
        &[
            ArgumentSyntax::word("cert"),
            ArgumentSyntax::word("key"),
            ArgumentSyntax::word("ca"),
        ],
    ),
    PropertySyntax::word("tls_servername NAME"),
    PropertySyntax::word("doh_method POST|GET"),
    PropertySyntax::word("read_timeout DURATION"),
    PropertySyntax::word("max_fails COUNT"),
    PropertySyntax::word("max_connect_attempts COUNT"),
    PropertySyntax::word("max_concurrent COUNT"),
    PropertySyntax::table(
        "health_check DURATION [no_rec] [domain NAME] [strict]",
        &[
            ArgumentSyntax::word("interval").or(TomlArgumentFallback::Always("500ms")),
            ArgumentSyntax::flag("no-rec"),
            ArgumentSyntax::named("domain"),
            ArgumentSyntax::flag("strict"),
        ],
    ),
    PropertySyntax::words("failover none|RCODE..."),
    PropertySyntax::words("next RCODE..."),
    PropertySyntax::flag("next_on_nodata"),
    PropertySyntax::flag("failfast_all_unhealthy_upstreams"),
    PropertySyntax::word("source_address ADDRESS"),
    PropertySyntax::words("resolver ADDRESS[:PORT]..."),
    PropertySyntax::words("allow_from any | [local] RANGE..."),
];
