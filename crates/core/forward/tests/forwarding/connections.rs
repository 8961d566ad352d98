//! Tests of client latency when upstreams over TCP or TLS stop responding, and of bursts of large
//! answers.

pub(crate) mod bursts;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures_util::future::join_all;
use portolan_proto::{Rcode, Rtype};
use portolan_testkit::upstream::{
    FakeUpstream, INCOMPLETE_RESPONSES, ReplyBuilder, UpstreamAction,
};
use tokio::time::Instant;

use crate::encrypted::TlsFixture;
use crate::hedging::{assert_slowest, handler_with_mute, latencies_at_50_qps};
use crate::support::{
    ResolverFixture, address, after, eventually, question, question_with_type, round_robin,
    scripted, sleep_ms,
};

/// The longest latency in milliseconds: the hedge delay for an upstream that has never answered,
/// and the time to connect to the next one.
const FAILOVER: u128 = 300;

#[tokio::test(start_paused = true)]
async fn incomplete_responses_over_tcp_cost_one_hedge_delay() {
    for (way, script) in INCOMPLETE_RESPONSES {
        let broken = scripted(script).await;
        let good = FakeUpstream::answering().await.unwrap();
        let setup = ResolverFixture::new(&[&broken, &good], |config| {
            round_robin(config);
            config.force_tcp = true;
        })
        .await;
        assert_slowest(&latencies_at_50_qps(&setup, 60).await, FAILOVER, way);
    }
}

#[tokio::test(start_paused = true)]
async fn incomplete_responses_over_tls_cost_one_hedge_delay() {
    let trust = TlsFixture::new();
    for (way, script) in INCOMPLETE_RESPONSES {
        let broken = scripted(script).await;
        let good = FakeUpstream::answering().await.unwrap();
        let fronts = [
            trust.front_of(broken.addr()).await,
            trust.front_of(good.addr()).await,
        ];
        let setup = trust
            .setup(&[fronts[0].addr(), fronts[1].addr()], round_robin)
            .await;
        assert_slowest(&latencies_at_50_qps(&setup, 60).await, FAILOVER, way);
    }
}

#[tokio::test(start_paused = true)]
async fn incomplete_responses_of_the_only_upstream_fail_within_three_seconds() {
    for (way, script) in INCOMPLETE_RESPONSES {
        let broken = scripted(script).await;
        let setup = ResolverFixture::new(&[&broken], |config| config.force_tcp = true).await;
        let started = Instant::now();
        let failure = setup.query(&question("a.example")).await.unwrap_err();
        assert_eq!(failure.rcode, Rcode::SERVFAIL, "{way}");
        assert_slowest(&[started.elapsed()], 3_000, way);
    }
}

#[tokio::test(start_paused = true)]
async fn an_upstream_over_tls_that_falls_silent_costs_one_hedge_delay() {
    let trust = TlsFixture::new();
    let mute = Arc::new(AtomicBool::new(false));
    let breaking = scripted(handler_with_mute(&mute)).await;
    let good = FakeUpstream::answering().await.unwrap();
    let fronts = [
        trust.front_of(breaking.addr()).await,
        trust.front_of(good.addr()).await,
    ];
    let setup = trust
        .setup(&[fronts[0].addr(), fronts[1].addr()], round_robin)
        .await;
    latencies_at_50_qps(&setup, 25).await;
    mute.store(true, Ordering::Relaxed);
    assert_slowest(&latencies_at_50_qps(&setup, 100).await, FAILOVER, "TLS");
}

#[tokio::test(start_paused = true)]
async fn one_connection_that_closes_at_its_second_query_does_not_end_pipelining() {
    // As dnsdist does, the upstream closes the connection if it cannot answer a query.
    let upstream = scripted(|query| match &*query.qname.to_string() {
        "fails.example." => UpstreamAction::Close,
        _ => address(query),
    })
    .await;
    let setup = &ResolverFixture::new(&[&upstream], |config| {
        config.force_tcp = true;
        config.max_fails = 0;
    })
    .await;
    setup.ask("a.example").await;
    setup.ask("b.example").await;
    // The first connection expires.
    sleep_ms(11_000).await;
    setup.ask("c.example").await;
    setup.query(&question("fails.example")).await.unwrap_err();

    let before = upstream.connections();
    join_all((0..6).map(|number| async move { setup.ask(&format!("n{number}.example")).await }))
        .await;
    assert_eq!(upstream.connections() - before, 1);
}

#[tokio::test(start_paused = true)]
async fn a_query_that_is_lost_after_others_were_answered_is_no_failure() {
    let upstream = scripted(|query| match query.index {
        2 => after(10, UpstreamAction::Close),
        _ => address(query),
    })
    .await;
    let setup = &ResolverFixture::new(&[&upstream], |config| config.force_tcp = true).await;
    join_all((0..3).map(|number| async move { setup.ask(&format!("n{number}.example")).await }))
        .await;
    assert_eq!(setup.resolver.stanzas()[0].states()[0].failures, 0);
}

#[tokio::test(start_paused = true)]
async fn an_upstream_that_starts_to_close_after_each_response_still_answers_all() {
    let upstream = scripted(|query| match query.index {
        0 | 1 => address(query),
        _ => UpstreamAction::Each(vec![address(query), UpstreamAction::Close]),
    })
    .await;
    let setup = &ResolverFixture::new(&[&upstream], |config| config.force_tcp = true).await;
    for count in [1, 1, 8, 8] {
        let ask = |number| async move { setup.ask(&format!("n{number}.example")).await };
        join_all((0..count).map(ask)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn queries_over_tcp_and_tls_outlive_a_reload() {
    let trust = TlsFixture::new();
    let upstream = FakeUpstream::answering().await.unwrap();
    let front = trust.front_of(upstream.addr()).await;
    assert_connections_drain(
        ResolverFixture::new(&[&upstream], |config| config.force_tcp = true).await,
    )
    .await;
    assert_connections_drain(trust.setup(&[front.addr()], |_| {}).await).await;
}

/// Asserts that a query in flight is answered after a reload has stopped its configuration, and that
/// the connections close when nothing uses that configuration any longer.
pub(crate) async fn assert_connections_drain(setup: ResolverFixture) {
    let question = question("a.example");
    let reload = async {
        sleep_ms(1).await;
        setup.context.token.cancel();
    };
    let (answer, ()) = tokio::join!(setup.query(&question), reload);
    assert_eq!(answer.unwrap().message.rcode(), Rcode::NOERROR);
    let tasks = setup.context.tracker.clone();
    assert!(!tasks.is_empty());
    drop(setup);
    eventually("a connection stays open", || tasks.is_empty()).await;
}

#[tokio::test(start_paused = true)]
async fn three_hundred_large_answers_at_once_all_pass() {
    let upstream = scripted(|query| {
        (0..234)
            .fold(ReplyBuilder::to(query), |reply, _| {
                reply.answer(Rtype::TXT, 60, &[255; 256])
            })
            .send()
    })
    .await;
    let setup = &ResolverFixture::new(&[&upstream], |config| config.force_tcp = true).await;
    let asked = (0..300).map(|number| async move {
        let question = question_with_type(&format!("n{number}.example"), Rtype::TXT);
        let answer = setup.query(&question).await.unwrap();
        assert_eq!(answer.message.records().count(), 234);
    });
    join_all(asked).await;
}
