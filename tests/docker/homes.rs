//! Tests that typical home-lab Compose files get DNS names from one added Corefile line.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use anyhow::ensure;
use portolan_testkit::wait::pause;

use super::engine::DockerEngine;
use super::project::ComposeProject;
use super::server::{HOST_IP, start_server};

/// The base Corefile. The linger time is long because Compose recreates containers slowly on a busy
/// machine.
const COREFILE: &str = "\
.:@dns {
    docker-cluster {
        docker_socket unix:///var/run/docker.sock
        host_ip 192.168.16.61
        linger 10m
        unknown_action nxdomain
        LINE
    }
}
";

/// A Compose file and the DNS names that it should produce.
struct ComposeScenario {
    /// A label for the Compose project.
    title: &'static str,
    /// The contents of the Compose file.
    file: &'static str,
    /// The Corefile line that enables names for its containers.
    line: &'static str,
    /// Each expected name and its service. `PROJECT` is replaced with the project name.
    names: &'static [(&'static str, &'static str)],
    /// Whether names resolve to the containers' own addresses instead of the host's.
    has_own_addresses: bool,
}

#[test]
#[ignore = "needs docker, ipv6, compose, busybox"]
fn nginx_proxy() -> anyhow::Result<()> {
    check(&ComposeScenario {
        title: "nginx",
        file: include_str!("homes/nginx-proxy.yml"),
        line: "names_of nginx-proxy",
        names: &[
            ("cloud.proxied.test", "cloud"),
            ("files.proxied.test", "cloud"),
            ("photos.proxied.test", "photos"),
        ],
        has_own_addresses: false,
    })
}

#[test]
#[ignore = "needs docker, ipv6, compose, busybox"]
fn caddy() -> anyhow::Result<()> {
    check(&ComposeScenario {
        title: "caddy",
        file: include_str!("homes/caddy.yml"),
        line: "names_of caddy",
        names: &[
            ("media.caddy.test", "media"),
            ("tv.caddy.test", "media"),
            ("wiki.caddy.test", "wiki"),
        ],
        has_own_addresses: false,
    })
}

#[test]
#[ignore = "needs docker, ipv6, compose, busybox"]
fn traefik_with_a_default_rule() -> anyhow::Result<()> {
    check(&ComposeScenario {
        title: "traefik",
        file: include_str!("homes/traefik.yml"),
        line: "names {name}.traefik.test",
        names: &[
            ("git-server-PROJECT.traefik.test", "git_server"),
            ("notes-PROJECT.traefik.test", "notes"),
        ],
        has_own_addresses: false,
    })
}

#[test]
#[ignore = "needs docker, ipv6, compose, busybox"]
fn plain_compose() -> anyhow::Result<()> {
    check(&ComposeScenario {
        title: "plain",
        file: include_str!("homes/plain.yml"),
        line: "names {service}.{project}.home.arpa",
        names: &[
            ("web.PROJECT.home.arpa", "web"),
            ("db.PROJECT.home.arpa", "db"),
        ],
        has_own_addresses: false,
    })
}

#[test]
#[ignore = "needs docker, ipv6, compose, busybox"]
fn own_addresses_on_a_bridge() -> anyhow::Result<()> {
    check(&ComposeScenario {
        title: "bridge",
        file: include_str!("homes/bridge.yml"),
        line: "target container",
        names: &[
            ("mqtt.bridge.test", "broker"),
            ("graphs.bridge.test", "graphs"),
        ],
        has_own_addresses: true,
    })
}

/// Starts the containers and recreates them twice. Names must resolve throughout, except that a
/// container's own address may be withdrawn when another container takes it. Afterwards only the
/// running container's address remains.
fn check(scenario: &ComposeScenario) -> anyhow::Result<()> {
    // Another run of this test may be using the same engine.
    let own_zone = |text: &str| text.replace(".test", &format!(".p{}.test", std::process::id()));
    let project = ComposeProject::new(scenario.title, &own_zone(scenario.file))?;
    let server = start_server(&COREFILE.replace("LINE", &own_zone(scenario.line)))?;
    project.compose(&["up", "-d"])?;
    let names: Vec<(String, &str)> = scenario
        .names
        .iter()
        .map(|(name, service)| {
            let name = own_zone(&name.replace("PROJECT", project.name()));
            (name, *service)
        })
        .collect();
    let mut former = BTreeSet::new();
    let mut await_all = || -> anyhow::Result<BTreeSet<IpAddr>> {
        for (name, service) in &names {
            let expected = if scenario.has_own_addresses {
                own_address(&project, service)?
            } else {
                HOST_IP.to_string()
            };
            server.await_addresses(name, &[&expected])?;
            former.insert(expected.parse()?);
        }
        Ok(former.clone())
    };
    let mut former = await_all()?;
    for _ in 0..2 {
        let again = ["up", "-d", "--force-recreate", "-t", "0"];
        let mut recreated = project.command(&again).spawn()?;
        let mut wrong = None;
        // Let Compose finish even after a failure, so that its containers can be removed.
        while recreated.try_wait()?.is_none() {
            for (name, _) in &names {
                let found = server.addresses(name).unwrap_or_default();
                let has_gone = !found.is_empty() && found.iter().all(|it| former.contains(it));
                let is_new = scenario.has_own_addresses && found.len() < 2;
                if !has_gone && !is_new {
                    wrong.get_or_insert_with(|| format!("{name}: {found:?}"));
                }
            }
            pause(Duration::from_millis(10));
        }
        ensure!(wrong.is_none(), "{wrong:?}\n{}", server.output());
        ensure!(recreated.wait()?.success(), "docker-compose up");
        former = await_all()?;
    }
    let output = server.output();
    ensure!(!output.contains("swordfish"), "a password in the log");
    // Ignore warnings about containers of other projects.
    let warning = output
        .lines()
        .find(|line| line.contains("\"WARN\"") && line.contains(project.name()));
    ensure!(warning.is_none(), "{warning:?}");
    Ok(())
}

/// Returns the IP address of a service's container.
fn own_address(project: &ComposeProject, service: &str) -> anyhow::Result<String> {
    let engine = DockerEngine::connect()?;
    let id = project.compose(&["ps", "-q", service])?;
    let format = "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}";
    engine.docker(&["inspect", "-f", format, id.trim()])
}
