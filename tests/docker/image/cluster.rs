//! Tests of a typical first cluster setup on two simulated hosts that have the addresses used in
//! its files. The first host uses the files unchanged, except that the image replaces `build: .`.
//! The second has its own address and name, and the first host as its seed.

use std::net::SocketAddr;

use anyhow::{Context as _, ensure};
use portolan_testkit::program;
use portolan_testkit::wait::eventually;
use tempfile::TempDir;

use super::super::engine::TestContainer;
use super::super::machine::{SimulatedHost, SimulatedLan};
use super::super::upstream::{OUTSIDE, PublicUpstream};
use super::build::BuiltImage;
use super::project::write_world_readable;

const COMPOSE: &str = "\
services:
  coredns-node1:
    build: .
    environment:
      - NODE_NAME=node1
      - HOSTIP=192.168.16.61
      - CLUSTER_SEEDS=192.168.16.62:7946
    ports:
      - \"54:54/udp\"
      - \"54:54/tcp\"
      - \"192.168.16.61:7946:7946/udp\"  # Bind memberlist to internal IP
      - \"192.168.16.61:7946:7946/tcp\"
    volumes:
      - /var/run/docker.sock:/var/run/docker.sock:ro
      - ./Corefile:/etc/coredns/Corefile:ro
";

/// The Corefile. Its third seed does not exist.
const COREFILE: &str = "\
.:54 {
    docker-cluster {
        docker_socket unix:///var/run/docker.sock
        host_ip 192.168.16.61
        label coredns.host.name
        label joyride.host.name
        ttl 60

        # Clustering via memberlist (SWIM protocol)
        cluster_enabled true
        cluster_port 7946
        cluster_seeds 192.168.16.62:7946,192.168.16.63:7946
        node_name coredns-node-1

        fallthrough
    }

    forward . 8.8.8.8 1.1.1.1
    errors
    health :8080
    prometheus :9153
    cache 300
}
";

const HOSTS: [&str; 2] = ["192.168.16.61", "192.168.16.62"];

/// The default gateway, which also hosts the fake upstreams.
const ROUTER: &str = "192.168.16.1";

/// The upstream addresses, which are simulated inside the test network.
const UPSTREAMS: [&str; 2] = ["8.8.8.8", "1.1.1.1"];

#[test]
#[ignore = "needs the static binary: just test-packaged"]
fn typical_cluster_files_share_the_names_of_two_hosts() -> anyhow::Result<()> {
    let fixture = ClusterFixture::start()?;
    let [one, two] = fixture.up(|text| text.to_owned())?;
    fixture.ensure_shared()?;
    for host in HOSTS {
        // Unknown names are forwarded, also over TCP.
        fixture
            .site
            .await_answer(host, "www.example.org", &outside())?;
        let server = format!("@{host}");
        let query = [
            &server,
            "-p",
            "54",
            "+tcp",
            "+short",
            "elsewhere.example.org",
        ];
        eventually(|| {
            let output = String::from_utf8(fixture.site.dig(&query)?.stdout)?;
            ensure!(output.trim() == outside(), "{host}: {output}");
            Ok(())
        })?;
    }
    // The names of a host whose server is shut down are held, because its containers still run.
    let _first = fixture.named(0, "first.example.org")?;
    let _second = fixture.named(1, "second.example.org")?;
    fixture.await_everywhere("first.example.org", HOSTS[0])?;
    fixture.await_everywhere("second.example.org", HOSTS[1])?;
    two.down()?;
    eventually(|| {
        let output = logs(one.machine)?;
        ensure!(output.contains("records of a member held"), "{output}");
        Ok(())
    })?;
    fixture.await_answer(HOSTS[0], "second.example.org", HOSTS[1])?;
    fixture.await_answer(HOSTS[0], "first.example.org", HOSTS[0])?;
    one.down()
}

#[test]
#[ignore = "needs the static binary: just test-packaged"]
fn two_hosts_that_were_given_no_node_name_share_names() -> anyhow::Result<()> {
    let fixture = ClusterFixture::start()?;
    let projects = fixture.up(without_name)?;
    fixture.ensure_shared()?;
    projects.iter().try_for_each(MachineProject::down)
}

/// The node name defaults to the host name, which is the same on both hosts. The hosts must be
/// fresh: if a container published the port before, the kernel keeps routing an active member's
/// packets to it.
#[test]
#[ignore = "needs the static binary: just test-packaged"]
fn two_hosts_of_one_name_share_names_in_the_network_of_the_host() -> anyhow::Result<()> {
    let fixture = ClusterFixture::start()?;
    let projects = fixture.up(|text| in_host_network(&without_name(text)))?;
    fixture.ensure_shared()?;
    for project in &projects {
        let has_warning = || {
            let output = logs(project.machine).ok()?;
            output
                .contains("two members have the same name")
                .then_some(())
        };
        // The warning appears only after both members have run for ten seconds.
        eventually(has_warning).with_context(|| format!("{:?}", logs(project.machine)))?;
        project.down()?;
    }
    Ok(())
}

/// Two simulated Docker hosts with a router and fake upstreams.
struct ClusterFixture {
    _upstreams: Vec<PublicUpstream>,
    /// The hosts, and a client that is also the router.
    site: SimulatedLan,
    image: BuiltImage,
}

/// A Compose project that is running on a simulated machine.
struct MachineProject<'a> {
    machine: &'a SimulatedHost,
    /// The directory with the Compose file and the Corefile.
    directory: TempDir,
}

impl ClusterFixture {
    /// Sets up the hosts and upstreams.
    fn start() -> anyhow::Result<Self> {
        let (site, image) = super::machines(HOSTS.len())?;
        for (machine, host) in site.machines.iter().zip(HOSTS) {
            machine.enter(|| {
                ip(&format!("addr add {host}/24 brd + dev eth0"))?;
                ip(&format!("route replace default via {ROUTER}"))
            })?;
        }
        let upstreams = site.enter(|| {
            ip(&format!("addr add {ROUTER}/24 brd + dev eth0"))?;
            let upstream = |address: &str| {
                ip(&format!("addr add {address}/32 dev lo"))?;
                PublicUpstream::start_at(SocketAddr::new(address.parse()?, 53))
            };
            UPSTREAMS.into_iter().map(upstream).collect()
        })?;
        Ok(Self {
            _upstreams: upstreams,
            site,
            image,
        })
    }

    /// Starts the project on both hosts, with `change` applied to its files, and waits until the
    /// servers are healthy.
    fn up(&self, change: impl Fn(&str) -> String) -> anyhow::Result<[MachineProject<'_>; 2]> {
        let [one, two] = [0, 1].map(|number| {
            let fill = |text: &str| {
                let text = change(text);
                if number == 0 {
                    text
                } else {
                    for_second_host(&text)
                }
            };
            let project = MachineProject {
                machine: &self.site.machines[number],
                directory: TempDir::new()?,
            };
            let image = format!("image: {}", self.image.name());
            let compose = fill(COMPOSE).replace("build: .", &image);
            write_world_readable(project.directory.path(), "docker-compose.yml", &compose)?;
            write_world_readable(project.directory.path(), "Corefile", &fill(COREFILE))?;
            project.compose(&["up", "--detach"])?;
            anyhow::Ok(project)
        });
        let projects = [one?, two?];
        for project in &projects {
            project.machine.await_healthy(&server(project.machine)?)?;
        }
        Ok(projects)
    }

    /// Runs a container labeled with `name` on a host.
    fn named(&self, host: usize, name: &str) -> anyhow::Result<TestContainer> {
        self.site.machines[host]
            .engine()
            .run_labelled(&[("coredns.host.name", name)])
    }

    /// Waits until `host` answers `name` with `expected`. The error includes the logs of both
    /// servers.
    fn await_answer(&self, host: &str, name: &str, expected: &str) -> anyhow::Result<()> {
        self.site
            .await_answer(host, name, expected)
            .with_context(|| {
                let logs: Vec<_> = self.site.machines.iter().map(logs).collect();
                format!("{logs:#?}")
            })
    }

    /// Waits until both hosts answer `name` with `expected`.
    fn await_everywhere(&self, name: &str, expected: &str) -> anyhow::Result<()> {
        HOSTS
            .into_iter()
            .try_for_each(|host| self.await_answer(host, name, expected))
    }

    /// Checks that each host's names appear and disappear on both hosts.
    fn ensure_shared(&self) -> anyhow::Result<()> {
        for (number, host) in HOSTS.into_iter().enumerate() {
            let name = format!("app{number}.example.org");
            let app = self.named(number, &name)?;
            self.await_everywhere(&name, host)?;
            app.stop()?;
            // The name is now forwarded like any other.
            self.await_everywhere(&name, &outside())?;
        }
        Ok(())
    }
}

impl MachineProject<'_> {
    fn down(&self) -> anyhow::Result<()> {
        self.compose(&["down"])
    }

    /// Runs `docker-compose` for this project.
    fn compose(&self, arguments: &[&str]) -> anyhow::Result<()> {
        self.machine.compose(self.directory.path(), &[], arguments)
    }
}

/// Returns the ID of the only Compose container on a machine.
fn server(machine: &SimulatedHost) -> anyhow::Result<String> {
    let filter = "label=com.docker.compose.service";
    let arguments = ["ps", "--all", "--quiet", "--filter", filter];
    let ids = machine.engine().docker(&arguments)?;
    ensure!(ids.lines().count() == 1, "not one container: {ids:?}");
    Ok(ids)
}

/// Returns the logs of the server on a machine.
fn logs(machine: &SimulatedHost) -> anyhow::Result<String> {
    machine.engine().docker(&["logs", &server(machine)?])
}

/// Converts a file of the first host into the one for the second host.
fn for_second_host(text: &str) -> String {
    let [one, two] = HOSTS;
    text.replace(one, "FIRST")
        .replace(two, one)
        .replace("FIRST", two)
        .replace("node1", "node2")
        .replace("node-1", "node-2")
}

/// Removes the node name from a file.
fn without_name(text: &str) -> String {
    without(text, &["NODE_NAME", "node_name"])
}

/// Switches a Compose file from published ports to host networking. A Corefile is left unchanged.
fn in_host_network(text: &str) -> String {
    without(text, &["/udp\"", "/tcp\""]).replace("ports:", "network_mode: host")
}

/// Removes the lines that contain any of `words`.
fn without(text: &str, words: &[&str]) -> String {
    text.lines()
        .filter(|line| !words.iter().any(|word| line.contains(word)))
        .map(|line| format!("{line}\n"))
        .collect()
}

/// Returns the address that the upstreams give for every name.
fn outside() -> String {
    OUTSIDE.to_string()
}

/// Runs `ip` in the current thread's network namespace.
fn ip(arguments: &str) -> anyhow::Result<()> {
    let output = program::command("ip").args(arguments.split(' ')).output()?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "ip {arguments}: {stderr}");
    Ok(())
}
