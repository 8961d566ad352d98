//! Tests that stopped containers harm no other, however many or however broken they are.

use std::net::TcpListener;
use std::time::Duration;

use anyhow::ensure;
use portolan_testkit::docker::{FakeContainer, FakeService};
use portolan_testkit::process::free_port;
use portolan_testkit::wait::{eventually, pause};
use serde_json::json;
use tempfile::TempDir;

use super::fake::FakeEngine;
use super::mirror::await_rows;
use super::server::{launch_server, stored_items};
use crate::problems::{await_cleared, await_raised};
use crate::server::{ServerPorts, TestServer};
use crate::support::{portolan, portolan_after_boot};

const LABEL: &str = "coredns.host.name";

/// The limit on the server's anonymous memory beside 10,000 exited jobs, in KiB.
const ANONYMOUS_KIB: u64 = 20 * 1024;

#[test]
fn a_slow_list_of_stopped_containers_delays_nothing_and_is_reported() -> anyhow::Result<()> {
    let engine = FakeEngine::in_temp_dir()?;
    let control = engine.control();
    control.put(container("web", "running"));
    control.put(container("job", "exited"));
    control.put_service(FakeService::new("app", LABEL, "app.example.org"));
    control.delay_lists_of_exited(Duration::from_hours(1));
    let state = TempDir::new()?;
    let ports = ServerPorts::choose();
    let server = start(&engine, "swarm", &state, ports)?;
    server.await_host("web.example.org")?;
    server.await_host("app.example.org")?;
    control.run(container("late", "running"));
    server.await_host("late.example.org")?;
    control.stop("web");
    server.await_addresses("web.example.org", &[])?;
    await_raised(&server, "inspection_fails", "the request timed out")?;
    ensure!(server.count("docker_away") == 0, "{}", server.output());
    Ok(())
}

#[test]
fn a_failing_list_removes_no_name_that_a_stopped_container_had() -> anyhow::Result<()> {
    let engine = FakeEngine::in_temp_dir()?;
    let control = engine.control();
    let state = TempDir::new()?;
    let ports = ServerPorts::choose();
    control.imitate_podman();
    control.put(container("web", "running"));
    control.put(container("idle", "exited"));
    control.put(container("job", "exited"));
    let server = start(&engine, "linger until-removed", &state, ports)?;
    server.await_host("idle.example.org")?;
    eventually(|| {
        let stored = stored_items(state.path());
        ensure!(stored.contains("name-idle") && stored.contains("name-job"));
        Ok(())
    })?;
    drop(server);

    control.damage("job");
    let server = start(&engine, "linger until-removed", &state, ports)?;
    await_raised(&server, "inspection_fails", "container not known")?;
    control.run(container("late", "running"));
    for name in ["late", "web", "idle", "job"] {
        server.await_host(&format!("{name}.example.org"))?;
    }
    control.destroy("job");
    await_cleared(&server, "inspection_fails")?;
    server.await_addresses("job.example.org", &[])?;
    server.await_host("idle.example.org")
}

#[test]
fn ten_thousand_exited_jobs_cost_little_and_displace_no_service() -> anyhow::Result<()> {
    let engine = FakeEngine::in_temp_dir()?;
    let control = engine.control();
    control.put(container("web", "running"));
    control.put(container("idle", "exited"));
    for number in 1..=10_000 {
        control.put(FakeContainer::exited_job(number));
    }
    let state = TempDir::new()?;
    let ports = ServerPorts::choose();
    let server = start(&engine, "", &state, ports)?;
    server.await_host("web.example.org")?;
    let rows = json!([["name-web", "running"], ["name-idle", "stopped"]]);
    await_rows(&server, &["container", "state"], &rows)?;
    pause(Duration::from_millis(500));
    let mut inspections = engine.request_log();
    inspections.retain(|path| path.starts_with("/containers/") && path.ends_with("/json"));
    ensure!(inspections.is_empty(), "{inspections:?}");
    let resident = server.process.anonymous_kib()?;
    eprintln!("{resident} KiB resident");
    ensure!(resident < ANONYMOUS_KIB, "{resident} KiB resident");

    control.stop("web");
    server.await_addresses("web.example.org", &[])?;
    let rows = json!([["name-idle", "stopped"], ["name-web", "stopped"]]);
    await_rows(&server, &["container", "state"], &rows)
}

#[test]
#[ignore = "needs time-namespaces"]
fn a_container_keeps_its_port_across_a_restart_among_many_newer_ones() -> anyhow::Result<()> {
    let engine = FakeEngine::in_temp_dir()?;
    let control = engine.control();
    let state = TempDir::new()?;
    let port = free_port();
    let corefile = format!(
        ".:@dns {{\nhealth :{port}\ndocker-cluster {{\n{}\nhost_ip 192.168.16.61\n}}\n}}",
        engine.property()
    );
    let start = || {
        // In the first five minutes after a boot, a reservation would need no confirmation.
        let launch =
            portolan_after_boot(600)?.env("STATE_DIRECTORY", &state.path().to_string_lossy());
        launch_server(launch, &corefile)
    };
    control.put(FakeContainer {
        port: Some(port),
        ..container("torrent", "running")
    });
    let server = start()?;
    ensure!(eventually(|| state.path().join("recovery/ports").exists()));
    drop(server);

    control.stop("torrent");
    for created in 1..=1_100 {
        control.put(FakeContainer {
            created,
            state: "exited".to_owned(),
            ..FakeContainer::new(&format!("run{created}"), "a", "b")
        });
    }
    let server = start()?;
    server.await_count("name-torrent", 1)?;
    let is_asked_for = |request: &String| request == "/containers/name-torrent/json";
    ensure!(eventually(|| engine.request_log().iter().any(is_asked_for)));
    // The server tries a port again every five seconds.
    pause(Duration::from_secs(6));
    ensure!(TcpListener::bind(("0.0.0.0", port)).is_ok());
    Ok(())
}

fn container(id: &str, state: &str) -> FakeContainer {
    FakeContainer {
        state: state.to_owned(),
        ..FakeContainer::new(id, LABEL, &format!("{id}.example.org"))
    }
}

fn start(
    engine: &FakeEngine,
    properties: &str,
    state: &TempDir,
    ports: ServerPorts,
) -> anyhow::Result<TestServer> {
    let corefile = format!(
        "example.org:@dns {{
            health 127.0.0.1:@health
            docker-cluster {{
                {}
                host_ip 192.168.16.61
                unknown_action nxdomain
                {properties}
            }}
        }}",
        engine.property()
    );
    let launch = portolan().env("STATE_DIRECTORY", &state.path().to_string_lossy());
    TestServer::spawn(launch, ports, &corefile)
}
