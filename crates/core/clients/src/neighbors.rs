//! Reads the kernel's neighbor table, which has the MAC addresses of the hosts on this host's links.

use std::io;
use std::net::IpAddr;

use portolan_host_network::{NeighborEntry, NeighborState, for_each_neighbor};

use crate::mac::MacAddress;

/// An entry of the neighbor table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Neighbor {
    pub(crate) address: IpAddr,
    /// The MAC address, or `None` while the kernel is waiting for it.
    pub(crate) mac: Option<MacAddress>,
}

/// The maximum number of entries that are read.
pub(crate) const MAX_NEIGHBORS: usize = 16_384;

/// Returns the IPv4 and IPv6 neighbors in this thread's network namespace. This needs no privilege.
pub(crate) fn read() -> io::Result<Vec<Neighbor>> {
    let mut neighbors = Vec::new();
    for_each_neighbor(|entry| {
        if neighbors.len() < MAX_NEIGHBORS {
            neighbors.extend(from_entry(entry));
        }
    })?;
    Ok(neighbors)
}

/// Returns `None` if the entry has no MAC address and the kernel is not waiting for one.
fn from_entry(entry: NeighborEntry<'_>) -> Option<Neighbor> {
    let address = entry.hop.address;
    let mac = entry.link_address.and_then(MacAddress::from_unicast);
    let is_incomplete = entry.state == NeighborState::Incomplete;
    (mac.is_some() || is_incomplete).then_some(Neighbor { address, mac })
}

#[cfg(test)]
mod tests {
    use portolan_host_network::NextHop;

    use super::*;

    #[test]
    fn failed_and_multicast_entries_are_skipped() {
        let hop = NextHop {
            interface: 2,
            address: IpAddr::from([192, 0, 2, 7]),
        };
        let mac = [2, 0, 0, 0, 0, 7];
        let group = [1, 0, 0x5e, 0, 0, 1];
        for (state, link_address, expected) in [
            (
                NeighborState::Resolved,
                Some(&mac[..]),
                Some(Some(MacAddress(mac))),
            ),
            (NeighborState::Incomplete, None, Some(None)),
            (NeighborState::Failed, None, None),
            (NeighborState::Resolved, Some(&group[..]), None),
        ] {
            let entry = NeighborEntry {
                hop,
                state,
                link_address,
                confirmation_age: None,
            };
            assert_eq!(from_entry(entry).map(|neighbor| neighbor.mac), expected);
        }
    }

    #[test]
    fn the_kernel_answers_a_dump_request() {
        let neighbors = read().unwrap();
        assert!(neighbors.iter().all(|it| !it.address.is_multicast()));
    }
}
