//! The time of every listing, at one size and at ten times that.

use std::net::{Ipv4Addr, UdpSocket};
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::ensure;
use hickory_proto::rr::RecordType;
use portolan_testkit::client::Query;
use portolan_testkit::http::HttpRequest;
use portolan_testkit::wait::clock;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::household::{TOKEN, send};
use crate::options::{Options, PortolanBuild};
use crate::servers::engine::{ContainerEngine, HOST_ADDRESS, container};
use crate::servers::{MeasuredServer, ServerCommand};
use crate::statistics::{median, milliseconds};
use crate::table::Table;

/// A kind of item, with everything that lists it.
struct Subject {
    name: &'static str,
    /// The larger number of items.
    count: u32,
    start: fn(&PortolanBuild, u32) -> anyhow::Result<ListedServer>,
    /// The commands, the routes of the API and the pages. All pages of a route are read.
    listings: &'static [&'static str],
}

/// A server, and what it needs while it runs.
struct ListedServer {
    server: MeasuredServer,
    _state: TempDir,
    _engine: Option<ContainerEngine>,
}

const RECORD_LISTINGS: &[&str] = &[
    "records",
    "records 7.example",
    "/api/v1/records",
    "/records",
    "/api/v1/sources",
    "/",
];

const SUBJECTS: [Subject; 8] = [
    Subject {
        name: "names in a hosts file",
        count: 200_000,
        start: with_hosts,
        listings: RECORD_LISTINGS,
    },
    Subject {
        name: "records of a zone",
        count: 200_000,
        start: with_zone,
        listings: RECORD_LISTINGS,
    },
    Subject {
        name: "dynamic records",
        count: 200_000,
        start: with_dynamic_zone,
        listings: &[
            "records",
            "record export example.org",
            "/api/v1/records",
            "/records",
        ],
    },
    Subject {
        name: "containers",
        count: 10_000,
        start: with_containers,
        listings: &[
            "containers",
            "records",
            "/api/v1/containers",
            "/containers",
            "/",
        ],
    },
    Subject {
        name: "rules",
        count: 50_000,
        start: with_rules,
        listings: &["block", "/api/v1/block/rules", "/block"],
    },
    Subject {
        name: "clients",
        count: 2_000,
        start: with_clients,
        listings: &[
            "clients",
            "client",
            "/api/v1/clients",
            "/api/v1/block/clients",
            "/clients",
        ],
    },
    Subject {
        name: "upstreams",
        count: 5_000,
        start: with_upstreams,
        listings: &["upstreams", "status", "/api/v1/upstreams", "/"],
    },
    Subject {
        name: "queries",
        count: 100_000,
        start: with_queries,
        listings: &["queries --limit 100000", "/api/v1/queries", "/queries"],
    },
];

/// The factor by which ten times the items may lengthen a listing.
const MAX_FACTOR: f64 = 20.0;

pub(super) fn measure(build: &PortolanBuild, options: &Options) -> anyhow::Result<()> {
    let mut table = Table::new(
        "listings",
        "items | listing | ms for a tenth | ms for all | factor",
    );
    table.note(format!(
        "Ten times the items may take {MAX_FACTOR} times as long."
    ));
    for subject in &SUBJECTS {
        let small = (subject.start)(build, subject.count / 10)?;
        let large = (subject.start)(build, subject.count)?;
        for listing in subject.listings {
            let time = |listed: &ListedServer| {
                let times: anyhow::Result<Vec<_>> = (0..options.rounds.unwrap_or(3))
                    .map(|_| time_listing(build, &listed.server, listing))
                    .collect();
                times.map(median)
            };
            let small_time = time(&small)?;
            let large_time = time(&large)?;
            let factor = large_time / small_time;
            let Subject { name, count, .. } = subject;
            let cells = format!(
                "{count} {name} | {listing} | {small_time:.1} | {large_time:.1} | {factor:.1}"
            );
            table.judged_row(&cells, factor <= MAX_FACTOR);
        }
    }
    table.print()
}

/// Returns the milliseconds of a command, of all pages of a route, or of a page of the console.
fn time_listing(
    build: &PortolanBuild,
    server: &MeasuredServer,
    listing: &str,
) -> anyhow::Result<f64> {
    let started = clock();
    if listing.starts_with("/api/") {
        read_all_pages(server, listing)?;
    } else if listing.starts_with('/') {
        send(server, HttpRequest::get(listing))?;
    } else {
        let output = Command::new(&build.path)
            .args(listing.split(' '))
            .args(["--at", &format!("portolan/{}", server.address.port())])
            .stdout(Stdio::null())
            .output()?;
        ensure!(
            output.stderr.is_empty() || output.status.success(),
            "{listing}: {output:?}"
        );
    }
    Ok(milliseconds(started.elapsed()))
}

fn read_all_pages(server: &MeasuredServer, route: &str) -> anyhow::Result<()> {
    let mut path = format!("{route}?limit=1000");
    loop {
        let page: Value = serde_json::from_str(&send(server, HttpRequest::get(&path))?)?;
        let Some(next) = page["next"].as_str() else {
            return Ok(());
        };
        let after: String = form_urlencoded::byte_serialize(next.as_bytes()).collect();
        path = format!("{route}?limit=1000&after={after}");
    }
}

/// Starts a server with `directives`, which may read the file `input`.
fn start(build: &PortolanBuild, directives: &str, input: &str) -> anyhow::Result<ListedServer> {
    let state = TempDir::new()?;
    let directives = format!("health $HTTP\n console {{\n token_file token\n}}\n {directives}");
    let server = ServerCommand::portolan(build, ".", &directives)
        .file("token", TOKEN)
        .file("input", input)
        .env("STATE_DIRECTORY", &state.path().to_string_lossy())
        .start()?;
    server.poll("the console", Duration::from_millis(50), || {
        server.get("/health").is_ok()
    })?;
    Ok(ListedServer {
        server,
        _state: state,
        _engine: None,
    })
}

fn address(number: u32) -> Ipv4Addr {
    Ipv4Addr::from(0x0a00_0000 + number)
}

fn lines(count: u32, line: impl Fn(u32) -> String) -> String {
    (1..=count).map(|number| line(number) + "\n").collect()
}

/// Starts a server that has the names `h1.example.org` to `hCOUNT.example.org`.
fn with_names(
    build: &PortolanBuild,
    count: u32,
    directives: &str,
    input: &str,
) -> anyhow::Result<ListedServer> {
    let listed = start(build, directives, input)?;
    listed
        .server
        .await_answer(&format!("h{count}.example.org"), address(count))?;
    Ok(listed)
}

fn zone_text(count: u32) -> String {
    let records = lines(count, |number| format!("h{number} A {}", address(number)));
    format!("@ 60 SOA ns admin 1 60 60 600 60\n@ NS ns.example.net.\n{records}")
}

fn with_hosts(build: &PortolanBuild, count: u32) -> anyhow::Result<ListedServer> {
    let text = lines(count, |number| {
        format!("{} h{number}.example.org", address(number))
    });
    with_names(build, count, "hosts input", &text)
}

fn with_zone(build: &PortolanBuild, count: u32) -> anyhow::Result<ListedServer> {
    with_names(build, count, "file input example.org", &zone_text(count))
}

fn with_dynamic_zone(build: &PortolanBuild, count: u32) -> anyhow::Result<ListedServer> {
    let directives = "dynupdate example.org {\n file input\n max_records 1000000\n}";
    with_names(build, count, directives, &zone_text(count))
}

fn with_containers(build: &PortolanBuild, count: u32) -> anyhow::Result<ListedServer> {
    let engine = ContainerEngine::start()?;
    for number in 1..=count {
        let id = format!("{number:012x}{:052x}", 0);
        engine
            .control()
            .put(container(&id, &format!("h{number}.example.org")));
    }
    let listed = start(build, &engine.directive(""), "")?;
    listed
        .server
        .await_answer(&format!("h{count}.example.org"), HOST_ADDRESS)?;
    listed.server.await_deferred_work();
    Ok(ListedServer {
        _engine: Some(engine),
        ..listed
    })
}

fn with_settings(
    build: &PortolanBuild,
    settings: impl Iterator<Item = Value>,
) -> anyhow::Result<ListedServer> {
    let listed = start(build, "blocklist\n querylog\n forward . 127.0.0.1:9", "")?;
    let settings: Vec<_> = settings.collect();
    let backup =
        json!({"format": "portolan-backup", "version": 1, "settings": settings, "zones": []});
    send(
        &listed.server,
        HttpRequest::new("POST", "/api/v1/restore").body(&backup.to_string()),
    )?;
    Ok(listed)
}

fn with_rules(build: &PortolanBuild, count: u32) -> anyhow::Result<ListedServer> {
    let rule =
        |number| json!({"key": format!("block/rule/n{number}.example.net."), "value": "deny"});
    with_settings(build, (0..count).map(rule))
}

fn with_clients(build: &PortolanBuild, count: u32) -> anyhow::Result<ListedServer> {
    let client = |number| {
        let value = json!({"ids": [address(number)], "group": "default"}).to_string();
        json!({"key": format!("client/c{number}"), "value": value})
    };
    with_settings(build, (0..count).map(client))
}

fn with_upstreams(build: &PortolanBuild, count: u32) -> anyhow::Result<ListedServer> {
    let line = |number| {
        format!(
            "forward z{number}.example {}:9",
            Ipv4Addr::from(0x7f01_0000 + number)
        )
    };
    start(build, &lines(count, line), "")
}

fn with_queries(build: &PortolanBuild, count: u32) -> anyhow::Result<ListedServer> {
    let listed = start(
        build,
        "querylog {\n max_size 64MiB\n}\n hosts input",
        "192.0.2.1 *.example.org",
    )?;
    let socket = UdpSocket::bind("127.0.0.1:0")?;
    socket.connect(listed.server.address)?;
    socket.set_read_timeout(Some(Duration::from_secs(5)))?;
    for number in 0..count {
        socket.send(&Query::new(&format!("h{number}.example.org"), RecordType::A).encode()?)?;
        socket.recv(&mut [0; 512])?;
    }
    listed.server.await_deferred_work();
    Ok(listed)
}
