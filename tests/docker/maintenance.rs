//! Tests that a second member answers correctly while a host's engine or server is restarted.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use anyhow::ensure;
use nix::sys::signal::Signal;
use portolan_testkit::client::{LoadGenerator, LoadPlan};
use portolan_testkit::process::TestProcess;
use portolan_testkit::wait::pause;

use super::machine::{SimulatedHost, SimulatedLan};
use super::restart::{UNTIL_STOPPED, await_more_queries};
use crate::support::portolan;

/// A member with the default linger time, which denies the names that it does not know.
const COREFILE: &str = "\
.:54 {
    docker-cluster {
        docker_socket SOCKET
        host_ip ADDRESS
        unknown_action nxdomain
        cluster_enabled true
        cluster_seeds SEED
        node_name ADDRESS
    }
}
";

const APP: &str = "app.example.org";

/// A time that is longer than the linger time, and than the detection of a failed member.
const DOWNTIME: Duration = Duration::from_secs(8);

#[test]
#[ignore = "needs docker, namespaces, mounts, cgroups, busybox, compose, dig, ip, iptables"]
fn no_answer_is_wrong_across_an_engine_restart_an_upgrade_and_a_crash() -> anyhow::Result<()> {
    let mut site = SimulatedLan::start(1)?;
    let address = site.machines[0].address().to_owned();
    let engine = site.machines[0].engine();
    let label = |name: &str| format!("--label=coredns.host.name={name}");
    let _app = engine.run(&["--restart=always", "--stop-signal=KILL", &label(APP)])?;
    // This container ignores SIGTERM, and so delays the end of the engine beyond the linger time.
    let _slow = engine.run(&["--stop-timeout=7", &label("slow.example.org")])?;
    let mut first = start_first(&site.machines[0])?;
    let corefile = corefile("off", &site.client_address(), &address);
    let second = site.enter(|| portolan().corefile(&corefile).start())?;
    site.await_answer(&site.client_address(), APP, &address)?;

    let expected: IpAddr = address.parse()?;
    let load = site.enter(|| {
        let server = SocketAddr::from((Ipv4Addr::LOCALHOST, 54));
        let plan = LoadPlan::new(APP, 100, UNTIL_STOPPED);
        LoadGenerator::start(server, &plan, move |_, answer| {
            if answer.addresses == [expected] {
                Ok(())
            } else {
                Err(format!("{answer:?}"))
            }
        })
    })?;

    let dockerd = site.machines[0].dockerd();
    dockerd.stop()?;
    pause(DOWNTIME);
    dockerd.resume()?;
    dockerd.await_api()?;
    // A container that does not come back loses its name.
    site.await_answer(&site.client_address(), "slow.example.org", "")?;

    for (signal, marker) in [
        (Signal::SIGTERM, "upgraded.example.org"),
        (Signal::SIGKILL, "killed.example.org"),
    ] {
        first.signal(signal)?;
        first.wait()?;
        pause(DOWNTIME);
        let _marker = engine.run(&[&label(marker)])?;
        first = start_first(&site.machines[0])?;
        site.await_answer(&site.client_address(), marker, &address)?;
    }

    // The server goes down with its engine, as in a container, and here it is also back first.
    first.signal(Signal::SIGTERM)?;
    first.wait()?;
    site.machines[0].dockerd().stop()?;
    let first = start_first(&site.machines[0])?;
    pause(DOWNTIME);
    site.machines[0].dockerd().resume()?;
    first.wait_for_line("containers with DNS records")?;
    let _marker = engine.run(&[&label("last.example.org")])?;
    site.await_answer(&site.client_address(), "last.example.org", &address)?;

    await_more_queries(&load)?;
    let result = load.stop().ensure_all_correct(1);
    ensure!(result.is_ok(), "{result:?}\n{}", second.lines().join("\n"));
    Ok(())
}

/// Starts the member that watches the engine of `machine`.
fn start_first(machine: &SimulatedHost) -> anyhow::Result<TestProcess> {
    let corefile = corefile(
        machine.engine().host(),
        machine.address(),
        machine.address(),
    );
    machine.enter(|| portolan().corefile(&corefile).start())
}

fn corefile(socket: &str, address: &str, seed: &str) -> String {
    COREFILE
        .replace("SOCKET", socket)
        .replace("SEED", seed)
        .replace("ADDRESS", address)
}
