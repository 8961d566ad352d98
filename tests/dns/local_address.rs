//! Tests that on a multihomed host the response comes from the address that was queried (RFC 5625
//! §5).

use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::time::Duration;

use hickory_proto::rr::RecordType;
use portolan_testkit::client::{DnsClient, Query};
use portolan_testkit::wait::eventually;

use super::answer::{addresses, ips};
use super::upstream::ScriptedUpstream;
use crate::server::TestServer;

/// Starts a server on all addresses that answers `local.test` itself and forwards other names.
fn server(upstream: &ScriptedUpstream) -> anyhow::Result<TestServer> {
    let corefile = format!(
        ".:@dns {{\n log\n hosts hosts {{\n fallthrough\n }}\n forward . {}\n cache\n}}\n",
        upstream.addr()
    );
    TestServer::with_hosts(&corefile, "192.0.2.7 local.test\n")
}

/// Sends a query from an unconnected socket bound to `client`, and returns the source address of
/// the response.
fn response_source(client: &str, server: SocketAddr, name: &str) -> anyhow::Result<SocketAddr> {
    let socket = UdpSocket::bind(SocketAddr::new(client.parse::<IpAddr>()?, 0))?;
    socket.set_read_timeout(Some(Duration::from_secs(5)))?;
    socket.send_to(&Query::new(name, RecordType::A).encode()?, server)?;
    let (_, source) = socket.recv_from(&mut [0; 512])?;
    Ok(source)
}

#[test]
#[ignore = "needs ipv6"]
fn response_comes_from_the_queried_address() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::answering(60)?;
    let server = server(&upstream)?;
    // A local answer, a forwarded one and a cached one.
    for name in ["local.test", "a.outside", "a.outside"] {
        for (client, ip) in [
            ("127.0.0.1", "127.0.0.1"),
            ("127.0.0.1", "127.0.0.2"),
            ("127.0.0.2", "127.0.0.1"),
            ("127.9.9.9", "127.1.2.3"),
            ("0.0.0.0", "127.0.0.3"),
            ("::1", "::1"),
            ("::", "::1"),
        ] {
            let asked = server.at(ip)?;
            assert_eq!(
                response_source(client, asked, name)?,
                asked,
                "{client} {name}"
            );
        }
    }
    Ok(())
}

#[test]
#[ignore = "needs ipv6"]
fn wildcard_binds_respond_from_the_queried_address() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::answering(60)?;
    let corefile = format!(
        ".:@dns {{\n bind 0.0.0.0 ::\n forward . {}\n cache\n}}\n",
        upstream.addr()
    );
    let server = TestServer::start(&corefile)?;
    for (client, ip) in [
        ("127.0.0.1", "127.0.0.2"),
        ("0.0.0.0", "127.0.0.3"),
        ("::", "::1"),
    ] {
        let asked = server.at(ip)?;
        for _ in 0..2 {
            assert_eq!(
                response_source(client, asked, "a.outside")?,
                asked,
                "{client}"
            );
        }
    }
    Ok(())
}

#[test]
fn specific_binds_respond_from_their_own_address() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::answering(60)?;
    let corefile = format!(
        ".:@dns {{\n bind 127.0.0.1 127.0.0.2\n forward . {}\n}}\n",
        upstream.addr()
    );
    let server = TestServer::start(&corefile)?;
    for ip in ["127.0.0.1", "127.0.0.2"] {
        let asked = server.at(ip)?;
        assert_eq!(response_source("127.0.0.5", asked, "a.outside")?, asked);
    }
    Ok(())
}

#[test]
#[ignore = "needs ipv6"]
fn client_address_is_logged_in_its_own_family() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::answering(60)?;
    let server = server(&upstream)?;
    let v6 = server.at("::1")?;
    for client in [
        server.udp(),
        server.tcp(),
        DnsClient::udp(v6),
        DnsClient::tcp(v6),
    ] {
        let response = client.query("local.test", RecordType::A)?;
        assert_eq!(addresses(&response), ips(&["192.0.2.7"]));
    }
    let logged = || {
        let about: Vec<String> = server
            .process
            .lines()
            .into_iter()
            .filter(|line| line.contains("local.test."))
            .collect();
        (about.len() == 4).then_some(about)
    };
    let lines = eventually(logged).expect("four lines in the log");
    let with = |text: &str| lines.iter().filter(|line| line.contains(text)).count();
    assert_eq!(with("::ffff"), 0, "{lines:#?}");
    assert_eq!(
        (with(" 127.0.0.1:") + with("\"127.0.0.1:"), with("[::1]:")),
        (2, 2),
        "{lines:#?}"
    );
    Ok(())
}
