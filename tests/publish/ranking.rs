//! Tests of the addresses that are published for a container that does not run.

use std::time::Duration;

use anyhow::ensure;
use portolan_testkit::docker::FakeContainer;
use portolan_testkit::wait::pause;

use super::fixture::{app, container, corefile, with_key};
use super::peer::{UpdateServer, UpdateServerKind};
use crate::docker::fake::FakeEngine;
use crate::server::TestServer;
use crate::support::portolan;

const NAME: &str = "app.example.org";

fn start(engine: &FakeEngine, bind: &UpdateServer, linger: &str) -> anyhow::Result<TestServer> {
    let text = corefile(
        engine,
        bind.addr(),
        "key_file portolan.key\ndebounce 10ms\nlinger 0s",
    );
    TestServer::launch(with_key(portolan()), &text.replacen("linger 0s", linger, 1))
}

#[test]
#[ignore = "needs bind, dig"]
fn a_stopped_container_yields_to_a_running_one_but_a_restart_writes_nothing() -> anyhow::Result<()>
{
    let engine = FakeEngine::in_temp_dir()?;
    let bind = UpdateServerKind::Bind.start()?;
    let control = engine.control();
    control.run(container("one", NAME, "192.0.2.1"));
    control.run(container("two", NAME, "192.0.2.2"));
    let _site = start(&engine, &bind, "linger until-removed")?;
    bind.await_values(NAME, "A", "192.0.2.1 192.0.2.2")?;

    let serial = bind.look_up("example.org", "SOA")?;
    control.fail("one");
    pause(Duration::from_secs(1));
    control.start("one");
    control.restart("two");
    pause(Duration::from_secs(1));
    ensure!(bind.look_up("example.org", "SOA")? == serial);

    control.stop("one");
    bind.await_values(NAME, "A", "192.0.2.2")?;
    control.stop("two");
    bind.await_values(NAME, "A", "192.0.2.1 192.0.2.2")
}

#[test]
#[ignore = "needs bind, dig"]
fn a_name_stays_if_its_container_was_replaced_together_with_the_server() -> anyhow::Result<()> {
    let engine = FakeEngine::in_temp_dir()?;
    let bind = UpdateServerKind::Bind.start()?;
    let control = engine.control();
    control.run(app("app", "192.0.2.1"));
    control.run(app("gone", "192.0.2.1"));
    let mut site = start(&engine, &bind, "")?;
    bind.await_values("gone.example.org", "A", "192.0.2.1")?;
    site.end()?;

    control.destroy("app");
    control.destroy("gone");
    control.put(FakeContainer {
        state: "created".to_owned(),
        ..container("next", NAME, "192.0.2.2")
    });
    let site = start(&engine, &bind, "")?;
    bind.await_values("gone.example.org", "A", "")?;
    ensure!(bind.look_up(NAME, "A")? == "192.0.2.1");
    site.await_output("status", &["All is well."])?;
    control.start("next");
    bind.await_values(NAME, "A", "192.0.2.2")
}
