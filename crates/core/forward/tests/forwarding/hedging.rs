//! Tests of hedging: client latency at 50 queries/s when upstreams fail, and the number of extra
//! queries when they are healthy.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use portolan_forward::UpstreamSelectionPolicy;
use portolan_proto::{Name, Rcode};
use portolan_testkit::upstream::{FakeUpstream, ReceivedQuery, UpstreamAction};
use tokio::time::Instant;

use crate::support::{
    ResolverFixture, address, after, assert_faster, config, eventually, question, random, scripted,
    sleep_ms,
};

#[tokio::test(start_paused = true)]
async fn a_black_hole_delays_few_queries_and_loses_none() {
    let mute = Arc::new(AtomicBool::new(false));
    let breaking = scripted(handler_with_mute(&mute)).await;
    let good = FakeUpstream::answering().await.unwrap();
    let setup = ResolverFixture::new(&[&breaking, &good], random).await;
    latencies_at_50_qps(&setup, 25).await;
    mute.store(true, Ordering::Relaxed);
    let took = latencies_at_50_qps(&setup, 150).await;
    assert_slowest(&took, 100, "black hole");
    // After half a second, latency is back to normal.
    assert_slowest(&took[25..], 20, "normal again");
}

#[tokio::test(start_paused = true)]
async fn upstreams_that_fail_in_turn_cost_one_hedge_delay_each() {
    let mutes = [(); 2].map(|()| Arc::new(AtomicBool::new(false)));
    let first = scripted(handler_with_mute(&mutes[0])).await;
    let second = scripted(handler_with_mute(&mutes[1])).await;
    let setup = ResolverFixture::new(&[&first, &second], random).await;
    // The healthy upstream falls silent just as the other one recovers.
    for step in [[false, false], [true, false], [false, true], [false, false]] {
        for (mute, is_mute) in mutes.iter().zip(step) {
            mute.store(is_mute, Ordering::Relaxed);
        }
        let took = latencies_at_50_qps(&setup, 50).await;
        assert_slowest(&took, 100, &format!("{step:?}"));
    }
    first.stop().await;
    assert_slowest(&latencies_at_50_qps(&setup, 50).await, 20, "stopped");
}

#[tokio::test(start_paused = true)]
async fn late_and_reordered_answers_are_passed_on_at_once() {
    // Every third answer is overtaken by those to the next queries.
    let delay = |name: &str| [40, 60, 120][name.len() % 3];
    let late = move |query: &ReceivedQuery| {
        let reply = address(query);
        let delay = Duration::from_millis(delay(&query.qname.to_string()));
        UpstreamAction::After(delay, Box::new(reply))
    };
    let first = scripted(late).await;
    let second = scripted(late).await;
    let setup = &ResolverFixture::new(&[&first, &second], random).await;
    let asked = (0..90).map(|index| async move {
        sleep_ms(20 * u64::try_from(index).unwrap()).await;
        let name = format!("n{index:02}{}.example.", "x".repeat(index % 3));
        measure_latency(setup, &name).await - Duration::from_millis(delay(&name))
    });
    assert_slowest(&join_all(asked).await, 20, "added to the delay");
}

#[tokio::test(start_paused = true)]
async fn an_upstream_that_never_responded_delays_few_queries() {
    let dead = FakeUpstream::black_hole().await.unwrap();
    let good = FakeUpstream::answering().await.unwrap();
    for policy in [
        UpstreamSelectionPolicy::Random,
        UpstreamSelectionPolicy::RoundRobin,
        UpstreamSelectionPolicy::Fastest,
    ] {
        let setup = ResolverFixture::new(&[&dead, &good], |config| config.policy = policy).await;
        let took = latencies_at_50_qps(&setup, 100).await;
        // No round-trip time is known yet, so only the hedge delay bounds the latency.
        let slow = took.iter().filter(|took| took.as_millis() > 200).count();
        assert!(slow <= 20, "{policy:?}: {slow} slow: {took:?}");
        assert!(
            took.iter().all(|took| took.as_millis() <= 400),
            "{policy:?}: {took:?}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_refused_port_adds_no_latency() {
    let breaking = FakeUpstream::answering().await.unwrap();
    let good = FakeUpstream::answering().await.unwrap();
    let setup = ResolverFixture::new(&[&breaking, &good], random).await;
    latencies_at_50_qps(&setup, 25).await;
    breaking.stop().await;
    let took = latencies_at_50_qps(&setup, 100).await;
    assert_slowest(&took, 20, "refused");
}

#[tokio::test(start_paused = true)]
async fn a_pending_query_fails_over_when_another_query_is_refused() {
    let mute = Arc::new(AtomicBool::new(false));
    let breaking = scripted(delayed_handler(100, &mute)).await;
    let good = FakeUpstream::answering().await.unwrap();
    let setup = ResolverFixture::new(&[&breaking, &good], |_| {}).await;
    // After this query the hedge delay is 200 ms, and no answer is overdue before then.
    setup.ask("known.example").await;
    mute.store(true, Ordering::Relaxed);
    let taken = measure_latency(&setup, "taken.example");
    let refused = async {
        wait_for_query(&breaking, "taken.example").await;
        breaking.stop().await;
        measure_latency(&setup, "refused.example").await
    };
    let (taken, refused) = tokio::join!(taken, refused);
    assert!(taken.as_millis() < 150, "{taken:?}");
    assert!(refused.as_millis() < 100, "{refused:?}");
    assert_eq!(setup.counter("portolan_forward_hedges_total"), 1.0);
}

#[tokio::test(start_paused = true)]
async fn an_overdue_answer_triggers_a_probe_that_detects_a_stopped_upstream() {
    let mute = Arc::new(AtomicBool::new(false));
    let breaking = scripted(delayed_handler(120, &mute)).await;
    let good = FakeUpstream::answering().await.unwrap();
    let setup = ResolverFixture::new(&[&breaking, &good], |_| {}).await;
    // After this many equal samples, any answer that takes much more than 120 ms is overdue, long
    // before the hedge delay of 240 ms ends.
    let known = (0..150).map(|index| {
        let setup = &setup;
        async move { measure_latency(setup, &format!("n{index}.example")).await }
    });
    join_all(known).await;
    mute.store(true, Ordering::Relaxed);
    let taken = measure_latency(&setup, "taken.example");
    let end = async {
        wait_for_query(&breaking, "taken.example").await;
        breaking.stop().await;
    };
    let (taken, ()) = tokio::join!(taken, end);
    assert!((120..220).contains(&taken.as_millis()), "{taken:?}");
}

#[tokio::test(start_paused = true)]
async fn at_most_one_query_in_twenty_is_hedged_with_healthy_upstreams() {
    // As with a real resolver, most answers are immediate and some need a slow lookup.
    for (every, millis) in [(5, 120), (10, 300), (3, 300)] {
        let varying = move |query: &ReceivedQuery| {
            let name = query.qname.as_wire();
            let number = name
                .iter()
                .skip(2)
                .take_while(|octet| octet.is_ascii_digit())
                .fold(0, |sum, octet| 10 * sum + usize::from(octet - b'0'));
            let reply = address(query);
            if number % every == every - 1 && !query.is_probe() {
                return after(millis, reply);
            }
            reply
        };
        let first = scripted(varying).await;
        let second = scripted(varying).await;
        let setup = ResolverFixture::new(&[&first, &second], random).await;
        let took = latencies_at_50_qps(&setup, 400).await;
        assert_eq!(took.len(), 400);
        // Unusually slow queries are hedged regardless of the budget. Allow for a few: they occur
        // while there are few samples.
        let hedges = setup.counter("portolan_forward_hedges_total");
        assert!(hedges <= 400.0 / 20.0 + 2.0, "{every} {millis}: {hedges}");
        let sent = first.count_without_probes() + second.count_without_probes();
        assert_eq!(
            (400.0 + hedges).to_string(),
            sent.to_string(),
            "all are counted"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn no_query_fails_at_a_quarter_packet_loss() {
    let count = Arc::new(AtomicUsize::new(0));
    let lossy = || {
        let count = Arc::clone(&count);
        move |query: &ReceivedQuery| {
            // Drop 28 % of the datagrams, in a pseudo-random order. TCP repeats what is lost.
            let number = count.fetch_add(1, Ordering::Relaxed);
            if !query.tcp && number * 7919 % 100 < 28 {
                return UpstreamAction::Drop;
            }
            address(query)
        }
    };
    let first = scripted(lossy()).await;
    let second = scripted(lossy()).await;
    let setup = ResolverFixture::new(&[&first, &second], random).await;
    let mut took = latencies_at_50_qps(&setup, 300).await;
    took.sort_unstable();
    // Three or four queries lose several packets in a row, depending on the random choice of
    // upstreams. The 99th percentile would lie just at that edge, so this is the 95th.
    assert!(took[284] <= Duration::from_millis(350), "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn the_fastest_upstream_gets_the_queries() {
    let slow = scripted(|query| after(30, address(query))).await;
    let fast = FakeUpstream::answering().await.unwrap();
    let setup = ResolverFixture::with_stanzas(
        None,
        &[config(&[&slow, &fast], |config| {
            config.policy = UpstreamSelectionPolicy::Fastest;
        })],
    )
    .await;
    for index in 0..100 {
        setup.ask(&format!("n{index}.example")).await;
    }
    let asked = slow.count_without_probes();
    assert!((1..=8).contains(&asked), "{asked} of 100 to the slow one");
}

#[tokio::test(start_paused = true)]
async fn no_client_waits_while_a_slow_upstream_is_measured_again() {
    let slow = scripted(delayed_handler(200, &Arc::default())).await;
    let fast = FakeUpstream::answering().await.unwrap();
    let setup = ResolverFixture::new(&[&slow, &fast], |config| {
        config.policy = UpstreamSelectionPolicy::Fastest;
    })
    .await;
    measure_latency(&setup, "first.example").await;
    while slow.count() < 3 {
        assert_slowest(
            &[measure_latency(&setup, "a.example").await],
            20,
            "measured",
        );
    }
}

#[tokio::test(start_paused = true)]
async fn service_recovers_immediately_after_a_total_outage() {
    let mute = Arc::new(AtomicBool::new(false));
    let first = scripted(handler_with_mute(&mute)).await;
    let second = scripted(handler_with_mute(&mute)).await;
    let setup = ResolverFixture::new(&[&first, &second], random).await;
    latencies_at_50_qps(&setup, 10).await;
    mute.store(true, Ordering::Relaxed);
    let during = (0..4).map(|index| {
        let question = question(&format!("during{index}.example"));
        let setup = &setup;
        async move {
            let started = Instant::now();
            let failure = setup.query(&question).await.unwrap_err();
            assert_eq!(failure.rcode, Rcode::SERVFAIL);
            started.elapsed()
        }
    });
    for took in join_all(during).await {
        assert!(took <= Duration::from_secs(3), "{took:?}");
    }
    mute.store(false, Ordering::Relaxed);
    let started = Instant::now();
    sleep_ms(20).await;
    setup.ask("after.example").await;
    assert_faster(started, 1_000);
}

/// Asserts that no latency exceeds `millis` milliseconds.
#[track_caller]
pub(crate) fn assert_slowest(took: &[Duration], millis: u128, what: &str) {
    let slowest = took.iter().max().unwrap();
    assert!(
        slowest.as_millis() <= millis,
        "{what}: {slowest:?} in {took:?}"
    );
}

/// Returns an upstream handler that answers unless `mute` is set.
pub(crate) fn handler_with_mute(
    mute: &Arc<AtomicBool>,
) -> impl Fn(&ReceivedQuery) -> UpstreamAction + Send + Sync + 'static {
    let mute = Arc::clone(mute);
    move |query| {
        if mute.load(Ordering::Relaxed) {
            return UpstreamAction::Drop;
        }
        address(query)
    }
}

/// Returns an upstream handler that answers after `millis` milliseconds unless `mute` is set.
fn delayed_handler(
    millis: u64,
    mute: &Arc<AtomicBool>,
) -> impl Fn(&ReceivedQuery) -> UpstreamAction + Send + Sync + 'static {
    let answer = handler_with_mute(mute);
    move |query| after(millis, answer(query))
}

/// Waits until `upstream` has received a query for `name`.
async fn wait_for_query(upstream: &FakeUpstream, name: &str) {
    let name: Name = name.parse().unwrap();
    let is_taken = |query: &ReceivedQuery| query.qname.as_wire() == name.as_wire();
    eventually("it is taken", || upstream.queries().iter().any(is_taken)).await;
}

/// Resolves `name` and returns the latency. Panics unless the response is NOERROR.
async fn measure_latency(setup: &ResolverFixture, name: &str) -> Duration {
    let started = Instant::now();
    let answer = setup.ask(name).await;
    assert_eq!(answer.message.rcode(), Rcode::NOERROR);
    started.elapsed()
}

/// Resolves `count` names at 50 queries/s and returns their latencies in sending order. Panics if
/// any query fails.
pub(crate) async fn latencies_at_50_qps(setup: &ResolverFixture, count: usize) -> Vec<Duration> {
    let run: u32 = rand::random();
    let asked = (0..count).map(|index| async move {
        sleep_ms(20 * u64::try_from(index).unwrap()).await;
        measure_latency(setup, &format!("n{index}-{run}.example")).await
    });
    join_all(asked).await
}
