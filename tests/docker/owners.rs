//! Tests of names that several containers share.

use std::collections::BTreeSet;
use std::net::IpAddr;

use anyhow::ensure;
use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RecordType;

use super::engine::{DockerEngine, names_label};
use super::server::{addresses, start_server};

/// A Corefile with a linger time of one second and NXDOMAIN for unknown names.
const COREFILE: &str = "\
.:@dns {
    docker-cluster {
        docker_socket unix:///var/run/docker.sock
        host_ip 192.168.16.61
        label NAMES_LABEL
        linger 1s
        unknown_action nxdomain
    }
}
";

#[test]
#[ignore = "needs docker, busybox"]
fn a_name_lives_until_the_last_of_its_containers() -> anyhow::Result<()> {
    let engine = DockerEngine::connect()?;
    let first = engine.run_named("both.example.org")?;
    let second = engine.run_named("both.example.org, second.example.org")?;
    let server = start_server(COREFILE)?;
    server.await_host("both.example.org")?;
    server.await_host("second.example.org")?;

    second.stop()?;
    server.await_rcode("second.example.org", ResponseCode::NXDomain)?;
    server.await_host("both.example.org")?;

    first.stop()?;
    server.await_rcode("both.example.org", ResponseCode::NXDomain)
}

#[test]
#[ignore = "needs docker, busybox"]
fn targets_of_several_containers_are_rotated() -> anyhow::Result<()> {
    let engine = DockerEngine::connect()?;
    let run = |target: &str| {
        engine.run_labelled(&[
            (&names_label(), "both.example.org"),
            ("portolan.target", target),
        ])
    };
    let first = run("192.0.2.1")?;
    let _second = run("192.0.2.2")?;
    let server = start_server(COREFILE)?;
    server.await_addresses("both.example.org", &["192.0.2.1", "192.0.2.2"])?;

    let mut leaders: BTreeSet<IpAddr> = BTreeSet::new();
    for _ in 0..4 {
        let response = server.udp().query("both.example.org", RecordType::A)?;
        let addresses = addresses(&response);
        ensure!(addresses.len() == 2, "{response:?}");
        leaders.extend(addresses.first());
    }
    ensure!(leaders.len() == 2, "always {leaders:?} first");

    first.remove()?;
    server.await_addresses("both.example.org", &["192.0.2.2"])
}
