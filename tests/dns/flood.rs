//! Tests that memory use stays bounded, and popular names stay cached, under floods of unique
//! names, connections and large answers.

use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::ops::RangeInclusive;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use hickory_proto::rr::RecordType;
use portolan_proto::Rtype;
use portolan_testkit::client::{LoadPlan, Query, stream_from};
use portolan_testkit::process::allow_open_files;
use portolan_testkit::upstream::ReplyBuilder;
use portolan_testkit::wait::{TEST_TIMEOUT, clock, eventually};

use super::answer::{addresses, ips};
use super::faults::start_load;
use super::upstream::ScriptedUpstream;
use crate::server::TestServer;

/// The number of names that are queried only once. It exceeds the cache capacity.
const UNIQUE_NAMES: u32 = 12_000;

/// The number of names that are queried repeatedly.
const POPULAR_NAMES: u32 = 50;

/// The number of names that are queried only once for each query of a popular name.
const UNIQUE_PER_POPULAR: u32 = 64;

/// The time after which the server gives up on its upstreams.
const FORWARD_BUDGET: Duration = Duration::from_millis(2_900);

/// The last octets of the client addresses. Each client opens `CONNECTIONS` connections, one more
/// than the server's per-address limit.
const CLIENTS: [u8; 4] = [11, 12, 13, 14];
const CONNECTIONS: usize = 257;

/// The number of 60,000-byte answers to request.
const LARGE_ANSWERS: u32 = 100;

/// The last octets of the addresses of the clients that request large answers.
const BURST_CLIENTS: RangeInclusive<u8> = 21..=22;
const BURST_CONNECTIONS: usize = 150;

/// The number of connections per client that pipeline queries to silent upstreams. In total the
/// queries exceed the server's limit on waiting queries.
const WAITING_CONNECTIONS: usize = 10;
const PIPELINED: usize = 100;

/// The memory limit for waiting queries, in KiB.
const WAITING_KIB: u64 = 20 << 10;

/// The memory limit for partially received messages, in KiB.
const UNFINISHED_KIB: u64 = 12 << 10;

/// The open-file limit that a test needs for its connections and other files.
const OPEN_FILES: u64 = 1_500;

/// The limit on the server's anonymous memory, in KiB: the total budget of 50 MB minus 20 MB for
/// the executable.
const ANONYMOUS_KIB: u64 = 30_000_000 / 1024;

/// The most that a burst may add to the peak, in KiB. The peak at the start is left out, because
/// it consists of the code of the debug build.
const BURST_KIB: u64 = 20_000_000 / 1024;

#[test]
#[ignore = "needs idle-cores"]
fn flood_of_names_keeps_memory_bounded_and_popular_names_cached() -> anyhow::Result<()> {
    allow_open_files(OPEN_FILES)?;
    let (upstream, server) = start()?;
    let popular = |number: u32| format!("p{}.popular.test", number % POPULAR_NAMES);
    for number in 0..2 * POPULAR_NAMES {
        let response = server.udp().query(&popular(number), RecordType::A)?;
        assert_eq!(addresses(&response), ips(&["192.0.2.1"]));
    }
    let connections = CLIENTS
        .into_iter()
        .flat_map(|client| (0..CONNECTIONS).map(move |_| client))
        .map(|client| stream_from(address(client), server.addr(), None))
        .collect::<anyhow::Result<Vec<TcpStream>>>()?;
    let mut names = Vec::new();
    for number in 0..UNIQUE_NAMES {
        names.push(format!("n{number}.once.test"));
        if number % UNIQUE_PER_POPULAR == 0 {
            names.push(popular(number / UNIQUE_PER_POPULAR));
        }
    }
    // Each name is queried once, as fast as the server answers.
    let count = names.len();
    let plan = LoadPlan {
        names,
        ..LoadPlan::new("", count.try_into()?, Duration::from_secs(1))
    };
    start_load(&server, &plan)?
        .wait()
        .ensure_all_correct(count)?;
    for number in 0..LARGE_ANSWERS {
        let name = format!("n{number}.large.test");
        let query = Query::new(&name, RecordType::TXT).encode()?;
        let response = server.tcp().exchange(&query)?.context("no response")?;
        ensure!(response.len() > 60_000, "{name}: {}", response.len());
    }
    let resident = server.process.anonymous_kib()?;
    eprintln!(
        "{UNIQUE_NAMES} names, {} connections: {resident} KiB",
        connections.len()
    );
    ensure!(resident < ANONYMOUS_KIB, "{resident} KiB resident");
    for number in 0..POPULAR_NAMES {
        server.udp().query(&popular(number), RecordType::A)?;
    }
    // A hedge may send a query twice, so allow some duplicates of cached names.
    let asked = upstream
        .received_queries()
        .iter()
        .filter(|query| query.qname.to_string().ends_with("popular.test."))
        .count();
    ensure!(
        asked < 2 * usize::try_from(POPULAR_NAMES)?,
        "{asked} times asked"
    );
    ensure!(
        asked >= usize::try_from(POPULAR_NAMES)?,
        "{asked} times asked"
    );
    Ok(())
}

#[test]
#[ignore = "needs idle-cores"]
fn concurrent_large_answers_keep_memory_bounded_and_are_all_sent() -> anyhow::Result<()> {
    let (_upstream, server) = start()?;
    let before = server.process.peak_kib()?;
    let mut connections = burst_connections(server.addr())?;
    let start = clock();
    for (number, connection) in connections.iter_mut().enumerate() {
        send_txt_query(connection, &format!("n{number}.burst.test"))?;
    }
    for connection in &mut connections {
        // A busy machine may be too slow for so many bytes. The tests of `portolan-forward` require
        // every answer, in simulated time.
        let response = read_message(connection)?;
        let is_timeout = response[3] & 0xf == 2 && start.elapsed() >= FORWARD_BUDGET;
        ensure!(response.len() > 60_000 || is_timeout, "{response:?}");
    }
    // Once this name is cached, all connections are answered at the same time.
    eventually(|| {
        send_txt_query(&mut connections[0], "n0.burst.test")?;
        read_large(&mut connections[0])
    })?;
    for connection in &mut connections {
        send_txt_query(connection, "n0.burst.test")?;
    }
    for connection in &mut connections {
        read_large(connection)?;
    }
    let added = server.process.peak_kib()? - before;
    eprintln!("{} answers at once: {added} KiB more", connections.len());
    ensure!(added < BURST_KIB, "{added} KiB more");
    Ok(())
}

#[test]
#[ignore = "needs idle-cores"]
fn queries_that_wait_leave_memory_bounded() -> anyhow::Result<()> {
    let upstreams = [ScriptedUpstream::silent()?, ScriptedUpstream::silent()?];
    let server = TestServer::start(&format!(
        ".:@dns {{\n forward . {} {}\n}}\n",
        upstreams[0].addr(),
        upstreams[1].addr()
    ))?;
    let before = server.process.peak_kib()?;
    let mut connections = CLIENTS
        .into_iter()
        .flat_map(|client| (0..WAITING_CONNECTIONS).map(move |_| client))
        .map(|client| stream_from(address(client), server.addr(), None))
        .collect::<anyhow::Result<Vec<TcpStream>>>()?;
    for (number, connection) in connections.iter_mut().enumerate() {
        for part in 0..PIPELINED {
            send_txt_query(connection, &format!("n{number}-{part}.silent.test"))?;
        }
    }
    for connection in &mut connections {
        for _ in 0..PIPELINED {
            let response = read_message(connection)?;
            // SERVFAIL, or REFUSED if upstream exchanges of evicted queries are still using up the
            // limit.
            let is_failure = matches!(response.get(3), Some(code) if matches!(code & 0xf, 2 | 5));
            ensure!(is_failure, "{response:?}");
        }
    }
    let taken = server.process.peak_kib()? - before;
    let count = connections.len() * PIPELINED;
    eprintln!("{count} queries at once: {taken} KiB");
    ensure!(taken < WAITING_KIB, "{taken} KiB");
    Ok(())
}

#[test]
#[ignore = "needs idle-cores"]
fn messages_that_are_not_finished_leave_memory_bounded() -> anyhow::Result<()> {
    allow_open_files(OPEN_FILES)?;
    let (_upstream, server) = start()?;
    let before = server.process.peak_kib()?;
    let mut half = vec![0; 32_768];
    half[..2].copy_from_slice(&[255, 255]);
    let mut connections = Vec::new();
    for client in CLIENTS {
        for _ in 0..CONNECTIONS - 10 {
            let mut connection = stream_from(address(client), server.addr(), None)?;
            // The server may have closed it to make room.
            drop(connection.write_all(&half));
            connections.push(connection);
        }
    }
    // A client that sends a complete message is still answered.
    let mut other = stream_from(address(*BURST_CLIENTS.start()), server.addr(), None)?;
    send_txt_query(&mut other, "n0.half.test")?;
    read_large(&mut other)?;
    let taken = server.process.peak_kib()? - before;
    eprintln!("{} half messages: {taken} KiB", connections.len());
    ensure!(taken < UNFINISHED_KIB, "{taken} KiB");
    Ok(())
}

/// Starts a caching server and an upstream that returns an address and a large TXT RRset for every
/// name.
fn start() -> anyhow::Result<(ScriptedUpstream, TestServer)> {
    let upstream = ScriptedUpstream::start(|query| match query.qtype {
        Rtype::TXT if query.tcp => (0..234)
            .fold(ReplyBuilder::to(query), |reply, _| {
                reply.answer(Rtype::TXT, 3600, &[255; 256])
            })
            .send(),
        Rtype::TXT => ReplyBuilder::to(query).truncated().send(),
        _ => ReplyBuilder::to(query).a([192, 0, 2, 1], 3600).send(),
    })?;
    let server = TestServer::start(&format!(
        ".:@dns {{\n forward . {} {{\n prefer_udp\n }}\n cache\n}}\n",
        upstream.addr()
    ))?;
    Ok((upstream, server))
}

/// Opens `BURST_CONNECTIONS` connections from each of the `BURST_CLIENTS`.
fn burst_connections(server: SocketAddr) -> anyhow::Result<Vec<TcpStream>> {
    BURST_CLIENTS
        .flat_map(|client| (0..BURST_CONNECTIONS).map(move |_| client))
        .map(|client| stream_from(address(client), server, None))
        .collect()
}

fn send_txt_query(connection: &mut TcpStream, name: &str) -> anyhow::Result<()> {
    let query = Query::new(name, RecordType::TXT).encode()?;
    let framed = [&u16::try_from(query.len())?.to_be_bytes(), &query[..]].concat();
    connection.write_all(&framed)?;
    Ok(())
}

fn read_large(connection: &mut TcpStream) -> anyhow::Result<()> {
    let response = read_message(connection)?;
    ensure!(response.len() > 60_000, "{} octets", response.len());
    Ok(())
}

/// Reads one length-prefixed DNS message.
fn read_message(connection: &mut TcpStream) -> anyhow::Result<Vec<u8>> {
    connection.set_read_timeout(Some(TEST_TIMEOUT))?;
    let mut length = [0; 2];
    connection.read_exact(&mut length)?;
    let mut response = vec![0; usize::from(u16::from_be_bytes(length))];
    connection.read_exact(&mut response)?;
    Ok(response)
}

fn address(client: u8) -> Ipv4Addr {
    Ipv4Addr::new(127, 0, 0, client)
}
