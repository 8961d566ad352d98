//! Tests of `policy sequential`: when the backup sees a name, and how long clients wait for it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use portolan_forward::Transport;
use portolan_testkit::upstream::{FakeUpstream, ReceivedQuery, UpstreamAction};

use crate::hedging::{assert_slowest, handler_with_mute, latencies_at_50_qps};
use crate::support::{
    ResolverFixture, address, after, assert_from, eventually, question, scripted,
};

#[tokio::test(start_paused = true)]
async fn the_backup_sees_no_name_that_the_first_upstream_is_slow_for() {
    for (millis, force_tcp) in [(300, false), (1_800, false), (600, true)] {
        let first = scripted(move |query| {
            let is_rare = query.qname.to_string().starts_with("rare");
            after(u64::from(is_rare) * millis, address(query))
        })
        .await;
        let backup = FakeUpstream::answering().await.unwrap();
        let setup =
            &ResolverFixture::new(&[&first, &backup], |config| config.force_tcp = force_tcp).await;
        latencies_at_50_qps(setup, 25).await;
        let rare =
            (0..3).map(|number| async move { setup.ask(&format!("rare{number}.example")).await });
        tokio::join!(join_all(rare), latencies_at_50_qps(setup, 25));
        assert_eq!(backup.count(), 0, "{millis} ms");
    }
}

#[tokio::test(start_paused = true)]
async fn a_lost_datagram_is_repeated_to_the_first_upstream() {
    let script = |query: &ReceivedQuery| {
        if query.index < 2 {
            UpstreamAction::Drop
        } else {
            address(query)
        }
    };
    let first = scripted(script).await;
    let backup = FakeUpstream::answering().await.unwrap();
    let setup = ResolverFixture::new(&[&first, &backup], |_| {}).await;
    assert_slowest(&latencies_at_50_qps(&setup, 1).await, 550, "repeated");
    // The lost probe times out meanwhile.
    latencies_at_50_qps(&setup, 60).await;
    assert_eq!(backup.count(), 0);
}

#[tokio::test(start_paused = true)]
async fn silent_upstreams_cost_the_first_clients_the_read_timeout_and_later_ones_nothing() {
    for (count, longest) in [(1, 2_100), (3, 2_600)] {
        let mute = Arc::new(AtomicBool::new(false));
        let mut upstreams = Vec::new();
        for _ in 0..count {
            upstreams.push(scripted(handler_with_mute(&mute)).await);
        }
        upstreams.push(FakeUpstream::answering().await.unwrap());
        let setup = ResolverFixture::new(&Vec::from_iter(&upstreams), |_| {}).await;
        latencies_at_50_qps(&setup, 5).await;
        mute.store(true, Ordering::Relaxed);
        let took = latencies_at_50_qps(&setup, 130).await;
        assert_slowest(&took, longest, "the first clients");
        assert_slowest(&took[105..], 20, "later clients");

        mute.store(false, Ordering::Relaxed);
        eventually("it is back", || {
            !setup.resolver.stanzas()[0].states()[0].fails()
        })
        .await;
        let answer = setup.ask("a.example").await;
        assert_from(&answer, upstreams[0].addr());
    }
}

#[tokio::test(start_paused = true)]
async fn a_router_that_ignores_the_root_comes_back_after_a_lost_name() {
    let router = scripted(|query| match &*query.qname.to_string() {
        "." | "lost.example." => UpstreamAction::Drop,
        _ => address(query),
    })
    .await;
    let backup = FakeUpstream::answering().await.unwrap();
    let setup = ResolverFixture::new(&[&router, &backup], |_| {}).await;
    setup.ask("lost.example").await;
    let fails = || setup.resolver.stanzas()[0].states()[0].fails();
    eventually("it fails", fails).await;
    eventually("it is back", || !fails()).await;
}

#[tokio::test(start_paused = true)]
async fn without_probes_the_backup_is_asked_after_the_read_timeout() {
    let first = FakeUpstream::black_hole().await.unwrap();
    let backup = FakeUpstream::answering().await.unwrap();
    let setup = ResolverFixture::new(&[&first, &backup], |config| {
        config.max_fails = 0;
        config.read_timeout = Duration::from_millis(700);
    })
    .await;
    let took = latencies_at_50_qps(&setup, 1).await[0];
    assert!((700..750).contains(&took.as_millis()), "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn a_client_with_a_connection_is_answered_by_a_router_without_tcp() {
    let router = FakeUpstream::start_udp_only(address).await.unwrap();
    let backup = FakeUpstream::answering().await.unwrap();
    let questions: Vec<_> = (0..8)
        .map(|number| {
            let mut question = question(&format!("laptop{number}.lan"));
            question.transport = Transport::Tcp;
            question
        })
        .collect();
    for upstreams in [&[&router][..], &[&router, &backup]] {
        let setup = ResolverFixture::new(upstreams, |_| {}).await;
        for result in join_all(questions.iter().map(|question| setup.query(question))).await {
            result.unwrap();
        }
    }
    assert_eq!((router.count_without_probes(), backup.count()), (16, 0));
}
