//! Parameters of SVCB and HTTPS records (RFC 9460).

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, Ipv6Addr};

use portolan_text::base64;

use super::cursor::RdataParser;
use super::name::{DecodedOctet, unescape};
use super::{ParseErrorKind, time};
use crate::parameters::{
    ALPN, ECH, GROUPS, IPV4HINT, IPV6HINT, KEYS, MANDATORY, NO_DEFAULT_ALPN, PORT,
};

/// Reads the SVCB parameters up to the end of the record and appends them in the order of their
/// keys (RFC 9460 §2.2).
pub(crate) fn parameters(data: &mut RdataParser<'_, '_>) -> Result<(), ParseErrorKind> {
    let mut parameters = BTreeMap::new();
    while data.peek().is_some() {
        let token = data.next("")?;
        let equals = token.text.iter().position(|octet| *octet == b'=');
        let (key, mut value) = match equals {
            Some(at) => (token.text.get(..at), token.text.get(at + 1..)),
            None => (Some(token.text), None),
        };
        // The lexer starts a new token at the quote in `alpn="h2,h3"`.
        let quoted = data.peek().filter(|next| next.is_quoted && next.is_joined);
        if value == Some(b"") && quoted.is_some() {
            value = Some(data.next("")?.text);
        }
        let key = str::from_utf8(key.unwrap_or_default())
            .ok()
            .and_then(key_of)
            .ok_or_else(|| ParseErrorKind::Expected("a service parameter", token.excerpt()))?;
        // RFC 9460 §2.1: the value of a key that is written by number is taken as plain octets.
        let is_numbered = token.text.starts_with(b"key");
        let octets = read_value(key, is_numbered, value.unwrap_or_default())
            .filter(|octets| !octets.is_empty() || matches!(key, NO_DEFAULT_ALPN | 5..))
            .ok_or_else(|| ParseErrorKind::BadParameter(token.excerpt()))?;
        if parameters.insert(key, octets).is_some() {
            return Err(ParseErrorKind::RepeatedParameter(token.excerpt()));
        }
    }
    for (key, octets) in parameters {
        let length = u16::try_from(octets.len()).map_err(|_| ParseErrorKind::TooMuchData)?;
        data.out.extend_from_slice(&key.to_be_bytes());
        data.out.extend_from_slice(&length.to_be_bytes());
        data.out.extend_from_slice(&octets);
    }
    Ok(())
}

/// Converts the value of an SVCB parameter to wire format. Returns `None` if it is invalid.
fn read_value(key: u16, is_numbered: bool, value: &[u8]) -> Option<Vec<u8>> {
    let octets: Vec<DecodedOctet> = unescape(value).collect::<Result<_, _>>().ok()?;
    let plain = || {
        octets
            .iter()
            .map(|octet| octet.value())
            .collect::<Vec<u8>>()
    };
    let text = String::from_utf8(plain()).ok();
    let list = |read: &dyn Fn(&str) -> Option<Vec<u8>>| {
        let items = text.as_deref()?.split(',').map(read);
        Some(items.collect::<Option<Vec<_>>>()?.concat())
    };
    match key {
        _ if is_numbered => Some(plain()),
        MANDATORY => {
            let mut keys: Vec<u16> = text
                .as_deref()?
                .split(',')
                .map(key_of)
                .collect::<Option<_>>()?;
            // RFC 9460 §8: in ascending order.
            keys.sort_unstable();
            Some(keys.iter().flat_map(|key| key.to_be_bytes()).collect())
        }
        ALPN => protocols(&plain()),
        NO_DEFAULT_ALPN => octets.is_empty().then(Vec::new),
        PORT => Some(time::number::<u16>(text.as_deref()?)?.to_be_bytes().into()),
        IPV4HINT => list(&|item| Some(item.parse::<Ipv4Addr>().ok()?.octets().into())),
        IPV6HINT => list(&|item| Some(item.parse::<Ipv6Addr>().ok()?.octets().into())),
        ECH => base64(text.as_deref()?),
        GROUPS => list(&|item| Some(time::number::<u16>(item)?.to_be_bytes().into())),
        _ => Some(plain()),
    }
}

/// Encodes a comma-separated ALPN list as length-prefixed strings. A remaining backslash escapes a
/// comma or another backslash (RFC 9460 appendix A.1).
fn protocols(list: &[u8]) -> Option<Vec<u8>> {
    let mut items = vec![Vec::new()];
    let mut octets = list.iter();
    while let Some(&octet) = octets.next() {
        match octet {
            b',' => items.push(Vec::new()),
            b'\\' => items.last_mut()?.push(*octets.next()?),
            _ => items.last_mut()?.push(octet),
        }
    }
    let mut out = Vec::new();
    for item in items {
        out.push(u8::try_from(item.len()).ok().filter(|length| *length > 0)?);
        out.extend_from_slice(&item);
    }
    Some(out)
}

/// Parses an SVCB parameter key from its name or from the form `key123`. Returns `None` if it is
/// neither.
fn key_of(text: &str) -> Option<u16> {
    KEYS.iter()
        .find(|(name, _)| *name == text)
        .map(|(_, key)| *key)
        .or_else(|| time::number(text.strip_prefix("key")?))
}
