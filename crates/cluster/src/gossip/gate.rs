//! Who may talk to us, and how much.

use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::net::Ipv6Addr;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::MutexGuard;
use std::sync::PoisonError;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::BytesMut;
use ipnet::IpNet;
use memberlist_proto::EncryptionAlgorithm;
use memberlist_proto::SecretKey;
use tokio::time::Instant;

use super::DropCounts;
use super::PeerMismatch;

/// Decides at the sockets who is let in, before memberlist reads an octet.
pub(super) struct AdmissionGate {
    /// Networks that members may be in; none for any.
    networks: Vec<IpNet>,
    /// What every connection and datagram begins with.
    prefix: Vec<u8>,
    /// What authenticates a message, besides the key.
    label: Vec<u8>,
    /// Keys that messages may be encrypted with.
    keys: Mutex<Vec<SecretKey>>,
    /// Connections that are open, by address.
    open: Mutex<BTreeMap<IpAddr, usize>>,
    /// Octets that have been announced on connections and are waited for.
    announced: AtomicUsize,
    /// Who was told apart lately, and when the log said so.
    logged: Mutex<BTreeMap<IpAddr, Instant>>,
    /// Peers whose connections were refused, with the reason and the time of the last one.
    mismatches: Mutex<BTreeMap<IpAddr, (PeerMismatch, Instant)>>,
    /// Connections that were not let in.
    connections: AtomicU64,
    /// Datagrams that were not let in.
    datagrams: AtomicU64,
    /// Messages announced to be too long.
    oversized: AtomicU64,
    /// Connections and datagrams of other clusters.
    foreign: AtomicU64,
    /// Addresses that nothing passes to or from.
    #[cfg(test)]
    cut: Mutex<Vec<IpAddr>>,
}

/// The right to one open connection.
#[derive(Debug)]
pub(super) struct ConnectionPermit {
    /// Where it goes back to.
    gate: Arc<AdmissionGate>,
    /// Whose it is.
    key: IpAddr,
}

/// Room for a message that was announced.
#[derive(Debug)]
pub(super) struct BufferReservation {
    /// Where it goes back to.
    gate: Arc<AdmissionGate>,
    /// How many octets.
    octets: usize,
}

/// How what somebody sent begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PrefixMatch {
    /// As ours does, as far as it goes.
    Ours,
    /// With another label, or none.
    Label,
    /// Without the encryption that we have.
    Plaintext,
    /// With encryption that we have not.
    Encrypted,
}

/// So many connections from others are open at once.
const MAX_CONNECTIONS: usize = 128;

/// So many of them are from one address.
const MAX_CONNECTIONS_PER_HOST: usize = 16;

/// The longest message, in octets.
pub(super) const MAX_MESSAGE: usize = 32 << 20;

/// So many octets may all connections together have announced.
const MAX_ANNOUNCED: usize = 128 << 20;

/// A message of so few octets needs no room of that.
const SMALL_MESSAGE: usize = 64 << 10;

/// How long the log is silent about an address it has told of.
const LOG_INTERVAL: Duration = Duration::from_secs(300);

/// So many addresses are remembered for that.
const MAX_MISMATCHED_PEERS: usize = 256;

/// How long a refused connection counts. Peers retry at least every 30 seconds.
const MISMATCH_LIFETIME: Duration = Duration::from_secs(40);

/// memberlist's tag of a label.
pub(super) const LABELED: u8 = 12;

/// memberlist's tag of what is encrypted.
pub(super) const ENCRYPTED: u8 = 15;

// === impl Gate ===

impl AdmissionGate {
    /// Lets in whoever is in `networks`, or all if there are none.
    pub(super) fn new(networks: Vec<IpNet>, label: &[u8], keys: Vec<SecretKey>) -> Self {
        let encrypted = !keys.is_empty();
        // memberlist has labels of 253 octets at most.
        let mut prefix = vec![LABELED, u8::try_from(label.len()).unwrap_or(u8::MAX)];
        prefix.extend_from_slice(label);
        if encrypted {
            prefix.push(ENCRYPTED);
        }
        Self {
            networks,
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

    /// Whether a member may have this address.
    pub(super) fn allows(&self, ip: IpAddr) -> bool {
        let ip = ip.to_canonical();
        #[cfg(test)]
        if lock(&self.cut).contains(&ip) {
            return false;
        }
        self.networks.is_empty() || self.networks.iter().any(|network| network.contains(&ip))
    }

    /// Lets a connection in, or does not and counts that.
    pub(super) fn admit(self: &Arc<Self>, ip: IpAddr) -> Option<ConnectionPermit> {
        let key = host_key(ip);
        let mut open = lock(&self.open);
        let all: usize = open.values().sum();
        let each = open.get(&key).copied().unwrap_or(0);
        if !self.allows(ip) || all >= MAX_CONNECTIONS || each >= MAX_CONNECTIONS_PER_HOST {
            self.connections.fetch_add(1, Ordering::Relaxed);
            return None;
        }
        open.insert(key, each + 1);
        Some(ConnectionPermit {
            gate: Arc::clone(self),
            key,
        })
    }

    /// Lets a datagram in, or does not and counts that.
    pub(super) fn admit_datagram(&self, ip: IpAddr, octets: &[u8]) -> bool {
        if !self.allows(ip) {
            self.datagrams.fetch_add(1, Ordering::Relaxed);
            return false;
        }
        let ours = self.has_full_prefix(octets) && self.match_prefix(octets) == PrefixMatch::Ours;
        if !ours {
            self.foreign.fetch_add(1, Ordering::Relaxed);
        }
        ours
    }

    /// Room for a message of so many octets on a connection.
    pub(super) fn claim(self: &Arc<Self>, octets: usize) -> Option<BufferReservation> {
        // The number of connections bounds those; without them large claims of
        // strangers would keep members from joining.
        let octets = if octets <= SMALL_MESSAGE { 0 } else { octets };
        let fits = |all: usize| Some(all + octets).filter(|all| *all <= MAX_ANNOUNCED);
        let claimed = octets <= MAX_MESSAGE
            && self
                .announced
                .fetch_update(Ordering::AcqRel, Ordering::Acquire, fits)
                .is_ok();
        if !claimed {
            self.oversized.fetch_add(1, Ordering::Relaxed);
            return None;
        }
        Some(BufferReservation {
            gate: Arc::clone(self),
            octets,
        })
    }

    /// How what somebody sent begins. What is too short to tell is ours so far.
    pub(super) fn match_prefix(&self, octets: &[u8]) -> PrefixMatch {
        let both = self.prefix.len().min(octets.len());
        let (ours, theirs) = (self.prefix.get(..both), octets.get(..both));
        let encrypted = self.prefix.last() == Some(&ENCRYPTED);
        if ours != theirs {
            let last = both == self.prefix.len();
            let label = both.saturating_sub(1);
            if encrypted && last && self.prefix.get(..label) == octets.get(..label) {
                return PrefixMatch::Plaintext;
            }
            return PrefixMatch::Label;
        }
        if !encrypted && octets.get(self.prefix.len()) == Some(&ENCRYPTED) {
            return PrefixMatch::Encrypted;
        }
        PrefixMatch::Ours
    }

    /// Whether enough is there to tell how it begins.
    pub(super) fn has_full_prefix(&self, octets: &[u8]) -> bool {
        octets.len() > self.prefix.len()
    }

    /// Counts what is not of our cluster, and says so in the log now and then.
    pub(super) fn report_foreign(&self, ip: IpAddr, opening: PrefixMatch) {
        self.foreign.fetch_add(1, Ordering::Relaxed);
        let reason = match opening {
            PrefixMatch::Ours => "it uses a different cluster secret",
            PrefixMatch::Label => "it belongs to another cluster, or is not a cluster member",
            PrefixMatch::Plaintext => "it has no cluster secret, but this server has one",
            PrefixMatch::Encrypted => "it has a cluster secret, but this server has none",
        };
        self.note_mismatch(ip, opening);
        if self.should_log(ip) {
            tracing::warn!(plugin = "docker-cluster", address = %ip, reason, "refused to talk to a member");
        }
    }

    /// Returns the peers whose connections were refused recently, and why.
    pub(super) fn mismatches(&self) -> Vec<(IpAddr, PeerMismatch)> {
        let mut all = lock(&self.mismatches);
        all.retain(|_, (_, at)| at.elapsed() < MISMATCH_LIFETIME);
        all.iter().map(|(ip, (it, _))| (*ip, *it)).collect()
    }

    /// Forgets that connections from an address were refused.
    pub(super) fn forget_mismatch(&self, ip: IpAddr) {
        lock(&self.mismatches).remove(&ip);
    }

    fn note_mismatch(&self, ip: IpAddr, opening: PrefixMatch) {
        let mismatch = match opening {
            PrefixMatch::Ours => PeerMismatch::Secret,
            PrefixMatch::Label => PeerMismatch::Label,
            PrefixMatch::Plaintext | PrefixMatch::Encrypted => PeerMismatch::Encryption,
        };
        let mut all = lock(&self.mismatches);
        if all.len() < MAX_MISMATCHED_PEERS || all.contains_key(&ip) {
            all.insert(ip, (mismatch, Instant::now()));
        }
    }

    /// Whether the log has been silent about an address for long enough.
    fn should_log(&self, ip: IpAddr) -> bool {
        let mut logged = lock(&self.logged);
        let now = Instant::now();
        logged.retain(|_, at| now.saturating_duration_since(*at) < LOG_INTERVAL);
        let is_news = logged.len() < MAX_MISMATCHED_PEERS && !logged.contains_key(&ip);
        if is_news {
            logged.insert(ip, now);
        }
        is_news
    }

    /// The keys are these.
    pub(super) fn set_keys(&self, keys: &[SecretKey]) {
        *lock(&self.keys) = keys.to_vec();
    }

    /// Whether one of our keys opens a message: nonce, text and tag. memberlist
    /// finds out by itself, but tells nobody on this side.
    pub(super) fn can_decrypt(&self, algorithm: u8, sealed: &[u8]) -> bool {
        let algorithm = EncryptionAlgorithm::from(algorithm);
        let Some((nonce, text)) = sealed.split_at_checked(algorithm.nonce_size()) else {
            return false;
        };
        lock(&self.keys).iter().any(|key| {
            let mut text = BytesMut::from(text);
            algorithm
                .decrypt(key, nonce, &self.label, &mut text)
                .is_ok()
        })
    }

    /// What was not let in.
    pub(super) fn drop_counts(&self) -> DropCounts {
        DropCounts {
            connections: self.connections.load(Ordering::Relaxed),
            datagrams: self.datagrams.load(Ordering::Relaxed),
            oversized: self.oversized.load(Ordering::Relaxed),
            foreign: self.foreign.load(Ordering::Relaxed),
            ..DropCounts::default()
        }
    }

    /// Counts a datagram that found no room.
    pub(super) fn count_overflow(&self) {
        self.datagrams.fetch_add(1, Ordering::Relaxed);
    }

    /// Lets nothing pass to or from these addresses.
    #[cfg(test)]
    pub(super) fn cut(&self, addresses: &[IpAddr]) {
        *lock(&self.cut) = addresses.to_vec();
    }
}

impl fmt::Debug for AdmissionGate {
    /// Without the keys, which memberlist shows.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Gate").finish_non_exhaustive()
    }
}

// === impl Permit ===

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        let mut open = lock(&self.gate.open);
        match open.get_mut(&self.key) {
            Some(count) if *count > 1 => *count -= 1,
            _ => {
                open.remove(&self.key);
            }
        }
    }
}

// === impl Claim ===

impl Drop for BufferReservation {
    fn drop(&mut self) {
        self.gate.announced.fetch_sub(self.octets, Ordering::AcqRel);
    }
}

/// Whom an address stands for: with IPv6 whoever has one has a whole /64.
fn host_key(ip: IpAddr) -> IpAddr {
    match ip.to_canonical() {
        IpAddr::V4(v4) => IpAddr::V4(v4),
        IpAddr::V6(v6) => IpAddr::V6(Ipv6Addr::from_bits(v6.to_bits() >> 64 << 64)),
    }
}

/// What is behind a lock; nothing panics while one is held.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_not_shown() {
        let gate = AdmissionGate::new(Vec::new(), b"l", vec![SecretKey::Aes128([1; 16])]);
        assert!(!format!("{gate:?}").contains("Aes128"));
    }

    #[test]
    fn large_reservations_leave_room_for_small_messages() {
        let gate = Arc::new(AdmissionGate::new(Vec::new(), b"l", Vec::new()));
        let large: Vec<_> = (0..8).filter_map(|_| gate.claim(MAX_MESSAGE)).collect();
        assert_eq!(large.len(), MAX_ANNOUNCED / MAX_MESSAGE);
        assert!(gate.claim(SMALL_MESSAGE + 1).is_none());
        assert!(gate.claim(SMALL_MESSAGE).is_some());
    }

    #[test]
    fn connections_are_limited_per_host_and_in_total() {
        let gate = Arc::new(AdmissionGate::new(Vec::new(), b"l", Vec::new()));
        let ip = |n: u8| IpAddr::from([192, 0, 2, n]);
        let one: Vec<_> = (0..40).filter_map(|_| gate.admit(ip(1))).collect();
        assert_eq!(one.len(), MAX_CONNECTIONS_PER_HOST);
        let all: Vec<_> = (2..=250).filter_map(|n| gate.admit(ip(n))).collect();
        assert_eq!(all.len(), MAX_CONNECTIONS - MAX_CONNECTIONS_PER_HOST);
        drop((one, all));
        assert!(gate.admit(ip(1)).is_some());
        assert!(lock(&gate.open).is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn persistent_peer_is_logged_with_a_rate_limit() {
        let gate = AdmissionGate::new(Vec::new(), b"l", Vec::new());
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
        let gate = Arc::new(AdmissionGate::new(Vec::new(), b"l", Vec::new()));
        let ip = |n: u16| IpAddr::from([0x2001, 0xdb8, 0, 0, 0, 0, 0, n]);
        let one: Vec<_> = (0..40).filter_map(|n| gate.admit(ip(n))).collect();
        assert_eq!(one.len(), MAX_CONNECTIONS_PER_HOST);
    }

    #[test]
    fn only_allowed_networks_are_admitted() {
        let networks = vec!["192.0.2.0/25".parse().unwrap()];
        let gate = Arc::new(AdmissionGate::new(networks, b"l", Vec::new()));
        assert!(gate.admit("192.0.2.1".parse().unwrap()).is_some());
        assert!(gate.admit("::ffff:192.0.2.1".parse().unwrap()).is_some());
        assert!(gate.admit("192.0.2.129".parse().unwrap()).is_none());
        assert!(gate.admit("2001:db8::1".parse().unwrap()).is_none());
        assert_eq!(gate.drop_counts().connections, 2);
    }

    #[test]
    fn announced_octets_are_limited() {
        let gate = Arc::new(AdmissionGate::new(Vec::new(), b"l", Vec::new()));
        assert!(gate.claim(MAX_MESSAGE + 1).is_none());
        let claims: Vec<_> = (0..9).filter_map(|_| gate.claim(MAX_MESSAGE)).collect();
        assert_eq!(claims.len(), 4);
        drop(claims);
        assert!(gate.claim(MAX_MESSAGE).is_some());
        assert_eq!(gate.announced.load(Ordering::Relaxed), 0);
    }

    #[test]
    fn foreign_traffic_is_recognized_by_its_prefix() {
        let plain = AdmissionGate::new(Vec::new(), b"ab", Vec::new());
        let secret = AdmissionGate::new(Vec::new(), b"ab", vec![SecretKey::Aes128([1; 16])]);
        let table: [(&[u8], PrefixMatch, PrefixMatch); 7] = [
            (
                b"\x0c\x02ab\x08...",
                PrefixMatch::Ours,
                PrefixMatch::Plaintext,
            ),
            (
                b"\x0c\x02ab\x0f...",
                PrefixMatch::Encrypted,
                PrefixMatch::Ours,
            ),
            (b"\x0c\x02ac\x0f...", PrefixMatch::Label, PrefixMatch::Label),
            (b"\x0c\x03abc\x0f..", PrefixMatch::Label, PrefixMatch::Label),
            (b"\x08....", PrefixMatch::Label, PrefixMatch::Label),
            (b"\x0c\x02a", PrefixMatch::Ours, PrefixMatch::Ours),
            (b"", PrefixMatch::Ours, PrefixMatch::Ours),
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
