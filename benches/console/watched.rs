//! Measures the cost of queries with and without an open console page and `top`, in alternating
//! runs.

use std::io::Write as _;
use std::net::{TcpStream, UdpSocket};
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixStream};
use std::path::Path;
use std::time::Duration;

use portolan_testkit::wait::{TEST_TIMEOUT, clock, pause};

use crate::quartiles;
use crate::server::{ConsoleBenchServer, get, request};

/// The number of pairs of runs.
const ROUNDS: usize = 9;

/// The duration of one run, in seconds. An open page reloads at about this interval.
const SECONDS: usize = 5;

/// The number of queries in flight at a time.
const WINDOW: usize = 64;

/// The API paths that `top` requests every second.
const TOP: [&str; 4] = ["status", "upstreams", "changes?limit=10", "top"];

/// Prints what an open page and `top` cost a server with 500 containers.
pub(crate) fn measure(binary: &Path) -> anyhow::Result<()> {
    let server = ConsoleBenchServer::start(binary, 0..500, "")?;
    server.await_name("app499-9.example.org", true)?;
    measure_run(&server, false)?;
    let before = server.process.anonymous_kib()?;
    let page = open_page(&server)?;
    pause(Duration::from_secs(3));
    let grown = server.process.anonymous_kib()?.saturating_sub(before);
    drop(page);
    println!("\nan open page takes {grown} KiB of anonymous memory");
    let (mut ratios, mut explained) = (Vec::new(), Vec::new());
    for _ in 0..ROUNDS {
        let alone = measure_run(&server, false)?;
        ratios.push(measure_run(&server, true)? / alone);
        explained.push(server.time("/explain?name=nobody.example.org")?);
        // The server keeps recording names for five seconds after `top` exits.
        pause(Duration::from_secs(5));
    }
    let [low, ratio, high] = quartiles(ratios);
    println!("processor time of a query, watched to unwatched: {ratio:.3} ({low:.3} to {high:.3})");
    let [_, time, _] = quartiles(explained);
    println!("an explanation that lists 500 containers: {time:.1} ms");
    Ok(())
}

/// Fetches the home page and subscribes to its events. The events of one run fit in the socket
/// buffer, so they need not be read.
fn open_page(server: &ConsoleBenchServer) -> anyhow::Result<TcpStream> {
    server.get("/")?;
    let mut events = TcpStream::connect(server.pages)?;
    events.write_all(request("/api/v1/events").as_bytes())?;
    Ok(events)
}

/// Sends queries as fast as the server answers, and returns its CPU time per query in seconds.
fn measure_run(server: &ConsoleBenchServer, is_watched: bool) -> anyhow::Result<f64> {
    let queries: Vec<String> = (0..5_000).map(query).collect();
    let mut queries = queries.iter().cycle();
    let socket = UdpSocket::bind("127.0.0.1:0")?;
    socket.connect(server.dns)?;
    socket.set_read_timeout(Some(TEST_TIMEOUT))?;
    let top = SocketAddr::from_abstract_name(format!("portolan/{}", server.dns.port()))?;
    let (before, mut answered) = (server.process.processor_time()?, 0);
    let _page = is_watched.then(|| open_page(server)).transpose()?;
    for query in queries.by_ref().take(WINDOW) {
        socket.send(query.as_bytes())?;
    }
    for _ in 0..SECONDS {
        for path in TOP.iter().filter(|_| is_watched) {
            get(UnixStream::connect_addr(&top)?, &format!("/api/v1/{path}"))?;
        }
        let until = clock() + Duration::from_secs(1);
        for query in queries.by_ref().take_while(|_| clock() < until) {
            socket.recv(&mut [0; 128])?;
            socket.send(query.as_bytes())?;
            answered += 1;
        }
    }
    Ok((server.process.processor_time()? - before).as_secs_f64() / f64::from(answered))
}

/// Returns an A query for name `number`. All its bytes are ASCII.
fn query(number: u32) -> String {
    let label = format!("app{}-{}", number / 10, number % 10);
    let length = char::from(u8::try_from(label.len()).unwrap_or(0));
    format!("\0\0\x01\0\0\x01\0\0\0\0\0\0{length}{label}\x07example\x03org\0\0\x01\0\x01")
}
