//! The memory of a server at rest, with names from a hosts file and from containers.
//!
//! Each server is queried before it is measured, so that memory for answering is included, and is
//! left to settle after the last change, so that temporary memory is freed.

use std::fs;
use std::net::Ipv4Addr;
use std::time::Duration;

use anyhow::ensure;
use hickory_proto::rr::RecordType;
use portolan_testkit::client::DnsClient;
use portolan_testkit::wait::pause;

use crate::names::{self, NameSet};
use crate::options::{Options, PortolanBuild};
use crate::servers::engine::{ContainerEngine, HOST_ADDRESS};
use crate::servers::{MeasuredServer, ServerCommand};
use crate::statistics::mebibytes;
use crate::table::Table;

/// The number of times that a hosts file is reloaded.
const RELOADS: u32 = 3;

/// The number of queries per transport.
const QUERIES: u32 = 200;

/// The time after which the temporary memory of a change has been freed.
const SETTLE_TIME: Duration = Duration::from_secs(2);

/// Measures servers with 10, 10,000 and 100,000 names, or with the number that the options give.
pub(super) fn measure(build: &PortolanBuild, options: &Options) -> anyhow::Result<()> {
    let columns = "names | source | anonymous MiB | resident MiB | peak MiB";
    let mut table = Table::new("memory at rest", columns);
    let command = |directive: &str| {
        let directives = format!("errors\n prometheus $HTTP\n {directive}");
        ServerCommand::portolan(build, ".", &directives)
    };
    for count in options
        .names
        .map_or_else(|| vec![10, 10_000, 100_000], |count| vec![count])
    {
        let hosts = NameSet::new(count).hosts();
        let last = names::owner(count - 1);
        let server = command("hosts hosts.txt")
            .file("hosts.txt", &hosts)
            .start()?;
        server.await_answer(&last, names::address(count - 1))?;
        table.row(row(&server, count, "hosts file")?);
        for number in 0..RELOADS {
            let name = format!("more{number}.example.org");
            let address = Ipv4Addr::new(192, 0, 2, 1);
            let path = server.process.directory().join("hosts.txt");
            fs::write(path, format!("{hosts}{address} {name}\n"))?;
            server.await_answer(&name, address)?;
        }
        table.row(row(&server, count, "hosts file, reloaded")?);
        drop(server);

        let engine = ContainerEngine::with_names(0..count)?;
        let server = command(&engine.directive("")).start()?;
        server.await_answer(&last, HOST_ADDRESS)?;
        table.row(row(&server, count, "containers")?);
    }
    table.print()
}

/// Sends queries, lets the memory settle, and returns the cells of the server's row.
fn row(server: &MeasuredServer, count: u32, source: &str) -> anyhow::Result<String> {
    for client in [
        DnsClient::udp(server.address),
        DnsClient::tcp(server.address),
    ] {
        for number in 0..QUERIES {
            let name = names::owner(number * 7919 % count);
            let response = client.query(&name, RecordType::A)?;
            ensure!(!response.answers.is_empty(), "{name} is not known");
        }
    }
    pause(SETTLE_TIME);
    Ok(format!(
        "{count} | {source} | {:.1} | {:.1} | {:.1}",
        mebibytes(server.process.anonymous_kib()?),
        mebibytes(server.process.resident_kib()?),
        mebibytes(server.process.peak_kib()?),
    ))
}
