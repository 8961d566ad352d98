//! The cost of 10,000 pool targets with TCP checks, and their effect on local answers.

use std::fs;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use hickory_proto::rr::RecordType;
use portolan_testkit::client::DnsClient;
use portolan_testkit::process::free_port;
use portolan_testkit::wait::{clock, pause};
use tokio::net::TcpSocket;
use tokio::runtime::Handle;

use crate::options::{Options, PortolanBuild};
use crate::servers::{MeasuredServer, ServerCommand};
use crate::statistics::{microseconds, percentiles};
use crate::table::Table;

/// The name that is queried during the probes.
const LOCAL_NAME: &str = "local.example.org";

/// The default interval between the probes of a target.
const PROBE_INTERVAL: Duration = Duration::from_secs(10);

pub(crate) fn run(build: &PortolanBuild, options: &Options) -> anyhow::Result<()> {
    let count = options.names.unwrap_or(10_000);
    let time = Duration::from_millis(options.milliseconds.unwrap_or(30_000).into());
    let (port, probes) = listen()?;
    let mut table = Table::new(
        "pools with TCP checks",
        "pools | targets per pool | probes/s | % of a core | peak MiB | threads | p50 us | p99 us",
    );
    table.note(
        "The targets are 10% of a core, 50 MB, and as many threads as for 10 targets.".into(),
    );
    for (pools, size) in [(1, 10), (count / 100, 100), (count, 1)] {
        let server = start(build, pools, size, port)?;
        // All first probes are sent within one interval.
        pause(PROBE_INTERVAL);
        let started = clock();
        let before = server.processor_time()?;
        probes.store(0, Ordering::Relaxed);
        let client = DnsClient::udp(server.address);
        let mut latencies = Vec::new();
        while started.elapsed() < time {
            let sent = clock();
            client.query(LOCAL_NAME, RecordType::A)?;
            latencies.push(microseconds(sent.elapsed()));
            pause(Duration::from_millis(10));
        }
        let used = server.processor_time()?.saturating_sub(before);
        let [p50, p99] = percentiles(latencies, [50, 99]);
        table.row(format!(
            "{pools} | {size} | {:.0} | {:.1} | {} | {} | {p50:.0} | {p99:.0}",
            f64::from(probes.load(Ordering::Relaxed)) / time.as_secs_f64(),
            used.div_duration_f64(time) * 100.0,
            server.process.peak_kib()? / 1024,
            fs::read_dir(format!("/proc/{}/task", server.process.pid()))?.count(),
        ));
    }
    table.print()
}

/// Accepts and counts connections on all addresses. Returns the port and the counter.
fn listen() -> anyhow::Result<(u16, Arc<AtomicU32>)> {
    let socket = TcpSocket::new_v4()?;
    let port = free_port();
    socket.bind((Ipv4Addr::UNSPECIFIED, port).into())?;
    let probes = Arc::new(AtomicU32::new(0));
    let listener = socket.listen(4_096)?;
    let count = Arc::clone(&probes);
    Handle::current().spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            count.fetch_add(1, Ordering::Relaxed);
            Handle::current().spawn(async move { stream.peek(&mut [0]).await });
        }
    });
    Ok((port, probes))
}

/// Starts a server with `pools` pools of `size` targets each, which have loopback addresses.
fn start(
    build: &PortolanBuild,
    pools: u32,
    size: u32,
    port: u16,
) -> anyhow::Result<MeasuredServer> {
    let address = Ipv4Addr::new(192, 0, 2, 1);
    let mut directives = format!("hosts /dev/null {{\n {address} {LOCAL_NAME}\n }}\n");
    for pool in 0..pools {
        let target = |index| {
            format!(
                " {}",
                Ipv4Addr::from_bits(0x7f10_0000 + pool * size + index)
            )
        };
        let targets: String = (0..size).map(target).collect();
        directives +=
            &format!("pool p{pool}.example.org {{\n target{targets}\n check tcp {port}\n }}\n");
    }
    let server = ServerCommand::portolan(build, ".", &directives).start()?;
    server.await_answer(LOCAL_NAME, address)?;
    Ok(server)
}
