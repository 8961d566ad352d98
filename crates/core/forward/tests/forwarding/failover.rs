//! Tests of forwarding to several upstreams: order, failover, health checks and multiple stanzas.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use portolan_forward::{
    AllowFrom, ForwardConfig, ForwardStanza, MAX_UPSTREAMS, StanzaBuildError, TOTAL_BUDGET,
    Transport, UpstreamConfig, UpstreamSelectionPolicy,
};
use portolan_proto::{ExtendedDnsError, Flags, Qname, Rcode, Rtype};
use portolan_testkit::upstream::{FakeUpstream, ReplyBuilder, UpstreamAction};
use tokio::time::Instant;

use crate::support::{
    CLIENT, ResolverFixture, address, after, assert_faster, assert_from, closed_port, config,
    context, eventually, question, question_with_type, random, round_robin, scripted, sleep_ms,
};

#[tokio::test(start_paused = true)]
async fn a_black_hole_costs_one_hedge_delay_and_is_then_avoided() {
    let dead = FakeUpstream::black_hole().await.unwrap();
    let good = FakeUpstream::answering().await.unwrap();
    let setup = ResolverFixture::new(&[&dead, &good], round_robin).await;
    let started = Instant::now();
    let answer = setup.ask("a.example").await;
    assert_from(&answer, good.addr());
    assert_faster(started, 1_000);
    // Round robin would send half of the next queries to the dead upstream first, but it is now
    // avoided.
    for index in 0..50 {
        let answer = setup.ask(&format!("n{index}.example")).await;
        assert_from(&answer, good.addr());
    }
    let asked = dead.count_without_probes();
    assert!((1..=10).contains(&asked), "{asked}");
}

#[tokio::test(start_paused = true)]
async fn a_refused_port_causes_no_delay() {
    let addr = closed_port().await;
    let good = FakeUpstream::answering().await.unwrap();
    let setup = ResolverFixture::with_stanzas(
        None,
        &[config(&[&good], |config| {
            config.upstreams.insert(0, UpstreamConfig::Addr(addr));
        })],
    )
    .await;
    for transport in [Transport::Udp, Transport::Tcp] {
        let started = Instant::now();
        let mut question = question("a.example");
        question.transport = transport;
        setup.query(&question).await.unwrap();
        assert_faster(started, 200);
    }
}

#[tokio::test(start_paused = true)]
async fn two_black_holes_end_in_servfail_within_the_budget() {
    let a = FakeUpstream::black_hole().await.unwrap();
    let b = FakeUpstream::black_hole().await.unwrap();
    let setup = ResolverFixture::new(&[&a, &b], round_robin).await;
    let started = Instant::now();
    let failure = setup.query(&question("a.example")).await.unwrap_err();
    let elapsed = started.elapsed();
    assert!(elapsed < Duration::from_millis(3300), "{elapsed:?}");
    assert_eq!(failure.rcode, Rcode::SERVFAIL);
    assert_eq!(failure.ede, Some(ExtendedDnsError::NO_REACHABLE_AUTHORITY));
    assert!(failure.message.ends_with("i/o timeout"), "{failure}");
    assert!(
        failure.message.starts_with("read udp 127.0.0.1:"),
        "{failure}"
    );
    // RFC 9520 §3.1: at most three times each.
    assert!(a.count_without_probes() <= 3 && b.count_without_probes() <= 3);
}

#[tokio::test(start_paused = true)]
async fn a_slow_answer_is_accepted_after_hedging_to_another_upstream() {
    let slow = scripted(|query| after(700, address(query))).await;
    let dead = FakeUpstream::black_hole().await.unwrap();
    let setup = ResolverFixture::new(&[&slow, &dead], round_robin).await;
    let started = Instant::now();
    let answer = setup.ask("a.example").await;
    assert_from(&answer, slow.addr());
    assert_faster(started, 1500);
    assert_eq!(dead.count_without_probes(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_longer_read_timeout_lets_an_answer_use_most_of_the_budget() {
    let slow = scripted(|query| after(2_500, address(query))).await;
    let setup = ResolverFixture::new(&[&slow], |config| {
        config.prefer_udp = true;
        config.read_timeout = Duration::from_secs(5);
    })
    .await;
    let mut question = question("a.example");
    question.transport = Transport::Tcp;
    setup.query(&question).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn sequential_order_survives_one_slow_answer() {
    let first = scripted(|query| {
        let reply = address(query);
        // The first answer is slow, and so is the answer to the probe.
        let slow = query.index == 0 || query.is_probe();
        after(u64::from(slow) * 700, reply)
    })
    .await;
    let second = FakeUpstream::answering().await.unwrap();
    let setup = ResolverFixture::new(&[&first, &second], |_| {}).await;
    setup.ask("slow.example").await;
    let answer = setup.ask("a.example").await;
    assert_from(&answer, first.addr());
}

#[tokio::test(start_paused = true)]
async fn one_lost_datagram_does_not_fail_a_single_upstream() {
    let upstream = scripted(|query| {
        if query.index == 0 {
            UpstreamAction::Drop
        } else {
            address(query)
        }
    })
    .await;
    let setup = ResolverFixture::new(&[&upstream], |_| {}).await;
    let started = Instant::now();
    setup.ask("a.example").await;
    assert!(started.elapsed() < Duration::from_millis(1500));
}

#[tokio::test(start_paused = true)]
async fn an_upstream_that_drops_every_second_query_never_means_servfail() {
    let flaky = scripted(|query| {
        if query.index % 2 == 0 {
            UpstreamAction::Drop
        } else {
            address(query)
        }
    })
    .await;
    let good = FakeUpstream::answering().await.unwrap();
    let third = FakeUpstream::answering().await.unwrap();
    let setup = ResolverFixture::new(&[&flaky, &good, &third], |config| {
        config.policy = UpstreamSelectionPolicy::Random;
        config.max_fails = 1;
    })
    .await;
    for index in 0..40 {
        let answer = setup.query(&question(&format!("n{index}.example"))).await;
        assert_eq!(answer.unwrap().message.rcode(), Rcode::NOERROR);
    }
}

#[tokio::test(start_paused = true)]
async fn error_rcodes_are_hidden_while_one_upstream_is_healthy() {
    for rcode in [
        Rcode::SERVFAIL,
        Rcode::REFUSED,
        Rcode::FORMERR,
        Rcode::NOTIMP,
        Rcode::NOTAUTH,
        Rcode(11),
    ] {
        let bad = scripted(move |query| ReplyBuilder::to(query).rcode(rcode).send()).await;
        let good = FakeUpstream::answering().await.unwrap();
        let setup = ResolverFixture::new(&[&bad, &good], random).await;
        for index in 0..60 {
            let answer = setup.ask(&format!("n{index}.example")).await;
            assert_eq!(answer.message.rcode(), Rcode::NOERROR);
        }
        assert!(bad.count() > 0);
    }
}

#[tokio::test(start_paused = true)]
async fn the_last_error_response_is_returned_when_all_upstreams_fail() {
    let refuses = scripted(|query| ReplyBuilder::to(query).rcode(Rcode::REFUSED).send()).await;
    let fails = scripted(|query| ReplyBuilder::to(query).rcode(Rcode::SERVFAIL).send()).await;
    let setup = ResolverFixture::new(&[&refuses, &fails], round_robin).await;
    let answer = setup.ask("a.example").await;
    assert_eq!(answer.message.rcode(), Rcode::SERVFAIL);
    assert_eq!((refuses.count(), fails.count()), (1, 1));
}

#[tokio::test(start_paused = true)]
async fn failover_rcodes_are_configurable() {
    let denies = scripted(|query| {
        ReplyBuilder::to(query)
            .rcode(Rcode::NXDOMAIN)
            .soa(60, 60)
            .send()
    })
    .await;
    let good = FakeUpstream::answering().await.unwrap();
    for (failover, expected) in [
        (vec![Rcode::NXDOMAIN], Rcode::NOERROR),
        (vec![], Rcode::NXDOMAIN),
    ] {
        let setup =
            ResolverFixture::new(&[&denies, &good], |config| config.failover = failover).await;
        let answer = setup.ask("a.example").await;
        assert_eq!(answer.message.rcode(), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn attempts_end_at_max_connect_attempts() {
    let mut upstreams = Vec::new();
    for _ in 0..3 {
        upstreams.push(FakeUpstream::answering().await.unwrap());
    }
    let addrs: Vec<_> = upstreams.iter().map(FakeUpstream::addr).collect();
    for upstream in upstreams {
        upstream.stop().await;
    }
    for (setting, expected) in [(None, 6.0), (Some(1), 1.0), (Some(4), 4.0), (Some(0), 12.0)] {
        let setup = ResolverFixture::new(&[], |config| {
            config.upstreams = addrs.iter().copied().map(UpstreamConfig::Addr).collect();
            config.max_connect_attempts = setting;
        })
        .await;
        setup.query(&question("a.example")).await.unwrap_err();
        let sent = setup.counter("coredns_forward_requests_total");
        assert_eq!(sent, expected, "{setting:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn one_failure_triggers_one_probe() {
    let upstream = scripted(|query| {
        if query.index == 0 {
            UpstreamAction::Drop
        } else {
            ReplyBuilder::to(query).send()
        }
    })
    .await;
    let setup = ResolverFixture::new(&[&upstream], |_| {}).await;
    setup.ask("a.example").await;
    sleep_ms(700).await;
    let probes: Vec<_> = upstream
        .queries()
        .into_iter()
        .filter(|query| query.is_probe())
        .collect();
    assert_eq!(probes.len(), 1);
    assert!(probes[0].flags.has(Flags::RECURSION_DESIRED));
    assert!(!probes[0].tcp);
}

#[tokio::test(start_paused = true)]
async fn no_probe_is_sent_without_a_failure() {
    let upstream = FakeUpstream::answering().await.unwrap();
    let setup = ResolverFixture::new(&[&upstream], |_| {}).await;
    setup.ask("a.example").await;
    sleep_ms(600).await;
    assert_eq!(upstream.count(), 1);
}

#[tokio::test(start_paused = true)]
async fn max_fails_0_disables_probes() {
    let upstream = scripted(|query| {
        if query.index < 2 {
            UpstreamAction::Drop
        } else {
            ReplyBuilder::to(query).send()
        }
    })
    .await;
    let setup = ResolverFixture::new(&[&upstream], |config| config.max_fails = 0).await;
    setup.query(&question("a.example")).await.ok();
    sleep_ms(700).await;
    assert!(upstream.queries().iter().all(|query| !query.is_probe()));
}

#[tokio::test(start_paused = true)]
async fn probes_follow_the_health_check_settings() {
    let upstream = scripted(|query| match query.qtype {
        Rtype::NS => ReplyBuilder::to(query).rcode(Rcode::REFUSED).send(),
        _ => UpstreamAction::Drop,
    })
    .await;
    let setup = ResolverFixture::new(&[&upstream], |config| {
        config.health_check.no_rec = true;
        config.health_check.domain = "probe.example".parse().unwrap();
        config.read_timeout = Duration::from_millis(300);
        config.max_connect_attempts = Some(1);
    })
    .await;
    setup.query(&question("a.example")).await.unwrap_err();
    eventually("a probe", || upstream.count() == 2).await;
    let probe = &upstream.queries()[1];
    assert_eq!(probe.qname.to_string(), "probe.example.");
    assert!(!probe.flags.has(Flags::RECURSION_DESIRED));
    sleep_ms(300).await;
    assert_eq!(upstream.count(), 2, "any response is a sign of life");
}

#[tokio::test(start_paused = true)]
async fn a_new_failure_is_probed_at_once_though_the_interval_is_long() {
    let mode = Arc::new(AtomicUsize::new(0));
    let upstream_mode = Arc::clone(&mode);
    let upstream = scripted(move |query| {
        // Mode 0 drops everything, mode 1 answers only queries, mode 2 answers only probes.
        let answers = match upstream_mode.load(Ordering::Relaxed) {
            0 => false,
            1 => !query.is_probe(),
            _ => query.is_probe(),
        };
        if answers {
            address(query)
        } else {
            UpstreamAction::Drop
        }
    })
    .await;
    let setup = ResolverFixture::new(&[&upstream], |config| {
        config.health_check.interval = Duration::from_secs(60);
        config.read_timeout = Duration::from_millis(300);
    })
    .await;
    let probes = || upstream.count() - upstream.count_without_probes();
    setup.query(&question("a.example")).await.unwrap_err();
    eventually("the first probe", || probes() == 1).await;
    // Let the first probe fail. The next scheduled one is due in a minute.
    sleep_ms(1100).await;
    mode.store(1, Ordering::Relaxed);
    setup.ask("b.example").await;
    mode.store(2, Ordering::Relaxed);
    setup.query(&question("c.example")).await.unwrap_err();
    eventually("the second probe", || probes() >= 2).await;
}

#[tokio::test(start_paused = true)]
async fn probes_use_tcp_when_queries_do() {
    let upstream = scripted(|query| {
        if query.index == 0 {
            UpstreamAction::Close
        } else {
            ReplyBuilder::to(query).send()
        }
    })
    .await;
    let setup = ResolverFixture::new(&[&upstream], |config| config.force_tcp = true).await;
    setup.ask("a.example").await;
    eventually("a probe", || {
        upstream.queries().iter().any(|q| q.is_probe())
    })
    .await;
    assert!(upstream.queries().iter().all(|query| query.tcp));
}

#[tokio::test(start_paused = true)]
async fn a_dead_upstream_is_down_after_its_probes_and_up_with_the_first_response() {
    let addr = closed_port().await;
    let setup = ResolverFixture::new(&[], |config| {
        config.upstreams = vec![UpstreamConfig::Addr(addr)];
        config.failfast_all_unhealthy_upstreams = true;
        config.max_fails = 1;
        config.health_check.interval = Duration::from_millis(100);
    })
    .await;
    let failure = setup.query(&question("a.example")).await.unwrap_err();
    assert!(failure.message.ends_with("connection refused"), "{failure}");
    eventually("two failed probes", || {
        setup.counter("coredns_proxy_healthcheck_failures_total") >= 2.0
    })
    .await;
    let failure = setup.query(&question("a.example")).await.unwrap_err();
    assert_eq!(failure.message, "no healthy proxies");
    assert_eq!(failure.rcode, Rcode::SERVFAIL);
    assert_eq!(
        setup.counter("coredns_forward_healthcheck_broken_total"),
        1.0
    );
    let failures = setup.counter("coredns_proxy_healthcheck_failures_total");
    let old = setup.counter("coredns_forward_healthcheck_failures_total");
    assert!((old - failures).abs() <= 1.0);

    let back = FakeUpstream::start_at(addr, address).await.unwrap();
    eventually("a probe of the one that is back", || back.count() > 0).await;
    sleep_ms(20).await;
    setup.ask("a.example").await;
}

#[tokio::test(start_paused = true)]
async fn a_refusing_upstream_is_probed_once_per_interval_regardless_of_failed_queries() {
    let addr = closed_port().await;
    let setup = ResolverFixture::new(&[], |config| {
        config.upstreams = vec![UpstreamConfig::Addr(addr)];
        config.force_tcp = true;
        config.health_check.interval = Duration::from_millis(200);
    })
    .await;
    let started = Instant::now();
    for index in 0..200 {
        setup
            .query(&question(&format!("n{index}.example")))
            .await
            .unwrap_err();
        sleep_ms(5).await;
    }
    let probes = setup.counter("coredns_proxy_healthcheck_failures_total");
    let most = 1.0 + started.elapsed().as_secs_f64() / 0.2;
    assert!((1.0..=most).contains(&probes), "{probes} of {most}");
}

#[tokio::test(start_paused = true)]
async fn servfail_fails_a_strict_health_check() {
    let broken = scripted(|query| ReplyBuilder::to(query).rcode(Rcode::SERVFAIL).send()).await;
    for (strict, expected) in [(false, 0.0), (true, 1.0)] {
        let setup = ResolverFixture::new(&[&broken], |config| {
            config.health_check.strict = strict;
            config.health_check.interval = Duration::from_millis(50);
        })
        .await;
        setup.ask("a.example").await;
        if strict {
            eventually("a failed probe", || {
                setup.counter("coredns_proxy_healthcheck_failures_total") >= expected
            })
            .await;
        } else {
            sleep_ms(200).await;
            let failed = setup.counter("coredns_proxy_healthcheck_failures_total");
            assert_eq!(failed, expected);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn unhealthy_upstreams_are_still_tried_without_failfast() {
    let addr = closed_port().await;
    let setup = ResolverFixture::new(&[], |config| {
        config.upstreams = vec![UpstreamConfig::Addr(addr)];
        config.max_fails = 1;
        // The restarted upstream drops probes, so only a query can discover that it is back.
        config.health_check.interval = Duration::from_millis(50);
    })
    .await;
    setup.query(&question("a.example")).await.unwrap_err();
    eventually("down", || {
        setup.counter("coredns_proxy_healthcheck_failures_total") >= 2.0
    })
    .await;
    let _back = FakeUpstream::start_at(addr, |query| {
        if query.is_probe() {
            UpstreamAction::Drop
        } else {
            address(query)
        }
    })
    .await
    .unwrap();
    setup.ask("a.example").await;
}

#[tokio::test(start_paused = true)]
async fn queries_above_max_concurrent_are_refused() {
    let slow = scripted(|query| after(150, address(query))).await;
    let setup = ResolverFixture::new(&[&slow], |config| config.max_concurrent = 2).await;
    let a = question("a.example");
    let b = question("b.example");
    let c = question("c.example");
    let asked = tokio::join!(setup.query(&a), setup.query(&b), setup.query(&c));
    let asked = [asked.0, asked.1, asked.2];
    assert_eq!(asked.iter().filter(|result| result.is_ok()).count(), 2);
    let failure = asked.into_iter().find_map(Result::err).unwrap();
    assert_eq!(failure.rcode, Rcode::REFUSED);
    assert_eq!(failure.message, "concurrent queries exceeded maximum 2");
    assert_eq!(
        setup.counter("coredns_forward_max_concurrent_rejects_total"),
        1.0
    );
    setup.ask("d.example").await;
}

#[tokio::test(start_paused = true)]
async fn queries_above_the_process_wide_limit_are_refused() {
    let dead = FakeUpstream::black_hole().await.unwrap();
    let (context, _registry) = context();
    let context = context.with_max_in_flight(1);
    let forward = ForwardStanza::build(config(&[&dead], |_| {}), &context)
        .await
        .unwrap();
    let resolver = portolan_forward::Resolver::new(None, vec![forward], &context);
    let questions = ["a.example", "b.example"].map(|name| Arc::new(question(name)));
    let (_, second) = tokio::join!(
        tokio::time::timeout(
            Duration::from_millis(50),
            resolver.resolve(&questions[0], CLIENT)
        ),
        resolver.resolve(&questions[1], CLIENT),
    );
    let failure = second.unwrap_err();
    assert_eq!(failure.rcode, Rcode::REFUSED);
    assert_eq!(failure.message, "concurrent queries exceeded maximum 1");
}

#[tokio::test(start_paused = true)]
async fn names_are_claimed_by_from_and_except() {
    let upstream = FakeUpstream::answering().await.unwrap();
    let configs = ["example", "org"].map(|from| {
        config(&[&upstream], |config| {
            config.from = from.parse().unwrap();
            config.except = vec!["b.example".parse().unwrap(), "org".parse().unwrap()];
        })
    });
    let setup = ResolverFixture::with_stanzas(None, &configs).await;
    for (name, expected) in [
        ("example", true),
        ("a.example", true),
        ("b.example", false),
        ("a.b.example", false),
        ("org", true),
        ("a.org", false),
        ("com", false),
    ] {
        let qname = Qname::from(&name.parse().unwrap());
        assert_eq!(setup.resolver.claims(&qname), expected, "{name}");
    }
    let failure = setup.query(&question("a.com")).await.unwrap_err();
    assert_eq!(failure.message, "no next plugin found");
}

#[tokio::test(start_paused = true)]
async fn only_private_clients_are_allowed_by_default() {
    let upstream = FakeUpstream::answering().await.unwrap();
    let setup = ResolverFixture::new(&[&upstream], |_| {}).await;
    let qname = Qname::from(&"a.example".parse().unwrap());
    for (client, expected) in [
        ("127.0.0.1", true),
        ("::1", true),
        ("10.1.2.3", true),
        ("172.31.0.1", true),
        ("172.32.0.1", false),
        ("192.168.1.1", true),
        ("169.254.1.1", true),
        ("fe80::1", true),
        ("fd00::1", true),
        ("100.64.0.1", true),
        ("100.128.0.1", false),
        ("192.0.2.1", false),
        ("2001:db8::1", false),
        ("::ffff:10.0.0.1", true),
        ("::ffff:192.0.2.1", false),
    ] {
        let allowed = setup.resolver.allows(&qname, client.parse().unwrap());
        assert_eq!(allowed, expected, "{client}");
    }
    let setup = ResolverFixture::new(&[&upstream], |config| {
        config.allow_from = Some(AllowFrom::Networks(vec!["192.0.2.0/24".parse().unwrap()]));
    })
    .await;
    assert!(setup.resolver.allows(&qname, "192.0.2.1".parse().unwrap()));
    assert!(!setup.resolver.allows(&qname, "127.0.0.1".parse().unwrap()));
}

#[tokio::test(start_paused = true)]
async fn stanzas_share_one_total_time_budget() {
    let slow = Duration::from_millis(1500);
    let first = scripted(move |query| {
        let denied = ReplyBuilder::to(query)
            .rcode(Rcode::NXDOMAIN)
            .soa(60, 60)
            .send();
        UpstreamAction::After(slow, Box::new(denied))
    })
    .await;
    let silent = scripted(|_| UpstreamAction::Drop).await;
    let stanzas = [
        config(&[&first], |config| config.next = vec![Rcode::NXDOMAIN]),
        config(&[&silent], |_| {}),
    ];
    let setup = ResolverFixture::with_stanzas(None, &stanzas).await;
    let started = Instant::now();
    let failure = setup.query(&question("a.example")).await.unwrap_err();
    let elapsed = started.elapsed();
    assert_eq!(failure.rcode, Rcode::SERVFAIL);
    assert!(silent.count() > 0);
    let longest = TOTAL_BUDGET + slow / 2;
    assert!(elapsed >= slow && elapsed < longest, "{elapsed:?}");
}

#[tokio::test(start_paused = true)]
async fn next_passes_the_query_to_the_following_stanza() {
    let first = scripted(|query| {
        if query.qname.to_string().starts_with("nodata") {
            ReplyBuilder::to(query).soa(60, 60).send()
        } else {
            ReplyBuilder::to(query)
                .rcode(Rcode::NXDOMAIN)
                .soa(60, 60)
                .send()
        }
    })
    .await;
    let second = FakeUpstream::answering().await.unwrap();
    let next = |config: &mut ForwardConfig| {
        config.next = vec![Rcode::NXDOMAIN];
        config.next_on_nodata = true;
    };
    let setup =
        ResolverFixture::with_stanzas(None, &[config(&[&first], next), config(&[&second], |_| {})])
            .await;
    for name in ["a.example", "nodata.example"] {
        let answer = setup.ask(name).await;
        assert_from(&answer, second.addr());
    }
    // Without a following stanza, the answer is returned as it is.
    let setup = ResolverFixture::with_stanzas(None, &[config(&[&first], next)]).await;
    let answer = setup.ask("a.example").await;
    assert_eq!(answer.message.rcode(), Rcode::NXDOMAIN);
    // Without `next`, the second stanza is not queried.
    let before = second.count();
    let setup = ResolverFixture::with_stanzas(
        None,
        &[config(&[&first], |_| {}), config(&[&second], |_| {})],
    )
    .await;
    setup.ask("nodata.example").await;
    assert_eq!(second.count(), before);
}

#[tokio::test(start_paused = true)]
async fn stanzas_are_tried_in_order() {
    let first = FakeUpstream::answering().await.unwrap();
    let second = FakeUpstream::answering().await.unwrap();
    let setup = ResolverFixture::with_stanzas(
        None,
        &[
            config(&[&first], |config| {
                config.from = "example".parse().unwrap();
            }),
            config(&[&second], |_| {}),
        ],
    )
    .await;
    setup.ask("a.example").await;
    setup.ask("a.org").await;
    assert_eq!((first.count(), second.count()), (1, 1));
}

#[tokio::test(start_paused = true)]
async fn host_names_are_resolved_through_the_resolver() {
    let resolver = scripted(|query| match query.qtype {
        // Drop EDNS queries, as old routers do.
        _ if query.edns_payload.is_some() => UpstreamAction::Drop,
        Rtype::A => ReplyBuilder::to(query).a([127, 0, 0, 1], 60).send(),
        _ => ReplyBuilder::to(query).soa(60, 60).send(),
    })
    .await;
    let upstream = FakeUpstream::answering().await.unwrap();
    let setup = ResolverFixture::new(&[], |config| {
        config.upstreams = vec![UpstreamConfig::Hostname {
            host: "dns.example".into(),
            port: upstream.addr().port(),
        }];
        config.resolver = vec![resolver.addr()];
    })
    .await;
    setup.ask("a.example").await;
    setup.ask("b.example").await;
    // A query that is sent again keeps its ID.
    let queries: std::collections::HashSet<_> = resolver
        .queries()
        .iter()
        .map(|query| (query.qtype, query.id))
        .collect();
    assert_eq!(queries.len(), 2, "one A and one AAAA");
    assert_eq!(upstream.count(), 2);
}

#[tokio::test(start_paused = true)]
async fn zone_transfers_are_refused() {
    let upstream = FakeUpstream::answering().await.unwrap();
    let setup = ResolverFixture::new(&[&upstream], |_| {}).await;
    for qtype in [Rtype::AXFR, Rtype::IXFR] {
        let question = question_with_type("a.example", qtype);
        let failure = setup.query(&question).await.unwrap_err();
        assert_eq!(failure.rcode, Rcode::REFUSED);
    }
    assert_eq!(upstream.count(), 0);
}

#[tokio::test(start_paused = true)]
async fn invalid_configurations_fail_to_build_with_a_reason() {
    let many = vec![UpstreamConfig::Addr("192.0.2.1:53".parse().unwrap()); MAX_UPSTREAMS + 1];
    for (upstreams, expected) in [
        (vec![], "no valid upstream addresses found"),
        (many, "more than 15 TOs configured: 16"),
    ] {
        let (context, _registry) = context();
        let config = ForwardConfig {
            upstreams,
            ..ForwardConfig::default()
        };
        let error: StanzaBuildError = ForwardStanza::build(config, &context).await.unwrap_err();
        assert!(error.to_string().contains(expected), "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn dropping_a_stanza_ends_its_tasks() {
    let dead = FakeUpstream::black_hole().await.unwrap();
    let setup = ResolverFixture::new(&[&dead], |config| {
        config.read_timeout = Duration::from_millis(50);
        config.max_connect_attempts = Some(1);
    })
    .await;
    setup.query(&question("a.example")).await.unwrap_err();
    let tracker = setup.context.tracker.clone();
    drop(setup);
    tracker.close();
    tokio::time::timeout(Duration::from_secs(2), tracker.wait())
        .await
        .expect("all tasks end");
}
