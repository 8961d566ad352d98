//! Tests of `cache`, which stores upstream responses until their TTL expires.

use std::time::Duration;

use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RecordType;
use portolan_proto::{Flags, Rcode, Rtype};
use portolan_testkit::client::Query;
use portolan_testkit::upstream::{ReplyBuilder, UpstreamAction};
use portolan_testkit::wait::{eventually, pause};

use super::answer::{STALE_ANSWER, addresses, ede, ips, rcode, soa};
use super::upstream::ScriptedUpstream;
use crate::server::TestServer;

/// A server with a cache in front of one upstream.
fn server(upstream: &ScriptedUpstream, cache: &str) -> anyhow::Result<TestServer> {
    let addr = upstream.addr();
    TestServer::start(&format!(".:@dns {{\n forward . {addr}\n {cache}\n}}\n"))
}

#[test]
fn a_cached_answer_ages_without_upstream_queries() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::answering(60)?;
    let server = server(&upstream, "cache")?;
    let first = server.udp().query("a.test", RecordType::A)?;
    assert_eq!((first.answers[0].ttl, upstream.count()), (60, 1));
    pause(Duration::from_millis(1_200));
    for client in server.both() {
        let later = client.query("a.test", RecordType::A)?;
        assert!((50..=59).contains(&later.answers[0].ttl), "{later:?}");
        assert_eq!(addresses(&later), addresses(&first));
    }
    assert_eq!(upstream.count(), 1);
    Ok(())
}

#[test]
fn ttls_are_clamped() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::start(|query| {
        let text = query.qname.to_string();
        let ttl = text
            .split('.')
            .next()
            .and_then(|label| label.parse().ok())
            .unwrap_or(0);
        ReplyBuilder::to(query).a([192, 0, 2, 1], ttl).send()
    })?;
    let server = server(&upstream, "cache 10")?;
    for (name, ttls, upstream_queries) in [
        ("3600.test", 9..=10, 1),
        ("1.test", 4..=5, 1),
        ("7.test", 6..=7, 1),
        // A TTL of 0 forbids caching (RFC 1035 §3.2.1). A TTL with the top bit set means 0 (RFC
        // 2181 §8) and is passed on as 0.
        ("0.test", 0..=0, 2),
        ("4294967295.test", 0..=0, 2),
    ] {
        let before = upstream.count();
        for _ in 0..2 {
            let response = server.udp().query(name, RecordType::A)?;
            assert!(
                ttls.contains(&response.answers[0].ttl),
                "{name}: {response:?}"
            );
        }
        assert_eq!(upstream.count() - before, upstream_queries, "{name}");
    }
    Ok(())
}

#[test]
fn negative_answers_are_cached_with_their_soa() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::start(|query| {
        let reply = ReplyBuilder::to(query).soa(60, 60);
        match query.qtype {
            Rtype::A => reply.rcode(Rcode::NXDOMAIN).send(),
            _ => reply.send(),
        }
    })?;
    let server = server(&upstream, "cache")?;
    for _ in 0..2 {
        for (qtype, expected) in [
            (RecordType::A, ResponseCode::NXDomain),
            (RecordType::AAAA, ResponseCode::NoError),
        ] {
            let response = server.udp().query("No.test", qtype)?;
            assert_eq!(rcode(&response), expected);
            let (owner, ttl, _) = soa(&response).expect("a SOA");
            assert!(owner.eq_ignore_ascii_case("no.test."), "{owner}");
            assert!((58..=60).contains(&ttl), "{ttl}");
        }
    }
    assert_eq!(upstream.count(), 2);
    Ok(())
}

#[test]
fn servfail_is_cached_briefly_unless_disabled() -> anyhow::Result<()> {
    for (cache, is_cached) in [("cache", true), ("cache {\n servfail 0\n }", false)] {
        let upstream =
            ScriptedUpstream::start(|query| ReplyBuilder::to(query).rcode(Rcode::SERVFAIL).send())?;
        let server = server(&upstream, cache)?;
        assert_eq!(
            rcode(&server.udp().query("a.test", RecordType::A)?),
            ResponseCode::ServFail
        );
        let before = upstream.count();
        assert_eq!(
            rcode(&server.udp().query("a.test", RecordType::A)?),
            ResponseCode::ServFail
        );
        assert_eq!(upstream.count() == before, is_cached, "{cache}");
    }
    Ok(())
}

#[test]
fn refused_and_truncated_responses_are_not_cached() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::start(|query| match query.qname.to_string().as_str() {
        "refused.test." => ReplyBuilder::to(query).rcode(Rcode::REFUSED).send(),
        _ => ReplyBuilder::to(query).truncated().send(),
    })?;
    let server = server(&upstream, "cache")?;
    for name in ["refused.test", "truncated.test"] {
        server.udp().query(name, RecordType::A)?;
        let before = upstream.count();
        server.udp().query(name, RecordType::A)?;
        assert!(upstream.count() > before, "{name}");
    }
    Ok(())
}

#[test]
fn the_cache_key_includes_do_and_cd_but_not_case() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::answering(60)?;
    let server = server(&upstream, "cache")?;
    let query = |name: &str| Query::new(name, RecordType::A);
    for (query, upstream_queries) in [
        (query("a.test"), 1),
        (query("A.Test"), 1),
        (query("a.test").edns(1232), 1),
        (query("a.test").recursion_desired(false), 1),
        (query("a.test").dnssec_ok(true), 2),
        (query("a.test").checking_disabled(true), 3),
        (query("a.test").dnssec_ok(true).checking_disabled(true), 4),
        (query("b.test"), 5),
        (query("a.test").dnssec_ok(true), 5),
    ] {
        let response = server.udp().send_query(&query)?;
        assert_eq!(addresses(&response), ips(&["192.0.2.1"]));
        assert_eq!(upstream.count(), upstream_queries, "{query:?}");
    }
    Ok(())
}

#[test]
fn the_case_of_each_query_comes_back_from_the_cache() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::answering(60)?;
    let server = server(&upstream, "cache")?;
    for name in ["www.example.org", "WWW.EXAMPLE.ORG", "wWw.eXaMpLe.oRg"] {
        for client in server.both() {
            let response = client.query(name, RecordType::A)?;
            assert_eq!(response.answers[0].name.to_ascii(), format!("{name}."));
        }
    }
    assert_eq!(upstream.count(), 1);
    Ok(())
}

#[test]
fn aa_follows_the_upstream_and_ad_is_set_only_on_request() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::start(|query| {
        let authoritative = query.qname.to_string().starts_with("aa.");
        let flags = if authoritative {
            Flags::AUTHORITATIVE
        } else {
            0
        };
        ReplyBuilder::to(query)
            .flags(flags | Flags::AUTHENTIC_DATA)
            .a([192, 0, 2, 1], 60)
            .send()
    })?;
    let server = server(&upstream, "cache")?;
    for name in ["a.test", "aa.test"] {
        for _ in 0..2 {
            let query = Query::new(name, RecordType::A);
            for (query, wants) in [
                (query.clone(), false),
                (query.clone().authentic_data(true), true),
                (query.dnssec_ok(true), true),
            ] {
                let flags = server.udp().send_query(&query)?.metadata;
                assert_eq!(flags.authoritative, name == "aa.test");
                assert_eq!(flags.authentic_data, wants, "{query:?}");
                assert!(flags.recursion_available);
            }
        }
    }
    Ok(())
}

#[test]
fn local_names_take_precedence_over_the_cache() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::answering(300)?;
    let corefile = format!(
        ".:@dns {{\n hosts hosts {{\n fallthrough\n }}\n forward . {}\n cache\n}}\n",
        upstream.addr()
    );
    let server = TestServer::with_hosts(&corefile, "")?;
    let found = || anyhow::Ok(addresses(&server.udp().query("a.test", RecordType::A)?));
    assert_eq!(found()?, ips(&["192.0.2.1"]));
    let file = server.process.directory().join("hosts");
    for (text, expected) in [
        ("10.0.0.7 a.test\n", "10.0.0.7"),
        ("10.0.0.7 b.test\n", "192.0.2.1"),
    ] {
        std::fs::write(&file, text)?;
        let is_served = || found().is_ok_and(|found| found == ips(&[expected]));
        assert!(eventually(is_served), "{:?}", found()?);
    }
    assert_eq!(upstream.count(), 1);
    Ok(())
}

#[test]
fn an_expired_answer_is_served_when_the_upstream_is_down() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::start(|query| match query.index {
        0 => ReplyBuilder::to(query).a([192, 0, 2, 1], 1).send(),
        _ => UpstreamAction::Drop,
    })?;
    let server = server(&upstream, "cache {\n success 100 1 1\n serve_stale\n }")?;
    let query = Query::new("a.test", RecordType::A).edns(1232);
    assert_eq!(ede(&server.udp().send_query(&query)?), None);
    pause(Duration::from_millis(1_500));
    let response = server.udp().send_query(&query)?;
    assert_eq!(addresses(&response), ips(&["192.0.2.1"]));
    assert_eq!(
        (response.answers[0].ttl, ede(&response)),
        (1, Some(STALE_ANSWER))
    );
    Ok(())
}

#[test]
fn concurrent_identical_queries_share_one_upstream_query() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::start(|query| {
        super::upstream::after(400, ReplyBuilder::to(query).a([192, 0, 2, 1], 60).send())
    })?;
    // Allow only one attempt, so that retries are not counted as separate queries. A client that
    // arrives late is answered from the cache.
    let server = TestServer::start(&format!(
        ".:@dns {{\n cache\n forward . {} {{\n  max_connect_attempts 1\n }}\n}}\n",
        upstream.addr()
    ))?;
    std::thread::scope(|scope| {
        let clients: Vec<_> = (0..50)
            .map(|_| scope.spawn(|| server.udp().query("same.test", RecordType::A)))
            .collect();
        for client in clients {
            let response = client.join().expect("no panic").expect("a response");
            assert_eq!(rcode(&response), ResponseCode::NoError);
        }
    });
    assert_eq!(upstream.count(), 1);
    Ok(())
}
