//! Tests of containers as clients, and of a server whose clients Docker hides.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;

use anyhow::{Context as _, ensure};
use hickory_proto::rr::RecordType;
use portolan_testkit::client::DnsClient;
use portolan_testkit::netns::NetworkNamespace;
use portolan_testkit::program::require_root;
use portolan_testkit::wait::eventually;
use serde_json::Value;

use super::engine::DockerEngine;
use super::network::DockerNetwork;
use crate::cli::fixture::{BINARY, run};
use crate::observe::http;
use crate::server::TestServer;

const HOST_COREFILE: &str = ".:@dns {
    clients
    hosts {
        192.0.2.2 app.example.org
    }
    docker-cluster {
        host_ip 192.0.2.1
    }
}";

#[test]
#[ignore = "needs docker, busybox"]
fn a_container_on_a_bridge_network_is_listed_by_its_name() -> anyhow::Result<()> {
    require_root()?;
    let engine = DockerEngine::connect()?;
    let network = DockerNetwork::new(&engine, "clients")?;
    let format = "{{(index .IPAM.Config 0).Gateway}}";
    let gateway = engine.docker(&["network", "inspect", "-f", format, &network.name])?;
    let server = TestServer::start(HOST_COREFILE)?;
    let container = network.run("app", &[])?;
    let nameserver = format!("{gateway}:{}", server.ports.dns);
    let query = [
        "/bin/busybox",
        "nslookup",
        "-type=a",
        "app.example.org",
        &nameserver,
    ];
    engine.docker(&[&["exec", &container.name], &query[..]].concat())?;
    let address = container.address(&network)?;
    let at = format!("portolan/{}", server.ports.dns);
    let await_name = |name: &str| {
        eventually(|| {
            let output = run(&["clients", "--json", "--at", &at, &address], &[])?;
            let list: Value = serde_json::from_str(&output.stdout)?;
            let client = &list["items"][0];
            ensure!(
                client["name"] == name && client["source"] == "container",
                "{list}"
            );
            Ok(())
        })
    };
    await_name(&container.name)?;
    let renamed = format!("{}-renamed", container.name);
    engine.docker(&["rename", &container.name, &renamed])?;
    let result = await_name(&renamed);
    engine.docker(&["rename", &renamed, &container.name])?;
    result
}

#[test]
#[ignore = "needs docker, namespaces, busybox"]
fn queries_that_all_come_from_dockers_gateway_are_a_problem() -> anyhow::Result<()> {
    require_root()?;
    let engine = DockerEngine::connect()?;
    let network = DockerNetwork::new(&engine, "gateway")?;
    // The binary under test needs the machine's C library.
    let mounts: Vec<String> = ["/lib", "/lib64"]
        .into_iter()
        .filter(|path| Path::new(path).exists())
        .map(|path| format!("--volume={path}:{path}:ro"))
        .collect();
    let options: Vec<&str> = mounts
        .iter()
        .map(String::as_str)
        .chain(["--publish=127.0.0.1::54/udp"])
        .collect();
    let container = network.run("server", &options)?;
    engine.docker(&["cp", BINARY, &format!("{}:/portolan", container.name)])?;
    let start = "echo '.:54 {\n clients\n health :8080\n whoami\n}' | /portolan -conf stdin";
    engine.docker(&["exec", "--detach", &container.name, "/bin/sh", "-c", start])?;
    let pid = engine.docker(&["inspect", "-f", "{{.State.Pid}}", &container.name])?;
    let inside = NetworkNamespace::of_process(pid.parse()?)?;
    let problem = || {
        let (_, body) = inside.enter(|| http::get(8080, "/api/v1/status"))?;
        let status: Value = serde_json::from_str(&body)?;
        anyhow::Ok(
            status["problems"]
                .as_array()
                .into_iter()
                .flatten()
                .find(|problem| problem["code"] == "one_client")
                .cloned(),
        )
    };
    let send = |server: SocketAddr| {
        let client = DnsClient::udp(server);
        (0..200).try_for_each(|_| client.query("example.org", RecordType::A).map(drop))
    };
    ensure!(eventually(problem)?.is_none());

    // Docker passes the queries for a port on a loopback address on from its gateway.
    let address = engine
        .docker(&["port", &container.name, "54/udp"])?
        .parse()?;
    let raised = eventually(|| {
        send(address)?;
        problem()?.context("one_client is not raised")
    })?;
    let remedy = raised["remedy"].as_str().unwrap_or_default();
    ensure!(remedy.contains("network_mode: host"), "{raised}");
    eventually(|| {
        inside.enter(|| send((Ipv4Addr::LOCALHOST, 54).into()))?;
        ensure!(problem()?.is_none(), "one_client does not clear");
        Ok(())
    })
}
