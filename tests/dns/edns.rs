//! Tests of EDNS(0) handling (RFC 6891).

use hickory_proto::op::{Message, ResponseCode};
use hickory_proto::rr::rdata::opt::EdnsCode;
use hickory_proto::rr::{DNSClass, RecordType};
use portolan_testkit::client::Query;
use portolan_testkit::upstream::ReplyBuilder;

use super::answer::{option, options, rcode};
use super::upstream::ScriptedUpstream;
use crate::server::TestServer;

/// Returns a Corefile with a local zone, a forwarded zone and a failing zone.
fn corefile(upstream: &ScriptedUpstream) -> String {
    format!(
        "\
test:@dns {{
    hosts hosts {{
        unknown_action nxdomain
    }}
}}
outside:@dns {{
    forward . {}
    cache
}}
failing:@dns {{
    hosts
}}
",
        upstream.addr()
    )
}

/// One name for each path that a query can take, with the expected response code.
const NAMES: [(&str, ResponseCode); 5] = [
    ("a.test", ResponseCode::NoError),
    ("b.test", ResponseCode::NXDomain),
    ("www.outside", ResponseCode::NoError),
    ("x.failing", ResponseCode::ServFail),
    ("nobody.example", ResponseCode::Refused),
];

/// The code that BADVERS shares with BADSIG.
const BADVERS: u16 = 16;

fn start() -> anyhow::Result<(TestServer, ScriptedUpstream)> {
    let upstream = ScriptedUpstream::answering(60)?;
    let server = TestServer::with_hosts(&corefile(&upstream), "192.0.2.1 a.test\n")?;
    Ok((server, upstream))
}

fn dnssec_ok(message: &Message) -> bool {
    message
        .edns
        .as_ref()
        .is_some_and(|edns| edns.flags().dnssec_ok)
}

#[test]
fn response_has_an_opt_only_if_the_query_has_one() -> anyhow::Result<()> {
    let (server, _upstream) = start()?;
    for client in server.both() {
        // Twice, so that the cache answers as well.
        for (name, code) in NAMES.into_iter().chain(NAMES) {
            let query = Query::new(name, RecordType::A);
            let response = client.send_query(&query)?;
            assert_eq!(rcode(&response), code, "{name}");
            assert!(response.edns.is_none(), "{name}: {response:?}");

            for secure in [false, true] {
                let response = client.send_query(&query.clone().edns(4096).dnssec_ok(secure))?;
                assert_eq!(rcode(&response), code, "{name}");
                let edns = response.edns.as_ref().expect("an OPT");
                assert_eq!((edns.version(), edns.max_payload()), (0, 1232), "{name}");
                assert_eq!(dnssec_ok(&response), secure, "{name}");
            }
        }
    }
    Ok(())
}

#[test]
fn unsupported_edns_version_gets_badvers() -> anyhow::Result<()> {
    let (server, upstream) = start()?;
    for client in server.both() {
        for (name, _) in NAMES {
            for version in [1, 255] {
                let query = Query::new(name, RecordType::A).edns_version(version);
                let response = client.send_query(&query)?;
                assert_eq!(u16::from(rcode(&response)), BADVERS, "{name}");
                let edns = response.edns.as_ref().expect("an OPT");
                assert_eq!(edns.version(), 0);
                assert!(response.answers.is_empty() && response.authorities.is_empty());
            }
        }
        let query = Query::new("a.test", RecordType::TXT)
            .class(DNSClass::CH)
            .edns_version(1);
        assert_eq!(u16::from(rcode(&client.send_query(&query)?)), BADVERS);
    }
    assert_eq!(upstream.count(), 0);
    Ok(())
}

#[test]
fn options_are_not_echoed_and_do_no_harm() -> anyhow::Result<()> {
    let (server, _upstream) = start()?;
    for client in server.both() {
        // NSID, client subnet, cookie, padding and an unassigned option.
        for (code, data) in [
            (3, &b""[..]),
            (8, b"\0\x01\x18\0\xc0\0\x02"),
            (10, b"12345678"),
            (12, b"\0\0\0\0"),
            (65001, b"anything"),
        ] {
            for (name, expected) in NAMES {
                let response =
                    client.send_query(&Query::new(name, RecordType::A).option(code, data))?;
                assert_eq!(rcode(&response), expected, "{name} {code}");
                let only_errors = options(&response).iter().all(|code| *code == 15);
                assert!(only_errors, "{name} {code}: {response:?}");
            }
        }
    }
    Ok(())
}

#[test]
fn keepalive_is_answered_only_over_tcp() -> anyhow::Result<()> {
    let (server, _upstream) = start()?;
    for (name, _) in NAMES {
        let query = Query::new(name, RecordType::A);
        let asking = query.clone().option(11, b"");
        let idle = |response: &Message| option(response, EdnsCode::Keepalive);
        // 10 s in units of 100 ms (RFC 7828 §3.1).
        assert_eq!(
            idle(&server.tcp().send_query(&asking)?),
            Some(vec![0, 100]),
            "{name}"
        );
        assert_eq!(
            idle(&server.tcp().send_query(&query.edns(1232))?),
            None,
            "{name}"
        );
        assert_eq!(idle(&server.udp().send_query(&asking)?), None, "{name}");
    }
    Ok(())
}

#[test]
fn edns_options_are_not_forwarded() -> anyhow::Result<()> {
    let (server, upstream) = start()?;
    let query = Query::new("cookie.outside", RecordType::A)
        .edns(4096)
        .option(10, b"12345678");
    server.udp().send_query(&query)?;
    let asked = upstream.received_queries();
    assert_eq!(asked.len(), 1);
    assert_eq!(asked[0].edns_payload, Some(1232));
    assert!(!asked[0].dnssec_ok);
    server
        .udp()
        .send_query(&Query::new("cookie.outside", RecordType::A).dnssec_ok(true))?;
    assert!(upstream.received_queries()[1].dnssec_ok);
    Ok(())
}

#[test]
fn keepalive_option_is_sent_to_tcp_upstreams() -> anyhow::Result<()> {
    for (options, tcp) in [("force_tcp", true), ("prefer_udp", false)] {
        // A keepalive of 0 tells the client to send no more queries on this connection.
        let upstream = ScriptedUpstream::start(|query| {
            ReplyBuilder::to(query)
                .a([192, 0, 2, 1], 60)
                .keepalive(0)
                .send()
        })?;
        let server = TestServer::start(&format!(
            ".:@dns {{\n forward . {} {{\n {options}\n }}\n}}\n",
            upstream.addr()
        ))?;
        for number in 0..3 {
            let query = Query::new(&format!("n{number}.test"), RecordType::A).option(11, b"");
            let response = server.udp().send_query(&query)?;
            assert_eq!(rcode(&response), ResponseCode::NoError);
            // RFC 7828 §3.2.1: the upstream's option applies only to its own hop.
            assert_eq!(option(&response, EdnsCode::Keepalive), None);
        }
        for query in upstream.received_queries() {
            assert_eq!(query.tcp, tcp);
            // The option is empty in a TCP query, and absent over UDP.
            assert_eq!(query.keepalive, tcp.then(Vec::new), "{query:?}");
        }
        if tcp {
            assert!(upstream.connections() >= 3, "{}", upstream.connections());
        }
    }
    Ok(())
}
