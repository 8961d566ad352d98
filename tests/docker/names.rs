//! Tests of names that `names` patterns derive from container metadata.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RecordType;
use portolan_testkit::docker::FakeContainer;
use portolan_testkit::process::free_port;
use portolan_testkit::wait::{eventually, pause};
use tempfile::TempDir;

use super::engine::{DockerEngine, names_label, test_label};
use super::fake::FakeEngine;
use super::network::DockerNetwork;
use super::project::ComposeProject;
use super::server::{HOST_IP, ensure_no_data, launch_server, start_server};
use crate::server::TestServer;
use crate::support::portolan;

/// A Corefile with name patterns that apply only to this test's containers.
const COREFILE: &str = "\
.:@dns {
    hosts {
        192.0.2.80 nas.lan
        fallthrough
    }
    docker-cluster {
        docker_socket unix:///var/run/docker.sock
        host_ip 192.168.16.61
        label NAMES_LABEL
        linger 1s
        unknown_action nxdomain
        only ONLY
        names PATTERNS
    }
    traefik-externals {
        directory externals
        host_ip 192.0.2.81
        fallthrough
    }
}
";

/// A Traefik file with one router.
const EXTERNALS: &str = "http: {routers: {r: {rule: Host(`printer.lan`), service: s}}}\n";

/// A Compose file with one service.
const COMPOSE_FILE: &str = "\
services:
  db:
    image: postgres
    network_mode: none
";

#[test]
#[ignore = "needs docker, ipv6, compose, busybox"]
fn a_service_of_compose_has_a_name_without_a_label() -> anyhow::Result<()> {
    let project = ComposeProject::new("a", COMPOSE_FILE)?;
    let server = start("{service}.{project}.lan *.{service}.{project}.lan")?;
    project.compose(&["up", "-d"])?;
    let name = format!("db.{}.lan", project.name());
    server.await_host(&name)?;
    server.await_host(&format!("any.{name}"))?;
    let response = server.udp().query(&name, RecordType::A)?;
    ensure!(response.metadata.authoritative, "{response:?}");
    ensure!(response.answers[0].ttl == 60, "{response:?}");
    ensure_no_data(&server.udp().query(&name, RecordType::AAAA)?)?;

    project.compose(&["up", "-d", "--scale", "db=3"])?;
    ensure!(server.addresses(&name)? == [HOST_IP], "{}", server.output());
    project.compose(&["up", "-d", "--scale", "db=0"])?;
    server.await_rcode(&name, ResponseCode::NXDomain)
}

#[test]
#[ignore = "needs docker, ipv6, compose, busybox"]
fn one_off_compose_container_has_no_name() -> anyhow::Result<()> {
    let project = ComposeProject::new("b", COMPOSE_FILE)?;
    let server = start("{service}.{project}.lan {container}.lan")?;
    project.compose(&["run", "-d", "--name", &format!("{}x", project.name()), "db"])?;
    // Once a later container is served, the first one has been processed.
    let engine = DockerEngine::connect()?;
    let last = engine.run(&[])?;
    server.await_host(&format!("{}.lan", last.name()))?;
    for name in [
        format!("db.{}.lan", project.name()),
        format!("{}x.lan", project.name()),
    ] {
        server.await_rcode(&name, ResponseCode::NXDomain)?;
    }
    Ok(())
}

#[test]
#[ignore = "needs docker, ipv6, compose, busybox"]
fn recreated_container_keeps_its_name_without_a_gap() -> anyhow::Result<()> {
    let project = ComposeProject::new("c", COMPOSE_FILE)?;
    let server = start("{container}.lan\nlinger 10m")?;
    // A container of the first list would not be logged as started.
    server.process.wait_for_line("connected to Docker daemon")?;
    project.compose(&["up", "-d"])?;
    let name = format!("{}_db_1.lan", project.name());
    server.await_host(&name)?;
    let mut recreated = project
        .command(&["up", "-d", "--force-recreate", "-t", "0"])
        .spawn()?;
    while recreated.try_wait()?.is_none() {
        ensure!(
            server.addresses(&name)? == [HOST_IP],
            "a gap:\n{}",
            server.output()
        );
        pause(Duration::from_millis(10));
    }
    ensure!(recreated.wait()?.success(), "docker-compose up");
    server.await_host(&name)?;
    server.await_count("started with hostnames", 2)?;
    let started = server.count("started with hostnames");
    let of_this = server.count(&format!("[{name} "));
    ensure!(of_this >= started, "{}", server.output());
    Ok(())
}

#[test]
#[ignore = "needs docker, busybox"]
fn a_renamed_container_has_both_names_for_a_while() -> anyhow::Result<()> {
    let engine = DockerEngine::connect()?;
    let server = start("{container}.lan")?;
    let lingering = start("{container}.lan\nlinger 10m")?;
    let container = engine.run(&[])?;
    let before = container.name().to_owned();
    let after = format!("{}-b", container.name());
    server.await_host(&format!("{before}.lan"))?;
    lingering.await_host(&format!("{before}.lan"))?;
    engine.docker(&["rename", &before, &after])?;
    lingering.await_host(&format!("{after}.lan"))?;
    lingering.await_host(&format!("{before}.lan"))?;
    server.await_rcode(&format!("{before}.lan"), ResponseCode::NXDomain)?;
    server.await_host(&format!("{after}.lan"))?;
    engine.docker(&["rename", &after, &before]).map(drop)
}

#[test]
#[ignore = "needs docker, busybox"]
fn hostnames_and_network_aliases_become_names() -> anyhow::Result<()> {
    let engine = DockerEngine::connect()?;
    let network = DockerNetwork::new(&engine, "d")?;
    let server = start("{hostname} {alias}.lan")?;
    let options = [
        "--hostname=mail.example.org",
        "--network-alias=a",
        "--network-alias=b",
    ];
    let named = network.run("named", &options)?;
    let plain = network.run("plain", &["--network-alias=c"])?;
    for name in ["mail.example.org", "a.lan", "b.lan", "c.lan"] {
        server.await_host(name)?;
    }
    for guest in [&named, &plain] {
        let id = engine.docker(&["inspect", "-f", "{{.Id}}", &guest.name])?;
        let id = id.get(..12).context("an id")?;
        for name in [id.to_owned(), format!("{id}.lan")] {
            server.await_rcode(&name, ResponseCode::NXDomain)?;
        }
    }
    engine.docker(&["network", "disconnect", &network.name, &named.name])?;
    server.await_rcode("a.lan", ResponseCode::NXDomain)?;
    server.await_host("mail.example.org")
}

#[test]
#[ignore = "needs docker, busybox"]
fn name_collision_between_projects_is_logged_if_addresses_differ() -> anyhow::Result<()> {
    let engine = DockerEngine::connect()?;
    let network = DockerNetwork::new(&engine, "e")?;
    let service = "--label=com.docker.compose.service=both";
    let shop = network.run(
        "shop",
        &[service, "--label=com.docker.compose.project=shop"],
    )?;
    let blog = network.run(
        "blog",
        &[service, "--label=com.docker.compose.project=blog"],
    )?;
    let on_host = start("{service}.lan")?;
    on_host.await_host("both.lan")?;
    let own = start("{service}.lan\ntarget container")?;
    let shop = shop.address(&network)?;
    let blog = blog.address(&network)?;
    own.await_addresses("both.lan", &[&shop, &blog])?;
    let warning = "write names {service}.{project}.lan";
    eventually(|| (own.count(warning) == 1).then_some(())).context("no warning")?;
    // This server started first, so it has already seen both containers.
    ensure!(on_host.count(warning) == 0, "{}", on_host.output());
    Ok(())
}

#[test]
#[ignore = "needs docker, busybox"]
fn names_of_a_stopped_container_can_stay_until_it_is_removed() -> anyhow::Result<()> {
    let engine = DockerEngine::connect()?;
    let server = start("{container}.lan\nlinger until-removed")?;
    let container = engine.run(&[])?;
    let name = format!("{}.lan", container.name());
    server.await_host(&name)?;
    container.stop()?;
    // A server that starts later also serves the stopped container.
    let other = start("{container}.lan\nlinger until-removed")?;
    other.await_host(&name)?;
    pause(Duration::from_secs(6));
    server.await_host(&name)?;
    container.remove()?;
    server.await_rcode(&name, ResponseCode::NXDomain)?;
    other.await_rcode(&name, ResponseCode::NXDomain)
}

#[test]
#[ignore = "needs docker, busybox"]
fn a_container_that_is_found_stopped_is_inspected_for_names_that_stay() -> anyhow::Result<()> {
    let engine = DockerEngine::connect()?;
    let container = engine.run(&["--hostname", "stopped"])?;
    container.stop()?;
    start("{hostname}.lan\nlinger until-removed")?.await_host("stopped.lan")
}

#[test]
#[ignore = "needs docker, busybox"]
fn explicit_names_take_precedence_over_patterns() -> anyhow::Result<()> {
    let engine = DockerEngine::connect()?;
    let server = start("{service}.lan")?;
    let service = |name: &str, more: &[(&str, &str)]| {
        let service = [
            ("com.docker.compose.service", name),
            ("portolan.target", "192.0.2.1"),
        ];
        engine.run_labelled(&[&service, more].concat())
    };
    let _nas = service("nas", &[])?;
    let _db = service("db", &[])?;
    let _printer = service("printer", &[])?;
    let _off = service("off", &[("portolan.names", "off")])?;
    server.await_addresses("db.lan", &["192.0.2.1"])?;
    server.await_addresses("nas.lan", &["192.0.2.80"])?;
    server.await_addresses("printer.lan", &["192.0.2.81"])?;
    server.await_rcode("off.lan", ResponseCode::NXDomain)?;

    let labelled = engine.run_named("db.lan")?;
    server.await_host("db.lan")?;
    labelled.remove()?;
    server.await_addresses("db.lan", &["192.0.2.1"])?;

    // A wildcard does not hide existing names.
    let _proxy = engine.run_named("*.lan")?;
    server.await_host("zz.lan")?;
    server.await_host("off.lan")?;
    server.await_addresses("db.lan", &["192.0.2.1"])
}

#[test]
#[ignore = "needs docker, busybox"]
fn names_for_other_proxies_are_read_if_enabled() -> anyhow::Result<()> {
    let engine = DockerEngine::connect()?;
    let server = start("{container}.x\nnames_of nginx-proxy caddy traefik")?;
    let proxied = engine.run(&[
        "--env=VIRTUAL_HOST=a.lan, b.lan,,*.c.lan,~^d",
        "--env=PASSWORD=swordfish",
        "--env=LETSENCRYPT_HOST=no.lan",
    ])?;
    for name in ["a.lan", "b.lan", "any.c.lan"] {
        server.await_host(name)?;
    }
    let _caddy = engine.run_labelled(&[("caddy", "https://site.lan:8443 {$X}")])?;
    server.await_host("site.lan")?;
    server.await_count(
        "has variables that cannot be used, ignoring: VIRTUAL_HOST = ",
        1,
    )?;
    let _off = engine.run(&["--env=VIRTUAL_HOST=off.lan", "--label=portolan.names=off"])?;
    let rule = ("traefik.http.routers.r.rule", "Host(`rule.lan`)");
    let _rule = engine.run_labelled(&[rule])?;
    server.await_host("rule.lan")?;
    for name in ["off.lan", "no.lan"] {
        server.await_rcode(name, ResponseCode::NXDomain)?;
    }
    // Variables are read again after a restart, and names stay meanwhile.
    proxied.restart()?;
    server.await_host("a.lan")?;
    proxied.remove()?;
    server.await_rcode("a.lan", ResponseCode::NXDomain)?;
    ensure!(
        !server.output().contains("swordfish"),
        "a password in the log"
    );
    Ok(())
}

#[test]
#[ignore = "needs docker, busybox"]
fn members_of_a_cluster_share_names_by_patterns() -> anyhow::Result<()> {
    let engine = DockerEngine::connect()?;
    let ports = [free_port(), free_port()];
    let member = |port: u16, lines: &str| {
        let cluster = format!(
            "{lines}\ncluster_enabled true\ncluster_bind_addr 127.0.0.1\ncluster_port {port}\n\
             cluster_seeds 127.0.0.1:{} 127.0.0.1:{}\nnode_name n{port}\ncluster_dead_hold 10m",
            ports[0], ports[1]
        );
        let corefile = COREFILE.replace("names PATTERNS", &cluster);
        launch(&corefile)
    };
    let here = member(ports[0], "names {container}.lan")?;
    // This member has no patterns and reads a label that no container has.
    let there = member(ports[1], "label no.such.label")?;
    let container = engine.run(&[])?;
    let name = format!("{}.lan", container.name());
    here.await_host(&name)?;
    there.await_host(&name)?;
    let target = "--label=portolan.target=192.0.2.9";
    let names = format!("--label={}=*.lan", names_label());
    let _proxy = engine.run(&[target, &names])?;
    there.await_addresses("zz.lan", &["192.0.2.9"])?;
    there.await_host(&name)?;
    container.remove()?;
    there.await_addresses(&name, &["192.0.2.9"])
}

#[test]
fn name_collision_between_projects_on_two_hosts_is_logged() -> anyhow::Result<()> {
    let ports = [free_port(), free_port()];
    let mut members = Vec::new();
    for (project, port, last) in [("shop", ports[0], 61), ("blog", ports[1], 62)] {
        let directory = TempDir::new()?;
        let engine = FakeEngine::start(&directory)?;
        let mut service = FakeContainer::new("c1", "com.docker.compose.service", "db")
            .with("com.docker.compose.project", project);
        service.name = format!("{project}-db-1");
        engine.control().put(service);
        let server = start_server(&format!(
            ".:@dns {{\n docker-cluster {{\n docker_socket {}\n host_ip 192.168.16.{last}\n \
             names {{service}}.lan\n cluster_enabled true\n cluster_bind_addr 127.0.0.1\n \
             cluster_port {port}\n cluster_seeds 127.0.0.1:{} 127.0.0.1:{}\n node_name {project}\n \
             cluster_dead_hold 10m\n }}\n}}\n",
            engine.host(),
            ports[0],
            ports[1]
        ))?;
        members.push((server, engine, directory));
    }
    let warnings = [
        "of the projects shop here and blog on blog are both called db.lan.",
        "of the projects blog here and shop on shop are both called db.lan.",
    ];
    for ((server, ..), warning) in members.iter().zip(warnings) {
        server.await_addresses("db.lan", &["192.168.16.61", "192.168.16.62"])?;
        eventually(|| (server.count(warning) == 1).then_some(()))
            .with_context(|| server.output())?;
        let remedy = "write names {service}.{project}.lan";
        ensure!(server.count(remedy) >= 1, "{}", server.output());
    }
    Ok(())
}

/// Starts a server with `patterns`, restricted to this test's containers.
pub(super) fn start(patterns: &str) -> anyhow::Result<TestServer> {
    launch(&COREFILE.replace("PATTERNS", patterns))
}

/// Starts a server with `corefile`, restricted to this test's containers.
fn launch(corefile: &str) -> anyhow::Result<TestServer> {
    let corefile = corefile.replace("ONLY", &test_label());
    launch_server(
        portolan().file("externals/printer.yml", EXTERNALS),
        &corefile,
    )
}
