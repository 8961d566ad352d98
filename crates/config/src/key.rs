//! Keys of server blocks: `[scheme://]zone[:port]`.

use std::net::IpAddr;

use portolan_proto::Name;

use crate::diagnostic::ConfigError;
use crate::diagnostic::Diagnostics;
use crate::position::Located;
use crate::suggestion::suggestion;
use crate::token::Token;
use crate::zone::ZoneSpec;
use crate::zone::expand;

/// What a server block answers for, and where.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerBlockKey {
    /// How queries travel.
    pub scheme: Scheme,
    /// The zones: one, or several for an address range.
    pub zones: Vec<Name>,
    /// The port, 0..=65535. 0 lets the system choose.
    pub port: u16,
}

/// How queries travel to a server block.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Scheme {
    /// `dns://`: UDP and TCP.
    #[default]
    Dns,
    /// `tls://`: DNS over TLS (RFC 7858).
    Tls,
    /// `https://`: DNS over HTTPS (RFC 8484).
    Https,
    /// `quic://`: DNS over QUIC (RFC 9250).
    Quic,
}

/// The port of a key that names none.
pub const DEFAULT_PORT: u16 = 53;

/// The port of a key for TLS or QUIC that names none (RFC 7858 §3.1, RFC 9250 §4.1.1).
const TLS_PORT: u16 = 853;

/// The same for HTTPS.
const HTTPS_PORT: u16 = 443;

/// Reads a key. A mistake is noted, and there is no key then.
pub(crate) fn read(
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

/// Reads the text of a key.
fn read_key(text: &str, default_port: u16) -> Result<ServerBlockKey, String> {
    let parts = ZoneSpec::split(text).map_err(|error| error.to_string())?;
    let scheme = read_scheme(parts.scheme)?;
    let port = match parts.port {
        Some(digits) => digits
            .parse()
            .map_err(|_| format!("address {digits}: invalid port (a number up to 65535)"))?,
        None => match scheme {
            Scheme::Dns => default_port,
            Scheme::Tls | Scheme::Quic => TLS_PORT,
            Scheme::Https => HTTPS_PORT,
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

/// The key for all names.
pub(crate) fn root_key(scheme: Scheme, port: u16) -> String {
    match scheme {
        Scheme::Dns => format!(".:{port}"),
        _ => format!("{}://.:{port}", scheme.as_str()),
    }
}

/// The address in brackets.
fn parse_bracketed_address(zone: &str) -> Option<IpAddr> {
    let address = zone.strip_prefix('[')?.strip_suffix(']')?;
    address.parse().ok()
}

/// Says how a block listens on an address.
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

/// Reads a scheme. To serve an encrypted one in the clear would be worse than not to
/// serve it.
fn read_scheme(scheme: Option<&str>) -> Result<Scheme, String> {
    let Some(scheme) = scheme else {
        return Ok(Scheme::Dns);
    };
    let lower = scheme.to_ascii_lowercase();
    match lower.as_str() {
        "dns" => return Ok(Scheme::Dns),
        "tls" => return Ok(Scheme::Tls),
        "https" => return Ok(Scheme::Https),
        "quic" => return Ok(Scheme::Quic),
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

/// Schemes CoreDNS has and this server does not serve.
const UNSUPPORTED_SCHEMES: [&str; 2] = ["grpc", "https3"];

// === impl Scheme ===

impl Scheme {
    /// As a key spells it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Dns => "dns",
            Self::Tls => "tls",
            Self::Https => "https",
            Self::Quic => "quic",
        }
    }

    /// Whether two schemes can have one port number: QUIC needs UDP alone, TLS and HTTPS
    /// need TCP alone.
    pub(crate) fn shares_port(self, other: Self) -> bool {
        let both = [self, other];
        self == other || both.contains(&Self::Quic) && !both.contains(&Self::Dns)
    }
}
