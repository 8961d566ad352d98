use proptest::collection::vec;
use proptest::prelude::*;

use super::*;
use crate::wire::tests::messages;

proptest! {
    #[test]
    fn arbitrary_messages_are_harmless(
        messages in vec(
            (messages(), any::<prop::sample::Index>(), any::<Option<u8>>(), 0..2_000u64),
            1..40,
        ),
    ) {
        let mut fixture = ReplicationFixture::new();
        for node in 0..3u8 {
            fixture.joined(&id(&format!("n{node}"), 1), 2 + node);
        }
        let mut held_sets = 0;
        for (message, at, octet, wait) in messages {
            let mut octets = message.encode().to_vec();
            if let Some(octet) = octet {
                let at = at.index(octets.len());
                octets[at] = octet;
            }
            if let Ok(ClusterMessage::HeldSet(_)) = ClusterMessage::decode(&octets) {
                held_sets += 1;
            }
            fixture.act(|replication, now| replication.receive(&octets, now));
            let actions = fixture.advance(wait);
            prop_assert!(actions.sends.len() < 500 && actions.gossip.len() < 500);
        }
        // Messages must not create state for additional members, except for a while for a held set.
        prop_assert!(fixture.replication.member_statuses(fixture.now).len() <= 4 + held_sets);
        fixture.advance(62_000);
        prop_assert!(fixture.replication.member_statuses(fixture.now).len() <= 4);
    }

    #[test]
    fn arbitrary_octets_are_harmless(kind in 0u8..8, octets in vec(any::<u8>(), 0..300)) {
        let mut fixture = ReplicationFixture::new();
        fixture.with_a();
        let mut headed = vec![1, kind];
        headed.extend(&octets);
        fixture.act(|replication, now| replication.receive(&headed, now));
        fixture.act(|replication, now| replication.receive(&octets, now));
        prop_assert_eq!(fixture.served(), ["a/7"]);
    }
}
