//! Tests of `forward` during a reload, and behind another `forward`.

use std::thread;

use anyhow::{Context as _, ensure};
use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RecordType;
use portolan_proto::{Name, Rcode, Rtype};
use portolan_testkit::process::Signal;
use portolan_testkit::upstream::ReplyBuilder;
use portolan_testkit::wait::eventually;

use crate::dns::answer::rcode;
use crate::dns::upstream::{ScriptedUpstream, after};
use crate::server::TestServer;
use crate::support::dig;

#[test]
fn a_query_on_an_upstream_connection_outlives_a_reload() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::start(|query| {
        after(500, ReplyBuilder::to(query).a([192, 0, 2, 1], 60).send())
    })?;
    let server = TestServer::start(&format!(".:@dns {{\nforward . {}\n}}\n", upstream.addr()))?;
    let client = server.tcp();
    let waiting = thread::spawn(move || client.query("slow.example", RecordType::A));
    ensure!(eventually(|| upstream.count() > 0));
    server.process.signal(Signal::SIGHUP)?;
    let response = waiting.join().ok().context("the client panicked")??;
    assert_eq!(rcode(&response), ResponseCode::NoError);
    server.await_count("Reloading complete", 1)
}

#[test]
#[ignore = "needs dig"]
fn allow_from_applies_to_a_forward_that_next_reaches() -> anyhow::Result<()> {
    let first = ScriptedUpstream::start(|query| {
        ReplyBuilder::to(query)
            .rcode(Rcode::NXDOMAIN)
            .soa(60, 60)
            .send()
    })?;
    let office = ScriptedUpstream::answering(60)?;
    let server = TestServer::start(&format!(
        ".:@dns {{\nbind 127.0.0.1\ncache\n\
         template IN A alias.example {{\nanswer \"alias.example. 60 IN CNAME target.example.\"\n}}\n\
         forward . {} {{\nnext NXDOMAIN\n}}\nforward . {} {{\nallow_from 127.0.0.2/32\n}}\n}}\n",
        first.addr(),
        office.addr()
    ))?;
    for name in ["wiki.example", "alias.example"] {
        for transport in ["+notcp", "+tcp"] {
            for (client, is_allowed) in [
                ("127.0.0.3", false),
                ("127.0.0.2", true),
                ("127.0.0.3", false),
            ] {
                let text = dig(server.addr(), &["-b", client, transport, name])?;
                ensure!(text.contains("192.0.2.1") == is_allowed, "{client}: {text}");
                ensure!(is_allowed || text.contains("NXDOMAIN"), "{client}: {text}");
            }
        }
    }
    Ok(())
}

#[test]
fn explain_names_the_forward_that_answers_after_next() -> anyhow::Result<()> {
    let first = ScriptedUpstream::start(|query| {
        ReplyBuilder::to(query)
            .rcode(Rcode::NXDOMAIN)
            .soa(60, 60)
            .send()
    })?;
    let second = ScriptedUpstream::answering(60)?;
    let first = first.addr();
    let second = second.addr();
    let server = TestServer::start(&format!(
        ".:@dns {{\nhealth 127.0.0.1:@health\n\
         forward . {first} {{\nnext NXDOMAIN\n}}\nforward . {second}\n}}\n"
    ))?;
    let possible = format!("if the query is passed on: {second}");
    server.await_output("explain a.example.net", &[&possible])?;
    let passed = format!("passes the query on after asking {first}");
    let answered = format!("* forward {second}");
    server.await_output("explain a.example.net --resolve", &[&passed, &answered])?;
    Ok(())
}

#[test]
fn rebind_protection_applies_to_the_forward_that_answers() -> anyhow::Result<()> {
    let negative = ScriptedUpstream::start(|query| {
        ReplyBuilder::to(query)
            .rcode(Rcode::NXDOMAIN)
            .soa(60, 60)
            .send()
    })?;
    let private =
        ScriptedUpstream::start(|query| ReplyBuilder::to(query).a([10, 0, 0, 7], 60).send())?;
    for (first, second, is_exempt) in [("corp.example", ".", false), (".", "corp.example", true)] {
        let server = TestServer::start(&format!(
            ".:@dns {{\ncache\nblocklist {{\nrebind_protection\n}}\n\
             forward {first} {} {{\nnext NXDOMAIN\n}}\nforward {second} {}\n}}\n",
            negative.addr(),
            private.addr()
        ))?;
        // The second client gets the cached answer.
        for client in server.both() {
            let response = client.query("wiki.corp.example", RecordType::A)?;
            assert_eq!(rcode(&response), ResponseCode::NoError);
            ensure!(
                response.answers.is_empty() != is_exempt,
                "{second}: {response}"
            );
        }
    }
    Ok(())
}

#[test]
fn blocking_applies_to_the_target_that_rewrite_gives_an_upstream_alias() -> anyhow::Result<()> {
    let target: Name = "x.old.example".parse()?;
    let upstream = ScriptedUpstream::start(move |query| {
        let reply = ReplyBuilder::to(query);
        let name = query.qname.to_name();
        match name.to_string().as_str() {
            "www.example." => reply
                .answer_of(&name, Rtype::CNAME, 60, target.as_wire())
                .send(),
            _ => reply.a([10, 0, 0, 7], 60).send(),
        }
    })?;
    for (properties, zone, is_blocked) in [
        ("rebind_protection", ".", true),
        ("rebind_protection", "example", false),
        ("rebind_protection www.example", ".", false),
        ("rebind_protection x.new.example", ".", true),
        ("deny x.new.example", ".", true),
        ("deny x.new.example\nallow www.example", ".", false),
        ("deny other.example", ".", false),
    ] {
        let server = TestServer::start(&format!(
            ".:@dns {{\ncache\nrewrite cname suffix .old.example. .new.example.\n\
             blocklist {{\n{properties}\n}}\nforward {zone} {}\n}}\n",
            upstream.addr()
        ))?;
        // The second client gets the cached answers.
        for client in server.both() {
            let response = client.query("www.example", RecordType::A)?.to_string();
            ensure!(
                response.contains("10.0.0.7") != is_blocked,
                "{properties}: {response}"
            );
        }
    }
    Ok(())
}
