//! An etcd server with `SkyDNS` keys, and the DNS servers that answer from it.

use std::io::{Seek as _, Write as _};
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, ensure};
use portolan_testkit::wait::eventually;

use super::{BenchServer, COREDNS, PORTOLAN, ServerCommand, ServerPlacement};
use crate::machine;
use crate::names::{NameSet, ZONE};
use crate::options::QueryBenchOptions;

/// Starts etcd and stores one key for each of `names`. Returns `None` if etcd or etcdctl is not
/// installed.
pub(crate) fn etcd(
    names: &NameSet,
    placement: ServerPlacement,
) -> anyhow::Result<Option<BenchServer>> {
    let Some(etcdctl) = machine::find_program("etcdctl") else {
        return Ok(None);
    };
    let (address, peer) = (placement.address(), placement.address());
    let command = ServerCommand {
        name: "etcd".to_owned(),
        program: "etcd".to_owned(),
        arguments: format!(
            "--name bench --data-dir data --max-txn-ops {KEYS_PER_TRANSACTION} \
             --listen-client-urls http://{address} --advertise-client-urls http://{address} \
             --listen-peer-urls http://{peer} --initial-advertise-peer-urls http://{peer} \
             --initial-cluster bench=http://{peer} --logger zap --log-level error"
        ),
        files: Vec::new(),
        address,
    };
    let Some(server) = command.start_if_installed(placement)? else {
        return Ok(None);
    };
    eventually(|| commit(&etcdctl, address, &[]))
        .with_context(|| format!("etcd does not start: {}", server.process.lines().join("\n")))?;
    let requests = names.etcd_requests();
    let requests: Vec<&str> = requests.split_inclusive('\n').collect();
    for requests in requests.chunks(KEYS_PER_TRANSACTION) {
        commit(&etcdctl, address, requests)?;
    }
    Ok(Some(server))
}

/// Starts the DNS server `name` with the `etcd` directive. Returns `None` for CoreDNS if it is not
/// selected or not installed.
pub(crate) fn etcd_reader(
    name: &str,
    etcd: &BenchServer,
    placement: ServerPlacement,
    options: &QueryBenchOptions,
) -> anyhow::Result<Option<BenchServer>> {
    let exact = if name == EXACT_PORTOLAN { "exact" } else { "" };
    let directive = format!("etcd {{\n endpoint http://{}\n {exact}\n }}", etcd.address);
    if name != COREDNS {
        let command = super::portolan::with_directives(name, &directive, placement, options)?;
        return command.start(placement).map(Some);
    }
    let Some(program) = machine::find_program(COREDNS).filter(|_| options.has_peer(COREDNS)) else {
        return Ok(None);
    };
    let address = placement.address();
    let (ip, port) = (address.ip(), address.port());
    let corefile = format!("{ZONE}:{port} {{\n bind {ip}\n {directive}\n}}\n");
    ServerCommand {
        name: COREDNS.to_owned(),
        program: "env".to_owned(),
        arguments: format!(
            "GOMAXPROCS={} '{}' -quiet -conf Corefile",
            placement.workers,
            program.display(),
        ),
        files: vec![("Corefile", corefile)],
        address,
    }
    .start(placement)
    .map(Some)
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

/// The report names of the servers that [`etcd_reader`] starts.
pub(crate) const ETCD_READERS: [&str; 3] = [PORTOLAN, EXACT_PORTOLAN, COREDNS];

/// The report name of Portolan with `etcd { exact }`.
const EXACT_PORTOLAN: &str = "portolan, exact";

/// The number of keys that are stored at once. They fit in etcd's request limit of 1.5 MiB.
const KEYS_PER_TRANSACTION: usize = 5_000;
