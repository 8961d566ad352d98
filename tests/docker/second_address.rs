//! Tests with real containers on a host that has two addresses.

use anyhow::ensure;
use portolan_testkit::program;

use super::engine::IMAGE;
use super::machine::SimulatedLan;
use crate::support::portolan;

const SECOND: &str = "198.51.100.33";

#[test]
#[ignore = "needs docker, namespaces, mounts, cgroups, busybox, compose, dig, ip, iptables"]
fn names_point_to_the_address_at_which_their_ports_are_published() -> anyhow::Result<()> {
    let site = SimulatedLan::start(1)?;
    let machine = &site.machines[0];
    let engine = machine.engine();
    let first = machine.address();
    for command in [
        format!("address add {SECOND}/32 dev lo"),
        format!("route replace default via {}", site.client_address()),
    ] {
        let status =
            machine.enter(|| Ok(program::command("ip").args(command.split(' ')).status()?))?;
        ensure!(status.success(), "ip {command}");
    }
    let run = |name: &str, options: &str| {
        let command = format!("run -d --name {name} {options} {IMAGE} /bin/busybox sleep 300");
        engine.docker(&command.split_whitespace().collect::<Vec<_>>())
    };
    run("listed", &format!("-p {SECOND}:80:80"))?;
    let corefile = format!(
        ".:54 {{\n docker-cluster {{\n docker_socket {}\n names {{container}}.lan\n }}\n}}\n",
        engine.host()
    );
    let _server = machine.enter(|| portolan().corefile(&corefile).start())?;
    site.await_answer(first, "listed.lan", SECOND)?;

    let shared = "--label coredns.host.name=shop.lan";
    for (name, options, expected) in [
        ("proxy", format!("-p {first}:80:80"), first),
        (
            "internal",
            "-p 127.0.0.1:81:80 -p 172.17.0.1:81:80".to_owned(),
            first,
        ),
        ("sidecar", "--network container:listed".to_owned(), SECOND),
        ("web", format!("-p {SECOND}:81:80 {shared}"), SECOND),
        ("worker", shared.to_owned(), first),
    ] {
        run(name, &options)?;
        site.await_answer(first, &format!("{name}.lan"), expected)?;
    }
    ensure!(site.short(first, "shop.lan")? == SECOND);
    Ok(())
}
