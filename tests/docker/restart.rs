//! Tests of containers that are briefly unavailable.

use std::net::IpAddr;
use std::time::Duration;

use hickory_proto::op::ResponseCode;
use portolan_testkit::client::{LoadGenerator, LoadPlan, LoadResponse};
use portolan_testkit::wait::pause;

use super::engine::{DockerEngine, TestContainer};
use super::server::{HOST_IP, start_server};
use super::upstream::PublicUpstream;

/// A Corefile that forwards unknown names, which then resolve to a different address.
const COREFILE: &str = "\
.:@dns {
    docker-cluster {
        docker_socket unix:///var/run/docker.sock
        host_ip 192.168.16.61
        label NAMES_LABEL
        fallthrough
    }
    forward . UPSTREAM
    cache 300
}
";

#[test]
fn a_restart_loses_no_query_timing() -> anyhow::Result<()> {
    under_load(Duration::from_secs(6), |_, app| {
        for _ in 0..3 {
            app.restart()?;
            pause(Duration::from_millis(500));
        }
        Ok(())
    })
}

#[test]
fn a_stop_and_a_start_soon_after_lose_no_query_timing() -> anyhow::Result<()> {
    under_load(Duration::from_secs(6), |_, app| {
        app.stop()?;
        pause(Duration::from_secs(3));
        app.start()
    })
}

#[test]
fn recreated_container_loses_no_query_timing() -> anyhow::Result<()> {
    // Run longer than the linger time: the old container's expiry must not remove the new
    // container's name.
    under_load(Duration::from_secs(8), |engine, app| {
        app.remove()?;
        let _new = engine.run_named("app.example.org")?;
        pause(Duration::from_secs(6));
        Ok(())
    })
}

#[test]
fn a_frozen_container_keeps_its_names_timing() -> anyhow::Result<()> {
    // Run longer than the linger time.
    under_load(Duration::from_secs(8), |_, app| {
        app.pause()?;
        pause(Duration::from_secs(6));
        app.unpause()
    })
}

/// Applies `disturb` to a container under a load of 50 queries/s, and checks that every query is
/// answered correctly.
fn under_load(
    duration: Duration,
    disturb: impl FnOnce(&DockerEngine, &TestContainer) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let engine = DockerEngine::connect()?;
    let app = engine.run_named("app.example.org")?;
    let upstream = PublicUpstream::start()?;
    let server = start_server(&COREFILE.replace("UPSTREAM", &upstream.addr().to_string()))?;
    server.await_host("app.example.org")?;
    let load = LoadGenerator::start(
        server.addr(),
        &LoadPlan::new("app.example.org", 50, duration),
        points_to_host,
    )?;
    pause(Duration::from_millis(500));
    disturb(&engine, &app)?;
    load.wait().ensure_all_correct(1)
}

/// Checks that an answer contains exactly the host's address.
pub(super) fn points_to_host(_name: &str, answer: &LoadResponse) -> Result<(), String> {
    match (answer.rcode, answer.addresses.as_slice()) {
        (ResponseCode::NoError, [IpAddr::V4(HOST_IP)]) => Ok(()),
        _ => Err(format!("{answer:?}")),
    }
}
