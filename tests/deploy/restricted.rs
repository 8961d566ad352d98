//! Checks pods against the "restricted" Pod Security Standard, in the one form that our pods use.
//!
//! Fields are allowed by name, so a new field fails this check until it has been reviewed against
//! the standard.

use anyhow::{Context as _, ensure};
use serde_json::{Value, json};

use super::python::items;

/// Fails unless the `spec` of a pod meets the standard.
pub(super) fn ensure_restricted(pod: &Value) -> anyhow::Result<()> {
    ensure_only(
        pod,
        "affinity automountServiceAccountToken containers dnsPolicy securityContext \
         serviceAccountName terminationGracePeriodSeconds tolerations topologySpreadConstraints volumes",
    )?;
    let context = &pod["securityContext"];
    ensure_only(
        context,
        "fsGroup runAsGroup runAsNonRoot runAsUser seccompProfile",
    )?;
    ensure!(
        context["runAsNonRoot"] == true && context["runAsUser"] == 1000,
        "{context}"
    );
    ensure!(
        context["seccompProfile"]["type"] == "RuntimeDefault",
        "{context}"
    );
    for volume in items(&pod["volumes"]) {
        ensure_only(
            volume,
            "name configMap emptyDir persistentVolumeClaim secret",
        )?;
    }
    let confined = json!({
        "allowPrivilegeEscalation": false,
        "capabilities": {"drop": ["ALL"]},
        "readOnlyRootFilesystem": true,
    });
    for container in items(&pod["containers"]) {
        ensure!(container["securityContext"] == confined, "{container}");
        for port in items(&container["ports"]) {
            ensure_only(port, "name containerPort protocol")?;
        }
    }
    Ok(())
}

/// Fails if an object has a field that is not in the space-separated list `fields`.
fn ensure_only(object: &Value, fields: &str) -> anyhow::Result<()> {
    for key in object.as_object().context("no object")?.keys() {
        ensure!(
            fields.split(' ').any(|field| field == key),
            "{key} in {object}"
        );
    }
    Ok(())
}
