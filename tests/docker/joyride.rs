//! Tests that Joyride's Corefile behaves as it did in Joyride, and as Joyride documents it.

use std::time::Duration;

use anyhow::ensure;
use hickory_proto::op::ResponseCode;
use hickory_proto::rr::{RData, Record, RecordType};
use portolan_testkit::client::Query;
use portolan_testkit::docker::FakeContainer;
use portolan_testkit::process::ProcessBuilder;
use portolan_testkit::program::{self, require};
use portolan_testkit::wait::eventually;
use tempfile::TempDir;

use super::engine::DockerEngine;
use super::fake::FakeEngine;
use super::machine::ensure_silence;
use super::server::{HOST_IP, ensure_no_data, launch_server};
use crate::support::portolan;

/// Joyride's default Corefile with other ports and paths.
const COREFILE: &str = "\
.:@dns {
    hosts hosts.d/hosts {
        fallthrough
    }
    docker-cluster {
        docker_socket unix:///var/run/docker.sock
        host_ip 0.0.0.0
        label coredns.host.name
        label joyride.host.name
        ttl 60
    }
    traefik-externals {
        directory external-enabled
        host_ip 0.0.0.0
        ttl 60
        fallthrough
    }
    errors
    health :@health
    prometheus :@metrics
}
";

/// Joyride's cluster Corefile, unchanged.
pub(crate) const COREFILE_CLUSTER: &str = "\
.:54 {
    hosts /etc/hosts.d/hosts {
        fallthrough
    }
    docker-cluster {
        docker_socket unix:///var/run/docker.sock
        host_ip 0.0.0.0
        label coredns.host.name
        label joyride.host.name
        ttl 60
    }
    errors
    health :5454
    prometheus :9153
}
";

/// The hosts file in Joyride's image.
const HOSTS: &str = "\
# static entries
10.99.99.1 static-host.example.com
10.99.99.2 nas.example.com nas-alias
10.99.99.3 multi-alias.example.com alias1 alias2
";

/// The time to wait before concluding that a query was dropped.
const SILENCE: Duration = Duration::from_millis(700);

#[test]
#[ignore = "needs docker, busybox"]
fn names_of_labels_and_of_the_hosts_file_are_answered() -> anyhow::Result<()> {
    let engine = DockerEngine::connect()?;
    let _new = engine.run_labelled(&[("coredns.host.name", "new.example.com")])?;
    let _old = engine.run_labelled(&[(
        "joyride.host.name",
        "one.example.com, two.example.com,three.example.com",
    )])?;
    let server = launch_server(joyride(), COREFILE)?;
    for name in [
        "new.example.com",
        "one.example.com",
        "two.example.com",
        "three.example.com",
    ] {
        server.await_host(name)?;
    }
    for (address, names) in [
        ("10.99.99.1", &["static-host.example.com"][..]),
        ("10.99.99.2", &["nas.example.com", "nas-alias"]),
        (
            "10.99.99.3",
            &["multi-alias.example.com", "alias1", "alias2"],
        ),
    ] {
        for name in names {
            server.await_addresses(name, &[address])?;
        }
    }
    let (status, body) = server.health()?;
    ensure!((status, body.as_str()) == (200, "OK"), "{status} {body}");
    Ok(())
}

#[test]
#[ignore = "needs docker, busybox"]
fn a_known_name_is_known_for_every_type() -> anyhow::Result<()> {
    let engine = DockerEngine::connect()?;
    let _app = engine.run_labelled(&[("joyride.host.name", "app.example.com")])?;
    let server = launch_server(joyride(), COREFILE)?;
    server.await_host("app.example.com")?;
    for name in ["app.example.com", "static-host.example.com"] {
        for qtype in [RecordType::AAAA, RecordType::HTTPS, RecordType::MX] {
            ensure_no_data(&server.udp().query(name, qtype)?)?;
        }
    }
    Ok(())
}

#[test]
fn environment_overrides_the_corefile() -> anyhow::Result<()> {
    let directory = TempDir::new()?;
    let engine = FakeEngine::start(&directory)?;
    let app = FakeContainer::new("c1", "joyride.host.name", "app.example.com");
    engine.control().run(app);
    for (variable, value) in [
        ("DNS_UNKNOWN_ACTION", "NXDOMAIN"),
        ("JOYRIDE_NXDOMAIN_ENABLED", "true"),
    ] {
        let launch = joyride()
            .env("DOCKER_SOCKET", &engine.host())
            .env(variable, value);
        let server = launch_server(launch, COREFILE)?;
        server.await_host("app.example.com")?;
        for client in [server.udp(), server.tcp()] {
            let response = client.query("unknown.example.com", RecordType::A)?;
            let code = response.metadata.response_code;
            ensure!(code == ResponseCode::NXDomain, "{response:?}");
            let is_soa = |record: &Record| matches!(record.data, RData::SOA(_));
            ensure!(response.authorities.iter().all(is_soa), "{response:?}");
            ensure!(response.authorities.len() == 1, "{response:?}");
        }
    }
    Ok(())
}

#[test]
#[ignore = "needs docker, busybox"]
fn an_unknown_name_gets_no_answer_and_is_counted() -> anyhow::Result<()> {
    let engine = DockerEngine::connect()?;
    let _app = engine.run_labelled(&[("joyride.host.name", "app.example.com")])?;
    let server = launch_server(joyride(), COREFILE)?;
    server.await_host("app.example.com")?;
    let dropped = || server.metric_with("portolan_queries_dropped_total", &["docker-cluster"]);
    let before = dropped()?;

    for qtype in [RecordType::A, RecordType::AAAA, RecordType::HTTPS] {
        let unknown = Query::new("unknown.example.com", qtype).encode()?;
        for client in [server.udp(), server.tcp()] {
            let answer = client.timeout(SILENCE).exchange(&unknown)?;
            ensure!(answer.is_none(), "{qtype}: {answer:02x?}");
        }
    }

    eventually(|| {
        let counted = dropped()? - before;
        ensure!(
            (counted - 6.0).abs() < 0.5,
            "{counted} queries dropped, not 6"
        );
        Ok(())
    })
}

#[test]
#[ignore = "needs docker, busybox"]
fn dropped_query_leaves_the_connection_open() -> anyhow::Result<()> {
    let engine = DockerEngine::connect()?;
    let _app = engine.run_labelled(&[("joyride.host.name", "app.example.com")])?;
    let server = launch_server(joyride(), COREFILE)?;
    server.await_host("app.example.com")?;
    let mut connection = server.tcp().connect()?;
    connection.send(&Query::new("unknown.example.com", RecordType::A).encode()?)?;
    let known = Query::new("app.example.com", RecordType::A);
    let responses = connection.pipeline(&[known])?;
    ensure!(responses.len() == 1, "{responses:?}");
    Ok(())
}

#[test]
#[ignore = "needs dig"]
fn dig_times_out_for_an_unknown_name() -> anyhow::Result<()> {
    require(&["dig"])?;
    let engine = FakeEngine::in_temp_dir()?;
    let server = launch_server(joyride().env("DOCKER_SOCKET", &engine.host()), COREFILE)?;
    let port = server.addr().port().to_string();
    let output = program::command("dig")
        .args(["@127.0.0.1", "-p", &port, "+time=1", "+tries=1"])
        .arg("unknown.example.com")
        .output()?;
    ensure_silence(&output)
}

/// Returns a command that starts the server as Joyride's image does: `HOSTIP` overrides the
/// placeholder address in the Corefile.
fn joyride() -> ProcessBuilder {
    portolan()
        .env("HOSTIP", &HOST_IP.to_string())
        .file("hosts.d/hosts", HOSTS)
        .file("external-enabled/none.yml", "# no routers\n")
}
