//! Rate-limits how often discovered peers are reported and answered.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::Instant;

use super::DiscoveredPeer;
use super::packet::{DiscoveryPacket, DiscoveryPacketSender};

/// The peers recently discovered by broadcast, used to rate-limit the replies to them and the
/// reports of them to the cluster task.
#[derive(Debug)]
pub(super) struct SeenPeers {
    /// Our own datagram, for recognizing its echo.
    own: DiscoveryPacket,
    peers: BTreeMap<SocketAddr, PeerDiscoveryTimes>,
}

/// The times at which a member discovered by broadcast was last reported to the cluster task and
/// last sent a reply.
#[derive(Clone, Copy, Debug)]
struct PeerDiscoveryTimes {
    reported: Instant,
    answered: Instant,
}

/// What the rate limits allow in response to a peer's datagram.
struct DueResponses {
    should_report: bool,
    should_answer: bool,
}

/// The minimum interval between two reports of the same discovered member to the cluster task.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// The minimum interval between two replies to the same member, which also receives our broadcast
/// every five seconds.
const REPLY_INTERVAL: Duration = Duration::from_secs(60);

/// Maximum number of remembered peers.
const MAX_REMEMBERED: usize = 256;

impl SeenPeers {
    pub(super) fn new(own: DiscoveryPacket) -> Self {
        Self {
            own,
            peers: BTreeMap::new(),
        }
    }

    /// Handles a discovery datagram, and reports its sender to the cluster task unless
    /// rate-limited. Returns whether to reply, or `None` if the datagram is ignored or not from
    /// another member.
    pub(super) fn on_datagram(
        &mut self,
        octets: &[u8],
        from: SocketAddr,
        now: Instant,
        discovered: &mpsc::Sender<DiscoveredPeer>,
    ) -> Option<bool> {
        let packet =
            DiscoveryPacket::parse(octets).filter(|packet| !packet.has_same_sender(&self.own))?;
        let address = SocketAddr::new(from.ip().to_canonical(), packet.port());
        let peer = match packet.sender()? {
            DiscoveryPacketSender::Member(id) => DiscoveredPeer::Member { id, address },
            DiscoveryPacketSender::Joyride(name) => DiscoveredPeer::Joyride { name, address },
        };
        let is_member = matches!(peer, DiscoveredPeer::Member { .. });
        let due = self.take_due_responses(address, now)?;
        if due.should_report && discovered.try_send(peer).is_err() {
            // The channel is full; the peer's next broadcast reports it.
            self.peers.remove(&address);
        }
        is_member.then_some(due.should_answer)
    }

    /// Returns whether to report a peer and whether to reply to it, or `None` if too many peers
    /// are remembered.
    fn take_due_responses(&mut self, address: SocketAddr, now: Instant) -> Option<DueResponses> {
        let age = |at: Instant| now.saturating_duration_since(at);
        if let Some(times) = self.peers.get_mut(&address) {
            let should_report = age(times.reported) >= REPORT_INTERVAL;
            let should_answer = age(times.answered) >= REPLY_INTERVAL;
            if should_report {
                times.reported = now;
            }
            if should_answer {
                times.answered = now;
            }
            return Some(DueResponses {
                should_report,
                should_answer,
            });
        }

        if self.peers.len() >= MAX_REMEMBERED {
            self.peers
                .retain(|_, times| age(times.reported) < REPLY_INTERVAL);
        }
        (self.peers.len() < MAX_REMEMBERED).then(|| {
            let times = PeerDiscoveryTimes {
                reported: now,
                answered: now,
            };
            self.peers.insert(address, times);
            DueResponses {
                should_report: true,
                should_answer: true,
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use portolan_replication::MemberId;

    use super::*;

    #[test]
    fn member_reports_and_replies_are_rate_limited() {
        let (mut peers, discovered, mut reports) = fixture();
        let now = Instant::now();
        let packet = DiscoveryPacket::new(&MemberId::new("a", 1), 7_946).encode();
        let mut answers = 0;
        for n in 0..1_000 {
            let at = now + Duration::from_millis(100) * n;
            answers += u32::from(
                peers
                    .on_datagram(&packet, from(1), at, &discovered)
                    .unwrap(),
            );
            if n % 100 == 0 {
                let member = reports.try_recv().unwrap();
                let address = "192.0.2.1:7946".parse().unwrap();
                let id = MemberId::new("a", 1);
                assert_eq!(member, DiscoveredPeer::Member { id, address });
            }
            if n % 100 == 99 {
                assert_eq!(std::iter::from_fn(|| reports.try_recv().ok()).count(), 9);
            }
        }
        assert_eq!(answers, 2);
    }

    #[test]
    fn own_datagrams_are_recognized_by_number_not_by_name() {
        let (mut peers, discovered, mut reports) = fixture();
        let now = Instant::now();
        let own = DiscoveryPacket::new(&MemberId::new("me", 9), 1).encode();
        assert_eq!(peers.on_datagram(&own, from(1), now, &discovered), None);
        assert!(reports.try_recv().is_err());
        let same_name = DiscoveryPacket::new(&MemberId::new("me", 10), 1).encode();
        assert_eq!(
            peers.on_datagram(&same_name, from(1), now, &discovered),
            Some(true)
        );
        assert!(reports.try_recv().is_ok());
    }

    #[test]
    fn joyride_server_is_reported_at_most_once_a_second_and_gets_no_reply() {
        let (mut peers, discovered, mut reports) = fixture();
        let packet = br#"{"m":"COREDNS-CLUSTER","n":"node1","p":7946}"#;
        for n in 0..10 {
            let at = Instant::now() + Duration::from_millis(50) * n;
            assert_eq!(peers.on_datagram(packet, from(1), at, &discovered), None);
        }
        let address = "192.0.2.1:7946".parse().unwrap();
        let name = "node1".to_owned();
        assert_eq!(
            reports.try_recv(),
            Ok(DiscoveredPeer::Joyride { name, address })
        );
        assert!(reports.try_recv().is_err());
    }

    #[test]
    fn remembered_senders_are_bounded() {
        let (mut peers, discovered, _reports) = fixture();
        let now = Instant::now();
        for n in 1..5_000_u16 {
            let member = DiscoveryPacket::new(&MemberId::new("a", n.into()), n).encode();
            peers.on_datagram(&member, from(1), now, &discovered);
            let joyride = format!(r#"{{"m":"COREDNS-CLUSTER","n":"a","p":{n}}}"#);
            peers.on_datagram(joyride.as_bytes(), from(1), now, &discovered);
        }
        assert!(peers.peers.len() <= MAX_REMEMBERED);
    }

    fn fixture() -> (
        SeenPeers,
        mpsc::Sender<DiscoveredPeer>,
        mpsc::Receiver<DiscoveredPeer>,
    ) {
        let (sender, receiver) = mpsc::channel(16);
        (
            SeenPeers::new(DiscoveryPacket::new(&MemberId::new("me", 9), 1)),
            sender,
            receiver,
        )
    }

    fn from(n: u8) -> SocketAddr {
        SocketAddr::from(([192, 0, 2, n], 40_000))
    }
}
