//! Tests of the Prometheus alert rules with promtool.

use std::fs;

use anyhow::ensure;
use portolan_testkit::program::{self, require};

use super::dashboard::ensure_documented;
use super::files::{deploy, succeed};

#[test]
#[ignore = "needs promtool"]
fn alerts_are_valid_and_fire_when_they_should() -> anyhow::Result<()> {
    require(&["promtool"])?;
    for (action, file) in [
        (["check", "rules"], "portolan.rules.yml"),
        (["test", "rules"], "portolan.test.yml"),
        (["check", "config"], "scrape.yml"),
    ] {
        let file = deploy("prometheus").join(file);
        succeed(program::command("promtool").args(action).arg(file))?;
    }
    Ok(())
}

#[test]
fn alerts_use_only_documented_metrics() -> anyhow::Result<()> {
    let text = fs::read_to_string(deploy("prometheus/portolan.rules.yml"))?;
    let count = ensure_documented(&text)?;
    ensure!(count > 20, "{count} names in the rules");
    Ok(())
}

#[test]
fn every_alert_is_in_the_runbook() -> anyhow::Result<()> {
    let rules = fs::read_to_string(deploy("prometheus/portolan.rules.yml"))?;
    let book = fs::read_to_string(deploy("../docs/operate/runbook.md"))?;
    let alerts = rules.lines().filter_map(|line| line.split_once("alert: "));
    for (_, alert) in alerts {
        ensure!(
            book.contains(&format!("`{alert}`")),
            "{alert} has no remedy"
        );
    }
    Ok(())
}
