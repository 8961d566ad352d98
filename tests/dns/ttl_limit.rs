//! Answers about names that may soon be local have a short TTL.

use anyhow::{Context as _, ensure};
use hickory_proto::rr::RecordType;
use portolan_proto::{Rcode, Rtype};
use portolan_testkit::client::DnsClient;
use portolan_testkit::docker::FakeContainer;
use portolan_testkit::process::free_port;
use portolan_testkit::upstream::ReplyBuilder;
use portolan_testkit::wait::eventually;

use super::upstream::ScriptedUpstream;
use crate::console::fixture::{EngineFixture, member};
use crate::server::TestServer;

const PROPERTIES: &str = "negative_ttl 20\nfallthrough";

/// Starts an upstream that has addresses for names with `public` in them, and denies others.
fn upstream() -> anyhow::Result<ScriptedUpstream> {
    ScriptedUpstream::start(|query| {
        let reply = ReplyBuilder::to(query);
        match (query.qname.to_string().contains("public"), query.qtype) {
            (true, Rtype::A) => reply.a([203, 0, 113, 5], 1_800).send(),
            (true, _) => reply.soa(1_800, 1_800).send(),
            (false, _) => reply.rcode(Rcode::NXDOMAIN).soa(1_800, 1_800).send(),
        }
    })
}

/// Returns the TTL of the last record, which is the upstream's if the query was forwarded.
fn ttl(client: &DnsClient, name: &str, rtype: RecordType) -> anyhow::Result<u32> {
    let response = client.query(name, rtype)?;
    let last = response.answers.iter().chain(&response.authorities).last();
    Ok(last.with_context(|| format!("{response:?}"))?.ttl)
}

/// Waits until the TTLs are no longer those of a server that is starting.
fn await_started(site: &TestServer) -> anyhow::Result<()> {
    eventually(|| {
        ttl(&site.ports.client(), "public.example.net", RecordType::A)
            .ok()
            .filter(|ttl| *ttl > 100)
    })
    .context("TTLs stay short")?;
    Ok(())
}

#[test]
fn recent_names_and_denied_siblings_are_limited_on_every_path() -> anyhow::Result<()> {
    let upstream = upstream()?;
    let engine = EngineFixture::start()?;
    engine.run(
        "web",
        "public-old.example.org,old.example.org,*.dev.example.org",
    );
    let target = ("portolan.target", "public-old.example.org");
    engine.run_with(
        "alias",
        &[("joyride.host.name", "alias.example.org"), target],
    );
    let forward = format!("forward . {}", upstream.addr());
    let sites = [
        engine.serve_with(PROPERTIES, &forward, &[])?,
        engine.serve_with(PROPERTIES, &format!("{forward}\ncache 3600"), &[])?,
        engine.serve_with(PROPERTIES, &format!("{forward}\ncache 3600\nlog"), &[])?,
    ];
    for site in &sites {
        site.ports
            .await_address("public-old.example.org", [192, 0, 2, 10])?;
        await_started(site)?;
    }
    engine.0.control().stop(&EngineFixture::id("web"));
    for site in &sites {
        site.ports
            .await_address("public-old.example.org", [203, 0, 113, 5])?;
        let udp = site.ports.client();
        let tcp = DnsClient::tcp(site.ports.server());
        for (name, rtype, is_limited) in [
            ("old.example.org", RecordType::A, true),
            ("public-old.example.org", RecordType::A, true),
            ("PUBLIC-OLD.example.org", RecordType::AAAA, true),
            ("public.a.dev.example.org", RecordType::A, true),
            ("alias.example.org", RecordType::A, true),
            ("new.example.org", RecordType::A, true),
            ("public.example.org", RecordType::AAAA, true),
            ("public.example.org", RecordType::A, false),
            ("new.other.example.org", RecordType::A, false),
            ("unrelated.org", RecordType::A, false),
        ] {
            // With a cache, only the first query is a miss.
            for client in [&udp, &udp, &tcp] {
                let ttl = ttl(client, name, rtype)?;
                let is_right = if is_limited { ttl == 20 } else { ttl > 1_000 };
                ensure!(is_right, "{name} {rtype} has the TTL {ttl}");
            }
        }
    }
    Ok(())
}

#[test]
fn the_siblings_of_hosts_names_are_limited_only_where_containers_can_appear() -> anyhow::Result<()>
{
    let upstream = upstream()?;
    let engine = EngineFixture::start()?;
    let directives = format!(
        "hosts {{\n192.0.2.7 nas.example.org\n{PROPERTIES}\n}}\nforward . {}",
        upstream.addr()
    );
    let site = engine.serve_with(PROPERTIES, &directives, &[])?;
    await_started(&site)?;
    assert_eq!(
        ttl(&site.ports.client(), "new.example.org", RecordType::A)?,
        20
    );
    let server = TestServer::start(&format!(".:@dns {{\n{directives}\n}}"))?;
    assert_eq!(ttl(&server.udp(), "new.example.org", RecordType::A)?, 1_800);
    Ok(())
}

#[test]
fn a_name_that_another_member_had_is_limited() -> anyhow::Result<()> {
    let upstream = upstream()?;
    let here = EngineFixture::start()?;
    let there = EngineFixture::start()?;
    there.run("web", "public.example.org");
    let ports = [free_port(), free_port()];
    let properties = format!("{PROPERTIES}\n{}", member("here", ports[0], ports[1]));
    let site = here.serve_with(&properties, &format!("forward . {}", upstream.addr()), &[])?;
    let _other = there.serve_with(&member("there", ports[1], ports[0]), "", &[])?;
    site.ports
        .await_address("public.example.org", [192, 0, 2, 10])?;
    await_started(&site)?;
    there.0.control().stop(&EngineFixture::id("web"));
    site.ports
        .await_address("public.example.org", [203, 0, 113, 5])?;
    let ttl = ttl(&site.ports.client(), "public.example.org", RecordType::A)?;
    ensure!(ttl == 20, "{ttl}");
    Ok(())
}

#[test]
fn a_zone_files_denial_or_wildcard_is_limited_for_a_name_that_was_local() -> anyhow::Result<()> {
    let zone = "$TTL 3600\n@ SOA ns mail 1 3600 600 86400 3600\n@ NS ns\nns A 192.0.2.1\n*.apps A 192.0.2.2\n";
    let engine = EngineFixture::start()?;
    engine.run("web", "old.example.org,old.apps.example.org");
    let site = engine.serve_with(PROPERTIES, "file db example.org", &[("db", zone)])?;
    site.ports
        .await_address("old.apps.example.org", [192, 0, 2, 10])?;
    let await_ttl = |name, expected| {
        eventually(|| {
            for client in site.both() {
                let ttl = ttl(&client, name, RecordType::A)?;
                ensure!(ttl == expected, "{name}: {ttl}");
            }
            Ok(())
        })
    };
    engine.0.control().stop(&EngineFixture::id("web"));
    await_ttl("other.example.org", 3_600)?;
    await_ttl("old.example.org", 20)?;
    await_ttl("old.apps.example.org", 20)
}

#[test]
fn wildcards_expected_names_and_denials_in_home_arpa_are_limited() -> anyhow::Result<()> {
    let upstream = upstream()?;
    let engine = EngineFixture::start()?;
    engine.run("web", "old.example.org,old.example.net,*.proxy.example");
    engine.run_with(
        "alias",
        &[
            ("joyride.host.name", "*.example.net"),
            ("portolan.target", "public.example.com"),
        ],
    );
    engine.run_with(
        "www",
        &[
            ("joyride.host.name", "www.example"),
            ("portolan.target", "old.example.org"),
        ],
    );
    engine.run("lights", "lights.example.org");
    let created = FakeContainer::new(
        "new",
        "joyride.host.name",
        "public-new.example.com,new.example.org",
    );
    engine.0.control().put(FakeContainer {
        state: "created".to_owned(),
        ..created
    });
    let zone = "$TTL 3600\n@ SOA ns mail 1 3600 600 86400 3600\n@ NS ns\nns A 192.0.2.1\n";
    let lines = format!(
        "file db lab.home.arpa\nforward . {}\ncache 3600",
        upstream.addr()
    );
    let site = engine.serve_with(PROPERTIES, &lines, &[("db", zone)])?;
    engine.run_with(
        "any",
        &[
            ("joyride.host.name", "*.example.org"),
            ("portolan.target", "192.0.2.50"),
            ("portolan.ttl", "300"),
        ],
    );
    site.ports
        .await_address("old.example.org", [192, 0, 2, 10])?;
    engine.0.control().stop(&EngineFixture::id("web"));
    site.ports
        .await_address("old.example.org", [192, 0, 2, 50])?;
    // Neither a name nor a wildcard that has returned is another answer.
    engine.run("proxy", "*.proxy.example");
    engine.0.control().restart(&EngineFixture::id("lights"));
    for (name, expected) in [
        ("a.proxy.example", 60),
        ("lights.example.org", 60),
        ("other.example.org", 300),
        ("ns.lab.home.arpa", 3_600),
        ("old.example.org", 20),
        ("old.example.net", 20),
        ("www.example", 20),
        ("new.example.org", 20),
        ("public-new.example.com", 20),
        ("web.shop.home.arpa", 20),
        ("web.lab.home.arpa", 20),
        ("web.shop.invalid", 10_800),
    ] {
        eventually(|| {
            for client in site.both() {
                let response = client.query(name, RecordType::A)?;
                let first = response.answers.iter().chain(&response.authorities).next();
                ensure!(
                    first.is_some_and(|record| record.ttl == expected),
                    "{response:?}"
                );
            }
            Ok(())
        })?;
    }
    site.await_output(
        "explain old.example.org --json",
        &["old.example.org. 20 IN A"],
    )?;
    Ok(())
}
