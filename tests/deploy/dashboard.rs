//! Tests that the Grafana dashboard is valid JSON and queries only existing metrics.

use std::fs;

use anyhow::{Context as _, ensure};
use serde_json::Value;

use super::files::deploy;
use crate::observe::reference;

/// Fails unless every metric family in `text` is listed in docs/reference/metrics.md. Returns the
/// number of metric names found.
pub(super) fn ensure_documented(text: &str) -> anyhow::Result<usize> {
    let documented = reference::documented()?;
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    let prefixes = ["coredns_", "portolan_", "process_"];
    let mut count = 0;
    for word in words.filter(|word| prefixes.iter().any(|prefix| word.starts_with(prefix))) {
        let of_histogram = ["_bucket", "_count", "_sum"]
            .iter()
            .filter_map(|suffix| word.strip_suffix(suffix))
            .any(|name| {
                documented
                    .get(name)
                    .is_some_and(|(kind, _)| kind == "histogram")
            });
        ensure!(
            of_histogram || documented.contains_key(word),
            "no family {word}"
        );
        count += 1;
    }
    Ok(count)
}

#[test]
fn panels_query_only_documented_metrics() -> anyhow::Result<()> {
    let text = fs::read_to_string(deploy("grafana/portolan.json"))?;
    let dashboard: Value = serde_json::from_str(&text)?;
    ensure!(dashboard["uid"] == "portolan", "{}", dashboard["uid"]);
    let panels = dashboard["panels"].as_array().context("no panels")?;
    let mut ids = std::collections::BTreeSet::new();
    let mut count = 0;
    for panel in panels {
        ensure!(ids.insert(panel["id"].as_u64()), "an id twice: {panel}");
        let is_row = panel["type"] == "row";
        let targets = panel["targets"].as_array();
        ensure!(is_row == targets.is_none(), "{panel}");
        for target in targets.into_iter().flatten() {
            let expression = target["expr"].as_str().context("no expression")?;
            ensure!(expression.contains("job=\"$job\""), "{expression}");
            let names = ensure_documented(expression)?;
            // `up` is a metric of Prometheus itself.
            let is_up = expression.starts_with("sum(up{");
            ensure!(names > 0 || is_up, "about nothing: {expression}");
            count += names;
        }
    }
    ensure!(count > 30, "{count} names");
    Ok(())
}
