//! The cost of 5,000 Kubernetes objects, and the latency of their changes.

use std::net::Ipv4Addr;
use std::time::Duration;

use portolan_testkit::kubernetes::FakeKubernetes;
use portolan_testkit::kubernetes::objects::{ObjectEditExt as _, gateway, ingress, route, service};
use portolan_testkit::wait::{clock, pause};
use serde_json::{Value, json};

use crate::options::{Options, PortolanBuild};
use crate::servers::{MeasuredServer, ServerCommand};
use crate::statistics::{megabytes, milliseconds, percentiles};
use crate::table::Table;

/// The number of addresses that the objects rotate through. Each has a Gateway.
const ADDRESSES: u32 = 32;

/// Changes some objects one at a time, and then all objects in each round.
pub(crate) fn run(build: &PortolanBuild, options: &Options) -> anyhow::Result<()> {
    let count = options.names.unwrap_or(5_000);
    let rounds = options.rounds.unwrap_or(20);
    let api = FakeKubernetes::start()?;
    for version in 0..ADDRESSES {
        let address = address(version).to_string();
        api.put(&gateway(&format!("g{version}"), "*.example.org", &address));
    }
    let put_all = |version| (0..count).for_each(|number| api.put(&object(number, version)));
    put_all(0);
    let start = |directive| {
        let command = ServerCommand::portolan(build, "example.org", directive);
        command.file("kubeconfig", &api.kubeconfig()).start()
    };
    let plain = start("hosts /dev/null {\n 192.0.2.1 n0.example.org\n }")?;
    await_version(&plain, 0, 0)?;
    let without = settled_megabytes(&plain)?;
    drop(plain);

    let mut table = Table::new(&format!("{count} objects"), "measurement | result | target");
    let started = clock();
    let server = start("k8s_gateway {\n kubeconfig kubeconfig\n }")?;
    let await_all_kinds =
        |version| (count - 3..count).try_for_each(|number| await_version(&server, number, version));
    await_all_kinds(0)?;
    table.row(format!(
        "from the start to answers of all kinds | {:.0?} | 2 s",
        started.elapsed()
    ));
    let added = settled_megabytes(&server)? - without;
    table.row(format!("added memory at rest | {added:.1} MB | 15 MB"));

    let mut times = Vec::new();
    for number in 0..count.min(200) {
        let object = object(number, 1);
        let sent = clock();
        api.put(&object);
        await_version(&server, number, 1)?;
        times.push(milliseconds(sent.elapsed()));
        // Some changes follow the previous one immediately.
        pause(Duration::from_millis((number % 30).into()));
    }
    let [median, worst] = percentiles(times, [50, 100]);
    table.row(format!(
        "from an event to its answer, median | {median:.1} ms | 20 ms"
    ));
    table.row(format!(
        "from an event to its answer, worst | {worst:.1} ms | 100 ms"
    ));

    for version in 2..2 + rounds {
        put_all(version);
        await_all_kinds(version)?;
    }
    let added = settled_megabytes(&server)? - without;
    let events = rounds * count;
    table.row(format!(
        "added memory after {events} events | {added:.1} MB | 15 MB"
    ));
    let peak = megabytes(server.process.peak_kib()?);
    table.row(format!("peak resident memory | {peak:.1} MB | 50 MB"));
    table.print()
}

/// Returns an Ingress, Service or route of 3 kB, which is typical with the metadata that tools add.
fn object(number: u32, version: u32) -> Value {
    let name = format!("team-{}/application-{number}", number % 50);
    let host = format!("n{number}.example.org");
    let address = address(version).to_string();
    let object = match number % 3 {
        0 => ingress(&name, &host, &address),
        1 => service(&name, &address).annotated("hostname", &host),
        _ => route(&name, &host, &format!("prod/g{}", version % ADDRESSES)),
    };
    let applied = "x".repeat(1_300);
    let managers = vec![json!({"manager": "x".repeat(300)}); 4];
    object
        .annotated("kubectl.kubernetes.io/last-applied-configuration", &applied)
        .with("metadata.labels", json!({"app.kubernetes.io/name": name}))
        .with("metadata.managedFields", managers)
}

/// Returns the address that objects have in this version.
fn address(version: u32) -> Ipv4Addr {
    Ipv4Addr::from_bits(Ipv4Addr::new(192, 0, 2, 1).to_bits() + version % ADDRESSES)
}

/// Waits until an object resolves to the address of `version`.
fn await_version(server: &MeasuredServer, number: u32, version: u32) -> anyhow::Result<()> {
    let name = format!("n{number}.example.org");
    server.poll(&name, Duration::from_micros(500), || {
        server.resolves(&name, address(version))
    })
}

/// Returns the resident memory, after waiting for replaced snapshots to be freed.
fn settled_megabytes(server: &MeasuredServer) -> anyhow::Result<f64> {
    pause(Duration::from_secs(2));
    server.resident_kib().map(megabytes)
}
