//! Encoding and decoding of socket control messages (cmsg(3)). Each has a length, a level, a type
//! and data, padded to a multiple of the size of the length field.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use nix::libc;

/// The socket control messages (ancillary data) that apply to all datagrams of one send call.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SendControlMessages {
    /// The source address; `None` lets the kernel choose.
    pub local: Option<LocalAddress>,
    /// The segment size in octets for segmentation offload (`UDP_SEGMENT`, udp(7)); 0 disables it.
    pub segment: u16,
}

/// The address of this host that a datagram was sent to, or leaves from
/// (`IP_PKTINFO`, ip(7); RFC 3542 §6.1, §6.2).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LocalAddress {
    /// The IP address, in the socket's address family.
    pub ip: IpAddr,
    /// The interface index for a link-local address. Otherwise 0, which leaves the choice to the
    /// routing table.
    pub interface: u32,
}

/// A fixed-size buffer of encoded control messages.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ControlMessageBuffer {
    bytes: [u8; CONTROL_CAPACITY],
    /// The number of bytes in use.
    used: usize,
}

/// The decoded control messages of a received datagram.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ReceivedControlMessages {
    /// The destination address of the datagram.
    pub(crate) local: Option<LocalAddress>,
    /// The size of each datagram, if the kernel coalesced several (`UDP_GRO`).
    pub(crate) segment: Option<usize>,
}

impl SendControlMessages {
    /// Encodes the control messages.
    pub(crate) fn write(self) -> ControlMessageBuffer {
        let mut octets = ControlMessageBuffer {
            bytes: [0; CONTROL_CAPACITY],
            used: 0,
        };
        if let Some(local) = self.local {
            local.write(&mut octets);
        }
        if self.segment > 0 {
            let segment = self.segment.to_ne_bytes();
            octets.push(libc::SOL_UDP, libc::UDP_SEGMENT, &segment);
        }
        octets
    }
}

impl LocalAddress {
    /// Appends this source address as a packet info control message. For an IPv4 client, an IPv6
    /// socket accepts either form; the IPv4 form is shorter, so the kernel can keep it on its stack
    /// without allocating.
    fn write(self, octets: &mut ControlMessageBuffer) {
        match self.ip.to_canonical() {
            // `in_pktinfo`: interface, source address, and the destination address, which is used
            // only on receive.
            IpAddr::V4(ip) => {
                let mut info = [0; 12];
                info[4..8].copy_from_slice(&ip.octets());
                octets.push(libc::IPPROTO_IP, libc::IP_PKTINFO, &info);
            }
            IpAddr::V6(ip) => {
                let mut info = [0; 20];
                info[..16].copy_from_slice(&ip.octets());
                info[16..].copy_from_slice(&self.interface.to_ne_bytes());
                octets.push(libc::IPPROTO_IPV6, libc::IPV6_PKTINFO, &info);
            }
        }
    }

    /// Reads the destination address from an `in_pktinfo`.
    fn v4(info: &[u8]) -> Option<Self> {
        let ip: [u8; 4] = *info.get(8..)?.first_chunk()?;
        Some(Self {
            ip: Ipv4Addr::from(ip).into(),
            interface: 0,
        })
    }

    /// Reads the destination address from an `in6_pktinfo`.
    fn v6(info: &[u8]) -> Option<Self> {
        let ip = Ipv6Addr::from(*info.first_chunk::<16>()?);
        let interface = u32::from_ne_bytes(*info.get(16..)?.first_chunk()?);
        Some(Self {
            ip: ip.into(),
            interface: if ip.is_unicast_link_local() {
                interface
            } else {
                0
            },
        })
    }
}

impl ControlMessageBuffer {
    pub(crate) fn as_slice(&self) -> &[u8] {
        self.bytes.get(..self.used).unwrap_or_default()
    }

    /// Adds a control message, if it fits.
    fn push(&mut self, level: i32, kind: i32, data: &[u8]) {
        let length = HEADER + data.len();
        let end = self.used + length.next_multiple_of(ALIGN);
        let Some(room) = self.bytes.get_mut(self.used..end) else {
            return;
        };
        let (head, rest) = room.split_at_mut(HEADER);
        head[..ALIGN].copy_from_slice(&length.to_ne_bytes());
        head[ALIGN..ALIGN + 4].copy_from_slice(&level.to_ne_bytes());
        head[ALIGN + 4..].copy_from_slice(&kind.to_ne_bytes());
        rest[..data.len()].copy_from_slice(data);
        self.used = end;
    }
}

impl ReceivedControlMessages {
    /// Decodes control messages, skipping unknown ones and stopping at a malformed one.
    #[inline]
    pub(crate) fn read(mut octets: &[u8]) -> Self {
        let mut info = Self::default();
        while let Some((head, _)) = octets.split_at_checked(HEADER) {
            let (length, rest) = head.split_at(ALIGN);
            let length = length.first_chunk().copied().map(usize::from_ne_bytes);
            let Some(data) = length.and_then(|length| octets.get(HEADER..length)) else {
                break;
            };
            let number = |octets: &[u8]| octets.first_chunk().copied().map(i32::from_ne_bytes);
            match (number(rest), number(&rest[4..])) {
                (Some(libc::IPPROTO_IP), Some(libc::IP_PKTINFO)) => {
                    info.local = LocalAddress::v4(data);
                }
                (Some(libc::IPPROTO_IPV6), Some(libc::IPV6_PKTINFO)) => {
                    info.local = LocalAddress::v6(data);
                }
                (Some(libc::SOL_UDP), Some(libc::UDP_GRO)) => {
                    info.segment = number(data).and_then(|size| usize::try_from(size).ok());
                }
                _ => {}
            }
            let length = (HEADER + data.len()).next_multiple_of(ALIGN);
            octets = octets.get(length..).unwrap_or_default();
        }
        info
    }
}

/// The alignment of control messages in octets.
const ALIGN: usize = size_of::<usize>();

/// The size of a control message header: length, level and type.
const HEADER: usize = ALIGN + 8;

/// The capacity in octets for the control messages of one datagram.
const CONTROL_CAPACITY: usize = 64;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoded_lengths_match_the_system_headers() {
        let v4 = local("192.0.2.1", 0);
        let v6 = local("2001:db8::1", 3);
        for (local, segment, length) in [
            (None, 0, 0),
            (None, 100, space(2)),
            (Some(v4), 0, space(size_of::<libc::in_pktinfo>())),
            (Some(v6), 0, space(size_of::<libc::in6_pktinfo>())),
            (
                Some(v6),
                100,
                space(size_of::<libc::in6_pktinfo>()) + space(2),
            ),
        ] {
            let written = SendControlMessages { local, segment }.write();
            assert_eq!(written.as_slice().len(), length, "{local:?} {segment}");
        }
    }

    #[test]
    fn an_ipv4_mapped_address_is_written_as_ipv4() {
        let of = |text| SendControlMessages {
            local: Some(local(text, 0)),
            segment: 0,
        };
        let plain = of("192.0.2.1").write();
        let mapped = of("::ffff:192.0.2.1").write();
        assert_eq!(plain.as_slice(), mapped.as_slice());
    }

    #[test]
    fn malformed_and_unknown_messages_are_skipped() {
        let mut octets = ControlMessageBuffer {
            bytes: [0; CONTROL_CAPACITY],
            used: 0,
        };
        octets.push(libc::SOL_SOCKET, libc::SO_TIMESTAMP, &[0; 16]);
        octets.push(libc::SOL_UDP, libc::UDP_GRO, &512_i32.to_ne_bytes());
        let info = ReceivedControlMessages::read(octets.as_slice());
        assert_eq!((info.local, info.segment), (None, Some(512)));
        for end in 0..octets.used {
            let info = ReceivedControlMessages::read(&octets.as_slice()[..end]);
            assert!(info.segment.is_none_or(|size| size == 512));
        }
        for length in [0, 1, HEADER - 1, CONTROL_CAPACITY, usize::MAX] {
            let mut broken = octets;
            broken.bytes[..ALIGN].copy_from_slice(&length.to_ne_bytes());
            assert_eq!(
                ReceivedControlMessages::read(broken.as_slice()),
                ReceivedControlMessages::default()
            );
        }
    }

    /// Returns `CMSG_SPACE` for a payload of `length` octets.
    fn space(length: usize) -> usize {
        let length = u32::try_from(length).unwrap();
        #[expect(unsafe_code, reason = "the macro of the system headers")]
        // SAFETY: the macro only does arithmetic on its argument.
        let space = unsafe { libc::CMSG_SPACE(length) };
        usize::try_from(space).unwrap()
    }

    fn local(ip: &str, interface: u32) -> LocalAddress {
        LocalAddress {
            ip: ip.parse().unwrap(),
            interface,
        }
    }
}
