//! In-place reordering of the address records of a message.

use std::collections::BTreeMap;
use std::net::IpAddr;

use super::{Message, Section};
use crate::{Name, Rtype};

/// The section, owner and type that identify an address RRset.
type AddressRrsetKey = (Section, Name, Rtype);

/// The addresses of one A or AAAA RRset in a message.
#[derive(Default)]
struct AddressRrset {
    /// The RDATA offset of each address.
    at: Vec<usize>,
    addresses: Vec<IpAddr>,
}

impl Message {
    /// Reorders the addresses of each RRset by the indices that `order` returns. Only the RDATA
    /// moves, so the message's compression pointers stay valid. An RRset is left unchanged if the
    /// indices are not a permutation.
    pub fn reorder_addresses(&mut self, mut order: impl FnMut(&Name, &[IpAddr]) -> Vec<usize>) {
        for ((_, owner, _), set) in self.address_sets() {
            if set.addresses.len() < 2 {
                continue;
            }
            let indices = order(&owner, &set.addresses);
            let mut sorted = indices.clone();
            sorted.sort_unstable();
            if !sorted.into_iter().eq(0..set.addresses.len()) {
                continue;
            }
            for (at, index) in set.at.iter().zip(indices) {
                match set.addresses.get(index) {
                    Some(IpAddr::V4(v4)) => self.overwrite(*at, &v4.octets()),
                    Some(IpAddr::V6(v6)) => self.overwrite(*at, &v6.octets()),
                    None => {}
                }
            }
        }
    }

    /// Groups the A and AAAA records of all sections into RRsets.
    fn address_sets(&self) -> BTreeMap<AddressRrsetKey, AddressRrset> {
        let mut sets: BTreeMap<AddressRrsetKey, AddressRrset> = BTreeMap::new();
        for record in self.records() {
            let address = match record.rtype {
                Rtype::A => <[u8; 4]>::try_from(record.rdata()).map(IpAddr::from),
                Rtype::AAAA => <[u8; 16]>::try_from(record.rdata()).map(IpAddr::from),
                _ => continue,
            };
            let (Ok(address), Some(owner)) = (address, record.owner()) else {
                continue;
            };
            let set = sets
                .entry((record.section, owner, record.rtype))
                .or_default();
            set.at.push(record.rdata_at);
            set.addresses.push(address);
        }
        sets
    }

    fn overwrite(&mut self, at: usize, octets: &[u8]) {
        if let Some(target) = self.wire.get_mut(at..at + octets.len()) {
            target.copy_from_slice(octets);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_addresses_are_reordered() {
        let mut wire = b"\0\x01\x80\0\0\x01\0\x02\0\0\0\0\x01a\0\0\x01\0\x01".to_vec();
        for last in [1, 2] {
            wire.extend_from_slice(b"\xc0\x0c\0\x01\0\x01\0\0\0\x3c\0\x04\xc0\0\x02");
            wire.push(last);
        }
        let mut message = Message::parse(wire).unwrap();
        let last = |message: &Message| -> Vec<u8> {
            message
                .records()
                .map(|record| *record.rdata().last().unwrap())
                .collect()
        };
        message.reorder_addresses(|_, _| vec![1, 0]);
        assert_eq!(last(&message), [2, 1]);
        message.reorder_addresses(|_, _| vec![0, 0]);
        assert_eq!(last(&message), [2, 1]);
    }
}
