//! Tests of the directives that run before and after name lookup.

use std::net::{Ipv6Addr, UdpSocket};
use std::time::Duration;

use hickory_proto::op::{Message, ResponseCode};
use hickory_proto::rr::{DNSClass, RecordType};
use portolan_proto::{Rcode, Rtype};
use portolan_testkit::client::Query;
use portolan_testkit::upstream::ReplyBuilder;
use portolan_testkit::wait::{clock, median_limit};

use super::answer::{addresses, ips, rcode};
use super::upstream::{ScriptedUpstream, after};
use crate::server::TestServer;
use crate::support::portolan;

/// Starts an upstream that answers every name with 192.0.2.N, where N is the length of the first
/// label.
fn upstream() -> anyhow::Result<ScriptedUpstream> {
    ScriptedUpstream::start(|query| {
        let length = query.question.first().copied().unwrap_or_default();
        ReplyBuilder::to(query).a([192, 0, 2, length], 300).send()
    })
}

/// Starts a server with `directives`, one local name, a cache and an upstream.
fn server(upstream: &ScriptedUpstream, directives: &str) -> anyhow::Result<TestServer> {
    let hosts = "hosts none {\n 198.51.100.1 nas.test\n fallthrough\n }";
    let forward = format!("forward . {}\n cache", upstream.addr());
    let corefile = format!(".:@dns {{\n {directives}\n {hosts}\n {forward}\n}}\n");
    TestServer::launch(portolan(), &corefile)
}

#[test]
fn acl_refuses_both_local_and_forwarded_names() -> anyhow::Result<()> {
    let upstream = upstream()?;
    let acl = "acl {\n allow type AAAA\n block net 127.0.0.0/8\n }";
    // The result must be the same with and without `log`.
    for log in ["", "log"] {
        let server = server(&upstream, &format!("{acl}\n {log}"))?;
        for client in server.both() {
            for name in ["nas.test", "a.test"] {
                for _ in 0..2 {
                    let response = client.query(name, RecordType::A)?;
                    assert_eq!(rcode(&response), ResponseCode::Refused);
                    assert!(response.answers.is_empty());
                    let response = client.query(name, RecordType::AAAA)?;
                    assert_eq!(rcode(&response), ResponseCode::NoError);
                }
            }
        }
    }
    Ok(())
}

#[test]
fn acl_drop_sends_no_response() -> anyhow::Result<()> {
    let upstream = upstream()?;
    let server = server(&upstream, "acl nas.test {\n drop\n }")?;
    let client = server.udp().timeout(Duration::from_millis(300));
    assert!(client.query("nas.test", RecordType::A).is_err());
    let response = client.query("abc.test", RecordType::A)?;
    assert_eq!(addresses(&response), ips(&["192.0.2.3"]));
    Ok(())
}

#[test]
fn rewritten_query_is_answered_under_its_original_name() -> anyhow::Result<()> {
    let upstream = upstream()?;
    let rules = "rewrite name suffix .home .test answer auto\n rewrite ttl suffix .short.test 7";
    let server = server(&upstream, rules)?;
    for client in server.both() {
        // The second answer is from the cache.
        for _ in 0..2 {
            for (name, address) in [("nas.home", "198.51.100.1"), ("abcd.home", "192.0.2.4")] {
                let response = client.query(name, RecordType::A)?;
                assert_eq!(addresses(&response), ips(&[address]));
                let owner = &response.answers.first().expect("an answer").name;
                assert_eq!(owner.to_ascii(), format!("{name}."));
            }
            let response = client.query("a.short.test", RecordType::A)?;
            assert_eq!(response.answers.first().expect("an answer").ttl, 7);
        }
    }
    Ok(())
}

#[test]
fn a_template_answers_and_its_alias_is_followed() -> anyhow::Result<()> {
    let upstream = upstream()?;
    let templates = r#"template IN A {
        match ^ip-(\d+)\.
        answer "{{ .Name }} 5 IN A 203.0.113.{{ index .Match 1 }}"
        fallthrough
    }
    template IN A alias.test {
        answer "{{ .Name }} 5 IN CNAME nas.test."
    }
    template IN A far.test {
        answer "{{ .Name }} 5 IN CNAME abcde.test."
    }"#;
    let server = server(&upstream, templates)?;
    for client in server.both() {
        for (name, address) in [
            ("ip-7.test", "203.0.113.7"),
            ("x.alias.test", "198.51.100.1"),
            ("far.test", "192.0.2.5"),
            ("ab.test", "192.0.2.2"),
        ] {
            let response = client.query(name, RecordType::A)?;
            assert_eq!(addresses(&response), ips(&[address]), "{name}");
        }
        let response = client.query("ip-700.test", RecordType::A)?;
        assert_eq!(rcode(&response), ResponseCode::ServFail);
    }
    Ok(())
}

#[test]
fn chaos_returns_version_and_authors() -> anyhow::Result<()> {
    let upstream = upstream()?;
    let server = server(&upstream, "chaos house-dns-1 a@test b@test")?;
    for (name, texts) in [
        ("version.bind", &["house-dns-1"][..]),
        ("authors.bind", &["a@test", "b@test"]),
    ] {
        let query = Query::new(name, RecordType::TXT).class(DNSClass::CH);
        let response = server.udp().send_query(&query)?;
        let actual: Vec<String> = response
            .answers
            .iter()
            .map(|r| r.data.to_string())
            .collect();
        assert_eq!(actual, texts);
    }
    let response = server.udp().query("abc.test", RecordType::A)?;
    assert_eq!(addresses(&response), ips(&["192.0.2.3"]));
    Ok(())
}

#[test]
fn minimal_leaves_the_additional_section_out() -> anyhow::Result<()> {
    let upstream = upstream()?;
    let template = r#"template IN MX {
        answer "{{ .Name }} 60 IN MX 10 mx.test."
        additional "mx.test. 60 IN A 192.0.2.25"
    }"#;
    for (minimal, additional) in [("", 1), ("minimal", 0)] {
        let server = server(&upstream, &format!("{template}\n {minimal}"))?;
        let response = server.udp().query("a.test", RecordType::MX)?;
        let counts = (response.answers.len(), response.additionals.len());
        assert_eq!(counts, (1, additional));
    }
    Ok(())
}

#[test]
fn bufsize_bounds_responses_over_udp() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::start(|query| {
        let reply = (0..40).fold(ReplyBuilder::to(query), |reply, n| {
            reply.a([192, 0, 2, n], 300)
        });
        reply.send()
    })?;
    for (bufsize, is_cut) in [("", false), ("bufsize 512", true), ("bufsize 4096", false)] {
        let server = server(&upstream, bufsize)?;
        let query = Query::new("a.test", RecordType::A).edns(4096);
        let response = server.udp().send_query(&query)?;
        assert_eq!(response.metadata.truncation, is_cut, "{bufsize}");
        assert!(!is_cut || response.to_vec()?.len() <= 512);
        let response = server.tcp().send_query(&query)?;
        assert_eq!(response.answers.len(), 40);
    }
    Ok(())
}

#[test]
fn any_also_answers_for_forwarded_names() -> anyhow::Result<()> {
    let upstream = upstream()?;
    let server = server(&upstream, "any")?;
    for client in server.both() {
        for name in ["nas.test", "abc.test"] {
            let response = client.query(name, RecordType::ANY)?;
            let [record] = &response.answers[..] else {
                panic!("{response}");
            };
            assert_eq!(record.record_type(), RecordType::HINFO);
            assert_eq!(record.ttl, 8482);
        }
        let response = client.query("abc.test", RecordType::A)?;
        assert_eq!(addresses(&response), ips(&["192.0.2.3"]));
    }
    Ok(())
}

#[test]
fn nsid_is_returned_only_on_request() -> anyhow::Result<()> {
    let upstream = upstream()?;
    let server = server(&upstream, "nsid rack 3")?;
    let query = Query::new("abc.test", RecordType::A).edns(1232);
    for client in server.both() {
        // The second answer is from the cache.
        for _ in 0..2 {
            let has_nsid = |message: &[u8]| message.windows(6).any(|octets| octets == b"rack 3");
            let plain = client.exchange(&query.encode()?)?.unwrap_or_default();
            assert!(!has_nsid(&plain));
            let asking = query.clone().option(3, b"");
            let named = client.exchange(&asking.encode()?)?.unwrap_or_default();
            assert!(has_nsid(&named));
        }
    }
    Ok(())
}

#[test]
fn header_sets_and_clears_flags() -> anyhow::Result<()> {
    let upstream = upstream()?;
    let header = "header {\n response set aa\n response clear ra rd\n }";
    let server = server(&upstream, header)?;
    for client in server.both() {
        for name in ["nas.test", "abc.test"] {
            let response = client.query(name, RecordType::A)?;
            let flags = &response.metadata;
            let flags = (
                flags.authoritative,
                flags.recursion_available,
                flags.recursion_desired,
            );
            assert_eq!(flags, (true, false, false), "{name}");
        }
    }
    Ok(())
}

#[test]
fn local_answers_for_localhost_before_hosts() -> anyhow::Result<()> {
    let upstream = upstream()?;
    let server = server(&upstream, "local")?;
    for client in server.both() {
        for name in ["localhost", "localhost.test"] {
            let response = client.query(name, RecordType::A)?;
            assert_eq!(addresses(&response), ips(&["127.0.0.1"]), "{name}");
        }
        let response = client.query("nas.test", RecordType::A)?;
        assert_eq!(addresses(&response), ips(&["198.51.100.1"]));
    }
    Ok(())
}

#[test]
fn view_receives_the_queries_that_match_it() -> anyhow::Result<()> {
    let upstream = upstream()?;
    let block = |view: &str, directives: &str| {
        let forward = format!("forward . {}\n cache", upstream.addr());
        format!(".:@dns {{\n {view}\n {directives}\n {forward}\n}}\n")
    };
    let mail = block(
        "view mail {\n expr type() in [\"MX\"] && server_port() == @dns\n }",
        "template IN MX {\n answer \"{{ .Name }} 60 IN MX 5 {{ .Meta `view/name` }}.test\"\n }",
    );
    let guests = block(
        "view guests {\n expr proto() == 'tcp'\n expr incidr(client_ip(), '127.0.0.0/8')\n }",
        "hosts none {\n 198.51.100.9 nas.test\n fallthrough\n }",
    );
    let others = block("", "hosts none {\n 198.51.100.1 nas.test\n fallthrough\n }");
    let server = TestServer::launch(portolan(), &[mail, guests, others].concat())?;
    for (client, address) in [
        (server.udp(), "198.51.100.1"),
        (server.tcp(), "198.51.100.9"),
    ] {
        let response = client.query("nas.test", RecordType::A)?;
        assert_eq!(addresses(&response), ips(&[address]));
        let response = client.query("abc.test", RecordType::A)?;
        assert_eq!(addresses(&response), ips(&["192.0.2.3"]));
        let response = client.query("nas.test", RecordType::MX)?;
        let answer = response.answers.first().expect("an answer");
        assert_eq!(answer.data.to_string(), "5 mail.test.");
    }
    Ok(())
}

#[test]
fn dns64_does_not_bypass_acl() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::start(|query| ReplyBuilder::to(query).send())?;
    for (action, expected) in [
        ("block", ResponseCode::Refused),
        ("filter", ResponseCode::NoError),
    ] {
        let server = server(
            &upstream,
            &format!("dns64 {{\n allow_ipv4\n }}\n acl {{\n {action} type AAAA\n }}"),
        )?;
        let response = server.udp().query("nas.test", RecordType::AAAA)?;
        assert_eq!((rcode(&response), response.answers.len()), (expected, 0));
    }
    Ok(())
}

#[test]
fn names_without_ipv6_get_translated_addresses() -> anyhow::Result<()> {
    // The upstream has IPv4 addresses for all names and an IPv6 address for `both`. `gone` does not
    // exist.
    let upstream = ScriptedUpstream::start(|query| {
        let is = |label: &[u8]| query.question.starts_with(label);
        match query.qtype {
            _ if is(b"\x04gone") => ReplyBuilder::to(query).rcode(Rcode::NXDOMAIN).send(),
            Rtype::AAAA if is(b"\x04both") => {
                let address = Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 7).octets();
                ReplyBuilder::to(query)
                    .answer(Rtype::AAAA, 300, &address)
                    .send()
            }
            Rtype::A => ReplyBuilder::to(query).a([192, 0, 2, 7], 300).send(),
            _ => ReplyBuilder::to(query).soa(120, 120).send(),
        }
    })?;
    let server = server(&upstream, "dns64 2001:db8:64::/96 {\n allow_ipv4\n }")?;
    for client in server.both() {
        // The second answer is from the cache.
        for _ in 0..2 {
            for (name, address, ttl) in [
                ("nas.test", "2001:db8:64::c633:6401", 600),
                ("v4.example", "2001:db8:64::c000:207", 120),
                ("both.test", "2001:db8::7", 300),
            ] {
                let response = client.query(name, RecordType::AAAA)?;
                assert_eq!(addresses(&response), ips(&[address]), "{name}");
                let answer = response.answers.first().expect("an answer");
                assert!(
                    (ttl - 20..=ttl).contains(&answer.ttl),
                    "{name}: {}",
                    answer.ttl
                );
                assert_eq!(answer.name.to_ascii(), format!("{name}."));
            }
            let response = client.query("gone.test", RecordType::AAAA)?;
            assert_eq!(rcode(&response), ResponseCode::NXDomain);
            let response = client.query("v4.example", RecordType::A)?;
            assert_eq!(addresses(&response), ips(&["192.0.2.7"]));
        }
    }
    Ok(())
}

#[test]
fn timing_cancel_limits_how_long_a_client_waits() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::silent()?;
    let server = server(&upstream, "cancel 300ms")?;
    for (client, transport) in server.both().into_iter().zip(["udp", "tcp"]) {
        let mut shortest = Duration::MAX;
        for number in 0..3 {
            let start = clock();
            let response = client.query(&format!("{transport}{number}.test"), RecordType::A)?;
            assert_eq!(rcode(&response), ResponseCode::ServFail);
            shortest = shortest.min(start.elapsed());
        }
        // Without `cancel`, the forwarder would give up after almost three seconds.
        let expected = Duration::from_millis(290)..median_limit(Duration::from_millis(350));
        assert!(expected.contains(&shortest), "{shortest:?}");
        let response = client.query("nas.test", RecordType::A)?;
        assert_eq!(addresses(&response), ips(&["198.51.100.1"]));
    }
    Ok(())
}

#[test]
fn a_short_cancel_does_not_wait_for_an_upstream_over_tcp() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::start(|query| {
        after(150, ReplyBuilder::to(query).a([192, 0, 2, 1], 60).send())
    })?;
    let corefile = format!(
        ".:@dns {{\ncancel 10ms\nforward . {} {{\nforce_tcp\n}}\n}}",
        upstream.addr()
    );
    let server = TestServer::launch(portolan(), &corefile)?;
    let response = server.udp().query("slow.example.org", RecordType::A)?;
    assert_eq!(rcode(&response), ResponseCode::ServFail);
    Ok(())
}

#[test]
fn timeouts_limits_idle_time_and_queries_per_connection() -> anyhow::Result<()> {
    let upstream = upstream()?;
    let timeouts = "timeouts {\n idle 3s\n maxtcpqueries 2\n }";
    let server = server(&upstream, timeouts)?;
    let question = || Query::new("nas.test", RecordType::A);
    let mut idle = server.tcp().connect()?;
    assert_eq!(idle.pipeline(&[question()])?.len(), 1);
    let mut busy = server.tcp().connect()?;
    assert_eq!(busy.pipeline(&[question(), question()])?.len(), 2);
    assert!(
        busy.closes_within(Duration::from_secs(2))?,
        "two queries are all"
    );
    assert!(
        idle.closes_within(Duration::from_secs(6))?,
        "three seconds are all"
    );
    Ok(())
}

#[test]
fn erratic_answers_late_or_never() -> anyhow::Result<()> {
    // Of six queries, every third is dropped, every second is held back, or all are late.
    for (property, count, least) in [
        ("drop 3", 4, Duration::ZERO),
        ("delay 2 1m", 3, Duration::ZERO),
        ("delay 1 500ms", 6, Duration::from_millis(500)),
    ] {
        let server = TestServer::start(&format!(".:@dns {{\n erratic {{\n {property}\n }}\n}}\n"))?;
        let socket = UdpSocket::bind("127.0.0.1:0")?;
        let start = clock();
        for id in 0..6 {
            let query = Query::new("abc.test", RecordType::A).id(id);
            socket.send_to(&query.encode()?, server.addr())?;
        }
        let mut buffer = [0; 512];
        socket.set_read_timeout(Some(Duration::from_secs(30)))?;
        for _ in 0..count {
            let length = socket.recv(&mut buffer)?;
            let response = Message::from_vec(&buffer[..length])?;
            assert_eq!(addresses(&response), ips(&["192.0.2.53"]), "{property}");
            assert!(start.elapsed() >= least, "{property}");
        }
        socket.set_read_timeout(Some(Duration::from_millis(300)))?;
        assert!(socket.recv(&mut buffer).is_err(), "{property}: too many");
    }
    Ok(())
}

#[test]
fn clients_get_the_addresses_of_their_own_network() -> anyhow::Result<()> {
    let upstream = upstream()?;
    let forward = format!("forward . {}", upstream.addr());
    let hosts = "hosts none {\n 127.0.0.9 nas.test\n 10.8.0.9 nas.test\n 10.8.0.1 vpn.test\n \
                 10.9.0.1 vpn.test\n localise_queries\n fallthrough\n }";
    // `log` forces the general path, and `zone` merges the hosts entries into a zone.
    for more in ["", "log", "zone test"] {
        let corefile = format!(".:@dns {{\n {hosts}\n {forward}\n {more}\n}}\n");
        let server = TestServer::launch(portolan(), &corefile)?;
        for client in server.both() {
            for _ in 0..3 {
                let response = client.query("nas.test", RecordType::A)?;
                assert_eq!(addresses(&response), ips(&["127.0.0.9"]));
            }
            let response = client.query("vpn.test", RecordType::A)?;
            assert_eq!(response.answers.len(), 2);
        }
    }
    Ok(())
}
