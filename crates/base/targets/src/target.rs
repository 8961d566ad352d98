//! Address targets: fixed IP addresses and the `wan` keywords for the public address.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

use portolan_proto::Name;

/// The address that a name points to: a fixed IP address or this host's public address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AddressTarget {
    /// A fixed IP address.
    Fixed(IpAddr),
    /// `wan`: the public addresses of both families.
    Wan,
    /// `wan4`: the public IPv4 address.
    Wan4,
    /// `wan6`: the public IPv6 address, optionally with a different host part as in `wan6+::53`.
    Wan6(Option<Ipv6Addr>),
}

/// The public addresses of this host, as far as they are known.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PublicAddresses {
    /// The public IPv4 address.
    pub v4: Option<Ipv4Addr>,
    /// The public IPv6 address.
    pub v6: Option<Ipv6Addr>,
    /// The length in bits of the network prefix of the public IPv6 address.
    pub prefix: u8,
}

impl AddressTarget {
    /// Returns whether the target depends on this host's public address.
    pub fn is_public(&self) -> bool {
        !matches!(self, Self::Fixed(_))
    }

    /// Scores how well an address matches this target without knowing the public address. Higher is
    /// better, and `None` means no match.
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

impl PublicAddresses {
    /// Resolves targets to their current addresses, without duplicates.
    pub fn resolve(&self, targets: &[AddressTarget]) -> Vec<IpAddr> {
        let v4 = self.v4.map(IpAddr::V4);
        let v6 = self.v6.map(IpAddr::V6);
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

    /// Returns whether `address` is the public IPv4 or IPv6 address.
    pub fn has(&self, address: IpAddr) -> bool {
        match address {
            IpAddr::V4(v4) => self.v4 == Some(v4),
            IpAddr::V6(v6) => self.v6 == Some(v6),
        }
    }

    /// Returns whether neither public address is known.
    pub fn is_unknown(&self) -> bool {
        self.v4.is_none() && self.v6.is_none()
    }

    /// Combines the public IPv6 prefix with the host part of `host`. Returns `None` if there is no
    /// public IPv6 address.
    pub fn with_host(&self, host: Ipv6Addr) -> Option<Ipv6Addr> {
        let mask = u128::MAX.checked_shr(self.prefix.into()).unwrap_or(0);
        Some(Ipv6Addr::from_bits(
            self.v6?.to_bits() & !mask | host.to_bits() & mask,
        ))
    }
}

/// Parses the target name of an alias. Returns `None` for an invalid name, a wildcard, or a numeric
/// last label, which suggests a mistyped address (RFC 1123 §2.1).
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
