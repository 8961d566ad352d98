//! Readers for values that several directives accept: TTLs, networks, numbers and addresses.

use ipnet::IpNet;
use portolan_expression::parse_range;

use crate::address::{ListenAddress, split_host_port};
use crate::diagnostic::ConfigError;
use crate::position::Located;
use crate::scope::DirectiveParseContext;
use crate::token::{RawDirective, Token};
use crate::words::{ArgumentCursor, parse_integer};

/// Reads the next token as a TTL in seconds.
pub fn read_ttl(words: &mut ArgumentCursor<'_>) -> Result<u32, ConfigError> {
    let token = words.expect()?;
    parse_ttl(&token.text).ok_or_else(|| {
        words.error(format!(
            "invalid ttl: {} (seconds, 0 to {MAX_TTL})",
            token.text
        ))
    })
}

/// Parses a TTL in seconds. Returns `None` if it is not in `0..=MAX_TTL`.
pub fn parse_ttl(text: &str) -> Option<u32> {
    parse_integer(text)
        .and_then(|ttl| u32::try_from(ttl).ok())
        .filter(|ttl| *ttl <= MAX_TTL)
}

/// RFC 2181 §8: a TTL has 31 bits.
pub const MAX_TTL: u32 = 0x7fff_ffff;

/// Parses a word as an address range. A bare address is a single-host range.
pub fn network(words: &ArgumentCursor<'_>, token: &Token) -> Result<IpNet, ConfigError> {
    let text = token.text.as_str();
    parse_range(text).ok_or_else(|| {
        words.error_at(
            token,
            format!("illegal CIDR notation {text:?} (as in 192.0.2.0/24)"),
        )
    })
}

/// Parses all remaining words as address ranges.
pub fn networks(words: &mut ArgumentCursor<'_>) -> Result<Vec<IpNet>, ConfigError> {
    words
        .rest()
        .iter()
        .map(|token| network(words, token))
        .collect()
}

/// Parses a number from 1 to `max`.
pub fn read_number(words: &mut ArgumentCursor<'_>, max: u8) -> Result<u8, ConfigError> {
    let what = &words.current().text;
    let text = &words.expect()?.text;
    text.parse()
        .ok()
        .filter(|number| (1..=max).contains(number))
        .ok_or_else(|| {
            words.error(format!(
                "'{text}': write a number from 1 to {max} after {what}"
            ))
        })
}

/// Reads the `[ADDRESS]` of one of CoreDNS's HTTP endpoints, whose port may also be empty or
/// the name of a service.
pub fn read_endpoint(
    directive: &RawDirective,
    scope: &mut DirectiveParseContext<'_>,
) -> Result<Option<ListenAddress>, ConfigError> {
    let mut words = ArgumentCursor::arguments(scope.plugin, directive);
    if let [token] = directive.arguments.as_slice()
        && let Ok((host, port)) = split_host_port(&token.text)
        && let Some((_, number)) = SERVICES.iter().find(|(name, _)| *name == port)
    {
        if port.is_empty() {
            let message = format!(
                "'{}' has no port, so the system chooses one: write the port after the colon",
                token.text
            );
            scope.warn_at(token, message);
        }
        return Ok(Some(ListenAddress {
            host: host.to_owned(),
            port: *number,
        }));
    }
    read_address(&mut words)
}

/// Reads the optional listen address that is the only argument of an HTTP endpoint's directive.
/// Returns `None` if it is omitted.
pub fn read_address(words: &mut ArgumentCursor<'_>) -> Result<Option<ListenAddress>, ConfigError> {
    let Some(token) = words.take() else {
        return Ok(None);
    };
    let address =
        ListenAddress::parse(&token.text).map_err(|error| words.error(error.to_string()))?;
    words.end()?;
    Ok(Some(address))
}

/// The service names, and the empty string, that are accepted in place of a port number.
/// `/etc/services` is not read, so any other name is an error.
const SERVICES: [(&str, u16); 4] = [("", 0), ("http", 80), ("https", 443), ("http-alt", 8080)];

/// Reads a directive that has neither arguments nor properties, such as `debug`.
pub fn read_flag(
    scope: &mut DirectiveParseContext<'_>,
    written: &[&RawDirective],
) -> Option<Located<()>> {
    for directive in written {
        let end = ArgumentCursor::arguments(scope.plugin, directive).end();
        scope.sink.ok_or_record(end);
        scope.no_properties(directive);
    }
    written
        .first()
        .map(|first| Located::new((), &first.name.position))
}
