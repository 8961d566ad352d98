//! Reads the kernel's neighbor table, which has the MAC addresses of the hosts on this host's links.

use std::io;
use std::net::IpAddr;
use std::os::fd::AsRawFd as _;

use nix::sys::socket::{
    AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, recv, send, socket,
};
use portolan_proto::address_from_rdata;

use crate::mac::MacAddress;

/// An entry of the neighbor table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Neighbor {
    pub(crate) address: IpAddr,
    /// The MAC address, or `None` while the kernel is waiting for it.
    pub(crate) mac: Option<MacAddress>,
}

/// The maximum number of entries that are read.
const MAX_NEIGHBORS: usize = 16_384;

// Message types, flags, attributes and states from netlink(7) and rtnetlink(7).
const RTM_NEWNEIGH: u16 = 28;
const RTM_GETNEIGH: u16 = 30;
const NLMSG_ERROR: u16 = 2;
const NLMSG_DONE: u16 = 3;
const NLM_F_REQUEST_DUMP: u16 = 0x0301;
const NDA_DST: u16 = 1;
const NDA_LLADDR: u16 = 2;
const NUD_INCOMPLETE: u16 = 0x01;

/// The sizes in octets of `nlmsghdr`, and of the `ndmsg` that follows it.
const MESSAGE_HEADER_LEN: usize = 16;
const NEIGHBOR_HEADER_LEN: usize = 12;

/// Returns the IPv4 and IPv6 neighbors in this thread's network namespace. This needs no privilege.
pub(crate) fn read() -> io::Result<Vec<Neighbor>> {
    let socket = socket(
        AddressFamily::Netlink,
        SockType::Raw,
        // The kernel writes each part of a dump during the preceding call, so none has to wait.
        SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK,
        SockProtocol::NetlinkRoute,
    )?;
    let length = MESSAGE_HEADER_LEN + NEIGHBOR_HEADER_LEN;
    let mut request = Vec::with_capacity(length);
    request.extend(u32::try_from(length).unwrap_or_default().to_ne_bytes());
    request.extend(RTM_GETNEIGH.to_ne_bytes());
    request.extend(NLM_F_REQUEST_DUMP.to_ne_bytes());
    request.resize(length, 0);
    send(socket.as_raw_fd(), &request, MsgFlags::empty())?;
    let mut neighbors = Vec::new();
    let mut buffer = vec![0; 32 << 10];
    while neighbors.len() < MAX_NEIGHBORS {
        let length = recv(socket.as_raw_fd(), &mut buffer, MsgFlags::empty())?;
        let messages = buffer.get(..length).unwrap_or_default();
        if messages.is_empty() || parse_messages(messages, &mut neighbors)? {
            break;
        }
    }
    Ok(neighbors)
}

/// Adds the entries in one datagram to `neighbors`. Returns whether it ends the dump.
fn parse_messages(mut messages: &[u8], neighbors: &mut Vec<Neighbor>) -> io::Result<bool> {
    while let Some(&[l0, l1, l2, l3, t0, t1]) = messages.first_chunk() {
        let length = usize::try_from(u32::from_ne_bytes([l0, l1, l2, l3])).unwrap_or_default();
        let body = messages
            .get(MESSAGE_HEADER_LEN..length)
            .ok_or(io::ErrorKind::InvalidData)?;
        match u16::from_ne_bytes([t0, t1]) {
            NLMSG_DONE => return Ok(true),
            NLMSG_ERROR => {
                let code = i32::from_ne_bytes(body.first_chunk().copied().unwrap_or_default());
                return Err(io::Error::from_raw_os_error(code.saturating_neg()));
            }
            RTM_NEWNEIGH => neighbors.extend(parse_neighbor(body)),
            _ => {}
        }
        messages = messages
            .get(length.next_multiple_of(4)..)
            .unwrap_or_default();
    }
    Ok(false)
}

/// Parses one entry. Returns `None` if it has no MAC address and the kernel is not waiting for one.
fn parse_neighbor(body: &[u8]) -> Option<Neighbor> {
    let (header, attributes) = body.split_first_chunk::<NEIGHBOR_HEADER_LEN>()?;
    let [.., s0, s1, _flags, _kind] = *header;
    let is_incomplete = u16::from_ne_bytes([s0, s1]) & NUD_INCOMPLETE != 0;
    let address = address_from_rdata(find_attribute(attributes, NDA_DST)?)?;
    let mac = find_attribute(attributes, NDA_LLADDR).and_then(MacAddress::from_unicast);
    (mac.is_some() || is_incomplete).then_some(Neighbor { address, mac })
}

fn find_attribute(mut attributes: &[u8], wanted: u16) -> Option<&[u8]> {
    loop {
        let [l0, l1, t0, t1] = *attributes.first_chunk()?;
        let length = usize::from(u16::from_ne_bytes([l0, l1]));
        let value = attributes.get(4..length)?;
        if u16::from_ne_bytes([t0, t1]) == wanted {
            return Some(value);
        }
        attributes = attributes.get(length.next_multiple_of(4)..)?;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(state: u16, attributes: &[(u16, &[u8])]) -> Vec<u8> {
        let mut body = vec![0; 8];
        body.extend(state.to_ne_bytes());
        body.extend([0, 0]);
        for (kind, value) in attributes {
            body.extend(u16::try_from(4 + value.len()).unwrap().to_ne_bytes());
            body.extend(kind.to_ne_bytes());
            body.extend(*value);
            body.resize(body.len().next_multiple_of(4), 0);
        }
        let length = u32::try_from(MESSAGE_HEADER_LEN + body.len()).unwrap();
        let kind = RTM_NEWNEIGH.to_ne_bytes();
        [&length.to_ne_bytes()[..], &kind, &[0; 10], &body].concat()
    }

    #[test]
    fn failed_and_multicast_entries_are_skipped_and_truncated_input_is_safe() {
        let mac = [2, 0, 0, 0, 0, 7];
        let group = [1, 0, 0x5e, 0, 0, 1];
        let messages = [
            message(0x02, &[(NDA_LLADDR, &mac), (NDA_DST, &[192, 0, 2, 7])]),
            message(NUD_INCOMPLETE, &[(NDA_DST, &[192, 0, 2, 8])]),
            message(0x20, &[(NDA_DST, &[192, 0, 2, 9])]),
            message(0x40, &[(NDA_DST, &[224, 0, 0, 1]), (NDA_LLADDR, &group)]),
        ];
        let messages = messages.concat();
        let mut found = Vec::new();
        assert!(!parse_messages(&messages, &mut found).unwrap());
        let neighbor = |last, mac| Neighbor {
            address: IpAddr::from([192, 0, 2, last]),
            mac,
        };
        let expected = [neighbor(7, Some(MacAddress(mac))), neighbor(8, None)];
        assert_eq!(found, expected);
        for length in 0..messages.len() {
            let mut found = Vec::new();
            let result = parse_messages(&messages[..length], &mut found);
            assert!(!result.unwrap_or(false) && expected.starts_with(&found));
        }
    }

    #[test]
    fn the_kernel_answers_a_dump_request() {
        let neighbors = read().unwrap();
        assert!(neighbors.iter().all(|it| !it.address.is_multicast()));
    }
}
