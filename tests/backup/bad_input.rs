//! Tests of files that a restore refuses. They run with little memory.

use anyhow::ensure;
use serde_json::json;

use super::fixture::{Household, SAMPLE, backup, command, ensure_refused, file_with, output};

#[test]
fn a_truncated_foreign_newer_or_oversized_file_changes_nothing() -> anyhow::Result<()> {
    let server = &Household::start()?.server;
    output(server, "block deny kept.example.net", "")?;
    let before = backup(server)?;
    let padded = |list: &str, count| {
        let start = format!("\"{list}\": [");
        SAMPLE.replace(&start, &format!("{start}{}", "0,".repeat(count)))
    };
    let values: Vec<_> = (0..16).map(|it| format!("192.0.2.{it}")).collect();
    let record = json!({"ttl": 60, "values": values});
    let records = (0..1_251).map(|it| (format!("record/n{it}.test. A"), record.to_string()));
    let regexes = (0..4_001).map(|number| (format!("block/regex/^r{number}x"), "deny".to_owned()));
    for (file, cause) in [
        (String::new(), "empty"),
        (SAMPLE.chars().take(SAMPLE.len() / 2).collect(), "truncated"),
        ("<html>".to_owned(), "not a backup"),
        (
            r#"{"name": "other", "version": 1}"#.to_owned(),
            "not a backup",
        ),
        ("[".repeat(100_000), "not a backup"),
        (SAMPLE.repeat(2), "damaged"),
        (
            r#"{"format": "portolan-backup", "version": 2}"#.to_owned(),
            "upgrade Portolan",
        ),
        (padded("settings", 70_000), "70000 settings"),
        (padded("zones", 10_000), "10000 zones"),
        (padded("records", 500_000), "500000 dynamic records"),
        (file_with(regexes).to_string(), "4001 regular expressions"),
        (file_with(records).to_string(), "20016 custom records"),
    ] {
        ensure_refused(server, file, cause)?;
    }
    let endless = command(server, "restore /dev/zero", "")?;
    ensure!(endless.stderr.contains("32 MiB"), "{endless:?}");
    ensure!(backup(server)? == before);
    Ok(())
}

#[test]
fn one_invalid_setting_or_record_is_named_and_changes_nothing() -> anyhow::Result<()> {
    let server = &Household::start()?.server;
    let before = backup(server)?;
    for (right, wrong, cause) in [
        ("\"settings\"", "\"setting\"", "missing field `settings`"),
        ("block/exact/exact", "block/rule/ads", "twice"),
        ("block/exact/", "block/later/", "no such setting"),
        (
            "group-state/guests",
            "console/password",
            "cannot contain the password",
        ),
        (
            "exact.example.net.",
            "Exact.example.net",
            "must be written as",
        ),
        ("\"deny\"", "\"drop\"", "allow or deny"),
        ("[0-9]+", "[0-9", "regular expression is invalid"),
        ("Werbung", &"x".repeat(2_000), "a value 1024"),
        ("https://lists.example.net", "file://", "block/list/ads"),
        ("is_allowlist", "is_allow", "no field"),
        ("127.0.0.1", "127.0.0.256", "not an address"),
        ("Europe/Berlin", "Europe/Nowhere", "group/guests"),
        ("21:00-07:00", "late", "group/guests"),
        ("2026-01-01T00:05", "9999-01-01T00:05", "more than a year"),
        ("\"2026-01-01T00:05:00Z\"", "null", "a pause needs"),
        ("192.0.2.7", "::1", "record/nas.home.arpa. A"),
        ("192.0.2.9", "192.0.2", "IN A 192.0.2"),
        ("A 192.0.2.9", "CNAME a.test.", "beside other data"),
        ("60 IN A 192.0.2.9", "9 IN TXT a", "same TTL"),
        (
            "printer.example.org.",
            "printer.example.com.",
            "outside its zone",
        ),
        ("example.org.", "example.com.", "add dynupdate"),
    ] {
        ensure_refused(server, SAMPLE.replace(right, wrong), cause)?;
    }
    ensure!(backup(server)? == before);
    Ok(())
}
