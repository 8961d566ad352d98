//! Tests of Basic credentials, and of bad requests below `/control/`.

use std::thread;

use anyhow::ensure;
use portolan_testkit::http::HttpRequest;
use serde_json::json;

use super::{ADS, BLOCKLIST, basic, bearer, ensure_error};
use crate::querylog::fixture::{BEARER, QueryLogFixture, TABLET, TELEVISION, TOKEN};

const PAUSE: &str = r#"{"enabled":false}"#;

fn set_password(site: &QueryLogFixture, password: &str) -> anyhow::Result<()> {
    let request = HttpRequest::new("POST", "/api/v1/password")
        .fields(&[BEARER])
        .body(&json!({"password": password}).to_string());
    request.send(site.server.ports.health)?.success().map(drop)
}

#[test]
fn the_password_works_for_many_requests_at_once_until_it_changes() -> anyhow::Result<()> {
    let site = QueryLogFixture::start(BLOCKLIST)?;
    let password = "grüne: Pferde";
    set_password(&site, password)?;
    // These are more than the failures that one client may have.
    thread::scope(|scope| {
        let requests: Vec<_> = (0..20)
            .map(|_| scope.spawn(|| site.read(password, "status")))
            .collect();
        requests
            .into_iter()
            .try_for_each(|request| request.join().expect("a request does not panic").map(drop))
    })?;
    ensure!(
        site.control(password, "POST protection", PAUSE)?
            .success()?
            .is_empty()
    );
    ensure!(!site.blocks(TABLET, ADS)?);

    for field in [basic(password), bearer("portolan_unknown")] {
        let request = HttpRequest::get("/api/v1/queries").fields(&[&field]);
        ensure!(
            request.send(site.server.ports.health)?.status == 401,
            "{field}"
        );
    }
    set_password(&site, "battery staple")?;
    ensure!(site.control(password, "GET status", "")?.status == 401);
    site.read("battery staple", "status").map(drop)
}

#[test]
fn wrong_credentials_get_no_challenge_and_count_towards_the_limit() -> anyhow::Result<()> {
    let site = QueryLogFixture::start(BLOCKLIST)?;
    let anonymous = HttpRequest::get("/control/status").send(site.server.ports.health)?;
    ensure!(anonymous.field("www-authenticate").is_none());
    ensure_error(anonymous, 401, "any user name")?;
    // A dashboard that repeats an old password counts once.
    for guess in [0; 20].into_iter().chain(1..10) {
        let response = site.control(&format!("wrong{guess}"), "POST protection", PAUSE)?;
        ensure!(response.field("www-authenticate").is_none());
        ensure_error(response, 401, "neither a token nor")?;
    }
    ensure_error(site.control(TOKEN, "GET status", "")?, 429, "try again in")?;
    ensure!(site.blocks(TABLET, ADS)?);
    Ok(())
}

#[test]
fn a_foreign_host_name_or_origin_is_refused_even_with_a_token() -> anyhow::Result<()> {
    let site = QueryLogFixture::start(BLOCKLIST)?;
    for field in [basic(TOKEN), bearer(TOKEN)] {
        let pause = || {
            HttpRequest::new("POST", "/control/protection")
                .fields(&[&field])
                .body(PAUSE)
        };
        let port = site.server.ports.health;
        ensure_error(
            pause().host("evil.example.com").send(port)?,
            421,
            "host name",
        )?;
        ensure_error(
            pause()
                .fields(&["Origin: http://evil.example.com"])
                .send(port)?,
            403,
            "own pages",
        )?;
    }
    ensure!(site.blocks(TABLET, ADS)?);
    Ok(())
}

#[test]
fn a_bad_request_gets_one_sentence_and_changes_nothing() -> anyhow::Result<()> {
    let site = QueryLogFixture::start(BLOCKLIST)?;
    let before = site.settings()?;
    let oversized = format!(r#"{{"enabled":false,"x":"{}"}}"#, "x".repeat(9_000));
    for (request, body, status, text) in [
        (
            "POST protection",
            r#"{"enabled":fal"#,
            400,
            "JSON body is invalid",
        ),
        ("POST protection", "", 400, "JSON body is invalid"),
        ("POST protection", r#"{"duration":5000}"#, 400, "enabled"),
        ("POST protection", r#"{"enabled":"no\nno"}"#, 400, "boolean"),
        (
            "POST protection",
            r#"{"enabled":false,"duration":-1}"#,
            400,
            "JSON body is invalid",
        ),
        (
            "POST protection",
            r#"{"enabled":false,"duration":18446744073709551615}"#,
            400,
            "a pause",
        ),
        (
            "POST protection",
            r#"{"enabled":true,"duration":5000}"#,
            400,
            "only a pause",
        ),
        ("POST protection", &oversized, 413, "longer than"),
        (
            "POST filtering/config",
            r#"{"enabled":false,"interval":1}"#,
            400,
            "Corefile",
        ),
        (
            "POST filtering/add_url",
            r#"{"name":"a","url":"/etc/passwd"}"#,
            400,
            "URL",
        ),
        (
            "POST filtering/set_url",
            r#"{"url":"http://a.test/"}"#,
            400,
            "data",
        ),
        (
            "POST filtering/set_rules",
            r#"{"rules":[]}"#,
            501,
            "does not have",
        ),
        ("GET protection", "", 501, "does not have"),
        ("DELETE stats", "", 501, "does not have"),
    ] {
        ensure_error(site.control(TOKEN, request, body)?, status, text)?;
    }
    ensure!(site.settings()? == before && site.blocks(TABLET, ADS)?);
    Ok(())
}

#[test]
fn the_routes_that_take_a_form_also_take_json() -> anyhow::Result<()> {
    let site = QueryLogFixture::start(&format!("querylog\n{BLOCKLIST}"))?;
    let post = |path: &str, body: &str| {
        HttpRequest::new("POST", &format!("/api/v1/{path}"))
            .fields(&[BEARER, "Content-Type: application/json"])
            .body(body)
            .send(site.server.ports.health)
    };
    post("block/pause", r#"{"duration":"5m","client":"television"}"#)?.success()?;
    ensure!(!site.blocks(TELEVISION, ADS)? && site.blocks(TABLET, ADS)?);
    site.await_entries("", 2)?;
    for body in [
        r#"{"client":null}"#,
        r#"{"client":["television"]}"#,
        r#"{"client":"#,
    ] {
        ensure!(post("queries/clear", body)?.status == 400, "{body}");
    }
    post("queries/clear", r#"{"client":"television"}"#)?.success()?;
    site.await_entries("", 1).map(drop)
}
