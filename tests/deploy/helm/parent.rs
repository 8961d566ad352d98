//! Tests of the chart as a dependency of another chart.

use std::fs;

use anyhow::{Context as _, ensure};
use portolan_testkit::kubernetes::objects::ObjectEditExt as _;
use portolan_testkit::program;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::chart::{GATEWAY, TEMPLATE, named};
use crate::deploy::files::{deploy, succeed};
use crate::deploy::python;

/// A template that exposes the chart's notes, which `helm template` does not print.
const NOTES: &str = r#"
apiVersion: v1
kind: ConfigMap
metadata: {name: notes}
{{- with .Subcharts.portolan }}
data:
  text: {{ include "parent/charts/portolan/templates/NOTES.txt" . | quote }}
{{- end }}
"#;

#[test]
#[ignore = "needs helm, kubernetes_validate"]
fn a_parent_chart_can_use_enabled_as_a_condition_and_set_global_values() -> anyhow::Result<()> {
    for is_enabled in [true, false] {
        let objects = render_parent(json!({"enabled": is_enabled}))?;
        let is_rendered = named(&objects, "Deployment", GATEWAY).is_ok();
        ensure!(is_rendered == is_enabled, "{objects}");
    }
    Ok(())
}

#[test]
#[ignore = "needs helm, kubernetes_validate"]
fn the_notes_warn_about_state_that_ends_with_its_pod() -> anyhow::Result<()> {
    for (directive, is_persistent, warns) in [
        ("custom-records", false, true),
        ("custom-records", true, false),
        ("whoami", false, false),
    ] {
        let objects = render_parent(json!({"gateway": {
            "corefile": format!(".:1053 {{\n    {directive}\n}}\n"),
            "persistence": {"enabled": is_persistent},
        }}))?;
        let notes = named(&objects, "ConfigMap", "notes")?["data"]["text"]
            .as_str()
            .context("no notes")?;
        ensure!(notes.contains("gateway.persistence") == warns, "{notes}");
    }
    Ok(())
}

/// Returns the objects of a parent chart that passes `values` and the required values to Portolan.
fn render_parent(values: Value) -> anyhow::Result<Value> {
    program::require(&["helm"])?;
    let chart = json!({
        "apiVersion": "v2",
        "name": "parent",
        "version": "1.0.0",
        "dependencies": [{"name": "portolan", "version": "*", "condition": "portolan.enabled"}],
    });
    let values = values
        .with("image.repository", "registry.example.org/portolan")
        .with("zones", ["example.org"]);
    let values = json!({"global": {"team": "network"}, "portolan": values});
    let directory = TempDir::new()?;
    fs::create_dir(directory.path().join("templates"))?;
    for (name, text) in [
        ("Chart.yaml", chart.to_string()),
        ("values.yaml", values.to_string()),
        ("templates/notes.yaml", NOTES.to_owned()),
    ] {
        fs::write(directory.path().join(name), text)?;
    }
    let helm = || {
        let mut command = program::command("helm");
        command.current_dir(&directory).env("KUBECONFIG", "none");
        command
    };
    let package = ["package", "--destination=charts"];
    succeed(helm().args(package).arg(deploy("helm/portolan")))?;
    python::run(&["manifests.py"], &succeed(helm().args(TEMPLATE).arg("."))?)
}
