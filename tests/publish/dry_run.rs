//! Tests of the output of a dry run.

use anyhow::{Context as _, ensure};
use serde_json::Value;

use super::fixture::{app, block};
use super::mock::MockProviders;
use super::once::publish;
use crate::docker::fake::FakeEngine;

const OWNERSHIP: &str = "heritage=external-dns,external-dns/owner";

#[test]
#[ignore = "needs python"]
fn a_dry_run_shows_the_old_and_the_new_state_of_each_record() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let engine = FakeEngine::in_temp_dir()?;
    for (label, address) in [("same", 1), ("moved", 2), ("shielded", 1), ("slow", 1)] {
        let record = format!("add {label}.example.org A 198.51.100.{address}");
        mock.control("cloudflare", &record)?;
        let add_ownership = format!("add a-{label}.example.org TXT \"{OWNERSHIP}=old\"");
        mock.control("cloudflare", &add_ownership)?;
    }
    for words in [
        "edit shielded.example.org proxied true",
        "edit slow.example.org ttl 3600",
        "add both.example.org A 198.51.100.1",
        "add both.example.org AAAA 2001:db8::1",
        &format!("edit both.example.org comment \"{OWNERSHIP}=home\""),
    ] {
        mock.control("cloudflare", words)?;
    }
    for label in ["same", "moved", "shielded", "slow", "both", "new"] {
        engine.control().run(app(label, "198.51.100.1"));
    }
    let before = mock.control("cloudflare", "zone")?;
    let directive = mock.directive("cloudflare", "adopt external-dns old");
    let log = publish(&block(&engine, &directive), &["--once", "--dry-run"], 4)?.stdout;
    ensure!(mock.control("cloudflare", "zone")? == before);

    let mut found = Vec::new();
    for line in log.lines().filter(|line| line.contains("dry-run: would")) {
        let line: Value = serde_json::from_str(line).context(log.clone())?;
        let fields = ["msg", "name", "type", "changes", "old", "new"]
            .map(|field| line[field].as_str().unwrap_or("?"));
        found.push(fields.join(" | ").replace(".example.org.", ""));
    }
    found.sort();
    let usual = "198.51.100.1, TTL 300, proxy off";
    let changes = [
        format!("create | new | A | record | none | {usual}"),
        "delete | both | AAAA | record | 2001:db8::1, TTL 300, proxy off | none".to_owned(),
        format!(
            "update | moved | A | targets, ownership | 198.51.100.2, TTL 300, proxy off | {usual}"
        ),
        format!("update | same | A | ownership only | {usual} | {usual}"),
        format!(
            "update | shielded | A | proxy, ownership | 198.51.100.1, TTL 300, proxy on | {usual}"
        ),
        format!("update | slow | A | TTL, ownership | 198.51.100.1, TTL 3600, proxy off | {usual}"),
    ];
    let expected = changes.map(|line| format!("dry-run: would {line}"));
    ensure!(found == expected, "{found:#?}\n{log}");
    Ok(())
}
