//! Tests on a machine without Docker.

use std::net::IpAddr;
use std::time::Duration;

use anyhow::ensure;
use hickory_proto::rr::RecordType;
use portolan_testkit::wait::{eventually, pause};
use tempfile::TempDir;

use super::fake::{FakeEngine, container};
use super::server::{addresses, launch_server};
use super::upstream::{OUTSIDE, PublicUpstream};
use crate::server::TestServer;
use crate::support::portolan;

/// A Corefile with a hosts file, Docker and an upstream.
const COREFILE: &str = "\
.:@dns {
    hosts hosts.d/hosts {
        fallthrough
    }
    docker-cluster {
        DOCKER_SOCKET
        host_ip 192.168.16.61
        label NAMES_LABEL
        fallthrough
    }
    forward . UPSTREAM
    ready :@ready
    health :@health
}
";

/// The log message for an unreachable engine.
const CONNECT_ERROR: &str = "cannot connect to Docker daemon";

#[test]
fn server_without_docker_answers_and_logs_the_error_once() -> anyhow::Result<()> {
    for in_environment in [false, true] {
        let directory = TempDir::new()?;
        let socket = format!("unix://{}/docker.sock", directory.path().display());
        let (server, _upstream) = start(&socket, in_environment)?;
        server.process.wait_for_line(CONNECT_ERROR)?;
        let is_ready = || server.ready().is_ok_and(|(status, _)| status == 200);
        ensure!(eventually(is_ready), "never ready");
        let (status, _) = server.health()?;
        ensure!(status == 200, "/health: {status}");
        server.await_addresses("nas.example.org", &["192.0.2.10"])?;
        for client in [server.udp(), server.tcp()] {
            let response = client.query("www.example.net", RecordType::A)?;
            ensure!(
                addresses(&response) == [IpAddr::V4(OUTSIDE)],
                "{response:?}"
            );
        }
        // Wait for several connection attempts.
        pause(Duration::from_millis(3_500));
        let lines = server.count("Docker daemon");
        ensure!(lines == 1, "said {lines} times:\n{}", server.output());
    }
    Ok(())
}

#[test]
fn names_appear_as_soon_as_docker_starts() -> anyhow::Result<()> {
    let directory = TempDir::new()?;
    for (case, socket) in [
        ("its directory is there", "docker.sock"),
        ("its directory is not there", "run/docker/docker.sock"),
    ] {
        let path = directory.path().join(socket);
        let (server, _upstream) = start(&format!("unix://{}", path.display()), false)?;
        server.process.wait_for_line(CONNECT_ERROR)?;
        server.await_addresses("app.example.org", &[&OUTSIDE.to_string()])?;
        if let Some(parent) = path.parent() {
            std::fs::create_dir_all(parent)?;
        }
        let engine = FakeEngine::start_at(&path)?;
        engine.control().run(container("c1", "app.example.org"));
        server.await_host("app.example.org")?;
        ensure!(
            server.count(CONNECT_ERROR) == 1,
            "{case}:\n{}",
            server.output()
        );
    }
    Ok(())
}

/// Starts an upstream and a server that connects to Docker at `socket`, set either in `DOCKER_HOST`
/// or in the Corefile.
fn start(socket: &str, in_environment: bool) -> anyhow::Result<(TestServer, PublicUpstream)> {
    let upstream = PublicUpstream::start()?;
    let launch = portolan().file("hosts.d/hosts", "192.0.2.10 nas.example.org\n");
    let (launch, line) = if in_environment {
        (launch.env("DOCKER_HOST", socket), String::new())
    } else {
        (launch, format!("docker_socket {socket}"))
    };
    let corefile = COREFILE
        .replace("DOCKER_SOCKET", &line)
        .replace("UPSTREAM", &upstream.addr().to_string());
    Ok((launch_server(launch, &corefile)?, upstream))
}
