//! Reads the `listen` directive of nginx.

use std::net::{IpAddr, Ipv4Addr};

use portolan_sites::Listener;

use super::syntax::Word;
use crate::site::{HTTP, HTTPS};

/// Returns the listener of a `listen` directive. A socket that only another proxy can use counts as unknown,
/// because browsers arrive wherever that one listens.
pub(super) fn parse_listen(socket: &str, options: &[Word<'_>]) -> Listener {
    let has = |option: &[u8]| options.iter().any(|(word, _)| *word == option);
    if socket.starts_with("unix:") || has(b"proxy_protocol") {
        return Listener::UNKNOWN;
    }
    let (host, port) = match socket.rsplit_once(':') {
        Some((host, port)) if !port.ends_with(']') => (host, port.parse().ok()),
        _ if socket.contains('$') => ("*", None),
        _ if let Ok(port) = socket.parse() => ("*", Some(port)),
        _ => (socket, Some(HTTP.number)),
    };
    let address = match host.trim_matches(['[', ']']).parse::<IpAddr>() {
        Ok(address) if !(address.is_unspecified() && has(b"ipv6only=off")) => address,
        _ if host == "localhost" => Ipv4Addr::LOCALHOST.into(),
        _ => Listener::UNKNOWN.address,
    };
    Listener {
        address,
        port,
        is_https: has(b"ssl") || has(b"quic") || port == Some(HTTPS.number),
    }
}
