//! A benchmark of the CPU cost of 1,000 container starts, with names from labels and from patterns.
//!
//! Each naming scheme has its own server and fake engine. Each container starts in all engines
//! before the next one, so that noise on the machine affects all servers equally. Only the ratio
//! within a round is used; the report shows its median next to the target. `--binary PATH` measures
//! another binary, and `--rounds N` sets the number of rounds.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;
use std::{env, fs};

use anyhow::{Context as _, bail};
use hickory_proto::rr::RecordType;
use portolan_testkit::client::DnsClient;
use portolan_testkit::docker::{FakeContainer, FakeDocker};
use portolan_testkit::process::{ProcessBuilder, TestProcess};
use portolan_testkit::wait::TEST_TIMEOUT;
use portolan_testkit::{process, wait};
use tempfile::TempDir;

/// The number of containers to start.
const CONTAINERS: u32 = 1_000;

/// The pause between two container starts, since real containers do not start all at once.
const PAUSE: Duration = Duration::from_millis(1);

const DEFAULT_ROUNDS: usize = 15;

/// The highest acceptable cost, relative to the cost with labels alone.
const MAX_COST_RATIO: f64 = 1.1;

/// The naming schemes to measure. The first is the baseline.
const SCHEMES: [NamingScheme; 4] = [
    NamingScheme {
        title: "labels alone",
        properties: "label app.name",
        end: "label.test",
        has_bar: false,
    },
    NamingScheme {
        title: "a pattern instead",
        properties: "label none\n names {service}.{project}.test",
        end: "shop.test",
        has_bar: true,
    },
    NamingScheme {
        title: "three patterns instead",
        properties: "label none\n names {service}.{project}.test {container}.c.test {name}.n.test",
        end: "shop.test",
        has_bar: false,
    },
    NamingScheme {
        title: "labels and a pattern",
        properties: "label app.name\n names {service}.{project}.test",
        end: "shop.test",
        has_bar: true,
    },
];

/// A `docker-cluster` configuration that gives containers their names.
struct NamingScheme {
    /// The label in the report.
    title: &'static str,
    /// The `docker-cluster` properties.
    properties: &'static str,
    /// The suffix of the generated names.
    end: &'static str,
    /// Whether `MAX_COST_RATIO` applies.
    has_bar: bool,
}

/// The naming scheme for the startup measurement. It requires inspecting each container.
const INSPECTED: NamingScheme = NamingScheme {
    title: "variables",
    properties: "names_of nginx-proxy",
    end: "proxied.test",
    has_bar: true,
};

/// The target for the time until a new server has the names of all running containers.
const MAX_STARTUP_TIME: Duration = Duration::from_secs(2);

/// A server under measurement, with its fake Docker Engine.
struct MeasuredServer {
    process: TestProcess,
    address: SocketAddr,
    engine: FakeDocker,
    /// The directory of the engine's socket.
    _directory: TempDir,
}

/// The command-line options of the container benchmark.
struct ContainerBenchOptions {
    /// The binary to measure.
    binary: PathBuf,
    rounds: usize,
}

/// Prints the measurements, and fails if a target is missed.
#[expect(
    clippy::print_stdout,
    reason = "a benchmark reports on standard output"
)]
fn main() -> anyhow::Result<ExitCode> {
    let options = ContainerBenchOptions::parse(env::args().skip(1))?;
    // The fake engines need a runtime.
    let runtime = tokio::runtime::Runtime::new()?;
    let _entered = runtime.enter();
    let rounds = (0..options.rounds).map(|_| round(&options.binary));
    let rounds: Vec<Vec<f64>> = rounds.collect::<anyhow::Result<_>>()?;
    println!(
        "{}, {CONTAINERS} containers, {} rounds",
        options.binary.display(),
        rounds.len()
    );
    println!("{:>10}{:>10}{:>10}  names by", "ms", "ratio", "bar");
    let mut is_kept = true;
    for (number, scheme) in SCHEMES.iter().enumerate() {
        let milliseconds = median(rounds.iter().map(|round| round[number]));
        let ratio = median(rounds.iter().map(|round| round[number] / round[0]));
        let bar = match scheme.has_bar {
            true => format!("{MAX_COST_RATIO:.2}"),
            false => "-".to_owned(),
        };
        is_kept &= !scheme.has_bar || ratio <= MAX_COST_RATIO;
        println!(
            "{milliseconds:>10.1}{ratio:>10.3}{bar:>10}  {}",
            scheme.title
        );
    }
    let starts = (0..options.rounds).map(|_| start(&options.binary));
    let starts: Vec<f64> = starts.collect::<anyhow::Result<_>>()?;
    let slow = median(starts.into_iter());
    println!(
        "{slow:.0} ms from the start to {CONTAINERS} names in variables (bar: {MAX_STARTUP_TIME:?})"
    );
    is_kept &= slow <= MAX_STARTUP_TIME.as_secs_f64() * 1_000.0;
    Ok(match is_kept {
        true => ExitCode::SUCCESS,
        false => ExitCode::FAILURE,
    })
}

/// Starts all containers once, and returns the CPU time for each naming scheme in milliseconds.
fn round(binary: &PathBuf) -> anyhow::Result<Vec<f64>> {
    let sites = SCHEMES
        .iter()
        .map(|scheme| MeasuredServer::start(binary, scheme, 0));
    let sites: Vec<MeasuredServer> = sites.collect::<anyhow::Result<_>>()?;
    let time = |site: &MeasuredServer| site.process.processor_time();
    let before: Vec<Duration> = sites.iter().map(time).collect::<anyhow::Result<_>>()?;
    for number in 1..=CONTAINERS {
        for site in &sites {
            site.engine.control().run(container(number));
        }
        wait::pause(PAUSE);
    }
    for (site, scheme) in sites.iter().zip(&SCHEMES) {
        site.await_name(&format!("service-{CONTAINERS}.{}", scheme.end))?;
    }
    let after: Vec<Duration> = sites.iter().map(time).collect::<anyhow::Result<_>>()?;
    let spent = after.iter().zip(before);
    let spent = spent.map(|(after, before)| (*after - before).as_secs_f64() * 1_000.0);
    Ok(spent.collect())
}

/// Starts a server while all containers are running, and returns the milliseconds until it serves
/// all their names.
fn start(binary: &PathBuf) -> anyhow::Result<f64> {
    let started = wait::clock();
    let site = MeasuredServer::start(binary, &INSPECTED, CONTAINERS)?;
    for number in 0..=CONTAINERS {
        site.await_name(&format!("service-{number}.{}", INSPECTED.end))?;
    }
    Ok(started.elapsed().as_secs_f64() * 1_000.0)
}

/// Returns a container as Compose creates it, with its name in both a label and a variable.
fn container(number: u32) -> FakeContainer {
    let service = format!("service-{number}");
    let mut container = FakeContainer::new(
        &format!("{number:064x}"),
        "app.name",
        &format!("{service}.label.test"),
    );
    container.name = format!("shop-{service}-1");
    for (key, value) in [
        ("config-hash", format!("{number:064x}").as_str()),
        ("container-number", "1"),
        ("depends_on", ""),
        ("image", &format!("sha256:{number:064x}")),
        ("oneoff", "False"),
        ("project", "shop"),
        ("project.config_files", "/srv/shop/compose.yaml"),
        ("project.working_dir", "/srv/shop"),
        ("service", &service),
        ("version", "2.29.1"),
    ] {
        container = container.with(&format!("com.docker.compose.{key}"), value);
    }
    container.with_variable(&format!("VIRTUAL_HOST={service}.{}", INSPECTED.end))
}

fn median(values: impl Iterator<Item = f64>) -> f64 {
    let mut values: Vec<f64> = values.collect();
    values.sort_unstable_by(f64::total_cmp);
    values[values.len() / 2]
}

impl MeasuredServer {
    /// Starts a server for a naming scheme, with `others` + 1 containers already running, and waits
    /// until it serves the first.
    fn start(binary: &PathBuf, scheme: &NamingScheme, others: u32) -> anyhow::Result<Self> {
        let directory = TempDir::new()?;
        let engine = FakeDocker::start(directory.path().join("docker.sock"))?;
        for number in 0..=others {
            engine.control().put(container(number));
        }
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, process::free_port()));
        let corefile = format!(
            ".:{} {{\n bind {}\n docker-cluster {{\n docker_socket unix://{}\n host_ip 192.0.2.7\n \
             {}\n }}\n}}\n",
            address.port(),
            address.ip(),
            engine.path().display(),
            scheme.properties
        );
        let process = ProcessBuilder::new(binary).corefile(&corefile).start()?;
        let site = Self {
            process,
            address,
            engine,
            _directory: directory,
        };
        site.await_name(&format!("service-0.{}", scheme.end))?;
        Ok(site)
    }

    /// Waits until `name` resolves.
    fn await_name(&self, name: &str) -> anyhow::Result<()> {
        let client = DnsClient::udp(self.address).timeout(Duration::from_millis(200));
        let is_known = || {
            let response = client.query(name, RecordType::A).ok()?;
            (!response.answers.is_empty()).then_some(())
        };
        // Avoid `eventually`, whose pauses would distort the measurement.
        let begin = wait::clock();
        while is_known().is_none() {
            if begin.elapsed() > TEST_TIMEOUT {
                bail!("{name} is not known: {}", self.process.lines().join("\n"));
            }
            wait::pause(Duration::from_millis(5));
        }
        Ok(())
    }
}

impl ContainerBenchOptions {
    fn parse(arguments: impl Iterator<Item = String>) -> anyhow::Result<Self> {
        let mut options = Self {
            binary: env!("CARGO_BIN_EXE_portolan").into(),
            rounds: DEFAULT_ROUNDS,
        };
        // `cargo bench` appends `--bench` to the arguments.
        let mut arguments = arguments.filter(|argument| argument != "--bench");
        while let Some(option) = arguments.next() {
            let value = arguments.next().context("an option without a value")?;
            match option.as_str() {
                "--binary" => {
                    options.binary = fs::canonicalize(&value)
                        .with_context(|| format!("no program at {value}"))?;
                }
                "--rounds" => options.rounds = value.parse().context("--rounds")?,
                _ => bail!("usage: containers [--binary PATH] [--rounds N]"),
            }
        }
        anyhow::ensure!(options.rounds > 0, "--rounds 0 measures nothing");
        Ok(options)
    }
}
