//! The release archive and its list of crates.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, ensure};
use portolan_testkit::program::{self, require};
use serde_json::Value;
use tempfile::TempDir;

use super::files::succeed;
use crate::support::static_binary;

#[test]
#[ignore = "needs the static binary: just test-packaged"]
fn the_archive_has_a_binary_that_runs_and_a_list_of_crates() -> anyhow::Result<()> {
    let source = Path::new(env!("CARGO_MANIFEST_DIR"));
    let binary = static_binary()?;
    require(&["python3"])?;
    let directory = TempDir::new()?;
    let target = format!("{}-unknown-linux-musl", std::env::consts::ARCH);
    let name = format!("portolan-{}-{target}", env!("CARGO_PKG_VERSION"));
    let mut archive = Command::new(source.join("scripts/archive"));
    archive.env("CARGO_NET_OFFLINE", "true");
    archive.arg(binary).arg(target).arg(directory.path());
    let run = |line: &str| {
        succeed(
            program::command("sh")
                .args(["-ec", line])
                .current_dir(&directory),
        )
    };
    succeed(&mut archive)?;
    let sums = run("sha256sum *.tar.gz *.cdx.json")?;
    ensure!(sums.lines().count() == 2, "{sums}");
    run(&format!(
        "tar xf {name}.tar.gz; cd {name}; test -s NOTICE; ./portolan check Corefile"
    ))?;
    succeed(&mut archive)?;
    let second = run("sha256sum *.tar.gz *.cdx.json")?;
    ensure!(second == sums, "a second archive differs");

    let list = fs::read(directory.path().join(format!("{name}.cdx.json")))?;
    let list: Value = serde_json::from_slice(&list)?;
    ensure!(list["metadata"]["component"]["name"] == "portolan");
    let crates = list["components"].as_array().context("no components")?;
    let find = |name: &str| crates.iter().find(|it| it["name"] == name);
    let tokio = find("tokio").context("no tokio")?;
    ensure!(
        tokio["purl"].is_string() && tokio["hashes"].is_array(),
        "{tokio}"
    );
    ensure!(
        find("portolan-testkit")
            .or_else(|| find("proptest"))
            .is_none()
    );
    for component in crates {
        let licence = component["licenses"][0]["expression"].as_str();
        ensure!(
            licence.is_some_and(|it| spdx::Expression::parse(it).is_ok()),
            "{component}"
        );
    }
    Ok(())
}
