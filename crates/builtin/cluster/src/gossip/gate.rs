//! Admission control for gossip connections and datagrams.

use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use bytes::BytesMut;
use memberlist_proto::{EncryptionAlgorithm, SecretKey};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::{DropCounts, PeerMismatch};
use crate::admission::{AdmissionDecision, HostAdmission, host_key};

/// The admission control that filters and limits traffic at the sockets, before memberlist reads
/// any of it.
pub(super) struct GossipAdmissionGate {
    pub(super) admission: Arc<HostAdmission>,
    /// The octets that every connection and datagram must start with: memberlist's label header
    /// and, if used, its encryption tag.
    prefix: Vec<u8>,
    /// The cluster label, used as additional authenticated data.
    label: Vec<u8>,
    /// Keys that messages may be encrypted with.
    keys: Mutex<Vec<SecretKey>>,
    /// The number of open connections per host.
    open: Mutex<BTreeMap<IpAddr, usize>>,
    /// The total announced length of messages that are still being received.
    announced: AtomicUsize,
    /// The peers recently logged as having different cluster settings, with the time of the log
    /// line.
    logged: Mutex<BTreeMap<IpAddr, Instant>>,
    /// Peers whose connections were refused, with the reason and the time of the last one.
    mismatches: Mutex<BTreeMap<IpAddr, (PeerMismatch, Instant)>>,
    /// The number of rejected connections.
    connections: AtomicU64,
    /// The number of rejected datagrams.
    datagrams: AtomicU64,
    /// The number of messages whose announced length exceeded a limit.
    oversized: AtomicU64,
    /// The number of connections and datagrams from other clusters.
    foreign: AtomicU64,
    /// Addresses that are blocked in both directions, to simulate a partition.
    #[cfg(test)]
    cut: Mutex<Vec<IpAddr>>,
}

/// A permit for one open incoming connection, released on drop.
#[derive(Debug)]
pub(super) struct ConnectionPermit {
    gate: Arc<GossipAdmissionGate>,
    /// The host that the connection is counted against.
    key: IpAddr,
    /// Whether the connection is open only to find out what the peer is, and to tell it that it is refused.
    pub(super) is_stranger: bool,
}

/// A reservation of buffer space for an incoming gossip message of known length, released on drop.
#[derive(Debug)]
pub(super) struct BufferReservation {
    gate: Arc<GossipAdmissionGate>,
    octets: usize,
}

/// The result of comparing the start of a peer's data with our label and encryption prefix.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum GossipPrefixMatch {
    /// The data received so far matches our cluster label and encryption setting.
    Ours,
    /// The peer's cluster label is different or missing.
    Label,
    /// The data begins as that of Joyride does.
    Joyride,
    /// The data is plaintext, but we use encryption.
    Plaintext,
    /// The data is encrypted, but we use none.
    Encrypted,
}

/// Maximum number of concurrent incoming connections.
const MAX_CONNECTIONS: usize = 128;

/// Maximum number of concurrent incoming connections from one host.
const MAX_CONNECTIONS_PER_HOST: usize = 16;

/// The number of open incoming connections from which strangers get no more, so that members find room.
const MAX_CONNECTIONS_FOR_STRANGERS: usize = MAX_CONNECTIONS / 4;

/// Maximum size of a message in octets.
pub(super) const MAX_MESSAGE: usize = 32 << 20;

/// The limit on the total declared length of the messages being received over all connections, in
/// octets.
const MAX_ANNOUNCED: usize = 128 << 20;

/// Messages up to this size do not count against `MAX_ANNOUNCED`.
const SMALL_MESSAGE: usize = 64 << 10;

/// The minimum interval between two log lines about the same address.
const LOG_INTERVAL: Duration = Duration::from_secs(300);

/// Maximum number of remembered peers whose cluster settings differ from ours.
const MAX_MISMATCHED_PEERS: usize = 256;

/// The time for which a refused connection is reported. Peers retry at least every 30 seconds.
const MISMATCH_LIFETIME: Duration = Duration::from_secs(40);

/// The tag with which memberlist introduces a label.
pub(super) const LABELED: u8 = 12;

/// The tag with which memberlist introduces encrypted data.
pub(super) const ENCRYPTED: u8 = 15;

/// The tags with which `hashicorp/memberlist`, which Joyride uses, begins a state exchange that is plain,
/// compressed or encrypted.
const JOYRIDE_TAGS: [u8; 3] = [6, 9, 10];

impl GossipAdmissionGate {
    /// Creates the admission filter for gossip traffic.
    pub(super) fn new(admission: Arc<HostAdmission>, label: &[u8], keys: Vec<SecretKey>) -> Self {
        let encrypted = !keys.is_empty();
        // memberlist limits labels to 253 octets.
        let mut prefix = vec![LABELED, u8::try_from(label.len()).unwrap_or(u8::MAX)];
        prefix.extend_from_slice(label);
        if encrypted {
            prefix.push(ENCRYPTED);
        }
        Self {
            admission,
            prefix,
            label: label.to_vec(),
            keys: Mutex::new(keys),
            open: Mutex::default(),
            announced: AtomicUsize::new(0),
            logged: Mutex::default(),
            mismatches: Mutex::default(),
            connections: AtomicU64::new(0),
            datagrams: AtomicU64::new(0),
            oversized: AtomicU64::new(0),
            foreign: AtomicU64::new(0),
            #[cfg(test)]
            cut: Mutex::default(),
        }
    }

    /// Decides whether traffic may pass to and from this address.
    pub(super) fn decide(&self, ip: IpAddr) -> AdmissionDecision {
        #[cfg(test)]
        if self.cut.lock().contains(&ip.to_canonical()) {
            return AdmissionDecision::OutsideNetworks;
        }
        self.admission.decide(ip)
    }

    /// Returns whether `cluster_networks` allows this address.
    pub(super) fn is_within_networks(&self, ip: IpAddr) -> bool {
        self.decide(ip) != AdmissionDecision::OutsideNetworks
    }

    /// Admits a connection, or counts a rejection and returns `None`.
    pub(super) fn admit(self: &Arc<Self>, ip: IpAddr) -> Option<ConnectionPermit> {
        let decision = self.decide(ip);
        let limit = match decision {
            AdmissionDecision::OutsideNetworks => 0,
            AdmissionDecision::Stranger => MAX_CONNECTIONS_FOR_STRANGERS,
            _ => MAX_CONNECTIONS,
        };
        let key = host_key(ip);
        let mut open = self.open.lock();
        let total: usize = open.values().sum();
        let from_host = open.get(&key).copied().unwrap_or(0);
        let has_room = total < limit && from_host < MAX_CONNECTIONS_PER_HOST;
        if !has_room || !decision.is_admitted() {
            self.connections.fetch_add(1, Ordering::Relaxed);
        }
        if !has_room {
            return None;
        }
        open.insert(key, from_host + 1);
        Some(ConnectionPermit {
            gate: Arc::clone(self),
            key,
            is_stranger: decision == AdmissionDecision::Stranger,
        })
    }

    /// Returns whether a datagram is admitted, and counts it if not.
    pub(super) fn admit_datagram(&self, ip: IpAddr, octets: &[u8]) -> bool {
        let is_ours = self.is_ours(octets);
        let decision = self.decide(ip);
        if is_ours && decision == AdmissionDecision::Stranger {
            self.admission.note_stranger(ip);
        }
        if !decision.is_admitted() {
            self.datagrams.fetch_add(1, Ordering::Relaxed);
            return false;
        }
        if !is_ours {
            self.foreign.fetch_add(1, Ordering::Relaxed);
        }
        is_ours
    }

    /// Reserves buffer space for a message of `octets`. Returns `None` if a limit is exceeded.
    pub(super) fn claim(self: &Arc<Self>, octets: usize) -> Option<BufferReservation> {
        // Small messages are bounded by the connection limit. Exempting them keeps large
        // reservations of unauthenticated peers from blocking joins.
        let counted = if octets <= SMALL_MESSAGE { 0 } else { octets };
        let add_if_room = |total: usize| Some(total + counted).filter(|sum| *sum <= MAX_ANNOUNCED);
        let is_reserved = counted <= MAX_MESSAGE
            && self
                .announced
                .try_update(Ordering::AcqRel, Ordering::Acquire, add_if_room)
                .is_ok();
        if !is_reserved {
            self.oversized.fetch_add(1, Ordering::Relaxed);
            return None;
        }
        Some(BufferReservation {
            gate: Arc::clone(self),
            octets: counted,
        })
    }

    /// Compares the start of `octets` with our cluster label and encryption prefix. Data that is
    /// too short to decide counts as matching.
    pub(super) fn match_prefix(&self, octets: &[u8]) -> GossipPrefixMatch {
        if octets.first().is_some_and(|tag| JOYRIDE_TAGS.contains(tag)) {
            return GossipPrefixMatch::Joyride;
        }
        let compared = self.prefix.len().min(octets.len());
        let agree_up_to = |length: usize| self.prefix.get(..length) == octets.get(..length);
        let we_encrypt = self.prefix.last() == Some(&ENCRYPTED);

        if !agree_up_to(compared) {
            let differs_only_in_last_octet =
                compared == self.prefix.len() && agree_up_to(compared.saturating_sub(1));
            if we_encrypt && differs_only_in_last_octet {
                return GossipPrefixMatch::Plaintext;
            }
            return GossipPrefixMatch::Label;
        }
        if !we_encrypt && octets.get(self.prefix.len()) == Some(&ENCRYPTED) {
            return GossipPrefixMatch::Encrypted;
        }
        GossipPrefixMatch::Ours
    }

    /// Returns whether `octets` is long enough to compare with our cluster label and encryption
    /// prefix.
    pub(super) fn has_full_prefix(&self, octets: &[u8]) -> bool {
        octets.len() > self.prefix.len()
    }

    /// Returns whether `octets` begins with our whole cluster label and encryption prefix.
    pub(super) fn is_ours(&self, octets: &[u8]) -> bool {
        self.has_full_prefix(octets) && self.match_prefix(octets) == GossipPrefixMatch::Ours
    }

    /// Counts traffic from outside our cluster, and logs it with a rate limit.
    pub(super) fn report_foreign(&self, ip: IpAddr, opening: GossipPrefixMatch) {
        self.foreign.fetch_add(1, Ordering::Relaxed);
        let reason = match opening {
            GossipPrefixMatch::Ours => "it uses a different cluster secret",
            GossipPrefixMatch::Label | GossipPrefixMatch::Joyride => {
                "it belongs to another cluster, or is not a cluster member"
            }
            GossipPrefixMatch::Plaintext => "it has no cluster secret, but this server has one",
            GossipPrefixMatch::Encrypted => "it has a cluster secret, but this server has none",
        };
        self.note_mismatch(ip, opening);
        if self.should_log(ip) {
            tracing::warn!(
                plugin = "docker-cluster",
                address = %ip,
                reason,
                "refused to talk to a member"
            );
        }
    }

    /// Returns the peers whose connections were refused recently, and why.
    pub(super) fn mismatches(&self) -> Vec<(IpAddr, PeerMismatch)> {
        let mut all = self.mismatches.lock();
        all.retain(|_, (_, at)| at.elapsed() < MISMATCH_LIFETIME);
        all.iter()
            .map(|(ip, (mismatch, _))| (*ip, mismatch.clone()))
            .collect()
    }

    /// Forgets that connections from an address were refused.
    pub(super) fn forget_mismatch(&self, ip: IpAddr) {
        self.mismatches.lock().remove(&ip);
    }

    /// Records why a connection with `ip` has failed.
    pub(super) fn note_mismatch(&self, ip: IpAddr, opening: GossipPrefixMatch) {
        let mismatch = match opening {
            GossipPrefixMatch::Ours => PeerMismatch::Secret,
            GossipPrefixMatch::Label => PeerMismatch::Label,
            GossipPrefixMatch::Joyride => PeerMismatch::Joyride,
            GossipPrefixMatch::Plaintext | GossipPrefixMatch::Encrypted => PeerMismatch::Encryption,
        };
        let mut all = self.mismatches.lock();
        if all.len() < MAX_MISMATCHED_PEERS || all.contains_key(&ip) {
            all.insert(ip, (mismatch, Instant::now()));
        }
    }

    /// Returns whether a log line about `ip` is due, and records it if so.
    fn should_log(&self, ip: IpAddr) -> bool {
        let mut logged = self.logged.lock();
        let now = Instant::now();
        logged.retain(|_, at| now.saturating_duration_since(*at) < LOG_INTERVAL);
        let is_news = logged.len() < MAX_MISMATCHED_PEERS && !logged.contains_key(&ip);
        if is_news {
            logged.insert(ip, now);
        }
        is_news
    }

    /// Returns the current keys, of which the first encrypts.
    pub(super) fn keys(&self) -> Vec<SecretKey> {
        self.keys.lock().clone()
    }

    pub(super) fn set_keys(&self, keys: &[SecretKey]) {
        *self.keys.lock() = keys.to_vec();
    }

    /// Returns whether one of our keys decrypts `sealed` (nonce, ciphertext and tag). memberlist
    /// checks this too, but does not report failures to the receiving side.
    pub(super) fn can_decrypt(&self, algorithm: u8, sealed: &[u8]) -> bool {
        let algorithm = EncryptionAlgorithm::from(algorithm);
        let Some((nonce, text)) = sealed.split_at_checked(algorithm.nonce_size()) else {
            return false;
        };
        self.keys.lock().iter().any(|key| {
            let mut text = BytesMut::from(text);
            algorithm
                .decrypt(key, nonce, &self.label, &mut text)
                .is_ok()
        })
    }

    /// Returns the counts of gossip traffic that admission control has rejected.
    pub(super) fn drop_counts(&self) -> DropCounts {
        DropCounts {
            connections: self.connections.load(Ordering::Relaxed),
            datagrams: self.datagrams.load(Ordering::Relaxed),
            oversized: self.oversized.load(Ordering::Relaxed),
            foreign: self.foreign.load(Ordering::Relaxed),
            ..DropCounts::default()
        }
    }

    /// Counts a datagram that was dropped because the queue was full.
    pub(super) fn count_overflow(&self) {
        self.datagrams.fetch_add(1, Ordering::Relaxed);
    }

    /// Blocks all traffic to and from these addresses.
    #[cfg(test)]
    pub(super) fn cut(&self, addresses: &[IpAddr]) {
        *self.cut.lock() = addresses.to_vec();
    }
}

impl fmt::Debug for GossipAdmissionGate {
    /// Omits the keys, which memberlist's `Debug` would print.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Gate").finish_non_exhaustive()
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        let mut open = self.gate.open.lock();
        match open.get_mut(&self.key) {
            Some(count) if *count > 1 => *count -= 1,
            _ => {
                open.remove(&self.key);
            }
        }
    }
}

impl Drop for BufferReservation {
    fn drop(&mut self) {
        self.gate.announced.fetch_sub(self.octets, Ordering::AcqRel);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::admission;

    #[test]
    fn keys_are_not_shown() {
        let gate = GossipAdmissionGate::new(admission(&[]), b"l", vec![SecretKey::Aes128([1; 16])]);
        assert!(!format!("{gate:?}").contains("Aes128"));
    }

    #[test]
    fn large_reservations_leave_room_for_small_messages() {
        let gate = Arc::new(GossipAdmissionGate::new(admission(&[]), b"l", Vec::new()));
        let large: Vec<_> = (0..8).filter_map(|_| gate.claim(MAX_MESSAGE)).collect();
        assert_eq!(large.len(), MAX_ANNOUNCED / MAX_MESSAGE);
        assert!(gate.claim(SMALL_MESSAGE + 1).is_none());
        assert!(gate.claim(SMALL_MESSAGE).is_some());
    }

    #[test]
    fn connections_are_limited_per_host_and_in_total() {
        let gate = Arc::new(GossipAdmissionGate::new(admission(&[]), b"l", Vec::new()));
        let ip = |n: u8| IpAddr::from([192, 0, 2, n]);
        let one: Vec<_> = (0..40).filter_map(|_| gate.admit(ip(1))).collect();
        assert_eq!(one.len(), MAX_CONNECTIONS_PER_HOST);
        let all: Vec<_> = (2..=250).filter_map(|n| gate.admit(ip(n))).collect();
        assert_eq!(all.len(), MAX_CONNECTIONS - MAX_CONNECTIONS_PER_HOST);
        drop((one, all));
        assert!(gate.admit(ip(1)).is_some());
        assert!(gate.open.lock().is_empty());
    }

    #[test]
    fn strangers_leave_connections_for_members() {
        let admission = Arc::new(HostAdmission::new(Vec::new(), false));
        let ip = |n: u8| IpAddr::from([192, 0, 2, n]);
        admission.confirm(ip(1));
        let gate = Arc::new(GossipAdmissionGate::new(admission, b"l", Vec::new()));
        let strangers: Vec<_> = (2..=250).filter_map(|n| gate.admit(ip(n))).collect();
        assert_eq!(strangers.len(), MAX_CONNECTIONS_FOR_STRANGERS);
        assert!(strangers.iter().all(|permit| permit.is_stranger));
        assert!(!gate.admit(ip(1)).unwrap().is_stranger);
    }

    #[tokio::test(start_paused = true)]
    async fn persistent_peer_is_logged_with_a_rate_limit() {
        let gate = GossipAdmissionGate::new(admission(&[]), b"l", Vec::new());
        let ip = IpAddr::from([192, 0, 2, 1]);
        let mut log_count = 0;
        for _ in 0..900 {
            log_count += u32::from(gate.should_log(ip));
            tokio::time::advance(Duration::from_secs(1)).await;
        }
        assert_eq!(log_count, 3);
    }

    #[test]
    fn ipv6_subnet_counts_as_one_host() {
        let gate = Arc::new(GossipAdmissionGate::new(admission(&[]), b"l", Vec::new()));
        let ip = |n: u16| IpAddr::from([0x2001, 0xdb8, 0, 0, 0, 0, 0, n]);
        let one: Vec<_> = (0..40).filter_map(|n| gate.admit(ip(n))).collect();
        assert_eq!(one.len(), MAX_CONNECTIONS_PER_HOST);
    }

    #[test]
    fn only_allowed_networks_are_admitted() {
        let networks = admission(&["192.0.2.0/25"]);
        let gate = Arc::new(GossipAdmissionGate::new(networks, b"l", Vec::new()));
        assert!(gate.admit("192.0.2.1".parse().unwrap()).is_some());
        assert!(gate.admit("::ffff:192.0.2.1".parse().unwrap()).is_some());
        assert!(gate.admit("192.0.2.129".parse().unwrap()).is_none());
        assert!(gate.admit("2001:db8::1".parse().unwrap()).is_none());
        assert_eq!(gate.drop_counts().connections, 2);
    }

    #[test]
    fn announced_octets_are_limited() {
        let gate = Arc::new(GossipAdmissionGate::new(admission(&[]), b"l", Vec::new()));
        assert!(gate.claim(MAX_MESSAGE + 1).is_none());
        let claims: Vec<_> = (0..9).filter_map(|_| gate.claim(MAX_MESSAGE)).collect();
        assert_eq!(claims.len(), 4);
        drop(claims);
        assert!(gate.claim(MAX_MESSAGE).is_some());
        assert_eq!(gate.announced.load(Ordering::Relaxed), 0);
    }

    #[test]
    fn foreign_traffic_is_recognized_by_its_prefix() {
        let plain = GossipAdmissionGate::new(admission(&[]), b"ab", Vec::new());
        let secret =
            GossipAdmissionGate::new(admission(&[]), b"ab", vec![SecretKey::Aes128([1; 16])]);
        let table: [(&[u8], GossipPrefixMatch, GossipPrefixMatch); 7] = [
            (
                b"\x0c\x02ab\x08...",
                GossipPrefixMatch::Ours,
                GossipPrefixMatch::Plaintext,
            ),
            (
                b"\x0c\x02ab\x0f...",
                GossipPrefixMatch::Encrypted,
                GossipPrefixMatch::Ours,
            ),
            (
                b"\x0c\x02ac\x0f...",
                GossipPrefixMatch::Label,
                GossipPrefixMatch::Label,
            ),
            (
                b"\x0c\x03abc\x0f..",
                GossipPrefixMatch::Label,
                GossipPrefixMatch::Label,
            ),
            (
                b"\x08....",
                GossipPrefixMatch::Label,
                GossipPrefixMatch::Label,
            ),
            (
                b"\x0c\x02a",
                GossipPrefixMatch::Ours,
                GossipPrefixMatch::Ours,
            ),
            (b"", GossipPrefixMatch::Ours, GossipPrefixMatch::Ours),
        ];
        for (octets, by_plain, by_secret) in table {
            assert_eq!(plain.match_prefix(octets), by_plain, "{octets:?}");
            assert_eq!(secret.match_prefix(octets), by_secret, "{octets:?}");
        }
        let ip = IpAddr::from([192, 0, 2, 1]);
        assert!(
            !secret.admit_datagram(ip, b"\x0c\x02ab\x0f"),
            "nothing behind it"
        );
        assert!(secret.admit_datagram(ip, b"\x0c\x02ab\x0f."));
    }
}
