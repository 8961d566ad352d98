//! `wan-address`: configures the detection of the host's public address.

use std::net::{Ipv6Addr, SocketAddrV6};
use std::time::Duration;

use portolan_corefile::address::ListenAddress;
use portolan_corefile::diagnostic::ConfigError;
use portolan_corefile::form::{
    ArgumentSyntax, DirectiveSyntax, DirectiveTomlShape, PropertySyntax,
};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::RawDirective;
use portolan_corefile::values::{read_address, read_number};
use portolan_corefile::words::ArgumentCursor;
use portolan_targets::{WanDiscoveryProtocol, WanDiscoveryServer, WanDiscoverySettings};

/// The syntax of the `wan-address` directive.
pub const FORM: DirectiveSyntax = DirectiveSyntax::new("wan-address")
    .shaped(DirectiveTomlShape::Process)
    .properties(&[
        PropertySyntax::words("stun HOST[:PORT]..."),
        PropertySyntax::words("stun_tcp HOST[:PORT]..."),
        PropertySyntax::words("http URL..."),
        PropertySyntax::word("interface NAME"),
        PropertySyntax::word("interval DURATION"),
        PropertySyntax::word("timeout DURATION"),
        PropertySyntax::word("quorum N"),
        PropertySyntax::table(
            "suffix ADDRESS [LENGTH]",
            &[
                ArgumentSyntax::word("address"),
                ArgumentSyntax::word("length"),
            ],
        ),
        PropertySyntax::flag("allow_private"),
        PropertySyntax::word("endpoint ADDRESS"),
    ]);

/// The settings for detecting the public address. A `wan-address` in any server block applies to
/// the whole process.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WanAddressConfig {
    /// The servers to query for the public address, and the options for querying them.
    pub settings: WanDiscoverySettings,
    /// An extra listen address for the HTTP endpoint `/raw`, which is also served on the addresses
    /// of the `health` directive.
    pub endpoint: Option<ListenAddress>,
}

const MAX_SERVERS: u8 = 16;

const STUN_PORT: u16 = 3478;

/// Parses the `wan-address` directive of a server block.
pub fn setup(
    scope: &mut DirectiveParseContext<'_>,
    written: &[&RawDirective],
) -> Option<Located<WanAddressConfig>> {
    let directive = scope.once(written)?;
    scope.warn_of_arguments(directive);
    let mut wan = WanAddressConfig::default();
    let mut is_valid = true;
    scope.properties(directive, |words, _| {
        read_property(words, &mut wan).inspect_err(|_| is_valid = false)
    });
    let count = wan.settings.servers.len() + usize::from(wan.settings.interface.is_some());
    if is_valid && count == 0 {
        scope.error_at(
            &directive.name,
            "there is no default server for finding the public address: write 'stun HOST', 'http \
             URL' or 'interface NAME' into the braces",
        );
    } else if is_valid && wan.settings.quorum > Some(count) {
        scope.error_at(
            &directive.name,
            format!("the quorum cannot be reached: write {count} at most"),
        );
    }
    Some(Located::new(wan, &directive.name.position))
}

fn read_property(
    words: &mut ArgumentCursor<'_>,
    wan: &mut WanAddressConfig,
) -> Result<(), ConfigError> {
    let settings = &mut wan.settings;
    match words.current().text.as_str() {
        "stun" | "stun_tcp" | "http" => read_servers(words, &mut settings.servers)?,
        "interface" => settings.interface = Some(words.expect()?.text.clone()),
        "interval" => {
            settings.interval = words.duration("interval")?;
            if !(Duration::from_secs(1)..=Duration::from_hours(24)).contains(&settings.interval) {
                return Err(words.error("write an interval from 1s to 24h"));
            }
        }
        "timeout" => {
            settings.timeout = words.duration("timeout")?;
            if !(Duration::from_millis(100)..=Duration::from_secs(10)).contains(&settings.timeout) {
                return Err(words.error("write a timeout from 100ms to 10s"));
            }
        }
        "quorum" => settings.quorum = Some(read_number(words, MAX_SERVERS)?.into()),
        "suffix" => {
            let token = words.expect()?;
            let suffix: Ipv6Addr = token
                .text
                .parse()
                .map_err(|_| words.error("write the host part as an IPv6 address, such as ::53"))?;
            if words.remaining() > 0 {
                settings.prefix = read_number(words, 112)?;
            }
            if suffix.to_bits().leading_zeros() < settings.prefix.into() {
                return Err(words.error(format!(
                    "{suffix} overlaps the prefix of {} bits: shorten one of them",
                    settings.prefix
                )));
            }
            settings.suffix = Some(suffix);
        }
        "allow_private" => settings.allows_private = true,
        "endpoint" => {
            wan.endpoint = Some(read_address(words)?.ok_or_else(|| words.argument_error())?);
        }
        _ => return Err(words.unknown_property()),
    }
    Ok(())
}

fn read_servers(
    words: &mut ArgumentCursor<'_>,
    servers: &mut Vec<WanDiscoveryServer>,
) -> Result<(), ConfigError> {
    let kind = words.current().text.as_str();
    for token in words.expect_rest()? {
        let wrong = |remedy: &str| words.error_at(token, format!("'{}': {remedy}", token.text));
        if FORM.has_property(&token.text) {
            return Err(wrong("write it on a line of its own"));
        }
        let server = parse_server(kind, &token.text).ok_or_else(|| {
            wrong(match kind {
                "http" => "write a URL such as https://ip.example.org/",
                _ => "write a server such as stun.example.org or 192.0.2.1:3478",
            })
        })?;
        match servers.binary_search(&server) {
            Ok(_) => return Err(wrong("this server is listed twice: remove the duplicate")),
            Err(_) if servers.len() >= MAX_SERVERS.into() => {
                return Err(wrong(&format!(
                    "at most {MAX_SERVERS} servers are allowed: remove some"
                )));
            }
            Err(index) => servers.insert(index, server),
        }
    }
    Ok(())
}

/// Parses the address of a lookup server whose protocol `kind` is `stun`, `stun_tcp` or `http`.
/// Returns `None` if it is invalid.
fn parse_server(kind: &str, text: &str) -> Option<WanDiscoveryServer> {
    let (protocol, default_port, rest) = match (kind, text.split_once("://")) {
        ("stun", None) => (WanDiscoveryProtocol::Stun, STUN_PORT, text),
        ("stun_tcp", None) => (WanDiscoveryProtocol::StunTcp, STUN_PORT, text),
        ("http", Some(("http", rest))) => (WanDiscoveryProtocol::Http, 80, rest),
        ("http", Some(("https", rest))) => (WanDiscoveryProtocol::Https, 443, rest),
        _ => return None,
    };
    let (authority, path) = match kind {
        "http" => {
            let (authority, path) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
            (authority, format!("/{}", path.trim_prefix('/')))
        }
        _ => (rest, String::new()),
    };
    let (host, port) = host_and_port(authority, default_port)?;
    let is_valid = port > 0 && path.bytes().all(|octet| octet.is_ascii_graphic());
    is_valid.then_some(WanDiscoveryServer {
        protocol,
        host,
        port,
        path,
    })
}

/// Parses `HOST[:PORT]`. Returns `None` if it is invalid.
fn host_and_port(text: &str, default_port: u16) -> Option<(String, u16)> {
    if let Ok(both) = text.parse::<SocketAddrV6>() {
        return Some((both.ip().to_string(), both.port()));
    }
    if let Ok(address) = text.trim_matches(['[', ']']).parse::<Ipv6Addr>() {
        return Some((address.to_string(), default_port));
    }
    let (host, port) = match text.split_once(':') {
        Some((host, port)) => (host, port.parse().ok()?),
        None => (text, default_port),
    };
    let is_name = host
        .bytes()
        .all(|octet| octet.is_ascii_alphanumeric() || b"-._".contains(&octet));
    (is_name && !host.is_empty()).then(|| (host.to_ascii_lowercase(), port))
}
