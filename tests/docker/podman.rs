//! Tests with Podman, whose events and responses differ from Docker's. Those in this file use the
//! fake engine.

mod fidelity;
mod life_cycle;
mod service;

use anyhow::Context as _;
use portolan_testkit::docker::FakeContainer;
use portolan_testkit::wait::eventually;

use super::server::launch_server;
use crate::console::fixture::EngineFixture;
use crate::faults::clock::ShiftedClock;
use crate::support::portolan;

const APP: &str = "app.example.org";

fn app() -> FakeContainer {
    FakeContainer::new("c1", "coredns.host.name", APP)
}

#[test]
fn names_follow_a_health_check_that_ends_after_its_event() -> anyhow::Result<()> {
    let engine = EngineFixture::start()?;
    let control = engine.0.control();
    control.put(app().with_health_check());
    let site = engine.serve_with("healthy_only\nunknown_action nxdomain", "", &[])?;
    site.await_count("connected to Docker daemon", 1)?;
    let inspections = || {
        let requests = engine.0.request_log();
        requests.iter().filter(|it| it.contains("/c1/json")).count()
    };
    for (result, expected) in [
        ("healthy", Some([192, 0, 2, 10].into())),
        ("unhealthy", None),
    ] {
        let before = inspections();
        control.begin_podman_check("c1");
        eventually(|| (inspections() > before).then_some(())).context("no inspection")?;
        control.end_podman_check("c1", result);
        eventually(|| (site.ports.address(APP).ok()? == expected).then_some(())).context(result)?;
    }
    Ok(())
}

#[test]
fn names_follow_a_container_into_another_network() -> anyhow::Result<()> {
    let engine = EngineFixture::start()?;
    let control = engine.0.control();
    control.put(app().in_network("podman", "10.88.0.6"));
    let site = engine.serve_with("target container", "", &[])?;
    site.ports.await_address(APP, [10, 88, 0, 6])?;
    control.podman_move_to("c1", "backend", "10.89.0.4");
    site.ports.await_address(APP, [10, 89, 0, 4])
}

#[test]
fn a_state_that_only_podman_has_removes_no_name() -> anyhow::Result<()> {
    let engine = EngineFixture::start()?;
    let control = engine.0.control();
    control.imitate_podman();
    control.put(FakeContainer {
        state: "stopped".to_owned(),
        ..FakeContainer::new("c2", "coredns.host.name", "stopped.example.org")
    });
    // Podman reports this health after `unpause`. Only an inspection has the variable.
    control.put(FakeContainer {
        health: Some("reset".to_owned()),
        ..app().with_variable("VIRTUAL_HOST=proxied.example.org")
    });
    let site = engine.serve_with("linger until-removed\nnames_of nginx-proxy", "", &[])?;
    for name in [APP, "stopped.example.org", "proxied.example.org"] {
        site.ports.await_address(name, [192, 0, 2, 10])?;
    }
    Ok(())
}

#[test]
#[ignore = "needs faketime"]
fn a_clock_that_is_set_back_leads_to_a_new_subscription() -> anyhow::Result<()> {
    let engine = EngineFixture::start()?;
    let clock = ShiftedClock::new()?;
    let corefile = format!(
        ".:@dns {{\ndocker-cluster {{\n{}\nhost_ip 192.0.2.10\n}}\n}}",
        engine.0.property()
    );
    let site = launch_server(clock.apply(portolan())?, &corefile)?;
    site.await_count("connected to Docker daemon", 1)?;
    clock.shift(-3_600)?;
    // A start sets a timer, which otherwise only the list of each minute does.
    engine.0.control().run(app());
    site.await_count("connected to Docker daemon", 2)?;
    site.ports.await_address(APP, [192, 0, 2, 10])
}
