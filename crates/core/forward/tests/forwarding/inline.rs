//! Tests specific to inline forwarding. The other test modules also use the inline forwarder
//! wherever it accepts the query.

use std::collections::{HashMap, HashSet};
use std::os::fd::AsFd as _;
use std::os::unix::net::UnixDatagram;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::join_all;
use portolan_forward::{
    CacheConfig, ForwardAnswer, InlineForwardOutcome, InlineUdpForwarder, Question, Transport,
    UpstreamSelectionPolicy,
};
use portolan_proto::Rcode;
use portolan_testkit::upstream::{FakeUpstream, ReceivedQuery, ReplyBuilder, UpstreamAction};
use tokio::time::Instant;

use crate::support::{
    CLIENT, InlineTask, ResolverFixture, address, after, config, eventually, question, round_robin,
    scripted,
};

#[tokio::test(start_paused = true)]
async fn a_simple_udp_query_is_answered_inline() {
    let upstream = FakeUpstream::answering().await.unwrap();
    let setup = ResolverFixture::new(&[&upstream], |_| {}).await;
    setup.ask("a.example").await;
    assert_eq!(answered_inline(&setup), 1);
    let mut over_tcp = question("b.example");
    over_tcp.transport = Transport::Tcp;
    setup.query(&over_tcp).await.unwrap();
    assert_eq!(answered_inline(&setup), 1);
    assert_eq!(setup.counter("coredns_proxy_conn_cache_misses_total"), 2.0);
}

#[tokio::test(start_paused = true)]
async fn an_inline_forwarder_can_block_on_its_own_thread() {
    const QUERIES: usize = 200;
    let upstream = FakeUpstream::answering().await.unwrap();
    let setup = ResolverFixture::new(&[&upstream], |_| {}).await;
    let resolver = setup.resolver.clone();
    // The clock stands still during a blocking task, so no answer is late.
    let worker = tokio::task::spawn_blocking(move || {
        let (listener, _client) = UnixDatagram::pair().unwrap();
        let mut forwarder = InlineUdpForwarder::new();
        for number in 0..QUERIES {
            let question = question(&format!("n{number}.example"));
            let (task, _) = InlineTask::new(&resolver, &question);
            assert!(forwarder.forward(&question, task).is_ok());
            while !forwarder.is_idle() {
                forwarder.poll(Some(listener.as_fd()), |_, outcome| {
                    assert!(matches!(outcome, InlineForwardOutcome::Answer { .. }));
                });
            }
        }
    });
    worker.await.unwrap();
    assert_eq!(upstream.count(), QUERIES);
}

#[tokio::test(start_paused = true)]
async fn only_a_prompt_answer_over_a_connection_is_taken_inline() {
    let upstream = FakeUpstream::answering().await.unwrap();
    let setup = ResolverFixture::new(&[&upstream], |config| config.force_tcp = true).await;
    setup.ask("a.example").await;
    setup.ask("b.example").await;
    assert_eq!(answered_inline(&setup), 2);

    let slow = scripted(|query| delayed_reply(query, 600)).await;
    let setup = ResolverFixture::new(&[&slow], |config| config.force_tcp = true).await;
    setup.ask("a.example").await;
    assert_eq!(answered_inline(&setup), 0);
    assert_eq!(slow.count(), 1, "the late query keeps its connection");
}

#[tokio::test(start_paused = true)]
async fn an_answer_after_a_short_read_timeout_is_not_taken_inline() {
    let slow = scripted(|query| delayed_reply(query, 60)).await;
    let setup = ResolverFixture::new(&[&slow], |config| {
        config.force_tcp = true;
        config.read_timeout = Duration::from_millis(20);
    })
    .await;
    setup.query(&question("a.example")).await.ok();
    assert!(slow.count() > 0);
    assert_eq!(answered_inline(&setup), 0);
}

#[tokio::test(start_paused = true)]
async fn special_settings_force_the_general_path() {
    let upstream = FakeUpstream::answering().await.unwrap();
    type Change = fn(&mut portolan_forward::ForwardConfig);
    let changes: [Change; 5] = [
        |config| config.prefer_udp = true,
        |config| config.case_randomization = true,
        |config| config.max_concurrent = 5,
        |config| config.next = vec![Rcode::NXDOMAIN],
        |config| config.next_on_nodata = true,
    ];
    for change in changes {
        let setup = ResolverFixture::new(&[&upstream], change).await;
        setup.ask("a.example").await;
        assert_eq!(answered_inline(&setup), 0);
    }
}

#[tokio::test(start_paused = true)]
async fn round_robin_is_even_on_both_paths() {
    type Change = fn(&mut portolan_forward::ForwardConfig);
    let changes: [Change; 2] = [|_| {}, |config| config.force_tcp = true];
    for change in changes {
        let one = FakeUpstream::answering().await.unwrap();
        let other = FakeUpstream::answering().await.unwrap();
        let setup = ResolverFixture::new(&[&one, &other], |config| {
            config.policy = UpstreamSelectionPolicy::RoundRobin;
            change(config);
        })
        .await;
        for number in 0..10 {
            let question = question(&format!("n{number}.example"));
            setup.query(&question).await.unwrap();
        }
        assert_eq!((one.count(), other.count()), (5, 5));
    }
}

#[tokio::test(start_paused = true)]
async fn a_stopping_inline_forwarder_hands_off_its_queries() {
    let upstream = scripted(|query| delayed_reply(query, 100)).await;
    let setup = ResolverFixture::new(&[&upstream], |_| {}).await;
    let asked = question("a.example");
    let first = setup.query(&asked);
    let end = async {
        tokio::time::sleep(Duration::from_millis(20)).await;
        setup.inline.hand_off_all();
    };
    let (first, others, ()) = tokio::join!(first, resolve_duplicates(&setup, &asked), end);
    first.unwrap();
    assert_eq!(others.len(), 5);
    assert_eq!(answered_inline(&setup), 0);
    assert_eq!(upstream.count(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_query_abandoned_inline_is_resent_by_coalesced_waiters() {
    let upstream = scripted(|query| delayed_reply(query, 700)).await;
    let setup =
        ResolverFixture::new(&[&upstream], |config| config.max_connect_attempts = Some(1)).await;
    let asked = question("a.example");
    let given_up = async {
        // Drop the unfinished query instead of completing it.
        let arrival = setup.inline.query(&setup.resolver, &asked).await;
        assert!(matches!(arrival, Some(InlineForwardOutcome::Unfinished(_))));
    };
    let ((), others) = tokio::join!(given_up, resolve_duplicates(&setup, &asked));
    assert_eq!(others.len(), 5);
    assert_eq!(upstream.count_without_probes(), 2);
}

#[tokio::test(start_paused = true)]
async fn inline_sockets_are_discarded_after_a_timeout_on_the_general_path() {
    let upstream = scripted(|query| {
        if query.qname.to_string().starts_with("mute") {
            UpstreamAction::Drop
        } else {
            address(query)
        }
    })
    .await;
    let setup = ResolverFixture::new(&[&upstream], |config| {
        config.max_connect_attempts = Some(1);
        config.read_timeout = Duration::from_millis(300);
    })
    .await;
    let first = collect_source_ports(&setup, &upstream, "first", 1_100).await;
    let second = collect_source_ports(&setup, &upstream, "second", 20).await;
    assert!(second.is_subset(&first), "they are used again");
    let discarded = socket_inodes(&upstream, &first);
    setup.query(&question("mute.example")).await.unwrap_err();
    eventually("well again", || {
        setup.counter("coredns_forward_requests_total") > 1_120.0
    })
    .await;
    tokio::time::sleep(PAUSE).await;
    let third = collect_source_ports(&setup, &upstream, "third", 20).await;
    let used = socket_inodes(&upstream, &third);
    assert!(used.is_disjoint(&discarded), "these are not");
}

#[tokio::test(start_paused = true)]
async fn identical_queries_share_one_inline_answer() {
    let upstream = scripted(|query| delayed_reply(query, 50)).await;
    let setup = ResolverFixture::new(&[&upstream], |_| {}).await;
    let asked = question("a.example");
    let (first, others) = tokio::join!(setup.query(&asked), resolve_duplicates(&setup, &asked));
    first.unwrap();
    assert!(
        others
            .iter()
            .all(|answer| answer.message.records().count() == 1)
    );
    assert_eq!(answered_inline(&setup), 1);
    assert_eq!(upstream.count(), 1);
}

#[tokio::test(start_paused = true)]
async fn identical_queries_share_a_late_answer() {
    // The hedge delay for an upstream that has never responded is 500 ms.
    let upstream = scripted(|query| delayed_reply(query, 700)).await;
    let setup = ResolverFixture::new(&[&upstream], |config| {
        config.max_connect_attempts = Some(1);
    })
    .await;
    let asked = question("a.example");
    let (first, others) = tokio::join!(setup.query(&asked), resolve_duplicates(&setup, &asked));
    first.unwrap();
    assert_eq!(others.len(), 5);
    assert_eq!(answered_inline(&setup), 0);
    assert_eq!(upstream.count_without_probes(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_late_answer_is_read_from_the_original_socket() {
    let slow = scripted(|query| delayed_reply(query, 700)).await;
    let setup =
        ResolverFixture::new(&[&slow], |config| config.max_connect_attempts = Some(1)).await;
    let started = Instant::now();
    setup.ask("a.example").await;
    let took = started.elapsed();
    assert!((700..900).contains(&took.as_millis()), "{took:?}");
    assert_eq!(slow.count_without_probes(), 1);
}

#[tokio::test(start_paused = true)]
async fn slow_queries_do_not_delay_later_ones() {
    // The inline forwarder waits for at most 250 ms.
    const SLOW: u64 = 125;
    for is_busy in [false, true] {
        let upstream = scripted(|query| {
            let is_slow = query.qname.to_string().starts_with("slow");
            delayed_reply(query, if is_slow { SLOW } else { 0 })
        })
        .await;
        let setup = ResolverFixture::new(&[&upstream], |_| {}).await;
        setup.inline.set_busy(is_busy);
        let ask = |kind: &'static str| {
            let setup = &setup;
            (0..40).map(move |number| async move {
                let started = Instant::now();
                let asked = question(&format!("{kind}{number}.example"));
                setup.query(&asked).await.unwrap();
                started.elapsed()
            })
        };
        let (slow, prompt) = tokio::join!(join_all(ask("slow")), join_all(ask("prompt")));
        let least = slow.iter().min().unwrap();
        assert!(least.as_millis() >= u128::from(SLOW), "{least:?}");
        let most = prompt.iter().max().unwrap();
        assert!(most.as_millis() < u128::from(SLOW), "{most:?}");
        assert_eq!(answered_inline(&setup), 80);
    }
}

#[tokio::test(start_paused = true)]
async fn forged_answers_are_ignored() {
    let upstream = scripted(|query| {
        let reply = || ReplyBuilder::to(query).a([192, 0, 2, 1], 60);
        let other = "b.example".parse().unwrap();
        UpstreamAction::Each(vec![
            reply().id(query.id ^ 1).send(),
            reply().about(&other).send(),
            UpstreamAction::Octets(b"noise".to_vec()),
            ReplyBuilder::to(query).a([192, 0, 2, 9], 60).send(),
        ])
    })
    .await;
    for is_busy in [false, true] {
        let setup = ResolverFixture::new(&[&upstream], |_| {}).await;
        setup.inline.set_busy(is_busy);
        let answer = setup.ask("a.example").await;
        let record = answer.message.records().next().unwrap();
        assert_eq!(record.rdata(), [192, 0, 2, 9]);
        assert_eq!(answered_inline(&setup), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn a_source_port_is_reused_only_after_many_others() {
    let upstream = FakeUpstream::answering().await.unwrap();
    let setup = ResolverFixture::new(&[&upstream], |_| {}).await;
    let total = 6_000;
    // Send a third of the queries while the worker polls without waiting.
    for (name, is_busy) in [("a", false), ("b", true), ("c", false)] {
        setup.inline.set_busy(is_busy);
        collect_source_ports(&setup, &upstream, name, total / 3).await;
    }
    let queries = upstream.queries();
    let ports: Vec<u16> = queries.iter().map(|it| it.source.port()).collect();
    let mut last = HashMap::new();
    for (number, port) in ports.iter().enumerate() {
        if let Some(before) = last.insert(port, number) {
            // Up to 20 queries are in flight at once, so they may arrive out of order.
            assert!(number - before >= 448 - 20, "{port}: {before}, {number}");
        }
    }
    let different = ports.iter().collect::<HashSet<_>>().len();
    assert!(different < total / 2, "{different} ports");
    for window in ports.windows(400) {
        assert_eq!(window.iter().collect::<HashSet<_>>().len(), 400);
    }
}

#[tokio::test(start_paused = true)]
async fn a_socket_that_received_data_while_idle_is_not_reused() {
    for is_busy in [false, true] {
        check_spoofing_while_idle(is_busy).await;
    }
}

/// Plants spoofed datagrams on idle sockets and checks that those sockets are never used again.
async fn check_spoofing_while_idle(is_busy: bool) {
    let upstream = scripted(|query| {
        let reply = address(query);
        if !query.qname.to_string().starts_with("guess") {
            return reply;
        }
        let guess = UpstreamAction::Octets(b"laid in".to_vec());
        UpstreamAction::Each(vec![
            reply,
            UpstreamAction::After(PAUSE / 2, Box::new(guess)),
        ])
    })
    .await;
    let setup = ResolverFixture::new(&[&upstream], |_| {}).await;
    setup.inline.set_busy(is_busy);
    let first = collect_source_ports(&setup, &upstream, "first", 1_100).await;
    let second = collect_source_ports(&setup, &upstream, "guess", 5).await;
    assert!(second.is_subset(&first), "they are used again");
    let spoofed = socket_inodes(&upstream, &second);
    tokio::time::sleep(PAUSE).await;
    let third = collect_source_ports(&setup, &upstream, "third", 1_100).await;
    let used = socket_inodes(&upstream, &third);
    assert!(used.is_disjoint(&spoofed), "these are not");
    assert!(!third.is_disjoint(&first), "all others are");
}

#[tokio::test(start_paused = true)]
async fn inline_answers_are_cached() {
    let upstream = FakeUpstream::answering().await.unwrap();
    let configs = [config(&[&upstream], |_| {})];
    let setup = ResolverFixture::with_stanzas(Some(CacheConfig::default()), &configs).await;
    setup.ask("a.example").await;
    let again = setup.ask("a.example").await;
    assert_eq!(again.upstream, None);
    assert_eq!(answered_inline(&setup), 1);
    assert_eq!(upstream.count(), 1);
    assert_eq!(setup.counter("coredns_cache_misses_total"), 1.0);
}

#[tokio::test(start_paused = true)]
async fn a_response_that_needs_a_retry_moves_to_the_general_path() {
    let failing =
        FakeUpstream::start(|query| ReplyBuilder::to(query).rcode(Rcode::SERVFAIL).send())
            .await
            .unwrap();
    let old = FakeUpstream::start(|query| {
        let is_plain = query.edns_payload.is_none();
        let reply = ReplyBuilder::to(query);
        if is_plain {
            reply.a([192, 0, 2, 1], 60).without_edns().send()
        } else {
            reply.rcode(Rcode::FORMERR).without_edns().send()
        }
    })
    .await
    .unwrap();
    let setup = ResolverFixture::new(&[&failing, &old], round_robin).await;
    let answer = setup.ask("a.example").await;
    assert_eq!(answer.message.rcode(), Rcode::NOERROR);
    assert_eq!(answered_inline(&setup), 0);
    assert_eq!(failing.count_without_probes(), 1);
    assert_eq!(setup.counter("coredns_forward_requests_total"), 2.0);
}

/// Time allowed for a spoofed datagram to arrive.
const PAUSE: Duration = Duration::from_millis(200);

/// Resolves `count` names, 20 at a time, and returns the source ports that the upstream saw.
async fn collect_source_ports(
    setup: &ResolverFixture,
    upstream: &FakeUpstream,
    name: &str,
    count: usize,
) -> HashSet<u16> {
    let before = upstream.count();
    let questions: Vec<_> = (0..count)
        .map(|number| question(&format!("{name}{number}.example")))
        .collect();
    for some in questions.chunks(20) {
        for answer in join_all(some.iter().map(|question| setup.query(question))).await {
            answer.unwrap();
        }
    }
    upstream
        .queries()
        .iter()
        .skip(before)
        .map(|query| query.source.port())
        .collect()
}

/// Returns the inodes of the open sockets that are connected to `upstream` from one of `ports`.
/// Unlike its port, the inode of a closed socket is not given to a new one.
///
/// The kernel's list can skip an entry while other processes close sockets, so the result shows
/// that a socket is open but not that it is closed.
fn socket_inodes(upstream: &FakeUpstream, ports: &HashSet<u16>) -> HashSet<u64> {
    let port = |address: &str| u16::from_str_radix(address.split_once(':').unwrap().1, 16).unwrap();
    let table = std::fs::read_to_string("/proc/net/udp").unwrap();
    let inodes: HashSet<u64> = table
        .lines()
        .skip(1)
        .map(|row| row.split_whitespace().collect::<Vec<_>>())
        .filter(|row| ports.contains(&port(row[1])) && port(row[2]) == upstream.addr().port())
        .map(|row| row[9].parse().unwrap())
        .collect();
    assert!(!inodes.is_empty(), "no socket is open");
    inodes
}

/// Returns the number of queries that the inline forwarder answered itself.
fn answered_inline(setup: &ResolverFixture) -> usize {
    setup.inline.answered.load(Ordering::Relaxed)
}

/// Returns an action that answers after `millis` milliseconds.
fn delayed_reply(query: &ReceivedQuery, millis: u64) -> UpstreamAction {
    after(millis, address(query))
}

/// Waits 20 ms, then resolves the same question five times concurrently on the general path.
async fn resolve_duplicates(setup: &ResolverFixture, question: &Question) -> Vec<ForwardAnswer> {
    tokio::time::sleep(Duration::from_millis(20)).await;
    let question = Arc::new(question.clone());
    let asked = (0..5).map(|_| setup.resolver.resolve(&question, CLIENT));
    let answers = join_all(asked).await;
    answers.into_iter().map(Result::unwrap).collect()
}
