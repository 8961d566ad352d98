//! Tests with a real dnsmasq in the role of a home router that forwards to the server.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::Context as _;
use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RecordType;
use portolan_testkit::client::DnsClient;
use portolan_testkit::servers::{self, OutsideServer};
use portolan_testkit::wait::{eventually, pause};

use super::answer::{addresses, ips, rcode};
use super::docker_names::{await_name, container};
use super::knot::Knot;
use super::upstream::ScriptedUpstream;
use crate::docker::fake::FakeEngine;
use crate::server::TestServer;

/// Extra dnsmasq arguments for common router setups.
const VARIANTS: [&[&str]; 4] = [
    &[],
    &["--all-servers"],
    &["--cache-size=0"],
    &["--all-servers", "--cache-size=0"],
];

/// The address that container names resolve to.
const HOST: &str = "192.168.16.61";

/// A dnsmasq process that acts as a home router.
#[derive(Debug)]
pub(crate) struct DnsmasqRouter {
    server: OutsideServer,
}

impl DnsmasqRouter {
    /// Starts dnsmasq, forwarding `ilude.com` to `inner` and everything else to `outer`, and waits
    /// until it answers.
    pub(crate) fn start(
        inner: SocketAddr,
        outer: SocketAddr,
        further: &[&str],
    ) -> anyhow::Result<Self> {
        let server = servers::dnsmasq()
            .config(&format!("server=/ilude.com/127.0.0.1#{}", inner.port()))
            .config(&format!("server=127.0.0.1#{}", outer.port()))
            .config(&further.join("\n"))
            .start()?;
        Ok(Self { server })
    }

    pub(crate) fn addr(&self) -> SocketAddr {
        self.server.addr
    }

    /// Returns the output of dnsmasq so far.
    pub(crate) fn output(&self) -> String {
        self.server.output()
    }

    fn udp(&self) -> DnsClient {
        DnsClient::udp(self.addr())
    }

    /// Returns a UDP client and a TCP client.
    pub(super) fn both(&self) -> [DnsClient; 2] {
        [self.udp(), DnsClient::tcp(self.addr())]
    }
}

/// Starts a server that answers container names and forwards other names.
fn server(engine: &FakeEngine, upstream: SocketAddr) -> anyhow::Result<TestServer> {
    TestServer::start(&format!(
        "\
.:@dns {{
    docker-cluster {{
        {}
        host_ip {HOST}
        ttl 60
        fallthrough
    }}
    forward . {upstream}
    cache 300
    errors
    log
}}
",
        engine.property()
    ))
}

/// Counts the logged queries for a name and type.
fn logged_queries(server: &TestServer, name: &str, qtype: &str) -> usize {
    let lines = server.process.lines();
    let about = format!("{qtype} IN {name}. ");
    lines.iter().filter(|line| line.contains(&about)).count()
}

#[test]
#[ignore = "needs dnsmasq, knot"]
fn router_resolves_container_names_and_public_names() -> anyhow::Result<()> {
    let knot = Knot::start()?;
    let engine = FakeEngine::in_temp_dir()?;
    let server = server(&engine, knot.addr())?;
    engine
        .control()
        .run(container("c1", "app.ilude.com,api.ilude.com"));
    await_name(&server, "api.ilude.com", true);
    for further in VARIANTS {
        let router = DnsmasqRouter::start(server.addr(), knot.addr(), further)?;
        for client in [router.both(), router.both()].into_iter().flatten() {
            for (name, qtype, expected) in [
                ("app.ilude.com", RecordType::A, &[HOST][..]),
                ("API.ilude.com", RecordType::A, &[HOST]),
                ("app.ilude.com", RecordType::AAAA, &[]),
                (
                    "www.ilude.com",
                    RecordType::A,
                    &["203.0.113.80", "203.0.113.81"],
                ),
                ("www.ilude.com", RecordType::AAAA, &["2001:db8::80"]),
                (
                    "alias.ilude.com",
                    RecordType::A,
                    &["203.0.113.80", "203.0.113.81"],
                ),
                ("www.signed.test", RecordType::A, &["203.0.113.82"]),
            ] {
                let response = client.query(name, qtype)?;
                assert_eq!(
                    rcode(&response),
                    ResponseCode::NoError,
                    "{further:?} {name}"
                );
                let mut found = addresses(&response);
                found.sort_unstable();
                assert_eq!(found, ips(expected), "{further:?} {name} {qtype}");
            }
            let response = client.query("gone.ilude.com", RecordType::A)?;
            assert_eq!(rcode(&response), ResponseCode::NXDomain, "{further:?}");
        }
        // A large answer is truncated over UDP and complete over TCP.
        let response = router.udp().query("large.ilude.com", RecordType::TXT)?;
        assert!(response.metadata.truncation);
        let response = DnsClient::tcp(router.addr()).query("large.ilude.com", RecordType::TXT)?;
        assert_eq!(response.answers.len(), 1);
    }
    Ok(())
}

#[test]
#[ignore = "needs dnsmasq"]
fn a_router_remembers_that_a_container_has_no_ipv6() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::answering(60)?;
    let engine = FakeEngine::in_temp_dir()?;
    let server = server(&engine, upstream.addr())?;
    engine
        .control()
        .run(container("c1", "app.ilude.com,host.ilude.com"));
    let alias = container("c2", "alias.ilude.com").with("portolan.target", "host.ilude.com");
    engine.control().run(alias);
    await_name(&server, "alias.ilude.com", true);
    let before = upstream.count();
    let router = DnsmasqRouter::start(server.addr(), upstream.addr(), &[])?;
    for name in ["app.ilude.com", "alias.ilude.com"] {
        for _ in 0..5 {
            for qtype in [RecordType::AAAA, RecordType::A] {
                let response = router.udp().query(name, qtype)?;
                assert_eq!(rcode(&response), ResponseCode::NoError, "{name}");
            }
        }
        // The log is written by a thread of its own.
        eventually(|| (logged_queries(&server, name, "AAAA") > 0).then_some(()))
            .with_context(|| server.output())?;
        pause(Duration::from_millis(100));
        assert_eq!(
            logged_queries(&server, name, "AAAA"),
            1,
            "{name}\n{}",
            server.output()
        );
    }
    let names: Vec<String> = upstream
        .received_queries()
        .iter()
        .skip(before)
        .map(|query| query.qname.to_string())
        .collect();
    assert!(
        !names.iter().any(|name| name.ends_with("ilude.com.")),
        "{names:?}"
    );
    Ok(())
}

#[test]
#[ignore = "needs dnsmasq"]
fn all_queries_succeed_during_container_churn() -> anyhow::Result<()> {
    for further in [&[][..], &["--cache-size=0"]] {
        let upstream = ScriptedUpstream::answering(60)?;
        let engine = FakeEngine::in_temp_dir()?;
        let server = server(&engine, upstream.addr())?;
        let control = engine.control();
        for number in 0..5 {
            control.run(container(
                &format!("s{number}"),
                &format!("s{number}.ilude.com"),
            ));
        }
        // The containers are inspected concurrently, so their names appear in any order.
        for number in 0..5 {
            await_name(&server, &format!("s{number}.ilude.com"), true);
        }
        let router = DnsmasqRouter::start(server.addr(), upstream.addr(), further)?;
        for round in 0..200 {
            // A restarting container keeps its name while others are created and destroyed.
            control.restart("s0");
            let passing = format!("p{}", round % 7);
            match round % 2 {
                0 => control.run(container(&passing, &format!("{passing}.ilude.com"))),
                _ => control.destroy(&passing),
            }
            let [udp, tcp] = router.both();
            let client = if round % 4 == 0 { tcp } else { udp };
            let name = format!("s{}.ilude.com", round % 5);
            let response = client.query(&name, RecordType::A)?;
            assert_eq!(
                addresses(&response),
                ips(&[HOST]),
                "{round} {name} {further:?}"
            );
        }
    }
    Ok(())
}
