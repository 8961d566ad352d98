//! Tests of the NOTICE file, which lists the third-party crates that we ship.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, ensure};
use portolan_testkit::program::require;

use super::files::{deploy, succeed};

fn read(path: &str) -> anyhow::Result<String> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(path);
    fs::read_to_string(&path).with_context(|| path.display().to_string())
}

/// Returns the crates for which deny.toml makes an exception for MPL-2.0.
fn excepted(deny: &str) -> Vec<&str> {
    deny.lines()
        .filter(|line| line.contains("\"MPL-2.0\""))
        .filter_map(|line| line.split('"').nth(1))
        .collect()
}

/// Returns the version of a crate in Cargo.lock.
fn version<'a>(lock: &'a str, name: &str) -> anyhow::Result<&'a str> {
    let entry = format!("name = \"{name}\"\nversion = \"");
    let (_, rest) = lock
        .split_once(&entry)
        .with_context(|| format!("{name} is not in Cargo.lock"))?;
    rest.split('"').next().context("a version")
}

#[test]
fn the_notice_links_to_the_sources_of_copyleft_crates() -> anyhow::Result<()> {
    let notice = read("NOTICE")?;
    let deny = read("deny.toml")?;
    let lock = read("Cargo.lock")?;
    let crates = excepted(&deny);
    ensure!(crates.len() >= 3, "{crates:?}");
    for name in crates {
        let version = version(&lock, name)?;
        let source = format!("/crates/{name}/{name}-{version}.crate");
        let is_listed = notice
            .lines()
            .any(|line| line.starts_with(&format!("{name} {version} ")) && line.ends_with(&source));
        ensure!(is_listed, "NOTICE does not tell of {name} {version}");
    }
    Ok(())
}

#[test]
#[ignore = "needs python"]
fn the_notice_has_the_licences_of_the_crates_in_the_binary() -> anyhow::Result<()> {
    require(&["python3"])?;
    let fresh = succeed(&mut Command::new(deploy("../scripts/notice")))?;
    ensure!(fresh.contains("\ntokio: Copyright"), "{fresh}");
    ensure!(read("NOTICE")? == fresh, "renew NOTICE with scripts/notice");
    Ok(())
}
