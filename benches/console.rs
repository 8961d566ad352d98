//! The cost of the console: the time of its pages on servers of three sizes, and the CPU time of
//! queries with and without an open page and `top`.

mod containers;
mod dashboards;
mod household;
mod listings;

use std::ops::Range;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixStream};
use std::time::Duration;

use hickory_proto::rr::RecordType;
use portolan_testkit::client::Query;
use portolan_testkit::http::HttpRequest;
use portolan_testkit::process::free_port;
use portolan_testkit::wait::{clock, pause};

use crate::options::{Options, PortolanBuild};
use crate::servers::engine::{ContainerEngine, HOST_ADDRESS, container};
use crate::servers::{MeasuredServer, ServerCommand};
use crate::statistics::{median, milliseconds, percentiles};
use crate::table::Table;
use crate::{load, names};

type Measurement = fn(&PortolanBuild, &Options) -> anyhow::Result<()>;

const PARTS: [(&str, Measurement); 6] = [
    ("listings", listings::measure),
    ("containers", containers::measure),
    ("sizes", measure_pages),
    ("watched", measure_queries),
    ("household", household::measure),
    ("dashboards", dashboards::measure),
];

/// The pages that are timed. The second name is unknown, but similar to a known one.
const PAGES: [&str; 6] = [
    "/",
    "/api/v1/status",
    "/explain?name=host0000001.bench.example.org",
    "/explain?name=hosq0001234.bench.example.org",
    "/records",
    "/records?q=host000000",
];

/// The API paths that `top` requests every second.
const TOP: [&str; 4] = ["status", "upstreams", "changes?limit=10", "top"];

const MEMBERS: u32 = 10;

/// The number of queries in flight at a time.
const WINDOW: usize = 64;

pub(crate) fn parts() -> Vec<&'static str> {
    PARTS.map(|(name, _)| name).into()
}

pub(crate) fn run(build: &PortolanBuild, options: &Options) -> anyhow::Result<()> {
    options.run_parts(PARTS, |_, measure| measure(build, options))
}

/// Times each page after a change, on a small server, a large one and a cluster member in turn.
fn measure_pages(build: &PortolanBuild, options: &Options) -> anyhow::Result<()> {
    let each = options.names.unwrap_or(100_000) / MEMBERS;
    let small = start(build, 0..10, "")?;
    let large = start(build, 0..each, "")?;
    let seed = free_port();
    let mut members = Vec::new();
    for number in 0..MEMBERS {
        let port = if number == 0 { seed } else { free_port() };
        let properties = format!(
            "cluster_enabled true\n cluster_bind_addr 127.0.0.1\n cluster_port {port}\n \
             cluster_seeds 127.0.0.1:{seed}\n node_name host{number}"
        );
        members.push(start(
            build,
            number * each..(number + 1) * each,
            &properties,
        )?);
    }
    let wanted = format!("\"names\":{},", each * MEMBERS);
    for (member, _) in &members {
        let has_all = || {
            member
                .get("/api/v1/status")
                .is_ok_and(|status| status.contains(&wanted))
        };
        member.poll("all names", Duration::from_millis(200), has_all)?;
    }
    let servers = [&small, &large, &members[0]];
    let columns = format!(
        "page | 10 names | {each} | {} in a cluster | ratio",
        each * MEMBERS
    );
    let mut table = Table::new("milliseconds for a page after a change", &columns);
    for path in PAGES {
        let mut times = [const { Vec::new() }; 3];
        for round in 0..options.rounds.unwrap_or(21) {
            for ((server, engine), times) in servers.iter().zip(&mut times) {
                // A change invalidates the counts that the server has cached.
                let id = format!("f{round}");
                let name = "new.example.org";
                engine.control().run(container(&id, name));
                server.await_answer(name, HOST_ADDRESS)?;
                engine.control().destroy(&id);
                server.await_denial(name)?;
                // Wait as long as an open page does. Meanwhile the other members apply the change.
                pause(Duration::from_millis(100));
                let start = clock();
                server.get(path)?;
                times.push(milliseconds(start.elapsed()));
            }
        }
        let [few, many, most] = times.map(median);
        table.row(format!(
            "{path} | {few:.2} | {many:.2} | {most:.2} | {:.2}",
            most / few
        ));
    }
    table.print()
}

/// Compares the CPU time of queries with and without an open page and `top`, in alternating runs.
fn measure_queries(build: &PortolanBuild, options: &Options) -> anyhow::Result<()> {
    let count = options.names.unwrap_or(5_000);
    let (server, _engine) = start(build, 0..count, "")?;
    let queries = (0..count)
        .map(|number| Query::new(&names::owner(number), RecordType::A).encode())
        .collect::<anyhow::Result<Vec<_>>>()?;
    // An open page reloads about every five seconds.
    let seconds = options.milliseconds.unwrap_or(5_000).div_ceil(1_000);
    let cost = |is_watched| query_cost(&server, &queries, seconds, is_watched);
    cost(false)?;
    let mut ratios = Vec::new();
    for _ in 0..options.rounds.unwrap_or(9) {
        let alone = cost(false)?;
        ratios.push(cost(true)? / alone);
        // The server keeps recording names for five seconds after `top` exits.
        pause(Duration::from_secs(5));
    }
    let [lower, ratio, upper] = percentiles(ratios, [25, 50, 75]);
    let title = "CPU time of a query beside an open page and `top`";
    let mut table = Table::new(title, "ratio to the usual time | quartiles");
    table.row(format!("{ratio:.3} | {lower:.3} to {upper:.3}"));
    table.print()
}

/// Asks the server for the path of the socket over which `portolan top` reads.
fn socket_file(server: &MeasuredServer) -> anyhow::Result<String> {
    let address = SocketAddr::from_abstract_name(format!("portolan/{}", server.address.port()))?;
    HttpRequest::get("/socket-file")
        .send_over(UnixStream::connect_addr(&address)?)?
        .success()
}

/// Sends queries as fast as the server answers, and returns its CPU time per query in seconds.
fn query_cost(
    server: &MeasuredServer,
    queries: &[Vec<u8>],
    seconds: u32,
    is_watched: bool,
) -> anyhow::Result<f64> {
    let top = socket_file(server)?;
    let socket = server.connect()?;
    let before = server.processor_time()?;
    // The events of one run fit in the socket buffer, so they need not be read.
    let open_page = || {
        server.get("/")?;
        HttpRequest::get("/api/v1/events").open(server.http)
    };
    let _events = is_watched.then(open_page).transpose()?;
    load::send_all(&socket, &queries[..WINDOW])?;

    let mut queries = queries.iter().cycle();
    let mut answered = 0;
    for _ in 0..seconds {
        if is_watched {
            for path in TOP {
                HttpRequest::get(&format!("/api/v1/{path}"))
                    .send_over(UnixStream::connect(&top)?)?
                    .success()?;
            }
        }
        let until = clock() + Duration::from_secs(1);
        for query in queries.by_ref().take_while(|_| clock() < until) {
            load::receive_answers(&socket, 1, load::NOERROR)?;
            socket.send(query)?;
            answered += 1;
        }
    }
    Ok((server.processor_time()? - before).as_secs_f64() / f64::from(answered))
}

/// Starts a server whose containers have the names with these numbers, and waits until it serves
/// them. `properties` are added to `docker-cluster`.
fn start(
    build: &PortolanBuild,
    numbers: Range<u32>,
    properties: &str,
) -> anyhow::Result<(MeasuredServer, ContainerEngine)> {
    let last = names::owner(numbers.end - 1);
    let engine = ContainerEngine::with_names(numbers)?;
    let docker = engine.directive(&format!(
        "linger 0s\n unknown_action nxdomain\n {properties}"
    ));
    let directives = format!("health $HTTP\n prometheus $HTTP\n {docker}");
    let server = ServerCommand::portolan(build, ".", &directives).start()?;
    server.await_answer(&last, HOST_ADDRESS)?;
    Ok((server, engine))
}
