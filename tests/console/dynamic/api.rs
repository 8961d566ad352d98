//! Tests of the endpoints for dynamic records.

use std::thread;

use anyhow::{Context as _, ensure};
use portolan_testkit::http;
use portolan_testkit::wait::eventually;
use serde_json::json;

use super::fixture::{BEARER, DynamicFixture, OWN_ORIGIN, TOKEN, WITH_TOKEN, command, ensure_has};
use crate::console::lists::api_get;
use crate::console::schema::OpenApiDocument;
use crate::dynupdate::fixture::{UpdateServer, corefile, values};
use crate::support::portolan;

const PRINTER: &str = "printer.example.org/A";
const ONE_VALUE: &str = r#"{"values":["192.0.2.9"]}"#;

#[test]
fn records_are_replaced_modified_and_deleted() -> anyhow::Result<()> {
    let fixture = DynamicFixture::start(WITH_TOKEN)?;
    let document = OpenApiDocument(api_get(&fixture, "openapi.json")?);
    let send = |method: &str, body| {
        let answer = fixture.api(method, PRINTER, body, 200)?;
        document.check(&method.to_lowercase(), "/records/{name}/{type}", &answer)?;
        anyhow::Ok(answer)
    };
    let created = send("PUT", r#"{"ttl":60,"values":["192.0.2.8","192.0.2.9"]}"#)?;
    ensure!(created["changed"] == true, "{created}");
    fixture.ensure_values("printer", "A", &["192.0.2.8", "192.0.2.9"])?;
    send("PATCH", r#"{"add":["192.0.2.7"],"remove":["192.0.2.8"]}"#)?;
    fixture.ensure_values("printer", "A", &["192.0.2.7", "192.0.2.9"])?;
    send("PUT", ONE_VALUE)?;
    let read = send("GET", "")?;
    ensure!(
        read["values"] == json!(["192.0.2.9"]) && read["ttl"] == 60,
        "{read}"
    );
    ensure!(
        read["author"] == "token" && read["client"] == "127.0.0.1",
        "{read}"
    );
    let public = api_get(&fixture, &format!("records/{PRINTER}"))?;
    ensure!(public["client"].is_null(), "{public}");
    ensure!(fixture.api("PUT", PRINTER, &read.to_string(), 200)?["changed"] == false);
    document.check("get", "/records", &api_get(&fixture, "records")?)?;
    ensure!(send("DELETE", "")?["changed"] == true);
    fixture.ensure_values("printer", "A", &[])?;
    ensure!(send("DELETE", "")?["changed"] == false);
    let is_logged = |line: &String| {
        ["printer", "token", "127.0.0.1"]
            .iter()
            .all(|it| line.contains(it))
    };
    let logged = eventually(|| fixture.process.lines().into_iter().find(is_logged));
    ensure!(logged.is_some(), "{}", fixture.process.lines().join("\n"));
    Ok(())
}

#[test]
fn a_change_with_a_stale_condition_is_refused() -> anyhow::Result<()> {
    let fixture = DynamicFixture::start(WITH_TOKEN)?;
    let send = |method, condition: &str, body| {
        anyhow::Ok(
            fixture
                .request(method, PRINTER, &[BEARER, condition], body)?
                .status,
        )
    };
    ensure!(send("PUT", "If-Match: *", ONE_VALUE)? == 412);
    ensure!(send("DELETE", "If-Match: *", "")? == 412);
    ensure!(send("PUT", "If-None-Match: *", ONE_VALUE)? == 200);
    ensure!(send("PUT", "If-None-Match: *", ONE_VALUE)? == 412);
    let read = fixture.request("GET", PRINTER, &[], "")?;
    let tag = read.field("etag").context("no ETag")?;
    let other = r#"{"values":["192.0.2.8"]}"#;
    let current = format!("If-Match: {tag}");
    ensure!(send("PUT", &format!("If-Match: W/{tag}"), other)? == 412);
    ensure!(send("PUT", "If-Match: \"é\"", other)? == 412);
    ensure!(send("PUT", &format!("If-None-Match: {tag}"), other)? == 400);
    let changed = fixture.request("PUT", PRINTER, &[BEARER, &current], other)?;
    ensure!(changed.status == 200, "{changed:?}");
    ensure!(send("PUT", &current, ONE_VALUE)? == 412);
    ensure!(send("PATCH", &current, r#"{"ttl":5}"#)? == 412);
    ensure!(send("DELETE", &current, "")? == 412);
    fixture.ensure_values("printer", "A", &["192.0.2.8"])?;
    let newer = changed.field("etag").context("no ETag")?;
    ensure!(send("DELETE", &format!("If-Match: {tag}, {newer}"), "")? == 200);
    fixture.ensure_values("printer", "A", &[])
}

#[test]
fn values_that_are_added_at_the_same_time_are_all_kept() -> anyhow::Result<()> {
    let fixture = DynamicFixture::start(WITH_TOKEN)?;
    let port = fixture.ports.health;
    let senders: Vec<_> = (1..=8)
        .map(|host| {
            let path = format!("/api/v1/records/{PRINTER}");
            let body = format!(r#"{{"add":["192.0.2.{host}"]}}"#);
            thread::spawn(move || http::send(port, "PATCH", &path, &[BEARER], &body))
        })
        .collect();
    for sender in senders {
        ensure!(sender.join().ok().context("a panic")??.status == 200);
    }
    ensure!(values(fixture.addr(), "printer", "A")?.len() == 8);
    Ok(())
}

#[test]
fn a_refused_request_gets_its_status_and_changes_nothing() -> anyhow::Result<()> {
    let fixture = DynamicFixture::start(WITH_TOKEN)?;
    fixture.api("PUT", PRINTER, ONE_VALUE, 200)?;
    let export = || fixture.output(&["record", "export", "example.org"]);
    let records = || anyhow::Ok(export()?.split_once('\n').map(|(_, rest)| rest.to_owned()));
    let before = records()?;
    let alias = r#"{"values":["nas.example.org"]}"#;
    let signature = r#"{"values":["a.example.org A"]}"#;
    for (method, path, body, status, detail) in [
        (
            "PUT",
            PRINTER,
            r#"{"values":["192.0.2.8","x"]}"#,
            400,
            "\"x\"",
        ),
        ("PUT", PRINTER, r#"{"values":[]}"#, 400, "use DELETE"),
        ("PUT", PRINTER, "values=192.0.2.8", 400, "not JSON"),
        ("PATCH", PRINTER, r#"{"ttl":2147483648}"#, 400, "ttl: "),
        ("PATCH", PRINTER, ONE_VALUE, 400, "unknown field"),
        ("DELETE", PRINTER, ONE_VALUE, 400, "use PATCH"),
        ("DELETE", "printer.example.org/A?value=1", "", 400, "value"),
        ("PUT", "a..example.org/A", ONE_VALUE, 400, "name: "),
        ("PUT", "a.example.org/NOPE", ONE_VALUE, 400, "type: "),
        ("PUT", "a.example.org/NSEC", signature, 400, "NSEC"),
        ("DELETE", "printer.example.org/ANY", "", 400, ""),
        ("PUT", "printer/A", ONE_VALUE, 404, "for example.org"),
        (
            "DELETE",
            "a.example.net/A",
            "",
            404,
            "not in a dynamic zone",
        ),
        ("GET", "web.example.org/A", "", 404, "no dynamic A records"),
        ("POST", PRINTER, "", 405, "POST"),
        ("PUT", "web.example.org/A", ONE_VALUE, 409, "source"),
        ("DELETE", "router.example.org/A", "", 409, "source"),
        ("PUT", "web.example.org/CNAME", alias, 409, ""),
        ("PUT", "printer.example.org/CNAME", alias, 409, "CNAME"),
        ("DELETE", "example.org/NS", "", 409, ""),
    ] {
        ensure_has(&fixture.api(method, path, body, status)?["detail"], detail)?;
    }
    ensure!(records()? == before, "{}", export()?);
    fixture.ensure_values("web", "A", &["192.0.2.10"])
}

#[test]
fn changes_need_the_token_and_the_consoles_own_origin() -> anyhow::Result<()> {
    let fixture = DynamicFixture::start(WITH_TOKEN)?;
    fixture.api("PUT", PRINTER, ONE_VALUE, 200)?;
    let cookie = fixture.log_in()?;
    let foreign = "Origin: http://other.example";
    for (method, body) in [
        ("PUT", r#"{"values":["192.0.2.66"]}"#),
        ("PATCH", r#"{"add":["192.0.2.66"]}"#),
        ("DELETE", ""),
    ] {
        for (fields, status) in [
            (&[][..], 401),
            (&["Authorization: Bearer wrong"], 401),
            (&[BEARER, foreign], 403),
            (&[&cookie, foreign], 403),
            (&[&cookie], 403),
        ] {
            let response = fixture.request(method, PRINTER, fields, body)?;
            ensure!(
                response.status == status,
                "{method} {fields:?}: {response:?}"
            );
        }
    }
    let form = "action=append&name=printer.example.org&value=192.0.2.66";
    let submit = |fields: &[&str]| http::post_form(fixture.ports.health, "/record", fields, form);
    ensure!(submit(&[OWN_ORIGIN])?.status == 401);
    ensure!(submit(&[&cookie, foreign])?.status == 403);
    ensure!(submit(&[&cookie])?.status == 403);
    fixture.ensure_values("printer", "A", &["192.0.2.9"])?;
    ensure!(submit(&[&cookie, OWN_ORIGIN])?.status == 303);
    fixture.ensure_values("printer", "A", &["192.0.2.66", "192.0.2.9"])
}

#[test]
fn a_large_rrset_is_accepted_up_to_the_limit_of_a_request() -> anyhow::Result<()> {
    let fixture = DynamicFixture::start(WITH_TOKEN)?;
    let texts: Vec<_> = (0..20).map(|number| format!("{number:01000}")).collect();
    let mut body = json!({"values": texts}).to_string();
    body += &" ".repeat((512 << 10) - body.len());
    fixture.api("PUT", "big.example.org/TXT", &body, 200)?;
    ensure!(values(fixture.addr(), "big", "TXT")?.len() == 20);
    fixture.api("PUT", "bigger.example.org/TXT", &format!("{body} "), 413)?;
    fixture.ensure_values("bigger", "TXT", &[])
}

#[test]
fn a_full_zone_refuses_additions_but_not_deletions() -> anyhow::Result<()> {
    let launch = portolan().file("token", TOKEN);
    let server = UpdateServer::launch(launch, &corefile("max_records 1", WITH_TOKEN))?;
    let send = |method, name: &str, body| {
        let path = format!("/api/v1/records/{name}.example.org/A");
        anyhow::Ok(http::send(server.ports.health, method, &path, &[BEARER], body)?.status)
    };
    ensure!(send("PUT", "a", ONE_VALUE)? == 200);
    ensure!(send("PUT", "b", ONE_VALUE)? == 409);
    ensure!(send("DELETE", "a", "")? == 200);
    ensure!(send("PUT", "b", ONE_VALUE)? == 200);
    Ok(())
}

#[test]
fn a_zone_with_two_databases_is_not_changed_by_a_guess() -> anyhow::Result<()> {
    let corefile = "example.org:@dns {\nbind 127.0.0.1\ndynupdate {\ndatabase a.redb\n}\n}\n\
                    example.org:@dns {\nbind 127.0.0.2\ndynupdate {\ndatabase b.redb\n}\n}\n";
    let server = UpdateServer::launch(portolan(), corefile)?;
    let ended = command(
        &server,
        &["record", "set", "a.example.org", "A", "192.0.2.9"],
    )?;
    ended.ensure_code(1)?;
    ensure!(
        ended.stderr.contains("Corefile:3 and Corefile:9"),
        "{ended:?}"
    );
    server.ensure_values("a", "A", &[])
}
