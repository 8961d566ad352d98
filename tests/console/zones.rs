//! Tests of names within zones: their sources, and the labels that a zone hides.

use std::fs;

use anyhow::ensure;
use portolan_testkit::http;

use super::fixture::EngineFixture;
use super::lists::api_get;
use super::records::await_rows;
use crate::dns::upstream::ScriptedUpstream;
use crate::observe::explain::await_explanation;
use crate::problems::await_raised;

/// A zone with an alias and a delegation.
pub(super) const ZONE: &str = "$TTL 60
@    SOA   ns host 1 60 60 60 60
@    NS    ns
ns   A     192.0.2.1
mail A     192.0.2.2
www  CNAME app
sub  NS    ns.example.com.
";

#[test]
fn names_in_a_zone_are_explained_with_their_source() -> anyhow::Result<()> {
    let engine = EngineFixture::start()?;
    let names =
        ["app", "*.apps", "both", "mail", "a.sub"].map(|name| format!("{name}.example.org"));
    engine.run("web", &names.join(","));
    engine.run_with("old", &[("joyride.hostname", "wrong.example.org")]);
    let lines = "file db example.net\nfile db example.org\nhosts lines {\nfallthrough\n}";
    let server = engine.serve(
        lines,
        &[("db", ZONE), ("lines", "192.0.2.99 both.example.org\n")],
    )?;
    for (name, cause, expected) in [
        (
            "app",
            "known",
            "@ is 192.0.2.10. The answer comes from container web on this host.",
        ),
        (
            "x.apps",
            "wildcard",
            "@ is 192.0.2.10. The answer comes from container web on this host, through the \
             wildcard *.apps.example.org.",
        ),
        (
            "both",
            "covered",
            "@ is 192.0.2.99. The answer comes from line 1 of lines. Container web on this host \
             is shadowed by hosts, which runs first. -> Remove the line if the container should \
             answer.",
        ),
        (
            "ns",
            "zone",
            "@ is 192.0.2.1. The answer comes from the zone example.org (Corefile:11).",
        ),
        (
            "www",
            "zone",
            "@ is an alias of app.example.org. The answer comes from the zone example.org \
             (Corefile:11). Clients get 192.0.2.10.",
        ),
        (
            "mail",
            "hidden_by_zone",
            "@ is 192.0.2.2. Container web on this host is ignored, because the zone example.org \
             (Corefile:11) has records of its own for the name. -> Remove those records if the \
             container should answer, or choose another name.",
        ),
        (
            "a.sub",
            "hidden_by_zone",
            "@ is delegated. Container web on this host is ignored, because the zone example.org \
             (Corefile:11) delegates sub.example.org to other servers. -> Choose a name outside \
             of sub.example.org.",
        ),
        (
            "other.sub",
            "delegated",
            "@ is delegated. The zone example.org (Corefile:11) delegates sub.example.org to \
             other servers. Clients are referred to them.",
        ),
        (
            "nobody",
            "not_in_zone",
            "@ does not exist. The zone example.org (Corefile:11) does not contain this name. \
             Clients get NXDOMAIN.",
        ),
        (
            "wrong",
            "wrong_label",
            "@ is not a local name. Container old has this name in joyride.hostname, a label that \
             is not read. Clients get NXDOMAIN. -> Add the label joyride.host.name=@.",
        ),
    ] {
        let name = format!("{name}.example.org");
        await_explanation(
            server.ports.health,
            &format!("name={name}"),
            cause,
            &expected.replace('@', &name),
        )?;
    }
    await_rows(
        &server,
        "state=hidden",
        "/reason",
        &["earlier_stage", "zone_data", "delegated"],
    )?;
    let steps = &api_get(&server, "explain?name=app.example.org")?["steps"];
    let results = [0, 1, 2, 3].map(|at| &steps[at]["result"]);
    ensure!(
        results == ["passes", "passes", "answers", "passes"],
        "{steps:#}"
    );
    ensure!(steps[3]["rows"][0]["state"] == "served", "{steps:#}");
    Ok(())
}

#[test]
fn the_records_of_a_zone_are_listed_beside_those_of_other_sources() -> anyhow::Result<()> {
    let engine = EngineFixture::start()?;
    engine.run("web", "example.org");
    let lines = "file db example.org\nhosts lines {\nfallthrough\n}";
    let zone = format!("{ZONE}@ MX 10 mail\n@ CAA 0 issue \"ca.example.net\"\n");
    let files = [("db", &*zone), ("lines", "192.0.2.99 mail.example.org\n")];
    let server = engine.serve(lines, &files)?;
    for (query, field, expected) in [
        ("type=MX", "/value", &["10 mail.example.org."][..]),
        (
            "q=CA.example.net",
            "/value",
            &["0 issue \"ca.example.net\""],
        ),
        ("q=mail&type=A", "/owner/kind", &["hosts", "zone"]),
        ("q=mail&type=A", "/state", &["served", "hidden"]),
        ("state=hidden", "/value", &["192.0.2.2"]),
        ("q=Corefile:&type=MX", "/owner/name", &["example.org"]),
        ("q=the+zone&type=CNAME", "/name", &["www.example.org."]),
        ("host=elsewhere", "/name", &[]),
    ] {
        await_rows(&server, query, field, expected)?;
    }
    // All records of a name are on the same page, whatever their owners.
    let apex = api_get(&server, "records?limit=1&after=org")?;
    let types: Vec<_> = apex["items"]
        .as_array()
        .into_iter()
        .flatten()
        .map(|row| &row["type"])
        .collect();
    ensure!(types == ["A", "NS", "SOA", "MX", "CAA"], "{apex}");
    ensure!(apex["next"] == "example.org.", "{apex}");
    Ok(())
}

#[test]
fn labels_are_hidden_by_a_signed_zone_and_by_hosts_files() -> anyhow::Result<()> {
    let engine = EngineFixture::start()?;
    engine.run("web", "app.example.org,both.example.net");
    let zone =
        format!("{ZONE}@ RRSIG SOA 13 2 60 20360101000000 20260101000000 1 example.org. AAAA\n");
    let lines = "file db example.org\nhosts lines {\nfallthrough\n}";
    let server = engine.serve(
        lines,
        &[("db", &zone), ("lines", "192.0.2.99 both.example.net\n")],
    )?;
    await_explanation(
        server.ports.health,
        "name=app.example.org",
        "hidden_by_zone",
        "app.example.org does not exist. Container web on this host is ignored, because the zone \
         example.org (Corefile:10) was signed elsewhere. -> Add the name where the zone is \
         signed.",
    )?;
    await_rows(
        &server,
        "state=hidden",
        "/reason",
        &["earlier_stage", "signed_zone"],
    )
}

#[test]
fn a_zone_that_is_missing_is_a_cause_and_a_problem() -> anyhow::Result<()> {
    let engine = EngineFixture::start()?;
    let primary = ScriptedUpstream::silent()?;
    let lines = format!(
        "file db example.net\nsecondary example.org {{\ntransfer from {}\n}}",
        primary.addr()
    );
    let server = engine.serve(&lines, &[])?;
    await_explanation(
        server.ports.health,
        "name=www.example.org",
        "zone_missing",
        "The lookup of www.example.org fails. The zone example.org (Corefile:11) is not loaded. \
         Clients get SERVFAIL. -> Check that the primary is running and allows zone transfers to \
         this host.",
    )?;
    await_raised(
        &server,
        "zone_missing",
        "The zone example.net is not loaded.",
    )?;
    fs::write(server.process.directory().join("db"), ZONE)?;
    server
        .ports
        .await_address("ns.example.net", [192, 0, 2, 1])?;
    await_raised(
        &server,
        "zone_missing",
        "The zone example.org is not loaded.",
    )?;
    let sources = &api_get(&server, "sources")?["items"];
    ensure!(
        sources[1]["names"] == 5 && sources[2]["state"] == "away",
        "{sources:#}"
    );
    let (_, page) = http::get(server.ports.health, "/")?;
    ensure!(
        page.contains("Zone example.<wbr>net</th><td>6 records"),
        "{page}"
    );
    Ok(())
}
