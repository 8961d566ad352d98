//! Tests of `backup=`: when another provider sees a name, and how long clients wait for it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures_util::future::join_all;
use portolan_forward::{CacheConfig, ForwardConfig, UpstreamConfig, UpstreamSelectionPolicy};
use portolan_proto::Rcode;
use portolan_testkit::upstream::{FakeUpstream, ReceivedQuery, ReplyBuilder, UpstreamAction};

use crate::encrypted::TlsFixture;
use crate::hedging::{assert_slowest, handler_with_mute, latencies_at_50_qps};
use crate::support::{
    ResolverFixture, address, after, assert_from, config, eventually, question, scripted, sleep_ms,
};

#[tokio::test(start_paused = true)]
async fn the_backup_sees_no_name_that_the_provider_blocks_rejects_fails_or_loses() {
    let script = |query: &ReceivedQuery| {
        let reply = ReplyBuilder::to(query);
        match &*query.qname.to_string() {
            "blocked.example." => reply.rcode(Rcode::NXDOMAIN).send(),
            "refused.example." => reply.rcode(Rcode::REFUSED).send(),
            "bogus.example." => reply.rcode(Rcode::SERVFAIL).ede(6).send(),
            "broken.example." => reply.rcode(Rcode::SERVFAIL).send(),
            "slow.example." => after(1_800, address(query)),
            "lost.example." => UpstreamAction::Drop,
            _ => address(query),
        }
    };
    let first = scripted(script).await;
    let second = scripted(script).await;
    let backup = FakeUpstream::answering().await.unwrap();
    let setup = &ResolverFixture::new(&[&first, &second, &backup], last_is_backup).await;
    latencies_at_50_qps(setup, 40).await;

    let cases = [
        ("blocked.example", Some(Rcode::NXDOMAIN)),
        ("refused.example", Some(Rcode::REFUSED)),
        ("bogus.example", Some(Rcode::SERVFAIL)),
        ("broken.example", Some(Rcode::SERVFAIL)),
        ("slow.example", Some(Rcode::NOERROR)),
        ("lost.example", None),
    ];
    join_all(cases.map(|(name, expected)| async move {
        let answer = setup.query(&question(name)).await.ok();
        assert_eq!(
            answer.map(|answer| answer.message.rcode()),
            expected,
            "{name}"
        );
    }))
    .await;
    assert_eq!(backup.count(), 0);
}

#[tokio::test(start_paused = true)]
async fn one_silent_address_of_the_provider_costs_little_and_leaves_the_backup_idle() {
    let mute = Arc::new(AtomicBool::new(false));
    let first = scripted(handler_with_mute(&mute)).await;
    let second = scripted(|query| after(5, address(query))).await;
    let backup = FakeUpstream::answering().await.unwrap();
    let setup = ResolverFixture::new(&[&first, &second, &backup], last_is_backup).await;
    latencies_at_50_qps(&setup, 40).await;
    mute.store(true, Ordering::Relaxed);
    assert_slowest(&latencies_at_50_qps(&setup, 130).await, 250, "hedged");
    assert_eq!(backup.count(), 0);
}

#[tokio::test(start_paused = true)]
async fn the_backup_answers_from_the_first_refusal_until_the_provider_is_back() {
    let refuses = Arc::new(AtomicBool::new(true));
    let script = || {
        let refuses = Arc::clone(&refuses);
        move |query: &ReceivedQuery| {
            if refuses.load(Ordering::Relaxed) {
                ReplyBuilder::to(query).rcode(Rcode::REFUSED).send()
            } else {
                address(query)
            }
        }
    };
    let first = scripted(script()).await;
    let second = scripted(script()).await;
    let backup = scripted(|query| after(10, address(query))).await;
    let setup = ResolverFixture::new(&[&first, &second, &backup], last_is_backup).await;
    for number in 0..20 {
        assert_from(
            &setup.ask(&format!("n.example{number}")).await,
            backup.addr(),
        );
    }
    let stanza = &setup.resolver.stanzas()[0];
    let is_failing = |index: usize| stanza.states()[index].fails();
    eventually("it is reported", || is_failing(0) && is_failing(1)).await;
    assert!(stanza.works());

    refuses.store(false, Ordering::Relaxed);
    setup.ask("next.example").await;
    let before = backup.count();
    latencies_at_50_qps(&setup, 40).await;
    assert_eq!(backup.count(), before);
}

#[tokio::test(start_paused = true)]
async fn a_silent_provider_delays_only_the_first_clients_and_fails_none() {
    for earlier_queries in [0, 10] {
        let mute = Arc::new(AtomicBool::new(false));
        let first = scripted(handler_with_mute(&mute)).await;
        let second = scripted(handler_with_mute(&mute)).await;
        let backup = FakeUpstream::answering().await.unwrap();
        let setup = ResolverFixture::new(&[&first, &second, &backup], last_is_backup).await;
        latencies_at_50_qps(&setup, earlier_queries).await;
        mute.store(true, Ordering::Relaxed);
        assert_slowest(
            &latencies_at_50_qps(&setup, 1).await,
            2_600,
            "the first client",
        );
        assert_slowest(&latencies_at_50_qps(&setup, 20).await, 20, "later clients");
    }
}

#[tokio::test(start_paused = true)]
async fn the_backup_answers_the_first_query_if_the_provider_has_a_bad_certificate() {
    let provider = FakeUpstream::answering().await.unwrap();
    let backup = FakeUpstream::answering().await.unwrap();
    let trust = TlsFixture::new();
    let untrusted = TlsFixture::new().front_of(provider.addr()).await;
    let trusted = trust.front_of(backup.addr()).await;
    let setup = trust
        .setup(&[untrusted.addr(), trusted.addr()], last_is_backup)
        .await;
    for name in ["a.example", "b.example"] {
        assert_from(&setup.ask(name).await, trusted.addr());
        sleep_ms(100).await;
    }
    assert_eq!(provider.count(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_provider_that_only_looks_silent_still_answers_if_the_backup_does_not() {
    let provider = scripted(|query| {
        if query.qname.to_string().starts_with("known") {
            after(50, address(query))
        } else {
            UpstreamAction::Drop
        }
    })
    .await;
    let backup = FakeUpstream::black_hole().await.unwrap();
    let setup = ResolverFixture::new(&[&provider, &backup], last_is_backup).await;
    assert!(setup.query(&question("lost.example")).await.is_err());
    assert!(setup.resolver.stanzas()[0].states()[0].fails());
    assert_from(&setup.ask("known.example").await, provider.addr());
}

#[tokio::test(start_paused = true)]
async fn a_provider_that_is_back_overrules_a_nearer_backup() {
    // It is preferred if it is almost as fast, and otherwise corrects the cache.
    for (millis, first_code) in [(110, Rcode::NXDOMAIN), (200, Rcode::NOERROR)] {
        let provider = scripted(move |query| match &*query.qname.to_string() {
            "blocked.example." => {
                let reply = ReplyBuilder::to(query).rcode(Rcode::NXDOMAIN).soa(60, 60);
                after(millis, reply.send())
            }
            _ => ReplyBuilder::to(query).rcode(Rcode::REFUSED).send(),
        })
        .await;
        let backup = scripted(|query| after(100, address(query))).await;
        let stanzas = [config(&[&provider, &backup], last_is_backup)];
        let setup = ResolverFixture::with_stanzas(Some(CacheConfig::default()), &stanzas).await;
        setup.ask("a.example").await;
        let is_failing = || setup.resolver.stanzas()[0].states()[0].fails();
        eventually("it fails", is_failing).await;

        assert_eq!(
            setup.ask("blocked.example").await.message.rcode(),
            first_code
        );
        sleep_ms(150).await;
        assert!(!is_failing());
        assert_eq!(
            setup.ask("blocked.example").await.message.rcode(),
            Rcode::NXDOMAIN
        );
    }
}

#[tokio::test(start_paused = true)]
async fn the_backup_is_not_asked_while_the_name_of_the_provider_is_being_resolved() {
    let slow_resolver = FakeUpstream::black_hole().await.unwrap();
    let backup = FakeUpstream::answering().await.unwrap();
    let setup = ResolverFixture::new(&[&backup], |config| {
        let provider = UpstreamConfig::Hostname {
            host: "dns.example.net".to_owned(),
            port: 53,
        };
        config.upstreams.insert(0, provider);
        config.resolver = vec![slow_resolver.addr()];
        last_is_backup(config);
    })
    .await;
    assert!(setup.query(&question("early.example")).await.is_err());
    assert_eq!(backup.count(), 0);

    let stanza = &setup.resolver.stanzas()[0];
    eventually("the lookup fails", || stanza.states().len() == 2).await;
    assert_from(&setup.ask("late.example").await, backup.addr());
}

#[tokio::test(start_paused = true)]
async fn silent_upstreams_in_order_leave_the_backup_time_for_the_first_client() {
    let first = FakeUpstream::black_hole().await.unwrap();
    let second = FakeUpstream::black_hole().await.unwrap();
    let backup = FakeUpstream::answering().await.unwrap();
    let setup = ResolverFixture::new(&[&first, &second, &backup], |config| {
        config.backup_count = 1;
    })
    .await;
    assert_slowest(
        &latencies_at_50_qps(&setup, 1).await,
        2_600,
        "the first client",
    );
}

fn last_is_backup(config: &mut ForwardConfig) {
    config.policy = UpstreamSelectionPolicy::Fastest;
    config.backup_count = 1;
}
