//! Tests of `rewrite` rules that involve upstreams: CNAME targets and EDNS options.

use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RecordType;
use portolan_proto::{Name, Rtype};
use portolan_testkit::client::Query;
use portolan_testkit::upstream::ReplyBuilder;

use super::answer::{addresses, ips, rcode, types};
use super::upstream::ScriptedUpstream;
use crate::server::TestServer;
use crate::support::portolan;

/// Starts an upstream on which `cdn.test` and `shop.test` are aliases of names below `old.test`.
/// Other names resolve to 192.0.2.N, where N is the length of the first label.
fn upstream() -> anyhow::Result<ScriptedUpstream> {
    let edge: Name = "edge.old.test".parse()?;
    let till: Name = "till.old.test".parse()?;
    ScriptedUpstream::start(move |query| {
        let target = match query.question.get(..5) {
            Some(b"\x03cdn\x04") => &edge,
            Some(b"\x04shop") => &till,
            _ => {
                let length = query.question.first().copied().unwrap_or_default();
                return ReplyBuilder::to(query).a([192, 0, 2, length], 300).send();
            }
        };
        ReplyBuilder::to(query)
            .answer(Rtype::CNAME, 300, target.as_wire())
            .answer_of(target, Rtype::A, 300, &[203, 0, 113, 1])
            .send()
    })
}

/// Starts a server with `rules`, one local name, a template, a cache and an upstream.
fn server(upstream: &ScriptedUpstream, rules: &str) -> anyhow::Result<TestServer> {
    let hosts = "hosts none {\n 198.51.100.1 nas.test\n fallthrough\n }";
    let template =
        "template IN A far.test {\n answer \"{{ .Name }} 5 IN CNAME abcde.old.test.\"\n }";
    let forward = format!("forward . {}\n cache", upstream.addr());
    let corefile = format!(".:@dns {{\n {rules}\n {hosts}\n {template}\n {forward}\n}}\n");
    TestServer::launch(portolan(), &corefile)
}

#[test]
fn cname_target_is_rewritten() -> anyhow::Result<()> {
    let upstream = upstream()?;
    let rules = "rewrite continue cname exact till.old.test nas.test\n \
                 rewrite cname suffix .old.test .new.test";
    let server = server(&upstream, rules)?;
    for client in server.both() {
        // The second answer is from the cache.
        for _ in 0..2 {
            for (name, target, address) in [
                ("cdn.test.", "edge.new.test.", "192.0.2.4"),
                ("shop.test.", "nas.test.", "198.51.100.1"),
                ("far.test.", "abcde.new.test.", "192.0.2.5"),
            ] {
                let response = client.query(name, RecordType::A)?;
                let records: Vec<String> = response
                    .answers
                    .iter()
                    .map(|record| format!("{} {}", record.name, record.data))
                    .collect();
                let expected = [format!("{name} {target}"), format!("{target} {address}")];
                assert_eq!(records, expected);
            }
            let response = client.query("cdn.test", RecordType::CNAME)?;
            let alias = response.answers.first().expect("an alias");
            assert_eq!(alias.data.to_string(), "edge.new.test.");
            assert_eq!(response.answers.len(), 1);
            let response = client.query("abc.test", RecordType::A)?;
            assert_eq!(addresses(&response), ips(&["192.0.2.3"]));
        }
    }
    Ok(())
}

#[test]
fn an_unchanged_cname_target_is_looked_up_again() -> anyhow::Result<()> {
    let nas: Name = "nas.test".parse()?;
    let edge: Name = "edge.test".parse()?;
    let upstream = ScriptedUpstream::start(move |query| {
        let reply = ReplyBuilder::to(query);
        let target = match query.qname.to_string().as_str() {
            "git.test." => &nas,
            "cdn.test." => &edge,
            _ => return reply.a([192, 0, 2, 1], 300).send(),
        };
        reply
            .answer(Rtype::CNAME, 300, target.as_wire())
            .answer_of(target, Rtype::A, 300, &[203, 0, 113, 1])
            .send()
    })?;
    let server = server(&upstream, "rewrite cname suffix .test .test")?;
    // Only the first round reaches the upstream.
    for client in [server.both(), server.both()].into_iter().flatten() {
        for (name, address) in [
            ("git.test", "198.51.100.1"),
            ("cdn.test", "192.0.2.1"),
            ("far.test", "192.0.2.1"),
        ] {
            let response = client.query(name, RecordType::A)?;
            assert_eq!(addresses(&response), ips(&[address]), "{name}");
            assert_eq!(types(&response.answers), [RecordType::CNAME, RecordType::A]);
        }
    }
    assert!(upstream.count() < 8, "{}", upstream.count());
    Ok(())
}

#[test]
fn looking_up_unchanged_targets_ends_with_the_upstreams_answer() -> anyhow::Result<()> {
    // Every name is an alias of the same one, even that name itself when it is queried.
    let gate: Name = "gate.test".parse()?;
    let upstream = ScriptedUpstream::start(move |query| {
        ReplyBuilder::to(query)
            .answer(Rtype::CNAME, 300, gate.as_wire())
            .answer_of(&gate, Rtype::A, 300, &[203, 0, 113, 1])
            .send()
    })?;
    let server = server(&upstream, "rewrite cname exact gate.test gate.test")?;
    for client in server.both() {
        let response = client.query("git.test", RecordType::A)?;
        assert_eq!(addresses(&response), ips(&["203.0.113.1"]));
    }
    assert!(upstream.count() < 20, "{}", upstream.count());
    Ok(())
}

#[test]
fn cname_rewrite_loop_fails_with_servfail() -> anyhow::Result<()> {
    let upstream = upstream()?;
    let rules = "rewrite cname exact edge.old.test shop.test\n \
                 rewrite cname exact till.old.test cdn.test";
    let server = server(&upstream, &rules.replace("rewrite", "rewrite continue"))?;
    for client in server.both() {
        let response = client.query("cdn.test", RecordType::A)?;
        assert_eq!(rcode(&response), ResponseCode::ServFail);
    }
    assert!(upstream.count() < 20, "{}", upstream.count());
    Ok(())
}

#[test]
fn only_options_set_by_rules_are_forwarded() -> anyhow::Result<()> {
    let upstream = upstream()?;
    let rules = "rewrite continue edns0 local set 0xfde9 home\n \
                 rewrite continue edns0 subnet set 24 56\n \
                 rewrite edns0 local replace 65002 {protocol}";
    let server = server(&upstream, rules)?;
    for (name, edns) in [("a.test", None), ("ab.test", Some(1232))] {
        let query = Query::new(name, RecordType::A);
        let query = match edns {
            Some(size) => query.edns(size).option(65002, b"x").option(65003, b"y"),
            None => query,
        };
        let response = server.udp().send_query(&query)?;
        assert_eq!(rcode(&response), ResponseCode::NoError);
        assert_eq!(response.edns.is_some(), edns.is_some());
        let queries = upstream.queries();
        let sent = queries
            .iter()
            .find(|it| it.qname.to_name().to_string() == format!("{name}."));
        let mut expected = vec![
            (0xfde9, b"home".to_vec()),
            (8, vec![0, 1, 24, 0, 127, 0, 0]),
        ];
        if edns.is_some() {
            expected.insert(0, (65002, b"udp".to_vec()));
        }
        assert_eq!(sent.expect("a query").options, expected);
    }
    Ok(())
}
