//! Gives a server large inputs under the memory limit of the shipped containers. An input must work or be
//! refused, and DNS must keep answering. `docker::image::blocklist` does so for downloaded block lists.

mod connections;
mod estimates;
mod fixture;
mod growth;
mod inputs;
mod lists;
mod machines;
mod maxima;
mod resident;
mod shortage;

use std::fs::File;

use anyhow::ensure;
use portolan_testkit::etcd::EtcdCluster;
use portolan_testkit::process::Signal;
use serde_json::json;

use self::fixture::{LimitedServer, REFUSAL, SOA, corefile, repeated};
use crate::backup::fixture::{file_with, rules};
use crate::blocklist::import::teleporter::archive;
use crate::problems::await_raised;
use crate::server::TestServer;
use crate::support::portolan;

/// The memory limit of `deploy/home`.
const HOME_LIMIT: usize = 256 << 20;

#[test]
#[ignore = "needs cgroups, idle-cores"]
fn hosts_files_that_do_not_fit_are_refused() -> anyhow::Result<()> {
    let deep = "a.".repeat(100);
    for prefix in ["", &deep] {
        let line_count = (64 << 20) / (prefix.len() + 22);
        let text: String = (0..line_count)
            .map(|number| format!("0.0.0.0 {prefix}h{number}.org\n"))
            .collect();
        let site = LimitedServer::start("", &[("large", &text)])?;
        await_raised(&site.server, "file_too_large", REFUSAL)?;
        site.ensure_answers()?;
    }
    Ok(())
}

#[test]
#[ignore = "needs cgroups"]
fn oversized_zone_files_and_keys_are_refused() -> anyhow::Result<()> {
    let site = LimitedServer::start("", &[])?;
    let long = site.write("long", SOA)?;
    File::options()
        .write(true)
        .open(&long)?
        .set_len(256 << 20)?;
    site.ensure_reload_refused(&format!("file {long} example.org"), REFUSAL)?;
    let signed = format!(
        "zone example.org {{;ns ns.example.net;}};\
         dnssec example.org {{;pem_key {long} ECDSAP256SHA256;}}"
    );
    site.ensure_reload_refused(&signed, "the limit is 1 MiB")
}

#[test]
#[ignore = "needs cgroups, idle-cores"]
fn a_zone_file_that_generates_too_many_records_is_refused() -> anyhow::Result<()> {
    let site = LimitedServer::start("", &[])?;
    let many = site.write("many", format!("{SOA}$GENERATE 1-999990 h$ A 192.0.2.1\n"))?;
    site.ensure_reload_refused(&format!("file {many} example.org"), REFUSAL)
}

#[test]
#[ignore = "needs cgroups, idle-cores"]
fn zones_that_do_not_fit_at_the_start_leave_the_other_names_answered() -> anyhow::Result<()> {
    let zone = format!("{SOA}$GENERATE 1-999990 h$ A 192.0.2.1\n");
    let site = LimitedServer::start(
        "file many example.org;file many example.net",
        &[("many", &zone)],
    )?;
    await_raised(&site.server, "zone_missing", REFUSAL)?;
    site.ensure_answers()
}

#[test]
#[ignore = "needs cgroups, idle-cores"]
fn a_reload_keeps_a_hosts_file_that_does_not_fit_beside_its_loaded_copy() -> anyhow::Result<()> {
    let text: String = (0..17_000)
        .map(|number| format!("192.0.2.9 {}h{number}.org\n", "a.".repeat(20)))
        .collect();
    let site = LimitedServer::start("", &[("large", &text)])?;
    let name = format!("{}h7.org", "a.".repeat(20));
    site.server.ports.await_address(&name, [192, 0, 2, 9])?;
    site.server
        .rewrite(&corefile("").replace("fallthrough", "ttl 5\nfallthrough"))?;
    site.server.process.signal(Signal::SIGUSR1)?;
    // The reload fails if it is still waiting for the file. Otherwise the file is read again.
    site.server.await_count("file_too_large", 1)?;
    site.server.ports.await_address(&name, [192, 0, 2, 9])
}

#[test]
#[ignore = "needs cgroups, idle-cores"]
fn a_transfer_that_does_not_fit_is_refused() -> anyhow::Result<()> {
    let text = (0..16)
        .map(|_| "x".repeat(250))
        .collect::<Vec<_>>()
        .join(" ");
    let zone: String = (0..16_000)
        .map(|number| format!("h{number} TXT {text}\n"))
        .collect();
    let command = portolan().file("zone", &(SOA.to_owned() + &zone));
    let primary = TestServer::launch(
        command,
        "example.org:@dns {\nbind 127.0.0.1\nfile zone\ntransfer {\nto *\n}\n}\n",
    )?;
    let site = LimitedServer::start(
        &format!(
            "secondary example.org {{;transfer from {};}}",
            primary.addr()
        ),
        &[],
    )?;
    await_raised(&site.server, "zone_missing", REFUSAL)?;
    site.ensure_answers()
}

#[test]
#[ignore = "needs cgroups, idle-cores, etcd"]
fn keys_in_etcd_that_do_not_fit_are_refused() -> anyhow::Result<()> {
    let etcd = EtcdCluster::start(1)?;
    let value = json!({"text": "x".repeat(47_000)}).to_string();
    for batch in 0..70 {
        etcd.put_many(
            (0..20).map(|number| (format!("/skydns/org/example/h{batch}-{number}"), &value)),
        )?;
    }
    let site = LimitedServer::start(
        &format!("etcd example.org {{;{};}}", etcd.endpoint_property()),
        &[],
    )?;
    await_raised(&site.server, "etcd_too_large", REFUSAL)?;
    site.ensure_answers()
}

#[test]
#[ignore = "needs cgroups, idle-cores"]
fn oversized_files_of_traefik_are_skipped() -> anyhow::Result<()> {
    let good = "http:\n  routers:\n    www:\n      rule: Host(`www.example.org`)\n";
    let files = [
        ("routers/good.yml", good),
        (
            "routers/brackets.yml",
            &format!("[{}]", repeated("[],", 1 << 20)),
        ),
        (
            "routers/fewer-brackets.yml",
            &format!("[{}]", repeated("[],", 390_000)),
        ),
        ("routers/dashes.yml", &repeated("- ", 1 << 20)),
        (
            "routers/tables.toml",
            &format!("a = [{}]", repeated("{a.a.a.a=1},", 1 << 20)),
        ),
        (
            "routers/fewer-tables.toml",
            &format!("a = [{}]", repeated("{a.a.a.a=1},", 290_000)),
        ),
    ];
    let site = LimitedServer::start(
        "traefik-externals {;directory routers;host_ip 192.0.2.1;fallthrough;}",
        &files,
    )?;
    site.server
        .ports
        .await_address("www.example.org", [192, 0, 2, 1])?;
    for cause in [REFUSAL, "400000 brackets", "256 levels", "100000 tables"] {
        site.server.await_count(cause, 1)?;
    }
    Ok(())
}

#[test]
#[ignore = "needs cgroups, idle-cores"]
fn oversized_configurations_are_refused() -> anyhow::Result<()> {
    let site = LimitedServer::start("", &[])?;
    site.ensure_reload_refused(&repeated("a\n", 7 << 20), REFUSAL)?;
    let imported = site.write(
        "imported",
        repeated(&format!("{}\n", "a".repeat(60_000)), 64 << 20),
    )?;
    site.ensure_reload_refused(&format!("import {imported}"), REFUSAL)?;
    site.ensure_reload_refused(&"rewrite name regex (a{300}){300} b;".repeat(30), REFUSAL)?;
    let tables = site.write(
        "tables.toml",
        format!("a = [{}]", repeated("{a=1},", 16 << 20)),
    )?;
    site.ensure_refused(&format!("check {tables}"), "split the file")?;
    let values = site.write(
        "values.toml",
        format!("a = [{}]", repeated("1,", 1_900_000)),
    )?;
    site.ensure_refused(&format!("check {values}"), REFUSAL)
}

#[test]
#[ignore = "needs cgroups, idle-cores"]
fn oversized_kubeconfigs_and_imports_are_refused() -> anyhow::Result<()> {
    let site = LimitedServer::start("blocklist;forward . 127.0.0.1:9", &[])?;
    for (size, cause) in [(4 << 20, "400000 brackets"), (390_000, REFUSAL)] {
        let path = site.write(
            "nested.yml",
            format!("schema_version: 29\ndns:\n  - [{}]", repeated("[],", size)),
        )?;
        site.ensure_reload_refused(
            &format!("k8s_gateway example.org {{;kubeconfig {path};}}"),
            cause,
        )?;
        for command in [
            "import external-dns",
            "import adguard-home",
            "restore @server",
        ] {
            site.ensure_refused(&format!("{command} {path}"), cause)?;
        }
    }
    let sql = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 50000)
        INSERT INTO domainlist (id, type, domain, enabled, comment) \
        SELECT i, 1, 'n' || i || '.example.net', 1, hex(zeroblob(100)) FROM n;";
    let path = site.write("teleporter.zip", archive("[dns]\n", sql)?)?;
    site.ensure_refused(&format!("restore @server {path}"), REFUSAL)
}

#[test]
#[ignore = "needs cgroups, idle-cores"]
fn backups_with_the_most_settings_replace_each_other_at_home() -> anyhow::Result<()> {
    let site = LimitedServer::start_with(HOME_LIMIT, "blocklist;forward . 127.0.0.1:9", &[])?;
    for zone in ["a.example", "b.example", "c.example", "d.example"] {
        let (has_succeeded, output) = site.restore_rules(zone)?;
        ensure!(has_succeeded, "{zone}: {output}");
    }
    Ok(())
}

#[test]
#[ignore = "needs cgroups, idle-cores"]
fn a_backup_with_the_most_settings_is_restored_again_and_again() -> anyhow::Result<()> {
    let site = LimitedServer::start("blocklist;forward . 127.0.0.1:9", &[])?;
    for round in 0..3 {
        let (has_succeeded, output) = site.restore_rules("a.example")?;
        ensure!(has_succeeded, "round {round}: {output}");
    }
    // Each replaced rule leaves a tombstone, so other backups do not fit for ever.
    for zone in ["b.example", "c.example"] {
        let (has_succeeded, output) = site.restore_rules(zone)?;
        ensure!(
            has_succeeded || output.contains(REFUSAL),
            "{zone}: {output}"
        );
    }
    Ok(())
}

#[test]
#[ignore = "needs cgroups, idle-cores"]
fn backups_that_do_not_fit_are_refused() -> anyhow::Result<()> {
    let site = LimitedServer::start(
        "blocklist;dynupdate example.org {;max_records 500000;};forward . 127.0.0.1:9",
        &[],
    )?;
    let comment = |(key, _): (String, String)| {
        (
            key.replace("block/", "block/comment/"),
            "\u{1f600}".repeat(200),
        )
    };
    let commented =
        file_with(rules(33_000, "example.net").chain(rules(33_000, "example.net").map(comment)));
    let mut zone = file_with([]);
    let records = (0..500_000).map(|number| format!("h{number}.example.org. 60 IN A 192.0.2.1"));
    zone["zones"] = json!([{"name": "example.org.", "records": Vec::from_iter(records)}]);
    for backup in [commented, zone] {
        let path = site.write("backup.json", backup.to_string())?;
        site.ensure_refused(&format!("restore @server {path}"), REFUSAL)?;
    }
    Ok(())
}
