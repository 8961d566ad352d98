//! Tests of who may read the query log, and of its event stream.

use anyhow::{Context as _, ensure};
use portolan_testkit::http;
use portolan_testkit::process::ProcessBuilder;
use portolan_testkit::program::require;
use serde_json::Value;

use super::fixture::{BEARER, QueryLogFixture, TABLET};

#[test]
fn without_the_token_the_page_the_api_and_the_stream_answer_401() -> anyhow::Result<()> {
    let fixture = QueryLogFixture::start("querylog")?;
    fixture.ask(TABLET, "private.example.com")?;
    fixture.await_entries("", 1)?;
    for hint in ["Log in", "Set a password"] {
        for (method, path) in [
            ("GET", "/queries"),
            ("GET", "/api/v1/queries"),
            ("GET", "/api/v1/queries/top"),
            ("GET", "/api/v1/events?only=query"),
            ("GET", "/api/v1/events?only=status,query"),
            ("POST", "/api/v1/queries/clear"),
        ] {
            let port = fixture.server.ports.health;
            let response = http::request(port, method, path, &["Content-Length: 0"])?;
            let body = String::from_utf8(response.body)?;
            ensure!(
                response.status == 401 && !body.contains("private"),
                "{path}: {body}"
            );
            ensure!(path != "/queries" || body.contains(hint), "{body}");
        }
        fixture
            .server
            .reload(&fixture.corefile.replace("token_file token", ""))?;
    }
    let metrics = fixture.server.metrics()?;
    ensure!(!metrics.contains("private") && !metrics.contains("kids-tablet"));
    fixture.command(&["private"])?.ensure_code(0)
}

#[test]
#[ignore = "needs curl"]
fn the_event_stream_sends_each_new_entry_once_and_only_on_request() -> anyhow::Result<()> {
    require(&["curl"])?;
    let fixture = QueryLogFixture::start("querylog")?;
    fixture.ask(TABLET, "earlier.flood.test")?;
    fixture.await_entries("", 1)?;
    let listen = |query: &str| {
        let url = format!(
            "http://127.0.0.1:{}/api/v1/events{query}",
            fixture.server.ports.health
        );
        let curl = ProcessBuilder::program("curl")?
            .args(["-siN", "-H", BEARER, &url])
            .start()?;
        curl.wait_for_line("event: status")?;
        anyhow::Ok(curl)
    };
    let queries = listen("?only=query,status")?;
    let usual = listen("")?;
    for name in ["first.flood.test", "second.flood.test"] {
        fixture.ask(TABLET, name)?;
        fixture.ask(TABLET, name)?;
        let line = queries.wait_for_line(name)?;
        let entry: Value = serde_json::from_str(line.strip_prefix("data: ").context("no data")?)?;
        ensure!(entry["client_name"] == "kids-tablet", "{entry}");
    }
    let count = |lines: Vec<String>| {
        lines
            .iter()
            .filter(|it| it.contains("event: query"))
            .count()
    };
    ensure!(count(queries.lines()) == 2 && count(usual.lines()) == 0);
    Ok(())
}
