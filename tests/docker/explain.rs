//! Tests of `/api/v1/explain` for the names of real containers.

use super::engine::{DockerEngine, TestContainer, names_label};
use super::server::launch_server;
use crate::observe::explain::await_explanation;
use crate::server::TestServer;
use crate::support::portolan;

/// A Corefile with a hosts file, Docker, and NXDOMAIN for unknown names.
const COREFILE: &str = "\
example.org:@dns {
    bind 127.0.0.1
    health 127.0.0.1:@health
    hosts hosts.txt {
        fallthrough
    }
    docker-cluster {
        docker_socket unix:///var/run/docker.sock
        host_ip 192.168.16.61
        label NAMES_LABEL
        linger 1s
        unknown_action nxdomain
    }
}
";

fn start(corefile: &str) -> anyhow::Result<TestServer> {
    let launch = portolan().file("hosts.txt", "# names\n\n192.0.2.99 both.example.org\n");
    launch_server(launch, corefile)
}

/// Waits until `explain` reports `cause` for `name`, and checks its text. `@` in `expected` is
/// replaced with the container's name.
fn await_cause(
    server: &TestServer,
    name: &str,
    container: &TestContainer,
    cause: &str,
    expected: &str,
) -> anyhow::Result<()> {
    let expected = expected.replace('@', container.name());
    await_explanation(
        server.ports.health,
        &format!("name={name}"),
        cause,
        &expected,
    )
}

#[test]
#[ignore = "needs docker, busybox"]
fn explanation_names_the_container_that_provides_a_name() -> anyhow::Result<()> {
    let engine = DockerEngine::connect()?;
    let server = start(COREFILE)?;
    let web = engine.run_named("web.example.org both.example.org")?;
    await_cause(
        &server,
        "web.example.org",
        &web,
        "known",
        "web.example.org is 192.168.16.61. The answer comes from container @ on this host.",
    )?;
    await_cause(
        &server,
        "both.example.org",
        &web,
        "covered",
        "both.example.org is 192.0.2.99. The answer comes from line 3 of hosts.txt. Container @ \
         on this host is shadowed by hosts, which runs first. -> Remove the line if the container \
         should answer.",
    )?;
    let proxy = engine.run_named("*.apps.example.org")?;
    await_cause(
        &server,
        "x.apps.example.org",
        &proxy,
        "wildcard",
        "x.apps.example.org is 192.168.16.61. The answer comes from container @ on this host, \
         through the wildcard *.apps.example.org.",
    )?;
    let label = names_label();
    let target = "portolan.target";
    let cdn = engine.run_labelled(&[(&label, "cdn.example.org"), (target, "cdn.example.net")])?;
    await_cause(
        &server,
        "cdn.example.org",
        &cdn,
        "alias",
        "cdn.example.org is an alias of cdn.example.net. The answer comes from container @ on \
         this host. Clients get an empty answer.",
    )?;
    let one = engine.run_labelled(&[(&label, "a.example.org"), (target, "b.example.org")])?;
    let _two = engine.run_labelled(&[(&label, "b.example.org"), (target, "a.example.org")])?;
    await_cause(
        &server,
        "a.example.org",
        &one,
        "alias_loop",
        "a.example.org is an alias that leads back to itself. The CNAME chain is a.example.org, \
         b.example.org. Clients get SERVFAIL. -> Change portolan.target of container @.",
    )
}

#[test]
#[ignore = "needs docker, busybox"]
fn a_container_that_ends_lingers_then_has_stopped_then_is_gone() -> anyhow::Result<()> {
    let engine = DockerEngine::connect()?;
    let server = start(COREFILE)?;
    let lingering = start(&COREFILE.replace("linger 1s", "linger 10m"))?;
    let web = engine.run_named("ends.example.org")?;
    server.await_host("ends.example.org")?;
    lingering.await_host("ends.example.org")?;
    web.stop()?;
    await_cause(
        &lingering,
        "ends.example.org",
        &web,
        "lingers",
        "ends.example.org is 192.168.16.61 for another # s. Container @ on this host has stopped.",
    )?;
    await_cause(
        &server,
        "ends.example.org",
        &web,
        "stopped",
        "ends.example.org is not a local name. Container @ has this name, but is stopped. Clients \
         get NXDOMAIN. -> Run docker start @",
    )?;
    web.remove()?;
    await_cause(
        &server,
        "ends.example.org",
        &web,
        "removed",
        "ends.example.org is not a local name. Container @ on this host had this name until # s \
         ago. Clients get NXDOMAIN.",
    )
}

#[test]
#[ignore = "needs docker, busybox"]
fn near_misses_are_explained() -> anyhow::Result<()> {
    let engine = DockerEngine::connect()?;
    let healthy = COREFILE.replace("linger", "healthy_only\n        linger");
    let server = start(&healthy)?;
    let label = names_label();
    let rule = "traefik.http.routers.app.rule";
    let ruled = engine.run_labelled(&[(rule, "Host(`ruled.example.org`)")])?;
    let sick = engine.run(&[
        "--health-cmd=/bin/busybox false",
        "--health-interval=1s",
        "--health-retries=1",
        &format!("--label={label}=sick.example.org"),
    ])?;
    for (name, container, cause, expected) in [
        (
            "ruled",
            &ruled,
            "rule_not_read",
            "Container @ has this name in a Traefik rule, but Traefik labels are not read. \
             Clients get NXDOMAIN. -> Add traefik to the variable NAMES_OF. If that is not set, you can instead \
             add \"names_of traefik\" to \
             docker-cluster (Corefile:7).",
        ),
        (
            "sick",
            &sick,
            "unhealthy",
            "Container @ has this name, but is not healthy. Clients get NXDOMAIN. -> Run docker \
             inspect @ to see why.",
        ),
    ] {
        let name = format!("{name}.example.org");
        let expected = format!("{name} is not a local name. {expected}");
        await_cause(&server, &name, container, cause, &expected)?;
    }
    Ok(())
}

#[test]
#[ignore = "needs docker, busybox"]
fn container_in_another_server_block_is_explained_with_both_blocks() -> anyhow::Result<()> {
    let engine = DockerEngine::connect()?;
    let others = "sub.example.org:@dns {
    bind 127.0.0.1
    hosts hosts.txt {
        unknown_action nxdomain
    }
}
";
    let server = start(&format!("{COREFILE}{others}"))?;
    let web = engine.run_named("web.sub.example.org")?;
    await_cause(
        &server,
        "web.sub.example.org",
        &web,
        "other_block",
        "web.sub.example.org is not a local name. Container @ has this name in the server block \
         \"example.org\" (Corefile:1), but the query goes to sub.example.org (Corefile:15). \
         Clients get NXDOMAIN. -> Add docker-cluster to sub.example.org.",
    )
}

#[test]
#[ignore = "needs docker, busybox"]
fn control_characters_in_labels_are_escaped() -> anyhow::Result<()> {
    let engine = DockerEngine::connect()?;
    let server = start(COREFILE)?;
    let hostile = "http://evil.example.org/\u{1b}[31m<script>\u{202e}";
    let evil = engine.run_named(hostile)?;

    let expected = "evil.example.org is not a local name. Container @ has \
     \"http://evil.example.org/\\u{1b}[31m<script>\\u{202e}\" in its label, which is not a valid \
     DNS name. Clients get NXDOMAIN. -> Change the label to evil.example.org.";
    await_cause(&server, "evil.example.org", &evil, "bad_name", expected)
}
