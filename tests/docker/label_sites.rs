//! Tests of the rules for sites, for names in the labels of reverse proxies.

use std::fs;

use anyhow::ensure;
use hickory_proto::op::ResponseCode;
use portolan_testkit::docker::FakeContainer;
use portolan_testkit::process::ProcessBuilder;
use portolan_testkit::wait::eventually;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::fake::FakeEngine;
use super::mirror::{await_rows, command};
use super::server::launch_server;
use crate::server::TestServer;
use crate::support::portolan;

const PUBLIC: &str = "app.example.org";
const PRIVATE: &str = "app.home.arpa";

#[test]
fn a_site_behind_a_tunnel_stays_public_until_its_proxy_publishes_a_port() -> anyhow::Result<()> {
    let engine = engine_with_tunnel()?;
    let control = engine.control();
    let state = TempDir::new()?;
    let launch = || portolan().env("STATE_DIRECTORY", &state.path().to_string_lossy());
    let mut server = start(launch(), &engine)?;
    server.await_host(PRIVATE)?;
    ensure!(server.addresses(PUBLIC)?.is_empty());

    let hint = "Its site app.example.org is left out, because the proxy's container publishes no \
                port for it.";
    await_rows(&server, &["hint"], &json!([[hint], [null]]))?;
    let text = command(&server, &["explain", "--json", PUBLIC])?;
    let explanation: Value = serde_json::from_str(&text)?;
    ensure!(explanation["cause"] == "left_out", "{text}");
    ensure!(
        text.contains("add app.example.org to the label coredns.host.name"),
        "{text}"
    );
    let status: Value = serde_json::from_str(&command(&server, &["status", "--json"])?)?;
    ensure!(status["problems"] == json!([]), "{status:#}");

    // After a power cut, the proxy may start last.
    let file = state.path().join("recovery/containers");
    ensure!(eventually(
        || fs::read_to_string(&file).is_ok_and(|text| text.contains("traefik"))
    ));
    server.end()?;
    control.destroy("proxy");
    let server = start(launch(), &engine)?;
    await_rows(&server, &["hint"], &json!([[hint]]))?;

    control.run(traefik("next").with_port(443, 443));
    server.await_host(PUBLIC)
}

#[test]
fn the_address_of_the_proxy_serves_sites_whatever_its_ports() -> anyhow::Result<()> {
    let engine = engine_with_tunnel()?;
    let server = start(portolan().env("PROXY_ADDRESS", "192.0.2.4"), &engine)?;
    server.await_host(PUBLIC)?;
    server.await_rcode("www.example.org", ResponseCode::NXDomain)
}

/// Starts an engine with a Traefik that publishes no port, and an application behind it.
fn engine_with_tunnel() -> anyhow::Result<FakeEngine> {
    let engine = FakeEngine::in_temp_dir()?;
    let rule = format!("Host(`{PUBLIC}`) || Host(`{PRIVATE}`)");
    let app = FakeContainer::new("app", "traefik.http.routers.app.rule", &rule);
    engine.control().put(app);
    engine.control().put(traefik("proxy"));
    Ok(engine)
}

fn traefik(id: &str) -> FakeContainer {
    FakeContainer::new(id, "traefik.http.routers.tls.rule", "Host(`*.example.org`)")
        .with("traefik.http.routers.tls.service", "noop@internal")
        .with_command("traefik --providers.docker")
        .in_network("tunnel", "172.18.0.2")
}

fn start(launch: ProcessBuilder, engine: &FakeEngine) -> anyhow::Result<TestServer> {
    let socket = engine.property();
    let corefile = format!(
        ".:@dns {{
            docker-cluster {{
                {socket}
                host_ip 192.168.16.61
                names_of traefik
                unknown_action nxdomain
            }}
        }}"
    );
    launch_server(launch, &corefile)
}
