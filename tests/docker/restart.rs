//! Tests of containers that are briefly unavailable.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use anyhow::ensure;
use hickory_proto::op::ResponseCode;
use portolan_testkit::client::{LoadGenerator, LoadPlan, LoadResponse};
use portolan_testkit::wait::eventually;

use super::engine::{DockerEngine, TestContainer};
use super::fake::{FakeEngine, container};
use super::server::{HOST_IP, start_server};
use super::upstream::{OUTSIDE, PublicUpstream};
use crate::server::TestServer;

/// A Corefile that forwards unknown names, which then resolve to a different address.
const COREFILE: &str = "\
.:@dns {
    docker-cluster {
        docker_socket SOCKET
        host_ip 192.168.16.61
        label NAMES_LABEL
        linger LINGER
        fallthrough
    }
    forward . UPSTREAM
    cache 300
}
";

const APP: &str = "app.example.org";

/// The longest run of a load that a test stops itself.
pub(super) const UNTIL_STOPPED: Duration = Duration::from_mins(5);

#[test]
#[ignore = "needs docker, busybox"]
fn a_restart_loses_no_query_timing() -> anyhow::Result<()> {
    under_load("10m", |app, settle| {
        for _ in 0..3 {
            app.restart()?;
        }
        settle()
    })
}

#[test]
#[ignore = "needs docker, busybox"]
fn a_stop_and_a_start_soon_after_lose_no_query_timing() -> anyhow::Result<()> {
    under_load("10m", |app, settle| {
        app.stop()?;
        settle()?;
        app.start()?;
        settle()
    })
}

#[test]
#[ignore = "needs docker, busybox"]
fn a_frozen_container_keeps_its_names_timing() -> anyhow::Result<()> {
    under_load("0s", |app, settle| {
        app.pause()?;
        settle()?;
        app.unpause()?;
        settle()
    })
}

#[test]
fn recreated_container_loses_no_query_timing() -> anyhow::Result<()> {
    let engine = FakeEngine::in_temp_dir()?;
    let upstream = PublicUpstream::start()?;
    let control = engine.control();
    control.put(container("old", &format!("{APP} old.example.org")));
    let server = start(&engine.host(), "5s", &upstream)?;
    let load = steady_load(server.addr(), APP)?;
    control.destroy("old");
    control.run(container("new", APP));
    // The expiry of the old container must not remove the name of the new one.
    server.await_addresses("old.example.org", &[&OUTSIDE.to_string()])?;
    await_more_queries(&load)?;
    load.stop().ensure_all_correct(1)
}

/// Applies `disturb` to a real container under load, and checks that every query is answered
/// correctly. Its second argument waits until the server has handled the events so far and has been
/// queried since.
fn under_load<F>(linger: &str, disturb: F) -> anyhow::Result<()>
where
    F: FnOnce(&TestContainer, &mut dyn FnMut() -> anyhow::Result<()>) -> anyhow::Result<()>,
{
    let engine = DockerEngine::connect()?;
    let upstream = PublicUpstream::start()?;
    let app = engine.run_named(APP)?;
    let server = start(engine.host(), linger, &upstream)?;
    let load = steady_load(server.addr(), APP)?;
    let mut markers = 0;
    disturb(&app, &mut || {
        markers += 1;
        let name = format!("marker{markers}.example.org");
        let _marker = engine.run_named(&name)?;
        server.await_host(&name)?;
        await_more_queries(&load)
    })?;
    load.stop().ensure_all_correct(1)
}

/// Starts a server and waits until it answers for [`APP`].
fn start(socket: &str, linger: &str, upstream: &PublicUpstream) -> anyhow::Result<TestServer> {
    let corefile = COREFILE.replace("SOCKET", socket).replace("LINGER", linger);
    let server = start_server(&corefile.replace("UPSTREAM", &upstream.addr().to_string()))?;
    server.await_host(APP)?;
    Ok(server)
}

/// Starts a load of 50 queries/s for a name that must point to the host.
pub(super) fn steady_load(server: SocketAddr, name: &str) -> anyhow::Result<LoadGenerator> {
    let plan = LoadPlan::new(name, 50, UNTIL_STOPPED);
    LoadGenerator::start(server, &plan, points_to_host)
}

/// Waits until a load has sent ten more queries.
pub(super) fn await_more_queries(load: &LoadGenerator) -> anyhow::Result<()> {
    let wanted = load.sent() + 10;
    ensure!(eventually(|| load.sent() >= wanted), "the load has ended");
    Ok(())
}

/// Checks that an answer contains exactly the host's address.
pub(super) fn points_to_host(_name: &str, answer: &LoadResponse) -> Result<(), String> {
    match (answer.rcode, answer.addresses.as_slice()) {
        (ResponseCode::NoError, [IpAddr::V4(HOST_IP)]) => Ok(()),
        _ => Err(format!("{answer:?}")),
    }
}
