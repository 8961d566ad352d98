//! Tests of the cache together with upstreams.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use portolan_forward::{
    CacheConfig, CacheFlushSelector, ForwardStanza, PrefetchConfig, Question, Resolver,
    ResponseCache, ServeStaleConfig, ServeStaleMode, TOTAL_BUDGET, UpstreamConfig,
};
use portolan_proto::{ExtendedDnsError, Flags, Name, Rcode, Rtype};
use portolan_testkit::upstream::{FakeUpstream, ReplyBuilder, UpstreamAction};
use tokio::time::Instant;

use crate::hedging::{assert_slowest, handler_with_mute};
use crate::support::{
    CLIENT, ResolverFixture, address, after, closed_port, config, eventually, question,
    question_with_type, scripted, sleep_ms,
};

#[tokio::test(start_paused = true)]
async fn the_second_query_is_answered_from_the_cache() {
    let upstream = FakeUpstream::answering().await.unwrap();
    let setup = with_cache(&upstream, |_| {}).await;
    let first = setup.ask("a.example").await;
    let second = setup.ask("A.Example").await;
    assert!(first.upstream.is_some());
    assert_eq!(second.upstream, None);
    assert_eq!(upstream.count(), 1);
    assert_eq!(setup.counter("coredns_cache_requests_total"), 2.0);
    assert_eq!(setup.counter("coredns_cache_hits_total"), 1.0);
    assert_eq!(setup.counter("coredns_cache_misses_total"), 1.0);
}

#[tokio::test(start_paused = true)]
async fn the_first_reply_has_the_ttl_of_the_cache() {
    let upstream = scripted(|query| ReplyBuilder::to(query).a([192, 0, 2, 1], 4000).send()).await;
    let setup = with_cache(&upstream, |config| config.success.max_ttl = 30).await;
    assert_eq!(ttl(&setup, &question("a.example")).await, 30);
}

#[tokio::test(start_paused = true)]
async fn servfail_is_cached_unless_its_ttl_is_0() {
    for (servfail, expected) in [(5, 1), (0, 2)] {
        let upstream =
            scripted(|query| ReplyBuilder::to(query).rcode(Rcode::SERVFAIL).send()).await;
        let setup = with_cache(&upstream, |config| {
            config.servfail = Duration::from_secs(servfail);
        })
        .await;
        for _ in 0..2 {
            let answer = setup.ask("a.example").await;
            assert_eq!(answer.message.rcode(), Rcode::SERVFAIL);
        }
        assert_eq!(upstream.count(), expected, "servfail {servfail}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_failed_query_is_not_repeated_within_a_second() {
    let addr = closed_port().await;
    let config = config(&[], |config| {
        config.upstreams = vec![UpstreamConfig::Addr(addr)];
    });
    let setup = ResolverFixture::with_stanzas(Some(CacheConfig::default()), &[config]).await;
    setup.query(&question("a.example")).await.unwrap_err();
    let sent = setup.counter("coredns_forward_requests_total");
    let answer = setup.ask("a.example").await;
    assert_eq!(answer.message.rcode(), Rcode::SERVFAIL);
    assert_eq!(answer.ede, Some(ExtendedDnsError::CACHED_ERROR));
    assert_eq!(setup.counter("coredns_forward_requests_total"), sent);
}

#[tokio::test(start_paused = true)]
async fn stale_answers_are_immediate_and_refreshed_once() {
    let upstream = scripted(|query| {
        let octet = u8::try_from(query.index).unwrap();
        let reply = ReplyBuilder::to(query).a([192, 0, 2, octet], 60).send();
        after(30, reply)
    })
    .await;
    let setup = with_cache(&upstream, |config| {
        config.serve_stale = Some(ServeStaleConfig::default());
    })
    .await;
    let question = question("a.example");
    setup.query(&question).await.unwrap();
    for _ in 0..10 {
        let stale = setup.resolver.cached(&question, in_seconds(61)).unwrap();
        assert_eq!(stale.ede, Some(ExtendedDnsError::STALE_ANSWER));
        let record = stale.message.records().next().unwrap();
        assert_eq!((record.ttl, record.rdata()), (1, &[192, 0, 2, 0][..]));
    }
    eventually("refreshed", || {
        setup
            .resolver
            .cached(&question, in_seconds(1))
            .is_some_and(|answer| answer.message.records().next().unwrap().rdata()[3] == 1)
    })
    .await;
    assert_eq!(upstream.count(), 2);
    assert_eq!(setup.counter("coredns_cache_served_stale_total"), 10.0);
}

#[tokio::test(start_paused = true)]
async fn only_recent_addresses_are_immediate_but_all_answers_outlast_an_outage() {
    let upstream = scripted(|query| {
        let reply = ReplyBuilder::to(query);
        match (&*query.qname.to_string(), query.qtype) {
            ("host.example.", Rtype::A) => reply.a([192, 0, 2, 1], 60).send(),
            ("host.example.", Rtype::TXT) => reply.answer(Rtype::TXT, 60, b"\x01a").send(),
            ("missing.example.", _) => reply.rcode(Rcode::NXDOMAIN).soa(60, 60).send(),
            _ => reply.soa(60, 60).send(),
        }
    })
    .await;
    let setup = with_cache(&upstream, immediate_addresses).await;
    let cases = [
        ("host.example", Rtype::A, true),
        ("host.example", Rtype::AAAA, true),
        ("host.example", Rtype::HTTPS, true),
        ("host.example", Rtype::TXT, false),
        ("host.example", Rtype::MX, false),
        ("empty.example", Rtype::A, false),
        ("missing.example", Rtype::A, false),
        ("missing.example", Rtype::AAAA, false),
    ];
    for (name, qtype, is_immediate) in cases {
        let question = question_with_type(name, qtype);
        setup.query(&question).await.unwrap();
        let is_served = |seconds| {
            setup
                .resolver
                .cached(&question, in_seconds(seconds))
                .is_some()
        };
        assert_eq!(
            (is_served(3_700), is_served(3_600)),
            (false, is_immediate),
            "{name} {qtype}"
        );
    }
    sleep_ms(50).await;
    upstream.stop().await;
    tokio::time::advance(Duration::from_hours(23)).await;
    for (name, qtype, _) in cases {
        let answer = setup.query(&question_with_type(name, qtype)).await.unwrap();
        assert!(
            answer.upstream.is_none() && answer.ede.is_some(),
            "{name} {qtype}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn only_the_first_client_of_an_outage_waits_long_for_a_stale_answer() {
    let mute = Arc::new(AtomicBool::new(false));
    let upstream = scripted(handler_with_mute(&mute)).await;
    let setup = with_cache(&upstream, |config| {
        config.serve_stale = Some(verify(Duration::ZERO));
    })
    .await;
    setup.ask("a.example").await;
    mute.store(true, Ordering::Relaxed);
    tokio::time::advance(Duration::from_secs(61)).await;
    for longest in [1_850, 300] {
        let started = Instant::now();
        setup.ask("a.example").await;
        assert_slowest(&[started.elapsed()], longest, "stale");
    }
}

#[tokio::test(start_paused = true)]
async fn an_old_address_has_a_long_ttl_only_while_the_outage_lasts() {
    let mute = Arc::new(AtomicBool::new(false));
    let upstream = scripted(handler_with_mute(&mute)).await;
    let setup = with_cache(&upstream, immediate_addresses).await;
    let house = question("house.example");
    setup.query(&house).await.unwrap();
    mute.store(true, Ordering::Relaxed);
    tokio::time::advance(Duration::from_secs(61)).await;
    assert_eq!(ttl(&setup, &house).await, 1);
    sleep_ms(3_000).await;
    assert_eq!(ttl(&setup, &house).await, 30);
    // The refresh that this query has begun must fail too.
    sleep_ms(3_000).await;
    mute.store(false, Ordering::Relaxed);
    setup.ask("other.example").await;
    sleep_ms(5_000).await;
    assert_eq!(ttl(&setup, &house).await, 1);
}

#[tokio::test(start_paused = true)]
async fn an_expired_private_name_is_asked_for_first() {
    const PUBLIC: [u8; 4] = [192, 0, 2, 1];
    // The block's zone, FROM, the name, whether the answer has authority, and its address.
    for (block, from, name, has_authority, octets, is_private) in [
        (".", ".", "www.example", false, PUBLIC, false),
        (".", ".", "www.example", false, [192, 168, 1, 50], true),
        (".", ".", "www.example", true, PUBLIC, true),
        (".", ".", "laptop.fritz.box", false, PUBLIC, true),
        (".", ".", "laptop.home.arpa", false, PUBLIC, true),
        (".", "lan", "laptop.lan", false, PUBLIC, true),
        ("lan", ".", "laptop.lan", false, PUBLIC, true),
    ] {
        let flags = 0x8180 | (u16::from(has_authority) * Flags::AUTHORITATIVE);
        let router =
            scripted(move |query| ReplyBuilder::to(query).flags(flags).a(octets, 60).send()).await;
        let setup = with_cache(&router, immediate_addresses).await;
        let config = config(&[&router], |config| {
            config.from = from.parse().unwrap();
            config.private_zones = vec!["fritz.box".parse().unwrap()];
        });
        let stanza = ForwardStanza::build_in([block.parse().unwrap()], config, &setup.context);
        let resolver = Resolver::new(
            setup.cache.clone(),
            vec![stanza.await.unwrap()],
            &setup.context,
        );
        setup.query_at(&resolver, &question(name)).await.unwrap();
        let stale = resolver.cached(&question(name), in_seconds(61));
        assert_eq!(
            stale.is_none(),
            is_private,
            "{block} {from} {name} {octets:?}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn the_name_of_an_upstream_is_not_cached() {
    let upstream = scripted(|query| ReplyBuilder::to(query).a([127, 0, 0, 1], 60).send()).await;
    let by_name = config(&[], |config| {
        config.upstreams = vec![UpstreamConfig::Hostname {
            host: "DNS.example".into(),
            port: upstream.addr().port(),
        }];
        config.resolver = vec![upstream.addr()];
    });
    let setup = ResolverFixture::with_stanzas(Some(CacheConfig::default()), &[by_name]).await;
    for (name, entries) in [("dns.example", 0.0), ("www.dns.example", 1.0)] {
        setup.ask(name).await;
        assert_eq!(setup.cached_entries(), entries, "{name}");
    }
}

#[tokio::test(start_paused = true)]
async fn verify_mode_prefers_a_fresh_upstream_answer() {
    let upstream = scripted(|query| {
        let octet = u8::try_from(query.index).unwrap();
        ReplyBuilder::to(query).a([192, 0, 2, octet], 1).send()
    })
    .await;
    let setup = with_cache(&upstream, |config| {
        config.success.min_ttl = 1;
        config.serve_stale = Some(verify(Duration::ZERO));
    })
    .await;
    let question = question("a.example");
    setup.query(&question).await.unwrap();
    sleep_ms(1100).await;
    let answer = setup.query(&question).await.unwrap();
    assert!(answer.upstream.is_some());
    assert_eq!(answer.message.records().next().unwrap().rdata()[3], 1);
}

#[tokio::test(start_paused = true)]
async fn verify_falls_back_when_upstreams_fail_or_are_slow() {
    for (what, timeout) in [("servfail", 1000), ("slow", 100), ("silent", 100)] {
        let broken = Arc::new(AtomicBool::new(false));
        let is_broken = Arc::clone(&broken);
        let upstream = scripted(move |query| {
            let reply = ReplyBuilder::to(query);
            if !is_broken.load(Ordering::Relaxed) {
                return reply.a([192, 0, 2, 1], 1).send();
            }
            match what {
                "servfail" => reply.rcode(Rcode::SERVFAIL).send(),
                "slow" => after(1200, reply.a([192, 0, 2, 2], 60).send()),
                _ => UpstreamAction::Drop,
            }
        })
        .await;
        let setup = with_cache(&upstream, |config| {
            config.success.min_ttl = 1;
            config.serve_stale = Some(verify(Duration::from_millis(timeout)));
        })
        .await;
        let question = question("a.example");
        setup.query(&question).await.unwrap();
        broken.store(true, Ordering::Relaxed);
        sleep_ms(1100).await;
        let started = Instant::now();
        let answer = setup.query(&question).await.unwrap();
        assert_eq!(answer.ede, Some(ExtendedDnsError::STALE_ANSWER), "{what}");
        assert!(started.elapsed() < Duration::from_secs(1), "{what}");
        if what == "slow" {
            eventually("the late answer is kept", || {
                setup
                    .resolver
                    .cached(&question, in_seconds(1))
                    .is_some_and(|answer| answer.ede.is_none())
            })
            .await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn popular_entries_are_fetched_again_before_they_expire() {
    let upstream = FakeUpstream::answering().await.unwrap();
    let setup = with_cache(&upstream, |config| {
        config.prefetch = Some(PrefetchConfig::new(3));
    })
    .await;
    let question = question("a.example");
    setup.query(&question).await.unwrap();
    for second in [10, 20, 55, 56] {
        let answer = setup
            .resolver
            .cached(&question, in_seconds(second))
            .unwrap();
        assert!(answer.ede.is_none());
    }
    eventually("one background fetch", || upstream.count() == 2).await;
    assert_eq!(setup.counter("coredns_cache_prefetch_total"), 1.0);
    sleep_ms(50).await;
    assert_eq!(upstream.count(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_truncated_refresh_is_retried_over_tcp() {
    let upstream = scripted(|query| {
        let reply = ReplyBuilder::to(query).a([192, 0, 2, 1], 60);
        // The first answer fits, later ones do not.
        if query.tcp || query.index == 0 {
            reply.send()
        } else {
            reply.flags(Flags::TRUNCATED).send()
        }
    })
    .await;
    let setup = with_cache(&upstream, |config| {
        config.serve_stale = Some(ServeStaleConfig::default());
    })
    .await;
    let question = question("a.example");
    setup.query(&question).await.unwrap();
    setup.resolver.cached(&question, in_seconds(61)).unwrap();
    eventually("a refresh over TCP", || upstream.count() == 3).await;
    assert!(upstream.queries()[2].tcp);
}

#[tokio::test(start_paused = true)]
async fn a_cache_outlives_a_reload() {
    let upstream = FakeUpstream::answering().await.unwrap();
    let setup = with_cache(&upstream, |_| {}).await;
    setup.ask("a.example").await;
    let cache = setup.cache.clone();
    let reloaded = Resolver::new(cache, setup.resolver.stanzas().to_vec(), &setup.context);
    let answer = reloaded
        .cached(&question("a.example"), in_seconds(1))
        .unwrap();
    assert_eq!(answer.upstream, None);
}

#[tokio::test(start_paused = true)]
async fn a_refresh_cancelled_by_a_reload_is_started_again() {
    let silent = Arc::new(AtomicBool::new(false));
    let is_silent = Arc::clone(&silent);
    let upstream = scripted(move |query| {
        if is_silent.load(Ordering::Relaxed) {
            return UpstreamAction::Drop;
        }
        address(query)
    })
    .await;
    let before = with_cache(&upstream, |config| {
        config.serve_stale = Some(ServeStaleConfig::default());
    })
    .await;
    let question = question("a.example");
    before.query(&question).await.unwrap();
    silent.store(true, Ordering::Relaxed);
    before.resolver.cached(&question, in_seconds(61)).unwrap();
    eventually("a refresh is under way", || upstream.count() == 2).await;
    before.context.token.cancel();
    before.context.tracker.close();
    before.context.tracker.wait().await;

    silent.store(false, Ordering::Relaxed);
    let after = ResolverFixture::with_stanzas(None, &[config(&[&upstream], |_| {})]).await;
    let cache = before.cache.clone();
    let resolver = Resolver::new(cache, after.resolver.stanzas().to_vec(), &after.context);
    resolver.cached(&question, in_seconds(61)).unwrap();
    eventually("another refresh", || upstream.count() == 3).await;
}

#[tokio::test(start_paused = true)]
async fn fifty_identical_queries_cause_one_upstream_query() {
    let upstream = scripted(|query| {
        let reply = ReplyBuilder::to(query).a([192, 0, 2, 1], 60);
        after(100, reply.send())
    })
    .await;
    for has_cache in [true, false] {
        let before = upstream.count();
        let cache = has_cache.then(CacheConfig::default);
        let setup = ResolverFixture::with_stanzas(cache, &[config(&[&upstream], |_| {})]).await;
        let plain = question("a.example");
        let other_case = question("A.Example");
        let clients = (0..50).map(|n| setup.query(if n % 2 == 0 { &plain } else { &other_case }));
        for answer in futures_util::future::join_all(clients).await {
            assert_eq!(answer.unwrap().message.records().count(), 1);
        }
        assert_eq!(upstream.count() - before, 1, "cache: {has_cache}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_thread_without_a_runtime_may_look_up() {
    let upstream = FakeUpstream::answering().await.unwrap();
    let setup = with_cache(&upstream, |config| {
        config.serve_stale = Some(ServeStaleConfig::default());
    })
    .await;
    setup.ask("a.example").await;
    let resolver = setup.resolver.clone();
    let worker = std::thread::spawn(move || {
        resolver
            .cached(&question("a.example"), in_seconds(61))
            .is_some()
    });
    eventually("a refresh", || upstream.count() == 2).await;
    assert!(worker.join().unwrap());
}

#[tokio::test(start_paused = true)]
async fn shutdown_ends_refreshes() {
    let upstream = scripted(|query| {
        if query.index == 0 {
            address(query)
        } else {
            UpstreamAction::Drop
        }
    })
    .await;
    let setup = with_cache(&upstream, |config| {
        config.serve_stale = Some(ServeStaleConfig::default());
    })
    .await;
    let question = question("a.example");
    setup.query(&question).await.unwrap();
    setup.resolver.cached(&question, in_seconds(61)).unwrap();
    setup.context.token.cancel();
    setup.context.tracker.close();
    tokio::time::timeout(Duration::from_millis(500), setup.context.tracker.wait())
        .await
        .expect("all tasks end");
}

/// Builds a resolver with one upstream and a cache.
pub(crate) async fn with_cache(
    upstream: &FakeUpstream,
    change: impl FnOnce(&mut CacheConfig),
) -> ResolverFixture {
    let mut cache = CacheConfig::default();
    change(&mut cache);
    ResolverFixture::with_stanzas(Some(cache), &[config(&[upstream], |_| {})]).await
}

/// Serves addresses that have just expired at once, and verifies other stale answers.
fn immediate_addresses(config: &mut CacheConfig) {
    config.serve_stale = Some(ServeStaleConfig {
        duration: Duration::from_hours(24),
        immediate_addresses: Some(Duration::from_hours(1)),
        ..ServeStaleConfig::default()
    });
}

/// Returns settings that serve stale answers only after trying the upstreams.
fn verify(timeout: Duration) -> ServeStaleConfig {
    ServeStaleConfig {
        mode: ServeStaleMode::Verify { timeout },
        ..ServeStaleConfig::default()
    }
}

/// Resolves a query and returns the TTL of its first record.
async fn ttl(setup: &ResolverFixture, question: &Question) -> u32 {
    let answer = setup.query(question).await.unwrap();
    answer.message.records().next().unwrap().ttl
}

/// Returns the instant `seconds` from now.
pub(crate) fn in_seconds(seconds: u64) -> std::time::Instant {
    (Instant::now() + Duration::from_secs(seconds)).into_std()
}

#[tokio::test(start_paused = true)]
async fn a_cached_denial_does_not_apply_to_other_names_or_types() {
    // Like a validating resolver that has local names below a name that does not exist.
    let upstream = scripted(|query| {
        let reply = ReplyBuilder::to(query).flags(0x81a0);
        let is_own = query.qname.to_string() == "nas.home.lan.";
        match query.qtype {
            Rtype::A if is_own => reply.a([192, 0, 2, 1], 60).send(),
            _ => reply.soa(60, 60).rcode(Rcode::NXDOMAIN).send(),
        }
    })
    .await;
    let setup = with_cache(&upstream, |_| {}).await;
    let own = question("nas.home.lan");
    for denied in [
        question("home.lan"),
        question_with_type("nas.home.lan", Rtype::AAAA),
    ] {
        let answer = setup.query(&denied).await.unwrap();
        assert_eq!(answer.message.rcode(), Rcode::NXDOMAIN);
    }
    let answer = setup.query(&own).await.unwrap();
    assert_eq!(answer.message.rcode(), Rcode::NOERROR);
}

#[tokio::test(start_paused = true)]
async fn an_answer_after_the_deadline_is_cached_for_the_next_client() {
    // Identical queries join the one in flight, as at any resolver.
    let known = Instant::now() + Duration::from_millis(3500);
    let upstream = scripted(move |query| {
        let reply = ReplyBuilder::to(query).a([192, 0, 2, 1], 300).send();
        let left = known.saturating_duration_since(Instant::now());
        UpstreamAction::After(left, Box::new(reply))
    })
    .await;
    let setup = with_cache(&upstream, |_| {}).await;
    let question = Arc::new(question("a.example"));
    let started = Instant::now();
    let failure = setup.resolver.resolve(&question, CLIENT).await;
    assert_eq!(failure.unwrap_err().rcode, Rcode::SERVFAIL);
    assert!(started.elapsed() < TOTAL_BUDGET + Duration::from_millis(50));
    eventually("the answer is kept", || {
        let kept = setup.resolver.cached(&question, in_seconds(0));
        kept.is_some_and(|answer| answer.message.rcode() == Rcode::NOERROR)
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn an_answer_in_flight_during_a_flush_is_not_cached() {
    let cache: Arc<OnceLock<Arc<ResponseCache>>> = Arc::default();
    let flushed = Arc::clone(&cache);
    let upstream = scripted(move |query| {
        let all = CacheFlushSelector {
            name: Name::root(),
            qtype: None,
            below: true,
        };
        if let Some(cache) = flushed.get() {
            cache.flush(&all);
        }
        address(query)
    })
    .await;
    let setup = with_cache(&upstream, |_| {}).await;
    let kept = setup.cache.as_ref().unwrap();
    cache.set(Arc::clone(kept)).unwrap();
    for count in 1..=2 {
        setup.ask("a.example").await;
        assert_eq!(upstream.count(), count);
        assert_eq!(setup.cached_entries(), 0.0);
    }
}

#[tokio::test(start_paused = true)]
async fn a_subtree_can_be_flushed() {
    let upstream = FakeUpstream::answering().await.unwrap();
    let setup = with_cache(&upstream, |_| {}).await;
    let names = [
        "example.org",
        "a.example.org",
        "b.a.example.org",
        "a.example",
    ];
    for name in names {
        setup.ask(name).await;
    }
    let cache = setup.cache.as_ref().unwrap();
    let below = CacheFlushSelector {
        name: "a.example.org".parse().unwrap(),
        qtype: None,
        below: true,
    };
    assert_eq!(cache.flush(&below), 2);
    assert_eq!(setup.cached_entries(), 2.0);
    for name in names {
        setup.ask(name).await;
    }
    assert_eq!(upstream.count(), 6);
    assert_eq!(cache.flush(&below), 2);
}
