//! Tests of names that resolve to a container's own address.

use anyhow::ensure;
use hickory_proto::op::ResponseCode;
use portolan_testkit::docker::FakeContainer;
use portolan_testkit::program::{self, require, require_root};
use tempfile::TempDir;

use super::engine::DockerEngine;
use super::fake::FakeEngine;
use super::names::start;
use super::network::{DockerNetwork, NetworkedContainer};
use super::server::{HOST_IP, start_server};

#[test]
#[ignore = "needs docker, busybox"]
fn names_can_point_to_the_own_address_of_a_container() -> anyhow::Result<()> {
    let engine = DockerEngine::connect()?;
    let first = DockerNetwork::new(&engine, "a")?;
    let second = DockerNetwork::new(&engine, "b")?;
    let wanted = &second.name;
    let server = start(&format!("{{container}}.lan\ntarget container {wanted}"))?;
    let own = first.run("own", &[])?;
    server.await_host(&own.host())?;
    let address = own.enter(&second)?;
    server.await_addresses(&own.host(), &[&address])?;

    // A container that shares another's network namespace has the same address.
    let network = format!("--network=container:{}", own.name);
    let guest = NetworkedContainer::run(&engine, "guest", &[&network])?;
    server.await_addresses(&guest.host(), &[&address])?;
    drop(guest);
    let on_host = NetworkedContainer::run(&engine, "host", &["--network=host"])?;
    server.await_host(&on_host.host())?;

    // While the container is stopped, another one takes its address.
    engine.docker(&["stop", "-t", "0", &own.name])?;
    let other = second.run("other", &["--label=portolan.target=host"])?;
    server.await_host(&other.host())?;
    engine.docker(&["start", &own.name])?;
    let address = own.address(&second)?;
    server.await_addresses(&own.host(), &[&address])?;

    engine.docker(&["network", "disconnect", &second.name, &own.name])?;
    server.await_host(&own.host())
}

#[test]
#[ignore = "needs docker, busybox"]
fn a_label_alone_can_point_names_to_the_container() -> anyhow::Result<()> {
    let engine = DockerEngine::connect()?;
    let network = DockerNetwork::new(&engine, "c")?;
    let server = start("{container}.lan")?;
    let own = network.run("label", &["--label=portolan.target=container"])?;
    server.await_addresses(&own.host(), &[&own.address(&network)?])
}

#[test]
#[ignore = "needs docker, busybox"]
fn lingering_address_is_withdrawn_when_another_container_takes_it() -> anyhow::Result<()> {
    let engine = DockerEngine::connect()?;
    // Docker accepts `--ip` only in networks with an explicit subnet.
    let range = format!("--subnet={}.0/29", subnet());
    let network = DockerNetwork::with(&engine, "t", &[&range])?;
    let server = start("{container}.lan\ntarget container\nlinger 1h")?;
    let left = network.run("left", &[])?;
    let address = left.address(&network)?;
    server.await_addresses(&left.host(), &[&address])?;
    engine.docker(&["stop", "-t", "0", &left.name])?;
    // A container with a different address changes nothing, because the first may still restart.
    let other = network.run("other", &[&format!("--ip={}.6", subnet())])?;
    server.await_addresses(&other.host(), &[&other.address(&network)?])?;
    server.await_addresses(&left.host(), &[&address])?;
    let ip = format!("--ip={address}");
    let next = network.run("next", &[&ip, "--label=portolan.names=off"])?;
    ensure!(next.address(&network)? == address, "it has another one");
    server.await_rcode(&left.host(), ResponseCode::NXDomain)
}

#[test]
#[ignore = "needs docker, namespaces, ip, busybox"]
fn names_can_point_into_a_macvlan_network() -> anyhow::Result<()> {
    let engine = DockerEngine::connect()?;
    require(&["ip"])?;
    require_root()?;
    let link = VethLink::new()?;
    let range = format!("--subnet={}.8/29", subnet());
    let parent = format!("--opt=parent={}", link.0);
    let network = DockerNetwork::with(&engine, "m", &["--driver=macvlan", &range, &parent])?;
    let server = start(&format!(
        "{{container}}.lan\ntarget container {}",
        network.name
    ))?;
    let guest = network.run("macvlan", &[])?;
    server.await_addresses(&guest.host(), &[&guest.address(&network)?])?;
    let elsewhere = NetworkedContainer::run(&engine, "elsewhere", &[])?;
    server.await_host(&elsewhere.host())
}

#[test]
fn missing_container_address_is_logged_once() -> anyhow::Result<()> {
    let directory = TempDir::new()?;
    let engine = FakeEngine::start(&directory)?;
    // This simulates a macvlan network whose addresses come from DHCP.
    let leased = |id: &str| FakeContainer::new(id, "a", "b").in_network("lan", "");
    engine.control().put(leased("c1"));
    let server = start_server(&format!(
        ".:@dns {{\n docker-cluster {{\n docker_socket {}\n host_ip {HOST_IP}\n \
         names {{container}}.lan\n target container lan\n }}\n}}\n",
        engine.host()
    ))?;
    server.await_host("name-c1.lan")?;
    engine.control().restart("c1");
    engine.control().run(leased("c2"));
    server.await_host("name-c2.lan")?;
    server.await_host("name-c1.lan")?;
    for id in ["c1", "c2"] {
        let warning = format!("knows no address of container name-{id},");
        server.process.wait_for_line(&warning)?;
        ensure!(server.count(&warning) == 1, "{}", server.output());
    }
    Ok(())
}

/// A veth interface that is deleted on drop.
struct VethLink(String);

impl VethLink {
    /// Creates an interface whose name is unique to this test process.
    fn new() -> anyhow::Result<Self> {
        let link = Self(format!("pt{}", std::process::id()));
        link.run(&["add", &link.0, "up", "type", "veth"])?;
        Ok(link)
    }

    /// Runs `ip link` with `arguments`.
    fn run(&self, arguments: &[&str]) -> anyhow::Result<()> {
        let status = program::command("ip")
            .arg("link")
            .args(arguments)
            .status()?;
        ensure!(status.success(), "ip link {arguments:?}: {}", self.0);
        Ok(())
    }
}

impl Drop for VethLink {
    fn drop(&mut self) {
        drop(self.run(&["delete", &self.0]));
    }
}

/// Returns the first three octets of a subnet that is unique to this test process.
fn subnet() -> String {
    let [_, _, high, low] = std::process::id().to_be_bytes();
    format!("10.{high}.{low}")
}
