//! The CLIENT words with which directives and commands select clients.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

use ipnet::{IpNet, Ipv4Net};
use portolan_corefile::diagnostic::ConfigError;
use portolan_corefile::words::ArgumentCursor;
use portolan_proto::MAX_LABEL;

use crate::identity::ClientIdentity;
use crate::mac::MacAddress;
use crate::name::is_name_character;

/// A selection of clients: an address, a range, a MAC address, or a name with optional `*`.
///
/// Its text form is canonical, and parses to an equal pattern.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum ClientPattern {
    /// The clients with this address or MAC address.
    Id(ClientId),
    /// The clients whose name matches this lower-case text, in which `*` matches any characters.
    Name(Box<str>),
}

/// An identifier that does not depend on a client's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum ClientId {
    /// A range of addresses, or a single address.
    Network(IpNet),
    /// A MAC address.
    Mac(MacAddress),
}

/// The error for a word that does not select clients.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{word:?} is not a client: write an address, a range such as 192.0.2.0/24, a MAC address, or \
     a name of up to 63 letters, digits, '-', '_', '.' and '*'"
)]
pub struct ClientPatternError {
    word: String,
}

impl ClientPattern {
    /// Parses all remaining words of a directive's line, of which there must be at least one.
    pub fn read_all(words: &mut ArgumentCursor<'_>) -> Result<Vec<Self>, ConfigError> {
        let mut patterns = Vec::new();
        for token in words.expect_rest()? {
            let pattern = Self::from_str(&token.text);
            patterns.push(pattern.map_err(|error| words.error_at(token, error.to_string()))?);
        }
        Ok(patterns)
    }

    /// Returns whether the pattern stands for one device.
    pub fn is_single(&self) -> bool {
        match self {
            Self::Id(id) => id.is_single(),
            Self::Name(name) => !name.contains('*'),
        }
    }

    /// Returns whether the pattern selects `client`.
    #[inline]
    pub fn matches(&self, client: &ClientIdentity) -> bool {
        match self {
            // A single address stands for its device.
            Self::Id(ClientId::Network(network)) => {
                let is_of_device = |address| *network == IpNet::from(IpAddr::V4(address));
                network.contains(&client.address) || client.device_ipv4.is_some_and(is_of_device)
            }
            Self::Id(ClientId::Mac(mac)) => client.mac == Some(*mac),
            Self::Name(pattern) => client
                .name
                .as_ref()
                .is_some_and(|name| matches_wildcards(pattern.as_bytes(), name.as_bytes())),
        }
    }

    /// Returns whether the pattern selects `client` without relying on a name that the device may
    /// have chosen. Use this wherever a match lifts a restriction.
    #[inline]
    pub fn matches_trusted(&self, client: &ClientIdentity) -> bool {
        (client.is_name_trusted || matches!(self, Self::Id(_))) && self.matches(client)
    }
}

impl FromStr for ClientPattern {
    type Err = ClientPatternError;

    fn from_str(word: &str) -> Result<Self, Self::Err> {
        if let Some(id) = ClientId::parse(word) {
            return Ok(Self::Id(id));
        }
        let is_name = (1..=MAX_LABEL).contains(&word.len())
            && word.bytes().all(|it| it == b'*' || is_name_character(it))
            && !resembles_address(word);
        if is_name {
            return Ok(Self::Name(word.to_ascii_lowercase().into()));
        }
        Err(ClientPatternError {
            word: word.chars().take(MAX_LABEL + 1).collect(),
        })
    }
}

impl fmt::Display for ClientPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Id(id) => id.fmt(f),
            Self::Name(name) => f.write_str(name),
        }
    }
}

impl ClientId {
    /// Returns whether it is one address or MAC address, and not a range.
    pub fn is_single(&self) -> bool {
        !matches!(self, Self::Network(range) if range.prefix_len() < range.max_prefix_len())
    }

    /// Parses an address, a range or a MAC address.
    pub fn parse(word: &str) -> Option<Self> {
        if let Some(mac) = MacAddress::parse(word) {
            return Some(Self::Mac(mac));
        }
        let network = word
            .parse::<IpNet>()
            .ok()
            .or_else(|| word.parse::<IpAddr>().ok().map(IpNet::from))?;
        let network = match (network, network.network().to_canonical()) {
            (IpNet::V6(mapped), IpAddr::V4(address)) => {
                let length = mapped.prefix_len().checked_sub(96)?;
                Ipv4Net::new(address, length).ok()?.into()
            }
            _ => network.trunc(),
        };
        Some(Self::Network(network))
    }

    /// Like [`Self::parse`], but also accepts MAC addresses such as `020000000007`. Use it only
    /// where no name can stand, because that is also a valid name and the short ID of a container.
    pub fn parse_typed(word: &str) -> Option<Self> {
        Self::parse(word).or_else(|| MacAddress::parse_ambiguous(word).map(Self::Mac))
    }
}

impl fmt::Display for ClientId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Network(one) if one.prefix_len() == one.max_prefix_len() => one.addr().fmt(f),
            Self::Network(network) => network.fmt(f),
            Self::Mac(mac) => mac.fmt(f),
        }
    }
}

/// Returns whether a word is probably a mistyped IPv4 address, such as `192.0.2.*`.
pub(crate) fn resembles_address(word: &str) -> bool {
    word.split('.').count() > 2
        && word
            .bytes()
            .all(|octet| matches!(octet, b'0'..=b'9' | b'.' | b'*' | b'-'))
}

fn matches_wildcards(pattern: &[u8], name: &[u8]) -> bool {
    let mut parts = pattern.split(|octet| *octet == b'*');
    let Some(rest) = name.strip_prefix(parts.next().unwrap_or_default()) else {
        return false;
    };
    let Some(suffix) = parts.next_back() else {
        return rest.is_empty();
    };
    let Some(mut rest) = rest.strip_suffix(suffix) else {
        return false;
    };
    for part in parts.filter(|part| !part.is_empty()) {
        let Some(at) = rest.windows(part.len()).position(|window| window == part) else {
            return false;
        };
        rest = rest.get(at + part.len()..).unwrap_or_default();
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::identity::ClientNameSource;
    use crate::name::ClientName;

    fn tablet(source: ClientNameSource) -> ClientIdentity {
        let mut client = ClientIdentity::unnamed("192.0.2.12".parse().unwrap());
        client.mac = MacAddress::parse("02:00:00:00:00:07");
        client.with_name(ClientName::parse("kids-tablet").unwrap(), source)
    }

    #[test]
    fn patterns_match_addresses_ranges_mac_addresses_and_names() {
        let client = tablet(ClientNameSource::Configuration);
        let matches = |word: &str| word.parse::<ClientPattern>().unwrap().matches(&client);
        let matching = "192.0.2.12 ::ffff:192.0.2.12 192.0.2.9/24 02-00-00-00-00-07 Kids-Tablet \
                        kids-* *tablet k*s*b*t * kids-tablet**";
        for word in matching.split(' ') {
            assert!(matches(word), "{word}");
        }
        let others = "192.0.2.123 ::/0 02:00:00:00:00:08 kids kids-tablet*t *b*s* tv*";
        for word in others.split(' ') {
            assert!(!matches(word), "{word}");
        }
    }

    #[test]
    fn names_that_a_device_may_have_chosen_are_not_trusted() {
        for (source, is_trusted) in [
            (ClientNameSource::Configuration, true),
            (ClientNameSource::Container, true),
            (ClientNameSource::LocalRecord, false),
            (ClientNameSource::SameMac, false),
            (ClientNameSource::Upstream, false),
        ] {
            let trusts = |word: &str| {
                let pattern: ClientPattern = word.parse().unwrap();
                pattern.matches_trusted(&tablet(source))
            };
            assert_eq!(trusts("kids-*"), is_trusted, "{source:?}");
            assert!(trusts("192.0.2.12") && trusts("02:00:00:00:00:07"));
        }
    }

    #[test]
    fn mistyped_addresses_are_errors_and_not_names() {
        for word in [
            "",
            "192.0.2.300",
            "192.0.2.*",
            "192.0.2.10-20",
            "192.0.2.0/33",
            "02:00:00:00:07",
            "a,b",
        ] {
            assert!(word.parse::<ClientPattern>().is_err(), "{word}");
        }
    }

    #[test]
    fn a_word_that_may_be_a_name_is_a_mac_address_only_as_an_id() {
        for word in ["02000000000a", "0200.0000.000a", "2-0-0-0-0-a"] {
            let id = ClientId::parse_typed(word).unwrap();
            assert_eq!(id.to_string(), "02:00:00:00:00:0a");
            assert_eq!(word.parse(), Ok(ClientPattern::Name(word.into())));
        }
        assert_eq!(ClientId::parse_typed("02000000000"), None);
    }

    #[test]
    fn the_text_form_is_canonical() {
        for (word, expected) in [
            ("192.0.2.1/32", "192.0.2.1"),
            ("192.0.2.1/24", "192.0.2.0/24"),
            ("02-00-00-00-00-0A", "02:00:00:00:00:0a"),
            ("TV*", "tv*"),
        ] {
            let pattern: ClientPattern = word.parse().unwrap();
            assert_eq!(pattern.to_string(), expected);
            assert_eq!(expected.parse(), Ok(pattern));
        }
    }
}
