//! Tests of the `forward` directive with healthy and failing upstreams.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RecordType;
use portolan_proto::Rcode;
use portolan_testkit::client::{self, Query};
use portolan_testkit::netns::NetworkNamespace;
use portolan_testkit::servers::free_address;
use portolan_testkit::upstream::ReplyBuilder;
use portolan_testkit::wait::{TEST_TIMEOUT, clock, eventually, median_limit, pause, time_limit};

use super::answer::{NO_REACHABLE_AUTHORITY, addresses, ede, ips, rcode};
use super::upstream::ScriptedUpstream;
use crate::server::TestServer;
use crate::support::portolan;

/// Starts a server that answers `local.test` itself and forwards other names.
fn server(upstreams: &[SocketAddr]) -> anyhow::Result<TestServer> {
    let upstreams: Vec<String> = upstreams.iter().map(SocketAddr::to_string).collect();
    let corefile = format!(
        ".:@dns {{\n errors\n hosts hosts {{\n fallthrough\n }}\n forward . {}\n}}\n",
        upstreams.join(" ")
    );
    TestServer::with_hosts(&corefile, "192.0.2.7 local.test\n")
}

/// Returns a query whose name is unique to `number`.
fn nth(number: usize) -> Query {
    Query::new(&format!("n{number}.outside"), RecordType::A)
}

#[test]
fn query_is_forwarded_unchanged() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::answering(60)?;
    let server = server(&[upstream.addr()])?;
    server
        .udp()
        .send_query(&Query::new("wWw.OuTsIdE", RecordType::AAAA))?;
    server
        .tcp()
        .send_query(&Query::new("x.outside", RecordType::A).checking_disabled(true))?;
    server
        .udp()
        .send_query(&Query::new("y.outside", RecordType::A).recursion_desired(false))?;
    let asked = upstream.received_queries();
    assert_eq!(asked.len(), 3);
    assert_eq!(asked[0].question, b"\x03wWw\x07OuTsIdE\0\0\x1c\0\x01");
    assert_eq!([asked[0].tcp, asked[1].tcp], [false, true]);
    let rd = 0x0100;
    let cd = 0x0010;
    let bits: Vec<u16> = asked
        .iter()
        .map(|query| query.flags.0 & (rd | cd))
        .collect();
    assert_eq!(bits, [rd, rd | cd, 0]);
    // The server chooses its own IDs and source ports (RFC 5452 §4.5, §9).
    assert_ne!(asked[0].source.port(), asked[2].source.port());
    Ok(())
}

#[test]
fn source_ports_and_ids_are_unpredictable() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::answering(60)?;
    let server = server(&[upstream.addr()])?;
    for number in 0..400 {
        server.udp().send_query(&nth(number))?;
    }
    let asked = upstream.received_queries();
    assert!(asked.len() >= 400, "{}", asked.len());
    let ports: Vec<u16> = asked.iter().map(|query| query.source.port()).collect();
    let ids: Vec<u16> = asked.iter().map(|query| query.id).collect();
    for (what, values) in [("ports", &ports), ("ids", &ids)] {
        // RFC 5452 §9.2: values come from the full range, so repeats are rare.
        let distinct: BTreeSet<u16> = values.iter().copied().collect();
        assert!(distinct.len() >= 390, "{what}: {}", distinct.len());
        // A value cannot be predicted from the previous one.
        let mut steps: BTreeMap<u16, usize> = BTreeMap::new();
        for pair in values.windows(2) {
            *steps.entry(pair[1].wrapping_sub(pair[0])).or_default() += 1;
        }
        let most = steps.values().max().copied().unwrap_or_default();
        assert!(most <= 5, "{what}: a step {most} times");
    }
    // Each ID bit is set half the time; 70 is seven standard deviations.
    for bit in 0..16 {
        let set = ids.iter().filter(|id| **id >> bit & 1 == 1).count();
        let share = set * 400 / ids.len();
        assert!((130..=270).contains(&share), "bit {bit}: {share} of 400");
    }
    // An ID does not reveal its source port.
    let both: BTreeSet<u16> = ports.iter().zip(&ids).map(|(port, id)| port ^ id).collect();
    assert!(both.len() >= 390, "{}", both.len());
    Ok(())
}

#[test]
fn upstream_rcode_is_relayed_to_the_client() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::start(|query| match query.qname.to_string().as_str() {
        "no.outside." => ReplyBuilder::to(query)
            .rcode(Rcode::NXDOMAIN)
            .soa(60, 60)
            .send(),
        "notimp.outside." => ReplyBuilder::to(query).rcode(Rcode::NOTIMP).send(),
        "short.outside." => ReplyBuilder::to(query)
            .without_edns()
            .a([192, 0, 2, 1], 60)
            .send(),
        _ => ReplyBuilder::to(query).a([192, 0, 2, 1], 60).send(),
    })?;
    let server = server(&[upstream.addr()])?;
    for client in server.both() {
        for (name, expected) in [
            ("no.outside", ResponseCode::NXDomain),
            ("notimp.outside", ResponseCode::NotImp),
            ("short.outside", ResponseCode::NoError),
            ("yes.outside", ResponseCode::NoError),
        ] {
            for query in [
                Query::new(name, RecordType::A),
                Query::new(name, RecordType::A).edns(1232),
            ] {
                let response = client.send_query(&query)?;
                assert_eq!(rcode(&response), expected, "{name}");
                assert!(response.metadata.recursion_available);
                assert!(!response.metadata.authoritative);
            }
        }
    }
    Ok(())
}

#[test]
fn without_upstreams_local_names_are_answered_and_others_fail() -> anyhow::Result<()> {
    let server = server(&[free_address(), free_address()])?;
    for client in server.both() {
        let response = client.send_query(&nth(1).edns(1232))?;
        assert_eq!(rcode(&response), ResponseCode::ServFail);
        assert_eq!(ede(&response), Some(NO_REACHABLE_AUTHORITY));
        let response = client.query("local.test", RecordType::A)?;
        assert_eq!(addresses(&response), ips(&["192.0.2.7"]));
    }
    server.process.wait_for_line("connection refused")?;
    Ok(())
}

#[test]
fn timing_silent_upstreams_fail_before_the_client_gives_up() -> anyhow::Result<()> {
    let silent = [ScriptedUpstream::silent()?, ScriptedUpstream::silent()?];
    let server = server(&[silent[0].addr(), silent[1].addr()])?;
    let mut shortest = Duration::MAX;
    for client in server.both() {
        let start = clock();
        let response = client
            .timeout(TEST_TIMEOUT)
            .send_query(&nth(1).edns(1232))?;
        shortest = shortest.min(start.elapsed());
        assert_eq!(rcode(&response), ResponseCode::ServFail);
        assert_eq!(ede(&response), Some(NO_REACHABLE_AUTHORITY));
    }
    let limit = median_limit(Duration::from_secs(3)).min(client::TIMEOUT);
    assert!(shortest <= limit, "{shortest:?}");
    // Queries that wait for upstreams do not delay local answers.
    std::thread::scope(|scope| {
        for number in 0..200 {
            let server = &server;
            scope.spawn(move || server.udp().send_query(&nth(number)));
        }
        pause(Duration::from_millis(300));
        let mut took: Vec<Duration> = (0..50)
            .map(|_| {
                let start = clock();
                let response = server.udp().query("local.test", RecordType::A);
                assert!(response.is_ok_and(|r| rcode(&r) == ResponseCode::NoError));
                start.elapsed()
            })
            .collect();
        took.sort_unstable();
        assert!(
            took[25] < median_limit(Duration::from_millis(10)),
            "{took:?}"
        );
    });
    Ok(())
}

#[test]
fn an_upstream_that_comes_back_is_used_again() -> anyhow::Result<()> {
    let addr = free_address();
    let server = server(&[addr])?;
    assert_eq!(
        rcode(&server.udp().send_query(&nth(0))?),
        ResponseCode::ServFail
    );
    let upstream = ScriptedUpstream::start_at(addr, |query| {
        ReplyBuilder::to(query).a([192, 0, 2, 1], 60).send()
    })?;
    let mut number = 0;
    eventually(|| {
        number += 1;
        let response = server.udp().send_query(&nth(number))?;
        anyhow::ensure!(
            rcode(&response) == ResponseCode::NoError,
            "never used again"
        );
        Ok(())
    })?;
    assert!(upstream.count() >= 1);
    Ok(())
}

#[test]
fn each_zone_has_its_upstream() -> anyhow::Result<()> {
    let inner = ScriptedUpstream::answering(60)?;
    let outer = ScriptedUpstream::answering(60)?;
    let corefile = format!(
        ".:@dns {{\n forward a.test {} {{\n except no.a.test\n }}\n forward test {}\n}}\n",
        inner.addr(),
        outer.addr()
    );
    let server = TestServer::start(&corefile)?;
    for (name, expected, at) in [
        ("a.test", ResponseCode::NoError, [1, 0]),
        ("x.A.test", ResponseCode::NoError, [2, 0]),
        ("b.test", ResponseCode::NoError, [2, 1]),
        ("no.a.test", ResponseCode::NoError, [2, 2]),
        ("example", ResponseCode::ServFail, [2, 2]),
    ] {
        assert_eq!(
            rcode(&server.udp().query(name, RecordType::A)?),
            expected,
            "{name}"
        );
        assert_eq!([inner.count(), outer.count()], at, "{name}");
    }
    Ok(())
}

#[test]
#[ignore = "needs namespaces, ip"]
fn an_upstream_may_be_on_an_interface_with_a_dot_in_its_name() -> anyhow::Result<()> {
    let namespace = NetworkNamespace::new()?;
    namespace.run(&["ip", "link", "set", "lo", "up"], "")?;
    let link = "ip link add eth0.10 type veth peer name other";
    namespace.run(&link.split(' ').collect::<Vec<_>>(), "")?;
    let launch = || portolan().file("resolv.conf", "nameserver fe80::1%eth0.10\n");
    let corefile = ".:@dns {\n forward . ./resolv.conf\n}\n";
    namespace.enter(|| TestServer::launch(launch(), corefile).map(drop))
}

#[test]
fn block_for_a_special_use_zone_forwards_to_its_upstream() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::answering(60)?;
    let addr = upstream.addr();
    let server = TestServer::start(&format!(
        "onion:@dns {{\n forward . {addr}\n}}\n.:@dns {{\n forward . {addr}\n}}\n"
    ))?;
    for (name, expected) in [
        ("service.onion", ResponseCode::NoError),
        ("service.invalid", ResponseCode::NXDomain),
    ] {
        let response = server.udp().query(name, RecordType::A)?;
        assert_eq!(rcode(&response), expected, "{name}");
    }
    Ok(())
}

#[test]
fn truncated_answer_is_relayed_or_retried_over_tcp() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::start(|query| {
        if query.tcp {
            ReplyBuilder::to(query).a([192, 0, 2, 1], 60).send()
        } else {
            ReplyBuilder::to(query).truncated().send()
        }
    })?;
    let addr = upstream.addr();
    for (options, truncated) in [
        ("", true),
        ("{\n prefer_udp\n }", false),
        ("{\n force_tcp\n }", false),
    ] {
        let server = TestServer::start(&format!(
            ".:@dns {{\n forward . {addr} {options}\n cache\n}}\n"
        ))?;
        for _ in 0..2 {
            let response = server.udp().query("a.test", RecordType::A)?;
            assert_eq!(response.metadata.truncation, truncated, "{options}");
            assert_eq!(response.answers.is_empty(), truncated, "{options}");
        }
        let response = server.tcp().query("a.test", RecordType::A)?;
        assert_eq!(
            (response.metadata.truncation, response.answers.len()),
            (false, 1)
        );
    }
    Ok(())
}

#[test]
fn timing_server_that_forwards_to_itself_recovers() -> anyhow::Result<()> {
    let corefile = "\
.:@dns {
    errors
    hosts hosts {
        fallthrough
    }
    forward . 127.0.0.1:@dns
    cache
}
";
    let server = TestServer::with_hosts(corefile, "192.0.2.7 local.test\n")?;
    let start = clock();
    let response = server.udp().timeout(TEST_TIMEOUT).send_query(&nth(1))?;
    assert_eq!(rcode(&response), ResponseCode::ServFail);
    assert!(start.elapsed() < time_limit(Duration::from_millis(4_500)));
    let response = server.udp().query("local.test", RecordType::A)?;
    assert_eq!(addresses(&response), ips(&["192.0.2.7"]));
    // The query causes no storm: the looped copy joins the original's in-flight exchange.
    let errors = server.process.lines();
    assert!(
        errors
            .iter()
            .filter(|line| line.contains("outside"))
            .count()
            < 20
    );
    // CPU use returns to idle.
    pause(Duration::from_secs(2));
    let start = clock();
    let used = server.cpu_seconds()?;
    pause(Duration::from_secs(2));
    let spent = (server.cpu_seconds()? - used) / start.elapsed().as_secs_f64();
    assert!(spent < 0.05, "{spent} of a processor");
    Ok(())
}
