//! Tests of the names of containers while the engine is slow to describe an image.

use anyhow::ensure;
use hickory_proto::op::ResponseCode;
use portolan_testkit::docker::FakeContainer;
use portolan_testkit::process::ProcessBuilder;
use portolan_testkit::wait::eventually;
use tempfile::TempDir;

use super::engine::names_label;
use super::fake::{FakeEngine, container};
use super::mirror::command;
use super::restart::{await_more_queries, steady_load};
use super::server::{HOST_IP, launch_server, stored_items, with_label};
use crate::server::{ServerPorts, TestServer};
use crate::support::portolan;

const APP: &str = "app.example.org";

#[test]
fn a_slow_image_holds_up_no_other_container() -> anyhow::Result<()> {
    let engine = FakeEngine::in_temp_dir()?;
    let control = engine.control();
    control.stall_image(&app("slow").image_id());
    control.put(app("slow"));
    control.put(container("listed", "listed.example.org"));
    let state = TempDir::new()?;
    let server = serve(&engine, &state)?;
    server.await_host("listed.example.org")?;
    control.run(container("new", "new.example.org").with_image_label("version", "2"));
    server.await_host("new.example.org")?;
    server.await_count("connected to Docker daemon", 1)?;
    control.release_images();
    server.await_host(APP)
}

#[test]
fn a_name_waits_for_the_image_and_one_of_the_image_is_never_served() -> anyhow::Result<()> {
    let engine = FakeEngine::in_temp_dir()?;
    let control = engine.control();
    let state = TempDir::new()?;
    let server = serve(&engine, &state)?;
    server.await_count("connected to Docker daemon", 1)?;
    let game = FakeContainer::new("game", "a", "b").with_image_label(&names_label(), APP);
    control.stall_image(&game.image_id());
    control.run(game);
    await_explanation(&server, "has not described its image")?;
    server.await_rcode(APP, ResponseCode::NXDomain)?;
    let rows = command(&server, &["containers", "--json"])?;
    ensure!(rows.contains("has not described its image"), "{rows}");

    control.release_images();
    await_explanation(&server, "comes from the image")?;
    ensure!(server.count("with hostnames") == 0, "{}", server.output());
    Ok(())
}

#[test]
fn without_a_linger_time_a_name_passes_to_a_running_container_without_a_gap() -> anyhow::Result<()>
{
    let engine = FakeEngine::in_temp_dir()?;
    let control = engine.control();
    control.put(container("blue", APP));
    control.put(container("marker", "marker.example.org"));
    let corefile = corefile(&engine).replace("unknown_action", "linger 0s\nunknown_action");
    let server = launch_server(portolan(), &corefile)?;
    server.await_count("connected to Docker daemon", 1)?;
    let load = steady_load(server.addr(), APP)?;

    control.stall_image(&app("green").image_id());
    control.run(app("green"));
    control.destroy("blue");
    control.destroy("marker");
    server.await_rcode("marker.example.org", ResponseCode::NXDomain)?;
    await_more_queries(&load)?;
    control.release_images();
    await_explanation(&server, "name-green")?;

    load.stop().ensure_all_correct(1)
}

#[test]
fn a_stored_name_is_served_while_the_image_is_inspected_after_a_restart() -> anyhow::Result<()> {
    let engine = FakeEngine::in_temp_dir()?;
    let control = engine.control();
    control.put(app("app"));
    let state = TempDir::new()?;
    // The names are stored for a server block, whose port is part of its identity.
    let ports = ServerPorts::choose();
    let mut first = TestServer::spawn(launch(&state), ports, &with_label(&corefile(&engine)))?;
    first.await_count("connected to Docker daemon", 1)?;
    first.await_host(APP)?;
    ensure!(eventually(|| stored_items(state.path()).contains(APP)));
    first.end()?;

    control.stall_image(&app("app").image_id());
    let server = TestServer::spawn(launch(&state), ports, &with_label(&corefile(&engine)))?;
    server.await_count("Portolan-", 1)?;
    server.await_host(APP)?;
    let load = steady_load(server.addr(), APP)?;
    // The first sync ends when the first request for the image has timed out.
    server.await_count("connected to Docker daemon", 1)?;
    await_more_queries(&load)?;
    control.release_images();
    eventually(|| {
        let status = command(&server, &["status"])?;
        ensure!(status.contains("All is well."), "{status}");
        Ok(())
    })?;
    await_more_queries(&load)?;
    load.stop().ensure_all_correct(1)
}

#[test]
fn a_name_needs_no_image_request_after_a_restart_of_the_engine() -> anyhow::Result<()> {
    let mut engine = FakeEngine::in_temp_dir()?;
    let control = engine.control();
    control.put(app("app"));
    let state = TempDir::new()?;
    let server = serve(&engine, &state)?;
    server.await_count("connected to Docker daemon", 1)?;
    let load = steady_load(server.addr(), APP)?;
    control.stall_image(&app("app").image_id());
    engine.restart()?;
    server.await_count("connected to Docker daemon", 2)?;
    control.run(FakeContainer {
        labels: container("second", "second.example.org").labels,
        ..app("second")
    });
    server.await_host("second.example.org")?;
    await_more_queries(&load)?;
    load.stop().ensure_all_correct(1)
}

/// Returns a container with the name [`APP`] and an image of its own.
fn app(id: &str) -> FakeContainer {
    FakeContainer {
        image: "app:1".to_owned(),
        ..container(id, APP)
    }
}

fn await_explanation(server: &TestServer, text: &str) -> anyhow::Result<()> {
    eventually(|| {
        let explanation = command(server, &["explain", "--json", APP])?;
        ensure!(explanation.contains(text), "{explanation}");
        Ok(())
    })
}

fn serve(engine: &FakeEngine, state: &TempDir) -> anyhow::Result<TestServer> {
    launch_server(launch(state), &corefile(engine))
}

fn launch(state: &TempDir) -> ProcessBuilder {
    portolan().env("STATE_DIRECTORY", &state.path().to_string_lossy())
}

fn corefile(engine: &FakeEngine) -> String {
    let socket = engine.property();
    format!(
        ".:@dns {{
            docker-cluster {{
                {socket}
                host_ip {HOST_IP}
                label NAMES_LABEL
                unknown_action nxdomain
            }}
        }}"
    )
}
