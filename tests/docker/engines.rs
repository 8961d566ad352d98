//! Tests with several engines under one server, and with a very busy engine.

use anyhow::{Context as _, ensure};
use hickory_proto::op::ResponseCode;
use portolan_testkit::docker::FakeContainer;
use portolan_testkit::wait::eventually;
use tempfile::TempDir;

use super::fake::{FakeEngine, container};
use super::server::start_server;

/// A Corefile with no linger time and NXDOMAIN for unknown names.
const COREFILE: &str = "\
.:@dns {
    docker-cluster {
        docker_socket SOCKETS
        host_ip 192.168.16.61
        label NAMES_LABEL
        linger 0s
        unknown_action nxdomain
    }
    prometheus :@metrics
}
";

/// The number of containers on the busy engine.
const CONTAINERS: usize = 5_000;

#[test]
fn engines_share_names_and_keep_their_own() -> anyhow::Result<()> {
    let directory = TempDir::new()?;
    let one = FakeEngine::start_at(&directory.path().join("one.sock"))?;
    let two = FakeEngine::start_at(&directory.path().join("two.sock"))?;
    // Cloned engines can have the same container ID.
    one.control()
        .run(container("c1", "both.example.org one.example.org"));
    two.control()
        .run(container("c1", "both.example.org two.example.org"));
    let sockets = format!("{} {}", one.host(), two.host());
    let server = start_server(&COREFILE.replace("SOCKETS", &sockets))?;
    for name in ["one", "two", "both"] {
        server.await_host(&format!("{name}.example.org"))?;
    }

    one.control().destroy("c1");
    server.await_rcode("one.example.org", ResponseCode::NXDomain)?;
    server.await_host("both.example.org")?;

    // Losing an engine removes no names.
    drop(one);
    server
        .process
        .wait_for_line("lost connection to Docker daemon")?;
    server.await_host("both.example.org")?;
    server.await_host("two.example.org")?;

    two.control().destroy("c1");
    server.await_rcode("both.example.org", ResponseCode::NXDomain)
}

#[test]
fn each_directive_gives_its_engine_its_own_address_and_label() -> anyhow::Result<()> {
    let engines = [FakeEngine::in_temp_dir()?, FakeEngine::in_temp_dir()?];
    let mut directives = String::new();
    for (engine, number) in engines.iter().zip(1..) {
        let labelled =
            FakeContainer::new("c1", "label1", &format!("first.host{number}.example.org"));
        engine
            .control()
            .put(labelled.with("label2", &format!("second.host{number}.example.org")));
        directives.push_str(&format!(
            "docker-cluster {{\n {}\n host_ip 192.0.2.{number}\n label label{number}\n \
             unknown_action nxdomain\n }}\n",
            engine.property()
        ));
    }
    let server = start_server(&format!(".:@dns {{\n {directives} }}\n"))?;
    server.await_addresses("first.host1.example.org", &["192.0.2.1"])?;
    server.await_addresses("second.host2.example.org", &["192.0.2.2"])?;
    server.await_rcode("second.host1.example.org", ResponseCode::NXDomain)?;
    server.await_rcode("first.host2.example.org", ResponseCode::NXDomain)
}

#[test]
#[ignore = "needs idle-cores"]
fn a_burst_of_events_ends_in_the_correct_state() -> anyhow::Result<()> {
    let directory = TempDir::new()?;
    let engine = FakeEngine::start(&directory)?;
    let server = start_server(&COREFILE.replace("SOCKETS", &engine.host()))?;
    server.process.wait_for_line("synced 0 containers")?;
    let control = engine.control();
    for number in 0..CONTAINERS {
        control.run(container(
            &format!("c{number}"),
            &format!("n{number}.example.org"),
        ));
    }
    for number in (0..CONTAINERS).filter(|number| number % 2 == 1) {
        control.destroy(&format!("c{number}"));
    }
    let containers = || server.metric_with("portolan_docker_containers", &[]);
    let expected = f64::from(u32::try_from(CONTAINERS / 2)?);
    eventually(|| {
        containers()
            .ok()
            .filter(|count| (count - expected).abs() < 0.5)
    })
    .with_context(|| format!("{:?} containers, not {expected}", containers()))?;
    for number in (0..CONTAINERS).step_by(100) {
        server.await_host(&format!("n{number}.example.org"))?;
        let odd = format!("n{}.example.org", number + 1);
        server.await_rcode(&odd, ResponseCode::NXDomain)?;
    }
    ensure!(server.count("panicked") == 0, "{}", server.output());
    Ok(())
}
