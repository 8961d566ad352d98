//! Tests that the list of containers and `explain` tell what the server has decided, without asking the engine.

use anyhow::ensure;
use portolan_testkit::docker::FakeContainer;
use portolan_testkit::wait::eventually;
use serde_json::{Value, json};

use super::fake::FakeEngine;
use super::server::launch_server;
use crate::cli::fixture::run;
use crate::server::TestServer;
use crate::support::portolan;

const LABEL: &str = "coredns.host.name";

#[test]
fn a_container_that_is_being_replaced_is_one_row_in_its_project() -> anyhow::Result<()> {
    let engine = FakeEngine::in_temp_dir()?;
    let control = engine.control();
    let server = start(&engine, "", "")?;
    let web = |id, name: &str, state: &str| FakeContainer {
        name: name.to_owned(),
        state: state.to_owned(),
        ..FakeContainer::new(id, LABEL, "shop.example.org")
            .with("com.docker.compose.project", "shop")
    };
    let await_row = |state| {
        await_rows(
            &server,
            &["container", "project", "state", "names"],
            &json!([["shop-web-1", "shop", state, ["shop.example.org"]]]),
        )
    };
    control.run(web("old", "shop-web-1", "running"));
    await_row("running")?;
    control.put(web("new", "0123456789ab_shop-web-1", "created"));
    control.emit("new", "create");
    control.stop("old");
    await_row("held")?;
    control.destroy("old");
    control.rename("new", "shop-web-1");
    await_row("held")?;
    control.start("new");
    await_row("running")?;
    let requests = engine.request_log();
    let lists = requests
        .iter()
        .filter(|request| request.starts_with("/containers/json"));
    // One list is of the running containers, and one of the stopped ones.
    ensure!(lists.count() == 2, "{requests:#?}");
    Ok(())
}

#[test]
fn the_list_suggests_the_name_in_an_unread_label_or_one_in_the_zone() -> anyhow::Result<()> {
    let engine = FakeEngine::in_temp_dir()?;
    engine
        .control()
        .put(FakeContainer::new("a", "dns.name", "photos.example.org"));
    engine
        .control()
        .put(FakeContainer::new("b", "version", "1.beta"));
    let server = start(&engine, "", "")?;
    let labels = ["photos", "name-b"].map(|host| [format!("{LABEL}={host}.example.org")]);
    await_rows(&server, &["label"], &json!(labels))?;
    let explanation = command(&server, &["explain", "photos.example.org"])?;
    ensure!(explanation.contains(&labels[0][0]), "{explanation}");
    Ok(())
}

#[test]
fn the_name_of_a_proxy_is_mentioned_until_it_is_served() -> anyhow::Result<()> {
    let engine = FakeEngine::in_temp_dir()?;
    let patterns = "names {container}.example.org";
    let control = engine.control();
    control.put(FakeContainer::new(
        "a",
        "traefik.http.routers.a.rule",
        "Host(`cloud.shop.example.org`)",
    ));
    let server = start(&engine, patterns, "")?;
    let hint = "To serve cloud.shop.example.org too, add traefik to NAMES_OF, or to \"names_of\" in docker-cluster.";
    await_rows(&server, &["hint"], &json!([[hint]]))?;
    await_rows(
        &start(&engine, patterns, "traefik")?,
        &["hint"],
        &json!([[null]]),
    )?;
    control.run(FakeContainer::new("proxy", LABEL, "*.shop.example.org"));
    await_rows(&server, &["hint"], &json!([[null], [null]]))
}

#[test]
fn a_name_from_a_pattern_takes_over_one_that_is_held_for_an_absent_engine() -> anyhow::Result<()> {
    let mut old = FakeEngine::in_temp_dir()?;
    let new = FakeEngine::in_temp_dir()?;
    old.control()
        .put(FakeContainer::new("a", LABEL, "name-b.example.org"));
    new.control()
        .put(FakeContainer::new("b", "portolan.target", "192.0.2.2"));
    let server = start(
        &old,
        &format!("{}\nnames {{container}}.example.org", new.property()),
        "",
    )?;
    server.await_host("name-b.example.org")?;
    old.end();
    server.await_addresses("name-b.example.org", &["192.0.2.2"])?;
    let explanation = command(&server, &["explain", "name-b.example.org"])?;
    ensure!(!explanation.contains("shadowed"), "{explanation}");
    old.restart()?;
    server.await_host("name-b.example.org")
}

fn start(engine: &FakeEngine, properties: &str, names_of: &str) -> anyhow::Result<TestServer> {
    let socket = engine.property();
    let corefile = format!(
        "example.org:@dns {{\ndocker-cluster {{\n{socket}\nhost_ip 192.168.16.61\nunknown_action nxdomain\n{properties}\n}}\n}}"
    );
    launch_server(portolan().env("NAMES_OF", names_of), &corefile)
}

/// Waits until these `fields` of the listed containers have the `expected` values.
pub(super) fn await_rows(
    server: &TestServer,
    fields: &[&str],
    expected: &Value,
) -> anyhow::Result<()> {
    eventually(|| {
        let list: Value = serde_json::from_str(&command(server, &["containers", "--json"])?)?;
        let rows = list["items"].as_array().into_iter().flatten().map(|item| {
            fields
                .iter()
                .map(|field| item[field].clone())
                .collect::<Value>()
        });
        ensure!(Value::from_iter(rows) == *expected, "{list:#}");
        Ok(())
    })
}

pub(super) fn command(server: &TestServer, arguments: &[&str]) -> anyhow::Result<String> {
    let at = format!("portolan/{}", server.ports.dns);
    Ok(run(&[arguments, &["--at", &at]].concat(), &[])?.stdout)
}
