//! The CPU time of 1,000 container starts, with names from labels and from patterns, the time until
//! a name appears, and the memory that the containers take.
//!
//! Each naming scheme has its own server and fake engine. Each container starts in all engines
//! before the next one, so that noise on the machine affects all servers equally. Only the ratio
//! within a round is used.

use std::time::Duration;

use portolan_testkit::docker::FakeContainer;
use portolan_testkit::wait::{clock, pause};

use crate::options::{Options, PortolanBuild};
use crate::servers::engine::{ContainerEngine, HOST_ADDRESS};
use crate::servers::{MeasuredServer, ServerCommand};
use crate::statistics::{median, megabytes, microseconds, milliseconds};
use crate::table::Table;

/// A `docker-cluster` configuration that gives containers their names.
struct NamingScheme {
    title: &'static str,
    properties: &'static str,
    /// The suffix of the generated names.
    suffix: &'static str,
    /// The highest acceptable cost, relative to the cost with labels alone.
    target: Option<f64>,
}

/// The naming schemes to measure. The first is the baseline.
const SCHEMES: [NamingScheme; 4] = [
    NamingScheme {
        title: "labels",
        properties: "label app.name",
        suffix: "label.test",
        target: None,
    },
    NamingScheme {
        title: "one pattern",
        properties: "label none\n names {service}.{project}.test",
        suffix: "shop.test",
        target: Some(1.1),
    },
    NamingScheme {
        title: "three patterns",
        properties: "label none\n names {service}.{project}.test {container}.c.test {name}.n.test",
        suffix: "shop.test",
        target: None,
    },
    NamingScheme {
        title: "labels and one pattern",
        properties: "label app.name\n names {service}.{project}.test",
        suffix: "shop.test",
        target: Some(1.1),
    },
];

/// The pause between two container starts, since real containers do not start all at once.
const PAUSE: Duration = Duration::from_millis(1);

/// The target for the time until a new server has the names in the variables of all containers.
const MAX_STARTUP_MILLISECONDS: f64 = 2_000.0;

/// The target for the highest resident memory of a server with all containers.
pub(super) const MAX_MEGABYTES: f64 = 50.0;

/// The number of further containers whose start is timed in each round.
const TIMED_STARTS: u32 = 50;

/// The pause before a timed start. A change that closely follows another waits for the next batch.
const TIMED_START_PAUSE: Duration = Duration::from_millis(25);

/// Measures each binary in turn.
pub(super) fn run(options: &Options) -> anyhow::Result<()> {
    options.run_builds(measure)
}

/// Prints the measurements, and fails if a target is missed.
fn measure(build: &PortolanBuild, options: &Options) -> anyhow::Result<()> {
    let count = options.names.unwrap_or(1_000);
    let mut rounds = Vec::new();
    let mut startups = Vec::new();
    let mut arrivals = Vec::new();
    for _ in 0..options.rounds.unwrap_or(15) {
        rounds.push(start_containers(build, count)?);
        startups.push(startup_milliseconds(build, count)?);
        arrivals.push(time_arrivals(build, count)?);
    }
    let columns = "source of the names | ms | ratio | target | ";
    let mut table = Table::new(&format!("CPU time of {count} container starts"), columns);
    for (index, scheme) in SCHEMES.iter().enumerate() {
        let time = median(rounds.iter().map(|round| round[index]));
        let ratio = median(rounds.iter().map(|round| round[index] / round[0]));
        let cells = format!("{} | {time:.1} | {ratio:.3}", scheme.title);
        match scheme.target {
            Some(most) => table.judged_row(&format!("{cells} | {most}"), ratio <= most),
            None => table.row(format!("{cells} | | ")),
        }
    }
    let result = table.print();

    let title =
        format!("from the server's start to the names in the variables of {count} containers");
    let mut table = Table::new(&title, "ms | target | ");
    let time = median(startups);
    let cells = format!("{time:.0} | {MAX_STARTUP_MILLISECONDS}");
    table.judged_row(&cells, time <= MAX_STARTUP_MILLISECONDS);
    let result = table.print().and(result);

    let title = format!("a server with {count} labelled containers");
    let mut table = Table::new(&title, "measure | value | target | ");
    let [listed, started, peak] = [0, 1, 2].map(|at| median(arrivals.iter().map(|it| it[at])));
    table.row(format!(
        "ms from its start to their names | {listed:.1} | | "
    ));
    table.row(format!(
        "µs from a container's start to its name | {started:.0} | | "
    ));
    let cells = format!("MB resident at the peak | {peak:.1} | {MAX_MEGABYTES}");
    table.judged_row(&cells, peak <= MAX_MEGABYTES);
    table.print().and(result)
}

/// Returns the milliseconds until a new server has the names of all running containers, the median
/// microseconds until it has the name of a further one, and its highest resident memory in MB.
fn time_arrivals(build: &PortolanBuild, count: u32) -> anyhow::Result<[f64; 3]> {
    let started = clock();
    let (server, engine) = start(build, "label app.name\n unknown_action nxdomain", count)?;
    let await_name = |number: u32| {
        let name = format!("service-{number}.label.test");
        server.poll(&name, Duration::ZERO, || {
            server.resolves(&name, HOST_ADDRESS)
        })
    };
    await_name(count)?;
    let listed = milliseconds(started.elapsed());
    let mut delays = Vec::new();
    for number in count + 1..=count + TIMED_STARTS {
        pause(TIMED_START_PAUSE);
        let container = container(number);
        let started = clock();
        engine.control().run(container);
        await_name(number)?;
        delays.push(microseconds(started.elapsed()));
    }
    Ok([
        listed,
        median(delays),
        megabytes(server.process.peak_kib()?),
    ])
}

/// Starts all containers once, and returns the CPU time for each naming scheme in milliseconds.
fn start_containers(build: &PortolanBuild, count: u32) -> anyhow::Result<Vec<f64>> {
    let mut all = Vec::new();
    for scheme in &SCHEMES {
        let (server, engine) = start(build, scheme.properties, 0)?;
        server.await_answer(&format!("service-0.{}", scheme.suffix), HOST_ADDRESS)?;
        all.push((server, engine));
    }
    let times = || -> anyhow::Result<Vec<_>> {
        all.iter()
            .map(|(server, _)| server.processor_time())
            .collect()
    };
    let before = times()?;
    for number in 1..=count {
        for (_, engine) in &all {
            engine.control().run(container(number));
        }
        pause(PAUSE);
    }
    for ((server, _), scheme) in all.iter().zip(&SCHEMES) {
        server.await_answer(&format!("service-{count}.{}", scheme.suffix), HOST_ADDRESS)?;
    }
    let pairs = times()?.into_iter().zip(before);
    Ok(pairs
        .map(|(after, before)| milliseconds(after - before))
        .collect())
}

/// Returns the time until a new server has the names in the variables of all running containers,
/// for which it must inspect each.
fn startup_milliseconds(build: &PortolanBuild, count: u32) -> anyhow::Result<f64> {
    let started = clock();
    let (server, _engine) = start(build, "names_of nginx-proxy", count)?;
    for number in 0..=count {
        server.await_answer(&format!("service-{number}.proxied.test"), HOST_ADDRESS)?;
    }
    Ok(milliseconds(started.elapsed()))
}

/// Starts a server while the containers up to number `last` are running.
fn start(
    build: &PortolanBuild,
    properties: &str,
    last: u32,
) -> anyhow::Result<(MeasuredServer, ContainerEngine)> {
    let engine = ContainerEngine::start()?;
    for number in 0..=last {
        engine.control().put(container(number));
    }
    let server = ServerCommand::portolan(build, ".", &engine.directive(properties)).start()?;
    Ok((server, engine))
}

/// Returns a container as Compose creates it, with its name in both a label and a variable.
fn container(number: u32) -> FakeContainer {
    let id = format!("{number:064x}");
    let service = format!("service-{number}");
    let mut container = FakeContainer::new(&id, "app.name", &format!("{service}.label.test"));
    container.name = format!("shop-{service}-1");
    for (key, value) in [
        ("config-hash", id.as_str()),
        ("container-number", "1"),
        ("depends_on", ""),
        ("image", &format!("sha256:{id}")),
        ("oneoff", "False"),
        ("project", "shop"),
        ("project.config_files", "/srv/shop/compose.yaml"),
        ("project.working_dir", "/srv/shop"),
        ("service", &service),
        ("version", "2.29.1"),
    ] {
        container = container.with(&format!("com.docker.compose.{key}"), value);
    }
    container.with_variable(&format!("VIRTUAL_HOST={service}.proxied.test"))
}
