//! A name resolves again soon after its container returns, even behind a caching router.

use std::net::IpAddr;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RecordType;
use portolan_proto::Rcode;
use portolan_testkit::client::DnsClient;
use portolan_testkit::upstream::ReplyBuilder;
use portolan_testkit::wait::{clock, eventually, time_limit};

use super::fake::{FakeEngine, container};
use super::server::{HOST_IP, addresses, start_server};
use crate::dns::router::DnsmasqRouter;
use crate::dns::upstream::ScriptedUpstream;

const NEGATIVE_TTL: Duration = Duration::from_secs(2);

/// dnsmasq counts TTLs in whole seconds, and the client queries at intervals.
const ROUNDING: Duration = Duration::from_millis(1_500);

const PUBLIC: [u8; 4] = [203, 0, 113, 5];

#[test]
#[ignore = "needs dnsmasq"]
fn timing_a_container_that_returns_is_back_within_the_negative_ttl() -> anyhow::Result<()> {
    // The public zone denies the first name, and has another address for the second.
    let names = ["denied.ilude.com", "public.ilude.com"];
    let public = ScriptedUpstream::start(|query| {
        if query.qname.to_string().starts_with("public") {
            ReplyBuilder::to(query).a(PUBLIC, 1_800).send()
        } else {
            ReplyBuilder::to(query)
                .rcode(Rcode::NXDOMAIN)
                .soa(1_800, 1_800)
                .send()
        }
    })?;
    let engine = FakeEngine::in_temp_dir()?;
    engine.control().put(container("c1", &names.join(",")));
    let server = start_server(&format!(
        ".:@dns {{
    docker-cluster {{
        {}
        host_ip {HOST_IP}
        label NAMES_LABEL
        linger 0s
        ttl 1
        negative_ttl {}
        fallthrough
    }}
    forward . {}
    cache 300
}}
",
        engine.property(),
        NEGATIVE_TTL.as_secs(),
        public.addr(),
    ))?;
    server.await_host(names[1])?;
    let router = DnsmasqRouter::start(server.addr(), public.addr(), &[])?;
    let await_answers = |expected: &[Vec<IpAddr>]| {
        eventually(|| {
            for (name, expected) in names.iter().zip(expected) {
                let response = DnsClient::udp(router.addr()).query(name, RecordType::A)?;
                let is_final = response.metadata.response_code != ResponseCode::ServFail;
                ensure!(
                    is_final && addresses(&response) == *expected,
                    "{response:?}"
                );
            }
            Ok(())
        })
        .with_context(|| router.output())
    };
    let local = vec![vec![IpAddr::from(HOST_IP)]; 2];
    await_answers(&local)?;

    engine.control().stop("c1");
    await_answers(&[vec![], vec![IpAddr::from(PUBLIC)]])?;

    // With the upstream's TTL, the router would keep these answers for minutes.
    engine.control().start("c1");
    let started = clock();
    await_answers(&local)?;
    let waited = started.elapsed();
    ensure!(
        waited < NEGATIVE_TTL + time_limit(ROUNDING),
        "back after {waited:?}"
    );
    Ok(())
}
