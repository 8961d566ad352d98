//! Tests of the Corefile in `deploy/proxy`, on a network that has no route out.

use std::fs;

use anyhow::{Context as _, ensure};
use portolan_testkit::netns::{NetworkNamespace, VirtualNetwork};
use portolan_testkit::process::{ProcessBuilder, TestProcess};
use portolan_testkit::wait::eventually;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::cli::fixture::run;
use crate::server::ServerPorts;
use crate::support::portolan;

const PROXY_COREFILE: &str = include_str!("../../deploy/proxy/Corefile");
const HOME_COREFILE: &str = include_str!("../../deploy/home/Corefile");

const SECRET: &str = "0123456789abcdef";

const CADDYFILE: &str = "wiki.example.org {\n\treverse_proxy 127.0.0.1:3000\n}\n";

/// The ports of the DNS host, of which only that for DNS is used.
const HOME_PORTS: ServerPorts = ServerPorts {
    dns: 53,
    health: 8080,
    ready: 8181,
    metrics: 9153,
};

#[test]
#[ignore = "needs namespaces, ip"]
fn a_dns_host_answers_for_a_proxy_machine_that_has_no_problem() -> anyhow::Result<()> {
    let network = VirtualNetwork::start(2)?;
    let dns_host = network.namespace(0);
    let proxy_machine = network.namespace(1);
    let proxy_address = network.address(1).octets();
    let files = TempDir::new()?;
    fs::write(files.path().join("Caddyfile"), CADDYFILE)?;

    let home = member("host-a", HOME_COREFILE)
        .env("CLUSTER_ENABLED", "true")
        .env("DOCKER_SOCKET", "off")
        .env("UPSTREAMS", "127.0.0.1:9");
    let _home = start(&dns_host, home)?;
    let proxy = member("proxy", PROXY_COREFILE).env("PROXY_FILES", &files.path().to_string_lossy());
    let proxy = start(&proxy_machine, proxy)?;

    dns_host.enter(|| {
        HOME_PORTS.await_address("wiki.example.org", proxy_address)?;
        HOME_PORTS.await_address("proxy.home.arpa", proxy_address)
    })?;
    proxy_machine
        .enter(|| {
            await_no_problem()?;
            await_output(&["members"], "host-a")?;
            await_output(&["explain", "wiki.example.org"], "Caddyfile:1")?;
            // This is the health check of the image.
            run(&["health"], &[])?.ensure_code(0)
        })
        .with_context(|| proxy.lines().join("\n"))
}

#[test]
#[ignore = "needs namespaces, ip"]
fn a_proxy_machine_does_not_start_without_a_secret() -> anyhow::Result<()> {
    let network = VirtualNetwork::start(1)?;
    let proxy = portolan().corefile(PROXY_COREFILE);
    let mut proxy = network.namespace(0).enter(|| proxy.start())?;
    let status = proxy.wait()?;
    let output = proxy.lines().join("\n");
    ensure!(status.code() == Some(1), "{status}: {output}");
    ensure!(
        output.contains("the cluster needs a secret, but CLUSTER_SECRET is not set"),
        "{output}"
    );
    Ok(())
}

/// Prepares a member with the secret, and with what its machine and the service would provide.
fn member(name: &str, corefile: &str) -> ProcessBuilder {
    portolan()
        .corefile(corefile)
        .env("CLUSTER_SECRET", SECRET)
        .env("COREDNS_VERSION_PORT", "off")
        .env("NODE_NAME", name)
        .env("STATE_DIRECTORY", "state")
}

fn start(machine: &NetworkNamespace, server: ProcessBuilder) -> anyhow::Result<TestProcess> {
    let process = machine.enter(|| server.start())?;
    process.wait_for_line("Portolan-")?;
    Ok(process)
}

fn await_no_problem() -> anyhow::Result<()> {
    eventually(|| {
        let ended = run(&["status", "--json"], &[])?;
        ended.ensure_code(0)?;
        let status: Value = serde_json::from_str(&ended.stdout)?;
        ensure!(status["problems"] == json!([]), "{status}");
        Ok(())
    })
}

fn await_output(arguments: &[&str], text: &str) -> anyhow::Result<()> {
    eventually(|| {
        let ended = run(arguments, &[])?;
        ensure!(ended.stdout.contains(text), "no {text:?} in {ended:?}");
        Ok(())
    })
}
