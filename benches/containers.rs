//! What it costs the server that 1,000 containers start: with names from labels, and
//! with names by patterns.
//!
//! A server for each way to name them follows a fake engine of its own. The same
//! container starts in all engines, then the next one, so that whatever disturbs the
//! machine disturbs all servers. Only the ratio within a round counts; the median over all
//! rounds is beside the bar. `--binary PATH` measures another program, `--rounds N` is how
//! often.

use std::env;
use std::fs;
use std::net::Ipv4Addr;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context as _;
use anyhow::bail;
use hickory_proto::rr::RecordType;
use portolan_testkit::client::DnsClient;
use portolan_testkit::docker::FakeContainer;
use portolan_testkit::docker::FakeDocker;
use portolan_testkit::process;
use portolan_testkit::process::ProcessBuilder;
use portolan_testkit::process::TestProcess;
use tempfile::TempDir;

/// How many containers start.
const CONTAINERS: u32 = 1_000;

/// Between two of them; nobody starts a thousand at once.
const PAUSE: Duration = Duration::from_millis(1);

/// How many rounds there are, unless told otherwise.
const DEFAULT_ROUNDS: usize = 15;

/// What starting them may cost in terms of what it costs with labels alone.
const MAX_COST_RATIO: f64 = 1.1;

/// The ways to name containers, the one to compare with first: what they are called, their
/// properties, and the end of the names.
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

/// A way to name containers.
struct NamingScheme {
    /// What it is called.
    title: &'static str,
    /// Its properties of `docker-cluster`.
    properties: &'static str,
    /// What the names end in.
    end: &'static str,
    /// Whether it has to keep the bar.
    has_bar: bool,
}

/// How containers that run already are named, when it counts how soon that is done: each is
/// inspected.
const INSPECTED: NamingScheme = NamingScheme {
    title: "variables",
    properties: "names_of nginx-proxy",
    end: "proxied.test",
    has_bar: true,
};

/// How long it may take until the names of all containers are there, for a server that is
/// started when they run already.
const MAX_STARTUP_TIME: Duration = Duration::from_secs(2);

/// A server and its engine.
struct MeasuredServer {
    /// The server.
    process: TestProcess,
    /// Where it listens.
    address: SocketAddr,
    /// The engine.
    engine: FakeDocker,
    /// Where that listens.
    _directory: TempDir,
}

/// What arguments ask for.
struct ContainerBenchOptions {
    /// The program to measure.
    binary: PathBuf,
    /// How many rounds.
    rounds: usize,
}

/// Prints the measurements. Fails if a bar is missed.
#[expect(
    clippy::print_stdout,
    reason = "a benchmark reports on standard output"
)]
fn main() -> anyhow::Result<ExitCode> {
    let options = ContainerBenchOptions::parse(env::args().skip(1))?;
    // The engines'.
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

/// Starts all containers once. Gives the processor time that this takes for each way, in
/// milliseconds.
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
        process::pause(PAUSE);
    }
    for (site, scheme) in sites.iter().zip(&SCHEMES) {
        site.await_name(&format!("service-{CONTAINERS}.{}", scheme.end))?;
    }
    let after: Vec<Duration> = sites.iter().map(time).collect::<anyhow::Result<_>>()?;
    let spent = after.iter().zip(before);
    let spent = spent.map(|(after, before)| (*after - before).as_secs_f64() * 1_000.0);
    Ok(spent.collect())
}

/// Starts a server when all containers run. Gives the time until it has all names in their
/// variables, in milliseconds.
fn start(binary: &PathBuf) -> anyhow::Result<f64> {
    let started = process::clock();
    let site = MeasuredServer::start(binary, &INSPECTED, CONTAINERS)?;
    for number in 0..=CONTAINERS {
        site.await_name(&format!("service-{number}.{}", INSPECTED.end))?;
    }
    Ok(started.elapsed().as_secs_f64() * 1_000.0)
}

/// A container as Compose makes it, with a label and a variable for its name.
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

/// The value in the middle.
fn median(values: impl Iterator<Item = f64>) -> f64 {
    let mut values: Vec<f64> = values.collect();
    values.sort_unstable_by(f64::total_cmp);
    values[values.len() / 2]
}

// === impl Site ===

impl MeasuredServer {
    /// A server that names containers one way, and has seen the first one. That, and as many
    /// others, run already.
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

    /// Waits until a name is known.
    fn await_name(&self, name: &str) -> anyhow::Result<()> {
        let client = DnsClient::udp(self.address).timeout(Duration::from_millis(200));
        let is_known = || {
            let response = client.query(name, RecordType::A).ok()?;
            (!response.answers.is_empty()).then_some(())
        };
        // Not `wait_for`, whose rests would be measured.
        let begin = process::clock();
        while is_known().is_none() {
            if begin.elapsed() > process::TEST_TIMEOUT {
                bail!("{name} is not known: {}", self.process.lines().join("\n"));
            }
            process::pause(Duration::from_millis(5));
        }
        Ok(())
    }
}

// === impl Options ===

impl ContainerBenchOptions {
    /// Reads the command line.
    fn parse(arguments: impl Iterator<Item = String>) -> anyhow::Result<Self> {
        let mut options = Self {
            binary: env!("CARGO_BIN_EXE_portolan").into(),
            rounds: DEFAULT_ROUNDS,
        };
        // `cargo bench` adds this one to what it is given.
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
