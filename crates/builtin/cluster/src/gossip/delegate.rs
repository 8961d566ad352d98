//! Receives the callbacks of memberlist.
//!
//! No method here ever waits: memberlist cancels a waiting delegate midway, and calls some methods
//! while holding its lock.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use arc_swap::ArcSwap;
use bytes::Bytes;
use memberlist_core::delegate::{
    AliveDelegate, ConflictDelegate, Delegate as MemberlistDelegate, EventDelegate, MergeDelegate,
    NodeDelegate, PingDelegate,
};
use memberlist_proto::{Meta, NodeState};
use parking_lot::Mutex;
use portolan_replication::{MAX_MEMBERS, MemberId};
use tokio::sync::mpsc;

use super::gate::{GossipAdmissionGate, MAX_MESSAGE};
use super::queue::BroadcastQueue;
use super::{DropCounts, GossipEvent};
use crate::admission::AdmissionDecision;

/// Our metadata. A member of release 0.3.0 refuses one that lacks these octets.
const METADATA: &[u8] = &[1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12];

/// The state that memberlist keeps for a member.
pub(super) type MemberlistNode = Arc<NodeState<Arc<str>, SocketAddr>>;

/// The memberlist delegate, which forwards callbacks as events.
#[derive(Debug)]
pub(super) struct GossipDelegate {
    me: MemberId,
    events: mpsc::Sender<GossipEvent>,
    /// The encoded state that this member sends in memberlist's push/pull exchange.
    exchange: Arc<ArcSwap<Bytes>>,
    /// The messages waiting to be gossiped.
    queue: Arc<BroadcastQueue>,
    /// Decides which addresses members may have.
    gate: Arc<GossipAdmissionGate>,
    counts: Arc<GossipDelegateCounters>,
    /// The live members.
    present: Mutex<BTreeMap<MemberId, SocketAddr>>,
    /// Whether the delegate's instance is the one in use. An instance that is being filled, or that
    /// has been replaced, only passes messages on.
    is_active: AtomicBool,
}

/// The counters of gossip events and members that were dropped or rejected, and the size of the
/// gossip event backlog.
#[derive(Debug, Default)]
pub(super) struct GossipDelegateCounters {
    /// Events dropped because the queue was full.
    dropped: AtomicU64,
    /// Members that were rejected.
    members: AtomicU64,
    /// The total octets of queued messages.
    waiting: AtomicUsize,
}

/// The limit on the total octets of queued messages: two of the maximum size.
pub(super) const MAX_QUEUED_OCTETS: usize = 2 * MAX_MESSAGE;

/// The reason why a peer is rejected as a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum MemberRejection {
    /// The peer's node ID is not a member ID of the form `name#number`.
    #[error("invalid member ID")]
    Id,
    /// The address is unusable or outside the allowed networks.
    #[error("invalid member address")]
    Address,
    /// The cluster has no secret, and no member has confirmed the address.
    #[error("the address is not admitted")]
    Stranger,
    /// The limit on members is reached.
    #[error("too many members")]
    TooMany,
}

tokio::task_local! {
    /// Set while memberlist merges the reply to a connection that this member has opened.
    static TRUSTED_REPLY: ();
}

/// Runs `join`, and admits the members that the reply lists.
///
/// Such a reply comes from the server at an admitted address. Anything else may come from a container that
/// sends through an admitted host, or have a forged source. memberlist does not tell its delegate where an
/// announcement came from, but merges a reply in the task that has asked for it.
pub(super) async fn trusting_reply<T>(join: impl Future<Output = T>) -> T {
    TRUSTED_REPLY.scope((), join).await
}

impl GossipDelegate {
    pub(super) fn new(
        me: MemberId,
        events: mpsc::Sender<GossipEvent>,
        exchange: Arc<ArcSwap<Bytes>>,
        queue: Arc<BroadcastQueue>,
        gate: Arc<GossipAdmissionGate>,
        counts: Arc<GossipDelegateCounters>,
    ) -> Self {
        Self {
            me,
            events,
            exchange,
            queue,
            gate,
            counts,
            present: Mutex::default(),
            is_active: AtomicBool::new(true),
        }
    }

    /// Creates an inactive delegate for the instance that is to replace this delegate's instance.
    pub(super) fn successor(&self) -> Self {
        Self {
            me: self.me.clone(),
            events: self.events.clone(),
            exchange: Arc::clone(&self.exchange),
            queue: Arc::clone(&self.queue),
            gate: Arc::clone(&self.gate),
            counts: Arc::clone(&self.counts),
            present: Mutex::default(),
            is_active: AtomicBool::new(false),
        }
    }

    /// Makes `successor` the active delegate instead of this one.
    pub(super) fn hand_over(&self, successor: &Self) {
        self.is_active.store(false, Ordering::Release);
        successor.is_active.store(true, Ordering::Release);
        self.queue.set_members(successor.present.lock().len());
    }

    /// Returns whether both delegates know the same live members.
    pub(super) fn has_members_of(&self, other: &Self) -> bool {
        *self.present.lock() == *other.present.lock()
    }

    pub(super) fn is_active(&self) -> bool {
        self.is_active.load(Ordering::Acquire)
    }

    /// Reports a change of membership, after which there are `members` live members.
    fn report_change(&self, event: GossipEvent, members: usize) {
        if self.is_active() {
            self.queue.set_members(members);
            self.send_event(event);
        }
    }

    /// Queues an event. Returns `false` and counts a drop if the queue is full.
    fn send_event(&self, event: GossipEvent) -> bool {
        let passed = self.events.try_send(event).is_ok();
        if !passed {
            self.counts.dropped.fetch_add(1, Ordering::Relaxed);
        }
        passed
    }

    /// Queues a message event unless the queue is nearly full. The remaining space is reserved for
    /// membership events, whose loss takes longer to repair.
    fn send_message(&self, event: GossipEvent) {
        let octets = event.octets();
        let is_full = self.events.capacity() <= self.events.max_capacity() / 8;
        if is_full || !self.counts.claim(octets) {
            self.counts.dropped.fetch_add(1, Ordering::Relaxed);
        } else if !self.send_event(event) {
            self.counts.release(octets);
        }
    }

    /// Checks whether a peer may become a member.
    fn validate_member(&self, id: &str, address: SocketAddr) -> Result<(), MemberRejection> {
        let id = MemberId::parse(id).ok_or(MemberRejection::Id)?;
        if id == self.me {
            return Ok(());
        }
        let ip = address.ip();
        let unfit = ip.is_unspecified() || ip.is_multicast() || address.port() == 0;
        if unfit || !self.gate.is_within_networks(ip) {
            return Err(MemberRejection::Address);
        }
        let present = self.present.lock();
        if present.len() >= MAX_MEMBERS && !present.contains_key(&id) {
            return Err(MemberRejection::TooMany);
        }
        drop(present);

        if TRUSTED_REPLY.try_with(|()| ()).is_ok() {
            self.gate.admission.confirm(ip);
        }
        if self.gate.decide(ip) == AdmissionDecision::Stranger {
            self.gate.admission.note_stranger(ip);
            return Err(MemberRejection::Stranger);
        }
        Ok(())
    }
}

impl MemberlistDelegate for GossipDelegate {
    type Id = Arc<str>;
    type Address = SocketAddr;
}

impl AliveDelegate for GossipDelegate {
    type Error = MemberRejection;
    type Id = Arc<str>;
    type Address = SocketAddr;

    async fn notify_alive(&self, peer: MemberlistNode) -> Result<(), MemberRejection> {
        self.validate_member(peer.id(), *peer.address())
            .inspect_err(|_| {
                self.counts.members.fetch_add(1, Ordering::Relaxed);
            })
    }
}

impl EventDelegate for GossipDelegate {
    type Id = Arc<str>;
    type Address = SocketAddr;

    async fn notify_join(&self, node: MemberlistNode) {
        let Some(id) = MemberId::parse(node.id()) else {
            return;
        };
        let members = {
            let mut present = self.present.lock();
            present.insert(id.clone(), *node.address());
            present.len()
        };
        self.report_change(GossipEvent::Joined(id, *node.address()), members);
    }

    async fn notify_leave(&self, node: MemberlistNode) {
        let Some(id) = MemberId::parse(node.id()) else {
            return;
        };
        let members = {
            let mut present = self.present.lock();
            present.remove(&id);
            present.len()
        };
        self.report_change(GossipEvent::Left(id), members);
    }

    async fn notify_update(&self, _node: MemberlistNode) {}
}

impl ConflictDelegate for GossipDelegate {
    type Id = Arc<str>;
    type Address = SocketAddr;

    async fn notify_conflict(&self, _existing: MemberlistNode, _other: MemberlistNode) {
        self.counts.members.fetch_add(1, Ordering::Relaxed);
    }
}

impl MergeDelegate for GossipDelegate {
    type Error = !;
    type Id = Arc<str>;
    type Address = SocketAddr;

    async fn notify_merge(&self, _peers: Arc<[NodeState<Arc<str>, SocketAddr>]>) -> Result<(), !> {
        // `notify_alive` validates each peer individually.
        Ok(())
    }
}

impl PingDelegate for GossipDelegate {
    type Id = Arc<str>;
    type Address = SocketAddr;

    async fn ack_payload(&self) -> Bytes {
        Bytes::new()
    }

    async fn notify_ping_complete(&self, _node: MemberlistNode, _rtt: Duration, _payload: Bytes) {}
}

impl NodeDelegate for GossipDelegate {
    async fn node_meta(&self, _limit: usize) -> Meta {
        Meta::try_from(METADATA).unwrap_or_default()
    }

    async fn notify_message(&self, message: Cow<'_, [u8]>) {
        if !message.is_empty() {
            self.send_message(GossipEvent::Message(Bytes::copy_from_slice(&message)));
        }
    }

    async fn broadcast_messages<F>(
        &self,
        limit: usize,
        _encoded_len: F,
    ) -> impl Iterator<Item = Bytes> + Send
    where
        F: Fn(Bytes) -> (usize, Bytes) + Send + Sync + 'static,
    {
        self.queue.take(limit).into_iter()
    }

    async fn local_state(&self, _join: bool) -> Bytes {
        // Two instances of this member must not take each other for peers.
        if self.is_active() {
            Bytes::clone(&self.exchange.load())
        } else {
            Bytes::new()
        }
    }

    async fn merge_remote_state(&self, octets: &[u8], _join: bool) {
        if self.is_active() {
            self.send_message(GossipEvent::Exchange(Bytes::copy_from_slice(octets)));
        }
    }
}

impl GossipDelegateCounters {
    /// Reserves queue space for `octets`. Returns `false` if the limit would be exceeded.
    fn claim(&self, octets: usize) -> bool {
        let fits =
            |all: usize| Some(all.saturating_add(octets)).filter(|all| *all <= MAX_QUEUED_OCTETS);
        self.waiting
            .try_update(Ordering::AcqRel, Ordering::Acquire, fits)
            .is_ok()
    }

    /// Releases queue space that `claim` reserved.
    pub(super) fn release(&self, octets: usize) {
        let less = |all: usize| all.saturating_sub(octets);
        self.waiting
            .update(Ordering::AcqRel, Ordering::Acquire, less);
    }

    pub(super) fn add_to(&self, refusals: &mut DropCounts) {
        refusals.dropped += self.dropped.load(Ordering::Relaxed);
        refusals.members += self.members.load(Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_ids_and_addresses_are_rejected() {
        let (delegate, _events) = delegate(&["192.0.2.0/24"], 16);
        let id = "b#0000000000000002";
        let table = [
            (id, "192.0.2.1:7946", Ok(())),
            ("b", "192.0.2.1:7946", Err(MemberRejection::Id)),
            (
                "b\n#0000000000000002",
                "192.0.2.1:7946",
                Err(MemberRejection::Id),
            ),
            ("", "192.0.2.1:7946", Err(MemberRejection::Id)),
            (id, "192.0.2.1:0", Err(MemberRejection::Address)),
            (id, "0.0.0.0:7946", Err(MemberRejection::Address)),
            (id, "224.0.0.1:7946", Err(MemberRejection::Address)),
            (id, "198.51.100.1:7946", Err(MemberRejection::Address)),
            (id, "[2001:db8::1]:7946", Err(MemberRejection::Address)),
            // Our own ID is always accepted, since memberlist adds it first.
            ("me#0000000000000001", "198.51.100.1:7946", Ok(())),
        ];
        for (id, address, expected) in table {
            assert_eq!(
                delegate.validate_member(id, address.parse().unwrap()),
                expected,
                "{id} {address}"
            );
        }
    }

    #[test]
    fn member_count_is_limited() {
        let (delegate, _events) = delegate(&[], 16);
        let address = SocketAddr::from(([192, 0, 2, 1], 7_946));
        for n in 0..MAX_MEMBERS {
            let id = MemberId::new("m", n.try_into().unwrap());
            assert_eq!(delegate.validate_member(id.as_str(), address), Ok(()));
            delegate.present.lock().insert(id, address);
        }
        let more = MemberId::new("more", 1);
        assert_eq!(
            delegate.validate_member(more.as_str(), address),
            Err(MemberRejection::TooMany)
        );
        assert_eq!(
            delegate.validate_member(MemberId::new("m", 7).as_str(), address),
            Ok(())
        );
    }

    #[test]
    fn messages_leave_room_for_events_of_membership() {
        let (delegate, mut events) = delegate(&[], 16);
        for _ in 0..100 {
            delegate.send_message(GossipEvent::Message(Bytes::from_static(b"x")));
        }
        delegate.send_event(GossipEvent::Left(MemberId::new("b", 2)));
        delegate.send_event(GossipEvent::Left(MemberId::new("c", 3)));
        delegate.send_event(GossipEvent::Left(MemberId::new("d", 4)));
        let received: Vec<GossipEvent> = std::iter::from_fn(|| events.try_recv().ok()).collect();
        assert_eq!(received.len(), 16);
        assert_eq!(
            received.last(),
            Some(&GossipEvent::Left(MemberId::new("c", 3)))
        );
        let mut refusals = DropCounts::default();
        delegate.counts.add_to(&mut refusals);
        assert_eq!(refusals.dropped, 100 - 14 + 1);
    }

    #[test]
    fn queued_octets_are_limited_to_two_maximum_size_messages() {
        let (delegate, mut events) = delegate(&[], 4_096);
        let large = Bytes::from(vec![0; 20 << 20]);
        for _ in 0..10 {
            delegate.send_message(GossipEvent::Message(large.clone()));
        }
        // A small message still fits.
        delegate.send_message(GossipEvent::Exchange(Bytes::from_static(b"x")));
        let received: Vec<GossipEvent> = std::iter::from_fn(|| events.try_recv().ok()).collect();
        assert_eq!(received.len(), 4);
        let mut refusals = DropCounts::default();
        delegate.counts.add_to(&mut refusals);
        assert_eq!(refusals.dropped, 7);
        // Receiving events frees their space.
        for event in &received {
            delegate.counts.release(event.octets());
        }
        delegate.send_message(GossipEvent::Message(large));
        assert!(events.try_recv().is_ok());
    }

    #[tokio::test]
    async fn the_metadata_has_the_octets_that_release_0_3_requires() {
        let (delegate, _events) = delegate(&[], 1);
        let expected: Vec<u8> = (1..=12).collect();
        assert_eq!(delegate.node_meta(512).await.as_bytes(), expected);
    }

    fn delegate(networks: &[&str], room: usize) -> (GossipDelegate, mpsc::Receiver<GossipEvent>) {
        let (events, receiver) = mpsc::channel(room);
        let admission = crate::testing::admission(networks);
        let delegate = GossipDelegate::new(
            MemberId::new("me", 1),
            events,
            Arc::default(),
            Arc::default(),
            Arc::new(GossipAdmissionGate::new(admission, b"home", Vec::new())),
            Arc::default(),
        );
        (delegate, receiver)
    }
}
