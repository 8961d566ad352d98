//! Tests of containers that Portainer's Recreate has given the labels of an earlier image.

use std::fs;

use anyhow::ensure;
use portolan_testkit::docker::{EngineControl, FakeContainer};
use portolan_testkit::wait::eventually;
use tempfile::TempDir;

use super::fake::{FakeEngine, container};
use super::mirror::command;
use super::server::{HOST_IP, launch_server, with_label};
use crate::server::TestServer;
use crate::support::portolan;

const APP: &str = "app.example.org";
const TARGET: &str = "portolan.target";
const ELSEWHERE: &str = "203.0.113.66";

#[test]
fn an_inherited_label_stays_ignored_after_a_reload_and_a_restart() -> anyhow::Result<()> {
    let engine = FakeEngine::in_temp_dir()?;
    let control = engine.control();
    control.put(app("first").with_image_label(TARGET, ELSEWHERE));
    let state = TempDir::new()?;
    let launch = || portolan().env("STATE_DIRECTORY", &state.path().to_string_lossy());
    let mut server = launch_server(launch(), &corefile(&engine, 60))?;
    await_ignored(&server, "first")?;

    recreate(&control, "first", "second");
    await_ignored(&server, "second")?;
    server.reload(&with_label(&corefile(&engine, 30)))?;
    recreate(&control, "second", "third");
    await_ignored(&server, "third")?;

    let file = state.path().join("recovery/containers");
    ensure!(eventually(
        || fs::read_to_string(&file).is_ok_and(|text| text.contains(r#""recreated":{"third""#))
    ));
    server.end()?;
    let server = launch_server(launch(), &corefile(&engine, 30))?;
    await_ignored(&server, "third")?;
    recreate(&control, "third", "fourth");
    await_ignored(&server, "fourth")
}

/// Returns the container `app`, with an image that has no labels and is called like its ID.
fn app(id: &str) -> FakeContainer {
    FakeContainer {
        name: "app".to_owned(),
        image: id.to_owned(),
        ..container(id, APP)
    }
}

/// Takes Portainer's steps.
fn recreate(control: &EngineControl, old: &str, new: &str) {
    control.stop(old);
    control.rename(old, "app-old");
    control.put(FakeContainer {
        state: "created".to_owned(),
        ..app(new).with(TARGET, ELSEWHERE)
    });
    control.emit(new, "create");
    control.start(new);
    control.destroy(old);
}

/// Waits until the container `id` has the name, and checks that its image has not moved it.
fn await_ignored(server: &TestServer, id: &str) -> anyhow::Result<()> {
    eventually(|| {
        let rows = command(server, &["containers", "--json"])?;
        ensure!(rows.contains(&format!("\"{id}\"")), "{rows}");
        let explanation = command(server, &["explain", "--json", APP])?;
        let ignored = "portolan.target is ignored";
        ensure!(explanation.contains(ignored), "{explanation}");
        ensure!(explanation.contains(&format!("\"{id}\"")), "{explanation}");
        Ok(())
    })?;
    server.await_host(APP)
}

fn corefile(engine: &FakeEngine, ttl: u32) -> String {
    let socket = engine.property();
    format!(
        ".:@dns {{
            docker-cluster {{
                {socket}
                host_ip {HOST_IP}
                label NAMES_LABEL
                linger 0s
                ttl {ttl}
            }}
        }}"
    )
}
