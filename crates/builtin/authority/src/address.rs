//! Parses the server addresses and TSIG key names of `transfer` and `secondary`.

use std::net::{IpAddr, SocketAddr};

use portolan_corefile::address::split_host_port;
use portolan_corefile::diagnostic::ConfigError;
use portolan_corefile::key::DEFAULT_PORT;
use portolan_corefile::position::Located;
use portolan_corefile::token::Token;
use portolan_corefile::words::ArgumentCursor;
use portolan_proto::Name;

/// An address paired with the name of its TSIG key, if any.
pub(crate) type AddressWithTsigKey<T> = (T, Option<Located<Name>>);

/// Parses one or more groups of `ADDRESS... [key NAME]`. A key applies to the addresses between it
/// and the previous key.
pub(crate) fn read_addresses_with_keys<T>(
    words: &mut ArgumentCursor<'_>,
    read: impl Fn(&ArgumentCursor<'_>, &Token) -> Result<T, ConfigError>,
) -> Result<Vec<AddressWithTsigKey<T>>, ConfigError> {
    let mut tokens = words.expect_rest()?.iter();
    let mut found = Vec::new();
    let mut without_key = 0;
    while let Some(token) = tokens.next() {
        if token.text != "key" {
            found.push((read(words, token)?, None));
            continue;
        }
        let name = match tokens.next() {
            Some(name) if without_key < found.len() => name,
            _ => {
                let message = "'key' must follow the addresses and needs a key name: \
                               write 'ADDRESS key NAME'";
                return Err(words.error_at(token, message));
            }
        };
        let key = Name::from_ascii_or_idn(&name.text)
            .map_err(|error| words.error_at(name, format!("'{}': {error}", name.text)))?;
        for (_, missing) in found.iter_mut().skip(without_key) {
            *missing = Some(Located::new(key.clone(), &name.position));
        }
        without_key = found.len();
    }
    Ok(found)
}

/// Parses an IP address with an optional port, which defaults to 53.
pub(crate) fn parse_server_address(
    words: &ArgumentCursor<'_>,
    token: &Token,
) -> Result<SocketAddr, ConfigError> {
    let text = token.text.as_str();
    let with_port = || {
        let (host, port) = split_host_port(text).ok()?;
        let port = port.parse().ok().filter(|port| *port != 0)?;
        Some(SocketAddr::new(host.parse().ok()?, port))
    };
    let alone = text
        .parse()
        .ok()
        .map(|address: IpAddr| SocketAddr::new(address, DEFAULT_PORT));
    let Some(address) = alone.or_else(with_port) else {
        let message =
            format!("'{text}' is not an IP address (as in 192.0.2.53 or [2001:db8::1]:5300)");
        return Err(words.error_at(token, message));
    };
    Ok(SocketAddr::new(address.ip().to_canonical(), address.port()))
}
