//! The queue of messages to gossip.

use std::collections::BTreeMap;

use bytes::Bytes;
use parking_lot::Mutex;

/// A queue that retransmits each gossip message often enough to reach a cluster of the current
/// size. The least-sent message goes first, and among those the oldest, because deltas build on
/// each other.
///
/// Replaces memberlist's own queue, which waits for a lock.
#[derive(Debug, Default)]
pub(super) struct BroadcastQueue {
    state: Mutex<BroadcastQueueState>,
}

/// The mutable state of a `BroadcastQueue`.
#[derive(Debug, Default)]
struct BroadcastQueueState {
    /// The messages, ordered by transmit count and then by sequence number.
    messages: BTreeMap<(usize, u64), Bytes>,
    /// The last sequence number assigned.
    last: u64,
    /// The number of members, including this one.
    members: usize,
    /// The number of messages evicted because the queue was full.
    pruned: u64,
}

/// The number of transmissions of each message per decimal digit of the cluster size.
const RETRANSMIT_MULTIPLIER: usize = 6;

/// A longer backlog would only take memory, because digests repair a loss sooner than it is sent.
const MAX_MESSAGES: usize = 256;

/// The octets that memberlist adds to a message: its tag and length.
const MESSAGE_OVERHEAD: usize = 1 + 3;

/// The octets that memberlist adds to a datagram with several messages.
const BATCH_OVERHEAD: usize = 6;

impl BroadcastQueue {
    /// Queues a message, unless there are no other members.
    pub(super) fn push(&self, message: Bytes) {
        let mut state = self.state.lock();
        if state.members < 2 {
            return;
        }
        state.last += 1;
        let key = (0, state.last);
        state.messages.insert(key, message);
        if state.messages.len() > MAX_MESSAGES {
            state.evict_one();
        }
    }

    pub(super) fn set_members(&self, members: usize) {
        let mut state = self.state.lock();
        state.members = members;
        if members < 2 {
            state.messages.clear();
        }
    }

    /// Selects the messages for one datagram with `room` octets, and counts their transmission.
    pub(super) fn take(&self, room: usize) -> Vec<Bytes> {
        let mut state = self.state.lock();
        let limit = transmit_limit(state.members);
        let keys = state.keys_that_fit(room);
        let mut taken = Vec::with_capacity(keys.len());
        for (times, sequence) in keys {
            let Some(message) = state.messages.remove(&(times, sequence)) else {
                continue;
            };
            if times + 1 < limit {
                state
                    .messages
                    .insert((times + 1, sequence), message.clone());
            }
            taken.push(message);
        }
        taken
    }

    /// Returns the number of messages that were evicted by newer ones.
    pub(super) fn pruned(&self) -> u64 {
        self.state.lock().pruned
    }
}

impl BroadcastQueueState {
    /// Evicts the most-sent message, or else the oldest. Digests repair any loss.
    fn evict_one(&mut self) {
        let most_sent = self
            .messages
            .last_key_value()
            .map(|(key, _)| *key)
            .filter(|(times, _)| *times > 0);
        let oldest = self.messages.first_key_value().map(|(key, _)| *key);
        if let Some(key) = most_sent.or(oldest) {
            self.messages.remove(&key);
            self.pruned += 1;
        }
    }

    /// Fills a datagram of `room` octets in the order of the queue, skipping the messages that are too large.
    fn keys_that_fit(&self, room: usize) -> Vec<(usize, u64)> {
        let mut free_octets = room.saturating_sub(BATCH_OVERHEAD);
        let mut keys = Vec::new();
        for (key, message) in &self.messages {
            if free_octets <= MESSAGE_OVERHEAD {
                break;
            }
            let size = message.len() + MESSAGE_OVERHEAD;
            if size <= free_octets {
                free_octets -= size;
                keys.push(*key);
            }
        }
        keys
    }
}

/// Returns how many times a message is sent in a cluster of this size.
fn transmit_limit(members: usize) -> usize {
    // The rounded-up decimal logarithm of `members + 1`.
    let digits = usize::try_from(members.max(1).ilog10()).unwrap_or(0) + 1;
    RETRANSMIT_MULTIPLIER * digits
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_message_is_sent_a_limited_number_of_times() {
        let queue = BroadcastQueue::default();
        queue.set_members(3);
        queue.push(Bytes::from_static(b"a"));
        let times = (0..20).filter(|_| !queue.take(1_000).is_empty()).count();
        assert_eq!(times, RETRANSMIT_MULTIPLIER);
        for (members, expected) in [(1, 6), (3, 6), (9, 6), (10, 12), (99, 12), (100, 18)] {
            assert_eq!(transmit_limit(members), expected, "{members}");
        }
    }

    #[test]
    fn least_sent_and_oldest_message_goes_first() {
        let queue = BroadcastQueue::default();
        queue.set_members(2);
        queue.push(Bytes::from_static(b"aaaa"));
        assert_eq!(queue.take(14), [Bytes::from_static(b"aaaa")]);
        queue.push(Bytes::from_static(b"bbbb"));
        queue.push(Bytes::from_static(b"cccc"));
        assert_eq!(queue.take(14), [Bytes::from_static(b"bbbb")]);
        assert_eq!(queue.take(14), [Bytes::from_static(b"cccc")]);
        assert_eq!(queue.take(14), [Bytes::from_static(b"aaaa")]);
        assert_eq!(queue.take(100).len(), 3);
        assert!(queue.take(8).is_empty());
    }

    #[test]
    fn nothing_is_queued_without_other_members() {
        let queue = BroadcastQueue::default();
        queue.push(Bytes::from_static(b"a"));
        queue.set_members(2);
        queue.push(Bytes::from_static(b"b"));
        queue.set_members(1);
        queue.set_members(2);
        assert!(queue.take(1_000).is_empty());
    }

    #[test]
    fn the_queue_is_bounded_and_the_newest_stay() {
        let queue = BroadcastQueue::default();
        queue.set_members(2);
        for n in 0..10_000_u32 {
            queue.push(Bytes::copy_from_slice(&n.to_be_bytes()));
        }
        assert_eq!(queue.state.lock().messages.len(), MAX_MESSAGES);
        assert_eq!(queue.pruned(), 10_000 - 256);
        let taken = queue.take(18);
        assert_eq!(
            taken,
            [Bytes::copy_from_slice(&(10_000_u32 - 256).to_be_bytes())]
        );
    }
}
