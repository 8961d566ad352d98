//! With `fallthrough_unsupported`, public records come through unless they contradict a local address.

use anyhow::ensure;
use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RecordType;
use portolan_proto::{Name, Rcode, Rtype};
use portolan_testkit::upstream::ReplyBuilder;

use super::upstream::ScriptedUpstream;
use crate::cli::fixture::run_with_input;
use crate::console::fixture::EngineFixture;
use crate::server::TestServer;

const NAMES: [&str; 2] = ["example.org", "*.example.org"];
const PROPERTIES: &str = "fallthrough\nfallthrough_unsupported";

#[test]
fn containers_hosts_and_custom_records_follow_one_rule() -> anyhow::Result<()> {
    let upstream = public_zone()?;
    let engine = EngineFixture::start()?;
    let forward = format!("forward . {}\ncache", upstream.addr());
    let start =
        |directive: &str| TestServer::start(&format!(".:@dns {{\n{directive}\n{forward}\n}}\n"));
    engine.run("proxy", &NAMES.join(","));
    let containers = engine.serve_with(PROPERTIES, &forward, &[])?;
    let hosts = start(&format!(
        "hosts {{\n192.0.2.10 {}\n{PROPERTIES}\n}}",
        NAMES.join(" ")
    ))?;
    let custom = start("custom-records")?;
    let at = format!("--at=portolan/{}", custom.ports.dns);
    for name in NAMES {
        run_with_input(&["record", "set", name, "A", "192.0.2.10", &at], &[], "")?
            .ensure_code(0)?;
    }

    for server in [containers, hosts, custom] {
        server
            .ports
            .await_address("alias.example.org", [192, 0, 2, 10])?;
        for (name, qtype, expected) in [
            ("example.org", RecordType::MX, &[RecordType::MX][..]),
            ("example.org", RecordType::AAAA, &[]),
            ("example.org", RecordType::HTTPS, &[]),
            ("denied.example.org", RecordType::MX, &[]),
            ("alias.example.org", RecordType::MX, &[]),
            ("alias.example.org", RecordType::CNAME, &[]),
            (
                "_acme-challenge.example.org",
                RecordType::TXT,
                &[RecordType::CNAME, RecordType::TXT],
            ),
        ] {
            // The first query goes to the upstream, and the others to the cache.
            for client in [server.udp(), server.udp(), server.tcp()] {
                let response = client.query(name, qtype)?;
                let types: Vec<_> = response
                    .answers
                    .iter()
                    .chain(&response.additionals)
                    .map(hickory_proto::rr::Record::record_type)
                    .collect();
                ensure!(
                    response.metadata.response_code == ResponseCode::NoError && types == expected,
                    "{response}"
                );
            }
        }
    }
    Ok(())
}

fn public_zone() -> anyhow::Result<ScriptedUpstream> {
    let mail: Name = "mail.example.org".parse()?;
    let target: Name = "house.example.net".parse()?;
    ScriptedUpstream::start(move |query| {
        let reply = ReplyBuilder::to(query);
        let alias = || ReplyBuilder::to(query).answer(Rtype::CNAME, 300, target.as_wire());
        let reply = match (&*query.qname.to_string(), query.qtype) {
            ("example.org.", Rtype::MX) => reply
                .answer(Rtype::MX, 300, &[&[0, 10], mail.as_wire()].concat())
                .additional(&mail, Rtype::A, 300, &[203, 0, 113, 5]),
            ("example.org.", Rtype::AAAA) => reply.answer(Rtype::AAAA, 300, &[32; 16]),
            ("example.org.", Rtype::HTTPS) => reply.answer(Rtype::HTTPS, 300, &[0, 1, 0]),
            ("alias.example.org.", _) => alias().soa(300, 300),
            ("_acme-challenge.example.org.", _) => {
                alias().answer_of(&target, Rtype::TXT, 300, b"\x05token")
            }
            _ => reply.rcode(Rcode::NXDOMAIN).soa(300, 300),
        };
        reply.send()
    })
}
