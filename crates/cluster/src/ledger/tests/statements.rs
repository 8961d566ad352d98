//! What publishers are told of other members.

use portolan_feed::Ground;
use portolan_feed::Offers;
use portolan_feed::Others;
use portolan_feed::Turn;
use portolan_feed::Wish;
use portolan_table::Caption;
use portolan_table::Source;

use super::*;
use crate::wire::Inquiry;
use crate::wire::Statement;

/// The job that all offer.
const JOB: u64 = 7;

#[test]
fn a_statement_reads_as_it_is_written_and_no_part_of_it_does() {
    let message = statement(&id("a", 1), 1, true);
    let octets = message.encode();
    assert_eq!(Message::decode(&octets), Ok(message));
    for index in 0..octets.len() {
        assert!(Message::decode(&octets[..index]).is_err());
        let mut altered = octets.to_vec();
        altered[index] ^= 0xff;
        drop(Message::decode(&altered));
    }
}

#[test]
fn the_lowest_member_that_reaches_the_provider_publishes() {
    let mut bench = Bench::new();
    let a = bench.with_a();
    let unheard = others(&mut bench);
    assert!(unheard.turns.is_empty() && unheard.doubt.is_some());
    for (version, is_able, turn) in [
        (1, true, Turn::Of("a".to_owned())),
        (3, false, Turn::Ours),
        (2, true, Turn::Ours),
    ] {
        bench.receive(&statement(&a, version, is_able));
        let others = others(&mut bench);
        assert_eq!((&others.turns[&JOB], others.doubt), (&turn, None));
    }
}

#[test]
fn a_member_that_fails_is_missed_for_an_hour_and_one_that_leaves_is_not() {
    let mut bench = Bench::new();
    let a = bench.with_a();
    others(&mut bench);
    bench.receive(&statement(&a, 1, true));
    bench.pass(3_000);
    bench.act(|ledger, now| ledger.left(a, now));
    for (minutes, is_missed) in [(0, true), (59, true), (1, false), (1, false)] {
        bench.now += Duration::from_mins(minutes);
        bench.act(Ledger::tick);
        let others = others(&mut bench);
        assert_eq!(others.doubt.is_some(), is_missed);
        assert_eq!((&others.turns[&JOB], others.wanted.len()), (&Turn::Ours, 0));
    }
    let b = id("b", 1);
    bench.joined(&b, 3);
    bench.receive(&bye(&b, 400));
    assert_eq!(others(&mut bench).doubt, None);
}

#[test]
fn a_member_that_is_back_has_to_tell_its_names_again() {
    let mut bench = Bench::new();
    let a = bench.with_a();
    others(&mut bench);
    bench.receive(&statement(&a, 1, true));
    bench.act(|ledger, now| ledger.left(a.clone(), now));
    others(&mut bench);
    bench.joined(&a, 2);
    assert!(others(&mut bench).doubt.is_some());
    bench.receive(&statement(&a, 1, true));
    assert_eq!(others(&mut bench).doubt, None);
}

#[test]
fn names_outside_the_allowed_zones_are_not_published() {
    let mut bench = Bench::with(Rules {
        allowed_zones: vec!["lan".parse().unwrap()],
        ..Rules::default()
    });
    let a = bench.with_a();
    others(&mut bench);
    bench.receive(&statement(&a, 1, true));
    assert!(
        others(&mut bench).wanted[0]
            .values()
            .all(|it| it.is_empty())
    );
    assert_eq!(others(&mut bench).zones, ["lan".parse().unwrap()]);
}

#[test]
fn a_member_of_the_first_release_is_neither_asked_nor_told_nor_waited_for() {
    let mut bench = Bench::new();
    let from = id("a", 1);
    bench.joined_with(&from, 2, Features::default());
    let asked = bench.act(|ledger, now| ledger.state(None, [(JOB, true)].into(), now));
    let told = bench.receive(&Message::Inquiry(Inquiry { from, have: 0 }));
    assert!(asked.sends.is_empty() && told.sends.is_empty());
    let others = others(&mut bench);
    assert_eq!((&others.turns[&JOB], others.doubt), (&Turn::Ours, None));
}

#[test]
fn properties_go_only_to_members_that_understand_them() {
    let mut bench = Bench::new();
    let Message::Statement(own) = statement(&id("me", 1), 1, true) else {
        panic!("it is a statement");
    };
    bench.act(|ledger, now| ledger.state(Some(own.wanted), Offers::new(), now));
    for (address, properties, kind) in [(2, false, 9), (3, true, 12)] {
        let from = id(&format!("m{address}"), 1);
        let features = Features {
            properties,
            ..Features::OURS
        };
        bench.joined_with(&from, address, features);
        let told = bench.receive(&Message::Inquiry(Inquiry { from, have: 0 }));
        let octets = &told.sends[0].octets;
        let Ok(Message::Statement(heard)) = Message::decode(octets) else {
            panic!("{octets:?}");
        };
        let wish = &heard.wanted.values().next().unwrap()[0];
        assert_eq!(octets[1], kind);
        assert_eq!(wish.provider_specific.is_some(), properties);
    }
}

#[test]
fn a_statement_that_is_too_large_is_told_of_at_both_ends() {
    let mut bench = Bench::new();
    let from = bench.with_a();
    others(&mut bench);
    (
        bench.ledger.rules.max_records,
        bench.ledger.rules.max_octets,
    ) = (0, 0);
    for message in [
        statement(&from, 1, true),
        Message::Inquiry(Inquiry { from, have: 0 }),
    ] {
        let before = bench.ledger.oversized_statements().count();
        bench.receive(&message);
        assert_eq!(bench.ledger.oversized_statements().count(), before + 1);
    }
    assert!(others(&mut bench).doubt.is_some());
}

/// What a publisher of this member is told.
fn others(bench: &mut Bench) -> Others {
    bench.act(|ledger, now| ledger.state(Some(Arc::default()), [(JOB, true)].into(), now));
    bench.ledger.others(bench.now)
}

/// A member wants one name, and offers the job.
fn statement(from: &MemberId, version: u64, is_able: bool) -> Message {
    let Row { owner, rdata, ttl } = row("app.example.org", 1);
    let wish = Wish {
        name: owner,
        data: vec![rdata],
        ttl: Some(ttl),
        proxied: Some(false),
        provider_specific: Some(Arc::new([("comment".into(), "shop".into())].into())),
        publishers: vec!["far".into()],
        ground: Ground::Written,
    };
    let source = Source::Remote {
        member: from.shared(),
        key: 0,
        caption: Caption("app".into()),
    };
    Message::Statement(Statement {
        from: from.clone(),
        version,
        is_complete: true,
        missing: None,
        offers: [(JOB, is_able)].into(),
        wanted: Arc::new([(source, [wish].into())].into()),
    })
}
