//! The server's main job from end to end, on loopback, so that it is tested on every machine.

use anyhow::ensure;
use portolan_testkit::docker::{FakeContainer, FakeDocker};
use portolan_testkit::process::free_port;
use portolan_testkit::upstream::FakeUpstream;

use crate::server::TestServer;
use crate::support::portolan;

#[tokio::test(flavor = "multi_thread")]
async fn three_members_share_labelled_names_and_forward_past_a_failing_upstream()
-> anyhow::Result<()> {
    let directory = tempfile::tempdir()?;
    let silent = FakeUpstream::black_hole().await?;
    let upstream = TestServer::with_hosts(
        ".:@dns {\n hosts hosts\n}\n",
        "203.0.113.9 www.example.net app-1.example.net\n",
    )?;
    let ports = [free_port(), free_port(), free_port()];
    let mut members = Vec::new();
    let mut engines = Vec::new();
    for (number, port) in (1..).zip(ports) {
        let engine = FakeDocker::start(directory.path().join(format!("{number}.sock")))?;
        let corefile = format!(
            ".:@dns {{
                docker-cluster {{
                    docker_socket unix://{socket}
                    host_ip 192.0.2.{number}
                    node_name member-{number}
                    cluster_enabled true
                    cluster_bind_addr 127.0.0.1
                    cluster_port {port}
                    cluster_seeds 127.0.0.1:{seed}
                    fallthrough
                }}
                forward . {silent} {upstream} {{
                    policy sequential
                }}
            }}",
            socket = engine.path().display(),
            seed = ports[0],
            silent = silent.addr(),
            upstream = upstream.addr(),
        );
        let command = portolan().env("CLUSTER_SECRET", "passphrase:three members");
        members.push(TestServer::launch(command, &corefile)?);
        let name = format!("app-{number}.example.net");
        engine
            .control()
            .run(FakeContainer::new("app", "coredns.host.name", &name));
        engines.push(engine);
    }

    for member in &members {
        for number in 1..=3 {
            member
                .ports
                .await_address(&format!("app-{number}.example.net"), [192, 0, 2, number])?;
        }
        ensure!(member.ports.address("www.example.net")? == Some([203, 0, 113, 9].into()));
    }
    ensure!(
        silent.count_without_probes() > 0,
        "the first upstream was never asked"
    );

    engines[0].control().stop("app");
    engines[0].control().destroy("app");
    for member in &members {
        member
            .ports
            .await_address("app-1.example.net", [203, 0, 113, 9])?;
    }
    Ok(())
}
