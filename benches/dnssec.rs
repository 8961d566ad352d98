//! A benchmark of the cost of DNSSEC signing. `--binary PATH` measures another binary,
//! `--before PATH` compares unsigned answers with an earlier binary, and `--quick` only smoke-tests
//! the benchmark.

#![expect(clippy::print_stdout, reason = "figures are for people")]

#[path = "../tests/dns/dnssec/keys.rs"]
#[expect(dead_code, reason = "tests need more of it")]
mod keys;

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream, UdpSocket};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use hickory_proto::rr::RecordType;
use keys::DnssecKeyFiles;
use portolan_testkit::client::{DnsClient, Query};
use portolan_testkit::docker::{FakeContainer, FakeDocker};
use portolan_testkit::exposition::sum;
use portolan_testkit::process::{ProcessBuilder, TestProcess, free_port};
use portolan_testkit::wait::{TEST_TIMEOUT, clock, pause};

/// A server with the zone `example.org`, and with `example.net` names that are in no zone.
struct MeasuredServer {
    process: TestProcess,
    addr: SocketAddr,
    /// The metrics port.
    metrics: u16,
}

/// The number of queries that are sent together.
const BATCH: usize = 32;

fn main() -> anyhow::Result<()> {
    let option = |name: &str| std::env::args().skip_while(|it| it != name).nth(1);
    let binary = option("--binary").unwrap_or_else(|| env!("CARGO_BIN_EXE_portolan").to_owned());
    let key = DnssecKeyFiles::recommended()?;
    let dnssec = format!("dnssec {{\nkey file {}\n}}", key.stem);
    let (plain, signed) = (
        MeasuredServer::start(&binary, "", 1_000)?,
        MeasuredServer::start(&binary, &dnssec, 1_000)?,
    );
    for (what, pattern) in [
        ("address (bar +1000 ns)", "n#.example.org"),
        ("NXDOMAIN", "n#x.example.org"),
    ] {
        println!(
            "{what}, unsigned and signed: {}",
            compare([&plain, &signed], pattern)?
        );
    }
    if let Some(before) = option("--before") {
        let before = MeasuredServer::start(&before, "", 1_000)?;
        for (what, pattern) in [
            ("unsigned zone", "n#.example.org"),
            ("no zone", "n#.example.net"),
        ] {
            println!(
                "{what} (bar +2 %), before and now: {}",
                compare([&before, &plain], pattern)?
            );
        }
    }
    for denial in ["nsec", "compact"] {
        let lines = dnssec.replace('}', &format!("denial {denial}\n}}"));
        println!(
            "denial {denial}: {}",
            flood(&MeasuredServer::start(&binary, &lines, 1_000)?)?
        );
    }
    containers(&binary, &dnssec)
}

/// Compares the median CPU time per answer of two servers over alternating rounds.
fn compare(servers: [&MeasuredServer; 2], pattern: &str) -> anyhow::Result<String> {
    let queries = (0..scaled(20_000))
        .map(|n| query(&pattern.replace('#', &(n * 7 % 1_000).to_string())).encode());
    let queries = queries.collect::<anyhow::Result<Vec<_>>>()?;
    let mut times = [Vec::new(), Vec::new()];
    for _ in 0..25 {
        for (server, times) in servers.iter().zip(&mut times) {
            let before = server.process.processor_time()?;
            server.send_queries(&queries)?;
            // The kernel updates a thread's CPU time when the thread sleeps.
            pause(Duration::from_millis(2));
            times.push(server.process.processor_time()?.saturating_sub(before));
        }
    }
    let [one, other] =
        times.map(|times| percentiles(times)[0].as_secs_f64() * 1e9 / queries.len() as f64);
    Ok(format!(
        "{one:.0} ns, {other:.0} ns: {:+.0} ns, {:+.1} %",
        other - one,
        (other / one - 1.0) * 100.0
    ))
}

/// Measures how 10,000 unknown names per second affect the signature count and the latency of other
/// answers.
fn flood(server: &MeasuredServer) -> anyhow::Result<String> {
    let (client, known) = (DnsClient::udp(server.addr), query("n1.example.org"));
    let probe = || {
        pause(Duration::from_millis(1));
        let begin = clock();
        client.send_query(&known).map(|_| begin.elapsed())
    };
    let calm = (0..scaled(2_000))
        .map(|_| probe())
        .collect::<anyhow::Result<_>>()?;
    let (before, begin, mut busy) = (server.signatures()?, clock(), Vec::new());
    let count = scaled(100_000);
    std::thread::scope(|scope| {
        let sender = scope.spawn(|| {
            for first in (0..count).step_by(10) {
                let names = (first..first + 10).map(|n| format!("n{}-{n}.example.org", n % 1_000));
                server.send_queries(
                    &names
                        .map(|name| query(&name).encode())
                        .collect::<anyhow::Result<Vec<_>>>()?,
                )?;
                pause((Duration::from_micros(100) * first).saturating_sub(begin.elapsed()));
            }
            anyhow::Ok(())
        });
        while !sender.is_finished() {
            busy.push(probe()?);
        }
        sender.join().ok().context("the sender has panicked")?
    })?;
    Ok(format!(
        "{count} unknown names in {:.1?} beside 1,002 known ones: {} signatures; median and 99 % \
         of a known name {:.0?} before, {:.0?} meanwhile",
        begin.elapsed(),
        server.signatures()? - before,
        percentiles(calm),
        percentiles(busy)
    ))
}

/// Measures the time to sign a large zone, and then the time from a container's start to its signed
/// answer.
fn containers(binary: &str, dnssec: &str) -> anyhow::Result<()> {
    let runtime = tokio::runtime::Runtime::new()?;
    let (_entered, directory) = (runtime.enter(), tempfile::tempdir()?);
    let engine = FakeDocker::start(directory.path().join("docker.sock"))?;
    let lines = format!(
        "{dnssec}\ntransfer {{\nto 127.0.0.0/8\n}}\n\
         docker-cluster {{\ndocker_socket {}\nhost_ip 192.0.2.5\n}}",
        engine.path().display()
    );
    let (begin, names) = (clock(), scaled(10_000));
    let server = MeasuredServer::start(binary, &lines, names)?;
    while server.signatures()? < f64::from(2 * names) {
        ensure!(begin.elapsed() < TEST_TIMEOUT, "the zone is not signed");
        pause(Duration::from_millis(20));
    }
    let time = begin.elapsed();
    pause(Duration::from_secs(2));
    println!(
        "{names} names are signed {time:.2?} after the start, in {} KiB",
        server.process.anonymous_kib()?
    );
    let mut times = Vec::new();
    for number in 0..scaled(200) {
        let (name, begin) = (format!("n{number}c.example.org"), clock());
        engine
            .control()
            .run(FakeContainer::new(&name, "joyride.host.name", &name));
        while DnsClient::udp(server.addr)
            .send_query(&query(&name))?
            .answers
            .len()
            < 2
        {
            ensure!(begin.elapsed() < TEST_TIMEOUT, "no {name}");
            pause(Duration::from_micros(100));
        }
        times.push(begin.elapsed());
        pause(Duration::from_millis(30));
    }
    println!(
        "from a start event to a signed answer (bar 3 ms), median and 99 %: {:.2?}",
        percentiles(times)
    );
    Ok(())
}

impl MeasuredServer {
    /// Starts a server with the directives `lines` and `names` names in the zone.
    fn start(binary: &str, lines: &str, names: u32) -> anyhow::Result<Self> {
        let (port, metrics) = (free_port(), free_port());
        let corefile = format!(
            "example.org:{port} {{\nbind 127.0.0.1\nzone {{\nns ns.example.org 192.0.2.53\n}}\n\
             hosts org\nprometheus 127.0.0.1:{metrics}\n{lines}\n}}\n\
             example.net:{port} {{\nbind 127.0.0.1\nhosts net\n}}"
        );
        let mut launch =
            ProcessBuilder::new(std::fs::canonicalize(binary).context("no such binary")?);
        for (top, count) in [("org", names), ("net", 1_000)] {
            let lines =
                (0..count).map(|n| format!("10.0.{}.{} n{n}.example.{top}\n", n / 256, n % 256));
            launch = launch.file(top, &lines.collect::<String>());
        }
        let process = launch.corefile(&corefile).start()?;
        process.wait_for_line("Portolan-")?;
        Ok(Self {
            process,
            addr: SocketAddr::from(([127, 0, 0, 1], port)),
            metrics,
        })
    }

    /// Sends queries, and checks that each gets NOERROR or NXDOMAIN.
    fn send_queries(&self, queries: &[Vec<u8>]) -> anyhow::Result<()> {
        let (socket, mut response) = (UdpSocket::bind("127.0.0.1:0")?, [0; 1_232]);
        socket.connect(self.addr)?;
        socket.set_read_timeout(Some(TEST_TIMEOUT))?;
        for batch in queries.chunks(BATCH) {
            for query in batch {
                socket.send(query)?;
            }
            for _ in batch {
                socket.recv(&mut response)?;
                ensure!(matches!(response[3] & 0x0f, 0 | 3), "a query has failed");
            }
        }
        Ok(())
    }

    /// Returns the number of signatures created so far.
    fn signatures(&self) -> anyhow::Result<f64> {
        let (mut stream, mut text) = (
            TcpStream::connect(("127.0.0.1", self.metrics))?,
            String::new(),
        );
        stream.write_all(b"GET /metrics HTTP/1.0\r\nHost: 127.0.0.1\r\n\r\n")?;
        stream.read_to_string(&mut text)?;
        sum(&text, "portolan_signatures_total", &[])
    }
}

/// Returns an A query with the DO bit.
fn query(name: &str) -> Query {
    Query::new(name, RecordType::A).dnssec_ok(true)
}

/// Returns the median and the 99th percentile.
fn percentiles(mut times: Vec<Duration>) -> [Duration; 2] {
    times.sort();
    [50, 99].map(|percent| {
        times
            .get(times.len() * percent / 100)
            .copied()
            .unwrap_or_default()
    })
}

/// Returns `count`, or a fiftieth of it with `--quick`.
fn scaled(count: u32) -> u32 {
    if std::env::args().any(|it| it == "--quick") {
        count / 50
    } else {
        count
    }
}
