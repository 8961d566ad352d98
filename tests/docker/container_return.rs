//! A name resolves again soon after its container returns, even behind a caching router.

use std::net::IpAddr;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use hickory_proto::rr::RecordType;
use portolan_proto::Rcode;
use portolan_testkit::client::DnsClient;
use portolan_testkit::program::require;
use portolan_testkit::upstream::ReplyBuilder;
use portolan_testkit::wait::{clock, pause, time_limit};

use super::engine::DockerEngine;
use super::server::{HOST_IP, addresses, start_server};
use crate::dns::router::DnsmasqRouter;
use crate::dns::upstream::ScriptedUpstream;

const NEGATIVE_TTL: Duration = Duration::from_secs(10);

/// dnsmasq counts TTLs in whole seconds, and the client queries at intervals.
const ROUNDING: Duration = Duration::from_millis(1_500);

const PUBLIC: [u8; 4] = [203, 0, 113, 5];

#[test]
fn a_container_that_was_stopped_for_a_minute_is_back_within_the_negative_ttl() -> anyhow::Result<()>
{
    let engine = DockerEngine::connect()?;
    require(&["dnsmasq"])?;
    // The public zone denies the first name, and has another address for the second.
    let names = ["denied", "public"].map(|it| format!("{it}-{}.ilude.com", std::process::id()));
    let public =
        ScriptedUpstream::start(
            |query| match query.qname.to_string().starts_with("public") {
                true => ReplyBuilder::to(query).a(PUBLIC, 1_800).send(),
                false => ReplyBuilder::to(query)
                    .rcode(Rcode::NXDOMAIN)
                    .soa(1_800, 1_800)
                    .send(),
            },
        )?;
    let container = engine.run_named(&names.join(","))?;
    let server = start_server(&format!(
        ".:@dns {{
    docker-cluster {{
        host_ip {HOST_IP}
        label NAMES_LABEL
        ttl 5
        negative_ttl {}
        fallthrough
    }}
    forward . {}
    cache 300
}}
",
        NEGATIVE_TTL.as_secs(),
        public.addr(),
    ))?;
    server.await_host(&names[1])?;
    let router = DnsmasqRouter::start(server.addr(), public.addr(), &[])?;
    let query = || -> anyhow::Result<Vec<Vec<IpAddr>>> {
        pause(Duration::from_millis(200));
        let client = DnsClient::udp(router.addr());
        let responses = names.iter().map(|name| client.query(name, RecordType::A));
        responses
            .map(|response| Ok(addresses(&response?)))
            .collect()
    };
    let local = vec![vec![IpAddr::from(HOST_IP)]; 2];
    ensure!(query()? == local, "{}", router.output());

    container.stop()?;
    let (stopped, mut last) = (clock(), None);
    while stopped.elapsed() < Duration::from_secs(60) {
        last = Some(query()?);
    }
    let last = last.context("no query")?;
    ensure!(last == [vec![], vec![IpAddr::from(PUBLIC)]], "{last:?}");

    container.start()?;
    let started = clock();
    while query()? != local {
        let waited = started.elapsed();
        ensure!(
            waited < NEGATIVE_TTL + time_limit(ROUNDING),
            "not back after {waited:?}"
        );
    }
    Ok(())
}
