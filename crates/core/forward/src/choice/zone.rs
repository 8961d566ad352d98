//! The names for which servers can be chosen.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

use ipnet::IpNet;
use portolan_corefile::zone::reverse_zones;
use portolan_proto::Name;

use crate::{SINGLE_LABEL_ZONE, single_label};

/// The names that go to chosen servers. Each set of names has one value, however it was written.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum UpstreamZone {
    /// All names that no other zone has. It is written as `.`.
    Public,
    /// A domain with its subdomains.
    Domain(Name),
    /// The names without a dot.
    SingleLabel,
    /// The reverse names of an address range.
    Range(IpNet),
}

impl UpstreamZone {
    /// Returns the zones that `forward` takes as `FROM` for these names. There is at least one.
    pub fn names(&self) -> Vec<Name> {
        match self {
            Self::Public => vec![Name::root()],
            Self::Domain(name) => vec![name.clone()],
            Self::SingleLabel => vec![single_label::zone()],
            Self::Range(range) => reverse_zones(*range),
        }
    }

    /// Returns the words for these names in a sentence, such as "names in lan".
    pub fn phrase(&self) -> String {
        match self {
            Self::Public => "public names".to_owned(),
            Self::Domain(_) => format!("names in {self}"),
            Self::SingleLabel => "names without a dot".to_owned(),
            Self::Range(range) => format!("reverse names of {range}"),
        }
    }
}

impl From<Name> for UpstreamZone {
    fn from(name: Name) -> Self {
        if name.is_root() {
            return Self::Public;
        }
        if single_label::is_zone(&name) {
            return Self::SingleLabel;
        }
        range_of(&name).map_or(Self::Domain(name), Self::Range)
    }
}

/// Parses a domain, an address range, `single-label` or `.`. The error describes the mistake.
impl FromStr for UpstreamZone {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if let Ok(range) = text.parse::<IpNet>() {
            return Ok(Self::Range(range.trunc()));
        }
        if text == "." {
            return Ok(Self::Public);
        }

        let is_plain = |label: &[u8]| {
            label
                .iter()
                .all(|octet| octet.is_ascii_alphanumeric() || b"-_".contains(octet))
        };
        // A zone has its subdomains anyway.
        match Name::from_ascii_or_idn(text.trim_prefix("*.").trim_prefix('.')) {
            Ok(name) if !name.is_root() && name.labels().all(is_plain) && !is_numeric(&name) => {
                Ok(name.into())
            }
            _ => Err(format!(
                "{text:?} is neither a domain such as corp.example.org nor an address range such as 192.168.1.0/24"
            )),
        }
    }
}

impl fmt::Display for UpstreamZone {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Public => f.write_str("."),
            Self::Domain(name) => f.write_str(name.to_string().trim_end_matches('.')),
            Self::SingleLabel => f.write_str(SINGLE_LABEL_ZONE),
            Self::Range(range) => range.fmt(f),
        }
    }
}

/// Returns whether a name ends in a number, as a mistaken address does.
fn is_numeric(name: &Name) -> bool {
    name.labels()
        .last()
        .is_some_and(|label| label.iter().all(u8::is_ascii_digit))
}

/// Returns the range whose only reverse zone is `name` (RFC 1035 §3.5, RFC 3596 §2.5).
fn range_of(name: &Name) -> Option<IpNet> {
    let text = name.to_string();
    let range = if let Some(octets) = text.strip_suffix(".in-addr.arpa.") {
        let (bits, length) = prefix_of(octets, 10, 8)?;
        let address = Ipv4Addr::from_bits(u32::try_from(bits >> 96).ok()?);
        IpNet::new(IpAddr::V4(address), length)
    } else {
        let (bits, length) = prefix_of(text.strip_suffix(".ip6.arpa.")?, 16, 4)?;
        IpNet::new(IpAddr::V6(Ipv6Addr::from_bits(bits)), length)
    };
    // Labels such as `01` or `300` are numbers, but belong to no address.
    range
        .ok()
        .filter(|range| reverse_zones(*range) == std::slice::from_ref(name))
}

/// Reads labels of `label_bits` each, the last one first, into the high bits. Returns them with their number.
fn prefix_of(labels: &str, radix: u32, label_bits: u8) -> Option<(u128, u8)> {
    let mut bits = 0;
    let mut length = 0_u8;
    for label in labels.rsplit('.') {
        length = length.checked_add(label_bits)?;
        let value = u8::from_str_radix(label, radix).ok()?;
        bits |= u128::from(value) << 128_u8.checked_sub(length)?;
    }
    Some((bits, length))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_set_of_names_has_one_text() {
        for (written, expected) in [
            (".", "."),
            ("Corp.Example.org.", "corp.example.org"),
            ("*.lan", "lan"),
            (".lan", "lan"),
            ("single-label", "single-label"),
            ("192.168.1.7/22", "192.168.0.0/22"),
            ("1.168.192.in-addr.arpa", "192.168.1.0/24"),
            ("d.f.ip6.arpa", "fd00::/8"),
            ("01.10.in-addr.arpa", "01.10.in-addr.arpa"),
            ("in-addr.arpa", "in-addr.arpa"),
        ] {
            let zone: UpstreamZone = written.parse().unwrap();
            assert_eq!(zone.to_string(), expected);
            assert_eq!(expected.parse(), Ok(zone));
        }
    }

    #[test]
    fn what_is_no_zone_is_refused() {
        for text in [
            "",
            "*",
            "*.",
            "..",
            "192.168.1.1",
            "192.168.1",
            "192.168.1.0/33",
            "fd00::1",
            "a b",
            "lan,home",
            "https://example.org",
        ] {
            assert!(text.parse::<UpstreamZone>().is_err(), "{text}");
        }
    }
}
