//! UDP queries to the ports that the shipped compose files publish.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use anyhow::{Context as _, ensure};
use portolan_testkit::netns::NetworkNamespace;
use portolan_testkit::program;
use portolan_testkit::wait::eventually;

use super::engine::{DockerEngine, IMAGE};
use super::machine::SimulatedLan;
use crate::support::portolan;

const COREFILE: &str = ".:54 {\n hosts /dev/null {\n 192.0.2.10 app.example.org\n }\n}\n";

#[test]
#[ignore = "needs docker, namespaces, mounts, cgroups, busybox, compose, dig, ip, iptables"]
fn other_containers_the_host_and_the_lan_get_answers_over_udp() -> anyhow::Result<()> {
    let site = SimulatedLan::start(1)?;
    let machine = &site.machines[0];
    let engine = machine.engine();
    let host = machine.address();
    let neighbor = run_in_bridge(&engine, "neighbor", &[])?;
    let variants = udp_ports()?;
    ensure!(!variants.is_empty(), "no compose file publishes port 54");
    for ports in variants {
        let options: Vec<String> = ports
            .iter()
            .map(|port| format!("--publish={}", port.replace("${HOSTIP}", host)))
            .collect();
        let network = run_in_bridge(&engine, "dns", &options)?;
        let server = network.enter(|| portolan().corefile(COREFILE).start())?;
        server.wait_for_line("Portolan-")?;
        neighbor
            .enter(|| await_answer(host))
            .with_context(|| format!("{ports:?}, from another container"))?;
        for address in [host, "127.0.0.1"] {
            machine
                .enter(|| await_answer(address))
                .with_context(|| format!("{ports:?}, from the host"))?;
        }
        site.await_answer(host, "app.example.org", "192.0.2.10")?;
        engine.docker(&["rm", "--force", "dns"])?;
    }
    engine.docker(&["rm", "--force", "neighbor"]).map(drop)
}

/// Returns each distinct list of entries with which a compose file publishes port 54 over UDP.
fn udp_ports() -> anyhow::Result<BTreeSet<Vec<String>>> {
    let mut variants = BTreeSet::new();
    for entry in fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("deploy/compose"))? {
        let path = entry?.path();
        if path.extension().is_some_and(|it| it == "yml") {
            let text = fs::read_to_string(path)?;
            let ports = text.split('"').filter(|it| it.ends_with(":54/udp"));
            variants.insert(ports.map(str::to_owned).collect());
        }
    }
    variants.remove(&Vec::new());
    Ok(variants)
}

/// Runs an idle container in the default bridge, and returns its network.
fn run_in_bridge(
    engine: &DockerEngine,
    name: &str,
    options: &[String],
) -> anyhow::Result<NetworkNamespace> {
    let mut arguments = vec!["run", "--detach", "--name", name];
    arguments.extend(options.iter().map(String::as_str));
    arguments.extend([IMAGE, "/bin/busybox", "sleep", "300"]);
    engine.docker(&arguments)?;
    let pid = engine.docker(&["inspect", "--format={{.State.Pid}}", name])?;
    NetworkNamespace::of_process(pid.parse()?)
}

/// Waits for an answer over UDP. `dig` ignores responses from any other address.
fn await_answer(address: &str) -> anyhow::Result<()> {
    let mut dig = program::command("dig");
    dig.arg(format!("@{address}"));
    dig.args([
        "-p",
        "54",
        "+short",
        "+time=1",
        "+tries=1",
        "app.example.org",
    ]);
    eventually(|| (dig.output().ok()?.stdout.trim_ascii() == b"192.0.2.10").then_some(()))
        .with_context(|| format!("no answer from {address}"))
}
