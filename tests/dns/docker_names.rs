//! Tests of how container names interact with the other stages of a server block.

use hickory_proto::op::ResponseCode;
use hickory_proto::rr::{RData, RecordType};
use portolan_proto::{Rcode, Rtype};
use portolan_testkit::client::Query;
use portolan_testkit::docker::FakeContainer;
use portolan_testkit::upstream::ReplyBuilder;
use portolan_testkit::wait::eventually;

use super::answer::{addresses, ips, rcode, soa, types};
use super::upstream::ScriptedUpstream;
use crate::docker::fake::FakeEngine;
use crate::server::TestServer;

pub(super) fn container(id: &str, names: &str) -> FakeContainer {
    FakeContainer::new(id, "joyride.host.name", names)
}

/// Waits until `name` is answered authoritatively or, if `known` is false, until it is forwarded.
pub(super) fn await_name(server: &TestServer, name: &str, known: bool) {
    let is = || {
        let response = server.udp().query(name, RecordType::A).ok()?;
        (rcode(&response) == ResponseCode::NoError && response.metadata.authoritative == known)
            .then_some(())
    };
    eventually(is)
        .unwrap_or_else(|| panic!("{name} does not become {known}:\n{}", server.output()));
}

/// Starts a server with `hosts`, `docker-cluster`, `forward` and `cache`.
fn server(engine: &FakeEngine, upstream: &ScriptedUpstream) -> anyhow::Result<TestServer> {
    let corefile = format!(
        "\
.:@dns {{
    hosts hosts {{
        fallthrough
    }}
    docker-cluster {{
        {}
        host_ip 192.168.16.61
        fallthrough
    }}
    forward . {}
    cache
}}
",
        engine.property(),
        upstream.addr()
    );
    TestServer::with_hosts(&corefile, "10.0.0.1 both.test\n")
}

#[test]
fn hosts_come_before_containers_and_containers_before_upstreams() -> anyhow::Result<()> {
    let engine = FakeEngine::in_temp_dir()?;
    let upstream = ScriptedUpstream::answering(60)?;
    let server = server(&engine, &upstream)?;
    engine
        .control()
        .run(container("c1", "both.test, app.test, *.apps.test"));
    await_name(&server, "app.test", true);
    let before = upstream.count();
    for client in server.both() {
        for (name, expected) in [
            ("both.test", "10.0.0.1"),
            ("App.test", "192.168.16.61"),
            ("x.y.apps.test", "192.168.16.61"),
        ] {
            let response = client.query(name, RecordType::A)?;
            assert_eq!(addresses(&response), ips(&[expected]), "{name}");
            assert!(response.metadata.authoritative && response.metadata.recursion_available);
            // The name exists for every type, and the SOA makes NODATA cacheable.
            let response = client.query(name, RecordType::AAAA)?;
            assert_eq!(rcode(&response), ResponseCode::NoError, "{name}");
            assert_eq!(soa(&response), Some((format!("{name}."), 30, 30)));
        }
    }
    assert_eq!(upstream.count(), before);
    let response = server.udp().query("other.test", RecordType::A)?;
    assert_eq!(addresses(&response), ips(&["192.0.2.1"]));
    Ok(())
}

#[test]
fn external_target_is_resolved_by_the_upstream() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::start(|query| match query.qname.to_string().as_str() {
        "gone.example." => ReplyBuilder::to(query)
            .rcode(Rcode::NXDOMAIN)
            .soa(60, 60)
            .send(),
        "large.example." if !query.tcp => ReplyBuilder::to(query).truncated().send(),
        _ if query.qtype == Rtype::A => ReplyBuilder::to(query).a([203, 0, 113, 9], 120).send(),
        _ => ReplyBuilder::to(query).soa(60, 60).send(),
    })?;
    let engine = FakeEngine::in_temp_dir()?;
    let server = server(&engine, &upstream)?;
    for (id, name, target) in [
        ("c1", "cdn.test", "edge.example"),
        ("c2", "late.test", "gone.example"),
        ("c3", "near.test", "both.test"),
        ("c4", "huge.test", "large.example"),
    ] {
        engine
            .control()
            .run(container(id, name).with("portolan.target", target));
    }
    for name in ["cdn.test", "late.test", "near.test", "huge.test"] {
        let known = || {
            let response = server.udp().query(name, RecordType::CNAME).ok()?;
            (types(&response.answers) == [RecordType::CNAME]).then_some(())
        };
        eventually(known).unwrap_or_else(|| panic!("{name}:\n{}", server.output()));
    }
    // Twice, so that the cache answers as well.
    for client in [server.both(), server.both()].into_iter().flatten() {
        let response = client.query("cdn.test", RecordType::A)?;
        assert_eq!(types(&response.answers), [RecordType::CNAME, RecordType::A]);
        assert_eq!(addresses(&response), ips(&["203.0.113.9"]));
        let owner = response.answers[1].name.to_ascii();
        assert_eq!(owner, "edge.example.");
        assert!(matches!(&response.answers[0].data, RData::CNAME(to) if to.0.to_ascii() == owner));

        let response = client.query("cdn.test", RecordType::AAAA)?;
        assert_eq!(rcode(&response), ResponseCode::NoError);
        assert_eq!(types(&response.answers), [RecordType::CNAME]);
        assert_eq!(
            soa(&response).map(|soa| soa.0),
            Some("edge.example.".to_owned())
        );

        let response = client.query("late.test", RecordType::A)?;
        assert_eq!(rcode(&response), ResponseCode::NXDomain);
        assert_eq!(types(&response.answers), [RecordType::CNAME]);

        let response = client.query("near.test", RecordType::A)?;
        assert_eq!(addresses(&response), ips(&["10.0.0.1"]));
    }
    // An incomplete answer has the TC bit set.
    let large = Query::new("huge.test", RecordType::A);
    assert!(server.udp().send_query(&large)?.metadata.truncation);
    assert_eq!(
        addresses(&server.tcp().send_query(&large)?),
        ips(&["203.0.113.9"])
    );
    Ok(())
}

#[test]
fn name_of_a_stopped_container_is_forwarded() -> anyhow::Result<()> {
    let engine = FakeEngine::in_temp_dir()?;
    let upstream = ScriptedUpstream::answering(60)?;
    let corefile = format!(
        ".:@dns {{\n docker-cluster {{\n {}\n host_ip 192.168.16.61\n linger 50ms\n fallthrough\n \
         }}\n forward . {}\n cache\n}}\n",
        engine.property(),
        upstream.addr()
    );
    let server = TestServer::start(&corefile)?;
    engine.control().run(container("c1", "app.test"));
    await_name(&server, "app.test", true);
    engine.control().stop("c1");
    await_name(&server, "app.test", false);
    let response = server.udp().query("app.test", RecordType::A)?;
    assert_eq!(addresses(&response), ips(&["192.0.2.1"]));
    // The cached upstream answer must not hide the restarted container.
    engine.control().start("c1");
    await_name(&server, "app.test", true);
    Ok(())
}

#[test]
fn wildcard_lets_unsupported_types_fall_through() -> anyhow::Result<()> {
    let engine = FakeEngine::in_temp_dir()?;
    let upstream = ScriptedUpstream::answering(60)?;
    let corefile = format!(
        ".:@dns {{\n docker-cluster {{\n {}\n host_ip 192.168.16.61\n fallthrough\n \
         fallthrough_unsupported\n }}\n forward . {}\n}}\n",
        engine.property(),
        upstream.addr()
    );
    let server = TestServer::start(&corefile)?;
    engine
        .control()
        .run(container("c1", "*.home.test, nas.test"));
    await_name(&server, "nas.test", true);
    for (name, qtype, is_local) in [
        ("_acme-challenge.home.test", RecordType::TXT, false),
        ("_acme-challenge.nas.test", RecordType::TXT, false),
        ("x.home.test", RecordType::AAAA, true),
        // Browsers query HTTPS records along with addresses.
        ("x.home.test", RecordType::HTTPS, true),
        ("_8123._https.nas.test", RecordType::HTTPS, true),
        ("_8123._https.other.test", RecordType::HTTPS, false),
    ] {
        let before = upstream.count();
        let response = server.udp().query(name, qtype)?;
        assert_eq!(rcode(&response), ResponseCode::NoError, "{name} {qtype}");
        assert_eq!(upstream.count() == before, is_local, "{name} {qtype}");
    }
    Ok(())
}
