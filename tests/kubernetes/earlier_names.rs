//! Tests of the names from before a restart or a reload.

use std::fs;

use anyhow::ensure;
use portolan_testkit::http;
use portolan_testkit::kubernetes::objects::{dns_endpoint, gateway, ingress, route, service};
use portolan_testkit::kubernetes::{ApiFault, FakeKubernetes};
use serde_json::Value;
use tempfile::TempDir;

use super::fixture::{A1, A2, ALL, KubernetesFixture, UPSTREAM, api, directive, start, until};
use super::publish::ACCOUNT;
use crate::publish::mock::MockProviders;
use crate::support::portolan;

#[test]
fn names_outlast_restarts_while_the_api_server_is_away() -> anyhow::Result<()> {
    let objects = [
        service("web", A1),
        ingress("any", "*.apps.example.org", A2),
        dns_endpoint("note", "TXT", &["text"]),
    ];
    let directives = directive(ALL);
    let (api, mut server, _state) = start_storing(&directives, &objects, "web.prod")?;
    for _ in 0..2 {
        server.restart(&directives, || api.fail("*", ApiFault::Disconnect))?;
        server.ensure_answer("web.prod", A1)?;
        server.ensure_answer("x.apps", A2)?;
        ensure!(server.query("web.prod")?.answers[0].ttl == 5);
        server.await_answer("www", "SERVFAIL")?;
        server.ensure_answer("note TXT", "SERVFAIL")?;
        server.await_output("explain web.prod.example.org", &["Service prod/web (test)"])?;
        server.await_output("status", &["Kubernetes (test) cannot be queried"])?;
        ensure!(!server.is_ready());
    }

    api.recover();
    until("ready", || server.is_ready())?;
    ensure!(server.query("web.prod")?.answers[0].ttl == 60);
    server.ensure_answer("www", "NXDOMAIN")?;
    server.await_output("status", &["All is well"])
}

#[test]
fn changes_while_the_server_was_down_apply_once_their_kind_is_listed() -> anyhow::Result<()> {
    let objects = [
        service("web", A1),
        service("gone", A1),
        ingress("app", "app.example.org", A1),
    ];
    let directives = directive("fallthrough");
    let (api, mut server, _state) = start_storing(&directives, &objects, "web.prod")?;
    server.restart(&directives, || {
        api.put(&service("web", A2));
        api.delete(&objects[1]);
        api.delete(&objects[2]);
        api.fail("Ingress", ApiFault::Disconnect);
    })?;
    server.await_answer("web.prod", A2)?;
    server.await_answer("gone.prod", "SERVFAIL")?;
    server.ensure_answer("app", A1)?;

    api.recover();
    until("ready", || server.is_ready())?;
    server.ensure_answer("app", UPSTREAM)
}

#[test]
fn a_route_keeps_its_stored_names_until_its_gateway_is_listed() -> anyhow::Result<()> {
    let objects = [
        service("web", A1),
        gateway("g", "any", A1),
        route("a", "a.example.org", "g"),
        route("b", "b.example.org", "g"),
    ];
    let directives = directive("");
    let (api, mut server, _state) = start_storing(&directives, &objects, "a.example.org")?;
    server.restart(&directives, || {
        api.put(&gateway("g", "any", A2));
        api.delete(&objects[3]);
        api.fail("Gateway", ApiFault::Disconnect);
    })?;
    server.await_metric("connected", "", 5)?;
    server.await_answer("b", "SERVFAIL")?;
    server.ensure_answer("a", A1)?;

    api.recover();
    server.await_answer("a", A2)
}

#[test]
fn the_stored_names_of_a_forbidden_kind_stay_for_the_address_hold() -> anyhow::Result<()> {
    let objects = [
        service("web", A1),
        ingress("app", "app.example.org", A1),
        gateway("g", "any", A1),
        route("a", "a.example.org", "g"),
    ];
    let (api, mut server, _state) = start_storing(&directive(""), &objects, "app.example.org")?;
    server.restart(&directive("address_hold 1h"), || {
        api.fail("Ingress", ApiFault::Status(403));
        api.fail("Gateway", ApiFault::Status(403));
    })?;
    until("ready", || server.is_ready())?;
    server.ensure_answer("app", A1)?;
    server.ensure_answer("a", A1)?;

    server.restart(&directive("address_hold 2s"), || {})?;
    server.await_answer("app", "NXDOMAIN")?;
    server.await_answer("a", "NXDOMAIN")?;
    server.ensure_answer("web.prod", A1)
}

#[test]
fn two_directives_have_their_own_copies_and_share_one_problem() -> anyhow::Result<()> {
    let objects = [service("web", A1), service("lab/db", A2)];
    let prod = directive("namespaces prod; fallthrough");
    let both = prod.clone() + &directive("namespaces lab; fallthrough");
    let (api, mut server, state) = start_storing(&both, &objects, "web.prod")?;
    await_stored(&state, "db.lab")?;
    server.restart(&both, || api.fail("*", ApiFault::Disconnect))?;
    server.await_answer("web.prod", A1)?;
    server.await_answer("db.lab", A2)?;
    server.await_output("status", &["Kubernetes (test) cannot be queried"])?;
    let (_, status) = http::get(server.site.ports.health, "/api/v1/status")?;
    ensure!(status.matches("kubernetes_away").count() == 1, "{status}");
    ensure!(server.site.count("cannot reach the Kubernetes API") == 1);

    server.restart(&prod, || {})?;
    server.ensure_answer("web.prod", A1)?;
    server.await_answer("db.lab", "SERVFAIL")
}

#[test]
#[ignore = "needs python"]
fn stored_names_are_not_published() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let objects = [service("web", A1), ingress("app", "app.example.org", A1)];
    let (api, mut server, _state) = start_storing(&directive(""), &objects, "app.example.org")?;
    let publishing = directive("") + &mock.directive(ACCOUNT, "names all");
    server.restart(&publishing, || api.fail("Ingress", ApiFault::Status(403)))?;
    mock.await_values(ACCOUNT, "web.prod", "A 192.0.2.1")?;
    server.ensure_answer("app", A1)?;
    mock.await_values(ACCOUNT, "app", "")
}

#[test]
fn a_reload_keeps_the_names_of_the_namespaces_and_kinds_that_stay() -> anyhow::Result<()> {
    let objects = [
        service("web", A1),
        service("gone", A1),
        service("prod2/db", A1),
        ingress("app", "app.example.org", A1),
    ];
    let (api, server) = start("", &objects)?;
    api.fail("*", ApiFault::Disconnect);
    server.await_metric("connected", "", 0)?;
    api.delete(&objects[1]);
    server.reload(&directive("namespaces prod; resources Service"))?;
    server.ensure_answer("web.prod", A1)?;
    server.ensure_answer("gone.prod", A1)?;
    server.ensure_answer("db.prod2", "SERVFAIL")?;
    server.ensure_answer("app", "SERVFAIL")?;

    api.recover();
    server.await_answer("gone.prod", "NXDOMAIN")?;
    server.ensure_answer("web.prod", A1)
}

#[test]
fn a_reload_drops_the_names_of_a_zone_that_goes() -> anyhow::Result<()> {
    let api = api(&[service("web", A1)])?;
    let two_zones = directive("").replace("example.org", "example.org example.net");
    let server = KubernetesFixture::ready(&api, &two_zones)?;
    server.ensure_answer("web.prod.example.net.", A1)?;
    api.fail("*", ApiFault::Disconnect);
    server.reload(&directive("namespaces prod"))?;
    server.ensure_answer("web.prod", A1)?;
    server.ensure_answer("web.prod.example.net.", UPSTREAM)?;
    let (_, records) = http::get(server.site.ports.health, "/api/v1/records")?;
    ensure!(
        records.contains("web.prod.example.org") && !records.contains("example.net"),
        "{records}"
    );
    Ok(())
}

#[test]
fn a_reload_to_another_cluster_or_to_publish_only_keeps_no_name() -> anyhow::Result<()> {
    let api = api(&[service("web", A1)])?;
    let away = FakeKubernetes::start()?;
    away.fail("*", ApiFault::Disconnect);
    let command = portolan()
        .file("kubeconfig", &api.kubeconfig())
        .file("same-context", &away.kubeconfig())
        .file("other-context", &away.kubeconfig().replace("test", "lab"));
    let server = KubernetesFixture::launch(command, &directive(""))?;
    for (changed, answer) in [
        (
            directive("").replace("kubeconfig;", "same-context;"),
            "SERVFAIL",
        ),
        (
            directive("").replace("kubeconfig;", "other-context lab;"),
            "SERVFAIL",
        ),
        (directive("publish_only"), UPSTREAM),
    ] {
        server.await_answer("web.prod", A1)?;
        server.reload(&changed)?;
        server.ensure_answer("web.prod", answer)?;
        server.reload(&directive(""))?;
    }
    Ok(())
}

#[test]
fn each_changed_directive_of_a_block_succeeds_its_own_predecessor() -> anyhow::Result<()> {
    let api = api(&[service("web", A1), ingress("app", "app.example.org", A2)])?;
    let pair = |first: &str, second: &str| {
        directive(&format!("resources Service; fallthrough; {first}"))
            + &directive(&format!("resources Ingress; fallthrough; {second}"))
    };
    let server = KubernetesFixture::ready(&api, &pair("", ""))?;
    api.fail("*", ApiFault::Disconnect);
    for changed in [
        pair("", "namespaces prod"),
        pair("namespaces prod", "namespaces prod"),
        pair("labels !a", "labels !b"),
    ] {
        server.reload(&changed)?;
        server.ensure_answer("web.prod", A1)?;
        server.ensure_answer("app", A2)?;
    }
    Ok(())
}

/// Starts an API server with `objects`, and a server whose state directory has `name`.
fn start_storing(
    directives: &str,
    objects: &[Value],
    name: &str,
) -> anyhow::Result<(FakeKubernetes, KubernetesFixture, TempDir)> {
    let api = api(objects)?;
    let state = TempDir::new()?;
    let command = portolan()
        .file("kubeconfig", &api.kubeconfig())
        .env("STATE_DIRECTORY", &state.path().to_string_lossy());
    let server = KubernetesFixture::launch(command, directives)?;
    until("ready", || server.is_ready())?;
    await_stored(&state, name)?;
    Ok((api, server, state))
}

fn await_stored(state: &TempDir, name: &str) -> anyhow::Result<()> {
    until("the stored copy", || {
        let files = fs::read_dir(state.path().join("recovery"))
            .into_iter()
            .flatten();
        files
            .flatten()
            .any(|file| fs::read_to_string(file.path()).is_ok_and(|text| text.contains(name)))
    })
}
