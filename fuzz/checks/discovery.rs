//! Checks discovery packets: the sender has a printable name of bounded length, and encoding is
//! lossless.

use portolan_replication::{MAX_NAME, MemberId};

use super::{DiscoveryPacket, DiscoveryPacketSender, MAX_PACKET_SIZE};

/// Treats the input as a datagram, and as the name of a member that sends one. Returns
/// whether the datagram has a sender.
pub(crate) fn check(input: &[u8]) -> bool {
    announce(&MemberId::new(&String::from_utf8_lossy(input), u64::MAX), 1);
    let Some(packet) = DiscoveryPacket::parse(input) else {
        return false;
    };
    assert!(input.len() <= MAX_PACKET_SIZE && packet.port() != 0);
    assert_eq!(
        DiscoveryPacket::parse(&packet.encode()).as_ref(),
        Some(&packet)
    );
    let name = match packet.sender() {
        None => return false,
        Some(DiscoveryPacketSender::Joyride(name)) => name,
        Some(DiscoveryPacketSender::Member(id)) => {
            assert!(packet.has_same_sender(&packet));
            announce(&id, packet.port());
            id.name().to_owned()
        }
    };
    assert!(name.len() <= MAX_NAME && !name.contains(char::is_control));
    true
}

/// Checks that other members recognize the packet of this one.
fn announce(id: &MemberId, port: u16) {
    assert_eq!(MemberId::parse(id.as_str()).as_ref(), Some(id));
    let packet = DiscoveryPacket::parse(&DiscoveryPacket::new(id, port).encode())
        .expect("our own packet is valid");
    assert_eq!(
        packet.sender(),
        Some(DiscoveryPacketSender::Member(id.clone()))
    );
    assert_eq!(packet.port(), port);
}
