//! What members of the first release write and read (`tests/released`).

use std::fs;
use std::path::Path;

use portolan_proto::Rdata;

use super::*;
use crate::features::Features;

/// What a member of the first release understands.
const FIRST: Features = Features {
    standby: false,
    derived: false,
    zones: false,
    wishes: false,
    checks: false,
    properties: false,
};

#[test]
fn a_member_of_the_first_release_is_written_what_it_wrote_itself() {
    for (name, octets) in frames() {
        assert_eq!(octets, recorded(name), "{name}");
    }
}

#[test]
fn what_members_of_the_first_release_write_is_read() {
    let mut bench = Bench::new();
    let old = id("old", 1);
    bench.joined_with(&old, 5, FIRST);
    bench.receive(&snapshot(&old, 1, 0, &[]));
    let mut read = |name| {
        let octets = recorded(name);
        let message = Message::decode(&octets).unwrap();
        assert_eq!(message.encode(), octets, "{name}");
        let actions = bench.act(|ledger, now| ledger.receive(&octets, now));
        let refused =
            |notice: &Notice| matches!(notice, Notice::BadMessage(_) | Notice::Refused { .. });
        assert!(!actions.notices.iter().any(refused), "{name}: {actions:?}");
        let rows = bench.table.values().map(Vec::len).sum::<usize>();
        (rows, bench.pass(100))
    };
    assert_eq!(read("change").0, 4);
    assert_eq!(read("addition").0, 5);
    assert_eq!(read("removal").0, 4);
    assert_eq!(read("completion").0, 4);
    assert_eq!(read("set").0, 4);
    for name in ["restarted", "pull", "digest", "reply", "exchange"] {
        assert_eq!(read(name).0, 4, "{name}");
    }
    let asked = pulls(&read("announcement").1);
    assert_eq!(asked, [("old".to_owned(), "old".to_owned())]);
    read("bye");
    bench.pass(1_000);
    assert!(bench.served().is_empty());
}

/// What a member writes in its life: a message of each kind, by name.
fn frames() -> Vec<(&'static str, Bytes)> {
    let mut bench = Bench::new();
    let (old, a) = (id("old", 1), id("a", 1));
    bench.ledger = Ledger::new(old.clone(), Rules::default(), 1, bench.now);
    meet(&mut bench, &old, 5);
    meet(&mut bench, &a, 2);
    let mut frames = vec![("pull", first(&bench.pass(100), 3))];
    bench.receive(&snapshot(&a, 1, 1, &[7]));
    meet(&mut bench, &id("old", 9), 5);
    let mut tell = |name, kind, act: &mut dyn FnMut(&mut Bench) -> Actions| {
        bench.pass(1_000);
        frames.push((name, first(&act(&mut bench), kind)));
    };
    tell("change", 1, &mut |bench| bench.local(vec![every_type()]));
    tell("addition", 1, &mut |bench| bench.local(vec![local(2)]));
    tell("removal", 1, &mut |bench| bench.local(vec![gone(2)]));
    tell("completion", 1, &mut |bench| bench.act(Ledger::complete));
    tell("restarted", 6, &mut |bench| bench.pass(2_000));
    let pull = Message::Pull(Pull {
        from: a.clone(),
        owner: old.clone(),
        have: Stamp::default(),
    });
    tell("set", 4, &mut |bench| bench.receive(&pull));
    tell("digest", 2, &mut |bench| bench.pass(2_000));
    let behind = digest(&a, &old, 0, 0);
    tell("reply", 2, &mut |bench| bench.receive(&behind));
    let many = || (10..400).map(local).collect();
    tell("announcement", 1, &mut |bench| bench.local(many()));
    tell("bye", 5, &mut |bench| bench.act(Ledger::leave));
    frames.push(("exchange", bench.ledger.exchange()));
    frames
}

/// The first message of a kind.
fn first(actions: &Actions, kind: u8) -> Bytes {
    let sends = actions.sends.iter().map(|send| &send.octets);
    let mut all = sends.chain(&actions.gossip);
    all.find(|octets| octets[1] == kind).unwrap().clone()
}

/// A source with a record of each type.
fn every_type() -> LocalChange {
    let mut change = local(1);
    let mut add = |owner: &str, rdata| {
        let owner = owner.parse().unwrap();
        change.rows.push(Row {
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

/// A member of the first release joins.
fn meet(bench: &mut Bench, who: &MemberId, address: u8) {
    bench.joined_with(who, address, FIRST);
}

/// What the first release wrote.
fn recorded(name: &str) -> Bytes {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released");
    fs::read(directory.join(name)).unwrap().into()
}
