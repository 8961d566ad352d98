//! Tests with dnsmasq in front of the server, as on an EdgeRouter. Every name must resolve while
//! containers restart.

use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RecordType;
use portolan_proto::{Rcode, Rtype};
use portolan_testkit::client::{DnsClient, LoadGenerator, LoadPlan, LoadResponse};
use portolan_testkit::upstream::{ReceivedQuery, ReplyBuilder, UpstreamAction};
use portolan_testkit::wait::eventually;

use super::fake::{FakeEngine, container};
use super::restart::{UNTIL_STOPPED, await_more_queries};
use super::server::{HOST_IP, addresses, launch_server};
use crate::dns::router::DnsmasqRouter;
use crate::dns::upstream::ScriptedUpstream;
use crate::support::portolan;

/// A Corefile that forwards all names other than those of containers.
const FORWARDS: &str = "\
.:@dns {
    docker-cluster {
        docker_socket SOCKET
        host_ip 192.168.16.61
        label NAMES_LABEL
        ttl 60
        linger 10m
        fallthrough
    }
    forward . PUBLIC
    cache 300
    errors
}
";

/// Joyride's default Corefile with other ports and paths and a long linger time. It drops queries
/// for unknown names, so the router must query other servers in parallel.
const JOYRIDE: &str = "\
.:@dns {
    hosts hosts.d/hosts {
        fallthrough
    }
    docker-cluster {
        docker_socket SOCKET
        host_ip 0.0.0.0
        label NAMES_LABEL
        ttl 60
        linger 10m
    }
    traefik-externals {
        directory external-enabled
        host_ip 0.0.0.0
        ttl 60
        fallthrough
    }
    errors
    health :@health
    prometheus :@metrics
}
";

/// A name that only the public zone has.
const WWW: &str = "www.ilude.com";

/// The public address of `WWW`.
const PAGES: Ipv4Addr = Ipv4Addr::new(185, 199, 108, 153);

/// The IDs of the containers, which are also the first labels of their names.
const CONTAINERS: [&str; 4] = ["c0", "c1", "c2", "c3"];

/// The query rate, in queries per second.
const RATE: u32 = 200;

const RESTARTS: usize = 20;

/// The latency of the public upstream, which lets a wrong denial by the server arrive first.
const PUBLIC_LATENCY: Duration = Duration::from_millis(50);

#[test]
#[ignore = "needs dnsmasq"]
fn router_resolves_every_query_timing() -> anyhow::Result<()> {
    under_restarts(FORWARDS, &[], Duration::ZERO)
}

#[test]
#[ignore = "needs dnsmasq"]
fn router_with_all_servers_resolves_every_query_timing() -> anyhow::Result<()> {
    under_restarts(FORWARDS, &["--all-servers"], Duration::ZERO)
}

/// The usual Joyride setup: the router also sends the zone's queries to a public server, which has
/// no container names.
#[test]
#[ignore = "needs dnsmasq"]
fn router_that_also_queries_a_public_server_resolves_every_query_timing() -> anyhow::Result<()> {
    let further = ["--all-servers", "--server=/ilude.com/127.0.0.1#PUBLIC"];
    for corefile in [FORWARDS, JOYRIDE] {
        under_restarts(corefile, &further, PUBLIC_LATENCY)?;
    }
    Ok(())
}

/// Queries a router for a public name and for container names while the containers keep restarting.
/// The router's cache is disabled, so every query reaches the server.
fn under_restarts(corefile: &str, further: &[&str], delay: Duration) -> anyhow::Result<()> {
    let engine = FakeEngine::in_temp_dir()?;
    let control = engine.control();
    let public = ScriptedUpstream::start(move |query| answer(query, delay))?;
    let names = CONTAINERS.map(|id| format!("{id}.ilude.com"));
    for (id, name) in CONTAINERS.iter().zip(&names) {
        control.put(container(id, name));
    }
    let corefile = corefile
        .replace("PUBLIC", &public.addr().to_string())
        .replace("SOCKET", &engine.host());
    let launch = portolan()
        .env("HOSTIP", &HOST_IP.to_string())
        .file("hosts.d/hosts", "")
        .file("external-enabled/none.yml", "");
    let server = launch_server(launch, &corefile)?;
    for name in &names {
        server.await_host(name)?;
    }
    let further: Vec<String> = further
        .iter()
        .map(|option| option.replace("PUBLIC", &public.addr().port().to_string()))
        .collect();
    let mut options: Vec<&str> = further.iter().map(String::as_str).collect();
    options.push("--cache-size=0");
    let router = DnsmasqRouter::start(server.addr(), public.addr(), &options)?;

    eventually(|| {
        let response = DnsClient::udp(router.addr()).query(WWW, RecordType::A)?;
        ensure!(addresses(&response) == [PAGES], "{response:?}");
        Ok(())
    })?;

    let mut plan = LoadPlan::new(WWW, RATE, UNTIL_STOPPED);
    plan.names = names
        .iter()
        .flat_map(|name| [WWW.to_owned(), name.clone()])
        .collect();
    let load = LoadGenerator::start(router.addr(), &plan, check_answer)?;
    for id in CONTAINERS.iter().cycle().take(RESTARTS) {
        control.stop(id);
        await_more_queries(&load)?;
        control.start(id);
        await_more_queries(&load)?;
    }
    load.stop()
        .ensure_all_correct(1)
        .with_context(|| format!("{further:?}\n{}\n{}", router.output(), server.output()))
}

/// Checks that an answer has the expected address for `name`.
fn check_answer(name: &str, answer: &LoadResponse) -> Result<(), String> {
    let expected = if name == WWW { PAGES } else { HOST_IP };
    match (answer.rcode, answer.addresses.as_slice()) {
        (ResponseCode::NoError, [IpAddr::V4(address)]) if *address == expected => Ok(()),
        _ => Err(format!("{answer:?}")),
    }
}

/// The public upstream's script: it resolves `WWW`, and denies names outside the zone. It leaves
/// the names of containers unanswered, because a router takes the first response, and a denial
/// could overtake a server that stalls.
fn answer(query: &ReceivedQuery, delay: Duration) -> UpstreamAction {
    let reply = ReplyBuilder::to(query);
    let reply = match (query.qname.to_string().as_str(), query.qtype) {
        ("www.ilude.com.", Rtype::A) => reply.a(PAGES.octets(), 3_600),
        (name, _) if name.ends_with(".ilude.com.") => return UpstreamAction::Drop,
        _ => reply.rcode(Rcode::NXDOMAIN).soa(60, 60),
    };
    UpstreamAction::After(delay, Box::new(reply.send()))
}
