//! Tests of named tokens.

use std::collections::BTreeSet;
use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use anyhow::{Context as _, ensure};
use portolan_testkit::http::{HttpRequest, HttpResponse, post_form};
use portolan_testkit::wait::{TEST_TIMEOUT, eventually};
use serde_json::json;

use super::{ADS, BLOCKLIST, basic, bearer, ensure_error};
use crate::console::browser::BrowserSession;
use crate::console::schema::OpenApiDocument;
use crate::querylog::fixture::{BEARER, QueryLogFixture, TABLET, TOKEN, api, command};

/// The routes that neither the API's description nor a link of the console names.
const OTHER_ROUTES: &str = "/health /ready /version /cluster/members /login /logout /password /restore /dismiss \
    /api/v1/top /api/v1/openapi.json /control/status /control/stats /control/filtering/status /control/querylog/config \
    /control/safesearch/status /control/protection /control/filtering/config /control/safesearch/settings \
    /control/filtering/add_url /control/filtering/remove_url /control/filtering/set_url /control/filtering/refresh";

fn send(
    site: &QueryLogFixture,
    field: &str,
    method: &str,
    path: &str,
    body: &str,
) -> anyhow::Result<HttpResponse> {
    let request = HttpRequest::new(method, path).fields(&[field]).body(body);
    request.send(site.server.ports.health)
}

/// Returns the paths of the API's description, of all links and forms of the console, and the others.
fn all_paths(site: &QueryLogFixture) -> anyhow::Result<BTreeSet<String>> {
    let mut paths = BTreeSet::new();
    let mut next = vec!["/".to_owned()];
    let mut pages = BTreeSet::new();
    while let Some(path) = next.pop() {
        if pages.insert(path.split(['?', '#']).next().unwrap_or_default().to_owned())
            && !path.starts_with("/api/v1/")
        {
            let html = send(site, BEARER, "GET", &path, "")?.body;
            let html = String::from_utf8_lossy(&html).replace("&#38;", "&");
            let links = html
                .split([' ', '>'])
                .filter_map(|part| part.split_once("=\""))
                .filter(|(name, _)| ["href", "action", "src"].contains(name))
                .map(|(_, link)| format!("/{}", link.trim_matches(['"', '.'])));
            next.extend(links);
            paths.insert(path);
        }
    }
    let document = api(&site.server, "GET", "openapi.json")?;
    let described = document["paths"].as_object().context("no paths")?.keys();
    paths.extend(described.map(|path| format!("/api/v1{}", path.replace(['{', '}'], ""))));
    paths.extend(OTHER_ROUTES.split(' ').map(str::to_owned));
    Ok(paths)
}

#[test]
fn a_read_only_token_changes_nothing_and_gets_no_names_on_any_route() -> anyhow::Result<()> {
    let site = QueryLogFixture::start(&format!("querylog\ncustom-records\n{BLOCKLIST}"))?;
    let secret = site.add_token(&["homepage", "--read-only"])?;
    for change in [
        "groups/set?name=kids",
        "clients/set?name=kids-tablet&group=kids",
        "deny?name=casino.example.com&group=kids",
        "clients/offline?name=television",
    ] {
        api(&site.server, "POST", &format!("block/{change}"))?;
    }
    for name in [
        ADS,
        "casino.example.com",
        "clinic.example.com",
        "bogus.example.com",
    ] {
        site.ask(TABLET, name)?;
    }
    site.await_entries("", 4)?;
    let before = site.settings()?;
    let paths = all_paths(&site)?;
    ensure!(paths.len() > 90, "{paths:?}");

    let change = json!({"enabled": false, "name": "x", "url": "http://127.0.0.1:1/", "duration": 60_000, "data": {"enabled": false}});
    let mut readable = BTreeSet::new();
    for path in &paths {
        let is_control = path.starts_with("/control/");
        let field = if is_control {
            basic(&secret)
        } else {
            bearer(&secret)
        };
        for method in ["GET", "POST", "PUT", "PATCH", "DELETE"] {
            let body = if method == "GET" {
                String::new()
            } else {
                change.to_string()
            };
            let response = send(&site, &field, method, path, &body)?;
            let text = String::from_utf8_lossy(&response.body);
            for name in [
                "tablet",
                "television",
                "127.0.0.12",
                "example.com",
                "example.net",
                "example.org",
            ] {
                ensure!(!text.contains(name), "{method} {path}: {text}");
            }
            // Below `/control/`, a route may refuse the body before it asks the API.
            let is_refused = [403, 404, 405, 501].contains(&response.status)
                || (is_control && response.status == 400);
            ensure!(is_refused || method == "GET", "{method} {path}: {text}");
            if !is_refused {
                readable.extend(path.strip_prefix("/api/v1/"));
            }
        }
    }
    let expected = [
        "block/lists",
        "block/state",
        "queries/state",
        "queries/statistics",
        "status",
    ];
    ensure!(readable == expected.into(), "{readable:?}");
    ensure!(site.settings()? == before);
    site.await_entries("", 4).map(drop)
}

#[test]
fn a_token_cannot_widen_its_rights() -> anyhow::Result<()> {
    let site = QueryLogFixture::start(BLOCKLIST)?;
    let secret = site.add_token(&["script"])?;
    let field = bearer(&secret);
    let before = site.settings()?;
    let backup = send(&site, &field, "GET", "/api/v1/backup", "")?.success()?;
    ensure!(!backup.contains("script"), "{backup}");
    for (path, body) in [
        ("/api/v1/password", r#"{"password":"correct horse"}"#),
        ("/password", "password=correct+horse&repeated=correct+horse"),
        ("/api/v1/tokens/add", "name=other"),
        ("/api/v1/tokens/remove", "name=script"),
        ("/tokens", "form=add&name=other"),
        ("/api/v1/restore", &backup),
        ("/backup", &backup),
        ("/restore", "file=1"),
    ] {
        ensure_error(
            send(&site, &field, "POST", path, body)?,
            403,
            "a named token cannot",
        )?;
    }
    let login = post_form(
        site.server.ports.health,
        "/login",
        &[],
        &format!("token={secret}"),
    )?;
    ensure!(login.status == 401 && site.settings()? == before);
    send(&site, BEARER, "POST", "/api/v1/restore", &backup)?.success()?;
    send(&site, &field, "POST", "/api/v1/block/pause", "duration=5m")?.success()?;
    ensure!(!site.blocks(TABLET, ADS)?);
    Ok(())
}

#[test]
fn a_removed_token_stops_working_on_every_member_with_its_event_stream() -> anyhow::Result<()> {
    let members = QueryLogFixture::start_pair(BLOCKLIST)?;
    let secret = members[0].add_token(&["script"])?;
    eventually(|| members[1].read(&secret, "status"))?;
    let mut stream = TcpStream::connect(("127.0.0.1", members[1].server.ports.health))?;
    stream.set_read_timeout(Some(TEST_TIMEOUT))?;
    write!(
        stream,
        "GET /api/v1/events HTTP/1.0\r\n{}\r\n\r\n",
        bearer(&secret)
    )?;
    let mut status = [0; 12];
    stream.read_exact(&mut status)?;
    ensure!(status.ends_with(b"200"));

    let output = command(&members[0].server, "token", &["remove", "script"])?;
    ensure!(
        output.stdout.starts_with("The token script is removed."),
        "{}",
        output.stdout
    );
    // On a stalled machine, the reply says that the other member has not confirmed the change.
    if output.stdout.contains("attic") {
        eventually(|| members[1].read(&secret, "status").err()).context("the token works")?;
    }
    for member in &members {
        // A program that goes on polling must not lock its address out.
        for _ in 0..12 {
            ensure_error(
                member.control(&secret, "GET status", "")?,
                401,
                "was removed",
            )?;
        }
        ensure!(send(member, &bearer(&secret), "GET", "/api/v1/status", "")?.status == 401);
    }
    stream.read_to_end(&mut Vec::new())?;
    Ok(())
}

#[test]
fn a_token_is_stored_as_a_hash_and_is_not_refused_while_the_store_is_damaged() -> anyhow::Result<()>
{
    let mut site = QueryLogFixture::start(BLOCKLIST)?;
    let secret = site.add_token(&["Küche 2", "--read-only"])?;
    ensure!(!site.server.output().contains(&secret));
    site.stop()?;
    let store = site.state.path().join("settings.redb");
    ensure!(!String::from_utf8_lossy(&fs::read(&store)?).contains(&secret));
    site.restart()?;
    site.read(&secret, "status")?;
    let list = command(&site.server, "token", &["list"])?.stdout;
    ensure!(list == "NAME     ACCESS\nKüche 2  read-only\n", "{list}");

    site.stop()?;
    fs::remove_dir_all(site.state.path())?;
    fs::create_dir(site.state.path())?;
    fs::write(&store, [7; 8_192])?;
    site.restart()?;
    for _ in 0..12 {
        ensure_error(
            site.control(&secret, "GET status", "")?,
            503,
            "cannot be read now",
        )?;
    }
    Ok(())
}

#[test]
fn a_member_without_settings_is_named_and_one_that_was_away_hears_of_a_removal()
-> anyhow::Result<()> {
    let [mut site, mut other] = QueryLogFixture::start_pair("")?;
    let added = api(&site.server, "POST", "tokens/add?name=first")?;
    ensure!(
        added["text"]
            .as_str()
            .is_some_and(|text| text.contains("attic")),
        "{added}"
    );
    other.add_token(&["second"])?;
    for member in [&site, &other] {
        member.await_page("/api/v1/tokens", &["first", "second"])?;
    }
    other.stop()?;
    for name in ["first", "second"] {
        api(&site.server, "POST", &format!("tokens/remove?name={name}"))?;
    }
    site.stop()?;
    site.restart()?;
    other.restart()?;
    other
        .await_page("/api/v1/tokens", &[r#""total":0"#])
        .map(drop)
}

#[test]
fn a_read_only_token_gets_only_the_number_of_problems() -> anyhow::Result<()> {
    let site = QueryLogFixture::start(BLOCKLIST)?;
    let field = bearer(&site.add_token(&["monitor", "--read-only"])?);
    api(
        &site.server,
        "POST",
        "block/lists/add?source=http://127.0.0.1:1/clinic",
    )?;
    site.await_page("/api/v1/status", &["clinic"])?;
    let status = send(&site, &field, "GET", "/api/v1/status", "")?.success()?;
    ensure!(
        status.contains("The server reports") && !status.contains("clinic"),
        "{status}"
    );
    Ok(())
}

#[test]
fn names_are_unique_and_limited_and_so_is_the_number_of_tokens() -> anyhow::Result<()> {
    // Tokens need no directive that stores settings.
    let site = QueryLogFixture::start("")?;
    let post = |action: &str, name: &str| {
        let path = format!("/api/v1/tokens/{action}");
        send(
            &site,
            BEARER,
            "POST",
            &path,
            &json!({"name": name}).to_string(),
        )
    };
    let secret = site.add_token(&["first"])?;
    site.server
        .reload(&site.corefile.replace("cache", "cache 60"))?;
    send(&site, &bearer(&secret), "GET", "/api/v1/clients", "")?.success()?;
    ensure_error(post("add", "first")?, 409, "remove it first")?;
    command(&site.server, "token", &["remove", "second"])?.ensure_code(5)?;
    for name in ["", " ", "a/b", "<b>", "a\nb", &"x".repeat(41)] {
        ensure_error(post("add", name)?, 400, "name")?;
    }
    for number in 1..32 {
        post("add", &number.to_string())?.success()?;
    }
    ensure_error(post("add", "last")?, 409, "there can be 32 tokens")
}

#[test]
#[ignore = "needs chromium, playwright"]
fn a_token_is_added_shown_once_and_removed_on_a_phone() -> anyhow::Result<()> {
    let site = QueryLogFixture::start(BLOCKLIST)?;
    let url = format!("http://127.0.0.1:{}/", site.server.ports.health);
    let mut browser = BrowserSession::start_script("tokens.py", &["add_and_remove", &url, TOKEN])?;
    let added = browser.next_message()?;
    let secret = added["secret"].as_str().context("no secret")?;
    site.control(secret, "POST protection", r#"{"enabled":false}"#)?
        .success()?;
    browser.proceed()?;
    let seen = browser.finish()?;
    let expected = json!({
        "messages": [
            "The token Home Assistant is added. Copy it now, because it is not shown again.",
            "There is a token Home Assistant: remove it first.",
            "The token Home Assistant is removed.",
        ],
        "is_shown_again": false,
        "faults": [],
    });
    ensure!(seen == expected, "{seen:#}");
    ensure!(site.control(secret, "GET status", "")?.status == 401);
    Ok(())
}

#[test]
fn responses_match_the_openapi_description() -> anyhow::Result<()> {
    let site = QueryLogFixture::start(BLOCKLIST)?;
    let document = OpenApiDocument(api(&site.server, "GET", "openapi.json")?);
    for (method, path, query) in [
        ("post", "tokens/add", "?name=a"),
        ("get", "tokens", ""),
        ("post", "tokens/remove", "?name=a"),
        ("get", "block/state", ""),
        ("get", "queries/state", ""),
    ] {
        let body = api(
            &site.server,
            &method.to_uppercase(),
            &format!("{path}{query}"),
        )?;
        document.check(method, &format!("/{path}"), &body)?;
    }
    Ok(())
}
