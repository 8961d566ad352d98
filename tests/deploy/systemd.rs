//! Tests of the systemd unit.

use std::fs;

use anyhow::{Context as _, ensure};
use portolan_testkit::program::{self, require};

use super::files::{deploy, succeed};

/// The highest acceptable score of `systemd-analyze security`, in tenths. Lower is better.
/// It counts `adjtimex` as setting the clock, although the unit lacks the capability for that.
const MAX_EXPOSURE: u32 = 20;

#[test]
#[ignore = "needs systemd"]
fn the_unit_stays_hardened() -> anyhow::Result<()> {
    require(&["systemd-analyze"])?;
    let threshold = format!("--threshold={MAX_EXPOSURE}");
    let report = succeed(
        program::command("systemd-analyze")
            .args(["security", "--no-pager", "--offline=true", &threshold])
            .arg(deploy("systemd/portolan.service")),
    )?;
    let verdict = report.lines().last().context("no report")?;
    ensure!(verdict.contains("Overall exposure level"), "{report}");
    ensure!(
        report.contains("cannot change the system clock"),
        "{report}"
    );
    Ok(())
}

#[test]
#[ignore = "needs systemd"]
fn systemd_recognizes_every_setting_of_the_unit() -> anyhow::Result<()> {
    require(&["systemd-analyze"])?;
    let unit = fs::read_to_string(deploy("systemd/portolan.service"))?;
    // `systemd-analyze verify` requires the binary to exist.
    let installed = "/usr/local/bin/portolan";
    ensure!(unit.contains(&format!("ExecStart={installed} ")), "{unit}");
    let unit = unit.replace(installed, env!("CARGO_BIN_EXE_portolan"));
    let directory = tempfile::tempdir()?;
    let path = directory.path().join("portolan.service");
    let verify = |unit: &str| {
        fs::write(&path, unit)?;
        program::command("systemd-analyze")
            .args(["verify", "--man=no", "--recursive-errors=no"])
            .arg(&path)
            .output()
    };
    let good = verify(&unit)?;
    let stderr = String::from_utf8_lossy(&good.stderr);
    ensure!(
        good.status.success() && !stderr.contains("portolan.service"),
        "{stderr}"
    );
    let misspelled = verify(&unit.replace("ProtectHome=", "ProtectHoem="))?;
    ensure!(!misspelled.status.success(), "nothing would be noticed");
    Ok(())
}
