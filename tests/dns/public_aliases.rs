//! An upstream's alias neither replaces a local name nor ends in a denial for a forwarded zone.

use std::net::IpAddr;

use anyhow::ensure;
use hickory_proto::op::Message;
use hickory_proto::rr::RecordType;
use portolan_proto::{Name, Rcode, Rtype};
use portolan_testkit::client::Query;
use portolan_testkit::docker::FakeContainer;
use portolan_testkit::upstream::ReplyBuilder;
use portolan_testkit::wait::eventually;

use super::upstream::ScriptedUpstream;
use crate::cli::fixture::run;
use crate::docker::fake::FakeEngine;
use crate::server::TestServer;

/// The client that is restricted.
const GUEST: [u8; 4] = [127, 0, 0, 2];

/// The suffix of the public aliases: `TARGET.to.example.net` is an alias of `TARGET`.
const ALIASES: &str = "to.example.net";

#[test]
fn no_kind_of_local_name_gets_a_public_address() -> anyhow::Result<()> {
    let upstream = public_dns()?;
    for cache in ["cache", ""] {
        let server = start(&format!(
            "other.example.org:@dns {{; hosts {{; 10.0.0.1 www.other.example.org; }}; }}
             .:@dns {{
                 zone zone.example.org
                 rewrite name exact www.old.example.org www.example.org
                 template IN A made.example.org {{; answer \"{{{{ .Name }}}} 60 IN A 10.0.0.1\"; }}
                 hosts {{; 10.0.0.1 www.example.org www.zone.example.org; fallthrough; }}
                 forward . {}
                 {cache}
             }}",
            upstream.addr()
        ))?;
        for domain in ["", "other.", "zone.", "old.", "made."] {
            let target = format!("www.{domain}example.org");
            ensure_answer(&server, &target, "NoError, A 203.0.113.1")?;
        }
        let unchanged = "NoError, CNAME www.example.com., A 203.0.113.1";
        ensure_answer(&server, "www.example.com", unchanged)?;
    }
    Ok(())
}

#[test]
fn a_target_that_was_local_lately_has_a_short_ttl() -> anyhow::Result<()> {
    let upstream = public_dns()?;
    let engine = FakeEngine::in_temp_dir()?;
    let container = FakeContainer::new("web", "joyride.host.name", "www.example.org");
    engine.control().run(container);
    let server = start(&format!(
        ".:@dns {{
             docker-cluster {{; {}; host_ip 192.0.2.5; linger 0; fallthrough; }}
             forward . {}
         }}",
        engine.property(),
        upstream.addr()
    ))?;
    server
        .ports
        .await_address("www.example.org", [192, 0, 2, 5])?;
    engine.control().stop("web");
    server
        .ports
        .await_address("www.example.org", [203, 0, 113, 1])?;
    // All answers are short while the server starts.
    eventually(|| {
        let response = server
            .udp()
            .query(&alias_of("www.example.org"), RecordType::A)?;
        let ttls: Vec<u32> = response.answers.iter().map(|record| record.ttl).collect();
        ensure!(ttls == [30, 30], "{response}");
        Ok(())
    })
}

#[test]
fn blocking_and_access_rules_see_the_names_that_are_left_out() -> anyhow::Result<()> {
    let upstream = public_dns()?;
    let server = start(&format!(
        ".:@dns {{
             acl www.secret.example.org {{; block net 127.0.0.2; }}
             hosts {{; 10.0.0.1 www.ads.example.org www.secret.example.org; fallthrough; }}
             blocklist {{; deny www.ads.example.org; }}
             forward . {}
             cache
         }}",
        upstream.addr()
    ))?;
    ensure_answer(&server, "www.ads.example.org", "NoError, A 0.0.0.0")?;
    ensure_answer(&server, "www.secret.example.org", "NoError, A 203.0.113.1")?;
    let found = ask_as_guest(&server, "www.secret.example.org")?;
    ensure!(found == "NoError, CNAME www.secret.example.org.", "{found}");
    Ok(())
}

#[test]
fn a_denied_target_is_looked_up_in_its_forwarded_zone() -> anyhow::Result<()> {
    let public = public_dns()?;
    let private = private_dns()?;
    for cache in ["cache", ""] {
        let server = start(&format!(
            "lab.example.org:@dns {{; forward . {0}; {cache}; }}
             .:@dns {{
                 hosts {{; 10.0.0.1 local.vpn.example.org; fallthrough; }}
                 forward vpn.example.org {0}
                 forward . {1}
                 {cache}
             }}",
            private.addr(),
            public.addr()
        ))?;
        for target in [
            "nas.vpn.example.org",
            "nas.lab.example.org",
            "compact.vpn.example.org",
        ] {
            let expected = format!("NoError, CNAME {target}., A 100.64.0.5");
            ensure_answer(&server, target, &expected)?;
        }
        for (target, expected) in [
            (
                "gone.vpn.example.org",
                "NXDomain, CNAME gone.vpn.example.org.",
            ),
            // The alias keeps a public address, which must not become that of its target.
            ("www.vpn.example.org", "NoError, A 203.0.113.1"),
            ("local.vpn.example.org", "NoError"),
            ("nas.example.com", "NXDomain, CNAME nas.example.com."),
        ] {
            ensure_answer(&server, target, expected)?;
        }

        let signed = Query::new(&alias_of("nas.vpn.example.org"), RecordType::A).edns(1232);
        let found = summarize(&server.udp().send_query(&signed.dnssec_ok(true))?);
        ensure!(found == "NXDomain, CNAME nas.vpn.example.org.", "{found}");
    }
    Ok(())
}

#[test]
fn an_alias_does_not_take_a_client_to_a_zone_that_it_may_not_query() -> anyhow::Result<()> {
    let public = public_dns()?;
    let private = private_dns()?;
    let server = start(&format!(
        ".:@dns {{
             acl lab.example.org {{; block net 127.0.0.2; }}
             forward lab.example.org {0}
             forward vpn.example.org {0} {{; allow_from 127.0.0.1/32; }}
             forward . {1}
             cache
         }}",
        private.addr(),
        public.addr()
    ))?;
    for (target, code) in [
        ("nas.vpn.example.org", "NXDomain"),
        ("nas.lab.example.org", "NoError"),
    ] {
        let for_guest = format!("{code}, CNAME {target}.");
        let count = private.count();
        ensure!(ask_as_guest(&server, target)? == for_guest && private.count() == count);
        ensure_answer(
            &server,
            target,
            &format!("NoError, CNAME {target}., A 100.64.0.5"),
        )?;
        ensure!(ask_as_guest(&server, target)? == for_guest);
    }
    Ok(())
}

#[test]
fn rebinding_protection_applies_to_a_followed_alias_and_explain_says_so() -> anyhow::Result<()> {
    let public = public_dns()?;
    let private = private_dns()?;
    let exempt = alias_of("nas.vpn.example.org");
    let server = start(&format!(
        ".:@dns {{
             blocklist {{; rebind_protection {exempt}; }}
             forward vpn.example.org {}
             forward . {}
             cache
         }}",
        private.addr(),
        public.addr()
    ))?;
    let at = format!("--at=portolan/{}", server.ports.dns);
    let followed = format!(
        "{exempt} is 100.64.0.5. Its public CNAME leads to nas.vpn.example.org. The public \
         upstream denies that name, so it is looked up in its forwarded zone."
    );
    let rejected = alias_of("tv.vpn.example.org");
    // The second time, the answers are in the cache.
    for options in [&["--resolve"][..], &[]] {
        for (name, expected) in [(&exempt, &*followed), (&rejected, "100.64.0.5")] {
            let output = run(&[&["explain", name, &at], options].concat(), &[])?;
            ensure!(output.stdout.contains(expected), "{output:?}");
        }
        let address = "NoError, CNAME nas.vpn.example.org., A 100.64.0.5";
        ensure_answer(&server, "nas.vpn.example.org", address)?;
        ensure_answer(&server, "tv.vpn.example.org", "NoError")?;
    }
    server
        .ports
        .await_address("tv.vpn.example.org", [100, 64, 0, 5])
}

/// Starts an upstream with the aliases, at which only the names that start with `www` have an address.
fn public_dns() -> anyhow::Result<ScriptedUpstream> {
    ScriptedUpstream::start(|query| {
        let mut reply = ReplyBuilder::to(query);
        let qname = query.qname.to_string();
        let target = qname.strip_suffix(&format!("{ALIASES}."));
        let owner: Name = target.unwrap_or(&qname).parse().expect("a valid name");
        if target.is_some() {
            reply = reply.answer(Rtype::CNAME, 300, owner.as_wire());
        }
        let reply = match qname.split('.').next() {
            Some("www") => reply.answer_of(&owner, Rtype::A, 300, &[203, 0, 113, 1]),
            Some("compact") => reply.soa(300, 300),
            _ => reply.rcode(Rcode::NXDOMAIN).soa(300, 300),
        };
        reply.send()
    })
}

/// Starts the server of a private zone, which has all names except those that start with `gone`.
fn private_dns() -> anyhow::Result<ScriptedUpstream> {
    ScriptedUpstream::start(|query| {
        let reply = ReplyBuilder::to(query);
        if query.qname.to_string().starts_with("gone.") {
            return reply.rcode(Rcode::NXDOMAIN).soa(60, 60).send();
        }
        reply.a([100, 64, 0, 5], 60).send()
    })
}

/// Starts a server with a Corefile in which a semicolon ends a line.
fn start(corefile: &str) -> anyhow::Result<TestServer> {
    TestServer::start(&corefile.replace(';', "\n"))
}

fn alias_of(target: &str) -> String {
    format!("{target}.{ALIASES}")
}

/// Checks the answer for the alias of `target` from the upstream and the cache, over UDP and TCP.
fn ensure_answer(server: &TestServer, target: &str, expected: &str) -> anyhow::Result<()> {
    for client in [server.udp(), server.udp(), server.tcp()] {
        let response = client.query(&alias_of(target), RecordType::A)?;
        ensure!(summarize(&response) == expected, "{expected}: {response}");
    }
    Ok(())
}

fn ask_as_guest(server: &TestServer, target: &str) -> anyhow::Result<String> {
    let guest = server.udp().source(IpAddr::from(GUEST));
    Ok(summarize(&guest.query(&alias_of(target), RecordType::A)?))
}

/// Formats the response code, and the type and value of each answer record.
fn summarize(response: &Message) -> String {
    let mut parts = vec![format!("{:?}", response.metadata.response_code)];
    for record in &response.answers {
        parts.push(format!("{} {}", record.record_type(), record.data));
    }
    parts.join(", ")
}
