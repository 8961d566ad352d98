//! Names within zones: who says so, and which labels a zone hides.

use std::fs;
use std::net::UdpSocket;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use portolan_testkit::process::wait_for;

use super::house::Engine;
use super::lists::told;
use super::problems::await_problem;
use super::records::await_rows;
use crate::dns::upstream::Upstream;
use crate::observe::explain::await_told;
use crate::observe::http;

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
fn names_in_a_zone_are_told_with_who_says_so() -> anyhow::Result<()> {
    let engine = Engine::start()?;
    let names =
        ["app", "*.apps", "both", "mail", "a.sub"].map(|name| format!("{name}.example.org"));
    engine.run("web", &names.join(","));
    engine.run_with("old", &[("joyride.hostname", "wrong.example.org")]);
    let lines = "file db example.net\nfile db example.org\nhosts lines {\nfallthrough\n}";
    let site = engine.serve(
        lines,
        &[("db", ZONE), ("lines", "192.0.2.99 both.example.org\n")],
    )?;
    for (name, cause, expected) in [
        (
            "app",
            "known",
            "@ is 192.0.2.10. Container web on this host says so.",
        ),
        (
            "x.apps",
            "wildcard",
            "@ is 192.0.2.10. Container web on this host says so, by the wildcard \
             *.apps.example.org.",
        ),
        (
            "both",
            "covered",
            "@ is 192.0.2.99. Line 1 of lines says so. Container web on this host is not heard, \
             because hosts comes first. -> Remove the line if the container is meant.",
        ),
        (
            "ns",
            "zone",
            "@ is 192.0.2.1. The zone example.org (Corefile:11) says so.",
        ),
        (
            "www",
            "zone",
            "@ is an alias of app.example.org. The zone example.org (Corefile:11) says so. \
             Clients get 192.0.2.10.",
        ),
        (
            "mail",
            "hidden_by_zone",
            "@ is 192.0.2.2. Container web on this host is not heard, because the zone \
             example.org (Corefile:11) has records of its own for the name. -> Remove them if \
             the container is meant, or choose another name.",
        ),
        (
            "a.sub",
            "hidden_by_zone",
            "@ is delegated. Container web on this host is not heard, because the zone \
             example.org (Corefile:11) hands sub.example.org to other servers. -> Choose a name \
             outside of sub.example.org.",
        ),
        (
            "other.sub",
            "delegated",
            "@ is delegated. The zone example.org (Corefile:11) hands sub.example.org to other \
             servers. Clients are referred to them.",
        ),
        (
            "nobody",
            "not_in_zone",
            "There is no @. The zone example.org (Corefile:11) does not have it. Clients get \
             NXDOMAIN.",
        ),
        (
            "wrong",
            "wrong_label",
            "Nobody here knows @. Container old has it in joyride.hostname, a label that is not \
             read. Clients get NXDOMAIN. -> Give it the label joyride.host.name=@.",
        ),
    ] {
        let name = format!("{name}.example.org");
        await_told(
            site.ports.health,
            &format!("name={name}"),
            cause,
            &expected.replace('@', &name),
        )?;
    }
    await_rows(
        &site,
        "state=hidden",
        "/reason",
        &["earlier_stage", "zone_data", "delegated"],
    )?;
    let steps = &told(&site, "explain?name=app.example.org")?["steps"];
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
    let engine = Engine::start()?;
    engine.run("web", "example.org");
    let lines = "file db example.org\nhosts lines {\nfallthrough\n}";
    let zone = format!("{ZONE}@ MX 10 mail\n@ CAA 0 issue \"ca.example.net\"\n");
    let files = [("db", &*zone), ("lines", "192.0.2.99 mail.example.org\n")];
    let site = engine.serve(lines, &files)?;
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
        await_rows(&site, query, field, expected)?;
    }
    // A name is on one page with the records of all its owners.
    let apex = told(&site, "records?limit=1&after=org")?;
    let rows = apex["items"].as_array().into_iter().flatten();
    let types: Vec<_> = rows.map(|row| &row["type"]).collect();
    ensure!(types == ["A", "NS", "SOA", "MX", "CAA"], "{apex}");
    ensure!(apex["next"] == "example.org.", "{apex}");
    Ok(())
}

#[test]
fn labels_are_hidden_by_a_signed_zone_and_by_hosts_files() -> anyhow::Result<()> {
    let engine = Engine::start()?;
    engine.run("web", "app.example.org,both.example.net");
    let zone =
        format!("{ZONE}@ RRSIG SOA 13 2 60 20360101000000 20260101000000 1 example.org. AAAA\n");
    let lines = "file db example.org\nhosts lines {\nfallthrough\n}";
    let site = engine.serve(
        lines,
        &[("db", &zone), ("lines", "192.0.2.99 both.example.net\n")],
    )?;
    await_told(
        site.ports.health,
        "name=app.example.org",
        "hidden_by_zone",
        "There is no app.example.org. Container web on this host is not heard, because the \
         zone example.org (Corefile:10) was signed elsewhere. -> Add the name where the \
         zone is signed.",
    )?;
    await_rows(
        &site,
        "state=hidden",
        "/reason",
        &["earlier_stage", "signed_zone"],
    )
}

#[test]
fn a_zone_that_is_missing_is_a_cause_and_a_problem() -> anyhow::Result<()> {
    let (engine, primary) = (Engine::start()?, Upstream::silent()?);
    let lines = format!(
        "file db example.net\nsecondary example.org {{\ntransfer from {}\n}}",
        primary.addr()
    );
    let site = engine.serve(&lines, &[])?;
    await_told(
        site.ports.health,
        "name=www.example.org",
        "zone_missing",
        "www.example.org fails. The zone example.org (Corefile:11) is not loaded. Clients \
         get SERVFAIL. -> See whether its primary runs, and lets this host transfer it.",
    )?;
    await_problem(
        &site,
        "zone_missing",
        Some("The zone example.net is not loaded."),
    )?;
    fs::write(site.process.directory().join("db"), ZONE)?;
    await_problem(
        &site,
        "zone_missing",
        Some("The zone example.org is not loaded."),
    )?;
    let sources = &told(&site, "sources")?["items"];
    ensure!(
        sources[1]["names"] == 5 && sources[2]["state"] == "away",
        "{sources:#}"
    );
    let (_, page) = http::get(site.ports.health, "/")?;
    ensure!(
        page.contains("zone example.net</th><td>6 records"),
        "{page}"
    );
    Ok(())
}

#[test]
fn a_change_of_a_zone_file_that_is_not_taken_is_a_problem() -> anyhow::Result<()> {
    let engine = Engine::start()?;
    let site = engine.serve("file db example.org", &[("db", ZONE)])?;
    site.ports.await_address("ns.example.org", [192, 0, 2, 1])?;
    let file = site.process.directory().join("db");
    fs::write(&file, format!("{ZONE}new A 192.0.2\n"))?;
    let title = "The last change of the zone example.org is not in effect.";
    await_problem(&site, "bad_zone_file", Some(title))?;
    let remedy = &told(&site, "explain?name=new.example.org")?["remedy"];
    ensure!(remedy.to_string().contains("db:8:"), "{remedy}");
    fs::write(&file, ZONE)?;
    await_problem(&site, "bad_zone_file", None)
}

#[test]
fn a_secondary_that_refuses_notify_is_a_problem_until_it_takes_one() -> anyhow::Result<()> {
    let secondary = UdpSocket::bind("127.0.0.1:0")?;
    secondary.set_read_timeout(Some(Duration::from_millis(50)))?;
    let answer = |rcode| {
        let mut message = [0; 512];
        let (length, from) = secondary.recv_from(&mut message)?;
        // QR, and the response code.
        (message[2], message[3]) = (message[2] | 0x80, rcode);
        secondary.send_to(&message[..length], from)
    };
    let (engine, address) = (Engine::start()?, secondary.local_addr()?);
    let lines = format!("file db example.org\ntransfer {{\nto {address}\n}}");
    let site = engine.serve(&lines, &[("db", ZONE)])?;
    let title = format!("{address} does not take NOTIFY for example.org.");
    let shown = || Some(told(&site, "status").ok()?["title"] == *title);
    // A message may have been sent again, and only the answer to the last one counts.
    let answer_until = |rcode, is_shown| {
        wait_for(|| {
            while answer(rcode).is_ok() {}
            shown().filter(|it| *it == is_shown)
        })
    };
    answer_until(5, true).context("REFUSED is not shown")?;
    await_problem(&site, "notify_fails", Some(&title))?;
    engine.run("web", "app.example.org");
    answer_until(0, false).context("the problem stays")?;
    await_problem(&site, "notify_fails", None)
}
