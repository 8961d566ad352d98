//! Tests of special-use names, which are not forwarded, and of invalid TTLs.

use std::sync::Arc;

use portolan_forward::{ForwardStanza, Resolver};
use portolan_proto::{Flags, Name, Rcode, Rtype};
use portolan_testkit::upstream::{FakeUpstream, ReplyBuilder};

use crate::support::{
    CLIENT, ResolverFixture, config, context, question, question_with_type, scripted,
};

/// Special-use names that are answered locally by default.
const LOCAL_ONLY_NAMES: [&str; 4] = [
    "x.onion",
    "x.invalid",
    "1.0.0.127.in-addr.arpa",
    "x.localhost",
];

/// Private-use names that a home router may serve.
const PRIVATE_NAMES: [&str; 4] = [
    "x.local",
    "x.home.arpa",
    "1.1.168.192.in-addr.arpa",
    "1.0.0.10.in-addr.arpa",
];

#[tokio::test(start_paused = true)]
async fn special_use_names_are_not_forwarded() {
    let upstream = FakeUpstream::answering().await.unwrap();
    let setup = ResolverFixture::new(&[&upstream], |_| {}).await;
    for name in LOCAL_ONLY_NAMES {
        let answer = setup.ask(name).await;
        assert_eq!(answer.upstream, None, "{name}");
        assert!(answer.message.flags().has(Flags::AUTHORITATIVE), "{name}");
    }
    assert_eq!(upstream.count(), 0);
    for name in ["x.test"].iter().chain(&PRIVATE_NAMES) {
        let answer = setup.ask(name).await;
        assert!(answer.upstream.is_some(), "{name}");
    }
}

#[tokio::test(start_paused = true)]
async fn local_zones_reach_no_upstream_and_private_zones_reach_a_private_one() {
    let upstream = FakeUpstream::answering().await.unwrap();
    let setup = ResolverFixture::new(&[&upstream], |config| {
        config.local_zones = ["lan", "home.arpa", "single-label"]
            .map(|zone| zone.parse().unwrap())
            .to_vec();
        config.private_zones = vec!["internal".parse().unwrap()];
        config.forward_special_names = true;
    })
    .await;
    for (name, rcode) in [
        ("x.lan", Rcode::NXDOMAIN),
        ("lan", Rcode::NOERROR),
        ("x.home.arpa", Rcode::NXDOMAIN),
        ("laptop", Rcode::NXDOMAIN),
    ] {
        let answer = setup.ask(name).await;
        let ttls: Vec<_> = answer.message.records().map(|record| record.ttl).collect();
        assert_eq!((answer.message.rcode(), ttls), (rcode, vec![10]), "{name}");
    }
    assert_eq!(upstream.count(), 0);
    for question in [
        question("x.internal"),
        question("x.plan"),
        question_with_type("com", Rtype::DS),
    ] {
        assert!(
            setup.query(&question).await.unwrap().upstream.is_some(),
            "{question:?}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn names_without_a_dot_have_an_upstream_of_their_own_except_for_validators() {
    let router = FakeUpstream::answering().await.unwrap();
    let public = FakeUpstream::answering().await.unwrap();
    let short_names = config(&[&router], |config| {
        config.from = "single-label".parse().unwrap();
    });
    let setup =
        ResolverFixture::with_stanzas(None, &[short_names, config(&[&public], |_| {})]).await;
    for (name, qtype, expected) in [
        ("laptop", Rtype::A, &router),
        ("tv", Rtype::HTTPS, &router),
        ("laptop.example", Rtype::A, &public),
        ("tv", Rtype::DNSKEY, &public),
        (".", Rtype::A, &public),
    ] {
        let before = expected.count();
        setup.query(&question_with_type(name, qtype)).await.unwrap();
        assert_eq!(expected.count(), before + 1, "{name} {qtype}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_local_zone_does_not_change_the_answers_that_rfcs_prescribe() {
    let upstream = FakeUpstream::answering().await.unwrap();
    let setup = ResolverFixture::new(&[&upstream], |config| {
        config.local_zones = vec!["single-label".parse().unwrap()];
        config.private_zones = vec!["arpa".parse().unwrap(), "onion".parse().unwrap()];
    })
    .await;
    for (name, qtype, rcode, rtype) in [
        ("localhost", Rtype::A, Rcode::NOERROR, Rtype::A),
        (
            "1.0.0.127.in-addr.arpa",
            Rtype::PTR,
            Rcode::NOERROR,
            Rtype::PTR,
        ),
        (
            "_dns.resolver.arpa",
            Rtype::SVCB,
            Rcode::NOERROR,
            Rtype::SOA,
        ),
        ("x.onion", Rtype::A, Rcode::NXDOMAIN, Rtype::SOA),
    ] {
        let answer = setup.query(&question_with_type(name, qtype)).await.unwrap();
        let first = answer.message.records().next().unwrap().rtype;
        assert_eq!((answer.message.rcode(), first), (rcode, rtype), "{name}");
    }
    assert_eq!(upstream.count(), 0);
}

#[tokio::test(start_paused = true)]
async fn next_does_not_pass_on_the_names_of_local_and_private_zones() {
    let router = FakeUpstream::answering().await.unwrap();
    let public = FakeUpstream::answering().await.unwrap();
    let first = config(&[&router], |config| {
        config.local_zones = vec!["lan".parse().unwrap()];
        config.private_zones = vec!["internal".parse().unwrap()];
        config.next = vec![Rcode::NOERROR, Rcode::NXDOMAIN];
    });
    let setup = ResolverFixture::with_stanzas(None, &[first, config(&[&public], |_| {})]).await;
    for (name, counts) in [
        ("x.lan", (0, 0)),
        ("x.internal", (1, 0)),
        ("x.example", (2, 1)),
    ] {
        setup.ask(name).await;
        assert_eq!((router.count(), public.count()), counts, "{name}");
    }
}

#[tokio::test(start_paused = true)]
async fn except_leaves_the_names_without_a_dot_to_the_next_directive() {
    let public = FakeUpstream::answering().await.unwrap();
    let router = FakeUpstream::answering().await.unwrap();
    let first = config(&[&public], |config| {
        config.except = vec!["single-label".parse().unwrap()];
    });
    assert!(!first.covers(&"laptop".parse().unwrap()));
    let setup = ResolverFixture::with_stanzas(None, &[first, config(&[&router], |_| {})]).await;
    for (name, qtype, counts) in [
        ("laptop", Rtype::A, (0, 1)),
        ("laptop.example", Rtype::A, (1, 1)),
        ("com", Rtype::DS, (2, 1)),
    ] {
        setup.query(&question_with_type(name, qtype)).await.unwrap();
        assert_eq!((public.count(), router.count()), counts, "{name}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_special_use_zone_listed_in_from_is_forwarded() {
    let upstream = FakeUpstream::answering().await.unwrap();
    let zone: Name = "onion".parse().unwrap();
    let setup = ResolverFixture::with_stanzas(
        None,
        &[
            config(&[&upstream], |config| config.from = zone),
            config(&[&upstream], |_| {}),
        ],
    )
    .await;
    let answer = setup.ask("x.onion").await;
    assert!(answer.upstream.is_some());
    let answer = setup.ask("x.invalid").await;
    assert_eq!(answer.message.rcode(), Rcode::NXDOMAIN);
    assert_eq!(upstream.count(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_stanza_forwards_a_special_use_zone_only_if_it_names_no_parent() {
    let upstream = FakeUpstream::answering().await.unwrap();
    for (from, is_forwarded) in [
        ("arpa", false),
        ("in-addr.arpa", false),
        ("127.in-addr.arpa", true),
        ("0.127.in-addr.arpa", true),
    ] {
        let setup =
            ResolverFixture::new(&[&upstream], |config| config.from = from.parse().unwrap()).await;
        let answer = setup.query(&question("1.0.0.127.in-addr.arpa")).await;
        assert_eq!(answer.unwrap().upstream.is_some(), is_forwarded, "{from}");
    }
}

// This test has no fixture that would advance a paused clock.
#[tokio::test]
async fn a_block_for_a_special_zone_forwards_it() {
    let upstream = FakeUpstream::answering().await.unwrap();
    let (context, _) = context();
    let zones = vec![".".parse().unwrap(), "onion".parse().unwrap()];
    let stanza = ForwardStanza::build_in(zones, config(&[&upstream], |_| {}), &context);
    let resolver = Resolver::new(None, vec![stanza.await.unwrap()], &context);
    for (name, is_asked) in [("x.onion", true), ("x.invalid", false)] {
        let answer = resolver.resolve(&Arc::new(question(name)), CLIENT).await;
        assert_eq!(answer.unwrap().upstream.is_some(), is_asked, "{name}");
    }
}

#[tokio::test(start_paused = true)]
async fn special_use_names_can_be_forwarded_on_request() {
    let upstream = FakeUpstream::answering().await.unwrap();
    let setup =
        ResolverFixture::new(&[&upstream], |config| config.forward_special_names = true).await;
    for name in LOCAL_ONLY_NAMES {
        setup.ask(name).await;
    }
    assert_eq!(upstream.count(), LOCAL_ONLY_NAMES.len());
}

#[tokio::test(start_paused = true)]
async fn a_ttl_beyond_31_bits_is_0() {
    let upstream = scripted(|query| {
        ReplyBuilder::to(query)
            .a([192, 0, 2, 1], 0x8000_0000)
            .a([192, 0, 2, 2], 60)
            .send()
    })
    .await;
    let setup =
        ResolverFixture::with_stanzas(Some(Default::default()), &[config(&[&upstream], |_| {})])
            .await;
    for _ in 0..2 {
        let answer = setup.ask("a.example").await;
        let ttls: Vec<u32> = answer.message.records().map(|record| record.ttl).collect();
        assert_eq!(ttls, [0, 60]);
        // The message ends with two records of 16 octets each. The TTL starts 10 octets before the
        // end of a record.
        let sent: Vec<&[u8]> = answer
            .message
            .wire()
            .rchunks_exact(16)
            .take(2)
            .map(|record| &record[6..10])
            .collect();
        assert_eq!(sent, [&[0, 0, 0, 60][..], &[0; 4]], "as it is passed on");
    }
    assert_eq!(upstream.count(), 2, "TTL 0 is not kept");
}
