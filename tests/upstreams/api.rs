//! Tests of the routes below `/api/v1/upstreams`.

use anyhow::ensure;
use portolan_testkit::http;
use portolan_testkit::servers::free_address;
use serde_json::{Value, json};

use super::host::{Host, WWW, resolver};
use crate::console::schema::OpenApiDocument;
use crate::querylog::fixture::{BEARER, api};

#[test]
fn the_routes_change_the_settings_as_their_description_says() -> anyhow::Result<()> {
    let original = resolver(1)?;
    let first = resolver(2)?;
    let second = resolver(2)?;
    let host = Host::forwarding_to(&original)?;
    let document = OpenApiDocument(api(&host.server, "GET", "openapi.json")?);
    let post = |route: &str, form: &str, status: u16| {
        let path = format!("/api/v1/upstreams/{route}");
        let response = http::post_form(host.server.ports.health, &path, &[BEARER], form)?;
        let body: Value = serde_json::from_slice(&response.body)?;
        ensure!(response.status == status, "{route} {form}: {body}");
        if status == 200 {
            document.check("post", &format!("/upstreams/{route}"), &body)?;
        }
        Ok(())
    };

    post("set", "", 400)?;
    post("set", "servers=tsl://127.0.0.1", 400)?;
    post("router", "address=127.0.0.1:99999", 400)?;
    post("set", &format!("servers={}", free_address()), 422)?;
    ensure!(host.stored()?.is_empty());

    let servers = [first.addr(), second.addr()];
    post(
        "set",
        &format!("servers={}+{}", servers[0], servers[1]),
        200,
    )?;
    host.ensure_answers(&[(WWW, "192.0.2.2")])?;
    let settings = api(&host.server, "GET", "upstreams/settings")?;
    document.check("get", "/upstreams/settings", &settings)?;
    let item = json!({"zone": ".", "servers": servers, "router": false, "overridden": null});
    ensure!(settings["items"] == json!([item]), "{settings:#}");
    ensure!(settings["enabled"] == true && settings["variable"] == false);

    post("router", &format!("address={}&domain=lan", servers[0]), 200)?;
    post("reset", "router=true", 200)?;
    ensure!(host.stored()?.len() == 1);
    api(&host.server, "POST", "upstreams/reset?force=true")?;
    host.ensure_answers(&[(WWW, "192.0.2.1")])
}

#[test]
fn nobody_without_full_access_reads_the_settings_or_makes_the_server_send_a_test()
-> anyhow::Result<()> {
    let original = resolver(1)?;
    let target = resolver(2)?;
    let host = Host::forwarding_to(&original)?;
    let token = host.run("token add homepage --read-only", "")?;
    token.ensure_code(0)?;
    let read_only = format!("Authorization: Bearer {}", token.stdout.trim());
    let address = target.addr();
    for (method, route) in [
        ("GET", "settings".to_owned()),
        ("POST", format!("set?servers={address}")),
        ("POST", format!("router?address={address}")),
        ("POST", "reset".to_owned()),
    ] {
        let path = format!("/api/v1/upstreams/{route}");
        for fields in [&[][..], &[read_only.as_str()]] {
            let response = http::send(host.server.ports.health, method, &path, fields, "")?;
            ensure!(matches!(response.status, 401 | 403), "{path}: {response:?}");
        }
    }
    ensure!(target.queries().is_empty() && host.stored()?.is_empty());
    Ok(())
}
