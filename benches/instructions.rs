//! A benchmark of the user-space instructions per query, counted by callgrind and thus nearly
//! independent of machine load. `--binary PATH,...` compares several binaries with the first.
//!
//! Each server runs twice, with few and with many queries. The difference excludes startup.

#![expect(clippy::print_stdout, reason = "figures are for people")]

use std::net::{SocketAddr, UdpSocket};

use anyhow::{Context as _, ensure};
use hickory_proto::rr::RecordType;
use portolan_testkit::client::Query;
use portolan_testkit::process::{ProcessBuilder, Signal, TestProcess, free_port};
use portolan_testkit::upstream::{FakeUpstream, ReplyBuilder};
use portolan_testkit::wait::TEST_TIMEOUT;

/// A pattern of queries whose instruction count is measured.
struct QueryPattern {
    /// The label in the result table.
    title: &'static str,
    /// The zone of the queried names. Those in `local.example` are local.
    zone: &'static str,
    /// Whether every query uses a new name.
    is_new: bool,
    /// The number of queries that arrive together.
    together: usize,
}

const LOADS: [QueryPattern; 4] = [
    QueryPattern {
        title: "a local name, alone",
        zone: "local.example",
        is_new: false,
        together: 1,
    },
    QueryPattern {
        title: "a local name, 32 together",
        zone: "local.example",
        is_new: false,
        together: 32,
    },
    QueryPattern {
        title: "a cache hit",
        zone: "example.net",
        is_new: false,
        together: 1,
    },
    QueryPattern {
        title: "a cache miss",
        zone: "example.net",
        is_new: true,
        together: 1,
    },
];

/// The number of names that are queried repeatedly.
const NAMES: usize = 1_024;

/// The query counts of the short run and the long run.
const RUNS: [usize; 2] = [NAMES, 9 * NAMES];

fn main() -> anyhow::Result<()> {
    let given = std::env::args().skip_while(|it| it != "--binary").nth(1);
    let given = given.unwrap_or_else(|| env!("CARGO_BIN_EXE_portolan").to_owned());
    let runtime = tokio::runtime::Runtime::new()?;
    let upstream = runtime.block_on(FakeUpstream::start(|query| {
        ReplyBuilder::to(query).a([192, 0, 2, 1], 3_600).send()
    }))?;
    println!("| query | program | instructions | ratio |\n|---|---|---|---|");
    for load in &LOADS {
        let mut first = None;
        for binary in given.split(',') {
            let [few, many] = RUNS.map(|queries| count(binary, upstream.addr(), load, queries));
            let each = (many? - few?) / (RUNS[1] - RUNS[0]) as f64;
            let ratio = each / *first.get_or_insert(each);
            println!("| {} | {binary} | {each:.0} | {ratio:.3} |", load.title);
        }
    }
    Ok(())
}

/// Returns the instructions that a server executes from start to exit when it answers `queries`
/// queries.
fn count(
    binary: &str,
    upstream: SocketAddr,
    load: &QueryPattern,
    queries: usize,
) -> anyhow::Result<f64> {
    let (mut server, socket) = start(binary, upstream)?;
    let message = |number| {
        let number = if load.is_new { number } else { number % NAMES };
        Query::new(&format!("host{number:05}.{}", load.zone), RecordType::A).encode()
    };
    let messages = (0..queries)
        .map(message)
        .collect::<anyhow::Result<Vec<_>>>()?;
    for messages in messages.chunks(load.together) {
        send_queries(&server, &socket, messages)?;
    }
    server.signal(Signal::SIGTERM)?;
    server.wait()?;
    let profile = std::fs::read_to_string(server.directory().join("profile"))?;
    let total = profile
        .lines()
        .find_map(|line| line.strip_prefix("totals: "));
    Ok(total.context("callgrind tells no total")?.parse()?)
}

/// Starts a server under callgrind, and returns it with a connected socket.
fn start(binary: &str, upstream: SocketAddr) -> anyhow::Result<(TestProcess, UdpSocket)> {
    let binary = std::fs::canonicalize(binary).with_context(|| format!("no program {binary}"))?;
    let (port, metrics) = (free_port(), free_port());
    let corefile = format!(
        ".:{port} {{\nbind 127.0.0.1\nmultisocket 1\nprometheus 127.0.0.1:{metrics}\n\
         hosts names {{\nfallthrough\n}}\ncache\nforward . {upstream}\n}}"
    );
    let line = |n| format!("10.0.{}.{} host{n:05}.local.example\n", n / 256, n % 256);
    let server = ProcessBuilder::new("valgrind")
        .args(["--tool=callgrind", "--callgrind-out-file=profile"])
        .args([&*binary.to_string_lossy()])
        .file("names", &(0..NAMES).map(line).collect::<String>())
        .corefile(&corefile)
        .start()?;
    server.wait_for_line("Portolan-")?;
    let socket = UdpSocket::bind("127.0.0.1:0")?;
    socket.connect(("127.0.0.1", port))?;
    socket.set_read_timeout(Some(TEST_TIMEOUT))?;
    Ok((server, socket))
}

/// Sends queries and checks that each gets one address. For a batch the server is stopped while
/// they are sent, so that it reads them together.
fn send_queries(
    server: &TestProcess,
    socket: &UdpSocket,
    messages: &[Vec<u8>],
) -> anyhow::Result<()> {
    let are_several = messages.len() > 1;
    if are_several {
        server.signal(Signal::SIGSTOP)?;
    }
    for message in messages {
        socket.send(message)?;
    }
    if are_several {
        server.signal(Signal::SIGCONT)?;
    }
    let mut response = [0; 512];
    for _ in messages {
        socket.recv(&mut response)?;
        ensure!(response[6..8] == [0, 1], "a query has no answer");
    }
    Ok(())
}
