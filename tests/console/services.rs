//! Tests of the list of services, with fake engines.

use std::fs;

use anyhow::{Context as _, ensure};
use portolan_testkit::docker::FakeContainer;
use portolan_testkit::http;
use portolan_testkit::wait::eventually;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::fixture::EngineFixture;
use super::schema::OpenApiDocument;
use crate::querylog::fixture::{BEARER, TOKEN, api};
use crate::server::TestServer;

const CADDYFILE: &str = "wiki.example.org {\n\treverse_proxy user:hunter2@192.0.2.7:3000\n}\n";

#[test]
fn what_needs_a_look_comes_first_and_is_on_the_overview() -> anyhow::Result<()> {
    let engine = EngineFixture::start()?;
    let control = engine.0.control();
    let server = serve(&engine, "")?;
    for name in [
        "a-fine",
        "b-stopped",
        "c-crashed",
        "d-looping",
        "e-unhealthy",
    ] {
        // This program also fails when it is asked to stop.
        control.run(FakeContainer {
            exit_code: 1,
            ..container(name).with_health_check()
        });
        control.set_health(name, "healthy");
    }
    await_field(&server, "state", &json!(vec!["running"; 5]))?;
    ensure!(page(&server, "/")?.contains("All is well."));

    control.stop("b-stopped");
    control.crash("c-crashed", 3);
    control.fail("d-looping");
    control.set_health("e-unhealthy", "unhealthy");
    let list = await_field(
        &server,
        "state",
        &json!(["crashed", "restarting", "unhealthy", "running"]),
    )?;
    ensure!(list["items"][0]["name"] == "c-crashed.test", "{list:#}");
    ensure!(
        list["items"][0]["reason"]
            .to_string()
            .contains("exited with code 3"),
        "{list:#}"
    );
    OpenApiDocument(api(&server, "GET", "openapi.json")?).check("get", "/services", &list)?;

    let overview = page(&server, "/")?;
    for text in [
        "DNS works, but 3 services need a look.",
        ">4 services<",
        ">3 need a look<",
    ] {
        ensure!(overview.contains(text), "{text}: {overview}");
    }
    ensure!(!overview.contains("All is well"), "{overview}");
    ensure!(api(&server, "GET", "status")?["state"] == "healthy");

    // A container that keeps failing after some time is in a loop while it runs too.
    control.start("d-looping");
    await_field(&server, "needs_look", &json!([true, true, false, false]))?;
    control.fail("d-looping");
    control.start("d-looping");
    control.destroy("a-fine");
    await_field(
        &server,
        "state",
        &json!(["crashed", "restarting", "unhealthy"]),
    )?;
    Ok(())
}

#[test]
fn a_crash_from_before_the_start_is_listed_unless_it_was_a_job() -> anyhow::Result<()> {
    let engine = EngineFixture::start()?;
    let exited = |exit_code, container| FakeContainer {
        state: "exited".to_owned(),
        exit_code,
        ..container
    };
    engine.0.control().put(exited(1, container("nightly")));
    engine.0.control().put(exited(0, container("finished")));
    engine
        .0
        .control()
        .put(exited(1, FakeContainer::exited_job(1)));
    let server = serve(&engine, "")?;
    await_field(&server, "name", &json!(["nightly.test"]))?;
    let containers = api(&server, "GET", "containers")?;
    ensure!(
        containers["items"][0]["state"] == "stopped",
        "{containers:#}"
    );

    let (_, public) = http::get(server.ports.health, "/services")?;
    ensure!(
        public.contains("1 needs a look") && !public.contains("nightly"),
        "{public}"
    );
    Ok(())
}

#[test]
fn a_site_is_listed_beside_the_containers_and_its_backend_needs_a_login() -> anyhow::Result<()> {
    let files = TempDir::new()?;
    fs::write(files.path().join("Caddyfile"), CADDYFILE)?;
    let engine = EngineFixture::start()?;
    engine.0.control().put(container("app"));
    let server = serve(&engine, &format!("proxy-names {}", files.path().display()))?;

    await_field(&server, "name", &json!(["app.test", "wiki.example.org"]))?;
    await_field(&server, "backend", &json!([null, "192.0.2.7:3000"]))?;
    let all = page(&server, "/services")?;
    ensure!(all.contains(r#"href="https://wiki.example.org/""#), "{all}");
    ensure!(
        all.contains("192.0.2.7:3000") && !all.contains("hunter2"),
        "{all}"
    );
    ensure!(!page(&server, "/containers")?.contains("wiki.example.org"));
    for path in [
        "/services",
        "/api/v1/services",
        "/api/v1/services?q=192.0.2.7",
    ] {
        let (_, public) = http::get(server.ports.health, path)?;
        ensure!(!public.contains("192.0.2.7"), "{public}");
        ensure!(
            public.contains("wiki.example.org") != path.contains('?'),
            "{public}"
        );
    }
    Ok(())
}

#[test]
fn the_pages_of_a_long_list_have_each_service_once() -> anyhow::Result<()> {
    let engine = EngineFixture::start()?;
    for number in 0..450 {
        engine.0.control().put(container(&format!("c{number:03}")));
    }
    let server = serve(&engine, "")?;
    let first = eventually(|| {
        let first = api(&server, "GET", "services?limit=300")?;
        ensure!(first["total"] == 450, "{}", first["total"]);
        Ok(first)
    })?;
    let after = first["next"].as_str().context("no second page")?;
    let second = api(&server, "GET", &format!("services?limit=300&after={after}"))?;
    ensure!(second["items"][0]["name"] == "c300.test" && second["next"].is_null());

    for (from, rows) in [(0, 200), (400, 50), (9_999, 50)] {
        let html = page(&server, &format!("/services?from={from}"))?;
        ensure!(html.matches("data-row=").count() == rows, "{from}");
        ensure!(html.contains("Next page") == (from == 0), "{from}");
    }
    Ok(())
}

fn container(name: &str) -> FakeContainer {
    FakeContainer {
        name: name.to_owned(),
        ..FakeContainer::new(name, "tier", "home")
    }
}

fn serve(engine: &EngineFixture, directive: &str) -> anyhow::Result<TestServer> {
    let directives = format!("console {{\ntoken_file token\n}}\n{directive}");
    engine.serve_with("names {container}.test", &directives, &[("token", TOKEN)])
}

fn page(server: &TestServer, path: &str) -> anyhow::Result<String> {
    http::request(server.ports.health, "GET", path, &[BEARER])?.success()
}

/// Waits until the services have these values in a field, and returns the list.
fn await_field(server: &TestServer, field: &str, expected: &Value) -> anyhow::Result<Value> {
    eventually(|| {
        let list = api(server, "GET", "services")?;
        let items = list["items"].as_array().context("no items")?;
        let values: Value = items.iter().map(|item| item[field].clone()).collect();
        ensure!(values == *expected, "{list:#}");
        Ok(list)
    })
}
