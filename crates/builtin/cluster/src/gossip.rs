//! SWIM membership and gossip, built on the memberlist crate.
//!
//! This is the only module that uses memberlist: none of its types leave the module. The
//! submodules add what memberlist lacks:
//!
//! - [`sockets`] and [`transport`] limit who may connect, how many at once and for how long.
//!   [`guard`] reads from connections so that neither an endless length prefix nor a length of four
//!   gigabytes reaches memberlist (both crash it).
//! - [`delegate`] receives memberlist's callbacks. It never waits, because memberlist cancels a
//!   waiting delegate midway and the event is lost.
//! - [`delivery`] sends to one member, in [`fragments`] if a firewall blocks TCP.
//! - [`probe`] finds out whether the host of a dead member is up.
//! - [`queue`] holds the messages to gossip.
//! - [`renewal`] forgets dead members, which memberlist cannot do safely.
//!
//! Messages carry no sender; a message that needs one must include it.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use bytes::Bytes;
use delegate::GossipDelegate;
use gate::GossipAdmissionGate;
use memberlist::Memberlist;
use memberlist_core::Options;
use memberlist_proto::{MaybeResolvedAddress, SecretKey};
use parking_lot::Mutex;
use portolan_replication::MemberId;
use queue::BroadcastQueue;
use renewal::RenewalTimer;
use sockets::GossipSockets;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_util::task::TaskTracker;
use transport::GossipTransport;

pub(crate) use self::fragments::FragmentAssembler;
use crate::admission::HostAdmission;

mod delegate;
mod delivery;
mod fragments;
mod gate;
mod guard;
mod options;
mod probe;
mod queue;
mod renewal;
mod sockets;
mod transport;

#[cfg(test)]
mod tests;

/// A handle to this member's SWIM membership and gossip. Clones share the same state.
#[derive(Clone)]
pub(crate) struct GossipNode {
    /// The memberlist instance that is in use.
    list: Arc<ArcSwap<MemberlistInstance>>,
    sockets: Arc<GossipSockets>,
    /// The options of every instance, without the keys.
    options: Arc<Options>,
    renewal: Arc<Mutex<RenewalTimer>>,
    /// The messages waiting to be gossiped.
    queue: Arc<BroadcastQueue>,
    /// The admission control for connections and datagrams.
    gate: Arc<GossipAdmissionGate>,
    /// The counters of dropped events and rejected members.
    counts: Arc<delegate::GossipDelegateCounters>,
    tcp: Arc<delivery::TcpReachability>,
    /// Tracks joins that continue after their caller has timed out, and replaced instances.
    tracker: TaskTracker,
}

type MemberlistInstance = Memberlist<GossipTransport, GossipDelegate>;

/// The start-up configuration of the gossip layer.
#[derive(Clone)]
pub(crate) struct GossipConfig {
    pub(crate) id: MemberId,
    /// Address to bind, UDP and TCP.
    pub(crate) bind: SocketAddr,
    /// The address at which others reach us. Port 0 means the bound port.
    pub(crate) advertise: SocketAddr,
    /// Label of the cluster, without the version of our protocol.
    pub(crate) label: String,
    pub(crate) admission: Arc<HostAdmission>,
    /// Keys of 16, 24 or 32 octets, of which the first encrypts. Empty means plaintext.
    pub(crate) keys: Vec<Vec<u8>>,
}

/// A membership change or message that the gossip layer has received.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum GossipEvent {
    /// A member has joined. Also sent for this member at start.
    Joined(MemberId, SocketAddr),
    /// A member has left or failed.
    Left(MemberId),
    /// A message that arrived by gossip, datagram or connection.
    Message(Bytes),
    /// A peer's state from a full state exchange (push/pull).
    Exchange(Bytes),
}

/// Counters of everything that the gossip layer has dropped or rejected since the start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct DropCounts {
    /// Events dropped because the queue was full.
    pub(crate) dropped: u64,
    /// Members rejected for an invalid ID or address, or because there are too many.
    pub(crate) members: u64,
    /// Connections rejected as not admitted or over the limit.
    pub(crate) connections: u64,
    /// Datagrams rejected as not admitted, or dropped for lack of room.
    pub(crate) datagrams: u64,
    /// Messages whose announced length exceeded the limit.
    pub(crate) oversized: u64,
    /// Connections and datagrams of another cluster, or with another secret.
    pub(crate) foreign: u64,
    /// Queued gossip messages that were evicted by newer ones.
    pub(crate) pruned: u64,
}

/// An error from starting the gossip layer.
#[derive(Debug, thiserror::Error)]
pub(crate) enum GossipStartError {
    /// A key has the wrong length.
    #[error("a cluster key is {0} bytes long, but must be 16, 24 or 32 bytes long")]
    Key(usize),
    /// The cluster label is invalid.
    #[error("cluster label: {0}")]
    Label(String),
    /// A socket could not be bound or set up.
    #[error("cluster cannot listen on {0}: {1}")]
    Listen(SocketAddr, String),
    /// Keys are configured, yet nothing would be encrypted.
    #[error("cannot initialize cluster encryption")]
    Plaintext,
}

/// An error from joining a member.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum JoinError {
    /// The peer belongs to another cluster or uses another secret, which an operator must fix.
    #[error("{1}")]
    Foreign(PeerMismatch, String),
    /// The peer did not respond like a member.
    #[error("{0}")]
    Unreachable(String),
    /// The peer accepted the connection, and closed it without a response.
    #[error("it closes the connection without a response")]
    Closed,
}

/// The setting that keeps a peer from being a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum PeerMismatch {
    /// Both sides have a secret, but not the same one.
    Secret,
    /// Only one side has a secret.
    Encryption,
    /// The label or the protocol version differs.
    Label,
    /// The peer's address is outside `cluster_networks`.
    Network,
    /// The peer has no secret, and takes this host for a stranger.
    NotAdmitted,
    /// The peer runs Joyride, whose cluster has another protocol.
    Joyride,
}

/// An error from sending a message to a member.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub(crate) struct SendError(pub(crate) String);

/// An error from changing the encryption keys at run time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum KeyChangeError {
    /// A key has the wrong length.
    #[error("a cluster key is {0} bytes long, but must be 16, 24 or 32 bytes long")]
    Length(usize),
    /// The change would turn encryption on or off.
    #[error("turning encryption on or off requires a restart")]
    Restart,
}

pub(crate) const JOIN_TIMEOUT: Duration = Duration::from_secs(2);

impl GossipEvent {
    /// Returns the size of the event's payload in octets.
    fn octets(&self) -> usize {
        match self {
            Self::Message(octets) | Self::Exchange(octets) => octets.len(),
            Self::Joined(..) | Self::Left(_) => 0,
        }
    }
}

impl PeerMismatch {
    /// Returns whether the peer has our label, and differs only in its secret.
    pub(crate) fn concerns_secret(&self) -> bool {
        matches!(self, Self::Secret | Self::Encryption)
    }
}

impl GossipNode {
    /// Binds the sockets and starts as a cluster of one. Events that do not fit into `events` are
    /// dropped and counted. `exchange` holds the state that peers get from us in a full state
    /// exchange.
    pub(crate) async fn start(
        config: GossipConfig,
        events: mpsc::Sender<GossipEvent>,
        exchange: Arc<ArcSwap<Bytes>>,
    ) -> Result<Self, GossipStartError> {
        Self::start_with(options::timing(), config, events, exchange).await
    }

    async fn start_with(
        timing: Options,
        config: GossipConfig,
        events: mpsc::Sender<GossipEvent>,
        exchange: Arc<ArcSwap<Bytes>>,
    ) -> Result<Self, GossipStartError> {
        let keys = secret_keys(&config.keys).map_err(GossipStartError::Key)?;
        let encrypted = !keys.is_empty();
        let label = options::label(&config.label).map_err(GossipStartError::Label)?;
        let gate = Arc::new(GossipAdmissionGate::new(
            config.admission,
            label.as_bytes(),
            keys.clone(),
        ));

        let sockets = GossipSockets::open(config.bind, config.advertise, &gate)
            .map_err(|error| GossipStartError::Listen(config.bind, error.to_string()))?;
        let sockets = Arc::new(sockets);
        let max_packet = options::max_packet(&label, encrypted);
        let (transport, inbox) =
            GossipTransport::with_inbox(config.id.shared(), max_packet, &gate, &sockets, None);
        sockets.deliver_to(inbox);

        let queue = Arc::new(BroadcastQueue::default());
        let counts = Arc::default();
        let delegate = GossipDelegate::new(
            config.id,
            events,
            exchange,
            Arc::clone(&queue),
            Arc::clone(&gate),
            Arc::clone(&counts),
        );
        let options_without_keys = timing.with_label(label);
        let options = options::with_keys(options_without_keys.clone(), &keys);
        let list = Box::pin(Memberlist::with_delegate(delegate, transport, options))
            .await
            .map_err(|error| GossipStartError::Listen(config.bind, error.to_string()))?;

        let gossip = Self {
            list: Arc::new(ArcSwap::from_pointee(list)),
            sockets,
            options: Arc::new(options_without_keys),
            renewal: Arc::default(),
            queue,
            gate,
            counts,
            tcp: Arc::default(),
            tracker: TaskTracker::new(),
        };
        if encrypted && !gossip.list().encryption_enabled() {
            gossip.shutdown().await;
            return Err(GossipStartError::Plaintext);
        }
        Ok(gossip)
    }

    fn list(&self) -> Arc<MemberlistInstance> {
        self.list.load_full()
    }

    #[cfg(test)]
    pub(crate) fn address(&self) -> SocketAddr {
        self.sockets.advertise
    }

    /// Returns whether this member is repeatedly suspected, or misses the replies to its probes.
    /// memberlist counts both in its health score, and lowers that with each answered probe.
    pub(crate) fn is_overloaded(&self) -> bool {
        self.list().health_score() > 1
    }

    /// Gossips a message, which must fit into a datagram. Has no effect without other members.
    pub(crate) fn broadcast(&self, message: Bytes) {
        self.queue.push(message);
    }

    /// Joins the cluster of the member at `to`, so that both learn each other's members. Those in its
    /// reply are admitted here too. Times out after [`JOIN_TIMEOUT`].
    pub(crate) async fn join(&self, to: SocketAddr) -> Result<(), JoinError> {
        // Spawn the join, so that a timeout does not cancel memberlist midway.
        let node = self.clone();
        let joining = self.tracker.spawn(async move {
            loop {
                let list = node.list();
                let join = list.join(MaybeResolvedAddress::resolved(to));
                delegate::trusting_reply(Box::pin(join))
                    .await
                    .map_err(|error| error.to_string())?;
                // What an instance learns after it was replaced is lost.
                if list.delegate().is_some_and(GossipDelegate::is_active) {
                    return Ok::<(), String>(());
                }
            }
        });
        match timeout(JOIN_TIMEOUT, joining).await {
            Ok(Ok(Ok(()))) => Ok(()),
            Ok(Ok(Err(error))) => Err(options::join_error(&error)),
            Ok(Err(_)) => Err(JoinError::Unreachable("stopped".to_owned())),
            Err(_) => Err(JoinError::Unreachable("timed out".to_owned())),
        }
    }

    /// Returns the live members, including this one.
    pub(crate) async fn online(&self) -> Vec<(MemberId, SocketAddr)> {
        let nodes = self.list().online_members().await;
        nodes
            .iter()
            .filter_map(|node| Some((MemberId::parse(node.id())?, *node.address())))
            .collect()
    }

    /// Replaces the keys without interrupting traffic. The first encrypts, and any of them
    /// decrypts.
    pub(crate) fn set_keys(&self, keys: &[Vec<u8>]) -> Result<(), KeyChangeError> {
        let keys = secret_keys(keys).map_err(KeyChangeError::Length)?;
        match (self.list().keyring(), keys.first()) {
            (None, None) => Ok(()),
            (None, Some(_)) | (Some(_), None) => Err(KeyChangeError::Restart),
            (Some(ring), Some(first)) => {
                options::rotate_keys(ring, *first, &keys);
                self.gate.set_keys(&keys);
                Ok(())
            }
        }
    }

    /// Releases the queue space of an event that has been received.
    pub(crate) fn release(&self, event: &GossipEvent) {
        self.counts.release(event.octets());
    }

    /// Returns the counters of dropped and rejected traffic.
    pub(crate) fn drop_counts(&self) -> DropCounts {
        let mut refusals = self.gate.drop_counts();
        self.counts.add_to(&mut refusals);
        refusals.pruned = self.queue.pruned();
        refusals
    }

    /// Returns the peers whose connections were refused recently, and why.
    pub(crate) fn mismatches(&self) -> Vec<(IpAddr, PeerMismatch)> {
        self.gate.mismatches()
    }

    /// Forgets that connections from an address were refused.
    pub(crate) fn forget_mismatch(&self, ip: IpAddr) {
        self.gate.forget_mismatch(ip);
    }

    /// Returns whether `cluster_networks` allows this address.
    pub(crate) fn is_within_networks(&self, ip: IpAddr) -> bool {
        self.gate.is_within_networks(ip)
    }

    /// Announces that we are leaving, and waits until at least one member has been sent that.
    /// Nothing can be sent afterwards.
    pub(crate) async fn leave(&self, within: Duration) {
        if let Err(error) = Box::pin(self.list().leave(within)).await {
            tracing::debug!(%error, "leave");
        }
    }

    /// Stops gossip and frees the port. Other members consider us failed unless we left first.
    pub(crate) async fn shutdown(&self) {
        stop(&self.list()).await;
        self.sockets.close().await;
        self.tracker.close();
    }
}

impl fmt::Debug for GossipNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("GossipNode").finish_non_exhaustive()
    }
}

/// Ends the tasks of a memberlist instance. The sockets stay open.
async fn stop(list: &MemberlistInstance) {
    if let Err(error) = Box::pin(list.shutdown()).await {
        tracing::debug!(%error, "shutdown");
    }
}

/// Converts all `keys`. The error is the length of the first one that is invalid.
fn secret_keys(keys: &[Vec<u8>]) -> Result<Vec<SecretKey>, usize> {
    keys.iter().map(|key| secret_key(key)).collect()
}

/// Converts `octets` into a key. The error is the invalid length.
fn secret_key(octets: &[u8]) -> Result<SecretKey, usize> {
    SecretKey::try_from(octets).map_err(|_| octets.len())
}
