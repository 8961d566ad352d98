//! A map from networks to values, searched by the addresses within them.

use std::net::IpAddr;

use foldhash::HashMap;
use ipnet::IpNet;

/// A map from networks to values that finds the networks containing an address.
///
/// A search costs one hash lookup for each prefix length in use, however many networks there are.
#[derive(Clone, Debug)]
pub struct NetworkMap<T> {
    /// The IPv4 networks, longest prefix first.
    v4: Vec<SameLengthNetworks<T>>,
    /// The IPv6 networks, longest prefix first.
    v6: Vec<SameLengthNetworks<T>>,
}

/// The networks of one address family that have the same prefix length.
#[derive(Clone, Debug)]
struct SameLengthNetworks<T> {
    mask: u128,
    values: HashMap<u128, T>,
}

impl<T> NetworkMap<T> {
    /// Returns the value of `network`, after inserting the result of `create` if there is none.
    pub fn get_or_insert_with(&mut self, network: IpNet, create: impl FnOnce() -> T) -> &mut T {
        let groups = match network {
            IpNet::V4(_) => &mut self.v4,
            IpNet::V6(_) => &mut self.v6,
        };
        let mask = to_bits(network.netmask());
        let index = groups.partition_point(|group| group.mask > mask);
        if groups.get(index).is_none_or(|group| group.mask != mask) {
            let values = HashMap::default();
            groups.insert(index, SameLengthNetworks { mask, values });
        }
        let entry = groups[index].values.entry(to_bits(network.network()));
        entry.or_insert_with(create)
    }

    /// Iterates over the values of the networks that contain `address`, narrowest first. An
    /// IPv4-mapped address counts as an IPv4 address.
    #[inline]
    pub fn containing(&self, address: IpAddr) -> impl Iterator<Item = &T> {
        let address = address.to_canonical();
        let groups = if address.is_ipv4() {
            &self.v4
        } else {
            &self.v6
        };
        let bits = to_bits(address);
        groups
            .iter()
            .filter_map(move |group| group.values.get(&(bits & group.mask)))
    }

    /// Iterates over all values, in no particular order.
    pub fn values(&self) -> impl Iterator<Item = &T> {
        self.v4
            .iter()
            .chain(&self.v6)
            .flat_map(|group| group.values.values())
    }

    /// Returns whether the map contains no network.
    pub fn is_empty(&self) -> bool {
        self.v4.is_empty() && self.v6.is_empty()
    }
}

impl<T> Default for NetworkMap<T> {
    fn default() -> Self {
        Self {
            v4: Vec::new(),
            v6: Vec::new(),
        }
    }
}

#[inline]
fn to_bits(address: IpAddr) -> u128 {
    match address {
        IpAddr::V4(v4) => v4.to_bits().into(),
        IpAddr::V6(v6) => v6.to_bits(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn containing_networks_are_found_narrowest_first() {
        let mut map = NetworkMap::default();
        for network in [
            "10.0.0.0/8",
            "10.1.2.3/32",
            "0.0.0.0/0",
            "10.1.9.9/16",
            "fd00::/8",
        ] {
            map.get_or_insert_with(network.parse().unwrap(), || network);
        }
        for (address, expected) in [
            (
                "10.1.2.3",
                &["10.1.2.3/32", "10.1.9.9/16", "10.0.0.0/8", "0.0.0.0/0"][..],
            ),
            ("::ffff:10.2.0.1", &["10.0.0.0/8", "0.0.0.0/0"]),
            ("fd00::1", &["fd00::/8"]),
            ("::1", &[]),
        ] {
            let found: Vec<&str> = map.containing(address.parse().unwrap()).copied().collect();
            assert_eq!(found, expected, "{address}");
        }
    }
}
