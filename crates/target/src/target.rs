//! An address, or a word for the public address.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

use portolan_proto::Name;

/// What a name points to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AddressTarget {
    /// This address.
    Fixed(IpAddr),
    /// `wan`: the public addresses of both families.
    Wan,
    /// `wan4`.
    Wan4,
    /// `wan6`, or its prefix with another host part: `wan6+::53`.
    Wan6(Option<Ipv6Addr>),
}

/// The public addresses of this host, as far as they are known.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PublicAddresses {
    /// That of IPv4.
    pub v4: Option<Ipv4Addr>,
    /// That of IPv6.
    pub v6: Option<Ipv6Addr>,
    /// How many bits of the latter are its prefix.
    pub prefix: u8,
}

// === impl Target ===

impl AddressTarget {
    /// Whether it depends on the public address.
    pub fn is_public(&self) -> bool {
        !matches!(self, Self::Fixed(_))
    }

    /// How well an address fits it, whatever the public address is: the higher the better.
    pub(crate) fn match_score(self, address: IpAddr) -> Option<u32> {
        match (self, address) {
            (Self::Fixed(own), _) => (own == address).then_some(u32::MAX),
            (Self::Wan, _) | (Self::Wan4, IpAddr::V4(_)) | (Self::Wan6(None), IpAddr::V6(_)) => {
                Some(0)
            }
            (Self::Wan6(Some(host)), IpAddr::V6(v6)) => {
                let bits = (host.to_bits() ^ v6.to_bits()).trailing_zeros();
                (bits >= 16).then_some(bits)
            }
            _ => None,
        }
    }
}

impl FromStr for AddressTarget {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let target = match text {
            "wan" => Ok(Self::Wan),
            "wan4" => Ok(Self::Wan4),
            "wan6" => Ok(Self::Wan6(None)),
            _ => match text.strip_prefix("wan6+") {
                Some(host) => host.parse().map(|host| Self::Wan6(Some(host))),
                None => text.parse().map(Self::Fixed),
            },
        };
        target.map_err(|_| "expected an IP address without a port, wan, wan4, wan6 or wan6+::53")
    }
}

// === impl Public ===

impl PublicAddresses {
    /// The addresses that targets stand for now, each once.
    pub fn resolve(&self, targets: &[AddressTarget]) -> Vec<IpAddr> {
        let (v4, v6) = (self.v4.map(IpAddr::V4), self.v6.map(IpAddr::V6));
        let mut addresses = Vec::new();
        for target in targets {
            let found = match *target {
                AddressTarget::Fixed(address) => [Some(address), None],
                AddressTarget::Wan => [v4, v6],
                AddressTarget::Wan4 => [v4, None],
                AddressTarget::Wan6(None) => [v6, None],
                AddressTarget::Wan6(Some(host)) => [self.with_host(host).map(IpAddr::V6), None],
            };
            for address in found.into_iter().flatten() {
                if !addresses.contains(&address) {
                    addresses.push(address);
                }
            }
        }
        addresses
    }

    /// Whether an address is one of the two.
    pub fn has(&self, address: IpAddr) -> bool {
        match address {
            IpAddr::V4(v4) => self.v4 == Some(v4),
            IpAddr::V6(v6) => self.v6 == Some(v6),
        }
    }

    /// Whether neither is known.
    pub fn is_unknown(&self) -> bool {
        self.v4.is_none() && self.v6.is_none()
    }

    /// The IPv6 prefix with another host part.
    pub fn with_host(&self, host: Ipv6Addr) -> Option<Ipv6Addr> {
        let mask = u128::MAX.checked_shr(self.prefix.into()).unwrap_or(0);
        Some(Ipv6Addr::from_bits(
            self.v6?.to_bits() & !mask | host.to_bits() & mask,
        ))
    }
}

/// The name that a text points to. A wildcard is none, and neither is a mistyped address
/// (RFC 1123 §2.1).
pub fn alias(text: &str) -> Option<Name> {
    let name = Name::from_host(text).ok()?;
    let is_numeric = name.labels().last()?.iter().all(u8::is_ascii_digit);
    (!is_numeric && !name.is_wildcard()).then_some(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wan_keywords_resolve_to_the_known_addresses() {
        let public = PublicAddresses {
            v4: None,
            v6: "2001:db8:0:1ff::9".parse().ok(),
            prefix: 56,
        };
        for (word, addresses) in [
            ("wan4", "[]"),
            ("wan", "[2001:db8:0:1ff::9]"),
            ("wan6+::2:0:0:0:53", "[2001:db8:0:102::53]"),
            ("192.0.2.1", "[192.0.2.1]"),
        ] {
            assert_eq!(
                format!("{:?}", public.resolve(&[word.parse().unwrap()])),
                addresses
            );
        }
    }
}
