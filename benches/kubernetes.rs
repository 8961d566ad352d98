//! A benchmark of the cost of 5,000 Kubernetes objects and of the latency of changes.
//! `--binary PATH` measures another binary.

#![expect(clippy::print_stdout, reason = "figures are for people")]

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use anyhow::ensure;
use hickory_proto::rr::RecordType;
use portolan_testkit::client::DnsClient;
use portolan_testkit::kubernetes::FakeKubernetes;
use portolan_testkit::kubernetes::objects::{ObjectEditExt as _, gateway, ingress, route, service};
use portolan_testkit::process::{ProcessBuilder, TestProcess, free_port};
use portolan_testkit::wait::{clock, pause};
use serde_json::{Value, json};

const OBJECTS: u32 = 5_000;

/// The number of addresses that the objects rotate through. Each has a Gateway.
const ADDRESSES: u32 = 32;

fn main() -> anyhow::Result<()> {
    let api = FakeKubernetes::start()?;
    for round in 0..ADDRESSES {
        api.put(&gateway(
            &format!("g{round}"),
            "*.example.org",
            &address(round),
        ));
    }
    for n in 0..OBJECTS {
        api.put(&object(n, 0));
    }
    let (plain, client) = start(&api, "hosts /dev/null {\n192.0.2.1 n0.example.org\n}")?;
    await_answer(&client, 0, 0)?;
    let without = resident(&plain)?;
    drop(plain);

    println!("| 5,000 objects | measured | bar |\n|---|---|---|");
    let began = clock();
    let (server, client) = start(&api, "k8s_gateway {\nkubeconfig kubeconfig\n}")?;
    let await_round =
        |round| (OBJECTS - 3..OBJECTS).try_for_each(|n| await_answer(&client, n, round));
    await_round(0)?;
    println!(
        "| from the start to answers of all kinds | {:.0?} | 2 s |",
        began.elapsed()
    );
    let memory = |when| {
        let with = resident(&server)?;
        println!(
            "| resident {when} | {with:.1} MB, {:.1} above a server without | 50, 15 |",
            with - without
        );
        anyhow::Ok(())
    };
    memory("at rest")?;

    let mut times = Vec::new();
    for n in 0..200 {
        let (object, sent) = (object(n, 1), clock());
        api.put(&object);
        await_answer(&client, n, 1)?;
        times.push(sent.elapsed());
        // Some changes follow the previous one immediately.
        pause(Duration::from_millis((n % 30).into()));
    }
    times.sort();
    println!(
        "| from an event to the answer, median of 200 | {:.1?} | 20 ms |",
        times[100]
    );
    println!("| the same, at most | {:.1?} | 100 ms |", times[199]);

    for round in 2..22 {
        for n in 0..OBJECTS {
            api.put(&object(n, round));
        }
        await_round(round)?;
    }
    memory("after 100,000 events")?;
    println!(
        "| resident at the peak | {:.1} MB | 50 |",
        megabytes(server.peak_kib()?)
    );
    Ok(())
}

/// Returns an Ingress, Service or route of 3 kB, which is typical with the metadata that tools add.
fn object(n: u32, round: u32) -> Value {
    let (name, host) = (
        format!("team-{}/application-{n}", n % 50),
        format!("n{n}.example.org"),
    );
    let object = match n % 3 {
        0 => ingress(&name, &host, &address(round)),
        1 => service(&name, &address(round)).annotated("hostname", &host),
        _ => route(&name, &host, &format!("prod/g{round}")),
    };
    object
        .annotated(
            "kubectl.kubernetes.io/last-applied-configuration",
            &"x".repeat(1_300),
        )
        .with("metadata.labels", json!({"app.kubernetes.io/name": name}))
        .with(
            "metadata.managedFields",
            vec![json!({"manager": "x".repeat(300)}); 4],
        )
}

/// Returns the address that objects have in `round`.
fn address(round: u32) -> String {
    format!("192.0.2.{}", round + 1)
}

/// Starts a server with `directive`.
fn start(api: &FakeKubernetes, directive: &str) -> anyhow::Result<(TestProcess, DnsClient)> {
    let binary = std::env::args().skip_while(|it| it != "--binary").nth(1);
    let binary = binary.unwrap_or_else(|| env!("CARGO_BIN_EXE_portolan").to_owned());
    let port = free_port();
    let server = ProcessBuilder::new(std::fs::canonicalize(binary)?)
        .file("kubeconfig", &api.kubeconfig())
        .corefile(&format!(
            "example.org:{port} {{\nbind 127.0.0.1\n{directive}\n}}"
        ))
        .start()?;
    server.wait_for_line("Portolan-")?;
    Ok((
        server,
        DnsClient::udp(SocketAddr::from((Ipv4Addr::LOCALHOST, port))),
    ))
}

/// Waits until object `n` resolves to the address of `round`.
fn await_answer(client: &DnsClient, n: u32, round: u32) -> anyhow::Result<()> {
    let (began, name) = (clock(), format!("n{n}.example.org"));
    while !client
        .query(&name, RecordType::A)?
        .answers
        .iter()
        .any(|it| it.data.to_string() == address(round))
    {
        ensure!(
            began.elapsed() < Duration::from_mins(2),
            "{name} does not change"
        );
        pause(Duration::from_micros(500));
    }
    Ok(())
}

/// Returns resident memory in MB, after waiting for replaced snapshots to be freed.
fn resident(server: &TestProcess) -> anyhow::Result<f64> {
    pause(Duration::from_secs(2));
    server.resident_kib().map(megabytes)
}

fn megabytes(kib: u64) -> f64 {
    kib as f64 * 0.001_024
}
