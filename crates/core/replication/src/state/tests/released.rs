//! Tests of wire compatibility with the first release, using the recordings in `tests/released`.

use std::fs;
use std::path::Path;

use portolan_proto::Rdata;

use super::*;
use crate::features::ProtocolFeatures;

#[test]
fn messages_to_the_first_release_match_its_recordings() {
    for (name, octets) in frames() {
        assert_eq!(octets, recorded(name), "{name}");
    }
}

#[test]
fn recorded_messages_of_the_first_release_are_accepted() {
    let mut fixture = ReplicationFixture::new();
    let old = id("old", 1);
    fixture.joined_with(&old, 5, ProtocolFeatures::NONE);
    fixture.receive(&snapshot(&old, 1, 0, &[]));
    let mut read = |name| {
        let octets = recorded(name);
        let message = ClusterMessage::decode(&octets).unwrap();
        assert_eq!(message.encode(), octets, "{name}");
        let actions = fixture.act(|replication, now| replication.receive(&octets, now));
        let refused = |notice: &ReplicationNotice| {
            matches!(
                notice,
                ReplicationNotice::BadMessage(_) | ReplicationNotice::Refused { .. }
            )
        };
        assert!(!actions.notices.iter().any(refused), "{name}: {actions:?}");
        let rows = fixture.table.values().map(Vec::len).sum::<usize>();
        (rows, fixture.advance(100))
    };
    assert_eq!(read("change").0, 4);
    assert_eq!(read("addition").0, 5);
    assert_eq!(read("removal").0, 4);
    assert_eq!(read("completion").0, 4);
    assert_eq!(read("set").0, 4);
    for name in ["restarted", "pull", "digest", "reply", "exchange"] {
        assert_eq!(read(name).0, 4, "{name}");
    }
    let requested = pulls(&read("announcement").1);
    assert_eq!(requested, [("old".to_owned(), "old".to_owned())]);
    read("bye");
    // The release's default asks for a hold, which ends because the host does not respond.
    fixture.advance(1_000);
    assert_eq!(fixture.held(), fixture.served());
    assert!(!fixture.held().is_empty());
    fixture.advance(2_000);
    assert!(fixture.served().is_empty());
}

/// Returns one named message of each kind, produced over a member's lifetime.
fn frames() -> Vec<(&'static str, Bytes)> {
    let mut fixture = ReplicationFixture::new();
    let old = id("old", 1);
    let a = id("a", 1);
    fixture.replication =
        ReplicationState::new(old.clone(), ReplicationRules::default(), 1, fixture.now);
    meet(&mut fixture, &old, 5);
    meet(&mut fixture, &a, 2);
    let mut frames = vec![("pull", first(&fixture.advance(100), 3))];
    fixture.receive(&snapshot(&a, 1, 1, &[7]));
    meet(&mut fixture, &id("old", 9), 5);
    let mut capture =
        |name, kind, act: &mut dyn FnMut(&mut ReplicationFixture) -> ReplicationActions| {
            fixture.advance(1_000);
            frames.push((name, first(&act(&mut fixture), kind)));
        };
    capture("change", 1, &mut |fixture| {
        fixture.local(vec![every_type()])
    });
    capture("addition", 1, &mut |fixture| fixture.local(vec![local(2)]));
    capture("removal", 1, &mut |fixture| fixture.local(vec![gone(2)]));
    capture("completion", 1, &mut |fixture| {
        fixture.act(ReplicationState::mark_complete)
    });
    capture("restarted", 6, &mut |fixture| fixture.advance(2_000));
    let pull = ClusterMessage::Pull(RecordSetRequest {
        from: a.clone(),
        owner: old.clone(),
        have: RecordSetVersion::default(),
    });
    capture("set", 4, &mut |fixture| fixture.receive(&pull));
    capture("digest", 2, &mut |fixture| fixture.advance(2_000));
    let behind = digest(&a, &old, 0, 0);
    capture("reply", 2, &mut |fixture| fixture.receive(&behind));
    capture("announcement", 1, &mut |fixture| {
        fixture.local((10..400).map(local).collect())
    });
    capture("bye", 5, &mut |fixture| {
        fixture.act(ReplicationState::leave)
    });
    frames.push(("exchange", fixture.replication.exchange_digest()));
    frames
}

/// Returns the first message of a kind.
fn first(actions: &ReplicationActions, kind: u8) -> Bytes {
    actions
        .sends
        .iter()
        .map(|send| &send.octets)
        .chain(&actions.gossip)
        .find(|octets| octets[1] == kind)
        .unwrap()
        .clone()
}

/// Returns a source with a record of each type.
fn every_type() -> LocalRecordChange {
    let mut change = local(1);
    let mut add = |owner: &str, rdata| {
        let owner = owner.parse().unwrap();
        change.rows.push(RecordRow {
            owner,
            rdata,
            ttl: i32::MAX.cast_unsigned(),
        });
    };
    let name = || "c1.lan".parse().unwrap();
    add("*.c1.lan", Rdata::Aaaa("2001:db8::1".parse().unwrap()));
    add("alias.lan", Rdata::Cname(name()));
    add("9.2.0.192.in-addr.arpa", Rdata::Ptr(name()));
    change
}

/// Makes a member of the first release join.
fn meet(fixture: &mut ReplicationFixture, who: &MemberId, address: u8) {
    fixture.joined_with(who, address, ProtocolFeatures::NONE);
}

/// Reads a message that the first release recorded.
fn recorded(name: &str) -> Bytes {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released");
    fs::read(directory.join(name)).unwrap().into()
}
