//! Containers that have their own address in the LAN, with a real engine.

use anyhow::ensure;

use super::engine::IMAGE;
use super::machine::SimulatedLan;
use crate::cli::fixture::run_with_input;
use crate::support::portolan;

#[test]
#[ignore = "needs docker, namespaces, mounts, cgroups, busybox, compose, dig, ip, iptables"]
fn only_the_pattern_names_of_a_container_in_a_macvlan_network_point_to_it() -> anyhow::Result<()> {
    let site = SimulatedLan::start(1)?;
    let machine = &site.machines[0];
    let host = machine.address();
    let engine = machine.engine();
    let corefile = format!(
        ".:54 {{\ndocker-cluster {{\ndocker_socket {}\nhost_ip {host}\nnames {{container}}.home.arpa\nunknown_action nxdomain\n}}\n}}\n",
        engine.host()
    );
    let start = || {
        let server = machine.enter(|| portolan().corefile(&corefile).start())?;
        server
            .wait_for_line("containers with DNS records")
            .map(|_| server)
    };
    let docker = |line: &str| engine.docker(&line.split(' ').collect::<Vec<_>>());
    let create = |options: &str| {
        docker(&format!(
            "create --network=lan --stop-signal=KILL {options} {IMAGE} /bin/busybox sleep 1000"
        ))
    };

    let mut server = start()?;
    docker("network create --driver=macvlan --opt=parent=eth0 --subnet=198.51.100.0/24 lan")?;
    create("--name=hass --ip=198.51.100.90")?;
    create("--name=labelled --ip=198.51.100.91 --label=coredns.host.name=app.example.org")?;
    create("--name=proxied")?;
    docker("network connect bridge proxied")?;
    docker("start hass labelled proxied")?;
    // The first server learns of the network from an event, and the second from a list.
    for _ in 0..2 {
        site.await_answer(host, "proxied.home.arpa", host)?;
        site.await_answer(host, "app.example.org", host)?;
        ensure!(site.short(host, "hass.home.arpa")? == "198.51.100.90");
        drop(server);
        server = start()?;
    }
    for (name, has_hint) in [("app.example.org", true), ("hass.home.arpa", false)] {
        let text = machine
            .enter(|| run_with_input(&["explain", name], &[], ""))?
            .stdout;
        ensure!(
            text.contains("portolan.target=container:lan") == has_hint,
            "{text}"
        );
    }

    docker("stop hass")?;
    docker("network disconnect lan hass")?;
    docker("network connect --ip=198.51.100.92 lan hass")?;
    docker("start hass")?;
    site.await_answer(host, "hass.home.arpa", "198.51.100.92")
}
