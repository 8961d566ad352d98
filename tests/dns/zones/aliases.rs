//! Tests of aliases whose targets are resolved by upstreams.

use anyhow::Context as _;
use hickory_proto::rr::RecordType;
use portolan_proto::Rcode;
use portolan_testkit::client::Query;
use portolan_testkit::upstream::ReplyBuilder;

use super::{serve, summarize};
use crate::console::fixture::EngineFixture;
use crate::dns::upstream::ScriptedUpstream;

const ZONE: &str = "out CNAME gone.example.net.\nmoved DNAME example.net.\n\
                    in CNAME gone.lan.test.\n";

/// Starts an upstream that denies every name, with a SOA record that allows caching for 2 s.
fn denying() -> anyhow::Result<ScriptedUpstream> {
    ScriptedUpstream::start(|query| {
        ReplyBuilder::to(query)
            .rcode(Rcode::NXDOMAIN)
            .soa(2, 2)
            .send()
    })
}

fn without_rd(name: &str) -> Query {
    Query::new(name, RecordType::A).recursion_desired(false)
}

#[test]
fn nxdomain_after_an_alias_has_the_soa_of_the_target() -> anyhow::Result<()> {
    let upstream = denying()?;
    let corefile = format!(
        ".:@dns {{\nfile db lan.test\nforward . {}\ncache\n}}",
        upstream.addr()
    );
    let server = serve(ZONE, &corefile)?;
    let soa = |name| -> anyhow::Result<_> {
        let response = server.udp().query(name, RecordType::A)?;
        let soa = response.authorities.first().context("no SOA")?;
        Ok((soa.name.clone(), soa.data.clone()))
    };
    // The first query waits for the upstream, and the others are answered from the cache.
    let behind_aliases = [soa("out.lan.test")?, soa("gone.moved.lan.test")?];
    let direct = soa("gone.example.net")?;
    assert_eq!(behind_aliases, [direct.clone(), direct]);
    Ok(())
}

#[test]
fn without_rd_the_aliases_of_a_zone_are_not_followed_upstream() -> anyhow::Result<()> {
    let upstream = denying()?;
    let forward = format!("forward . {}", upstream.addr());
    let hosts = "hosts {\n192.0.2.1 nas.example.net\nfallthrough\n}";
    let passing = "file db lan.test {\nfallthrough\n}";
    for (corefile, has_fallthrough) in [
        (format!(".:@dns {{\nfile db lan.test\n{forward}\n}}"), false),
        (
            format!(".:@dns {{\n{passing}\n{hosts}\n{forward}\n}}"),
            true,
        ),
        (
            format!("lan.test:@dns {{\nfile db\n}}\n.:@dns {{\n{hosts}\n{forward}\n}}"),
            false,
        ),
    ] {
        let server = serve(ZONE, &corefile)?;
        let ask = |name| server.udp().send_query(&without_rd(name));
        assert_eq!(
            summarize(&ask("out.lan.test")?),
            "NoError aa, CNAME, , ",
            "{corefile}"
        );
        assert_eq!(ask("gone.moved.lan.test")?.answers.len(), 2, "{corefile}");
        let expected = if has_fallthrough {
            "NoError aa, CNAME, , "
        } else {
            "NXDomain aa, CNAME, SOA, "
        };
        assert_eq!(summarize(&ask("in.lan.test")?), expected, "{corefile}");
    }
    assert_eq!(target_query_count(&upstream), 0);
    Ok(())
}

#[test]
fn without_rd_the_alias_of_a_container_is_not_followed_upstream() -> anyhow::Result<()> {
    let upstream = denying()?;
    let engine = EngineFixture::start()?;
    let target = ("portolan.target", "gone.example.net");
    engine.run_with(
        "alias",
        &[("joyride.host.name", "alias.example.org"), target],
    );
    engine.run("web", "web.example.org");
    let site = engine.serve_with(
        "fallthrough",
        &format!("forward . {}", upstream.addr()),
        &[],
    )?;
    site.ports
        .await_address("web.example.org", [192, 0, 2, 10])?;
    let response = site
        .ports
        .client()
        .send_query(&without_rd("alias.example.org"))?;
    assert_eq!(summarize(&response), "NoError aa, CNAME, , ");
    assert_eq!(target_query_count(&upstream), 0);
    let response = site
        .ports
        .client()
        .query("alias.example.org", RecordType::A)?;
    assert_eq!(summarize(&response), "NXDomain aa, CNAME, SOA, ");
    assert_eq!(target_query_count(&upstream), 1);
    Ok(())
}

#[test]
fn without_rd_the_alias_of_a_template_survives_a_refusing_upstream() -> anyhow::Result<()> {
    let upstream =
        ScriptedUpstream::start(|query| ReplyBuilder::to(query).rcode(Rcode::REFUSED).send())?;
    let corefile = format!(
        ".:@dns {{\ntemplate IN A old.test {{\nanswer \"old.test 60 CNAME gone.example.net\"\n}}\n\
         forward . {}\n}}",
        upstream.addr()
    );
    let server = serve("", &corefile)?;
    let response = server.udp().send_query(&without_rd("old.test"))?;
    assert_eq!(summarize(&response), "NoError aa, CNAME, , ");
    Ok(())
}

/// Counts the queries for targets, as opposed to health checks.
fn target_query_count(upstream: &ScriptedUpstream) -> usize {
    upstream
        .received_queries()
        .iter()
        .map(|query| query.qname.to_string())
        .filter(|name| name.starts_with("gone."))
        .count()
}
