use portolan_corefile::fallthrough::Fallthrough;
use portolan_corefile::source::SourceDescription;
use portolan_expression::Expression;
use portolan_proto::{Class, ExtendedDnsError, Name, Rdata, ReplyRecord, Rtype, Section};
use proptest::prelude::*;

use super::*;
use crate::testing::{
    AnswersOnlyFilter, EmptyAnswerStage, a, answer, block, layer, name, query, query_with, routing,
    run_query, shared, table,
};
use crate::{
    LocalRecordLayer, QueryEvent, QueryLog, QueryStage, QueryStageResult, ServerBlockComponents,
    ViewConditions,
};

/// A query filter that refuses all queries of one type.
#[derive(Debug)]
struct RefuseTypeFilter(Rtype);

impl QueryFilter for RefuseTypeFilter {
    fn plugin(&self) -> &'static str {
        "refuses"
    }

    fn may_apply(&self, request: &DnsRequest<'_>) -> bool {
        request.query.qtype == self.0
    }

    fn controls_access(&self) -> bool {
        true
    }

    fn permits(&self, request: &DnsRequest<'_>) -> bool {
        !self.may_apply(request)
    }

    fn check(&self, request: &DnsRequest<'_>) -> QueryFilterVerdict {
        if request.query.qtype != self.0 {
            return QueryFilterVerdict::Pass;
        }
        QueryFilterVerdict::Deny {
            rcode: Rcode::REFUSED,
            ede: ExtendedDnsError::BLOCKED,
        }
    }
}

/// A query filter that replaces one name with another, and restores it in the response.
#[derive(Clone, Debug)]
struct RenameFilter {
    from: Name,
    to: Name,
}

impl QueryFilter for RenameFilter {
    fn plugin(&self) -> &'static str {
        "renames"
    }

    fn may_apply(&self, request: &DnsRequest<'_>) -> bool {
        request.query.qname.to_name() == self.from
    }

    fn check(&self, request: &DnsRequest<'_>) -> QueryFilterVerdict {
        if request.query.qname.to_name() != self.from {
            return QueryFilterVerdict::Pass;
        }
        QueryFilterVerdict::Rewrite(RewrittenQuery {
            options: None,
            flags: request.query.flags,
            question: query(&self.to.to_string(), request.query.qtype)[12..].to_vec(),
            revert: Arc::new(self.clone()),
        })
    }
}

impl ResponseRewriter for RenameFilter {
    fn revert(&self, reply: &mut DecodedReply) {
        for record in &mut reply.records {
            if record.owner == self.to {
                record.owner = self.from.clone();
            }
        }
    }
}

/// A stage that answers for one name with one record.
#[derive(Clone, Debug)]
struct SingleRecordStage(Name, Rdata);

impl QueryStage for SingleRecordStage {
    fn plugin(&self) -> &'static str {
        "knows"
    }

    fn may_answer(&self, request: &DnsRequest<'_>) -> bool {
        request.query.qname.to_name() == self.0
    }

    fn answer(&self, request: &DnsRequest<'_>) -> QueryStageResult {
        let Self(owner, rdata) = self;
        if request.query.qname.to_name() != *owner {
            return QueryStageResult::Next;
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
        let reply = DecodedReply {
            flags: Flags(Flags::AUTHORITATIVE),
            records: vec![record],
            ..DecodedReply::default()
        };
        QueryStageResult::Reply(reply, Some((ExtendedDnsError(0), "as asked".to_owned())))
    }
}

/// Returns a layer that lets all unknown names fall through.
fn open_layer() -> LocalRecordLayer {
    LocalRecordLayer {
        source: SourceDescription {
            fallthrough: Some(Fallthrough {
                zones: vec![Name::root()],
            }),
            ..layer(0).source
        },
        ..layer(0)
    }
}

/// Returns the owner and the last RDATA octet of each record.
fn answers(message: &Message) -> Vec<(String, u8)> {
    let records = message.records().map(|record| {
        let owner = record.owner().unwrap().to_string();
        (owner, *record.rdata().last().unwrap())
    });
    records.collect()
}

#[test]
fn query_filters_run_before_all_stages() {
    let shared = shared(table(&[(0, "x.test", a(1))]));
    let routing = routing(ServerBlockComponents {
        query_filters: vec![Arc::new(RefuseTypeFilter(Rtype::A))],
        early_stages: vec![Arc::new(SingleRecordStage(name("y.test"), a(2)))],
        ..block(vec![layer(0)])
    });
    for qname in ["x.test", "y.test", "z.test"] {
        let response = run_query(&shared, &routing, qname, Rtype::A).unwrap();
        assert_eq!(response.rcode(), Rcode::REFUSED);
        assert_eq!(response.records().count(), 0);
    }
    let response = run_query(&shared, &routing, "x.test", Rtype::AAAA).unwrap();
    assert_eq!(response.rcode(), Rcode::NOERROR);
}

#[test]
fn the_response_to_a_rewritten_query_has_the_original_question() {
    let shared = shared(table(&[(0, "b.test", a(1)), (0, "b.test", a(2))]));
    let renames = RenameFilter {
        from: name("a-longer-one.test"),
        to: name("b.test"),
    };
    let routing = routing(ServerBlockComponents {
        query_filters: vec![Arc::new(RefuseTypeFilter(Rtype::TXT)), Arc::new(renames)],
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
    // Each filter sees the query as rewritten by the previous ones.
    let response = run_query(&shared, &routing, "a-longer-one.test", Rtype::TXT).unwrap();
    assert_eq!(response.rcode(), Rcode::REFUSED);
}

#[test]
fn a_query_that_cannot_be_rewritten_fails() {
    let shared = shared(table(&[(0, "b.test", a(1))]));
    let renames = RenameFilter {
        from: name("a-longer-one.test"),
        to: name("b.test"),
    };
    let routing = routing(ServerBlockComponents {
        query_filters: vec![Arc::new(renames)],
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
fn a_response_is_truncated_after_it_is_rewritten() {
    let rows: Vec<_> = (1..60).map(|last| (0, "b.test", a(last))).collect();
    let shared = shared(table(&rows));
    let renames = RenameFilter {
        from: name("a.test"),
        to: name("b.test"),
    };
    let routing = routing(ServerBlockComponents {
        query_filters: vec![Arc::new(renames)],
        ..block(vec![layer(0)])
    });
    let octets = answer(&shared, &routing, &query("a.test", Rtype::A)).unwrap();
    assert!((480..=512).contains(&octets.len()), "{}", octets.len());
    let response = Message::parse(octets).unwrap();
    assert!(response.flags().has(Flags::TRUNCATED));
}

#[test]
fn a_stage_response_keeps_its_extended_error_and_its_cname_is_followed() {
    let shared = shared(table(&[(0, "b.test", a(1))]));
    let alias = Rdata::Cname(name("b.test"));
    let routing = routing(ServerBlockComponents {
        early_stages: vec![
            Arc::new(SingleRecordStage(name("a.test"), alias)),
            Arc::new(SingleRecordStage(name("c.test"), a(3))),
        ],
        ..block(vec![open_layer()])
    });
    let response = run_query(&shared, &routing, "a.test", Rtype::A).unwrap();
    let types: Vec<Rtype> = response.records().map(|record| record.rtype).collect();
    assert_eq!(types, [Rtype::CNAME, Rtype::A]);
    let opt = [0, 41, 4, 208, 0, 0, 0, 0, 0, 0];
    let message = query_with("c.test", Rtype::A, Class::IN, &opt);
    let octets = answer(&shared, &routing, &message).unwrap();
    assert!(octets.ends_with(b"as asked"));
    let response = Message::parse(octets).unwrap();
    assert_eq!(response.ede(), Some(ExtendedDnsError(0)));
}

/// An optional component that tests add to a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TestComponent {
    /// A query filter that refuses A queries.
    QueryFilter,
    /// A query filter that rewrites `none.test` to `two.test`.
    Rewrite,
    /// A view for the IPv4 loopback network.
    View,
    /// An early stage that answers for `one.test`.
    EarlyStage,
    /// An early stage for type ANY, which ignores simple queries.
    Any,
    /// A late stage that answers everything.
    LateStage,
    /// A response filter.
    ResponseFilter,
    /// A query log.
    Log,
}

pub(crate) fn parts() -> impl Strategy<Value = Vec<TestComponent>> {
    let all = [
        TestComponent::QueryFilter,
        TestComponent::Rewrite,
        TestComponent::View,
        TestComponent::EarlyStage,
        TestComponent::Any,
        TestComponent::LateStage,
        TestComponent::ResponseFilter,
        TestComponent::Log,
    ];
    prop::collection::vec(prop::sample::select(all.to_vec()), 0..5)
}

/// Adds `parts` to the components of a block.
pub(crate) fn with_components(
    parts: &[TestComponent],
    mut block: ServerBlockComponents,
) -> ServerBlockComponents {
    for part in parts {
        match part {
            TestComponent::QueryFilter => block
                .query_filters
                .push(Arc::new(RefuseTypeFilter(Rtype::A))),
            TestComponent::Rewrite => block.query_filters.push(Arc::new(RenameFilter {
                from: name("none.test"),
                to: name("two.test"),
            })),
            TestComponent::View => {
                let condition = Expression::parse("incidr(client_ip(), '127.0.0.0/8') && !do()");
                block.view = ViewConditions(vec![condition.unwrap()]);
            }
            TestComponent::EarlyStage => block
                .early_stages
                .push(Arc::new(SingleRecordStage(name("one.test"), a(9)))),
            TestComponent::Any => block.early_stages.push(Arc::new(EmptyAnswerStage(|query| {
                query.qtype == Rtype::ANY
            }))),
            TestComponent::LateStage => {
                block.late_stages.push(Arc::new(EmptyAnswerStage(|_| true)));
            }
            TestComponent::ResponseFilter => {
                block.response_filters.push(Arc::new(AnswersOnlyFilter));
            }
            TestComponent::Log => block.hooks.log = Some(Arc::new(NullQueryLog)),
        }
    }
    block
}

/// A query log that discards everything.
struct NullQueryLog;

impl QueryLog for NullQueryLog {
    fn log(&self, _: &QueryEvent<'_>) {}
}
