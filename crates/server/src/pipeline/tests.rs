use portolan_proto::Class;
use portolan_proto::Name;
use portolan_proto::Rdata;
use portolan_proto::ReplyRecord;
use portolan_proto::Rtype;
use portolan_proto::Section;
use proptest::prelude::*;

use super::*;
use crate::Any;
use crate::BlockParts;
use crate::Event;
use crate::Fallthrough;
use crate::Finisher;
use crate::LoadBalance;
use crate::LocalLayer;
use crate::QueryLog;
use crate::Said;
use crate::Stage;
use crate::Whoami;
use crate::testing::a;
use crate::testing::answer;
use crate::testing::ask;
use crate::testing::block;
use crate::testing::layer;
use crate::testing::name;
use crate::testing::query;
use crate::testing::query_of;
use crate::testing::routing;
use crate::testing::shared;
use crate::testing::table;

/// Refuses all questions about a type.
#[derive(Debug)]
struct Refuses(Rtype);

impl Guard for Refuses {
    fn plugin(&self) -> &'static str {
        "refuses"
    }

    fn judge(&self, request: &Request<'_>) -> Verdict {
        if request.query.qtype != self.0 {
            return Verdict::Pass;
        }
        let (rcode, ede) = (Rcode::REFUSED, Ede::BLOCKED);
        Verdict::Deny { rcode, ede }
    }
}

/// Asks for another name, and says that the answer is about the first.
#[derive(Clone, Debug)]
struct Renames {
    /// The name that is asked for.
    from: Name,
    /// The name in its place.
    to: Name,
}

impl Guard for Renames {
    fn plugin(&self) -> &'static str {
        "renames"
    }

    fn judge(&self, request: &Request<'_>) -> Verdict {
        if request.query.qname.to_name() != self.from {
            return Verdict::Pass;
        }
        Verdict::Ask(Rewritten {
            options: None,
            flags: request.query.flags,
            question: query(&self.to.to_string(), request.query.qtype)[12..].to_vec(),
            revert: Arc::new(self.clone()),
        })
    }
}

impl Revert for Renames {
    fn revert(&self, reply: &mut Reply) {
        for record in &mut reply.records {
            if record.owner == self.to {
                record.owner = self.from.clone();
            }
        }
    }
}

/// Says something about one name.
#[derive(Clone, Debug)]
struct Knows(Name, Rdata);

impl Stage for Knows {
    fn plugin(&self) -> &'static str {
        "knows"
    }

    fn answer(&self, request: &Request<'_>) -> Said {
        let Self(owner, rdata) = self;
        if request.query.qname.to_name() != *owner {
            return Said::Next;
        }
        let mut octets = Vec::new();
        rdata.write_to(&mut octets);
        let record = ReplyRecord {
            section: Section::Answer,
            owner: owner.clone(),
            rtype: rdata.rtype(),
            class: Class::IN,
            ttl: 7,
            rdata: octets,
        };
        let reply = Reply {
            flags: Flags(Flags::AUTHORITATIVE),
            records: vec![record],
            ..Reply::default()
        };
        Said::Reply(reply, Some((Ede(0), "as asked".to_owned())))
    }
}

/// A layer that lets what it does not know pass.
fn open_layer() -> LocalLayer {
    LocalLayer {
        fallthrough: Fallthrough::Within(vec![Name::root()]),
        ..layer(0)
    }
}

/// Owners and last octets of the answers.
fn answers(message: &Message) -> Vec<(String, u8)> {
    let records = message.records().map(|record| {
        let owner = record.owner().unwrap().to_string();
        (owner, *record.rdata().last().unwrap())
    });
    records.collect()
}

#[test]
fn a_guard_is_asked_before_anything_answers() {
    let shared = shared(table(&[(0, "x.test", a(1))]));
    let routing = routing(BlockParts {
        guards: vec![Arc::new(Refuses(Rtype::A))],
        first: vec![Arc::new(Knows(name("y.test"), a(2)))],
        ..block(vec![layer(0)])
    });
    for qname in ["x.test", "y.test", "z.test"] {
        let response = ask(&shared, &routing, qname, Rtype::A).unwrap();
        assert_eq!(response.rcode(), Rcode::REFUSED);
        assert_eq!(response.records().count(), 0);
    }
    let response = ask(&shared, &routing, "x.test", Rtype::AAAA).unwrap();
    assert_eq!(response.rcode(), Rcode::NOERROR);
}

#[test]
fn the_response_is_to_the_question_of_the_client() {
    let shared = shared(table(&[(0, "b.test", a(1)), (0, "b.test", a(2))]));
    let renames = Renames {
        from: name("a-longer-one.test"),
        to: name("b.test"),
    };
    let routing = routing(BlockParts {
        guards: vec![Arc::new(Refuses(Rtype::TXT)), Arc::new(renames)],
        ..block(vec![layer(0)])
    });
    let message = query("A-longer-ONE.test", Rtype::A);
    let octets = answer(&shared, &routing, &message).unwrap();
    assert_eq!(octets[12..message.len()], message[12..]);
    let response = Message::parse(octets).unwrap();
    let mut found = answers(&response);
    found.sort();
    let owner = || "a-longer-one.test.".to_owned();
    assert_eq!(found, [(owner(), 1), (owner(), 2)]);
    // The guards see what those before them have made of the question.
    let response = ask(&shared, &routing, "a-longer-one.test", Rtype::TXT).unwrap();
    assert_eq!(response.rcode(), Rcode::REFUSED);
}

#[test]
fn a_query_that_cannot_take_another_question_fails() {
    let shared = shared(table(&[(0, "b.test", a(1))]));
    let renames = Renames {
        from: name("a-longer-one.test"),
        to: name("b.test"),
    };
    let routing = routing(BlockParts {
        guards: vec![Arc::new(renames)],
        ..block(vec![layer(0)])
    });
    let mut message = query("a-longer-one.test", Rtype::A);
    // One more record, whose owner is the end of the question's name.
    let end = u8::try_from(message.len() - 5).unwrap();
    message[11] = 1;
    message.extend([0xc0, end, 0, 1, 0, 1, 0, 0, 0, 0, 0, 0]);
    let response = Message::parse(answer(&shared, &routing, &message).unwrap()).unwrap();
    assert_eq!(response.rcode(), Rcode::SERVFAIL);
}

#[test]
fn a_response_is_cut_after_it_was_changed() {
    let rows: Vec<_> = (1..60).map(|last| (0, "b.test", a(last))).collect();
    let shared = shared(table(&rows));
    let renames = Renames {
        from: name("a.test"),
        to: name("b.test"),
    };
    let routing = routing(BlockParts {
        guards: vec![Arc::new(renames)],
        ..block(vec![layer(0)])
    });
    let octets = answer(&shared, &routing, &query("a.test", Rtype::A)).unwrap();
    assert!((480..=512).contains(&octets.len()), "{}", octets.len());
    let response = Message::parse(octets).unwrap();
    assert!(response.flags().has(Flags::TRUNCATED));
}

#[test]
fn a_stage_answers_with_its_error_and_follows_its_alias() {
    let shared = shared(table(&[(0, "b.test", a(1))]));
    let alias = Rdata::Cname(name("b.test"));
    let routing = routing(BlockParts {
        first: vec![
            Arc::new(Knows(name("a.test"), alias)),
            Arc::new(Knows(name("c.test"), a(3))),
        ],
        ..block(vec![open_layer()])
    });
    let response = ask(&shared, &routing, "a.test", Rtype::A).unwrap();
    let types: Vec<Rtype> = response.records().map(|record| record.rtype).collect();
    assert_eq!(types, [Rtype::CNAME, Rtype::A]);
    let opt = [0, 41, 4, 208, 0, 0, 0, 0, 0, 0];
    let message = query_of("c.test", Rtype::A, Class::IN, &opt);
    let octets = answer(&shared, &routing, &message).unwrap();
    assert!(octets.ends_with(b"as asked"));
    let response = Message::parse(octets).unwrap();
    assert_eq!(response.ede(), Some(Ede(0)));
}

proptest! {
    #[test]
    fn what_a_block_has_keeps_queries_off_the_short_way(parts in parts()) {
        let is_open = |part: &Part| matches!(part, Part::Any | Part::Last);
        let is_open = parts.iter().all(is_open);
        let block = with(&parts, block(vec![open_layer()]));
        prop_assert_eq!(Block::new(block).has_short_way(&Default::default()), is_open);
    }
}

/// What a block may have besides its layers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Part {
    /// A guard that refuses questions about addresses.
    Guard,
    /// A stage that knows `one.test`.
    First,
    /// A stage that has nothing to say to ordinary questions.
    Any,
    /// A stage that answers everything.
    Last,
    /// Something that changes responses.
    Finisher,
    /// A query log.
    Log,
}

/// Any parts.
pub(crate) fn parts() -> impl Strategy<Value = Vec<Part>> {
    let all = [
        Part::Guard,
        Part::First,
        Part::Any,
        Part::Last,
        Part::Finisher,
        Part::Log,
    ];
    prop::collection::vec(prop::sample::select(all.to_vec()), 0..3)
}

/// A block that has these parts as well.
pub(crate) fn with(parts: &[Part], mut block: BlockParts) -> BlockParts {
    for part in parts {
        match part {
            Part::Guard => block.guards.push(Arc::new(Refuses(Rtype::A))),
            Part::First => block.first.push(Arc::new(Knows(name("one.test"), a(9)))),
            Part::Any => block.first.push(Arc::new(Any)),
            Part::Last => block.last.push(Arc::new(Whoami)),
            Part::Finisher => {
                let order: Arc<dyn Finisher> = Arc::<LoadBalance>::default();
                block.finishers.push(order);
            }
            Part::Log => block.hooks.log = Some(Arc::new(Silent)),
        }
    }
    block
}

/// A query log that keeps nothing.
struct Silent;

impl QueryLog for Silent {
    fn log(&self, _: &Event<'_>) {}
}
