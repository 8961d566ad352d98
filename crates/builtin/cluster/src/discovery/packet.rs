//! The discovery datagram that members and Joyride servers broadcast.

use portolan_replication::{MAX_NAME, MemberId};
use serde::{Deserialize, Serialize};

/// A broadcast datagram by which cluster members find each other, in the JSON format of Joyride,
/// the DNS server that Portolan replaces.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct DiscoveryPacket {
    /// Always [`MAGIC`].
    m: String,
    /// Name of the sender.
    n: String,
    /// The sender's gossip port.
    p: u16,
    /// The random number that the sender drew at start, in hexadecimal. Joyride servers omit it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    b: Option<String>,
}

/// The sender of a discovery datagram.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum DiscoveryPacketSender {
    Member(MemberId),
    /// A server with this name that runs Joyride, the DNS server that Portolan replaces.
    Joyride(String),
}

/// The value by which Joyride recognizes discovery datagrams.
const MAGIC: &str = "COREDNS-CLUSTER";

pub(super) const MAX_PACKET_SIZE: usize = 512;

impl DiscoveryPacket {
    /// Creates the datagram that the member `me` broadcasts.
    pub(super) fn new(me: &MemberId, port: u16) -> Self {
        let boot = me
            .as_str()
            .rsplit_once('#')
            .map(|(_, boot)| boot.to_owned());
        Self {
            m: MAGIC.to_owned(),
            n: me.name().to_owned(),
            p: port,
            b: boot,
        }
    }

    /// Parses a datagram. Returns `None` if it is invalid.
    pub(super) fn parse(octets: &[u8]) -> Option<Self> {
        // Reject most unrelated traffic before parsing JSON.
        if octets.len() > MAX_PACKET_SIZE || octets.first() != Some(&b'{') {
            return None;
        }
        let packet: Self = serde_json::from_slice(octets).ok()?;
        (packet.m == MAGIC && packet.p != 0).then_some(packet)
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        serde_json::to_vec(self).unwrap_or_default()
    }

    /// Returns the sender's gossip port.
    pub(super) fn port(&self) -> u16 {
        self.p
    }

    /// Returns the sender, or `None` if its name or its random startup number is invalid.
    pub(super) fn sender(&self) -> Option<DiscoveryPacketSender> {
        let Some(boot) = &self.b else {
            let name = MemberId::new(&self.n, 0).name().to_owned();
            return Some(DiscoveryPacketSender::Joyride(name));
        };
        let number = u64::from_str_radix(boot, 16).ok()?;
        let fits = self.n.len() <= MAX_NAME && boot.len() <= 16;
        fits.then(|| DiscoveryPacketSender::Member(MemberId::new(&self.n, number)))
    }

    /// Returns whether both packets come from the same process.
    pub(super) fn has_same_sender(&self, other: &Self) -> bool {
        self.b.is_some() && self.b == other.b
    }
}

#[cfg(test)]
#[path = "../../../../../fuzz/checks/discovery.rs"]
mod fuzz;
#[cfg(test)]
#[path = "../../../../../fuzz/mutations.rs"]
mod mutations;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mutated_packets_have_a_printable_sender_or_none() {
        mutations::run("discovery", 10_000, fuzz::check);
    }

    #[test]
    fn datagram_is_joyride_format_plus_a_number() {
        let packet = DiscoveryPacket::new(&MemberId::new("node1", 0xab), 7_946);
        let text = String::from_utf8(packet.encode()).unwrap();
        let expected = r#"{"m":"COREDNS-CLUSTER","n":"node1","p":7946,"b":"00000000000000ab"}"#;
        assert_eq!(text, expected);
        assert_eq!(
            DiscoveryPacket::parse(text.as_bytes()),
            Some(packet.clone())
        );
        let id = MemberId::new("node1", 0xab);
        assert_eq!(packet.sender(), Some(DiscoveryPacketSender::Member(id)));
        assert!(packet.has_same_sender(&DiscoveryPacket::new(&MemberId::new("other", 0xab), 1)));
        assert!(
            !packet.has_same_sender(&DiscoveryPacket::new(&MemberId::new("node1", 0xac), 7_946))
        );
    }

    #[test]
    fn datagram_without_a_number_is_from_joyride() {
        let packet =
            DiscoveryPacket::parse(br#"{"m":"COREDNS-CLUSTER","n":"no\nde","p":7946}"#).unwrap();
        assert_eq!(
            packet.sender(),
            Some(DiscoveryPacketSender::Joyride("node".to_owned()))
        );
        assert!(!packet.has_same_sender(&packet));
    }

    #[test]
    fn malformed_datagrams_are_rejected() {
        let long = format!(
            r#"{{"m":"COREDNS-CLUSTER","n":"{}","p":1}}"#,
            "x".repeat(MAX_PACKET_SIZE)
        );
        let table = [
            "",
            "{",
            "[]",
            r#"{"m":"OTHER","n":"a","p":1}"#,
            r#"{"m":"COREDNS-CLUSTER","n":"a","p":0}"#,
            r#"{"m":"COREDNS-CLUSTER","n":"a","p":70000}"#,
            r#"{"m":"COREDNS-CLUSTER","n":"a"}"#,
            r#" {"m":"COREDNS-CLUSTER","n":"a","p":1}"#,
            &long,
        ];
        for text in table {
            assert_eq!(DiscoveryPacket::parse(text.as_bytes()), None, "{text}");
        }
        for boot in ["", "x", "-1", "00000000000000000"] {
            let text = format!(r#"{{"m":"COREDNS-CLUSTER","n":"a","p":1,"b":"{boot}"}}"#);
            let packet = DiscoveryPacket::parse(text.as_bytes()).unwrap();
            assert_eq!(packet.sender(), None, "{boot}");
        }
    }
}
