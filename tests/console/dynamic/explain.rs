//! Tests of dynamic records in `explain`, `records` and `status`.

use anyhow::ensure;
use hickory_proto::op::ResponseCode;
use serde_json::{Value, json};

use super::fixture::{DynamicFixture, command, ensure_has};
use crate::console::lists::api_get;
use crate::dynupdate::client::Update;
use crate::dynupdate::fixture::{SEED, UpdateServer, ZONE, await_values};
use crate::support::portolan;

/// Returns the text of the note with this cause in an explanation.
fn note<'a>(explanation: &'a Value, cause: &str) -> &'a Value {
    explanation["near"]
        .as_array()
        .into_iter()
        .flatten()
        .find(|note| note["cause"] == cause)
        .map_or(&Value::Null, |note| &note["text"])
}

#[test]
fn explain_names_the_author_of_a_record_and_of_its_deletion() -> anyhow::Result<()> {
    // The result must not depend on the directive that provides the zone.
    for directives in ["", "zone"] {
        let fixture = DynamicFixture::start(directives)?;
        Update::new(ZONE)
            .add("printer", 60, "A", "192.0.2.9")
            .add("*.lab", 60, "A", "192.0.2.8")
            .add("print", 60, "CNAME", "printer.example.org.")
            .apply(fixture.udp())?;
        let found = fixture.explain("printer.example.org", "A", "dynamic")?;
        ensure!(
            found["title"] == "printer.example.org is 192.0.2.9.",
            "{found:#}"
        );
        ensure_has(&found["text"], "Key admin set it at ")?;
        ensure_has(&found["text"], " from 127.0.0.1.")?;
        let step = found["steps"]
            .as_array()
            .into_iter()
            .flatten()
            .find(|step| step["step"] == "dynupdate");
        ensure_has(
            step.map_or(&Value::Null, |it| &it["text"]),
            "A 192.0.2.9, TTL 60 s",
        )?;
        let public = api_get(&fixture, "explain?name=printer.example.org")?;
        ensure!(
            !public["text"].to_string().contains("127.0.0.1"),
            "{public}"
        );
        let covered = fixture.explain("a.lab.example.org", "A", "dynamic")?;
        ensure_has(&covered["text"], "set the wildcard *.lab.example.org")?;
        let alias = fixture.explain("print.example.org", "A", "dynamic")?;
        ensure_has(&alias["title"], "is an alias of printer.example.org")?;

        fixture.output(&["record", "delete", "printer.example.org", "A"])?;
        let gone = fixture.explain("printer.example.org", "A", "dynamic_deleted")?;
        ensure!(
            gone["title"] == "printer.example.org does not exist.",
            "{gone:#}"
        );
        ensure_has(&gone["text"], " deleted its A records at ")?;
    }
    Ok(())
}

#[test]
fn explain_repeats_the_last_refusal_for_a_name() -> anyhow::Result<()> {
    let fixture = DynamicFixture::start("")?;
    Update::new(ZONE)
        .key("acme")
        .add("tv", 60, "A", "192.0.2.9")
        .expect(fixture.udp(), ResponseCode::Refused)?;
    let found = fixture.explain("tv.example.org", "A", "update_refused")?;
    ensure_has(&found["text"], "Key acme sent an update for it at ")?;
    ensure_has(&found["text"], "got REFUSED")?;
    ensure_has(&found["remedy"], "allow acme ")?;

    Update::new(ZONE)
        .if_absent("web", "ANY")
        .add("web", 60, "A", "192.0.2.9")
        .expect(fixture.udp(), ResponseCode::YXDomain)?;
    let found = fixture.explain("web.example.org", "A", "known")?;
    ensure_has(note(&found, "update_refused"), "got YXDOMAIN")
}

#[test]
fn explain_shows_that_a_challenge_record_stops_a_wildcard() -> anyhow::Result<()> {
    let fixture = DynamicFixture::start("")?;
    fixture.engine.run("proxy", "*.example.org");
    await_values(fixture.addr(), "app", "A", &["192.0.2.10"])?;
    Update::new(ZONE)
        .key("acme")
        .add("_acme-challenge.app", 60, "TXT", "token")
        .apply(fixture.udp())?;
    fixture.ensure_values("app", "A", &[])?;
    let found = fixture.explain("app.example.org", "A", "deeper_name")?;
    ensure!(found["rcode"] == "NOERROR", "{found:#}");
    ensure_has(
        &found["text"],
        "the wildcard *.example.org does not cover app.example.org",
    )?;
    ensure_has(
        &found["text"],
        "_acme-challenge.app.example.org is dynamic: Key acme set",
    )?;
    let fix = "record add app.example.org A 192.0.2.10";
    ensure_has(&found["remedy"], &format!("portolan {fix}"))?;
    fixture.output(&fix.split(' ').collect::<Vec<_>>())?;
    fixture.explain("app.example.org", "A", "dynamic").map(drop)
}

#[test]
fn a_record_is_listed_as_hidden_while_a_container_has_its_name() -> anyhow::Result<()> {
    let fixture = DynamicFixture::start("")?;
    Update::new(ZONE)
        .add("wiki", 60, "A", "192.0.2.9")
        .add("wiki", 60, "TXT", "kept")
        .apply(fixture.udp())?;
    let states = |query: &str| {
        let list = api_get(&fixture, &format!("records?{query}"))?;
        let rows: Value = list["items"]
            .as_array()
            .into_iter()
            .flatten()
            .map(|row| json!([row["type"], row["owner"]["author"], row["reason"]]))
            .collect();
        anyhow::Ok(rows)
    };
    let served = json!([["A", "key admin", null], ["TXT", "key admin", null]]);
    ensure!(states("q=wiki")? == served, "{}", states("q=wiki")?);
    ensure!(states("q=key+admin")? == served);
    ensure!(states("q=kept")? == json!([["TXT", "key admin", null]]));

    fixture.engine.run("wiki", "wiki.example.org");
    await_values(fixture.addr(), "wiki", "A", &["192.0.2.10"])?;
    let hidden = states("state=hidden&type=A")?;
    ensure!(
        hidden == json!([["A", "key admin", "earlier_stage"]]),
        "{hidden}"
    );
    let table = fixture.output(&["records", "wiki", "--hidden"])?;
    ensure!(table.contains("dynupdate (key admin)"), "{table}");
    let found = fixture.explain("wiki.example.org", "A", "known")?;
    ensure_has(note(&found, "dynamic"), "It is hidden")?;
    let status = command(&fixture, &["status"])?.stdout;
    ensure!(status.contains("Dynamic records: 2 in 1 zone."), "{status}");
    Ok(())
}

#[test]
fn the_records_of_a_seed_file_are_listed_once() -> anyhow::Result<()> {
    let server = UpdateServer::seeded(SEED)?;
    let list = api_get(&server, "records?state=served")?;
    let rows: Value = list["items"]
        .as_array()
        .into_iter()
        .flatten()
        .map(|row| json!([row["type"], row["owner"]["author"]]))
        .collect();
    let expected = json!([
        ["NS", "seed file"],
        ["SOA", "seed file"],
        ["A", "seed file"]
    ]);
    ensure!(rows == expected, "{list:#}");
    ensure!(api_get(&server, "records?q=example&type=SOA")?["total"] == 1);
    Ok(())
}

#[test]
fn each_zone_is_attributed_to_its_own_directive() -> anyhow::Result<()> {
    let corefile = "example.org:@dns 192.0.2.0/24:@dns {\nbind 127.0.0.1\n\
                    dynupdate example.org\ndynupdate 192.0.2.0/24\n}\n";
    let server = UpdateServer::launch(portolan(), corefile)?;
    let run = |line: &str| command(&server, &line.split(' ').collect::<Vec<_>>());
    run("record set 192.0.2.9 PTR printer.example.org")?.ensure_code(0)?;
    let output = run("explain 192.0.2.9")?.stdout;
    let deciding = output.lines().find(|line| line.starts_with('*'));
    ensure!(
        deciding.is_some_and(|line| line.ends_with("Corefile:4")),
        "{output}"
    );

    run("record set a.child.example.org TXT below")?.ensure_code(0)?;
    run("record set child.example.org NS ns.example.net")?.ensure_code(0)?;
    let hidden = run("records --hidden")?.stdout;
    ensure!(
        hidden.lines().count() == 2 && hidden.contains("the zone delegates it"),
        "{hidden}"
    );
    Ok(())
}
