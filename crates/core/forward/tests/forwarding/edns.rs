//! Tests with upstreams that lack EDNS support and show it in different ways.

use std::time::Duration;

use portolan_forward::UpstreamSelectionPolicy;
use portolan_proto::Rcode;
use portolan_testkit::upstream::{FakeUpstream, ReceivedQuery, ReplyBuilder, UpstreamAction};
use tokio::time::Instant;

use crate::support::{ResolverFixture, address, after, eventually, question, scripted, sleep_ms};

#[tokio::test(start_paused = true)]
async fn an_opt_that_is_refused_in_any_way_is_left_out() {
    type Refusal = fn(&ReceivedQuery) -> UpstreamAction;
    let refusals: [(&str, Refusal); 5] = [
        ("NOTIMP", |query| refuse(query, Rcode::NOTIMP).send()),
        ("SERVFAIL", |query| refuse(query, Rcode::SERVFAIL).send()),
        ("header", |query| {
            refuse(query, Rcode::SERVFAIL).without_question().send()
        }),
        ("BADVERS", |query| {
            let mut message = ReplyBuilder::to(query).build();
            let upper_bits = message.len() - 6;
            message[upper_bits] = 1;
            UpstreamAction::Send(message)
        }),
        ("FORMERR", |query| refuse(query, Rcode::FORMERR).send()),
    ];
    for (what, refusal) in refusals {
        for force_tcp in [false, true] {
            let upstream = scripted(move |query| match query.edns_payload {
                Some(_) => refusal(query),
                None => plain(query),
            })
            .await;
            let setup =
                ResolverFixture::new(&[&upstream], |config| config.force_tcp = force_tcp).await;
            for name in ["a.example", "b.example", "c.example"] {
                let answer = setup.ask(name).await;
                assert_eq!(answer.message.rcode(), Rcode::NOERROR, "{what} {force_tcp}");
            }
            assert_eq!(upstream.count(), 4, "{what} {force_tcp}: it is remembered");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn one_refusal_of_an_upstream_that_sends_an_opt_is_not_remembered() {
    let upstream = scripted(refusing_odd).await;
    let setup = ResolverFixture::new(&[&upstream], |_| {}).await;
    for name in ["a.example", "odd.example", "b.example"] {
        let answer = setup.ask(name).await;
        assert_eq!(answer.message.rcode(), Rcode::NOERROR);
    }
    let with_opt = upstream
        .queries()
        .into_iter()
        .map(|it| it.edns_payload.is_some());
    assert_eq!(with_opt.collect::<Vec<_>>(), [true, true, false, true]);
}

#[tokio::test(start_paused = true)]
async fn an_upstream_that_drops_edns_delays_only_the_first_query() {
    let upstream = scripted(dropping_edns).await;
    // Probes are disabled, so only client queries can reveal the problem.
    let setup = ResolverFixture::new(&[&upstream], |config| config.max_fails = 0).await;
    assert!(timed(&setup, "a.example").await < Duration::from_secs(1));
    for name in ["b.example", "c.example", "d.example"] {
        assert!(timed(&setup, name).await < Duration::from_millis(200));
    }
    assert_eq!(upstream.count(), 5);
}

#[tokio::test(start_paused = true)]
async fn one_of_two_upstreams_that_drops_edns_is_detected() {
    let dropping = scripted(dropping_edns).await;
    let good = FakeUpstream::answering().await.unwrap();
    let setup = ResolverFixture::new(&[&dropping, &good], |config| {
        config.policy = UpstreamSelectionPolicy::RoundRobin;
        config.read_timeout = Duration::from_millis(300);
        config.max_fails = 0;
    })
    .await;
    timed(&setup, "a.example").await;
    eventually("it was asked without", || {
        let queries = dropping.queries();
        queries.iter().any(|query| query.edns_payload.is_none())
    })
    .await;
    // Wait until the upstream is no longer suspect.
    sleep_ms(1_100).await;
    let before = good.count();
    for index in 0..10 {
        let took = timed(&setup, &format!("n{index}.example")).await;
        assert!(took < Duration::from_millis(200), "{took:?}");
    }
    assert_eq!(good.count() - before, 5);
}

#[tokio::test(start_paused = true)]
async fn an_upstream_that_was_slow_once_still_gets_edns() {
    let upstream = scripted(|query| {
        let millis = if query.index == 0 { 600 } else { 0 };
        after(millis, address(query))
    })
    .await;
    let setup = ResolverFixture::new(&[&upstream], |config| config.max_fails = 0).await;
    timed(&setup, "a.example").await;
    // Wait for its first answer to arrive.
    sleep_ms(200).await;
    timed(&setup, "b.example").await;
    let queries = upstream.queries();
    assert_eq!(queries.len(), 3);
    assert!(queries[2].edns_payload.is_some());
}

#[tokio::test(start_paused = true)]
async fn a_do_query_falls_back_to_no_edns_with_a_short_ttl() {
    let upstream = scripted(dropping_edns).await;
    let setup = ResolverFixture::new(&[&upstream], |_| {}).await;
    let mut question = question("a.example");
    question.dnssec_ok = true;
    let answer = setup.query(&question).await.unwrap();
    assert_eq!(answer.message.records().next().unwrap().ttl, 60);
}

#[tokio::test(start_paused = true)]
async fn a_do_query_gets_a_short_ttl_after_one_edns_refusal() {
    let upstream = scripted(refusing_odd).await;
    let setup = ResolverFixture::new(&[&upstream], |_| {}).await;
    setup.ask("a.example").await;
    let mut question = question("odd.example");
    question.dnssec_ok = true;
    let answer = setup.query(&question).await.unwrap();
    assert_eq!(answer.message.records().next().unwrap().ttl, 60);
}

/// Responds like an upstream that supports EDNS, but refuses it for one name.
fn refusing_odd(query: &ReceivedQuery) -> UpstreamAction {
    let is_odd = query.question.starts_with(b"\x03odd");
    match query.edns_payload {
        Some(_) if is_odd => refuse(query, Rcode::SERVFAIL).send(),
        Some(_) => address(query),
        None => plain(query),
    }
}

/// Responds like an upstream that drops queries with an OPT record.
fn dropping_edns(query: &ReceivedQuery) -> UpstreamAction {
    match query.edns_payload {
        Some(_) => UpstreamAction::Drop,
        None => plain(query),
    }
}

/// Answers like a server without EDNS support.
fn plain(query: &ReceivedQuery) -> UpstreamAction {
    let reply = ReplyBuilder::to(query).without_edns();
    reply.a([192, 0, 2, 1], 600).send()
}

/// Builds the error response of a server without EDNS support.
fn refuse(query: &ReceivedQuery, rcode: Rcode) -> ReplyBuilder {
    ReplyBuilder::to(query).without_edns().rcode(rcode)
}

/// Resolves `name` and returns the elapsed time.
async fn timed(setup: &ResolverFixture, name: &str) -> Duration {
    let started = Instant::now();
    let answer = setup.ask(name).await;
    assert_eq!(answer.message.rcode(), Rcode::NOERROR, "{name}");
    started.elapsed()
}
