//! The cost of a round of Home Assistant's requests, on two members with 90 days of statistics.

use std::fs;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use anyhow::Context as _;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use portolan_testkit::http::HttpRequest;
use portolan_testkit::process::free_port;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::household::{TOKEN, ask, send, statistics_file};
use crate::options::{Options, PortolanBuild};
use crate::servers::{MeasuredServer, ServerCommand};
use crate::statistics::{milliseconds, percentiles};
use crate::table::Table;

/// The requests for the switches, which Home Assistant makes every 10 seconds, and then those for the
/// sensors and for updates, which it makes every 5 minutes.
const REQUESTS: [(&str, &str); 9] = [
    ("GET", "status"),
    ("GET", "filtering/status"),
    ("GET", "parental/status"),
    ("GET", "querylog/config"),
    ("GET", "safebrowsing/status"),
    ("GET", "safesearch/status"),
    ("GET", "stats"),
    ("GET", "filtering/status"),
    ("POST", "version.json"),
];

const PASSWORD: &str = "correct horse";

/// For a busy home and for the limits, the number of client addresses in the statistics, and of
/// different names that each member has just been asked for.
const SIZES: [(u32, u32); 2] = [(100, 300), (2_000, 2_000)];

pub(super) fn measure(build: &PortolanBuild, options: &Options) -> anyhow::Result<()> {
    SIZES
        .into_iter()
        .try_for_each(|(clients, names)| measure_size(build, options, clients, names))
}

fn measure_size(
    build: &PortolanBuild,
    options: &Options,
    clients: u32,
    names: u32,
) -> anyhow::Result<()> {
    let seed = free_port();
    let states = [TempDir::new()?, TempDir::new()?];
    for state in &states {
        fs::create_dir(state.path().join("querylog"))?;
        fs::write(
            state.path().join("querylog/statistics"),
            statistics_file(clients)?,
        )?;
    }
    let members = [
        start(build, &states[0], seed, seed)?,
        start(build, &states[1], free_port(), seed)?,
    ];
    members[0].poll("the other member", Duration::from_millis(50), || {
        let page = members[0].get("/cluster");
        page.is_ok_and(|page| page.contains("2 members are in sync"))
    })?;
    let password = json!({"password": PASSWORD}).to_string();
    send(
        &members[0],
        HttpRequest::new("POST", "/api/v1/password").body(&password),
    )?;
    let added = send(
        &members[0],
        HttpRequest::new("POST", "/api/v1/tokens/add?name=bench"),
    )?;
    let added: Value = serde_json::from_str(&added)?;
    for member in &members {
        let socket = member.connect()?;
        (0..names).try_for_each(|number| ask(&socket, &format!("n{number}.ads.test")))?;
    }

    let mut table = Table::new(
        &format!(
            "a round of Home Assistant's requests, with {clients} clients and {names} recent names"
        ),
        "requests | credentials | ms of processor time on both members | 90th percentile | files changed",
    );
    let token = added["token"].as_str().context("no token")?;
    for requests in [&REQUESTS[..6], &REQUESTS] {
        for (kind, secret) in [("token", token), ("password", PASSWORD)] {
            let before = list_files(&states)?;
            let rounds =
                (0..options.rounds.unwrap_or(21)).map(|_| round(&members, requests, secret));
            let [median, high] = percentiles(rounds.collect::<anyhow::Result<Vec<_>>>()?, [50, 90]);
            let after = list_files(&states)?;
            let changed = after.iter().filter(|file| !before.contains(file)).count();
            table.row(format!(
                "{} | {kind} | {median:.1} | {high:.1} | {changed}",
                requests.len()
            ));
        }
    }
    table.print()
}

fn start(
    build: &PortolanBuild,
    state: &TempDir,
    port: u16,
    seed: u16,
) -> anyhow::Result<MeasuredServer> {
    let directives = format!(
        "health $HTTP\n console {{\n token_file token\n}}\n blocklist ads.txt\n querylog {{\n max_age 2160h\n}}\n \
         docker-cluster {{\n docker_socket off\n host_ip 192.0.2.5\n fallthrough\n cluster_enabled true\n \
         cluster_secret_file token\n cluster_bind_addr 127.0.0.1\n cluster_port {port}\n \
         cluster_seeds 127.0.0.1:{seed}\n node_name host{port}\n}}\n forward . 127.0.0.1:{}",
        free_port()
    );
    ServerCommand::portolan(build, ".", &directives)
        .file("token", TOKEN)
        .file("ads.txt", "||ads.test^\n")
        .env("STATE_DIRECTORY", &state.path().to_string_lossy())
        .start()
}

/// Sends the requests to the first member, and returns the processor time of both, in milliseconds.
fn round(
    members: &[MeasuredServer],
    requests: &[(&str, &str)],
    secret: &str,
) -> anyhow::Result<f64> {
    let time = || {
        members
            .iter()
            .map(MeasuredServer::processor_time)
            .sum::<anyhow::Result<Duration>>()
    };
    let field = format!(
        "Authorization: Basic {}",
        STANDARD.encode(format!("user:{secret}"))
    );
    let before = time()?;
    for (method, route) in requests {
        let request = HttpRequest::new(method, &format!("/control/{route}")).fields(&[&field]);
        request.send_to(members[0].http)?.success()?;
    }
    Ok(milliseconds(time()?.saturating_sub(before)))
}

/// Returns the path and the time of the last change of everything in the state directories.
fn list_files(states: &[TempDir]) -> anyhow::Result<Vec<(PathBuf, SystemTime)>> {
    let mut files = Vec::new();
    let mut next: Vec<_> = states.iter().map(|state| state.path().to_owned()).collect();
    while let Some(path) = next.pop() {
        if path.is_dir() {
            for entry in fs::read_dir(&path)? {
                next.push(entry?.path());
            }
        }
        let modified = path.metadata()?.modified()?;
        files.push((path, modified));
    }
    Ok(files)
}
