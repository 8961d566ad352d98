//! Tests of exchanges with one upstream: response matching, ports, transports and connections.

use std::collections::HashSet;
use std::time::Duration;

use portolan_forward::{Question, Transport};
use portolan_proto::{Flags, Query, Rcode, Rtype};
use portolan_testkit::upstream::{FakeUpstream, ReplyBuilder, UpstreamAction};
use tokio::time::Instant;

use crate::support::{
    ResolverFixture, address, after, assert_faster, assert_from, eventually, question,
    question_with_type, scripted, sleep_ms,
};

#[tokio::test(start_paused = true)]
async fn an_answer_passes_through_with_its_flags() {
    let upstream = scripted(|query| {
        ReplyBuilder::to(query)
            .a([192, 0, 2, 7], 60)
            .flags(Flags::AUTHORITATIVE | Flags::AUTHENTIC_DATA)
            .send()
    })
    .await;
    let setup = ResolverFixture::new(&[&upstream], |_| {}).await;
    let answer = setup.ask("a.example").await;
    assert_eq!(
        answer.message.records().next().unwrap().rdata(),
        [192, 0, 2, 7]
    );
    assert_from(&answer, upstream.addr());
    let flags = Flags::AUTHORITATIVE | Flags::AUTHENTIC_DATA;
    assert!(answer.message.flags().has(flags));
}

#[tokio::test(start_paused = true)]
async fn do_cd_rd_and_letter_case_are_copied_and_1232_is_advertised() {
    let upstream = FakeUpstream::answering().await.unwrap();
    let setup = ResolverFixture::new(&[&upstream], |_| {}).await;
    let wire = b"\0\x07\x01\x10\0\x01\0\0\0\0\0\x01\x03WwW\x07eXample\0\0\x01\0\x01\
                 \0\0\x29\x10\0\0\0\x80\0\0\0";
    let query = Query::read(wire).unwrap();
    setup
        .query(&Question::from_query(&query, Transport::Udp))
        .await
        .unwrap();
    let seen = &upstream.queries()[0];
    assert_eq!(seen.question, b"\x03WwW\x07eXample\0\0\x01\0\x01");
    assert!(seen.dnssec_ok);
    assert_eq!(seen.edns_payload, Some(1232));
    let expected = Flags::RECURSION_DESIRED | Flags::CHECKING_DISABLED | Flags::AUTHENTIC_DATA;
    assert_eq!(seen.flags.0, expected);
    let mut question = question("b.example");
    question.recursion_desired = false;
    setup.query(&question).await.unwrap();
    assert!(!upstream.queries()[1].flags.has(Flags::RECURSION_DESIRED));
}

#[tokio::test(start_paused = true)]
async fn source_ports_and_ids_are_fresh_for_each_query() {
    let upstream = FakeUpstream::answering().await.unwrap();
    let setup = ResolverFixture::new(&[&upstream], |_| {}).await;
    for index in 0..400 {
        setup.ask(&format!("n{index}.example")).await;
    }
    let queries = upstream.queries();
    let ports: HashSet<u16> = queries.iter().map(|query| query.source.port()).collect();
    let ids: HashSet<u16> = queries.iter().map(|query| query.id).collect();
    assert_eq!(queries.len(), 400);
    assert!(ports.len() >= 390, "{} ports", ports.len());
    assert!(ids.len() >= 390, "{} ids", ids.len());
}

#[tokio::test(start_paused = true)]
async fn twenty_wrong_answers_do_not_hide_the_right_one() {
    let upstream = scripted(|query| {
        let right = ReplyBuilder::to(query).a([192, 0, 2, 1], 60);
        let wrong = [
            right.clone().id(query.id ^ 1).send(),
            right.clone().about(&"b.example".parse().unwrap()).send(),
            UpstreamAction::Send(right.build()[..17].to_vec()),
            UpstreamAction::Send({
                // The record's length exceeds the message.
                let mut malformed = right.clone().without_edns().build();
                malformed.truncate(malformed.len() - 2);
                malformed
            }),
            UpstreamAction::Send(vec![0xff; 3]),
        ];
        let mut all: Vec<UpstreamAction> = wrong.iter().cycle().take(20).cloned().collect();
        all.push(after(20, right.send()));
        UpstreamAction::Each(all)
    })
    .await;
    let setup = ResolverFixture::new(&[&upstream], |_| {}).await;
    let started = Instant::now();
    let answer = setup.ask("a.example").await;
    assert_eq!(answer.message.rcode(), Rcode::NOERROR);
    assert_eq!(answer.message.records().count(), 1);
    assert_faster(started, 350);
    assert_eq!(upstream.count(), 1);
}

#[tokio::test(start_paused = true)]
async fn an_upstream_without_edns_is_queried_without_it() {
    for bare in [false, true] {
        let upstream = scripted(move |query| {
            let reply = ReplyBuilder::to(query).without_edns();
            match query.edns_payload {
                Some(_) if bare => reply.rcode(Rcode::FORMERR).without_question().send(),
                Some(_) => reply.rcode(Rcode::FORMERR).send(),
                None => reply.a([192, 0, 2, 1], 60).send(),
            }
        })
        .await;
        let setup = ResolverFixture::new(&[&upstream], |_| {}).await;
        for transport in [Transport::Udp, Transport::Tcp] {
            let mut question = question("a.example");
            question.transport = transport;
            let answer = setup.query(&question).await.unwrap();
            assert_eq!(
                answer.message.rcode(),
                Rcode::NOERROR,
                "bare {bare}, {transport:?}"
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_truncated_response_is_passed_to_the_client() {
    let upstream = scripted(|query| ReplyBuilder::to(query).truncated().send()).await;
    let setup = ResolverFixture::new(&[&upstream], |_| {}).await;
    let answer = setup.ask("a.example").await;
    assert!(answer.message.flags().has(Flags::TRUNCATED));
    assert_eq!(upstream.connections(), 0);
}

#[tokio::test(start_paused = true)]
async fn transports_follow_client_and_settings() {
    // Settings, client, transports seen upstream; UDP answers are truncated.
    let cases: [(&str, Transport, &[bool]); 5] = [
        ("", Transport::Udp, &[false]),
        ("", Transport::Tcp, &[true]),
        ("force_tcp", Transport::Udp, &[true]),
        ("prefer_udp", Transport::Udp, &[false, true]),
        ("prefer_udp", Transport::Tcp, &[false, true]),
    ];
    for (setting, transport, expected) in cases {
        let upstream = scripted(|query| {
            let reply = ReplyBuilder::to(query).a([192, 0, 2, 1], 60);
            if query.tcp { reply } else { reply.truncated() }.send()
        })
        .await;
        let setup = ResolverFixture::new(&[&upstream], |config| {
            config.force_tcp = setting == "force_tcp";
            config.prefer_udp = setting == "prefer_udp";
        })
        .await;
        let mut question = question("a.example");
        question.transport = transport;
        setup.query(&question).await.unwrap();
        let seen: Vec<bool> = upstream.queries().iter().map(|query| query.tcp).collect();
        assert_eq!(seen, expected, "{setting} {transport:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn connections_are_reused_and_expire() {
    let upstream = FakeUpstream::answering().await.unwrap();
    let setup = ResolverFixture::new(&[&upstream], |config| {
        config.force_tcp = true;
        config.expire = Duration::from_millis(200);
    })
    .await;
    for _ in 0..5 {
        setup.ask("a.example").await;
    }
    assert_eq!(upstream.connections(), 1);
    sleep_ms(250).await;
    setup.ask("a.example").await;
    assert_eq!(upstream.connections(), 2);
    let hits = setup.counter("coredns_proxy_conn_cache_hits_total");
    let misses = setup.counter("coredns_proxy_conn_cache_misses_total");
    assert_eq!((hits, misses), (4.0, 2.0));
}

#[tokio::test(start_paused = true)]
async fn max_age_ends_a_connection_in_use() {
    let upstream = FakeUpstream::answering().await.unwrap();
    let setup = ResolverFixture::new(&[&upstream], |config| {
        config.force_tcp = true;
        config.max_age = Some(Duration::from_millis(150));
    })
    .await;
    for _ in 0..4 {
        setup.ask("a.example").await;
        sleep_ms(60).await;
    }
    assert_eq!(upstream.connections(), 2);
}

#[tokio::test(start_paused = true)]
async fn concurrent_queries_share_connections() {
    let upstream = scripted(|query| after(20, address(query))).await;
    let setup = ResolverFixture::new(&[&upstream], |config| config.force_tcp = true).await;
    for _ in 0..2 {
        let questions: Vec<_> = (0..24)
            .map(|n| question(&format!("n{n}.example")))
            .collect();
        let queries = questions.iter().map(|question| setup.query(question));
        let answers = futures_util::future::join_all(queries).await;
        assert!(answers.iter().all(Result::is_ok));
        // Eight queries per connection.
        assert_eq!(upstream.connections(), 3);
    }
    assert_eq!(upstream.count(), 48);
}

#[tokio::test(start_paused = true)]
async fn a_slow_query_does_not_block_others_on_its_connection() {
    // This upstream answers the queries on a connection strictly in order.
    let upstream = scripted(|query| {
        let is_slow = query.question.starts_with(b"\x04slow");
        let millis = if is_slow { 1_000 } else { 0 };
        after(millis, address(query))
    })
    .await;
    let setup = ResolverFixture::new(&[&upstream], |config| config.force_tcp = true).await;
    setup.ask("warm.example").await;
    let slow = question("slow.example");
    let quick = async {
        sleep_ms(20).await;
        for round in 0..3 {
            let started = Instant::now();
            let questions: Vec<_> = (0..4)
                .map(|n| question(&format!("n{n}-{round}.example")))
                .collect();
            let queries = questions.iter().map(|question| setup.query(question));
            let answers = futures_util::future::join_all(queries).await;
            assert!(answers.iter().all(Result::is_ok));
            let took = started.elapsed();
            assert!(took < Duration::from_millis(300), "{took:?}");
        }
    };
    let (slow, ()) = tokio::join!(setup.query(&slow), quick);
    slow.unwrap();
    // Far fewer than one connection for each of the fourteen queries.
    let connections = upstream.connections();
    assert!((2..=8).contains(&connections), "{connections}");
}

#[tokio::test(start_paused = true)]
async fn an_upstream_that_serves_one_query_per_connection_still_answers_all() {
    let upstream =
        scripted(|query| UpstreamAction::Each(vec![address(query), UpstreamAction::Close])).await;
    let setup = ResolverFixture::new(&[&upstream], |config| config.force_tcp = true).await;
    for round in 0..3 {
        let questions: Vec<_> = (0..6).map(|n| question(&format!("n{n}.example"))).collect();
        let queries = questions.iter().map(|question| setup.query(question));
        let answers = futures_util::future::join_all(queries).await;
        assert!(answers.iter().all(Result::is_ok), "{round}: {answers:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_query_on_a_closed_connection_is_retried() {
    // The upstream closes the connection instead of answering the second query.
    let upstream = scripted(|query| {
        let reply = address(query);
        if query.index == 1 {
            UpstreamAction::Close
        } else {
            reply
        }
    })
    .await;
    let setup = ResolverFixture::new(&[&upstream], |config| config.force_tcp = true).await;
    setup.ask("a.example").await;
    setup.ask("b.example").await;
    assert_eq!(upstream.connections(), 2);
    assert_eq!(upstream.count_without_probes(), 3);
}

#[tokio::test(start_paused = true)]
async fn a_wrong_answer_on_a_connection_is_a_failure() {
    let upstream = scripted(|query| {
        let reply = ReplyBuilder::to(query).a([192, 0, 2, 1], 60);
        if query.is_probe() {
            reply.send()
        } else {
            reply.about(&"b.example".parse().unwrap()).send()
        }
    })
    .await;
    let setup = ResolverFixture::new(&[&upstream], |config| config.force_tcp = true).await;
    let failure = setup.query(&question("a.example")).await.unwrap_err();
    assert_eq!(failure.rcode, Rcode::SERVFAIL);
    assert!(failure.message.contains("does not match"), "{failure}");
}

#[tokio::test(start_paused = true)]
async fn an_upstream_that_refuses_tcp_is_not_flooded() {
    let upstream = FakeUpstream::start_udp_only(|query| ReplyBuilder::to(query).truncated().send())
        .await
        .unwrap();
    let setup = ResolverFixture::new(&[&upstream], |_| {}).await;
    let started = Instant::now();
    let mut sent = 0;
    while started.elapsed() < Duration::from_millis(1200) {
        let mut question = question("a.example");
        question.transport = Transport::Tcp;
        let failure = setup.query(&question).await.unwrap_err();
        assert!(failure.message.ends_with("connection refused"), "{failure}");
        sent += 1;
        sleep_ms(5).await;
    }
    assert!(sent > 50, "{sent}");
    let probes = upstream.queries().iter().filter(|q| q.is_probe()).count();
    assert!(
        (1..=3).contains(&probes),
        "{probes} probes for {sent} failures"
    );
}

#[tokio::test(start_paused = true)]
async fn queries_leave_from_the_source_address() {
    let upstream = FakeUpstream::answering().await.unwrap();
    let setup = ResolverFixture::new(&[&upstream], |config| {
        config.source_address = Some("127.0.0.9".parse().unwrap());
    })
    .await;
    for transport in [Transport::Udp, Transport::Tcp] {
        let mut question = question("a.example");
        question.transport = transport;
        setup.query(&question).await.unwrap();
    }
    for query in upstream.queries() {
        assert_eq!(query.source.ip().to_string(), "127.0.0.9");
    }
}

#[tokio::test(start_paused = true)]
async fn hop_by_hop_rcodes_do_not_reach_the_client() {
    let upstream = scripted(|query| {
        // BADCOOKIE: the upper bits of the code are in the OPT record.
        let mut message = ReplyBuilder::to(query).rcode(Rcode(7)).build();
        let ttl = message.len() - 6;
        message[ttl] = 1;
        UpstreamAction::Send(message)
    })
    .await;
    let setup = ResolverFixture::new(&[&upstream], |_| {}).await;
    let failure = setup.query(&question("a.example")).await.unwrap_err();
    assert!(
        failure.message.ends_with("upstream answered BADCOOKIE"),
        "{failure}"
    );
}

#[tokio::test(start_paused = true)]
async fn answers_are_counted_under_both_names() {
    let upstream = FakeUpstream::answering().await.unwrap();
    let setup = ResolverFixture::new(&[&upstream], |_| {}).await;
    setup.ask("a.example").await;
    assert_eq!(setup.counter("coredns_forward_requests_total"), 1.0);
    assert_eq!(setup.counter("coredns_forward_responses_total"), 1.0);
    for name in [
        "coredns_proxy_request_duration_seconds",
        "coredns_forward_request_duration_seconds",
    ] {
        let families = setup.registry.gather();
        let family = families
            .iter()
            .find(|family| family.name() == name)
            .unwrap();
        let metric = &family.get_metric()[0];
        assert_eq!(metric.get_histogram().get_sample_count(), 1);
        assert_eq!(metric.get_histogram().get_bucket().len(), 16);
        let labels: Vec<(&str, &str)> = metric
            .get_label()
            .iter()
            .map(|label| (label.name(), label.value()))
            .collect();
        assert!(labels.contains(&("rcode", "NOERROR")));
        assert!(labels.contains(&("to", &upstream.addr().to_string())));
    }
}

#[tokio::test(start_paused = true)]
async fn unknown_types_pass_through() {
    let upstream = scripted(|query| {
        ReplyBuilder::to(query)
            .answer(query.qtype, 60, &[0xde, 0xad, 0xbe, 0xef])
            .send()
    })
    .await;
    let setup = ResolverFixture::new(&[&upstream], |_| {}).await;
    let question = question_with_type("weird.example", Rtype(65280));
    let answer = setup.query(&question).await.unwrap();
    let record = answer.message.records().next().unwrap();
    assert_eq!(record.rtype, Rtype(65280));
    assert_eq!(record.rdata(), [0xde, 0xad, 0xbe, 0xef]);
    eventually("counted", || upstream.count() == 1).await;
}

#[tokio::test(start_paused = true)]
async fn an_upstream_without_edns_is_remembered() {
    let upstream = scripted(|query| {
        let reply = ReplyBuilder::to(query).without_edns();
        if query.edns_payload.is_some() {
            reply.rcode(Rcode::FORMERR).send()
        } else {
            reply.a([192, 0, 2, 1], 60).send()
        }
    })
    .await;
    let setup = ResolverFixture::new(&[&upstream], |_| {}).await;
    for transport in [Transport::Udp, Transport::Udp, Transport::Tcp] {
        let mut question = question("a.example");
        question.transport = transport;
        let answer = setup.query(&question).await.unwrap();
        assert_eq!(answer.message.rcode(), Rcode::NOERROR);
    }
    // Once with EDNS, and three times without.
    assert_eq!(upstream.count_without_probes(), 4);
}

#[tokio::test(start_paused = true)]
async fn names_are_sent_in_random_case_and_must_be_echoed() {
    let name = "a-long-name-with-many-letters.example";
    let upstream = FakeUpstream::answering().await.unwrap();
    let setup = ResolverFixture::new(&[&upstream], |config| config.case_randomization = true).await;
    for _ in 0..5 {
        setup.ask(name).await;
    }
    let mut spellings: Vec<_> = upstream
        .queries()
        .into_iter()
        .map(|query| query.question)
        .collect();
    spellings.sort();
    spellings.dedup();
    assert_eq!(spellings.len(), 5);

    // A response in another letter case is retried over TCP, where it cannot be spoofed, and the
    // upstream's behavior is remembered.
    let lowering = scripted(|query| {
        let mut query = query.clone();
        query.question.make_ascii_lowercase();
        ReplyBuilder::to(&query).a([192, 0, 2, 1], 60).send()
    })
    .await;
    let setup = ResolverFixture::new(&[&lowering], |config| config.case_randomization = true).await;
    for _ in 0..3 {
        setup.ask(name).await;
    }
    let tcp: Vec<bool> = lowering.queries().iter().map(|query| query.tcp).collect();
    assert_eq!(tcp, [false, true, false, false]);
}
