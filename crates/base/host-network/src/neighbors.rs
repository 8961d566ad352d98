//! The kernel's neighbor table, which has the link-layer addresses of the hosts on this host's links.

use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use portolan_proto::address_from_rdata;

use crate::netlink::{NetlinkSocket, find_attribute, push_attribute};

/// A connection to the kernel for lookups of single routes and neighbors.
#[derive(Debug)]
pub struct NeighborTable {
    socket: NetlinkSocket,
}

/// The neighbor to which the kernel hands a packet: its destination, or a router.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct NextHop {
    /// The index of the interface.
    pub interface: u32,
    /// The neighbor's address.
    pub address: IpAddr,
}

/// The kernel's state of a neighbor's link-layer address (RFC 4861 §7.3.2).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NeighborState {
    /// The address is known or not needed, so packets leave at once.
    Resolved,
    /// The kernel is asking for the address, and queues packets meanwhile.
    Incomplete,
    /// The neighbor did not answer. The next packet makes the kernel ask again.
    Failed,
    /// The kernel has not asked yet.
    Absent,
}

/// An entry of the neighbor table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NeighborEntry<'a> {
    /// The neighbor.
    pub hop: NextHop,
    /// Its state.
    pub state: NeighborState,
    /// Its link-layer address, if that is known.
    pub link_address: Option<&'a [u8]>,
    /// The time since the neighbor last proved that it has the address, while the kernel still relies on that.
    pub confirmation_age: Option<Duration>,
}

// Message types, attributes and values from rtnetlink(7).
const RTM_GETROUTE: u16 = 26;
const RTM_GETNEIGH: u16 = 30;
const RTA_DST: u16 = 1;
const RTA_SRC: u16 = 2;
const RTA_OIF: u16 = 4;
const RTA_GATEWAY: u16 = 5;
const RTA_VIA: u16 = 18;
const RTN_UNICAST: u8 = 1;
const NDA_DST: u16 = 1;
const NDA_LLADDR: u16 = 2;
const NDA_CACHEINFO: u16 = 3;
const NUD_NONE: u16 = 0x00;
const NUD_INCOMPLETE: u16 = 0x01;
const NUD_REACHABLE: u16 = 0x02;
const NUD_FAILED: u16 = 0x20;
const NUD_PERMANENT: u16 = 0x80;
const AF_INET: u8 = 2;
const AF_INET6: u8 = 10;

/// The unit of the times in `nda_cacheinfo`.
const CLOCK_TICK: Duration = Duration::from_millis(10);

/// The size in octets of `rtmsg` and of `ndmsg`, which precede the attributes.
const HEADER_LEN: usize = 12;

/// Calls `visit` with each IPv4 and IPv6 neighbor in this thread's network namespace.
///
/// # Errors
///
/// Fails if a sandbox forbids netlink.
pub fn for_each_neighbor(mut visit: impl FnMut(NeighborEntry<'_>)) -> io::Result<()> {
    NetlinkSocket::open()?.dump(RTM_GETNEIGH, &[0; HEADER_LEN], |body| {
        if let Some(entry) = parse_neighbor(body) {
            visit(entry);
        }
    })
}

impl NeighborTable {
    /// Opens the table of this thread's network namespace.
    ///
    /// # Errors
    ///
    /// Fails if a sandbox forbids netlink.
    pub fn open() -> io::Result<Self> {
        NetlinkSocket::open().map(|socket| Self { socket })
    }

    /// Returns the next hop of a packet, or `None` if it is for this host. `interface` is 0 unless the
    /// destination is link-local.
    ///
    /// # Errors
    ///
    /// Fails if there is no route.
    pub fn next_hop(
        &mut self,
        source: Option<IpAddr>,
        destination: IpAddr,
        interface: u32,
    ) -> io::Result<Option<NextHop>> {
        let mut request = vec![family(destination)];
        request.resize(HEADER_LEN, 0);
        push_address(&mut request, RTA_DST, destination);
        push_attribute(&mut request, RTA_OIF, &interface.to_ne_bytes());
        if let Some(source) = source {
            push_address(&mut request, RTA_SRC, source);
        }
        let route = self.socket.get(RTM_GETROUTE, &request)?;
        Ok(parse_next_hop(route, destination))
    }

    /// Returns the state of a neighbor.
    ///
    /// # Errors
    ///
    /// Fails if its interface is gone.
    pub fn state(&mut self, hop: NextHop) -> io::Result<NeighborState> {
        let state = self.state_of_entry(hop)?;
        if state != NeighborState::Absent || hop.address.is_ipv6() {
            return Ok(state);
        }
        // A point-to-point interface, such as a tunnel, has one entry for all IPv4 addresses.
        self.state_of_entry(NextHop {
            address: Ipv4Addr::UNSPECIFIED.into(),
            ..hop
        })
    }

    fn state_of_entry(&mut self, hop: NextHop) -> io::Result<NeighborState> {
        match self.socket.get(RTM_GETNEIGH, &neighbor_request(hop)) {
            Ok(body) => Ok(parse_neighbor(body).map_or(NeighborState::Absent, |entry| entry.state)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(NeighborState::Absent),
            // Before version 5.0, Linux only returns the whole table.
            Err(error) if error.kind() == io::ErrorKind::Unsupported => state_in_dump(hop),
            Err(error) => Err(error),
        }
    }
}

fn state_in_dump(hop: NextHop) -> io::Result<NeighborState> {
    let mut state = NeighborState::Absent;
    for_each_neighbor(|entry| {
        if entry.hop == hop {
            state = entry.state;
        }
    })?;
    Ok(state)
}

fn neighbor_request(hop: NextHop) -> Vec<u8> {
    let mut request = vec![family(hop.address), 0, 0, 0];
    request.extend(hop.interface.to_ne_bytes());
    request.resize(HEADER_LEN, 0);
    push_address(&mut request, NDA_DST, hop.address);
    request
}

fn parse_neighbor(body: &[u8]) -> Option<NeighborEntry<'_>> {
    let (header, attributes) = body.split_first_chunk::<HEADER_LEN>()?;
    let [.., i0, i1, i2, i3, s0, s1, _flags, _kind] = *header;
    let hop = NextHop {
        interface: u32::from_ne_bytes([i0, i1, i2, i3]),
        address: address_from_rdata(find_attribute(attributes, NDA_DST)?)?,
    };
    let number = u16::from_ne_bytes([s0, s1]);
    let state = match number {
        NUD_NONE => NeighborState::Absent,
        NUD_INCOMPLETE => NeighborState::Incomplete,
        NUD_FAILED => NeighborState::Failed,
        _ => NeighborState::Resolved,
    };
    let confirmation_age = match number {
        NUD_PERMANENT => Some(Duration::ZERO),
        NUD_REACHABLE => find_attribute(attributes, NDA_CACHEINFO)
            .and_then(<[u8]>::first_chunk)
            .map(|ticks| CLOCK_TICK * u32::from_ne_bytes(*ticks)),
        _ => None,
    };
    Some(NeighborEntry {
        hop,
        state,
        link_address: find_attribute(attributes, NDA_LLADDR),
        confirmation_age,
    })
}

fn parse_next_hop(route: &[u8], destination: IpAddr) -> Option<NextHop> {
    let (header, attributes) = route.split_first_chunk::<HEADER_LEN>()?;
    let [.., kind, _, _, _, _] = *header;
    if kind != RTN_UNICAST {
        return None;
    }
    let interface = u32::from_ne_bytes(*find_attribute(attributes, RTA_OIF)?.first_chunk()?);
    // A router of the other address family comes after the number of that family.
    let router = find_attribute(attributes, RTA_GATEWAY)
        .or_else(|| find_attribute(attributes, RTA_VIA)?.get(2..))
        .and_then(address_from_rdata);
    Some(NextHop {
        interface,
        address: router.unwrap_or(destination),
    })
}

fn push_address(body: &mut Vec<u8>, kind: u16, address: IpAddr) {
    match address {
        IpAddr::V4(v4) => push_attribute(body, kind, &v4.octets()),
        IpAddr::V6(v6) => push_attribute(body, kind, &v6.octets()),
    }
}

fn family(address: IpAddr) -> u8 {
    if address.is_ipv4() { AF_INET } else { AF_INET6 }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOP: NextHop = NextHop {
        interface: 7,
        address: IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)),
    };

    #[test]
    fn only_three_states_of_the_kernel_keep_a_packet_from_leaving() {
        for (number, state) in [
            (NUD_NONE, NeighborState::Absent),
            (NUD_INCOMPLETE, NeighborState::Incomplete),
            (NUD_FAILED, NeighborState::Failed),
            // Reachable, stale, probing, and without ARP.
            (0x02, NeighborState::Resolved),
            (0x04, NeighborState::Resolved),
            (0x10, NeighborState::Resolved),
            (0x40, NeighborState::Resolved),
        ] {
            let mut body = neighbor_request(HOP);
            body[8..10].copy_from_slice(&number.to_ne_bytes());

            let entry = parse_neighbor(&body).unwrap();

            assert_eq!((entry.hop, entry.state), (HOP, state));
        }
    }

    #[test]
    fn a_stale_entry_is_not_confirmed() {
        for (number, age) in [
            (NUD_REACHABLE, Some(Duration::from_secs(3))),
            (NUD_PERMANENT, Some(Duration::ZERO)),
            (0x04, None),
        ] {
            let mut body = neighbor_request(HOP);
            body[8..10].copy_from_slice(&number.to_ne_bytes());
            push_attribute(&mut body, NDA_CACHEINFO, &300_u32.to_ne_bytes());

            assert_eq!(parse_neighbor(&body).unwrap().confirmation_age, age);
        }
    }

    #[test]
    fn the_next_hop_is_the_router_if_the_route_has_one() {
        let destination = IpAddr::from([198, 51, 100, 9]);
        let mut route = vec![0; HEADER_LEN];
        route[7] = RTN_UNICAST;
        push_attribute(&mut route, RTA_OIF, &HOP.interface.to_ne_bytes());
        let direct = parse_next_hop(&route, destination).unwrap();
        push_address(&mut route, RTA_GATEWAY, HOP.address);

        assert_eq!(direct.address, destination);
        assert_eq!(parse_next_hop(&route, destination), Some(HOP));
    }

    #[test]
    fn a_packet_for_this_host_has_no_next_hop() {
        let own = Ipv4Addr::LOCALHOST.into();
        let mut table = NeighborTable::open().unwrap();

        assert_eq!(table.next_hop(Some(own), own, 0).unwrap(), None);
    }

    #[test]
    fn a_lookup_and_a_dump_agree_about_a_missing_neighbor() {
        let hop = NextHop {
            interface: 1,
            ..HOP
        };
        let mut table = NeighborTable::open().unwrap();

        assert_eq!(table.state_of_entry(hop).unwrap(), NeighborState::Absent);
        assert_eq!(state_in_dump(hop).unwrap(), NeighborState::Absent);
    }
}
