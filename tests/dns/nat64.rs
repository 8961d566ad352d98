//! Clients learn the NAT64 prefix from `ipv4only.arpa` (RFC 8880).

use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RecordType;

use super::answer::{addresses, ips, rcode};
use super::upstream::ScriptedUpstream;
use crate::server::TestServer;

const DNS64: &str = "dns64 2001:db8:64::/96 {\n allow_ipv4\n }";

fn start(upstream: &ScriptedUpstream, lines: &str) -> anyhow::Result<TestServer> {
    let upstream = upstream.addr();
    TestServer::start(&format!(".:@dns {{\n {lines}\n forward . {upstream}\n}}\n"))
}

#[test]
fn dns64_gives_its_prefix_without_the_upstream() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::silent()?;
    let server = start(&upstream, DNS64)?;
    let translated = ["2001:db8:64::c000:aa", "2001:db8:64::c000:ab"];
    for client in server.both() {
        for (rtype, expected) in [
            (RecordType::AAAA, &translated[..]),
            (RecordType::A, &["192.0.0.170", "192.0.0.171"]),
            (RecordType::TXT, &[]),
        ] {
            let response = client.query("IPv4only.arpa", rtype)?;
            let mut found = addresses(&response);
            found.sort();
            assert_eq!(rcode(&response), ResponseCode::NoError);
            assert_eq!(found, ips(expected));
        }
        let response = client.query("x.ipv4only.arpa", RecordType::AAAA)?;
        assert_eq!(rcode(&response), ResponseCode::NXDomain);
    }
    assert_eq!(upstream.count(), 0);
    Ok(())
}

#[test]
fn a_translated_address_in_home_arpa_has_a_short_ttl_from_the_first_answer() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::answering(300)?;
    let router = format!("forward home.arpa {}", upstream.addr());
    let server = start(&upstream, &format!("{DNS64}\ncache\n{router}"))?;
    for _ in 0..2 {
        let response = server.udp().query("nas.home.arpa", RecordType::AAAA)?;
        assert_eq!(addresses(&response), ips(&["2001:db8:64::c000:201"]));
        assert_eq!(response.answers[0].ttl, 30);
    }
    Ok(())
}

#[test]
fn the_upstream_gets_the_delegation_and_without_dns64_the_name() -> anyhow::Result<()> {
    for (lines, rtype) in [(DNS64, RecordType::DS), ("", RecordType::AAAA)] {
        let upstream = ScriptedUpstream::answering(60)?;
        let server = start(&upstream, lines)?;
        server.udp().query("ipv4only.arpa", rtype)?;
        assert_ne!(upstream.count(), 0, "{rtype}");
    }
    Ok(())
}
