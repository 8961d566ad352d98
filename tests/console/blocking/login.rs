//! Tests of who may change rules and pauses.

use std::fs;

use anyhow::{Context as _, anyhow, ensure};
use portolan_testkit::http;
use portolan_testkit::wait::{TEST_TIMEOUT, clock};

use super::fixture::{BEARER, BlockingFixture, OWN_ORIGIN, TOKEN, WITH_TOKEN};
use crate::console::events::EventStreamClient;

const ALLOW_FORM: &str = "action=allow&name=ads.example.org";
const ALLOW_PATH: &str = "/api/v1/block/allow?name=ads.example.org";
const RULES_PATH: &str = "/api/v1/block/rules";

#[test]
fn a_post_from_another_origin_or_without_the_token_changes_nothing() -> anyhow::Result<()> {
    let fixture = BlockingFixture::start(WITH_TOKEN)?;
    let port = fixture.port();
    let cookie = fixture.log_in()?;
    for (fields, expected) in [
        (&[][..], 401),
        (&[OWN_ORIGIN], 401),
        (&[OWN_ORIGIN, "Cookie: portolan_login=ended"], 401),
        (&["Authorization: Bearer mistyped"], 401),
        (&[&*cookie], 403),
        (&[&cookie, "Origin: http://other.example"], 403),
        (&[&cookie, "Origin: http://localhost:81"], 403),
        (&[&cookie, "Origin: null"], 403),
        (&[&cookie, OWN_ORIGIN, "Sec-Fetch-Site: same-site"], 403),
        (&[BEARER, "Origin: http://other.example"], 403),
    ] {
        for (path, form) in [("/block", ALLOW_FORM), (ALLOW_PATH, "")] {
            let status = http::post_form(port, path, fields, form)?.status;
            ensure!(status == expected, "{path} {fields:?}: {status}");
        }
    }
    ensure!(http::request(port, "GET", ALLOW_PATH, &[BEARER])?.status == 405);
    ensure!(fixture.is_blocked("ads.example.org")?);
    ensure!(fixture.server.count("blocking changed") == 0);

    let done = http::post_form(port, "/block", &[&cookie, OWN_ORIGIN], ALLOW_FORM)?;
    ensure!(done.field("location") == Some("./block"), "{done:?}");
    ensure!(!fixture.is_blocked("ads.example.org")?);
    Ok(())
}

#[test]
fn each_change_is_logged_with_its_author_and_address() -> anyhow::Result<()> {
    let fixture = BlockingFixture::start(WITH_TOKEN)?;
    let cookie = fixture.log_in()?;
    http::post_form(fixture.port(), "/block", &[&cookie, OWN_ORIGIN], ALLOW_FORM)?;
    fixture.api("POST", "/block/deny?name=b.example.org")?;
    fixture.output("block pause 5m")?;
    fixture.server.await_count("blocking changed", 3)?;
    let user = match nix::unistd::geteuid().as_raw() {
        0 => "root".to_owned(),
        id => format!("user {id}"),
    };
    for (action, author, client) in [
        ("allow", "console login", "127.0.0.1"),
        ("deny", "token", "127.0.0.1"),
        ("pause", &user, "local socket"),
    ] {
        let line = fixture.server.line(&format!(r#""action":"{action}""#));
        let line: serde_json::Value = serde_json::from_str(&line.context(action)?)?;
        ensure!(
            line["author"] == author && line["client"] == client,
            "{line}"
        );
    }
    ensure!(!fixture.server.output().contains(TOKEN));
    Ok(())
}

#[test]
fn without_a_token_the_console_shows_commands_instead_of_buttons() -> anyhow::Result<()> {
    let fixture = BlockingFixture::start("")?;
    for (path, command) in [
        ("/block", "portolan block pause 5m"),
        (
            "/explain?name=ads.example.org",
            "portolan block allow ads.example.org",
        ),
    ] {
        let page = fixture.page(path, &[])?;
        ensure!(
            page.contains(command) && !page.contains("\"post\""),
            "{page}"
        );
    }
    for (path, form) in [
        ("/block", ALLOW_FORM),
        (ALLOW_PATH, ""),
        ("/login", "token="),
    ] {
        let refused = http::post_form(fixture.port(), path, &[BEARER], form)?;
        let body = String::from_utf8(refused.body)?;
        ensure!(refused.status == 401, "{path}: {body}");
        let hint = if path == ALLOW_PATH {
            "portolan token add"
        } else {
            "portolan password"
        };
        ensure!(body.contains(hint), "{path}: {body}");
    }
    ensure!(fixture.is_blocked("ads.example.org")?);
    fixture.output("block allow ads.example.org")?;
    ensure!(!fixture.is_blocked("ads.example.org")?);
    Ok(())
}

#[test]
fn the_form_and_the_api_share_the_limit_on_wrong_tokens() -> anyhow::Result<()> {
    let fixture = BlockingFixture::start(WITH_TOKEN)?;
    let port = fixture.port();
    let cookie = fixture.log_in()?;
    let status = |field: &str| http::request(port, "GET", RULES_PATH, &[field]).map(|it| it.status);
    // The token is no valid cookie, so cookies offer no way to try tokens.
    ensure!(status(&format!("Cookie: portolan_login={TOKEN}"))? == 401);
    for _ in 0..5 {
        ensure!(fixture.submit_token("mistyped")?.status == 401);
        ensure!(status("Authorization: Bearer mistyped")? == 401);
    }
    ensure!(fixture.submit_token(TOKEN)?.status == 429);
    for path in [RULES_PATH, "/api/v1/status"] {
        let refused = http::request(port, "GET", path, &[BEARER])?;
        ensure!(refused.status == 429 && refused.field("retry-after").is_some());
    }
    // An existing login and the commands keep working.
    ensure!(status(&cookie)? == 200);
    fixture.output("block pause 1m")?;
    fixture.server.await_count("too many wrong tokens", 1)
}

#[test]
fn logging_out_ends_only_that_login_and_its_streams() -> anyhow::Result<()> {
    let fixture = BlockingFixture::start(WITH_TOKEN)?;
    let port = fixture.port();
    let cookie = fixture.log_in()?;
    let other = fixture.log_in()?;
    let stream = open_stream(port, &cookie)?;
    let response = http::post_form(port, "/logout", &[&cookie, OWN_ORIGIN], "")?;
    let cleared = response.field("set-cookie").context("no cookie")?;
    ensure!(cleared.contains("Max-Age=0"), "{cleared}");
    await_end(stream)?;
    ensure!(http::request(port, "GET", RULES_PATH, &[&cookie])?.status == 401);
    ensure!(http::request(port, "GET", RULES_PATH, &[&other])?.status == 200);
    Ok(())
}

#[test]
fn a_new_token_ends_logins_and_streams_but_a_reload_does_not() -> anyhow::Result<()> {
    let fixture = BlockingFixture::start(WITH_TOKEN)?;
    let port = fixture.port();
    let cookie = fixture.log_in()?;
    let streams = [open_stream(port, &cookie)?, open_stream(port, BEARER)?];
    fixture.server.reload(&fixture.corefile)?;
    ensure!(http::request(port, "GET", RULES_PATH, &[&cookie])?.status == 200);
    let token = TOKEN.replace('0', "f");
    fs::write(fixture.server.process.directory().join("token"), &token)?;
    fixture.server.reload(&fixture.corefile)?;
    streams.into_iter().try_for_each(await_end)?;
    for field in [&cookie, BEARER] {
        ensure!(http::request(port, "GET", RULES_PATH, &[field])?.status == 401);
    }
    ensure!(fixture.submit_token(&token)?.status == 303);
    Ok(())
}

#[test]
fn explaining_for_a_client_name_asks_for_the_login_and_returns() -> anyhow::Result<()> {
    let clients = "clients {\nname kids-tablet 192.168.1.7\n}";
    let fixture = BlockingFixture::start(&format!("{WITH_TOKEN}\n{clients}"))?;
    let path = "/explain?name=ads.example.org&client=kids-tablet";
    let form = fixture.page(path, &[])?;
    ensure!(
        form.contains(r#"name="next" value="/explain?name="#),
        "{form}"
    );
    let page = fixture.page(path, &[&fixture.log_in()?])?;
    ensure!(
        page.contains(r#"aria-label="Allow 15 minutes for kids-tablet""#),
        "{page}"
    );
    ensure!(
        page.contains("ads.example.org --client kids-tablet"),
        "{page}"
    );
    Ok(())
}

#[test]
fn a_form_that_is_too_long_is_refused() -> anyhow::Result<()> {
    let fixture = BlockingFixture::start(WITH_TOKEN)?;
    let form = format!("{ALLOW_FORM}&next={}", "a".repeat(8 << 10));
    ensure!(http::post_form(fixture.port(), "/block", &[BEARER], &form)?.status == 413);
    ensure!(fixture.is_blocked("ads.example.org")?);
    Ok(())
}

fn open_stream(port: u16, field: &str) -> anyhow::Result<EventStreamClient> {
    EventStreamClient::start(port, "", &[field])?
        .map_err(|status| anyhow!("the stream is refused with {status}"))
}

/// Reads a stream up to its end.
fn await_end(mut stream: EventStreamClient) -> anyhow::Result<()> {
    let start = clock();
    while stream.line()?.is_some() {
        ensure!(start.elapsed() < TEST_TIMEOUT, "the stream does not end");
    }
    Ok(())
}
