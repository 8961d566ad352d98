//! Tests of answers that are too large for a UDP datagram.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use hickory_proto::op::Message;
use hickory_proto::rr::RecordType;
use portolan_proto::{Name, Rtype};
use portolan_testkit::client::Query;
use portolan_testkit::upstream::ReplyBuilder;

use super::answer::{addresses, ips};
use super::upstream::ScriptedUpstream;
use crate::server::TestServer;

/// Returns a hosts file with 100 IPv4 and 100 IPv6 addresses for one name.
fn hosts() -> String {
    (1..=100).fold(String::new(), |mut text, last| {
        // Writing to a string does not fail.
        let _ = writeln!(text, "192.0.2.{last} many.test\n2001:db8::{last} many.test");
        text
    })
}

/// Sends a UDP query and returns the response's size in bytes and the parsed response.
fn exchange(server: &TestServer, query: &Query) -> anyhow::Result<(usize, Message)> {
    let octets = server.udp().exchange(&query.encode()?)?.unwrap_or_default();
    Ok((octets.len(), Message::from_vec(&octets)?))
}

#[test]
fn a_datagram_holds_whole_records_up_to_its_limit() -> anyhow::Result<()> {
    let server = TestServer::with_hosts(".:@dns {\n hosts hosts\n}\n", &hosts())?;
    for (qtype, record) in [(RecordType::A, 16), (RecordType::AAAA, 28)] {
        let plain = Query::new("many.test", qtype);
        for (query, limit, opt) in [
            (plain.clone(), 512, 0),
            (plain.clone().edns(512), 512, 11),
            (plain.clone().edns(1000), 1000, 11),
            (plain.clone().edns(1232), 1232, 11),
            (plain.clone().edns(4096), 1232, 11),
            (plain.edns(65_535), 1232, 11),
        ] {
            let (length, response) = exchange(&server, &query)?;
            assert!(response.metadata.truncation, "{qtype} {limit}");
            // Header and question take 27 bytes. The rest is filled with whole records.
            let fitting = (limit - 27 - opt) / record;
            assert_eq!(response.answers.len(), fitting, "{qtype} {limit}");
            assert_eq!(length, 27 + opt + fitting * record, "{qtype} {limit}");
            assert_eq!(response.edns.is_some(), opt > 0);
        }
        let response = server.tcp().query("many.test", qtype)?;
        assert!(!response.metadata.truncation);
        assert_eq!(response.answers.len(), 100);
    }
    Ok(())
}

#[test]
fn truncated_answers_rotate_through_all_addresses() -> anyhow::Result<()> {
    let server = TestServer::with_hosts(".:@dns {\n hosts hosts\n}\n", &hosts())?;
    let mut seen = BTreeSet::new();
    for _ in 0..100 {
        seen.extend(addresses(&server.udp().query("many.test", RecordType::A)?));
    }
    assert_eq!(seen.len(), 100);
    Ok(())
}

#[test]
fn forwarded_answer_is_truncated_to_each_clients_limit() -> anyhow::Result<()> {
    // 60 records of 16 bytes each exceed 512 bytes but fit in 1232.
    let upstream = ScriptedUpstream::start(|query| {
        let reply = (1..=60).fold(ReplyBuilder::to(query), |reply, last| {
            reply.answer(Rtype::A, 300, &[192, 0, 2, last])
        });
        reply.send()
    })?;
    for cache in ["", "cache"] {
        let corefile = format!(".:@dns {{\n forward . {}\n {cache}\n}}\n", upstream.addr());
        let server = TestServer::start(&corefile)?;
        // Twice: from the upstream, from the cache.
        for _ in 0..2 {
            for (query, limit, fitting) in [
                (Query::new("x.test", RecordType::A), 512, 30),
                (Query::new("x.test", RecordType::A).edns(700), 700, 41),
            ] {
                let (length, response) = exchange(&server, &query)?;
                assert!(response.metadata.truncation, "{cache} {limit}");
                assert!(length <= limit, "{cache}: {length}");
                assert_eq!(response.answers.len(), fitting, "{cache} {limit}");
            }
            let whole = Query::new("x.test", RecordType::A).edns(1232);
            let (_, response) = exchange(&server, &whole)?;
            assert!(!response.metadata.truncation);
            assert_eq!(response.answers.len(), 60);
            let response = server.tcp().query("x.test", RecordType::A)?;
            assert_eq!(response.answers.len(), 60);
        }
    }
    Ok(())
}

#[test]
fn an_answer_behind_a_local_alias_has_tc_unless_it_is_whole() -> anyhow::Result<()> {
    // Only `large` is too large for the upstream's own datagram.
    let upstream = ScriptedUpstream::start(|query| {
        let reply = ReplyBuilder::to(query);
        if query.question.starts_with(b"\x05large") && !query.tcp {
            return reply.truncated().send();
        }
        (1..=60)
            .fold(reply, |reply, last| reply.a([192, 0, 2, last], 300))
            .send()
    })?;
    let zone = "$TTL 60\n@ SOA ns admin 1 60 60 60 60\n@ NS ns\nns A 192.0.2.1\n\
                local CNAME many.test.\nforwarded CNAME x.test.\ncut CNAME large.test.\n";
    let corefile = format!(
        ".:@dns {{\n file zone example.org\n hosts hosts {{\n fallthrough\n }}\n \
         cache\n forward . {}\n}}\n",
        upstream.addr()
    );
    let server = TestServer::start_with(&corefile, |launch, _| {
        launch.file("zone", zone).file("hosts", &hosts())
    })?;
    server
        .ports
        .await_address("ns.example.org", [192, 0, 2, 1])?;
    // Twice: from the upstream, from the cache.
    for _ in 0..2 {
        for (alias, count) in [("local", 100), ("forwarded", 60), ("cut", 60)] {
            let name = format!("{alias}.example.org");
            let (length, response) = exchange(&server, &Query::new(&name, RecordType::A))?;
            assert!(response.metadata.truncation, "{response}");
            assert!(length <= 512, "{alias}: {length}");
            let response = server.tcp().query(&name, RecordType::A)?;
            assert!(!response.metadata.truncation, "{response}");
            assert_eq!(addresses(&response).len(), count, "{alias}");
        }
    }
    Ok(())
}

#[test]
fn cname_chain_is_compressed_to_fit_a_datagram() -> anyhow::Result<()> {
    // The response is 520 bytes with uncompressed names, and 190 with compression.
    let zone = "region.content.production.company.example";
    let names = (0..6)
        .map(|index| format!("edge{index}.{zone}").parse::<Name>())
        .collect::<Result<Vec<_>, _>>()?;
    let first = names[0].clone();
    let upstream = ScriptedUpstream::start(move |query| {
        let reply = names
            .iter()
            .zip(&names[1..])
            .fold(ReplyBuilder::to(query), |reply, (alias, target)| {
                reply.answer_of(alias, Rtype::CNAME, 60, target.as_wire())
            });
        reply
            .answer_of(&names[5], Rtype::A, 60, &[192, 0, 2, 9])
            .send()
    })?;
    let server = TestServer::start(&format!(
        ".:@dns {{\n forward . {}\n cache\n}}\n",
        upstream.addr()
    ))?;
    for _ in 0..2 {
        let query = Query::new(&first.to_string(), RecordType::A);
        let (length, response) = exchange(&server, &query)?;
        assert!(length <= 512 && !response.metadata.truncation);
        assert_eq!(response.answers.len(), 6);
        assert_eq!(addresses(&response), ips(&["192.0.2.9"]));
    }
    assert_eq!(upstream.count(), 1);
    Ok(())
}

#[test]
fn additional_records_are_dropped_first_without_tc() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::start(|query| {
        let reply = (1..=20).fold(ReplyBuilder::to(query), |reply, last| {
            reply.answer(Rtype::A, 300, &[192, 0, 2, last])
        });
        let glue = "ns.example.net".parse().expect("a name");
        let reply = (1..=20).fold(reply, |reply, last| {
            reply.additional(&glue, Rtype::A, 300, &[192, 0, 2, last])
        });
        reply.send()
    })?;
    let server = TestServer::start(&format!(".:@dns {{\n forward . {}\n}}\n", upstream.addr()))?;
    let (length, response) = exchange(&server, &Query::new("x.test", RecordType::A))?;
    assert!(
        length <= 512 && !response.metadata.truncation,
        "{response:?}"
    );
    assert_eq!(
        (response.answers.len(), response.additionals.len()),
        (20, 0)
    );
    Ok(())
}
