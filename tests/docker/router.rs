//! Tests with dnsmasq in front of the server, as on an EdgeRouter. Every name must resolve while
//! containers restart.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use hickory_proto::op::ResponseCode;
use portolan_proto::{Rcode, Rtype};
use portolan_testkit::client::{LoadGenerator, LoadPlan, LoadReport, LoadResponse};
use portolan_testkit::program::require;
use portolan_testkit::upstream::{FakeUpstream, ReceivedQuery, ReplyBuilder, UpstreamAction};
use portolan_testkit::wait::pause;

use super::engine::{DockerEngine, TestContainer};
use super::server::{HOST_IP, launch_server};
use crate::dns::router::DnsmasqRouter;
use crate::support::portolan;

/// A Corefile that forwards all names other than those of containers.
const FORWARDS: &str = "\
.:@dns {
    docker-cluster {
        docker_socket unix:///var/run/docker.sock
        host_ip 192.168.16.61
        label NAMES_LABEL
        ttl 60
        fallthrough
    }
    forward . PUBLIC
    cache 300
    errors
}
";

/// Joyride's default Corefile with other ports and paths. It drops queries for unknown names, so
/// the router must query other servers in parallel.
const JOYRIDE: &str = "\
.:@dns {
    hosts hosts.d/hosts {
        fallthrough
    }
    docker-cluster {
        docker_socket unix:///var/run/docker.sock
        host_ip 0.0.0.0
        label NAMES_LABEL
        ttl 60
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

/// The number of queries for `WWW`, and also the number for container names.
const QUERIES: u32 = 1000;

/// The query rate, in queries per second.
const RATE: u32 = 200;

/// The minimum number of container restarts during the load.
const MIN_RESTARTS: usize = 5;

/// The latency of the public upstream. It exceeds the scheduling delays on a machine that is busy
/// with containers.
const PUBLIC_LATENCY: Duration = Duration::from_millis(500);

#[test]
fn router_resolves_every_query_timing() -> anyhow::Result<()> {
    under_restarts(FORWARDS, &[], Duration::ZERO)
}

#[test]
fn router_with_all_servers_resolves_every_query_timing() -> anyhow::Result<()> {
    under_restarts(FORWARDS, &["--all-servers"], Duration::ZERO)
}

/// The usual Joyride setup: the router also sends the zone's queries to a public server, which has
/// no container names.
#[test]
fn router_that_also_queries_a_public_server_resolves_every_query_timing() -> anyhow::Result<()> {
    let further = ["--all-servers", "--server=/ilude.com/127.0.0.1#PUBLIC"];
    for corefile in [FORWARDS, JOYRIDE] {
        under_restarts(corefile, &further, PUBLIC_LATENCY)?;
    }
    Ok(())
}

/// Queries a router for a public name and for container names while the containers keep restarting.
/// The router's cache is disabled, so every query reaches the server.
#[expect(clippy::print_stderr, reason = "figures for whoever runs the test")]
fn under_restarts(corefile: &str, further: &[&str], delay: Duration) -> anyhow::Result<()> {
    let engine = DockerEngine::connect()?;
    require(&["dnsmasq"])?;
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()?;
    let public = runtime.block_on(FakeUpstream::start(move |query| answer(query, delay)))?;
    let names: Vec<String> = (0..4)
        .map(|number| format!("s{number}-{}.ilude.com", std::process::id()))
        .collect();
    let containers: Vec<TestContainer> = names
        .iter()
        .map(|name| engine.run_named(name))
        .collect::<anyhow::Result<_>>()?;
    let corefile = corefile.replace("PUBLIC", &public.addr().to_string());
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

    let (report, restarted) = restarting(&containers, || run_load(router.addr(), &names))?;

    let of_www = report.samples.iter().filter(|sample| sample.name == WWW);
    let (sent, of_www) = (report.sent, of_www.count());
    ensure!((sent, of_www) == (2000, 1000), "{of_www} of {sent}");
    ensure!(
        report.lost == 0 && report.wrong.is_empty(),
        "{further:?}: of {sent} queries {} are lost, {} answers wrong: {:?}\n{}\n{}",
        report.lost,
        report.wrong.len(),
        report.wrong.first(),
        router.output(),
        server.output(),
    );
    ensure!(restarted >= MIN_RESTARTS, "only {restarted} restarts");
    eprintln!("{sent} of {sent} resolved, {restarted} restarts, {further:?}");
    Ok(())
}

/// Runs a load that alternates between [`WWW`] and the container names.
fn run_load(router: SocketAddr, names: &[String]) -> anyhow::Result<LoadReport> {
    let time = Duration::from_secs(u64::from(2 * QUERIES / RATE));
    let mut plan = LoadPlan::new(WWW, RATE, time);
    plan.names = names
        .iter()
        .flat_map(|name| [WWW.to_owned(), name.clone()])
        .collect();
    Ok(LoadGenerator::start(router, &plan, check_answer)?.wait())
}

/// Checks that an answer has the expected address for `name`.
fn check_answer(name: &str, answer: &LoadResponse) -> Result<(), String> {
    let expected = if name == WWW { PAGES } else { HOST_IP };
    match (answer.rcode, answer.addresses.as_slice()) {
        (ResponseCode::NoError, [IpAddr::V4(address)]) if *address == expected => Ok(()),
        _ => Err(format!("{answer:?}")),
    }
}

/// Runs `work` while restarting the containers in turn. Returns its result and the number of
/// restarts.
fn restarting<T>(
    containers: &[TestContainer],
    work: impl FnOnce() -> anyhow::Result<T>,
) -> anyhow::Result<(T, usize)> {
    let done = AtomicBool::new(false);
    thread::scope(|scope| {
        let restarts = scope.spawn(|| -> anyhow::Result<usize> {
            let mut count = 0;
            for container in containers.iter().cycle() {
                if done.load(Ordering::Relaxed) {
                    break;
                }
                container.restart()?;
                count += 1;
                // Leave some CPU time for other processes.
                pause(Duration::from_millis(20));
            }
            Ok(count)
        });
        let result = work();
        done.store(true, Ordering::Relaxed);
        let restarts = restarts.join().ok().context("the restarts ended")??;
        Ok((result?, restarts))
    })
}

/// The public upstream's script: it resolves `WWW` and denies all other names.
fn answer(query: &ReceivedQuery, delay: Duration) -> UpstreamAction {
    let reply = ReplyBuilder::to(query);
    let reply = match (query.qname.to_string().as_str(), query.qtype) {
        ("www.ilude.com.", Rtype::A) => reply.a(PAGES.octets(), 60),
        _ => reply.rcode(Rcode::NXDOMAIN).soa(60, 60),
    };
    match reply.send() {
        at_once if delay.is_zero() => at_once,
        later => UpstreamAction::After(delay, Box::new(later)),
    }
}
