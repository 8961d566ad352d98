//! The cost of DNSSEC: the CPU time of signed responses, and the time that signing takes.

use std::process::Command;
use std::time::Duration;

use anyhow::ensure;
use hickory_proto::rr::RecordType;
use portolan_testkit::client::{DnsClient, Query};
use portolan_testkit::wait::{clock, pause};

use crate::names::{NameSet, ZONE};
use crate::options::{Options, PortolanBuild};
use crate::servers::engine::{ContainerEngine, container};
use crate::servers::{MeasuredServer, ServerCommand};
use crate::statistics::{median, microseconds, milliseconds, percentiles};
use crate::table::Table;
use crate::{load, machine};

/// The number of queries that are sent together.
const BATCH: usize = 32;

/// The number of queries for each name in a round.
const REPETITIONS: u32 = 20;

pub(crate) fn run(build: &PortolanBuild, options: &Options) -> anyhow::Result<()> {
    let directory = tempfile::tempdir()?;
    let output = Command::new(machine::find_program("dnssec-keygen")?)
        .args(["-a", "13", "-f", "KSK", ZONE])
        .current_dir(&directory)
        .output()?;
    ensure!(output.status.success(), "dnssec-keygen failed: {output:?}");
    let key = directory
        .path()
        .join(str::from_utf8(&output.stdout)?.trim());
    let dnssec = format!("dnssec {{\n key file {}\n }}", key.display());
    let count = options.names.unwrap_or(10_000);
    let rounds = options.rounds.unwrap_or(25);
    measure_responses(build, &dnssec, count / 10, rounds)?;
    measure_signing(build, &dnssec, count, rounds * 8)
}

/// Compares the CPU time of an unsigned and a signed zone of `count` names, in alternating rounds.
fn measure_responses(
    build: &PortolanBuild,
    dnssec: &str,
    count: u32,
    rounds: u32,
) -> anyhow::Result<()> {
    let servers = [start(build, "", count)?, start(build, dnssec, count)?];
    let columns = "response | unsigned | signed | difference (target: 1)";
    let mut table = Table::new("us of CPU time for a response", columns);
    for (what, suffix, code) in [
        ("an address", "", load::NOERROR),
        ("NXDOMAIN", "x", load::NXDOMAIN),
    ] {
        let queries = (0..count * REPETITIONS)
            .map(|number| {
                let name = format!("host{:07}{suffix}.{ZONE}", number * 7 % count);
                query(&name).encode()
            })
            .collect::<anyhow::Result<Vec<_>>>()?;
        let mut costs = [Vec::new(), Vec::new()];
        for _ in 0..rounds {
            for (server, costs) in servers.iter().zip(&mut costs) {
                let socket = server.connect()?;
                let before = server.processor_time()?;
                for batch in queries.chunks(BATCH) {
                    load::send_all(&socket, batch)?;
                    load::receive_answers(&socket, batch.len(), code)?;
                }
                // The kernel updates a thread's CPU time when the thread sleeps.
                pause(Duration::from_millis(2));
                let used = server.processor_time()?.saturating_sub(before);
                costs.push(microseconds(used) / queries.len() as f64);
            }
        }
        let [unsigned, signed] = costs.map(median);
        table.row(format!(
            "{what} | {unsigned:.2} | {signed:.2} | {:+.2}",
            signed - unsigned
        ));
    }
    table.print()
}

/// Measures the time to sign a zone of `count` names, and then the time from the start of each of
/// `containers` to its signed answer.
fn measure_signing(
    build: &PortolanBuild,
    dnssec: &str,
    count: u32,
    containers: u32,
) -> anyhow::Result<()> {
    let mut table = Table::new("signing", "time | ms | target");
    let engine = ContainerEngine::start()?;
    // A zone that may be transferred is signed completely, without waiting for queries.
    let directives = format!(
        "{dnssec}\n transfer {{\n to 127.0.0.0/8\n }}\n {}",
        engine.directive("")
    );
    let started = clock();
    let server = start(build, &directives, count)?;
    let signatures = || {
        server
            .metric("portolan_signatures_total")
            .unwrap_or_default()
    };
    let is_signed = || signatures() >= f64::from(2 * count);
    server.poll("all signatures", Duration::from_millis(20), is_signed)?;
    let time = milliseconds(started.elapsed());
    table.row(format!(
        "from the start until {count} names are signed | {time:.0} | "
    ));
    pause(Duration::from_secs(2));
    let client = DnsClient::udp(server.address);
    let mut times = Vec::new();
    for number in 0..containers {
        let name = format!("container{number}.{ZONE}");
        let started = clock();
        engine.control().run(container(&name, &name));
        let is_signed = || {
            client
                .send_query(&query(&name))
                .is_ok_and(|it| it.answers.len() > 1)
        };
        server.poll("a signed answer", Duration::from_micros(100), is_signed)?;
        times.push(milliseconds(started.elapsed()));
        pause(Duration::from_millis(30));
    }
    let [p50, p99] = percentiles(times, [50, 99]);
    table.row(format!(
        "from an event to a signed answer: median, p99 | {p50:.2}, {p99:.2} | 3"
    ));
    table.print()
}

/// Starts a server with `count` names in the zone and further `directives`.
fn start(build: &PortolanBuild, directives: &str, count: u32) -> anyhow::Result<MeasuredServer> {
    let names = NameSet::new(count);
    let directives = format!(
        "zone {{\n ns ns.{ZONE} 192.0.2.53\n }}\n hosts hosts.txt\n prometheus $HTTP\n {directives}"
    );
    let command = ServerCommand::portolan(build, ZONE, &directives);
    let server = command.file("hosts.txt", &names.hosts()).start()?;
    let (name, address) = names.sample();
    server.await_answer(&name, address)?;
    Ok(server)
}

/// Returns an A query with the DO bit.
fn query(name: &str) -> Query {
    Query::new(name, RecordType::A).dnssec_ok(true)
}
