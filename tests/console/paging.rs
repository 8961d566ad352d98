//! Tests that the later pages of long lists, which are read another way than the first, add up to the whole.

use anyhow::{Context as _, ensure};
use portolan_testkit::http::HttpRequest;
use portolan_testkit::wait::eventually;
use serde_json::Value;
use tempfile::TempDir;

use crate::backup::fixture::{file_with, rules};
use crate::querylog::fixture::{BEARER, TOKEN};
use crate::server::TestServer;
use crate::support::portolan;

const COREFILE: &str = ".:@dns {
    bind 127.0.0.1
    health 127.0.0.1:@health
    console {
        token_file token
    }
    hosts hosts {
        fallthrough
    }
    file zone example.org
    dynupdate example.net {
        file zone
    }
    blocklist
    forward . 127.0.0.1:9
}
";

/// Starts a server with a hosts file, a zone file and a dynamic zone, which share some of their names.
fn start(state: &TempDir, count: u32) -> anyhow::Result<TestServer> {
    let lines = |line: fn(u32) -> String| (0..count).map(line).collect::<String>();
    let hosts = lines(|number| {
        format!(
            "10.0.{}.{} h{number}.example.org x.h{number}.test\n",
            number / 256,
            number % 256
        )
    });
    let records = lines(|number| format!("h{number} TXT t{number}\n*.z{number} MX 1 h1\n"));
    let command = portolan()
        .env("STATE_DIRECTORY", &state.path().to_string_lossy())
        .file("token", TOKEN)
        .file("hosts", &hosts)
        .file(
            "zone",
            &format!("@ 60 SOA ns admin 1 60 60 600 60\n@ NS ns.example.com.\n{records}"),
        );
    let server = TestServer::launch(command, COREFILE)?;
    eventually(|| {
        ensure!(page(&server, "records?type=MX")?["total"] == 2 * count);
        Ok(())
    })?;
    Ok(server)
}

fn send(server: &TestServer, request: HttpRequest) -> anyhow::Result<String> {
    request
        .fields(&[BEARER])
        .send(server.ports.health)?
        .success()
}

fn page(server: &TestServer, path: &str) -> anyhow::Result<Value> {
    Ok(serde_json::from_str(&send(
        server,
        HttpRequest::get(&format!("/api/v1/{path}")),
    )?)?)
}

/// Returns the items of all pages with `limit` names each, from the position `after`.
fn all_items(
    server: &TestServer,
    path: &str,
    limit: u32,
    mut after: Option<String>,
) -> anyhow::Result<Vec<Value>> {
    let mut items = Vec::new();
    let mut total = None;
    loop {
        let mut query = form_urlencoded::Serializer::new(String::new());
        query.append_pair("limit", &limit.to_string());
        query.extend_pairs(after.map(|after| ("after", after)));
        let mut page = page(server, &format!("{path}&{}", query.finish()))?;
        ensure!(*total.get_or_insert_with(|| page["total"].clone()) == page["total"]);
        items.append(page["items"].as_array_mut().context("no items")?);
        after = page["next"].as_str().map(str::to_owned);
        if after.is_none() {
            return Ok(items);
        }
    }
}

#[test]
fn small_pages_of_records_add_up_to_one_large_page() -> anyhow::Result<()> {
    let state = TempDir::new()?;
    let server = start(&state, 20)?;
    for filter in [
        "",
        "q=h1",
        "q=hosts",
        "type=TXT",
        "type=PTR",
        "state=served",
    ] {
        let path = format!("records?{filter}");
        let whole = all_items(&server, &path, 1_000, None)?;
        ensure!(
            whole.len() > 9 && all_items(&server, &path, 3, None)? == whole,
            "{filter}"
        );
    }
    Ok(())
}

#[test]
fn a_later_page_has_the_records_that_were_added_since_the_first() -> anyhow::Result<()> {
    let state = TempDir::new()?;
    let server = start(&state, 20)?;
    page(&server, "records?limit=3&after=example.net.")?;
    let record = r#"{"ttl": 60, "values": ["192.0.2.1"]}"#;
    send(
        &server,
        HttpRequest::new("PUT", "/api/v1/records/new.example.net/A").body(record),
    )?;
    let items = all_items(&server, "records?", 3, Some("example.net.".to_owned()))?;
    ensure!(items.iter().any(|item| item["name"] == "new.example.net."));
    Ok(())
}

#[test]
fn a_change_between_two_pages_does_not_make_the_next_one_read_all_records() -> anyhow::Result<()> {
    let state = TempDir::new()?;
    let server = start(&state, 20)?;
    let before = page(&server, "records?limit=3&after=example.net.")?;
    let record = r#"{"ttl": 60, "values": ["192.0.2.1"]}"#;
    send(
        &server,
        HttpRequest::new("PUT", "/api/v1/records/new.example.net/A").body(record),
    )?;
    let next = before["next"].as_str().context("no next page")?;
    let continued = page(&server, &format!("records?limit=3&after={next}"))?;
    // Only reading all records would have counted the new one.
    ensure!(continued["total"] == before["total"]);
    ensure!(page(&server, "records?limit=3")?["total"] != before["total"]);
    Ok(())
}

#[test]
fn two_clients_page_through_changing_records_at_once() -> anyhow::Result<()> {
    let state = TempDir::new()?;
    let server = start(&state, 20)?;
    let path = "records?type=TXT&limit=3";
    let whole = all_items(&server, "records?type=TXT", 1_000, None)?;
    let mut clients = [page(&server, path)?, Value::Null];
    // The second client starts after a change, and so reads another listing.
    let record = r#"{"ttl": 60, "values": ["new"]}"#;
    send(
        &server,
        HttpRequest::new("PUT", "/api/v1/records/zz.example.net/TXT").body(record),
    )?;
    clients[1] = page(&server, "records?type=TXT&limit=2")?;

    let mut seen = [Vec::new(), Vec::new()];
    while clients.iter().any(Value::is_object) {
        for (last, seen) in clients.iter_mut().zip(&mut seen) {
            seen.extend(last["items"].as_array().into_iter().flatten().cloned());
            *last = match last["next"].as_str() {
                Some(next) => page(&server, &format!("{path}&after={next}"))?,
                None => Value::Null,
            };
        }
    }
    ensure!(seen[1].len() == whole.len() + 1);
    for mut items in seen {
        items.retain(|item| item["name"] != "zz.example.net.");
        ensure!(items == whole);
    }
    Ok(())
}

#[test]
fn the_command_prints_all_pages_under_one_heading() -> anyhow::Result<()> {
    let state = TempDir::new()?;
    let server = start(&state, 1_200)?;
    let at = format!("127.0.0.1:{}", server.ports.health);
    let mut command = portolan()
        .args(["records", "--type", "TXT", "--at", &at])
        .start()?;
    ensure!(command.wait()?.success());
    let lines = command.lines();
    ensure!(lines.len() == 1 + 2 * 1_200, "{} lines", lines.len());
    ensure!(lines.iter().rposition(|line| line.starts_with("NAME")) == Some(0));
    Ok(())
}

#[test]
fn the_overview_of_blocking_has_the_rules_of_all_pages_under_one_heading() -> anyhow::Result<()> {
    let state = TempDir::new()?;
    let server = start(&state, 1)?;
    let backup = file_with(rules(2_500, "example.com")).to_string();
    send(
        &server,
        HttpRequest::new("POST", "/api/v1/restore").body(&backup),
    )?;
    let at = format!("portolan/{}", server.ports.dns);
    let mut command = portolan().args(["block", "--at", &at]).start()?;
    ensure!(command.wait()?.success());
    let lines = command.lines();
    let count = |text: &str| lines.iter().filter(|line| line.contains(text)).count();
    ensure!(count("example.com") == 2_500 && count("RULE ") == 1);
    Ok(())
}

#[test]
fn the_pages_of_rules_follow_a_change() -> anyhow::Result<()> {
    let state = TempDir::new()?;
    let server = start(&state, 1)?;
    for count in [10, 25] {
        let backup = file_with(rules(count, "example.com")).to_string();
        send(
            &server,
            HttpRequest::new("POST", "/api/v1/restore").body(&backup),
        )?;
        let whole = all_items(&server, "block/rules?", 1_000, None)?;
        ensure!(whole.len() == count && all_items(&server, "block/rules?", 3, None)? == whole);
    }
    Ok(())
}
