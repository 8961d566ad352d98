//! Carries a message in datagrams to a member that accepts no TCP connection.
//!
//! A stateful firewall on one of two hosts drops new connections to that host. It passes datagrams,
//! which it takes for replies to those that the host sends itself. Fragments are not
//! acknowledged, so each is sent several times, and the receiver needs any one of its copies.

use std::collections::{BTreeMap, VecDeque};

use bytes::{Buf as _, Bytes};
use portolan_replication::wire::{self, MAX_FRAGMENTED_OCTETS};

/// The octets of a message in each fragment. With the headers, it fits into a gossip datagram.
const FRAGMENT_OCTETS: usize = 1_200;

/// The maximum number of incomplete messages. A further one replaces the oldest.
const MAX_INCOMPLETE_MESSAGES: usize = 16;

/// The number of completed messages whose further copies are ignored.
const MAX_COMPLETED_MESSAGES: usize = 256;

/// Returns how often to send each of `fragments`, so that 99 of 100 messages are complete even if
/// one in ten datagrams is lost.
pub(super) fn copies(fragments: usize) -> u32 {
    (100 * fragments.max(1) - 1).ilog10() + 1
}

/// Splits a message into fragments, each with the random `id`, its index and the total number.
/// Returns `None` if the message is too large.
pub(super) fn split(message: &[u8], id: u64) -> Option<Vec<Bytes>> {
    let parts = message.chunks(FRAGMENT_OCTETS);
    let count = u16::try_from(parts.len()).ok()?;
    let fragment = |(index, part): (u16, &[u8])| {
        let header = [
            &id.to_be_bytes()[..],
            &index.to_be_bytes(),
            &count.to_be_bytes(),
        ];
        wire::fragment(&[&header.concat(), part].concat())
    };
    (message.len() <= MAX_FRAGMENTED_OCTETS).then(|| (0..).zip(parts).map(fragment).collect())
}

/// The messages of which some fragments have arrived.
#[derive(Debug, Default)]
pub(crate) struct FragmentAssembler {
    incomplete: VecDeque<IncompleteMessage>,
    completed: VecDeque<u64>,
}

#[derive(Debug)]
struct IncompleteMessage {
    /// The ID of the message and the number of its fragments.
    key: (u64, u16),
    parts: BTreeMap<u16, Bytes>,
}

impl FragmentAssembler {
    /// Adds the fields of a fragment, and returns the message that it completes.
    pub(crate) fn add(&mut self, mut fields: Bytes) -> Option<Bytes> {
        let id = fields.try_get_u64().ok()?;
        let index = fields.try_get_u16().ok()?;
        let count = fields.try_get_u16().ok()?;
        let max_count = MAX_FRAGMENTED_OCTETS.div_ceil(FRAGMENT_OCTETS);
        if index >= count || usize::from(count) > max_count || fields.len() > FRAGMENT_OCTETS {
            return None;
        }
        if self.completed.contains(&id) {
            return None;
        }

        let key = (id, count);
        let mut parts = self.take_parts(key).unwrap_or_default();
        parts.insert(index, fields);
        if parts.len() == usize::from(count) {
            self.completed.push_front(id);
            self.completed.truncate(MAX_COMPLETED_MESSAGES);
            return Some(parts.into_values().flatten().collect());
        }

        if self.incomplete.len() == MAX_INCOMPLETE_MESSAGES {
            self.incomplete.pop_front();
        }
        self.incomplete.push_back(IncompleteMessage { key, parts });
        None
    }

    /// Removes an incomplete message, and returns the parts that have arrived.
    fn take_parts(&mut self, key: (u64, u16)) -> Option<BTreeMap<u16, Bytes>> {
        let position = self
            .incomplete
            .iter()
            .position(|message| message.key == key)?;
        let message = self.incomplete.remove(position)?;
        Some(message.parts)
    }
}

#[cfg(test)]
mod tests {
    use portolan_replication::MAX_GOSSIP;
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;

    fn add(assembler: &mut FragmentAssembler, fragment: &Bytes) -> Option<Bytes> {
        assembler.add(wire::fragment_fields(fragment)?)
    }

    #[test]
    fn a_fragment_keeps_its_encoding() {
        let octets = b"\x01\x0e\x0d\0\0\0\0\0\0\0\x07\0\0\0\x01x";
        assert_eq!(split(b"x", 7).unwrap(), [&octets[..]]);
    }

    #[test]
    fn a_message_is_assembled_from_reordered_and_repeated_fragments() {
        for length in [
            1,
            FRAGMENT_OCTETS,
            FRAGMENT_OCTETS + 1,
            MAX_FRAGMENTED_OCTETS,
        ] {
            let message: Vec<u8> = (0..=250).cycle().take(length).collect();
            let fragments = split(&message, 7).unwrap();
            assert!(fragments.iter().all(|it| it.len() <= MAX_GOSSIP));
            let mut assembler = FragmentAssembler::default();
            for fragment in fragments[1..].iter().rev().chain(&fragments[1..]) {
                assert_eq!(add(&mut assembler, fragment), None);
            }
            assert_eq!(add(&mut assembler, &fragments[0]).unwrap(), message);
        }
        assert_eq!(split(&vec![0; MAX_FRAGMENTED_OCTETS + 1], 7), None);
    }

    #[test]
    fn messages_arrive_once_although_a_tenth_of_the_datagrams_is_lost() {
        let mut random = StdRng::seed_from_u64(1);
        for length in [1, 12_000, 256 << 10] {
            let mut assembler = FragmentAssembler::default();
            let mut complete = 0;
            for id in 0..100 {
                let fragments = split(&vec![0; length], id).unwrap();
                let messages = (0..copies(fragments.len()))
                    .flat_map(|_| &fragments)
                    .filter(|_| random.random_bool(0.9))
                    .filter_map(|fragment| add(&mut assembler, fragment))
                    .count();
                assert!(messages <= 1);
                complete += messages;
            }
            assert!(complete >= 95, "{complete} of {length} octets");
        }
    }

    #[test]
    fn incomplete_and_invalid_messages_take_limited_memory() {
        let mut assembler = FragmentAssembler::default();
        for id in 0..100 {
            assert_eq!(
                add(&mut assembler, &split(&[0; 2_000], id).unwrap()[0]),
                None
            );
        }
        assert_eq!(assembler.incomplete.len(), MAX_INCOMPLETE_MESSAGES);
        let mut assembler = FragmentAssembler::default();
        for numbers in [&[0, 1, 0, 1][..], &[0, 0, 0, 0], &[0, 0, 255, 255], &[0]] {
            assert_eq!(assembler.add([&[0; 8], numbers].concat().into()), None);
        }
        assert!(assembler.incomplete.is_empty());
    }
}
