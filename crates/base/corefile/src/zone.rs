//! Parses zones: domain names, and address ranges that expand to their reverse zones.

use std::net::IpAddr;

use ipnet::IpNet;
use portolan_proto::Name;

/// The components of `[scheme://]zone[:port]`, not yet validated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ZoneSpec<'t> {
    /// The scheme, without `://`.
    pub scheme: Option<&'t str>,
    /// The name or address range.
    pub zone: &'t str,
    /// The text after the last colon, if it consists of digits.
    pub port: Option<&'t str>,
}

/// An error from parsing a zone name or address range.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ZoneSpecError {
    /// A trailing colon without a port.
    #[error("expecting data after last colon: {0:?} (a port, as in '.:53')")]
    MissingPort(String),
    /// The text after the colon is not a number, and a name cannot contain a colon.
    #[error("zone is not a valid domain name: {zone} (port '{port}' is not a number)")]
    PortNotNumber {
        /// The zone as it is written.
        zone: String,
        /// The text in place of the port.
        port: String,
    },
    /// An IPv6 address without a prefix length.
    #[error("{0} is an address, not a zone: its reverse zone is written {0}/128")]
    Address(IpAddr),
    /// The prefix length of an address range is not a number or is too large.
    #[error("zone is not a valid domain name: {0} (not a valid address range)")]
    BadRange(String),
    /// A brace in a name.
    #[error("zone is not a valid domain name: {0} (missing space before a brace?)")]
    Brace(String),
    /// An invalid domain name.
    #[error("zone is not a valid domain name: {zone} ({reason})")]
    BadName {
        /// The zone as it is written.
        zone: String,
        /// The reason why the zone is not a domain name.
        reason: portolan_proto::NameError,
    },
}

impl<'t> ZoneSpec<'t> {
    /// Splits `[scheme://]zone[:port]` into its components.
    pub fn split(text: &'t str) -> Result<Self, ZoneSpecError> {
        let (scheme, rest) = match text.split_once("://") {
            Some((scheme, rest)) => (Some(scheme), rest),
            None => (None, text),
        };
        let (zone, port) = match rest.rsplit_once(':') {
            // The last group of an IPv6 address is not a port.
            _ if rest.parse::<IpAddr>().is_ok() => (rest, None),
            Some((_, "")) => return Err(ZoneSpecError::MissingPort(rest.to_owned())),
            Some((zone, port)) if port.bytes().all(|octet| octet.is_ascii_digit()) => {
                (zone, Some(port))
            }
            _ => (rest, None),
        };
        Ok(Self { scheme, zone, port })
    }
}

/// Parses a name into one zone, or an address range into one or more reverse zones. A scheme and a
/// port are ignored.
pub fn parse_zones(text: &str) -> Result<Vec<Name>, ZoneSpecError> {
    expand(ZoneSpec::split(text)?.zone)
}

/// Expands a name or address range, without scheme and port, to its zones.
pub(crate) fn expand(zone: &str) -> Result<Vec<Name>, ZoneSpecError> {
    if let Ok(range) = zone.parse::<IpNet>() {
        return Ok(reverse_zones(range));
    }
    if zone.contains(['{', '}']) {
        return Err(ZoneSpecError::Brace(zone.to_owned()));
    }
    if zone
        .split_once('/')
        .is_some_and(|(address, _)| address.parse::<IpAddr>().is_ok())
    {
        return Err(ZoneSpecError::BadRange(zone.to_owned()));
    }
    if zone.contains(':') {
        return Err(match zone.parse::<IpAddr>() {
            Ok(address) => ZoneSpecError::Address(address),
            Err(_) => ZoneSpecError::PortNotNumber {
                zone: zone.to_owned(),
                port: zone.rsplit(':').next().unwrap_or_default().to_owned(),
            },
        });
    }
    Name::from_ascii_or_idn(zone)
        .map(|name| vec![name])
        .map_err(|reason| ZoneSpecError::BadName {
            zone: zone.to_owned(),
            reason,
        })
}

/// Returns the reverse zones of a range, split at the next octet (IPv4) or nibble (IPv6) boundary.
pub fn reverse_zones(range: IpNet) -> Vec<Name> {
    let (step, length) = zone_cut(range);
    let dropped = usize::from((range.max_prefix_len() - length) / step);
    let Ok(subnets) = range.trunc().subnets(length) else {
        return Vec::new();
    };
    subnets
        .filter_map(|subnet| {
            let mut name = Name::reverse(subnet.addr());
            for _ in 0..dropped {
                name = name.parent()?;
            }
            Some(name)
        })
        .collect()
}

/// Returns the number of reverse zones that a range expands to.
pub(crate) fn reverse_zone_count(range: IpNet) -> usize {
    1 << (zone_cut(range).1 - range.prefix_len())
}

/// Returns the number of address bits per label, and the prefix length of a range's reverse zones.
fn zone_cut(range: IpNet) -> (u8, u8) {
    // A zone cut falls between labels: RFC 1035 §3.5 makes one of each octet,
    // RFC 3596 §2.5 one of each nibble.
    let step = match range {
        IpNet::V4(_) => 8,
        IpNet::V6(_) => 4,
    };
    (step, range.prefix_len().next_multiple_of(step))
}

/// Returns a name and each zone above it, the closest first.
pub fn ancestors(name: &Name) -> impl Iterator<Item = Name> {
    name.ancestors()
}

/// Formats zones as a space-separated list.
pub fn list(zones: &[Name]) -> String {
    zones
        .iter()
        .map(ToString::to_string)
        .collect::<Vec<_>>()
        .join(" ")
}

/// Returns whether a zone follows the preferred syntax of RFC 1035 §2.3.1. The root and reverse
/// zones are exempt.
pub fn is_preferred_syntax(zone: &Name) -> bool {
    let text = zone.to_string();
    let is_reverse = text.ends_with("in-addr.arpa.") || text.ends_with("ip6.arpa.");
    zone.is_root() || is_reverse || zone.labels().all(is_preferred_label)
}

/// Returns whether a label starts with a letter, contains only letters, digits and hyphens, and
/// does not end with a hyphen.
fn is_preferred_label(label: &[u8]) -> bool {
    label.first().is_some_and(u8::is_ascii_alphabetic)
        && label.last().is_some_and(u8::is_ascii_alphanumeric)
        && label
            .iter()
            .all(|octet| octet.is_ascii_alphanumeric() || *octet == b'-')
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(text: &str) -> Vec<String> {
        let zones = parse_zones(text).expect(text);
        zones.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn ranges_become_reverse_zones() {
        for (text, expected) in [
            ("10.0.0.0/24", &["0.0.10.in-addr.arpa."][..]),
            (
                "10.0.0.0/22:53",
                &[
                    "0.0.10.in-addr.arpa.",
                    "1.0.10.in-addr.arpa.",
                    "2.0.10.in-addr.arpa.",
                    "3.0.10.in-addr.arpa.",
                ],
            ),
            ("10.0.0.0/15", &["0.10.in-addr.arpa.", "1.10.in-addr.arpa."]),
            (
                "192.168.1.1/23",
                &["0.168.192.in-addr.arpa.", "1.168.192.in-addr.arpa."],
            ),
            ("10.0.0.7/32", &["7.0.0.10.in-addr.arpa."]),
            ("0.0.0.0/0", &["in-addr.arpa."]),
            ("2001:db8::/32:53", &["8.b.d.0.1.0.0.2.ip6.arpa."]),
            (
                "2001:db8::/31",
                &["8.b.d.0.1.0.0.2.ip6.arpa.", "9.b.d.0.1.0.0.2.ip6.arpa."],
            ),
            ("::/0", &["ip6.arpa."]),
        ] {
            assert_eq!(names(text), expected, "{text}");
        }
        assert_eq!(names("10.0.0.0/27").len(), 32);
        assert_eq!(names("192.168.1.0/25").len(), 128);
    }

    #[test]
    fn names_are_lower_case_and_absolute() {
        for (text, expected) in [
            (".", "."),
            ("EXAMPLE.org", "example.org."),
            ("example.org.:5310", "example.org."),
            ("dns://c", "c."),
            ("10.0.0.1", "10.0.0.1."),
            ("0/25.2.0.192.in-addr.arpa", "0/25.2.0.192.in-addr.arpa."),
        ] {
            assert_eq!(names(text), [expected], "{text}");
        }
    }

    #[test]
    fn malformed_zones_are_rejected() {
        for text in [
            "",
            "example..org",
            "localhost:abc",
            "2001:db8::1",
            "a{",
            "{}",
            "10.0.0.0/33",
            ".:",
        ] {
            assert!(parse_zones(text).is_err(), "{text}");
        }
    }

    #[test]
    fn preferred_syntax_exempts_root_and_reverse() {
        for (zone, preferred) in [
            (".", true),
            ("example.org", true),
            ("a-b.c1", true),
            ("0.10.in-addr.arpa", true),
            ("10.0.0.1", false),
            ("_tcp.example.org", false),
            ("a-.org", false),
        ] {
            let name = Name::from_ascii_or_idn(zone).expect(zone);
            assert_eq!(is_preferred_syntax(&name), preferred, "{zone}");
        }
    }
}
