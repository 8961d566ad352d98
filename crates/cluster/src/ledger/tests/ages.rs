//! Members that understand less than others.

use super::*;
use crate::features::DERIVED;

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
fn who_does_not_know_records_on_standby_gets_all_others() {
    let mut bench = Bench::new();
    let (a, me) = (bench.with_a(), id("me", 1));
    let (b, old) = (id("b", 1), id("old", 1));
    bench.joined(&b, 3);
    bench.joined_with(&old, 4, FIRST);
    bench.local(vec![local(1), standby(2), mixed(3)]);
    let theirs = |version, entries: &[LocalChange]| set(&a, version, entries);
    bench.receive(&theirs(2, &[local(1), standby(2), mixed(3)]));
    let all = [local(1), standby(2), mixed(3)];
    let mut known = mixed(3);
    known.rows.truncate(1);
    let known = [local(1), known];
    for (asker, expected) in [(&b, &all[..]), (&old, &known), (&b, &all)] {
        let answer = bench.receive(&pull(asker, &a));
        assert_eq!(
            sent(&answer),
            [(asker.name().into(), theirs(2, expected))],
            "of another member"
        );
        let answer = bench.receive(&pull(asker, &me));
        let [(_, Message::Snapshot(own))] = &sent(&answer)[..] else {
            panic!("{answer:?}");
        };
        assert_eq!(own.entries, entries(expected), "of this member");
    }
}

#[test]
fn a_change_that_not_all_would_understand_is_pulled() {
    let mut bench = Bench::new();
    bench.with_a();
    let me = id("me", 1);
    let told = |actions: Actions| Message::decode(&actions.gossip[0]).unwrap();
    let change = |bench: &mut Bench, change: LocalChange| {
        bench.pass(1_000);
        told(bench.local(vec![change]))
    };
    let put = |change: LocalChange| {
        let [(key, source)] = entries(&[change]).try_into().unwrap();
        vec![Op::Put(key, source)]
    };
    assert_eq!(
        change(&mut bench, standby(1)),
        delta(&me, 1, put(standby(1)))
    );
    let old = id("old", 1);
    bench.joined_with(&old, 4, FIRST);
    assert_eq!(change(&mut bench, standby(2)), delta(&me, 3, vec![]));
    assert_eq!(change(&mut bench, local(2)), delta(&me, 3, put(local(2))));
    bench.act(|ledger, now| ledger.left(old, now));
    assert_eq!(
        change(&mut bench, standby(3)),
        delta(&me, 4, put(standby(3)))
    );
}

#[test]
fn derived_names_go_to_those_who_keep_them_apart() {
    let mut bench = Bench::new();
    let a = bench.with_a();
    let (old, standby_only) = (id("old", 1), id("mid", 1));
    bench.joined_with(&old, 4, FIRST);
    let some = Features {
        standby: true,
        ..FIRST
    };
    bench.joined_with(&standby_only, 5, some);
    let derived = local(DERIVED | 1);
    bench.local(vec![local(1), standby(2), derived.clone()]);
    let all = [local(1), standby(2), derived];
    for (asker, expected) in [
        (&a, &all[..]),
        (&standby_only, &all[..2]),
        (&old, &all[..1]),
    ] {
        let answer = bench.receive(&pull(asker, &id("me", 1)));
        let [(_, Message::Snapshot(own))] = &sent(&answer)[..] else {
            panic!("{answer:?}");
        };
        assert_eq!(own.entries, entries(expected), "{asker}");
    }
}

#[test]
fn who_was_told_less_of_a_set_is_not_asked_for_it() {
    let mut bench = Bench::new();
    let (a, old, older) = (bench.with_a(), id("old", 1), id("older", 1));
    for (member, address) in [(&old, 3), (&older, 4)] {
        bench.joined_with(member, address, FIRST);
        bench.receive(&snapshot(member, 1, 0, &[]));
    }
    let mut asked = |owner: &MemberId| {
        bench.receive(&digest(&old, owner, 5, 1));
        let asked = pulls(&bench.pass(2_000)).into_iter();
        asked.map(|(to, _)| to).collect::<BTreeSet<_>>()
    };
    assert_eq!(asked(&a), ["a".to_owned()].into());
    // Nobody was told less of this one.
    let of_older = asked(&older);
    assert!(of_older.contains("old") && of_older.contains("older"));
}

#[test]
fn what_is_of_an_unknown_kind_is_passed_over() {
    let mut bench = Bench::new();
    let a = bench.with_a();
    let unknown = [1, 99, 3, 1, 2, 3];
    let known = delta(&a, 2, vec![put(8)]).encode();
    let actions = bench.act(|ledger, now| ledger.receive(&unknown, now));
    assert_eq!(actions.notices, []);
    let both = [&unknown[..], &[1, 200, 0], &known].concat();
    let actions = bench.act(|ledger, now| ledger.receive(&both, now));
    assert_eq!(actions.gossip, [known]);
    assert_eq!(bench.served(), ["a/7", "a/8"]);
    // It is shorter than it says.
    let cut = bench.act(|ledger, now| ledger.receive(&unknown[..5], now));
    assert!(matches!(cut.notices[..], [Notice::BadMessage(_)]));
}

/// A source of this member has a record on standby.
fn standby(key: u64) -> LocalChange {
    let mut change = local(key);
    change.rows = change.rows.into_iter().map(Row::standby).collect();
    change
}

/// A source has a record, and another one on standby.
fn mixed(key: u64) -> LocalChange {
    let mut change = local(key);
    change.rows.push(row("other.lan", 9).standby());
    change
}

/// The sources of a set.
fn entries(changes: &[LocalChange]) -> Vec<(u64, Assertion)> {
    let entry = |change: &LocalChange| {
        let (origin, rows) = (Arc::clone(&change.origin), change.rows.clone());
        (change.key, Assertion { origin, rows })
    };
    changes.iter().map(entry).collect()
}

/// A set with these sources, complete.
fn set(owner: &MemberId, version: u64, changes: &[LocalChange]) -> Message {
    Message::Snapshot(Snapshot {
        owner: owner.clone(),
        stamp: Stamp { epoch: 1, version },
        complete: true,
        entries: entries(changes),
    })
}

/// Asks for a set of which nothing is known.
fn pull(from: &MemberId, owner: &MemberId) -> Message {
    Message::Pull(Pull {
        from: from.clone(),
        owner: owner.clone(),
        have: Stamp::default(),
    })
}
