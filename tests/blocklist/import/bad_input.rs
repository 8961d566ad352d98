//! Tests of files that are damaged, foreign or beyond a limit.

use std::fs;
use std::io::Read as _;

use anyhow::{Context as _, ensure};
use flate2::Compression;
use flate2::read::GzEncoder;

use super::ImportRun;
use super::teleporter::{CONFIG, DATABASE, archive, zip};
use crate::cli::fixture::run;

const YAML: &str = "dns: {port: 53}\nschema_version: 28\n";

fn ensure_refused(program: &str, file: impl AsRef<[u8]>, cause: &str) -> anyhow::Result<()> {
    let import = ImportRun::new(program, file)?;
    let output = &import.output;
    ensure!(
        output.stderr.contains(cause) && output.stdout.is_empty(),
        "{cause}: {output:?}"
    );
    ensure!(!fs::exists(import.path("settings.json"))?);
    output.ensure_code(1)
}

/// Overwrites bytes in the last entry of an archive's directory.
fn patched(mut archive: Vec<u8>, offset: usize, bytes: &[u8]) -> anyhow::Result<Vec<u8>> {
    let entry = archive.windows(4).rposition(|it| it == b"PK\x01\x02");
    archive[entry.context("no entry")? + offset..][..bytes.len()].copy_from_slice(bytes);
    Ok(archive)
}

#[test]
fn a_bad_archive_is_refused_with_the_cause() -> anyhow::Result<()> {
    let checksum = 16;
    let size = 24;
    let path = 46;
    let good = archive("[dns]", "")?;
    let large = zip(&[(CONFIG, &vec![b' '; (1 << 20) + 1])])?;
    let mut version_5 = Vec::new();
    GzEncoder::new(&b"whitelist.exact.json\0"[..], Compression::fast())
        .read_to_end(&mut version_5)?;
    for (file, cause) in [
        (Vec::new(), "not a zip file"),
        (vec![0; 17 << 20], "the limit is 16 MiB"),
        (
            archive(&format!("a = [{}]", "{a.b.c.d=1},".repeat(80_000)), "")?,
            "100000 tables",
        ),
        (version_5, "from Pi-hole 5: upgrade"),
        (good[..good.len() / 2].to_vec(), "truncated"),
        (patched(good.clone(), checksum, &[0; 4])?, "damaged"),
        (
            patched(good.clone(), size, &4_000_000_000_u32.to_le_bytes())?,
            "unpacks to more than",
        ),
        (
            patched(large.clone(), size, &100_u32.to_le_bytes())?,
            "damaged",
        ),
        (large, "unpacks to more than"),
        (patched(good.clone(), path, b"../")?, "a path leaves"),
        (patched(good, path, b"/")?, "a path leaves"),
        (zip(&[("photo.jpg", b"")])?, "lacks etc/pihole"),
        (
            zip(&[("photo.jpg", &b""[..]); 1_001])?,
            "more than 1000 files",
        ),
        (
            zip(&[(CONFIG, b"[dns]"), (DATABASE, &[1; 4096])])?,
            "not a database",
        ),
        (
            archive("[dns]\nhosts = [", "")?,
            "of pihole.toml is invalid",
        ),
        (
            archive("# Pi-hole configuration file (v7.0)", "")?,
            "from Pi-hole 7",
        ),
    ] {
        ensure_refused("pi-hole", file, cause)?;
    }
    Ok(())
}

#[test]
fn a_database_that_is_incomplete_or_multiplies_is_refused() -> anyhow::Result<()> {
    let endless = "WITH RECURSIVE numbers (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers)";
    for (sql, cause) in [
        ("DROP TABLE client".to_owned(), "no such table"),
        (
            format!(
                "DROP TABLE client; CREATE VIEW client (id, ip, comment) AS {endless} SELECT max(n), '', '' FROM numbers"
            ),
            "gravity.db cannot be read",
        ),
        (
            "DROP TABLE client; CREATE TABLE client (id, ip, comment AS (zeroblob(1e9)))"
                .to_owned(),
            "Invalid column",
        ),
        (
            format!("{endless} INSERT INTO client_by_group SELECT 0, 0 FROM numbers LIMIT 100001"),
            "more than 100000 rows",
        ),
        (
            format!("{endless} INSERT INTO client (id) SELECT n FROM numbers LIMIT 2001"),
            "more than 2000 clients",
        ),
        (
            format!(
                "{endless} INSERT INTO \"group\" (id, enabled) SELECT n, 1 FROM numbers LIMIT 64"
            ),
            "more than 64 groups",
        ),
    ] {
        ensure_refused("pi-hole", archive("[dns]", &sql)?, cause)?;
    }
    Ok(())
}

#[test]
fn bad_yaml_is_refused_with_the_cause() -> anyhow::Result<()> {
    let levels = (1..10).map(|n| format!("a{n}: &a{n} [{}]\n", format!("*a{},", n - 1).repeat(10)));
    for (file, cause) in [
        (String::new(), "not a configuration of AdGuard Home"),
        (
            "services:\n  dns: {}\n".to_owned(),
            "not a configuration of AdGuard Home",
        ),
        ("dns:\n  port: 53\n".to_owned(), "may be truncated"),
        (format!("{YAML}user_rules: ['||a"), "line 3"),
        (
            format!("{YAML}user_rules: a$client={}", "a|".repeat(200_000)),
            "expands to more than",
        ),
        (YAML.replace("28", "99"), "99 is newer"),
        (
            format!("{YAML}#{}", "-".repeat(4 << 20)),
            "the limit is 4 MiB",
        ),
        (
            format!("{YAML}a0: &a0 x\n{}", String::from_iter(levels)),
            "remove its aliases",
        ),
        (format!("{YAML}user_rules: &a [*a]"), "remove its aliases"),
        (
            format!("{YAML}user_rules: [[{}]]", "a,".repeat(2_000_000)),
            "more than",
        ),
    ] {
        ensure_refused("adguard-home", file, cause)?;
    }
    Ok(())
}

#[test]
fn each_entry_beyond_a_limit_of_the_settings_is_named() -> anyhow::Result<()> {
    let lists: String = (0..=200)
        .map(|n| format!("- url: https://example.org/{n}\n"))
        .collect();
    let regexes = (0..=2_000).map(|n| format!("- /a{n}/\n"));
    let records = (0..=10_000).map(|n| format!("- 192.0.2.1 a{n}.lan\n"));
    let rules: String = regexes.chain(records).collect();
    ImportRun::new(
        "adguard-home",
        format!("{YAML}filters:\n{lists}user_rules:\n{rules}"),
    )?
    .ensure_notes(
        "Not imported: list https://example.org/200: the limit
        Differs: upstreams
        Not imported: rule /a2000/: the limit
        Not imported: rule 192.0.2.1 a10000.lan: the limit
        Differs: defaults of AdGuard Home",
    )
}

#[test]
fn earlier_settings_are_replaced_by_a_new_file() -> anyhow::Result<()> {
    let import = ImportRun::new("adguard-home", YAML)?;
    let [input, settings, link] = ["input", "settings.json", "link"].map(|name| import.path(name));
    fs::write(&settings, "old")?;
    fs::hard_link(&settings, &link)?;
    run(
        &["import", "adguard-home", &input, "--settings", &settings],
        &[],
    )?
    .ensure_code(0)?;
    ensure!(fs::read_to_string(link)? == "old" && fs::read_to_string(settings)? != "old");
    Ok(())
}

#[test]
fn the_settings_do_not_replace_the_input() -> anyhow::Result<()> {
    let output = run(
        &["import", "adguard-home", "a.yaml", "--settings", "./a.yaml"],
        &[("a.yaml", YAML)],
    )?;
    ensure!(output.stderr.contains("a file of their own"), "{output:?}");
    output.ensure_code(1)
}
