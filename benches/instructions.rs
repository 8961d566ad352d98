//! A benchmark of the user-space instructions per query, counted by callgrind and thus nearly
//! independent of machine load. `--binary PATH,...` compares several binaries with the first.
//!
//! The counters are reset after a warm-up. The ratio compares the thread that answers the queries,
//! because the other threads run on timers, so their counts depend on how long the run takes.

#![expect(clippy::print_stdout, reason = "figures are for people")]

use std::fs;
use std::net::{SocketAddr, UdpSocket};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use hickory_proto::rr::RecordType;
use portolan_testkit::client::Query;
use portolan_testkit::process::{ProcessBuilder, Signal, TestProcess, free_port};
use portolan_testkit::upstream::{FakeUpstream, ReplyBuilder};
use portolan_testkit::wait::{TEST_TIMEOUT, pause};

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

/// The number of queries that are counted, after one for each name as a warm-up.
const QUERIES: usize = 8 * NAMES;

/// The time for startup to end under callgrind. Until then, queries take a slower path.
const STARTUP: Duration = Duration::from_secs(2);

fn main() -> anyhow::Result<()> {
    let given = std::env::args().skip_while(|it| it != "--binary").nth(1);
    let given = given.unwrap_or_else(|| env!("CARGO_BIN_EXE_portolan").to_owned());
    let runtime = tokio::runtime::Runtime::new()?;
    let upstream = runtime.block_on(FakeUpstream::start(|query| {
        ReplyBuilder::to(query).a([192, 0, 2, 1], 3_600).send()
    }))?;
    println!("| query | program | UDP worker | ratio | other threads |\n|---|---|---|---|---|");
    for load in &LOADS {
        let mut first = None;
        for binary in given.split(',') {
            let threads = count(binary, upstream.addr(), load)?;
            let worker = threads.iter().copied().fold(0.0, f64::max);
            let others = threads.iter().sum::<f64>() - worker;
            let ratio = worker / *first.get_or_insert(worker);
            let title = load.title;
            println!("| {title} | {binary} | {worker:.0} | {ratio:.3} | {others:.0} |");
        }
    }
    Ok(())
}

/// Returns the instructions per query that each thread of a server executes.
fn count(binary: &str, upstream: SocketAddr, load: &QueryPattern) -> anyhow::Result<Vec<f64>> {
    let (server, socket) = start(binary, upstream)?;
    let message = |number| {
        let number = if load.is_new { number } else { number % NAMES };
        Query::new(&format!("host{number:05}.{}", load.zone), RecordType::A).encode()
    };
    let messages = (0..NAMES + QUERIES)
        .map(message)
        .collect::<anyhow::Result<Vec<_>>>()?;
    let (warm_up, counted) = messages.split_at(NAMES);
    for (messages, command) in [(warm_up, "zero"), (counted, "dump")] {
        for messages in messages.chunks(load.together) {
            send_queries(&server, &socket, messages)?;
        }
        let pid = format!("--pid={}", server.pid());
        let output = Command::new("vgdb").args([&pid, command]).output()?;
        ensure!(output.status.success(), "vgdb failed: {output:?}");
    }
    let mut threads = Vec::new();
    for entry in fs::read_dir(server.directory())? {
        let entry = entry?;
        if entry.file_name().to_string_lossy().starts_with("profile.") {
            let profile = fs::read_to_string(entry.path())?;
            let total = profile.lines().find_map(|it| it.strip_prefix("totals: "));
            let total: f64 = total.context("a profile has no total")?.parse()?;
            threads.push(total / QUERIES as f64);
        }
    }
    ensure!(!threads.is_empty(), "callgrind wrote no profile");
    Ok(threads)
}

/// Starts a server under callgrind, and returns it with a connected socket.
fn start(binary: &str, upstream: SocketAddr) -> anyhow::Result<(TestProcess, UdpSocket)> {
    let binary = fs::canonicalize(binary).with_context(|| format!("no program {binary}"))?;
    let (port, metrics) = (free_port(), free_port());
    let corefile = format!(
        ".:{port} {{\nbind 127.0.0.1\nmultisocket 1\nprometheus 127.0.0.1:{metrics}\n\
         hosts names {{\nfallthrough\n}}\ncache\nforward . {upstream}\n}}"
    );
    let line = |n| format!("10.0.{}.{} host{n:05}.local.example\n", n / 256, n % 256);
    let server = ProcessBuilder::new("valgrind")
        .args(["--tool=callgrind", "--callgrind-out-file=profile"])
        .args(["--separate-threads=yes", &*binary.to_string_lossy()])
        .file("names", &(0..NAMES).map(line).collect::<String>())
        .corefile(&corefile)
        .start()?;
    server.wait_for_line("Portolan-")?;
    pause(STARTUP);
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
