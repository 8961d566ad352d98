//! Tests of Joyride's own Compose files with only `image:` changed. They run on simulated machines,
//! so that ports, names and addresses can stay the same.

use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use portolan_testkit::wait::{clock, eventually, time_limit};
use tempfile::TempDir;

use super::super::engine::TestContainer;
use super::super::joyride::COREFILE_CLUSTER;
use super::super::machine::{SimulatedHost, ensure_silence};
use super::build::BuiltImage;

/// Joyride's single-host Compose file, with the optional mount of Traefik's files enabled.
const SINGLE: &str = "\
services:
  coredns:
    image: IMAGE
    container_name: coredns-docker-cluster
    restart: unless-stopped
    cap_drop: [ALL]
    cap_add: [NET_BIND_SERVICE, CHOWN, SETUID, SETGID]
    security_opt: ['no-new-privileges:true']
    ports: ['54:54/udp', '54:54/tcp', '5454:5454', '9153:9153']
    environment: ['HOSTIP=${HOSTIP:?}']
    volumes:
      - /var/run/docker.sock:/var/run/docker.sock
      - ./Corefile:/etc/coredns/Corefile:ro
      - ./etc/joyride/hosts.d:/etc/hosts.d:ro
      - ./external-enabled:/etc/traefik/external-enabled:ro
    deploy: {resources: {limits: {memory: 128M, cpus: '0.5'}}}
    healthcheck:
      test: [CMD, wget, -q, -O-, 'http://localhost:5454/health']
      interval: 10s
      timeout: 5s
      retries: 3
    logging: {driver: json-file, options: {max-size: 10m, max-file: '3'}}
";

/// Joyride's Compose file for a cluster with host networking. The host address is detected, members
/// are found by broadcast, and all hosts have the same node name by default.
const HOST: &str = "\
services:
  coredns:
    image: IMAGE
    container_name: coredns-docker-cluster
    restart: unless-stopped
    network_mode: host
    cap_drop: [ALL]
    cap_add: [NET_BIND_SERVICE, CHOWN, SETUID, SETGID]
    security_opt: ['no-new-privileges:true']
    environment: [CLUSTER_ENABLED=true, 'NODE_NAME=${NODE_NAME:-node1}']
    volumes:
      - /var/run/docker.sock:/var/run/docker.sock
      - ./Corefile.cluster:/etc/coredns/Corefile:ro
      - ./etc/joyride/hosts.d:/etc/hosts.d:ro
    deploy: {resources: {limits: {memory: 128M, cpus: '0.5'}}}
    logging: {driver: json-file, options: {max-size: 10m, max-file: '3'}}
";

/// The Compose file of Joyride's cluster test: three nodes on one engine. Its health check uses a
/// port that the Corefile does not open.
const CLUSTER: &str = "\
services:
  coredns-node1:
    image: IMAGE
    container_name: coredns-node1
    user: root
    ports: ['54:54/udp']
    environment:
      - HOSTIP=10.10.0.11
      - NODE_NAME=node1
      - CLUSTER_ENABLED=true
      - CLUSTER_PORT=7946
      - CLUSTER_BIND_ADDR=0.0.0.0
      - CLUSTER_SEEDS=
    volumes: &volumes
      - /var/run/docker.sock:/var/run/docker.sock:ro
      - ./Corefile.cluster:/etc/coredns/Corefile:ro
    networks: {cluster-net: {ipv4_address: 10.10.0.11}}
    healthcheck: &healthcheck
      test: [CMD, wget, -q, -O-, 'http://localhost:8080/health']
      interval: 5s
      timeout: 3s
      retries: 10
      start_period: 10s
  coredns-node2:
    image: IMAGE
    container_name: coredns-node2
    user: root
    environment:
      - HOSTIP=10.10.0.12
      - NODE_NAME=node2
      - CLUSTER_ENABLED=true
      - CLUSTER_PORT=7946
      - CLUSTER_BIND_ADDR=0.0.0.0
      - CLUSTER_SEEDS=10.10.0.11:7946
    volumes: *volumes
    networks: {cluster-net: {ipv4_address: 10.10.0.12}}
    healthcheck: *healthcheck
    depends_on: {coredns-node1: {condition: service_healthy}}
  coredns-node3:
    image: IMAGE
    container_name: coredns-node3
    user: root
    environment:
      - HOSTIP=10.10.0.13
      - NODE_NAME=node3
      - CLUSTER_ENABLED=true
      - CLUSTER_PORT=7946
      - CLUSTER_BIND_ADDR=0.0.0.0
      - CLUSTER_SEEDS=10.10.0.11:7946,10.10.0.12:7946
    volumes: *volumes
    networks: {cluster-net: {ipv4_address: 10.10.0.13}}
    healthcheck: *healthcheck
    depends_on: {coredns-node2: {condition: service_healthy}}
networks:
  cluster-net:
    driver: bridge
    ipam: {driver: default, config: [{subnet: 10.10.0.0/24, gateway: 10.10.0.1}]}
";

/// Joyride's single-host Corefile.
const COREFILE: &str = "\
.:54 {
    hosts /etc/hosts.d/hosts {
        fallthrough
    }
    docker-cluster {
        docker_socket unix:///var/run/docker.sock
        host_ip 0.0.0.0
        label coredns.host.name
        label joyride.host.name
        ttl 60
    }
    traefik-externals {
        directory /etc/traefik/external-enabled
        host_ip 0.0.0.0
        ttl 60
        fallthrough
    }
    errors
    health :5454
    prometheus :9153
}
";

#[test]
#[ignore = "needs the static binary: just test-packaged"]
fn the_compose_file_of_one_host_runs_with_another_image() -> anyhow::Result<()> {
    let (site, image) = super::machines(1)?;
    let machine = &site.machines[0];
    let host = machine.address();
    let files = JoyrideFiles::new(&image, SINGLE)?;
    machine.compose(files.path(), &[("HOSTIP", host)], &["up", "--detach"])?;
    let _new = run_labeled_container(machine, "coredns.host.name", "test-coredns.example.com")?;
    let _old = run_labeled_container(machine, "joyride.host.name", "test-joyride.example.com")?;
    let three = "app1.example.com,app2.example.com,app3.example.com";
    let _three = run_labeled_container(machine, "coredns.host.name", three)?;

    for (name, address) in [
        ("test-coredns.example.com", host),
        ("test-joyride.example.com", host),
        ("app1.example.com", host),
        ("app2.example.com", host),
        ("app3.example.com", host),
        ("static-host.example.com", "10.99.99.1"),
        ("nas.example.com", "10.99.99.2"),
        ("nas-alias", "10.99.99.2"),
        ("multi-alias.example.com", "10.99.99.3"),
        ("alias1", "10.99.99.3"),
        ("alias2", "10.99.99.3"),
        // `traefik-externals` runs after `docker-cluster`, which must not hide its names.
        ("first.example.com", host),
    ] {
        site.await_answer(host, name, address)?;
    }
    for name in ["nonexistent.example.com", "www.google.com"] {
        for transport in ["+notcp", "+tcp"] {
            ensure_silence(&site.dig(&unknown(host, name, transport))?)?;
        }
    }
    files.write("external-enabled/new", &rule("second"))?;
    fs::rename(
        files.path().join("external-enabled/new"),
        files.path().join("external-enabled/a.yml"),
    )?;
    site.await_answer(host, "second.example.com", host)?;

    ensure!(site.fetch(&format!("http://{host}:5454/health"))? == "OK");
    let metrics = site.fetch(&format!("http://{host}:9153/metrics"))?;
    ensure!(metrics.contains("coredns_dns_requests_total"), "{metrics}");
    // The first health check runs after the file's interval of ten seconds.
    machine.await_healthy("coredns-docker-cluster")?;
    let failed = "{{range .State.Health.Log}}{{if .ExitCode}}{{.Output}}{{end}}{{end}}";
    let failed = machine.inspect("coredns-docker-cluster", failed)?;
    ensure!(failed.is_empty(), "{failed}");
    machine.compose(files.path(), &[("HOSTIP", host)], &["down"])
}

#[test]
#[ignore = "needs the static binary: just test-packaged"]
fn timing_host_network_compose_file_forms_a_cluster_with_another_image() -> anyhow::Result<()> {
    let (site, image) = super::machines(2)?;
    let files = JoyrideFiles::new(&image, HOST)?;
    let mut apps = Vec::new();
    for (machine, label) in site.machines.iter().zip(["one", "two"]) {
        machine.compose(files.path(), &[], &["up", "--detach"])?;
        let start = clock();
        machine.await_healthy("coredns-docker-cluster")?;
        let healthy = start.elapsed();
        ensure!(
            healthy < time_limit(Duration::from_secs(10)),
            "after {healthy:?}"
        );
        let names = format!("{label}.example.com, both.example.com");
        apps.push(run_labeled_container(machine, "joyride.host.name", &names)?);
    }
    let [one, two] = [&site.machines[0], &site.machines[1]].map(SimulatedHost::address);
    for at in [one, two] {
        // Unlike in Joyride, the hosts may have the same node name.
        site.await_answer(at, "one.example.com", one)?;
        site.await_answer(at, "two.example.com", two)?;
        site.await_answer(at, "nas-alias", "10.99.99.2")?;
        eventually(|| {
            (site.short(at, "both.example.com").ok()?.lines().count() == 2).then_some(())
        })
        .context("a name of both hosts")?;
        ensure_silence(&site.dig(&unknown(at, "nonexistent.example.com", "+notcp"))?)?;
        ensure!(site.fetch(&format!("http://{at}:5454/health"))? == "OK");
        let version = site.fetch(&format!("http://{at}:8081/version"))?;
        ensure!(version.contains("\"git_commit\":\""), "{version}");
    }
    // A host whose server is shut down keeps only the names that no other host has.
    site.machines[0].compose(files.path(), &[], &["down"])?;
    site.await_answer(two, "both.example.com", two)?;
    site.await_answer(two, "two.example.com", two)?;
    site.await_answer(two, "one.example.com", one)?;
    site.machines[1].compose(files.path(), &[], &["down"])
}

#[test]
#[ignore = "needs the static binary: just test-packaged"]
fn the_cluster_test_passes_its_five_checks_with_another_image() -> anyhow::Result<()> {
    let (site, image) = super::machines(1)?;
    let machine = &site.machines[0];
    let files = JoyrideFiles::new(&image, CLUSTER)?;
    let nodes = ["coredns-node1", "coredns-node2", "coredns-node3"];
    for node in nodes {
        // Use `--no-deps`, because the health condition can never be met.
        let up = ["up", "--detach", "--no-deps", node];
        machine.compose(files.path(), &[], &up)?;
    }
    let _app = run_labeled_container(machine, "coredns.host.name", "app-from-node1.example.com")?;
    // This container starts later, so once its name has spread, so has the first one.
    let _later = run_labeled_container(machine, "coredns.host.name", "later.example.com")?;
    let servers = ["10.10.0.11", "10.10.0.12", "10.10.0.13"];
    let ask = |server: &str, name: &str| -> anyhow::Result<String> {
        let server = format!("@{server}");
        let output = machine.dig(&[&server, "-p", "54", name, "+short", "+time=1", "+tries=1"])?;
        Ok(String::from_utf8(output.stdout)?)
    };
    for server in servers {
        let knows_all = || {
            let replies = ask(server, "later.example.com").ok()?;
            (replies.lines().count() == servers.len()).then_some(())
        };
        eventually(knows_all).with_context(|| format!("{server}: {:?}", logs(machine, &nodes)))?;
    }
    // Every round queries each server once, so that they rotate their answers in step.
    eventually(|| {
        let replies = servers
            .map(|server| ask(server, "app-from-node1.example.com"))
            .into_iter()
            .collect::<anyhow::Result<Vec<String>>>()?;
        let agrees = |answer: &String| !answer.is_empty() && *answer == replies[0];
        ensure!(replies.iter().all(agrees), "{replies:?}");
        Ok(())
    })?;
    for server in servers {
        let query = unknown(server, "unknown.example.com", "+notcp");
        ensure_silence(&machine.dig(&query)?)?;
    }
    machine.compose(files.path(), &[], &["down"])
}

/// A temporary copy of the files in Joyride's repository.
struct JoyrideFiles {
    directory: TempDir,
}

impl JoyrideFiles {
    /// Writes the Compose file and the files that it mounts.
    fn new(image: &BuiltImage, compose: &str) -> anyhow::Result<Self> {
        let files = Self {
            directory: TempDir::new()?,
        };
        let compose = compose.replace("IMAGE", image.name());
        for (path, text) in [
            ("docker-compose.yml", compose.as_str()),
            ("Corefile", COREFILE),
            ("Corefile.cluster", COREFILE_CLUSTER),
            ("etc/joyride/hosts.d/hosts", super::HOSTS),
            ("external-enabled/a.yml", &rule("first")),
        ] {
            files.write(path, text)?;
        }
        Ok(files)
    }

    fn path(&self) -> &Path {
        self.directory.path()
    }

    /// Writes a world-readable file.
    fn write(&self, path: &str, text: &str) -> anyhow::Result<()> {
        super::project::write_world_readable(self.path(), path, text)
    }
}

fn run_labeled_container(
    machine: &SimulatedHost,
    label: &str,
    names: &str,
) -> anyhow::Result<TestContainer> {
    machine.engine().run_labelled(&[(label, names)])
}

/// Returns dig arguments for a query that is expected to time out.
fn unknown(server: &str, name: &str, transport: &str) -> [String; 7] {
    let server = format!("@{server}");
    let server: &str = &server;
    [server, "-p", "54", "+tries=1", "+time=2", transport, name].map(str::to_owned)
}

/// Returns a Traefik file with one router for `label.example.com`.
fn rule(label: &str) -> String {
    format!("http:\n  routers:\n    r:\n      rule: Host(`{label}.example.com`)\n")
}

/// Returns the last 20 log lines of each container.
fn logs(machine: &SimulatedHost, containers: &[&str]) -> Vec<String> {
    containers
        .iter()
        .flat_map(|name| machine.engine().docker(&["logs", "--tail", "20", name]))
        .collect()
}
