//! The size and the search time of the query history, beside the query log of dnsmasq.

use std::fs;
use std::net::{Ipv4Addr, UdpSocket};
use std::path::Path;
use std::process::{Command, Output};

use anyhow::{Context as _, ensure};
use nix::sys::signal::Signal;
use portolan_testkit::wait::{TEST_TIMEOUT, clock};

use super::{
    DISK_PER_QUERY, ForwarderFactory, HISTORY_ENTRIES, MEMORY_PER_QUERY, ResourceResults,
    SEARCH_TIME, settled_bytes,
};
use crate::load::generator::QueryGenerator;
use crate::load::spec::NameSelection;
use crate::options::Options;
use crate::servers::features::{ForwarderFeature, HISTORY_DIRECTORY, LOG_FILE};
use crate::servers::{DNSMASQ, MeasuredServer, PORTOLAN};
use crate::statistics::{median, milliseconds};

/// Sends the same queries to both servers, and measures what they keep of them.
pub(super) fn measure(options: &Options) -> anyhow::Result<ResourceResults> {
    let factory = ForwarderFactory::new(options)?;
    let names = factory.names.count();
    let queries = f64::from(names) * f64::from(CLIENTS);
    let title = format!("the record of {names} names queried by each of {CLIENTS} clients");
    let mut results = ResourceResults::new(title);
    let start = |feature| -> anyhow::Result<MeasuredServer> {
        let server = factory.start(PORTOLAN, feature)?;
        query_from_each_client(&server, names)?;
        Ok(server)
    };
    let bare = start(None)?;
    let mut server = start(Some(ForwarderFeature::QueryHistory))?;
    let growth = settled_bytes(&server)? - settled_bytes(&bare)?;
    results.add(&server, MEMORY_PER_QUERY, growth / queries);
    let entries = server.metric("portolan_querylog_entries")?;
    results.add(&server, HISTORY_ENTRIES, entries);

    let build = options.first_build();
    let at = format!("portolan/{}", server.address.port());
    let search = |text: &str| {
        let arguments = ["queries", text, "--at", &at];
        Command::new(&build.path).args(arguments).output()
    };
    let (name, _) = factory.names.sample();
    let found = search(&name)?;
    let is_found = String::from_utf8_lossy(&found.stdout).contains(&name);
    ensure!(is_found, "the history lacks {name}: {found:?}");
    results.add(
        &server,
        SEARCH_TIME,
        median_milliseconds(|| search(ABSENT_TEXT))?,
    );

    // The last entries are stored at shutdown.
    server.process.signal(Signal::SIGTERM)?;
    server.process.wait()?;
    let stored = size_of_files(&server.process.directory().join(HISTORY_DIRECTORY))?;
    results.add(&server, DISK_PER_QUERY, stored as f64 / queries);

    if options.has_peer(DNSMASQ) {
        let server = factory.start(DNSMASQ, Some(ForwarderFeature::Log))?;
        query_from_each_client(&server, names)?;
        let log = server.process.directory().join(LOG_FILE);
        let grep = || {
            Command::new("grep")
                .args(["-c", ABSENT_TEXT])
                .arg(&log)
                .output()
        };
        results.add(&server, SEARCH_TIME, median_milliseconds(grep)?);
        results.add(
            &server,
            DISK_PER_QUERY,
            size_of_files(&log)? as f64 / queries,
        );
    }
    Ok(results)
}

/// Queries each name once from each client address, so that no query repeats another.
fn query_from_each_client(server: &MeasuredServer, names: u32) -> anyhow::Result<()> {
    let mut buffer = [0; 1500];
    for client in 1..=CLIENTS {
        let socket = UdpSocket::bind((Ipv4Addr::new(127, 0, 1, client), 0))?;
        socket.connect(server.address)?;
        socket.set_read_timeout(Some(TEST_TIMEOUT))?;
        let mut queries = QueryGenerator::new(NameSelection::Known(names), false);
        for _ in 0..names {
            queries.fill_one();
            socket.send(queries.octets())?;
            let length = socket.recv(&mut buffer)?;
            let is_answered = queries.is_expected(&buffer[..length]);
            ensure!(is_answered, "{} sent an error", server.name);
        }
    }
    Ok(())
}

/// Returns the median time that a search command takes from its start to its exit.
fn median_milliseconds(run: impl Fn() -> std::io::Result<Output>) -> anyhow::Result<f64> {
    let mut times = Vec::new();
    for _ in 0..SEARCHES {
        let start = clock();
        let output = run()?;
        times.push(milliseconds(start.elapsed()));
        // grep exits with 1 if nothing matches.
        let has_searched = output.status.success() || output.stdout == b"0\n";
        ensure!(has_searched, "the search failed: {output:?}");
    }
    Ok(median(times))
}

/// Returns the size of a file, or of all files below a directory, in bytes.
fn size_of_files(path: &Path) -> anyhow::Result<u64> {
    let metadata = fs::metadata(path).with_context(|| path.display().to_string())?;
    if !metadata.is_dir() {
        return Ok(metadata.len());
    }
    fs::read_dir(path)?
        .map(|entry| size_of_files(&entry?.path()))
        .sum()
}

const CLIENTS: u8 = 10;

/// The number of times that each search is repeated.
const SEARCHES: usize = 21;

/// A text that no name contains.
const ABSENT_TEXT: &str = "telemetry";
