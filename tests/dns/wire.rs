//! Tests that no query name appears on the wire when an upstream's certificate is invalid. All
//! traffic of a private network namespace is captured.

use std::time::Duration;

use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RecordType;
use portolan_testkit::client::Query;
use portolan_testkit::netns::{CapturedPacket, NetworkNamespace, PacketCapture};
use portolan_testkit::program::{require, require_root};
use portolan_testkit::tls::{CertificateValidity, PemIdentity};
use portolan_testkit::wait::{TEST_TIMEOUT, clock, eventually, pause, time_limit};

use super::answer::{NETWORK_ERROR, ede, rcode};
use super::encrypted::{NAME, TestCa};
use super::unbound::{Unbound, corefile};
use super::upstream::ScriptedUpstream;
use crate::server::TestServer;

/// A unique label to search for in captured packets.
const SECRET: &str = "betelgeuse";

/// Sends three queries that contain `SECRET`, and returns the captured packets other than those
/// between client and server.
fn upstream_packets(
    capture: &PacketCapture,
    server: &TestServer,
    code: ResponseCode,
) -> anyhow::Result<Vec<CapturedPacket>> {
    let before = capture.packets().len();
    let port = server.addr().port();
    for number in 0..3 {
        let start = clock();
        let query = Query::new(&format!("n{number}.{SECRET}.example"), RecordType::A).edns(1232);
        let response = server.udp().timeout(TEST_TIMEOUT).send_query(&query)?;
        assert_eq!(rcode(&response), code, "{}", server.output());
        if code == ResponseCode::ServFail {
            assert_eq!(ede(&response), Some(NETWORK_ERROR));
        }
        assert!(start.elapsed() < time_limit(Duration::from_secs(3)));
    }
    // Also capture health probes, which start at once and repeat every 500 ms.
    pause(Duration::from_millis(700));
    Ok(capture
        .packets()
        .split_off(before)
        .into_iter()
        .filter(|packet| packet.from != port && packet.to != port)
        .collect())
}

#[test]
#[ignore = "needs namespaces, ip, unbound"]
fn timing_query_names_do_not_leak_when_certificate_validation_fails() -> anyhow::Result<()> {
    require_root()?;
    require(&["ip"])?;
    let namespace = NetworkNamespace::new()?;
    namespace.run(&["ip", "link", "set", "lo", "up"], "")?;
    let capture = PacketCapture::start(&namespace)?;
    namespace.enter(|| {
        let trust = TestCa::new()?;
        for (what, identity) in [
            (
                "wrong name",
                trust.identity("other.example", CertificateValidity::Current)?,
            ),
            (
                "expired",
                trust.identity(NAME, CertificateValidity::Expired)?,
            ),
            (
                "not yet valid",
                trust.identity(NAME, CertificateValidity::Future)?,
            ),
            ("self-signed", PemIdentity::self_signed(&[NAME])?),
            (
                "another authority",
                TestCa::new()?.identity(NAME, CertificateValidity::Current)?,
            ),
        ] {
            let behind = ScriptedUpstream::answering(60)?;
            let unbound = Unbound::start(&identity, behind.addr())?;
            let ports = unbound.ports();
            for upstream in [ports.tls_upstream(NAME), ports.https_upstream(NAME)] {
                let server = TestServer::start(&corefile(&upstream, &trust.path()))?;
                let packets = upstream_packets(&capture, &server, ResponseCode::ServFail)?;
                let port: u16 = upstream.rsplit(':').next().unwrap_or_default().parse()?;
                assert!(
                    packets.iter().any(|packet| packet.to == port),
                    "{what}: nobody tried"
                );
                for packet in packets {
                    assert!(packet.is_tcp, "{what}, {upstream}: a datagram: {packet:?}");
                    let other = packet.from != port && packet.to != port;
                    assert!(!other, "{what}, {upstream}: to somebody else: {packet:?}");
                    assert!(!packet.contains(SECRET.as_bytes()), "{what}: {packet:?}");
                }
            }
            assert_eq!(behind.count(), 0, "{what}");
        }
        // Nothing leaks with a valid certificate either. Plain forwarding shows that the capture
        // would detect a leak.
        let behind = ScriptedUpstream::answering(60)?;
        let unbound = Unbound::start(
            &trust.identity(NAME, CertificateValidity::Current)?,
            behind.addr(),
        )?;
        let server = TestServer::start(&unbound.ports().over_tls(NAME, &trust.path()))?;
        let packets = upstream_packets(&capture, &server, ResponseCode::NoError)?;
        let clear = |packet: &CapturedPacket| packet.contains(SECRET.as_bytes());
        let back = behind.addr().port();
        assert!(
            packets
                .iter()
                .filter(|p| clear(p))
                .all(|p| p.to == back || p.from == back)
        );
        let plain = TestServer::start(&format!(".:@dns {{\n forward . {}\n}}\n", behind.addr()))?;
        let seen = eventually(|| {
            let packets = upstream_packets(&capture, &plain, ResponseCode::NoError).ok()?;
            packets.iter().any(clear).then_some(())
        });
        assert!(seen.is_some(), "the ears are deaf");
        Ok(())
    })
}
