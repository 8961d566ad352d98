//! Tests of names that several containers share.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use anyhow::ensure;
use hickory_proto::rr::RecordType;
use portolan_testkit::wait::pause;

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
fn a_name_lives_until_the_last_of_its_containers() -> anyhow::Result<()> {
    let engine = DockerEngine::connect()?;
    let first = engine.run_named("both.example.org")?;
    let second = engine.run_named("both.example.org, second.example.org")?;
    let server = start_server(COREFILE)?;
    server.await_host("both.example.org")?;
    server.await_host("second.example.org")?;

    second.stop()?;
    server.await_rcode(
        "second.example.org",
        hickory_proto::op::ResponseCode::NXDomain,
    )?;
    server.await_host("both.example.org")?;

    first.stop()?;
    server.await_rcode(
        "both.example.org",
        hickory_proto::op::ResponseCode::NXDomain,
    )
}

#[test]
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

#[test]
fn container_that_returns_within_the_linger_time_keeps_its_name() -> anyhow::Result<()> {
    let engine = DockerEngine::connect()?;
    let app = engine.run_named("app.example.org")?;
    let server = start_server(&COREFILE.replace("linger 1s", "linger 3s"))?;
    server.await_host("app.example.org")?;
    app.stop()?;
    app.start()?;
    // The linger timer from the stop must not remove the restarted container.
    pause(Duration::from_secs(4));
    server.await_host("app.example.org")
}
