//! An etcd server with SkyDNS keys, and the DNS servers that answer from it.

use std::io::{Seek as _, Write as _};
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, ensure};
use portolan_testkit::process::free_port;
use portolan_testkit::wait::eventually;

use super::{COREDNS, MeasuredServer, PORTOLAN, ServerCommand, ServerPlacement, peers};
use crate::machine;
use crate::names::{NameSet, ZONE};
use crate::options::PortolanBuild;

/// Starts etcd and stores one key for each of `names`.
pub(crate) fn start(names: &NameSet, placement: ServerPlacement) -> anyhow::Result<MeasuredServer> {
    let etcdctl = machine::find_program("etcdctl")?;
    let command = ServerCommand::outside("etcd", "etcd", placement)?;
    let address = command.address;
    let peer = SocketAddr::new(address.ip(), free_port());
    let arguments = format!(
        "--name bench --data-dir data --max-txn-ops {KEYS_PER_TRANSACTION} \
         --listen-client-urls http://{address} --advertise-client-urls http://{address} \
         --listen-peer-urls http://{peer} --initial-advertise-peer-urls http://{peer} \
         --initial-cluster bench=http://{peer} --logger zap --log-level error"
    );
    let server = command.arguments(&arguments).start()?;
    eventually(|| commit(&etcdctl, address, &[]))
        .with_context(|| format!("etcd does not start: {}", server.process.lines().join("\n")))?;
    let requests = names.etcd_requests();
    let requests: Vec<&str> = requests.split_inclusive('\n').collect();
    for requests in requests.chunks(KEYS_PER_TRANSACTION) {
        commit(&etcdctl, address, requests)?;
    }
    Ok(server)
}

/// Starts the DNS server `name`, one of [`READERS`], with the `etcd` directive.
pub(crate) fn start_reader(
    name: &str,
    build: &PortolanBuild,
    etcd: &MeasuredServer,
    placement: ServerPlacement,
) -> anyhow::Result<MeasuredServer> {
    let exact = if name == EXACT_PORTOLAN { "exact" } else { "" };
    let directive = format!("etcd {{\n endpoint http://{}\n {exact}\n }}", etcd.address);
    let command = match name {
        COREDNS => peers::coredns_without_corefile(name, placement)?.server_block(ZONE, &directive),
        _ => ServerCommand::compared_portolan(name, build, &directive, placement),
    };
    command.start()
}

/// Commits `requests`, which are lines of `etcdctl txn`, in one transaction.
fn commit(etcdctl: &Path, etcd: SocketAddr, requests: &[&str]) -> anyhow::Result<()> {
    // An empty line ends each part: the conditions, the requests, and the requests on failure.
    let mut input = tempfile::tempfile()?;
    write!(input, "\n{}\n\n", requests.concat())?;
    input.rewind()?;
    let output = Command::new(etcdctl)
        .env_clear()
        .args([
            "--command-timeout=1m",
            &format!("--endpoints={etcd}"),
            "txn",
        ])
        .stdin(input)
        .output()
        .context("cannot run etcdctl")?;
    ensure!(
        output.stdout.starts_with(b"SUCCESS"),
        "etcdctl failed: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(())
}

/// The report names of the servers that answer from etcd.
pub(crate) const READERS: [&str; 3] = [PORTOLAN, EXACT_PORTOLAN, COREDNS];

/// The report name of Portolan with `etcd { exact }`.
const EXACT_PORTOLAN: &str = "portolan, exact";

/// The number of keys that are stored at once. They fit in etcd's request limit of 1.5 MiB.
const KEYS_PER_TRANSACTION: usize = 5_000;
