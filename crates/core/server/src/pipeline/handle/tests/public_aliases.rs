//! Tests of forwarded answers whose aliases lead to local names.

use portolan_proto::{DecodedReply, ReplyRecord};
use portolan_testkit::upstream::{FakeUpstream, ReceivedQuery, ReplyBuilder, UpstreamAction};

use super::forwarding::{forward_via_fast_path, resolver, respond};
use super::*;

/// The aliases of the public DNS, each with its TTL.
const ALIASES: [(&str, &str, u32); 12] = [
    ("vpn.example.net", "site.example.org", 100),
    ("far.example.net", "vpn.example.net", 200),
    ("wild.example.net", "x.apps.example.org", 100),
    ("through.example.net", "moved.example.org", 100),
    ("moved.example.org", "cdn.example.com", 50),
    ("denied.example.net", "secret.example.org", 100),
    ("unfinished.example.net", "lame.example.org", 100),
    ("kept.example.net", "kept.apps.example.org", 100),
    ("other.example.net", "cdn.example.com", 100),
    ("key.example.net", "_key.apps.example.org", 100),
    ("loop.example.net", "round.example.org", 100),
    ("round.example.org", "loop.example.net", 100),
];

/// The maximum number of aliases that the upstream follows.
const MAX_FOLLOWED: usize = 4;

/// Answers as a resolver does. A name that is no alias has only an A record.
fn public_dns(query: &ReceivedQuery) -> UpstreamAction {
    let mut reply = ReplyBuilder::to(query).flags(Flags::AUTHENTIC_DATA);
    let mut owner = query.qname.to_name();
    for _ in 0..MAX_FOLLOWED {
        let Some((_, target, ttl)) = ALIASES.iter().find(|alias| name(alias.0) == owner) else {
            break;
        };
        reply = reply.answer_of(&owner, Rtype::CNAME, *ttl, name(target).as_wire());
        if query.qtype == Rtype::CNAME {
            return reply.send();
        }
        owner = name(target);
    }
    let reply = match (&*owner.to_string(), query.qtype) {
        ("secret.example.org.", _) => reply.rcode(Rcode::NXDOMAIN).soa(300, 300),
        ("lame.example.org." | "loop.example.net.", _) => reply,
        ("mail.example.net.", Rtype::MX) => reply
            .answer(Rtype::MX, 300, &[0, 10, 0])
            .additional(&name("site.example.org"), Rtype::A, 300, &[203, 0, 113, 1])
            .additional(&name("cdn.example.com"), Rtype::A, 300, &[203, 0, 113, 1]),
        (_, Rtype::A) => reply.answer_of(&owner, Rtype::A, 300, &[203, 0, 113, 1]),
        ("site.example.org.", Rtype::AAAA) => reply.answer_of(&owner, Rtype::AAAA, 300, &[32; 16]),
        _ => reply.soa(300, 300),
    };
    reply.send()
}

fn local_names() -> ServerState {
    shared(table(&[
        (0, "site.example.org", a(1)),
        (0, "moved.example.org", a(1)),
        (0, "secret.example.org", a(1)),
        (0, "lame.example.org", a(1)),
        (0, "round.example.org", a(1)),
        (0, "site.example.com", a(1)),
        (0, "*.apps.example.org", a(1)),
        (0, "kept.apps.example.org", cname(".")),
    ]))
}

async fn split_routing(upstream: &FakeUpstream) -> ListenerRouting {
    let passing = LocalRecordLayer {
        source: SourceDescription {
            fallthrough: Some(Fallthrough {
                zones: vec![Name::root()],
            }),
            ..layer(0).source
        },
        fallthrough_unsupported: true,
        ..layer(0)
    };
    routing(ServerBlockComponents {
        resolver: Some(resolver(upstream, &["127.0.0.0/8"], true).await),
        ..block(vec![passing])
    })
}

/// Formats the response code, and the first label of each record's owner with its type.
fn summarize(message: &Message) -> String {
    let describe = |record: &ReplyRecord| {
        let owner = record.owner.to_string();
        let (label, _) = owner.split_once('.').unwrap();
        format!(", {label} {}", record.rtype)
    };
    let reply = DecodedReply::from_message(message);
    let records: String = reply.records.iter().map(describe).collect();
    format!("{}{records}", reply.rcode)
}

#[tokio::test]
async fn local_names_are_left_out_of_forwarded_answers() {
    let upstream = FakeUpstream::start(public_dns).await.unwrap();
    let shared = local_names();
    let routing = split_routing(&upstream).await;
    for (label, qtype, expected) in [
        ("vpn", Rtype::A, "NOERROR, vpn A"),
        ("vpn", Rtype::AAAA, "NOERROR, vpn AAAA"),
        ("vpn", Rtype::HTTPS, "NOERROR, vpn SOA"),
        ("vpn", Rtype::MX, "NOERROR, vpn SOA"),
        ("far", Rtype::A, "NOERROR, far CNAME, vpn A"),
        ("far", Rtype::MX, "NOERROR, far CNAME, vpn SOA"),
        ("wild", Rtype::A, "NOERROR, wild A"),
        ("through", Rtype::A, "NOERROR, through CNAME, cdn A"),
        ("denied", Rtype::A, "NOERROR, denied SOA"),
        ("denied", Rtype::TXT, "NOERROR, denied SOA"),
        ("mail", Rtype::MX, "NOERROR, mail MX, cdn A"),
        ("loop", Rtype::A, "SERVFAIL"),
        // These say nothing about a local name.
        ("vpn", Rtype::CNAME, "NOERROR, vpn CNAME"),
        ("unfinished", Rtype::A, "NOERROR, unfinished CNAME"),
        ("kept", Rtype::A, "NOERROR, kept CNAME, kept A"),
        ("other", Rtype::A, "NOERROR, other CNAME, cdn A"),
        ("key", Rtype::TXT, "NOERROR, key CNAME, key SOA"),
    ] {
        let message = query(&format!("{label}.Example.net"), qtype);
        // From the upstream, and from the cache.
        for _ in 0..2 {
            let (response, _) = respond(&shared, &routing, &message).await;
            assert_eq!(summarize(&response), expected, "{label} {qtype}");
        }

        let (mut general, _) = respond(&shared, &routing, &message).await;
        let received = received(&message, Transport::Udp);
        let mut out = Vec::new();
        let step = forward_via_fast_path(&shared, &routing, &received, &mut out, &mut None);
        if let MessageDisposition::Resolve(pending) = step {
            pending.finish(&shared, None, &mut out).await;
        }
        let mut fast = Message::parse(out).unwrap();
        // The cache counts the TTLs down.
        general.map_ttls(|_| 0);
        fast.map_ttls(|_| 0);
        assert_eq!(fast.wire(), general.wire(), "{label} {qtype}");
    }
}

#[tokio::test]
async fn an_alias_keeps_its_public_address_and_the_shortest_ttl() {
    let upstream = FakeUpstream::start(public_dns).await.unwrap();
    let shared = local_names();
    let routing = split_routing(&upstream).await;
    for (qname, qtype, expected) in [
        ("vpn.example.net", Rtype::A, &[100][..]),
        ("through.example.net", Rtype::A, &[50, 300]),
        ("vpn.example.net", Rtype::MX, &[100]),
    ] {
        let mut message = query(qname, qtype);
        // The client asks for the AD flag.
        message[3] |= 0x20;
        let (response, _) = respond(&shared, &routing, &message).await;
        let ttls: Vec<u32> = response.records().map(|record| record.ttl).collect();
        assert_eq!(ttls, expected, "{qname}");
        assert!(!response.flags().has(Flags::AUTHENTIC_DATA));
        for address in response.records().filter(|record| record.rtype == Rtype::A) {
            assert_eq!(address.rdata(), [203, 0, 113, 1]);
        }
    }
}

#[tokio::test]
async fn a_client_that_sets_do_gets_the_chain_unchanged() {
    let upstream = FakeUpstream::start(public_dns).await.unwrap();
    let shared = local_names();
    let routing = split_routing(&upstream).await;
    let dnssec_ok = [0, 41, 4, 208, 0, 0, 0x80, 0, 0, 0];
    let message = query_with("vpn.example.net", Rtype::A, Class::IN, &dnssec_ok);
    for _ in 0..2 {
        let (response, _) = respond(&shared, &routing, &message).await;
        assert_eq!(summarize(&response), "NOERROR, vpn CNAME, site A");
        assert!(response.flags().has(Flags::AUTHENTIC_DATA));
    }
}

#[tokio::test]
async fn a_cached_chain_follows_the_local_names_of_the_moment() {
    let upstream = FakeUpstream::start(public_dns).await.unwrap();
    let routing = split_routing(&upstream).await;
    let message = query("vpn.example.net", Rtype::A);
    for (shared, expected) in [
        (shared(table(&[])), "NOERROR, vpn CNAME, site A"),
        (local_names(), "NOERROR, vpn A"),
        (shared(table(&[])), "NOERROR, vpn CNAME, site A"),
    ] {
        let (response, _) = respond(&shared, &routing, &message).await;
        assert_eq!(summarize(&response), expected);
    }
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn a_local_name_gets_no_other_types_through_its_public_alias() {
    let upstream = FakeUpstream::start(|query| {
        let target = name("site.example.org");
        ReplyBuilder::to(query)
            .answer(Rtype::CNAME, 300, target.as_wire())
            .answer_of(&target, Rtype::MX, 300, &[0, 10, 0])
            .send()
    })
    .await
    .unwrap();
    let routing = split_routing(&upstream).await;
    let message = query("site.example.com", Rtype::MX);
    let (response, _) = respond(&local_names(), &routing, &message).await;
    assert!(response.records().all(|record| record.rtype == Rtype::SOA));
}
