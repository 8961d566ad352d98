//! Tests the image under a 50 MB memory limit with all memory-intensive loads at once.

use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::ensure;
use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RecordType;
use portolan_proto::{Name, Rtype};
use portolan_testkit::client::{DnsClient, LoadGenerator, LoadPlan, Query};
use portolan_testkit::process::free_port;
use portolan_testkit::upstream::{FakeUpstream, ReceivedQuery, ReplyBuilder, UpstreamAction};
use portolan_testkit::wait::{clock, pause};
use tokio::runtime::Runtime;

use super::project::ImageProject;
use super::{ready, report};

/// A Compose file with host networking, so that the server can reach the fake upstream.
const COMPOSE: &str = "\
services:
  portolan:
    image: IMAGE
    container_name: PROJECT
    network_mode: host
    environment:
      - COREDNS_VERSION_PORT=127.86.3.1:8081
    volumes:
      - .:/etc/coredns:ro
    mem_limit: 50m
    memswap_limit: 50m
    healthcheck:
      disable: true
";

const COREFILE: &str = "\
.:PORT {
    bind 127.86.3.1
    hosts {
        192.0.2.7 local.test
        fallthrough
    }
    cache
    forward . UPSTREAM
    errors
}
";

/// The memory limit in bytes, as `docker inspect` reports it.
const LIMIT: &str = "52428800";

/// The duration of the load.
const DURATION: Duration = Duration::from_secs(20);

/// The rate of queries for new names, per second.
const RATE: u32 = 2_000;

/// The number of idle connections.
const IDLE: usize = 250;

/// The number of clients that request large answers and never read them.
const STALLED_CLIENTS: usize = 40;

/// The number of queries that each stalled client pipelines.
const PIPELINED: usize = 128;

/// The upstream's script: names that start with `large` get about 60,000 bytes over TCP, and names
/// that start with `void` get no response.
fn respond(query: &ReceivedQuery) -> UpstreamAction {
    let reply = ReplyBuilder::to(query).a([192, 0, 2, 1], 60);
    let name = query.qname.to_string();
    match name.split(|c: char| c.is_ascii_digit()).next() {
        Some("void") => UpstreamAction::Drop,
        Some("large") if query.tcp => {
            let owner: Name = "record.large.test".parse().expect("a name");
            let text = [&[250][..], &[b'x'; 250]].concat();
            let whole = (0..210).fold(reply, |reply, _| {
                reply.answer_of(&owner, Rtype::TXT, 60, &text)
            });
            whole.send()
        }
        Some("large") => ReplyBuilder::to(query).truncated().send(),
        _ => reply.send(),
    }
}

#[test]
#[ignore = "needs the static binary: just test-packaged"]
fn fifty_megabytes_suffice_under_every_load_at_once() -> anyhow::Result<()> {
    let (engine, image) = ready()?;
    let runtime = Runtime::new()?;
    let upstream = runtime.block_on(FakeUpstream::start(respond))?;
    let addr = SocketAddr::from((Ipv4Addr::new(127, 86, 3, 1), free_port()));
    let corefile = COREFILE
        .replace("PORT", &addr.port().to_string())
        .replace("UPSTREAM", &upstream.addr().to_string());
    let project = ImageProject::up(&engine, &image, COMPOSE, &[("Corefile", &corefile)])?
        .at(&addr.to_string())?;
    project.await_addresses("local.test", &["192.0.2.7"])?;
    ensure!(
        project.inspect("{{.HostConfig.Memory}}")? == LIMIT,
        "no limit"
    );
    let begun = project.inspect("{{.State.StartedAt}} {{.State.Pid}}")?;

    let large = AtomicUsize::new(0);
    let local = AtomicUsize::new(0);
    let done = AtomicBool::new(false);
    let floods = [start_flood(addr, "n")?, start_flood(addr, "void")?];
    let sent = std::thread::scope(|scope| {
        let _idle: Vec<_> = (0..IDLE).map(|_| TcpStream::connect(addr)).collect();
        for number in 0..STALLED_CLIENTS {
            let done = &done;
            scope.spawn(move || run_stalled_client(addr, number, done));
        }
        for number in 0..4 {
            let done = &done;
            let large = &large;
            scope.spawn(move || {
                for round in 0.. {
                    if done.load(Ordering::Relaxed) {
                        return;
                    }
                    let name = format!("large{round}.n{number}.test");
                    let response = DnsClient::tcp(addr).query(&name, RecordType::A);
                    large.fetch_add(usize::from(response.is_ok()), Ordering::Relaxed);
                }
            });
        }
        let start = clock();
        let mut asked = 0;
        while start.elapsed() < DURATION {
            let response = DnsClient::udp(addr).query("local.test", RecordType::A);
            let right = response.is_ok_and(|r| r.metadata.response_code == ResponseCode::NoError);
            local.fetch_add(usize::from(right), Ordering::Relaxed);
            asked += 1;
            pause(Duration::from_millis(50));
        }
        done.store(true, Ordering::Relaxed);
        asked
    });
    let flooded: usize = floods.map(|flood| flood.wait().sent).iter().sum();
    let large = large.into_inner();
    let local = local.into_inner();
    let peak = project.peak_kib();
    report(&format!(
        "50 MB: peak {} KiB, {} KiB resident, {} of {flooded} queries upstream, \
         {large} large answers, local names {local} of {sent}",
        peak.map_or_else(|| "unknown".to_owned(), |peak| peak.to_string()),
        project.resident_kib()?,
        upstream.count(),
    ));
    // The process was neither restarted nor OOM-killed.
    let now = project.inspect("{{.State.StartedAt}} {{.State.Pid}}")?;
    ensure!(now == begun, "{begun}, then {now}\n{}", project.logs()?);
    ensure!(
        project.inspect("{{.State.OOMKilled}} {{.RestartCount}}")? == "false 0",
        "killed"
    );
    ensure!(large > 0, "no large answer came");
    // A few datagrams may be dropped under this load.
    ensure!(local * 100 >= sent * 90, "local names: {local} of {sent}");
    // The server still works afterwards.
    project.await_addresses("after.test", &["192.0.2.1"])?;
    let query = Query::new("large1.after.test", RecordType::A);
    ensure!(
        DnsClient::tcp(addr).send_query(&query)?.answers.len() == 211,
        "not all of it"
    );
    project.stop()
}

/// Starts asking for new names that begin with `prefix`.
fn start_flood(addr: SocketAddr, prefix: &str) -> anyhow::Result<LoadGenerator> {
    let plan = LoadPlan {
        names: (0..60_000).map(|n| format!("{prefix}{n}.test")).collect(),
        // Each query for a `void` name waits for three seconds. A load that waited for the server
        // would send only about 40 of them per second.
        is_flood: true,
        timeout: Duration::from_secs(5),
        ..LoadPlan::new("", RATE, DURATION)
    };
    LoadGenerator::start(addr, &plan, |_, _| Ok(()))
}

/// Repeatedly connects, requests many large answers and does not read them.
fn run_stalled_client(addr: SocketAddr, number: usize, done: &AtomicBool) {
    for round in (0..).take_while(|_| !done.load(Ordering::Relaxed)) {
        let Ok(mut stream) = TcpStream::connect(addr) else {
            pause(Duration::from_millis(100));
            continue;
        };
        let queries: Vec<u8> = (0..PIPELINED)
            .filter_map(|n| {
                let name = format!("large{n}.deaf{number}.r{round}.test");
                let message = Query::new(&name, RecordType::A).encode().ok()?;
                let length = u16::try_from(message.len()).ok()?;
                Some([&length.to_be_bytes()[..], &message].concat())
            })
            .flatten()
            .collect();
        if stream.write_all(&queries).is_err() {
            continue;
        }
        let since = clock();
        while since.elapsed() < Duration::from_secs(6) {
            if done.load(Ordering::Relaxed) {
                return;
            }
            pause(Duration::from_millis(100));
        }
        let _ = stream.read(&mut [0; 512]);
    }
}
