//! Tests with the engine behind a read-only socket proxy, as in `deploy/compose/socket-proxy.yml`.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::PathBuf;
use std::process::Child;

use anyhow::{Context as _, ensure};
use hickory_proto::op::ResponseCode;
use portolan_testkit::process::free_port;
use portolan_testkit::program::{self, require};
use portolan_testkit::wait::eventually;
use tempfile::TempDir;

use super::engine::DockerEngine;
use super::server::start_server;

/// HAProxy rules equivalent to those of the proxy image with `CONTAINERS=1` and `POST=0`.
const RULES: &str = "\
global
    log stdout format raw local0
defaults
    mode http
    log global
    option httplog
    timeout http-request 10s
    timeout connect 10s
    timeout client 10m
    timeout server 10m
frontend proxy
    bind 127.0.0.1:PORT
    http-request deny unless METH_GET || METH_HEAD
    http-request allow if { path,url_dec -m reg -i ^(/v[\\d\\.]+)?/_ping }
    http-request allow if { path,url_dec -m reg -i ^(/v[\\d\\.]+)?/version }
    http-request allow if { path,url_dec -m reg -i ^(/v[\\d\\.]+)?/events }
    http-request allow if { path,url_dec -m reg -i ^(/v[\\d\\.]+)?/containers }
    http-request deny
    default_backend engine
backend engine
    server engine /var/run/docker.sock
";

/// A Corefile that reaches the engine only through the proxy.
const COREFILE: &str = "\
.:@dns {
    docker-cluster {
        docker_socket tcp://127.0.0.1:PROXY
        host_ip 192.168.16.61
        label NAMES_LABEL
        linger 0s
        unknown_action nxdomain
    }
}
";

/// An HAProxy process in front of the Docker socket. It is killed on drop.
struct SocketProxy {
    child: Child,
    port: u16,
    /// The directory with its configuration and log.
    directory: TempDir,
}

impl SocketProxy {
    /// Starts a proxy in front of the machine's engine.
    fn start() -> anyhow::Result<Self> {
        let directory = TempDir::new()?;
        let port = free_port();
        let rules = directory.path().join("haproxy.cfg");
        fs::write(&rules, RULES.replace("PORT", &port.to_string()))?;
        let log = fs::File::create(directory.path().join("log"))?;
        let child = program::command("haproxy")
            .args(["-db", "-f"])
            .arg(&rules)
            .stdout(log.try_clone()?)
            .stderr(log)
            .spawn()?;
        let proxy = Self {
            child,
            port,
            directory,
        };
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        eventually(|| TcpStream::connect(address).ok()).with_context(|| proxy.log())?;
        Ok(proxy)
    }

    fn log(&self) -> String {
        let path: PathBuf = self.directory.path().join("log");
        fs::read_to_string(path).unwrap_or_default()
    }

    /// Returns a Docker CLI client that connects through the proxy.
    fn engine(&self) -> DockerEngine {
        DockerEngine::at(&format!("tcp://127.0.0.1:{}", self.port))
    }
}

impl Drop for SocketProxy {
    fn drop(&mut self) {
        drop(self.child.kill());
        drop(self.child.wait());
    }
}

#[test]
fn read_only_socket_proxy_is_sufficient() -> anyhow::Result<()> {
    require(&["haproxy"])?;
    let engine = DockerEngine::connect()?;
    let listed = engine.run_named("listed.example.org")?;
    let proxy = SocketProxy::start()?;
    let server = start_server(&COREFILE.replace("PROXY", &proxy.port.to_string()))?;
    server.await_host("listed.example.org")?;
    let started_later = engine.run_named("told.example.org")?;
    server.await_host("told.example.org")?;
    listed.remove()?;
    server.await_rcode("listed.example.org", ResponseCode::NXDomain)?;
    let log = proxy.log();
    ensure!(log.contains("/containers/"), "{log}");
    ensure!(!log.contains(" 403 "), "{log}");

    // Check that the proxy really forbids writes.
    let forbidden = proxy
        .engine()
        .docker(&["rm", "--force", started_later.name()]);
    ensure!(forbidden.is_err(), "the proxy lets anything through");
    server.await_host("told.example.org")?;
    ensure!(proxy.log().contains(" 403 "), "{}", proxy.log());
    Ok(())
}
