//! Tests of `healthy_only` with containers that have a health check.

use anyhow::ensure;
use hickory_proto::op::ResponseCode;
use portolan_testkit::wait::eventually;

use super::engine::{DockerEngine, TestContainer, names_label};
use super::server::start_server;

/// A Corefile that serves only healthy containers and returns NXDOMAIN for other names.
const COREFILE: &str = "\
.:@dns {
    docker-cluster {
        docker_socket unix:///var/run/docker.sock
        host_ip 192.168.16.61
        label NAMES_LABEL
        healthy_only
        linger 1s
        unknown_action nxdomain
    }
}
";

#[test]
#[ignore = "needs docker, busybox"]
fn name_resolves_only_while_its_container_is_healthy_timing() -> anyhow::Result<()> {
    let engine = DockerEngine::connect()?;
    let server = start_server(COREFILE)?;
    let sick = run_checked(&engine, "sick.example.org")?;
    let _unchecked = engine.run_named("unchecked.example.org")?;
    server.await_host("unchecked.example.org")?;
    ensure!(
        server.addresses("sick.example.org")?.is_empty(),
        "not healthy yet"
    );

    sick.exec(&["touch", "/healthy"])?;
    server.await_host("sick.example.org")?;

    sick.exec(&["rm", "/healthy"])?;
    server.await_rcode("sick.example.org", ResponseCode::NXDomain)?;

    sick.exec(&["touch", "/healthy"])?;
    server.await_host("sick.example.org")?;
    server.await_host("unchecked.example.org")
}

#[test]
#[ignore = "needs docker, busybox"]
fn initial_sync_respects_container_health_timing() -> anyhow::Result<()> {
    let engine = DockerEngine::connect()?;
    let well = run_checked(&engine, "well.example.org")?;
    let sick = run_checked(&engine, "sick.example.org")?;
    well.exec(&["touch", "/healthy"])?;
    for (container, health) in [(&well, "healthy"), (&sick, "unhealthy")] {
        let format = [
            "inspect",
            "-f",
            "{{.State.Health.Status}}",
            container.name(),
        ];
        let is_known = || engine.docker(&format).is_ok_and(|found| found == health);
        ensure!(eventually(is_known), "never {health}");
    }
    let server = start_server(COREFILE)?;
    server.await_host("well.example.org")?;
    server.process.wait_for_line("connected to Docker daemon")?;
    ensure!(
        server.addresses("sick.example.org")?.is_empty(),
        "it is not healthy"
    );
    Ok(())
}

/// Runs a container that is healthy while the file `/healthy` exists.
fn run_checked(engine: &DockerEngine, name: &str) -> anyhow::Result<TestContainer> {
    engine.run(&[
        "--health-cmd=/bin/busybox test -f /healthy",
        "--health-interval=1s",
        "--health-retries=1",
        &format!("--label={}={name}", names_label()),
    ])
}
