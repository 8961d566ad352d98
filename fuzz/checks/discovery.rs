//! Checks discovery packets: the sender has a printable name of bounded length, and encoding is
//! lossless.

use super::MAX;
use super::Packet;
use super::Sender;
use crate::member::MAX_NAME;
use crate::member::MemberId;

/// Treats the input as a datagram, and as the name of a member that sends one. Returns
/// whether the datagram has a sender.
pub(crate) fn check(input: &[u8]) -> bool {
    announce(&MemberId::new(&String::from_utf8_lossy(input), u64::MAX), 1);
    let Some(packet) = Packet::parse(input) else {
        return false;
    };
    assert!(input.len() <= MAX && packet.port() != 0);
    assert_eq!(Packet::parse(&packet.encode()).as_ref(), Some(&packet));
    let name = match packet.sender() {
        None => return false,
        Some(Sender::Joyride(name)) => name,
        Some(Sender::Member(id)) => {
            assert!(packet.is(&packet));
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
    let packet = Packet::parse(&Packet::new(id, port).encode());
    let packet = packet.expect("our own packet is valid");
    assert_eq!(packet.sender(), Some(Sender::Member(id.clone())));
    assert_eq!(packet.port(), port);
}
