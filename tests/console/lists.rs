//! Tests of the API's list endpoints and its OpenAPI description.

use std::fs;

use anyhow::{Context as _, ensure};
use hickory_proto::rr::RecordType;
use portolan_testkit::http;
use portolan_testkit::wait::eventually;
use serde_json::Value;

use super::schema::OpenApiDocument;
use crate::dns::upstream::ScriptedUpstream;
use crate::querylog::fixture::{BEARER, TOKEN};
use crate::server::TestServer;

/// A Corefile with local names that forwards other queries to two upstreams.
const COREFILE: &str = ".:@dns {
    bind 127.0.0.1
    health 127.0.0.1:@health
    prometheus 127.0.0.1:@metrics
    hosts hosts.txt {
        192.0.2.7 inline.example.org
        fallthrough
    }
    docker-cluster {
        docker_socket unix:///nobody/docker.sock
        host_ip 192.0.2.10
        fallthrough
    }
    cache
    forward . @first @second {
        policy sequential
    }
    console {
        token_file token
    }
}
";

const HOSTS: &str = "192.0.2.1 first.example.org
192.0.2.2 second.example.org
192.0.2 bad.example.org
";

pub(super) fn start(upstreams: &[ScriptedUpstream; 2]) -> anyhow::Result<TestServer> {
    let [first, second] = upstreams.each_ref().map(|it| it.addr().to_string());
    let corefile = COREFILE
        .replace("@first", &first)
        .replace("@second", &second);
    TestServer::start_with(&corefile, |launch, _| {
        launch.file("hosts.txt", HOSTS).file("token", TOKEN)
    })
}

/// Fetches a path below `/api/v1/` and returns its JSON. Fails unless the status is 200.
pub(crate) fn api_get(server: &TestServer, path: &str) -> anyhow::Result<Value> {
    let (status, body) = http::get(server.ports.health, &format!("/api/v1/{path}"))?;
    ensure!(status == 200, "{path}: {status} {body}");
    Ok(serde_json::from_str(&body)?)
}

#[test]
fn responses_match_the_openapi_description() -> anyhow::Result<()> {
    let upstreams = [
        ScriptedUpstream::answering(60)?,
        ScriptedUpstream::answering(60)?,
    ];
    let server = start(&upstreams)?;
    let port = server.ports.health;
    server
        .ports
        .client()
        .query("www.example.net", RecordType::A)?;
    let api = OpenApiDocument(api_get(&server, "openapi.json")?);
    let mut count = 0;
    for (method, path) in api.paths()? {
        let query = match path.as_str() {
            "/explain" => "?name=first.example.org",
            "/flush" => "?name=www.example.net",
            // These need the token; see `console::blocking`.
            path if path.starts_with("/block/") => continue,
            // These need a dynamic zone; see `console::dynamic`.
            path if path.starts_with("/records/") || path.starts_with("/zones/") => continue,
            // These need a publisher; see `publish::explain`.
            "/publish/confirm" | "/publish/take-over" => continue,
            // This needs the token; see `blocklist::household::password`.
            "/password" => continue,
            // This needs the token; see `blocklist::household::stored`.
            "/dismiss" => continue,
            // These need the token; see `backup::console`.
            "/backup" | "/restore" => continue,
            // This needs the token; see `clients::console`.
            "/clients" => continue,
            // These need the token; see `querylog::dashboards::tokens`.
            path if path.starts_with("/tokens") => continue,
            // These need a query log; see `querylog::searching`.
            path if path.starts_with("/queries") => continue,
            // These need a cluster; see `gossip::absence`.
            path if path.starts_with("/members/") => continue,
            // These need a Corefile with `settings`; see `upstreams::api`.
            path if path.starts_with("/upstreams/") => continue,
            // The event stream never ends.
            "/events" => continue,
            _ => "",
        };
        let target = format!("/api/v1{path}{query}");
        let answer = http::request(
            port,
            &method.to_uppercase(),
            &target,
            &["Content-Length: 0", BEARER],
        )?;
        ensure!(answer.status == 200, "{target}: {answer:?}");
        let answer: Value = serde_json::from_slice(&answer.body)?;
        api.check(&method, &path, &answer)?;
        let wrong = http::request(
            port,
            &method.to_uppercase(),
            &format!("/api/v1{path}?x=1"),
            &[BEARER],
        )?;
        ensure!(wrong.status == 400, "{path}: {wrong:?}");
        api.check_error(&serde_json::from_slice(&wrong.body)?)?;
        count += 1;
    }
    ensure!(count == 13, "{count} paths");
    for (method, path, status) in [("GET", "nothing", 404), ("DELETE", "status", 405)] {
        let wrong = http::request(port, method, &format!("/api/v1/{path}"), &[])?;
        ensure!(wrong.status == status, "{path}: {wrong:?}");
        api.check_error(&serde_json::from_slice(&wrong.body)?)?;
    }
    Ok(())
}

#[test]
fn lists_are_paginated() -> anyhow::Result<()> {
    let upstreams = [
        ScriptedUpstream::answering(60)?,
        ScriptedUpstream::answering(60)?,
    ];
    let server = start(&upstreams)?;
    for (list, key) in [
        ("changes", "id"),
        ("sources", "name"),
        ("upstreams", "address"),
    ] {
        let all = api_get(&server, list)?;
        let keys = |list: &Value| -> Vec<Value> {
            list["items"]
                .as_array()
                .into_iter()
                .flatten()
                .map(|item| item[key].clone())
                .collect()
        };
        let mut after = String::new();
        let mut found = Vec::new();
        loop {
            let part = api_get(&server, &format!("{list}?limit=1{after}"))?;
            ensure!(part["total"] == all["total"], "{part}");
            found.extend(keys(&part));
            match part["next"].as_str() {
                Some(next) => after = format!("&after={}", next.replace(' ', "%20")),
                None => break,
            }
        }
        ensure!(found.len() > 1 && found == keys(&all), "{list}: {found:?}");
    }
    let (status, body) = http::get(server.ports.health, "/api/v1/upstreams?after=nobody")?;
    ensure!(
        status == 400 && body.contains("no longer exists"),
        "{status} {body}"
    );
    Ok(())
}

#[test]
fn upstreams_and_sources_are_listed_with_their_problems() -> anyhow::Result<()> {
    let silent = ScriptedUpstream::silent()?;
    let upstreams = [silent, ScriptedUpstream::answering(60)?];
    let server = start(&upstreams)?;
    server
        .ports
        .client()
        .query("www.example.net", RecordType::A)?;
    let found = eventually(|| {
        let list = api_get(&server, "upstreams").ok()?;
        let items = list["items"].as_array()?;
        let silent = items.first()?;
        let other = items.get(1)?;
        let is_it = silent["last_failure"] == "times out"
            && silent["failures"].as_u64() > Some(0)
            && other["state"] == "good"
            && other["queries"].as_u64() > Some(0)
            && other["round_trip_ms"].as_f64() > Some(0.0)
            && other["written"] == "Corefile:15";
        is_it.then_some(())
    });
    found.with_context(|| format!("{:#?}", api_get(&server, "upstreams")))?;
    let list = api_get(&server, "sources")?;
    let items = list["items"].as_array().context("items")?;
    let of = |kind: &str| items.iter().find(|item| item["kind"] == kind);
    let docker = of("docker").context("no engine")?;
    ensure!(
        docker["state"] == "away" && docker["since"].is_string(),
        "{docker}"
    );
    ensure!(docker["name"] == "unix:///nobody/docker.sock", "{docker}");
    let hosts = of("hosts").context("no file")?;
    ensure!(hosts["names"] == 2, "{hosts}");
    ensure!(hosts["problem"] == "1 invalid line is ignored", "{hosts}");
    ensure!(of("config").context("no lines")?["names"] == 1, "{list}");
    Ok(())
}

#[test]
fn unchanged_records_get_304_for_a_matching_etag() -> anyhow::Result<()> {
    let upstreams = [
        ScriptedUpstream::answering(60)?,
        ScriptedUpstream::answering(60)?,
    ];
    let server = start(&upstreams)?;
    let get =
        |fields: &[&str]| http::request(server.ports.health, "GET", "/api/v1/records", fields);
    let first = get(&[])?;
    let tag = first.field("etag").context("no tag")?.to_owned();
    let known = format!("If-None-Match: {tag}");
    let again = get(&[&known])?;
    ensure!((again.status, again.body.len()) == (304, 0), "{again:?}");
    ensure!(again.field("etag") == Some(&*tag), "{again:?}");
    let path = server.process.directory().join("hosts.txt");
    fs::write(path, "192.0.2.3 third.example.org\n")?;
    server
        .ports
        .await_address("third.example.org", [192, 0, 2, 3])?;
    let changed = get(&[&known])?;
    ensure!(changed.status == 200, "{changed:?}");
    ensure!(changed.field("etag") != Some(&*tag), "{changed:?}");
    Ok(())
}

#[test]
fn names_are_flushed_by_the_api_as_well() -> anyhow::Result<()> {
    let upstreams = [
        ScriptedUpstream::answering(60)?,
        ScriptedUpstream::answering(60)?,
    ];
    let server = start(&upstreams)?;
    server
        .ports
        .client()
        .query("www.example.net", RecordType::A)?;
    let flush = |path: &str, fields: &[&str]| {
        let answer = http::request(server.ports.health, "POST", path, fields)?;
        anyhow::Ok((answer.status, String::from_utf8(answer.body)?))
    };
    let path = "/api/v1/flush?name=www.example.net";
    let (status, body) = flush(path, &[])?;
    ensure!(
        status == 401 && body.contains("needs a token"),
        "{status} {body}"
    );
    let expected = r#"{"name":"www.example.net.","type":null,"below":false,"flushed":1}"#;
    let answer = flush(path, &[BEARER])?;
    ensure!(answer == (200, expected.to_owned()), "{answer:?}");
    let again = flush("/cache/flush?name=www.example.net", &[BEARER])?;
    ensure!(again == (200, expected.replace(":1}", ":0}")), "{again:?}");
    Ok(())
}
