//! Tests of `unknown_action`, which decides the response for names that no source provides.

use std::time::Duration;

use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RecordType;
use portolan_testkit::client::{DnsClient, Query};

use super::answer::{rcode, soa};
use super::upstream::ScriptedUpstream;
use crate::server::TestServer;

const DOCKER: &str = "docker-cluster";

/// Directives that serve local names, each with a `PROPERTY` placeholder. The Docker socket does
/// not exist, so there are no container names.
const DIRECTIVES: [(&str, &str); 2] = [
    (
        "hosts",
        "hosts hosts {\n 192.0.2.1 below.known.test\n PROPERTY\n }",
    ),
    (
        DOCKER,
        "docker-cluster {\n docker_socket unix:///nonexistent/docker.sock\n host_ip 192.0.2.1\n \
         PROPERTY\n }",
    ),
];

/// Starts a server with one directive, substituting `property` for its placeholder.
fn server(directive: &str, property: &str) -> anyhow::Result<TestServer> {
    let directive = directive.replace("PROPERTY", property);
    TestServer::with_hosts(&format!(".:@dns {{\n {directive}\n}}\n"), "")
}

/// Returns whether a query for `name` gets no response within 300 ms.
fn is_silent(client: DnsClient, name: &str) -> anyhow::Result<bool> {
    let query = Query::new(name, RecordType::A).encode()?;
    let response = client
        .timeout(Duration::from_millis(300))
        .exchange(&query)?;
    Ok(response.is_none())
}

#[test]
fn an_unknown_name_is_denied_refused_or_empty() -> anyhow::Result<()> {
    for (what, directive) in DIRECTIVES {
        for (action, expected, with_soa) in [
            ("nxdomain", ResponseCode::NXDomain, true),
            ("refused", ResponseCode::Refused, false),
            ("nodata", ResponseCode::NoError, true),
            ("servfail", ResponseCode::ServFail, false),
        ] {
            let server = server(directive, &format!("unknown_action {action}"))?;
            for client in server.both() {
                for qtype in [RecordType::A, RecordType::AAAA, RecordType::TXT] {
                    let response = client.query("x.y.test", qtype)?;
                    assert_eq!(rcode(&response), expected, "{what} {action}");
                    // The TTL is short because Docker may still become reachable and provide the
                    // name.
                    let ttl = if what == DOCKER { 5 } else { 30 };
                    let negative = with_soa.then(|| ("x.y.test.".to_owned(), ttl, 30));
                    assert_eq!(soa(&response), negative, "{what} {action}");
                    assert!(response.answers.is_empty());
                    assert_eq!(response.metadata.authoritative, with_soa);
                }
            }
        }
    }
    Ok(())
}

#[test]
fn unknown_action_drop_sends_no_response() -> anyhow::Result<()> {
    for (what, directive) in DIRECTIVES {
        let server = server(directive, "unknown_action drop")?;
        for client in server.both() {
            assert!(is_silent(client, "x.y.test")?, "{what}");
        }
    }
    // Known names are still answered.
    let server = server(DIRECTIVES[0].1, "unknown_action drop")?;
    let response = server.udp().query("below.known.test", RecordType::A)?;
    assert_eq!(rcode(&response), ResponseCode::NoError);
    // As in Joyride, `docker-cluster` drops by default.
    let server = self::server(DIRECTIVES[1].1, "")?;
    assert!(is_silent(server.udp(), "x.y.test")?);
    Ok(())
}

#[test]
fn dropped_queries_leave_the_connection_usable() -> anyhow::Result<()> {
    let server = server(DIRECTIVES[0].1, "unknown_action drop")?;
    let mut connection = server.tcp().connect()?;
    // Send more queries than one connection may have in flight.
    for _ in 0..300 {
        connection.send(&Query::new("x.test", RecordType::A).encode()?)?;
    }
    let known = Query::new("below.known.test", RecordType::A);
    let responses = connection.pipeline(std::slice::from_ref(&known))?;
    assert_eq!(rcode(&responses[0]), ResponseCode::NoError);
    Ok(())
}

#[test]
fn a_name_above_a_known_one_exists() -> anyhow::Result<()> {
    let server = server(DIRECTIVES[0].1, "unknown_action nxdomain")?;
    for client in server.both() {
        for (name, expected) in [
            ("known.test", ResponseCode::NoError),
            ("test", ResponseCode::NoError),
            ("other.test", ResponseCode::NXDomain),
            ("x.below.known.test", ResponseCode::NXDomain),
        ] {
            let response = client.query(name, RecordType::A)?;
            assert_eq!(rcode(&response), expected, "{name}");
            assert!(response.answers.is_empty() && soa(&response).is_some());
        }
    }
    Ok(())
}

#[test]
fn the_soa_belongs_to_the_zone_of_the_block() -> anyhow::Result<()> {
    let server = TestServer::start(
        "example.org:@dns {\n hosts none {\n 192.0.2.1 a.example.org\n unknown_action \
         nxdomain\n }\n}\n",
    )?;
    for name in ["x.example.org", "a.example.org"] {
        let response = server.udp().query(name, RecordType::AAAA)?;
        assert_eq!(soa(&response), Some(("example.org.".to_owned(), 30, 30)));
    }
    Ok(())
}

#[test]
fn a_directive_that_ends_the_chain_does_not_hide_the_names_of_another() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::answering(60)?;
    let corefile = format!(
        "\
.:@dns {{
    hosts hosts {{
        unknown_action nxdomain
    }}
    docker-cluster {{
        docker_socket unix:///nonexistent/docker.sock
        host_ip 192.0.2.1
        fallthrough
    }}
    forward . {}
}}
",
        upstream.addr()
    );
    let server = TestServer::with_hosts(&corefile, "192.0.2.1 a.test\n")?;
    let response = server.udp().query("x.test", RecordType::A)?;
    assert_eq!(rcode(&response), ResponseCode::NXDomain);
    assert_eq!(upstream.count(), 0);
    Ok(())
}
