//! A benchmark of resident memory with 10, 10,000 and 100,000 names, from a hosts file and from the
//! containers of a fake engine.
//!
//! Each server is queried before it is measured, so that memory for answering is included, and is
//! left to settle after the last change, so that temporary memory is freed. `--binary PATH`
//! measures another binary, such as the one in the image.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;
use std::{env, fs};

use anyhow::{Context as _, bail};
use hickory_proto::rr::RecordType;
use portolan_testkit::client::DnsClient;
use portolan_testkit::docker::{FakeContainer, FakeDocker};
use portolan_testkit::process::{ProcessBuilder, TestProcess};
use portolan_testkit::wait::eventually;
use portolan_testkit::{process, wait};
use tempfile::TempDir;

#[expect(
    clippy::print_stdout,
    reason = "a benchmark reports on standard output"
)]
fn main() -> anyhow::Result<()> {
    let binary = binary(env::args().skip(1))?;
    // The fake engine needs a runtime.
    let runtime = tokio::runtime::Runtime::new()?;
    let _entered = runtime.enter();
    println!("{}, MiB", binary.display());
    let columns = ["names", "resident", "anonymous", "file", "peak"];
    let columns = columns.map(|column| format!("{column:>10}")).concat();
    println!("{columns}  from");
    for names in SIZES {
        let hosts = HostsFileServer::start(&binary, names)?;
        println!("{}  hosts file", hosts.server.measure(names)?);
        if names > FEW {
            for number in 0..READS {
                hosts.change(number)?;
            }
            println!(
                "{}  the same, read {READS} times more",
                hosts.server.measure(names)?
            );
        }
        drop(hosts);
        let containers = ContainerServer::start(&binary, names)?;
        println!(
            "{}  containers of {FEW} names",
            containers.server.measure(names)?
        );
    }
    Ok(())
}

/// Returns the path of the binary to measure.
fn binary(arguments: impl Iterator<Item = String>) -> anyhow::Result<PathBuf> {
    // `cargo bench` appends `--bench` to the arguments.
    let mut arguments = arguments.filter(|argument| argument != "--bench");
    match (arguments.next().as_deref(), arguments.next()) {
        (None, _) => Ok(env!("CARGO_BIN_EXE_portolan").into()),
        (Some("--binary"), Some(path)) => {
            fs::canonicalize(&path).with_context(|| format!("no program at {path}"))
        }
        _ => bail!("usage: resident [--binary PATH]"),
    }
}

/// A running server whose memory is measured.
struct MeasuredServer {
    process: TestProcess,
    address: SocketAddr,
}

/// A measured server whose names come from a hosts file.
struct HostsFileServer {
    server: MeasuredServer,
    /// The initial contents of the hosts file.
    text: String,
}

/// A measured server whose names come from the containers of a fake engine.
struct ContainerServer {
    server: MeasuredServer,
    _engine: FakeDocker,
    /// The directory of the engine's socket.
    _directory: TempDir,
}

impl HostsFileServer {
    /// Starts a server and waits until it has loaded `names` names.
    fn start(binary: &PathBuf, names: u32) -> anyhow::Result<Self> {
        let lines = (0..names).map(|number| format!("{} {}\n", address(number), owner(number)));
        let text: String = lines.collect();
        let server = MeasuredServer::start(binary, "hosts hosts.txt", &text)?;
        server.await_name(&owner(names - 1))?;
        Ok(Self { server, text })
    }

    /// Rewrites the file with one extra name, and waits until the server has reloaded it.
    fn change(&self, number: u32) -> anyhow::Result<()> {
        let name = format!("more{number}.example.org");
        let file = self.server.process.directory().join("hosts.txt");
        fs::write(file, format!("{}192.0.2.1 {name}\n", self.text))?;
        self.server.await_name(&name)
    }
}

impl ContainerServer {
    /// Starts a server and waits until it has `names` names from containers.
    fn start(binary: &PathBuf, names: u32) -> anyhow::Result<Self> {
        let directory = TempDir::new()?;
        let engine = FakeDocker::start(directory.path().join("docker.sock"))?;
        for first in (0..names).step_by(FEW as usize) {
            let owners: Vec<String> = (first..first + FEW).map(owner).collect();
            let id = format!("{first:064x}");
            let container = FakeContainer::new(&id, "coredns.host.name", &owners.join(","));
            engine.control().put(container);
        }
        let stage = format!(
            "docker-cluster {{\n docker_socket unix://{}\n host_ip 192.0.2.7\n }}",
            engine.path().display()
        );
        let server = MeasuredServer::start(binary, &stage, "")?;
        server.await_name(&owner(names - 1))?;
        Ok(Self {
            server,
            _engine: engine,
            _directory: directory,
        })
    }
}

impl MeasuredServer {
    /// Starts a server with the directive `stage`, metrics and error logging.
    fn start(binary: &PathBuf, stage: &str, hosts: &str) -> anyhow::Result<Self> {
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, process::free_port()));
        let (ip, port) = (address.ip(), address.port());
        let corefile = format!(
            ".:{port} {{\n bind {ip}\n errors\n prometheus {ip}:{}\n {stage}\n}}\n",
            process::free_port()
        );
        let launch = ProcessBuilder::new(binary).corefile(&corefile);
        let process = launch.file("hosts.txt", hosts).start()?;
        Ok(Self { process, address })
    }

    /// Waits until `name` resolves.
    fn await_name(&self, name: &str) -> anyhow::Result<()> {
        let client = DnsClient::udp(self.address).timeout(Duration::from_millis(200));
        let is_known = || {
            let response = client.query(name, RecordType::A).ok()?;
            (!response.answers.is_empty()).then_some(())
        };

        eventually(is_known)
            .with_context(|| format!("{name} is not known: {}", self.process.lines().join("\n")))
    }

    /// Sends queries, lets memory settle, and returns a table row with the memory use.
    fn measure(&self, names: u32) -> anyhow::Result<String> {
        for client in [DnsClient::udp(self.address), DnsClient::tcp(self.address)] {
            for number in 0..QUERIES {
                let name = owner(number * 7919 % names);
                let response = client.query(&name, RecordType::A)?;
                anyhow::ensure!(!response.answers.is_empty(), "{name} is not known");
            }
        }
        wait::pause(SETTLE_TIME);
        let path = format!("/proc/{}/smaps_rollup", self.process.pid());
        let text = fs::read_to_string(path)?;
        let resident = kib(&text, "Rss:")?;
        let anonymous = kib(&text, "Anonymous:")?;
        let peak = self.process.peak_kib()?;
        let columns = [resident, anonymous, resident - anonymous, peak];
        let columns = columns.map(|kib| format!("{:>8}.{}", kib / 1024, kib % 1024 * 10 / 1024));
        Ok(format!("{names:>10}{}", columns.concat()))
    }
}

/// Parses a field of `smaps_rollup` (proc(5)), in KiB.
fn kib(text: &str, field: &str) -> anyhow::Result<u64> {
    let line = text.lines().find_map(|line| line.strip_prefix(field));
    let value = line.and_then(|line| line.split_whitespace().next());
    value
        .with_context(|| format!("no {field}"))?
        .parse()
        .with_context(|| format!("{field} is no number"))
}

/// Returns host name `number`.
fn owner(number: u32) -> String {
    format!("host{number:07}.bench.example.org")
}

/// Returns the address of host `number`.
fn address(number: u32) -> Ipv4Addr {
    Ipv4Addr::from(0x0a00_0000 + number)
}

/// The number of names in the smallest measurement, and per container.
const FEW: u32 = 10;

/// The numbers of names to measure.
const SIZES: [u32; 3] = [FEW, 10_000, 100_000];

/// The number of times that a hosts file is reloaded.
const READS: u32 = 3;

/// The number of queries per transport.
const QUERIES: u32 = 200;

/// The time after which the temporary memory of a change has been freed.
const SETTLE_TIME: Duration = Duration::from_secs(2);
