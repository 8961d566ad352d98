//! Tests of filters, of the most frequent values, and of the ways in which entries are shown.

use anyhow::ensure;
use portolan_proto::Rtype;
use portolan_testkit::http;
use portolan_testkit::wait::eventually;
use serde_json::{Value, json};

use super::fixture::{
    BEARER, QueryLogFixture, TABLET, TABLET_WIRED, TELEVISION, api, column, command, page,
};
use crate::console::schema::OpenApiDocument;
use crate::support::portolan;

/// Starts a server that has recorded four entries with five queries.
fn start() -> anyhow::Result<QueryLogFixture> {
    let fixture = QueryLogFixture::start("querylog")?;
    for (host, name) in [
        (TABLET, "games.flood.test"),
        (TABLET, "games.flood.test"),
        (TABLET_WIRED, "video.flood.test"),
        (TELEVISION, "games.flood.test"),
        (TELEVISION, "nas.example.org"),
    ] {
        fixture.ask(host, name)?;
    }
    fixture.await_entries("", 4)?;
    Ok(fixture)
}

#[test]
fn a_client_name_finds_the_queries_of_all_its_addresses() -> anyhow::Result<()> {
    let fixture = start()?;
    for filter in ["client=kids-tablet", "client=KIDS-*"] {
        let items = fixture.await_entries(filter, 2)?;
        let mut addresses = column(&items, "client");
        addresses.sort_unstable();
        ensure!(addresses == ["127.0.0.12", "127.0.0.13"], "{items:?}");
    }
    Ok(())
}

#[test]
fn a_client_address_does_not_match_a_longer_one() -> anyhow::Result<()> {
    let items = start()?.await_entries("client=127.0.0.12", 1)?;
    ensure!(items[0]["client"] == "127.0.0.12" && items[0]["count"] == 2);
    Ok(())
}

#[test]
fn a_client_and_a_name_together_match_only_entries_with_both() -> anyhow::Result<()> {
    let fixture = start()?;
    let output = fixture.command(&["games", "--client", "television", "--since", "1h"])?;
    output.ensure_code(0)?;
    let lines: Vec<_> = output.stdout.lines().collect();
    let words: Vec<_> = lines
        .iter()
        .flat_map(|line| line.split_whitespace())
        .skip(10)
        .collect();
    let expected = [
        "television",
        "games.flood.test",
        "A",
        "local",
        "1",
        "by",
        "whoami",
    ];
    ensure!(lines.len() == 2 && words == expected, "{output:?}");
    let output = fixture.command(&["video", "--client", "television"])?;
    ensure!(output.stdout.is_empty() && output.stderr.contains("No queries found."));
    output.ensure_code(0)
}

#[test]
fn the_most_frequent_names_and_clients_follow_the_filter() -> anyhow::Result<()> {
    let fixture = start()?;
    let openapi = OpenApiDocument(api(&fixture.server, "GET", "openapi.json")?);
    let top = api(&fixture.server, "GET", "queries/top?limit=1")?;
    ensure!(
        top["items"] == json!([{"value": "games.flood.test.", "count": 3}]),
        "{top}"
    );
    openapi.check("get", "/queries/top", &top)?;
    openapi.check(
        "get",
        "/queries",
        &api(&fixture.server, "GET", "queries?limit=3")?,
    )?;
    let output = fixture.command(&["games", "--top", "client"])?;
    let expected = "QUERIES  CLIENT\n2        kids-tablet\n1        television\n";
    ensure!(output.stdout == expected, "{output:?}");
    openapi.check(
        "post",
        "/queries/clear",
        &api(&fixture.server, "POST", "queries/clear")?,
    )
}

#[test]
fn a_unicode_search_finds_the_a_label_and_shows_both_forms() -> anyhow::Result<()> {
    let fixture = QueryLogFixture::start("querylog")?;
    fixture.ask(TABLET, "xn--bcher-kva.example.com")?;
    fixture.await_entries("q=b%C3%BCcher", 1)?;
    let html = page(&fixture.server, "/queries?q=b%C3%BCch")?;
    for shown in [html, fixture.command(&["bücher"])?.stdout] {
        ensure!(shown.contains("xn--bcher-kva.example.com"), "{shown}");
        ensure!(shown.contains("bücher.example.com"), "{shown}");
    }
    Ok(())
}

#[test]
fn a_query_for_the_root_is_recorded_and_displayed() -> anyhow::Result<()> {
    let fixture = QueryLogFixture::start("querylog")?;
    fixture.ask_wire(TABLET, &[0], Rtype::NS)?;
    fixture.await_entries("name=.&type=ns", 1)?;
    let output = fixture.command(&[])?;
    ensure!(
        output.stdout.contains("kids-tablet  .     NS"),
        "{output:?}"
    );
    let html = page(&fixture.server, "/queries")?;
    ensure!(html.contains("href=\"queries?name=.\">.</a>"), "{html}");
    page(&fixture.server, "/explain?name=.&type=NS&client=127.0.0.12").map(drop)
}

#[test]
fn html_and_terminal_escapes_in_a_name_are_shown_as_text() -> anyhow::Result<()> {
    let fixture = QueryLogFixture::start("querylog")?;
    fixture.ask_wire(TABLET, b"\x0c\"><b>x</b>'&\x05\x1b[2j\n\x03com\0", Rtype::A)?;
    let shown = r#"\"><b>x</b>'&.\027[2j\010.com"#;
    let items = fixture.await_entries("q=%3Cb%3E", 1)?;
    ensure!(items[0]["name"] == format!("{shown}."), "{items:?}");
    let output = fixture.command(&[])?;
    ensure!(output.stdout.contains("027[2j") && output.stdout.lines().count() == 2);
    ensure!(!output.stdout.contains('\x1b'), "{output:?}");
    let html = page(&fixture.server, "/queries?q=%22%3E%3Cb%3Ex")?;
    ensure!(html.contains("027[2j") && !html.contains("<b>x"), "{html}");
    Ok(())
}

#[test]
fn a_bad_filter_gets_status_400_with_the_name_of_its_parameter() -> anyhow::Result<()> {
    let fixture = QueryLogFixture::start("querylog")?;
    let port = fixture.server.ports.health;
    let long = format!("queries?q={}", "a".repeat(256));
    for (path, parameter) in [
        (&*long, "q"),
        ("queries?client=192.0.2.300", "client"),
        ("queries?outcome=good", "outcome"),
        ("queries?type=NOPE", "type"),
        ("queries?since=yesterday", "since"),
        ("queries?after=7", "after"),
        ("queries?limit=1001", "limit"),
        ("queries/top?by=type", "by"),
    ] {
        let response = http::request(port, "GET", &format!("/api/v1/{path}"), &[BEARER])?;
        let error: Value = serde_json::from_slice(&response.body)?;
        ensure!(
            response.status == 400 && error["parameter"] == parameter,
            "{error}"
        );
    }
    let response = http::request(port, "GET", "/queries?type=NOPE", &[BEARER])?;
    ensure!(response.status == 400 && String::from_utf8(response.body)?.contains("value=\"NOPE\""));
    fixture.ask(TABLET, "nas.example.org")?;
    fixture
        .command(&["clear", "--client", ""])?
        .ensure_code(1)?;
    fixture
        .command(&["clear", "--since", "1h"])?
        .ensure_code(1)?;
    fixture.await_entries("", 1).map(drop)
}

#[test]
fn follow_prints_each_matching_entry_once() -> anyhow::Result<()> {
    let fixture = start()?;
    let socket = format!("portolan/{}", fixture.server.ports.dns);
    let arguments = [
        "queries",
        "--follow",
        "--client",
        "television",
        "--at",
        &socket,
    ];
    let following = portolan().args(arguments).start()?;
    following.wait_for_line("nas.example.org")?;
    for name in ["first.flood.test", "second.flood.test"] {
        fixture.ask(TABLET, name)?;
        fixture.ask(TELEVISION, name)?;
        following.wait_for_line(name)?;
    }
    ensure!(following.lines().len() == 5, "{:?}", following.lines());
    Ok(())
}

#[test]
fn explain_tells_an_authorized_reader_who_asked_and_is_not_recorded() -> anyhow::Result<()> {
    let fixture = start()?;
    let explain = |arguments: &[&str]| command(&fixture.server, "explain", arguments);
    for (arguments, expected) in [
        (
            &["games.flood.test", "--client", "127.0.0.13"][..],
            "kids-tablet asked 2 times in the last hour, last at ",
        ),
        (
            &["games.flood.test"],
            "Several clients asked 3 times in the last hour.",
        ),
        (&["nas.example.org"], "UTC, and got a local answer."),
    ] {
        eventually(|| {
            let output = explain(arguments)?;
            ensure!(output.stdout.contains(expected), "{output:?}");
            Ok(())
        })?;
    }
    let (_, public) = http::get(fixture.server.ports.health, "/explain?name=nas.example.org")?;
    ensure!(
        public.contains("192.0.2.80") && !public.contains("television"),
        "{public}"
    );
    ensure!(api(&fixture.server, "GET", "queries")?["queries"] == 5);
    Ok(())
}
