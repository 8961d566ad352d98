//! Tests of `portolan record`.

use anyhow::ensure;
use serde_json::Value;

use super::fixture::run;
use crate::console::dynamic::fixture::{DynamicFixture, HOSTILE, WITH_TOKEN, command};
use crate::dynupdate::fixture::{UpdateServer, values};

#[test]
fn records_are_set_added_and_deleted() -> anyhow::Result<()> {
    let server = UpdateServer::start()?;
    let printer = |action, rest: &[&str], code| {
        let start = ["record", action, "printer.example.org", "A"];
        let ended = command(&server, &[&start, rest].concat())?;
        ended.ensure_code(code)?;
        anyhow::Ok(ended.stdout)
    };
    let said = printer("set", &["192.0.2.9"], 0)?;
    ensure!(
        said == "printer.example.org has A 192.0.2.9 (TTL 300 s).\n",
        "{said}"
    );
    printer("add", &["192.0.2.7", "192.0.2.8", "--ttl", "60"], 0)?;
    let report: Value = serde_json::from_str(&printer("delete", &["192.0.2.8", "--json"], 0)?)?;
    ensure!(report["rrset"]["ttl"] == 60, "{report}");
    server.ensure_values("printer", "A", &["192.0.2.7", "192.0.2.9"])?;
    printer("delete", &["192.0.2.8"], 5)?;
    printer("set", &["192.0.2.6"], 0)?;
    server.ensure_values("printer", "A", &["192.0.2.6"])?;
    printer("delete", &[], 0)?;
    server.ensure_values("printer", "A", &[])?;
    printer("delete", &[], 5)?;
    printer("delete", &["192.0.2.6"], 5)?;
    printer("set", &[], 2).map(drop)
}

#[test]
fn errors_say_what_is_wrong() -> anyhow::Result<()> {
    let fixture = DynamicFixture::start(WITH_TOKEN)?;
    for (line, expected) in [
        (
            "set a.example.org A 192.0.2",
            "invalid value \"192.0.2\" for A",
        ),
        ("add example.org MX 10 mail", "like \"10 mail.example.org\""),
        ("set a.example.org B 1", "\"B\" is not a record type"),
        (
            "set printer A 192.0.2.9",
            "printer is not in a dynamic zone",
        ),
        ("set web.example.org A 192.0.2.9", "source"),
        (
            "export a.example.org",
            "a.example.org is not a dynamic zone",
        ),
        ("export example.org --json", "export prints a zone file"),
    ] {
        let arguments: Vec<_> = ["record"].into_iter().chain(line.split(' ')).collect();
        let ended = command(&fixture, &arguments)?;
        ended.ensure_code(1)?;
        ensure!(ended.stderr.contains(expected), "{line}: {ended:?}");
    }
    // Only the socket shows who runs a command.
    let at = format!("127.0.0.1:{}", fixture.ports.health);
    let arguments = [
        "record",
        "set",
        "a.example.org",
        "A",
        "192.0.2.9",
        "--at",
        &at,
    ];
    let ended = run(&arguments, &[])?;
    ended.ensure_code(1)?;
    ensure!(ended.stderr.contains("needs a token"), "{ended:?}");
    fixture.ensure_values("a", "A", &[])
}

#[test]
fn hostile_text_is_stored_exactly_and_escaped_in_the_terminal() -> anyhow::Result<()> {
    let fixture = DynamicFixture::start("")?;
    for arguments in [
        &["record", "set", "note.example.org", "TXT", HOSTILE][..],
        &["record", "export", "example.org"],
        &["records", "note"],
        &["explain", "note.example.org", "TXT"],
        &["record", "add", "note.example.org", "A", HOSTILE],
    ] {
        let ended = command(&fixture, arguments)?;
        let output = ended.stdout + &ended.stderr;
        ensure!(output.contains("alert(1)") && output.is_ascii(), "{output}");
        ensure!(!output.contains('\u{1b}'), "{output:?}");
    }
    fixture.ensure_values("note", "TXT", &[HOSTILE])
}

#[test]
fn an_export_seeds_the_same_records_without_those_of_containers() -> anyhow::Result<()> {
    let fixture = DynamicFixture::start("")?;
    let long = "x".repeat(600);
    for [name, rtype, value] in [
        ["printer.example.org", "A", "192.0.2.9"],
        ["*.lab.example.org", "AAAA", "2001:db8::9"],
        ["print.example.org", "CNAME", "printer.example.org"],
        ["example.org", "MX", "10 mail.example.net"],
        ["example.org", "CAA", "0 issue \"ca.example.net; a=b\""],
        ["example.org", "HTTPS", "1 . alpn=h2,h3 port=8443"],
        ["web.example.org", "TXT", HOSTILE],
        ["long.example.org", "TXT", &long],
        ["printer.example.org", "DHCID", "AAIBY2/AuCccgoJbsaxc"],
        [
            "$my\\032printer;(2).example.org",
            "SRV",
            "0 0 631 printer.example.org",
        ],
        ["child.example.org", "NS", "ns.example.net"],
        ["other.example.org", "TYPE65280", "\\# 2 abcd"],
    ] {
        fixture.output(&["record", "add", name, rtype, value])?;
    }
    let exported = fixture.output(&["record", "export", "example.org"])?;
    let lines: Vec<_> = exported.lines().collect();
    ensure!(lines.len() == 14, "{exported}");
    ensure!(lines[0].contains(" IN SOA ") && lines[1].contains(" IN NS "));
    ensure!(lines.contains(&"printer.example.org. 300 IN A 192.0.2.9"));

    let copy = UpdateServer::seeded(&exported)?;
    let again = command(&copy, &["record", "export", "example.org"])?.stdout;
    ensure!(
        again.lines().skip(1).eq(exported.lines().skip(1)),
        "{again}"
    );
    for (name, rtype) in [
        ("a.lab", "AAAA"),
        ("web", "TXT"),
        ("@", "HTTPS"),
        ("@", "NS"),
    ] {
        let original = values(fixture.addr(), name, rtype)?;
        ensure!(!original.is_empty() && values(copy.addr(), name, rtype)? == original);
    }
    copy.ensure_values("web", "A", &[])?;
    copy.ensure_values("router", "A", &[])
}
