//! Tests of the list of containers, with fake engines.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use portolan_testkit::docker::FakeContainer;
use portolan_testkit::http;
use portolan_testkit::process::{Signal, free_port};
use portolan_testkit::wait::{clock, eventually, time_limit};
use serde_json::{Value, json};

use super::fixture::{EngineFixture, member};
use super::schema::OpenApiDocument;
use crate::querylog::fixture::{BEARER, TOKEN, api};
use crate::server::TestServer;
use crate::support::portolan;

const LABEL: &str = "coredns.host.name";
const RULE: &str = "traefik.http.routers.r.rule";

#[test]
fn each_container_without_a_name_has_its_reason_and_a_label_that_works() -> anyhow::Result<()> {
    let engine = EngineFixture::start()?;
    let server = serve(&engine, "label_allowed_zones example.org")?;
    for (container, label, reason, name) in [
        (
            "no_label",
            ("password", "hunter2"),
            "has no label",
            "no-label",
        ),
        (
            "typo",
            ("coredns.hostname", "a.example.org"),
            "coredns.hostname is not read",
            "a",
        ),
        (
            "url",
            (LABEL, "https://b.example.org/<i>"),
            "A label is invalid",
            "b",
        ),
        ("empty", (LABEL, ""), "is empty", "empty"),
        (
            "outside",
            (LABEL, "c.example.net"),
            "outside label_allowed_zones",
            "outside",
        ),
        ("rule", (RULE, "Host(`d.example.org`)"), "names_of", "d"),
        (
            "opted",
            ("portolan.names", "off"),
            "portolan.names=off",
            "opted",
        ),
    ] {
        let name = format!("{name}.example.org");
        engine.run_with(container, &[label]);
        let item = await_field(
            &server,
            container,
            "label",
            &json!(format!("{LABEL}={name}")),
        )?;
        ensure!(item["reason"].to_string().contains(reason), "{item}");
        let repaired = format!("{container}-2");
        engine.run_with(&repaired, &[label, (LABEL, &name)]);
        await_field(&server, &repaired, "names", &json!([name]))?;
    }
    let list = api(&server, "GET", "containers")?;
    OpenApiDocument(api(&server, "GET", "openapi.json")?).check("get", "/containers", &list)?;
    let page = http::request(server.ports.health, "GET", "/containers", &[BEARER])?.success()?;
    ensure!(
        page.contains("b.example.org/") && !page.contains("<i>") && !page.contains("hunter2"),
        "{page}"
    );
    Ok(())
}

#[test]
fn a_faulty_label_is_shown_after_a_login_although_a_pattern_names_the_container()
-> anyhow::Result<()> {
    let engine = EngineFixture::start()?;
    let server = serve(&engine, "names {container}.test")?;
    engine.run_with("my_web", &[("coredns.hostname", "a.test")]);
    await_field(
        &server,
        "my_web",
        "names",
        &json!(["my-web.test", "my_web.test"]),
    )?;
    let fault = "Its label coredns.hostname is not read, but coredns.host.name would be.";
    await_field(&server, "my_web", "reason", &json!(fault))?;
    let (_, public) = http::get(server.ports.health, "/containers")?;
    ensure!(
        public.contains("my-web.test") && !public.contains(fault),
        "{public}"
    );
    Ok(())
}

#[test]
fn the_labels_of_a_proxy_decide_the_link() -> anyhow::Result<()> {
    let engine = EngineFixture::start()?;
    let server = serve(&engine, "names_of traefik caddy nginx-proxy")?;
    let rule = |id| FakeContainer::new(id, RULE, "Host(`a.test`)");
    for (container, url) in [
        (rule("1").with(LABEL, "other.test"), Some("http://a.test/")),
        (
            rule("2").with("traefik.http.routers.r.entryPoints", "web,websecure"),
            Some("https://a.test/"),
        ),
        (
            rule("3").with("traefik.http.routers.r.tls", "false"),
            Some("http://a.test/"),
        ),
        (
            FakeContainer::new("4", "traefik.tcp.routers.r.rule", "HostSNI(`a.test`)"),
            None,
        ),
        (
            FakeContainer::new("5", "caddy", "*.a.test a.test"),
            Some("https://a.test/"),
        ),
        (
            FakeContainer::new("6", "caddy", "http://a.test"),
            Some("http://a.test/"),
        ),
        (
            FakeContainer::new("7", "a", "b").with_variable("VIRTUAL_HOST=a.test"),
            Some("http://a.test/"),
        ),
    ] {
        engine.0.control().run(container.clone());
        await_field(
            &server,
            &container.name,
            "addresses",
            &json!(["192.0.2.10"]),
        )?;
        await_field(&server, &container.name, "url", &json!(url))?;
    }
    Ok(())
}

#[test]
fn the_state_follows_the_container_and_its_engine() -> anyhow::Result<()> {
    let mut engine = EngineFixture::start()?;
    let server = serve(&engine, "healthy_only")?;
    let control = engine.0.control();
    engine.run("web", "web.test");
    control.run(FakeContainer::new("1", LABEL, "a.test").with_health_check());
    // It first waits for its image.
    eventually(|| {
        let item = await_field(&server, "name-1", "state", &json!("waiting"))?;
        ensure!(
            item["reason"].to_string().contains("healthy_only"),
            "{item}"
        );
        Ok(())
    })?;
    control.pause("1");
    await_field(&server, "name-1", "state", &json!("paused"))?;
    control.stop("1");
    await_field(&server, "name-1", "state", &json!("stopped"))?;
    await_field(&server, "web", "names", &json!(["web.test"]))?;
    engine.0.end();
    await_field(&server, "web", "state", &json!("held"))?;
    eventually(|| {
        let list = api(&server, "GET", "containers")?;
        ensure!(
            list["notes"]
                .to_string()
                .contains("no reply from its engine"),
            "{list}"
        );
        Ok(())
    })
}

#[test]
fn the_details_of_a_slow_engine_arrive_with_a_later_request() -> anyhow::Result<()> {
    let engine = EngineFixture::start()?;
    engine.run_with(
        "web",
        &[(LABEL, "web.test"), ("com.docker.compose.project", "shop")],
    );
    let server = serve(&engine, "")?;
    server.ports.await_address("web.test", [192, 0, 2, 10])?;
    engine.0.control().delay_lists(Duration::from_secs(2));
    await_field(&server, "web", "project", &json!("shop")).map(drop)
}

#[test]
fn timing_a_silent_member_is_shown_with_its_records_within_a_second() -> anyhow::Result<()> {
    let engines = [EngineFixture::start()?, EngineFixture::start()?];
    let seed = free_port();
    let start = |engine, name, port| {
        serve(
            engine,
            &format!(
                "cluster_secret_file token\ncluster_dead_hold 10m\n{}",
                member(name, port, seed)
            ),
        )
    };
    let nas = start(&engines[0], "nas", seed)?;
    let attic = start(&engines[1], "attic", free_port())?;
    engines[1].run_with(
        "web",
        &[(LABEL, "web.test"), ("com.docker.compose.project", "shop")],
    );
    await_field(&nas, "web", "names", &json!(["web.test"]))?;
    await_field(&nas, "web", "project", &json!("shop"))?;
    eventually(|| {
        let (_, page) = http::get(nas.ports.health, "/cluster")?;
        ensure!(
            page.matches(r#"data-label="Uptime""#).count() == 2,
            "{page}"
        );
        ensure!(page.contains(r#""Names" class="number">1<"#), "{page}");
        Ok(())
    })?;

    attic.process.signal(Signal::SIGSTOP)?;
    let begin = clock();
    let list = api(&nas, "GET", "containers")?;
    ensure!(begin.elapsed() < time_limit(Duration::from_secs(1)));
    ensure!(
        list["items"][0]["host"] == "attic"
            && list["items"][0]["state"] != "running"
            && list["items"][0]["names"] == json!(["web.test"]),
        "{list}"
    );
    ensure!(
        list["notes"]
            .to_string()
            .contains("Only the records of attic"),
        "{list}"
    );
    Ok(())
}

#[test]
fn the_pages_of_containers_add_up_and_keep_their_details_from_visitors() -> anyhow::Result<()> {
    let engine = EngineFixture::start()?;
    for number in 0..5 {
        engine.run(&format!("web{number}"), &format!("web{number}.test"));
    }
    engine.run_with("unnamed", &[("other", "label")]);
    let server = serve(&engine, "")?;
    await_field(&server, "web4", "names", &json!(["web4.test"]))?;
    await_field(&server, "unnamed", "state", &json!("running"))?;
    let whole = api(&server, "GET", "containers")?;
    ensure!(whole["next"].is_null());

    let first = api(&server, "GET", "containers?limit=4")?;
    let next = first["next"].as_str().context("no next page")?;
    let path = format!("containers?limit=4&after={next}");
    let (_, for_visitor) = http::get(server.ports.health, &format!("/api/v1/{path}"))?;
    ensure!(
        for_visitor.contains("web4") && !for_visitor.contains("unnamed"),
        "{for_visitor}"
    );
    let second = api(&server, "GET", &path)?;
    let items: Vec<_> = [&first, &second]
        .into_iter()
        .filter_map(|page| page["items"].as_array())
        .flatten()
        .collect();
    ensure!(json!(items) == whole["items"] && second["next"].is_null());
    Ok(())
}

#[test]
fn the_command_prints_the_containers_of_all_pages_under_one_heading() -> anyhow::Result<()> {
    let engine = EngineFixture::start()?;
    for number in 0..1_100 {
        let container = FakeContainer::new(
            &format!("{number:012}"),
            LABEL,
            &format!("web{number}.test"),
        );
        engine.0.control().put(container);
    }
    let server = serve(&engine, "")?;
    server
        .ports
        .await_address("web1099.test", [192, 0, 2, 10])?;
    let at = format!("portolan/{}", server.ports.dns);
    eventually(|| {
        let mut command = portolan().args(["containers", "--at", &at]).start()?;
        ensure!(command.wait()?.success());
        let lines = command.lines();
        let count = |text: &str| lines.iter().filter(|line| line.contains(text)).count();
        ensure!(count("192.0.2.10") == 1_100 && count("PROJECT") == 1);
        Ok(())
    })
}

fn serve(engine: &EngineFixture, properties: &str) -> anyhow::Result<TestServer> {
    engine.serve_with(
        properties,
        "console {\ntoken_file token\n}",
        &[("token", TOKEN)],
    )
}

/// Waits until a field of a container has a value, and returns all of its fields.
fn await_field(
    server: &TestServer,
    container: &str,
    field: &str,
    value: &Value,
) -> anyhow::Result<Value> {
    eventually(|| {
        let list = api(server, "GET", "containers")?;
        list["items"]
            .as_array()
            .into_iter()
            .flatten()
            .find(|item| item["container"] == container && item[field] == *value)
            .cloned()
            .with_context(|| format!("{field} of {container} is not {value}: {list}"))
    })
}

#[test]
fn a_container_of_compose_is_counted_once_and_leads_with_its_service() -> anyhow::Result<()> {
    let engine = EngineFixture::start()?;
    let server = serve(&engine, "names {container}.test {service}.{project}.test")?;
    let compose = [
        ("com.docker.compose.project", "media"),
        ("com.docker.compose.service", "tv"),
    ];
    engine.run_with("media-tv-1", &compose);
    engine.run("web", "site.test");
    await_field(
        &server,
        "media-tv-1",
        "names",
        &json!(["tv.media.test", "media-tv-1.test"]),
    )?;
    await_field(&server, "web", "names", &json!(["site.test", "web.test"]))?;
    let (_, page) = http::get(server.ports.health, "/")?;
    ensure!(
        page.contains(">2 services<") && page.contains(">1 host<"),
        "{page}"
    );
    Ok(())
}
