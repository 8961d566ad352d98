//! Keys of server blocks: `[scheme://]zone[:port]`.

use std::net::IpAddr;

use portolan_proto::Name;

use crate::diagnostic::{ConfigError, Diagnostics};
use crate::position::Located;
use crate::suggestion::suggestion;
use crate::token::Token;
use crate::zone::{ZoneSpec, expand};

/// The address of a server block: its protocol, zones and port.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ServerBlockKey {
    /// The protocol on which the block listens.
    pub scheme: ServerBlockScheme,
    /// The zones: one, or several for an address range.
    pub zones: Vec<Name>,
    /// The port, 0..=65535. 0 lets the system choose.
    pub port: u16,
}

/// The protocol on which a server block receives queries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum ServerBlockScheme {
    /// `dns://`: UDP and TCP.
    #[default]
    Dns,
    /// `https://`: DNS over HTTPS (RFC 8484).
    Https,
    /// `tls://`: DNS over TLS (RFC 7858).
    Tls,
    /// `quic://`: DNS over QUIC (RFC 9250).
    Quic,
}

/// The port for a `dns://` key that does not specify one.
pub const DEFAULT_PORT: u16 = 53;

/// The default port for TLS and QUIC (RFC 7858 §3.1, RFC 9250 §4.1.1).
const TLS_PORT: u16 = 853;

const HTTPS_PORT: u16 = 443;

/// Parses a server block key. Reports an error and returns `None` if it is invalid.
pub fn read(
    token: &Token,
    default_port: u16,
    sink: &mut Diagnostics,
) -> Option<Located<ServerBlockKey>> {
    let key = read_key(&token.text, default_port).map_err(|message| {
        let message = format!("error inspecting server blocks: {message}");
        ConfigError::parsing(&token.position, message)
    });
    let key = sink.ok_or_record(key)?;
    Some(Located::new(key, &token.position))
}

fn read_key(text: &str, default_port: u16) -> Result<ServerBlockKey, String> {
    let parts = ZoneSpec::split(text).map_err(|error| error.to_string())?;
    let scheme = read_scheme(parts.scheme)?;
    let port = match parts.port {
        Some(digits) => digits
            .parse()
            .map_err(|_| format!("address {digits}: invalid port (a number up to 65535)"))?,
        None => match scheme {
            ServerBlockScheme::Dns => default_port,
            ServerBlockScheme::Tls | ServerBlockScheme::Quic => TLS_PORT,
            ServerBlockScheme::Https => HTTPS_PORT,
        },
    };
    if parts.zone.is_empty() {
        return Err(match parts.port {
            Some(_) => {
                format!(
                    "zone is not a valid domain name:  (empty zone; did you mean '{}'?)",
                    root_key(scheme, port)
                )
            }
            None => "zone is not a valid domain name:  (empty zone; the root is '.')".to_owned(),
        });
    }
    let zones = expand(parts.zone).map_err(|error| match parse_bracketed_address(parts.zone) {
        Some(address) => address_as_key_error(address, &root_key(scheme, port)),
        None => error.to_string(),
    })?;
    Ok(ServerBlockKey {
        scheme,
        zones,
        port,
    })
}

/// Formats the server block key that serves the root zone with the given scheme and port.
pub fn root_key(scheme: ServerBlockScheme, port: u16) -> String {
    match scheme {
        ServerBlockScheme::Dns => format!(".:{port}"),
        _ => format!("{}://.:{port}", scheme.as_str()),
    }
}

/// Parses an IP address in square brackets.
fn parse_bracketed_address(zone: &str) -> Option<IpAddr> {
    let address = zone.strip_circumfix('[', ']')?;
    address.parse().ok()
}

/// Returns the error for a server block key that is an IP address, with a hint to use `bind`.
fn address_as_key_error(address: IpAddr, key: &str) -> String {
    let bind = if address.is_unspecified() {
        String::new()
    } else {
        format!(" and add 'bind {address}' to the block")
    };
    format!(
        "a server block begins with a zone, not an address: to listen on {address}, write \
         '{key}'{bind}"
    )
}

/// Parses a scheme. Unsupported encrypted schemes are errors, because serving them in plaintext
/// would be worse than not serving them.
fn read_scheme(scheme: Option<&str>) -> Result<ServerBlockScheme, String> {
    let Some(scheme) = scheme else {
        return Ok(ServerBlockScheme::Dns);
    };
    let lower = scheme.to_ascii_lowercase();
    match lower.as_str() {
        "dns" => return Ok(ServerBlockScheme::Dns),
        "tls" => return Ok(ServerBlockScheme::Tls),
        "https" => return Ok(ServerBlockScheme::Https),
        "quic" => return Ok(ServerBlockScheme::Quic),
        _ => {}
    }
    if UNSUPPORTED_SCHEMES.contains(&lower.as_str()) {
        return Err(format!(
            "'{scheme}://' server blocks are not supported yet (only dns, tls, https and quic)"
        ));
    }
    let suggestion = suggestion(&lower, ["dns", "tls", "https", "quic"]);
    Err(format!(
        "unknown scheme '{scheme}://'{suggestion}: a server block begins with \
         [dns://|tls://|https://|quic://]zone[:port]"
    ))
}

/// Schemes that CoreDNS supports and this server does not.
const UNSUPPORTED_SCHEMES: [&str; 2] = ["grpc", "https3"];

impl ServerBlockScheme {
    /// Returns the scheme as written in a key, without `://`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Dns => "dns",
            Self::Tls => "tls",
            Self::Https => "https",
            Self::Quic => "quic",
        }
    }

    /// Returns whether two schemes can use the same port number: QUIC uses only UDP, while TLS and
    /// HTTPS use only TCP.
    pub fn shares_port(self, other: Self) -> bool {
        let both = [self, other];
        self == other || both.contains(&Self::Quic) && !both.contains(&Self::Dns)
    }
}
