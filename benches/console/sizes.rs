//! Measures page times on a small, a large and a very large server, alternating between them.

use std::path::Path;
use std::time::Duration;

use portolan_testkit::process::free_port;
use portolan_testkit::wait::pause;

use crate::quartiles;
use crate::server::ConsoleBenchServer;

/// The paths to measure.
const PATHS: [&str; 6] = [
    "/",
    "/api/v1/status",
    "/explain?name=app0-1.example.org",
    "/explain?name=apq1234-1.example.org",
    "/records",
    "/records?q=app0-",
];

/// The number of measurements per path and server.
const ROUNDS: u32 = 21;

/// Prints how long each page takes after a change.
pub(crate) fn measure(binary: &Path) -> anyhow::Result<()> {
    let small = ConsoleBenchServer::start(binary, 0..1, "")?;
    let large = ConsoleBenchServer::start(binary, 0..1_000, "")?;
    let (seed, mut members) = (free_port(), Vec::new());
    for number in 0..10 {
        let port = if number == 0 { seed } else { free_port() };
        let properties = format!(
            "cluster_enabled true\ncluster_bind_addr 127.0.0.1\ncluster_port {port}\n\
             cluster_seeds 127.0.0.1:{seed}\nnode_name host{number}"
        );
        members.push(ConsoleBenchServer::start(
            binary,
            number * 1_000..(number + 1) * 1_000,
            &properties,
        )?);
    }
    small.await_names(10)?;
    large.await_names(10_000)?;
    for member in &members {
        member.await_names(100_000)?;
    }
    let servers = [&small, &large, &members[0]];
    println!("\nmilliseconds after a change, median of {ROUNDS}; the 100,000 are of ten members");
    println!("  10 names    10,000   100,000     ratio        kB  page");
    for path in PATHS {
        let mut times = [const { Vec::new() }; 3];
        for round in 0..ROUNDS {
            for (server, times) in servers.iter().zip(&mut times) {
                server.change(round)?;
                // Wait as long as an open page does. Meanwhile the other members apply the change.
                pause(Duration::from_millis(100));
                times.push(server.time(path)?);
            }
        }
        let [few, many, most] = times.map(|times| quartiles(times)[1]);
        let (ratio, size) = (most / few, members[0].get(path)?.len().div_ceil(1_000));
        println!("{few:10.2}{many:10.2}{most:10.2}{ratio:10.2}{size:10}  {path}");
    }
    Ok(())
}
