//! The resident memory of the static binary, without a memory limit.

use std::fs::{self, File};
use std::net::Ipv4Addr;

use anyhow::ensure;
use hickory_proto::rr::RecordType;
use nix::fcntl::{PosixFadviseAdvice, posix_fadvise};
use portolan_testkit::client::DnsClient;
use portolan_testkit::netns::NetworkNamespace;
use portolan_testkit::process::{ProcessBuilder, TestProcess};
use tempfile::TempDir;

use crate::support::static_binary;

/// Starts a copy of the static binary in a network of its own, from which no forwarded query can leave.
fn start(
    directory: &TempDir,
    prepare: impl FnOnce(ProcessBuilder) -> ProcessBuilder,
) -> anyhow::Result<TestProcess> {
    // A file that was just written may be cached in pieces of 2 MiB, which count as resident as a whole.
    let copy = directory.path().join("portolan");
    fs::copy(static_binary()?, &copy)?;
    let file = File::open(&copy)?;
    file.sync_all()?;
    posix_fadvise(&file, 0, 0, PosixFadviseAdvice::POSIX_FADV_DONTNEED)?;

    let command = format!("ip link set lo up && exec {}", copy.display());
    let builder = ProcessBuilder::program("unshare")?.args(["--net", "/bin/sh", "-c", &command]);
    let process = prepare(builder).start()?;
    process.wait_for_line("Portolan-")?;
    Ok(process)
}

fn ensure_peak_within(process: &TestProcess, max_mib: u64) -> anyhow::Result<()> {
    let peak_kib = process.peak_kib()?;
    ensure!(peak_kib <= max_mib << 10, "the peak is {peak_kib} KiB");
    Ok(())
}

#[test]
#[ignore = "needs the static binary: just test-packaged"]
fn the_start_maps_only_the_code_that_it_uses() -> anyhow::Result<()> {
    let directory = TempDir::new()?;
    let process = start(&directory, |builder| builder)?;
    // With the functions in the compiler's order, it is about twice as much.
    ensure_peak_within(&process, 16)
}

#[test]
#[ignore = "needs the static binary: just test-packaged"]
fn a_large_hosts_file_takes_little_more_memory_than_its_table() -> anyhow::Result<()> {
    let text: String = (0..500_000)
        .map(|number| {
            let address = Ipv4Addr::from_bits(10 << 24 | number);
            format!("{address} host{number}.example.org\n")
        })
        .collect();
    let directory = TempDir::new()?;
    let process = start(&directory, |builder| {
        builder
            .corefile(".:53 {\nhosts large\n}\n")
            .file("large", &text)
    })?;
    let network = NetworkNamespace::of_process(process.pid())?;
    process.eventually(|| {
        let client = DnsClient::udp((Ipv4Addr::LOCALHOST, 53).into());
        let response = network.enter(|| client.query("host499999.example.org", RecordType::A))?;
        ensure!(!response.answers.is_empty(), "the file is not loaded");
        Ok(())
    })?;
    ensure_peak_within(&process, 100)
}
