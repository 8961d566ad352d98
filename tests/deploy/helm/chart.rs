//! Renders the chart, and adapts its Corefiles so that they work outside a pod.

use std::fs;
use std::process::Command;

use anyhow::{Context as _, ensure};
use portolan_testkit::kubernetes::kubeconfig;
use portolan_testkit::program;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::cli::fixture::run;
use crate::deploy::files::{deploy, succeed};
use crate::deploy::python;
use crate::deploy::python::items;

/// The name of the gateway's objects.
pub(super) const GATEWAY: &str = "portolan-gateway";

/// The name of the publisher's objects.
pub(super) const PUBLISHER: &str = "portolan-publisher";

/// The arguments that render the release `portolan` in the namespace `dns`.
pub(super) const TEMPLATE: [&str; 4] = [
    "template",
    "portolan",
    "--namespace=dns",
    "--kube-version=1.27.0",
];

/// Passes a Helm command for the chart to `execute`. `values` are added to the required values.
pub(super) fn helm<T>(
    arguments: &[&str],
    values: &Value,
    execute: impl FnOnce(&mut Command) -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    program::require(&["helm"])?;
    let directory = TempDir::new()?;
    let mut command = program::command("helm");
    command
        .current_dir(&directory)
        .env("KUBECONFIG", "none")
        .args(arguments)
        .arg(deploy("helm/portolan"));
    let required = json!({
        "image": {"repository": "registry.example.org/portolan"},
        "zones": ["example.org"],
    });
    for (name, values) in [("required.json", &required), ("values.json", values)] {
        fs::write(directory.path().join(name), values.to_string())?;
        command.args(["--values", name]);
    }
    execute(&mut command)
}

/// Returns the objects of a release, validated against the strict schema of Kubernetes.
pub(super) fn render(values: &Value) -> anyhow::Result<Value> {
    python::run(&["manifests.py"], &helm(&TEMPLATE, values, succeed)?)
}

/// Fails unless Helm rejects `values` with an error that contains `message`.
pub(super) fn ensure_rejected(values: &Value, message: &str) -> anyhow::Result<()> {
    let output = helm(&TEMPLATE, values, |command| Ok(command.output()?))?;
    let error = String::from_utf8_lossy(&output.stderr);
    ensure!(
        !output.status.success() && error.contains(message),
        "{values}: no {message:?} in {error:?}"
    );
    Ok(())
}

/// Returns the values in the YAML blocks of the chart's page in the manual.
pub(super) fn examples() -> anyhow::Result<Vec<Value>> {
    let page = fs::read_to_string(deploy("../docs/install/helm.md"))?;
    let blocks: Vec<_> = page
        .split("~~~")
        .filter_map(|part| part.strip_prefix(" yaml"))
        .collect();
    let documents = python::run(&["manifests.py"], &blocks.join("\n---\n"))?;
    let examples: Vec<_> = items(&documents).cloned().collect();
    ensure!(examples.len() >= 5, "{examples:?}");
    Ok(examples)
}

pub(super) fn of_kind<'a>(objects: &'a Value, kind: &'a str) -> impl Iterator<Item = &'a Value> {
    items(objects).filter(move |object| object["kind"] == kind)
}

pub(super) fn named<'a>(
    objects: &'a Value,
    kind: &'a str,
    name: &str,
) -> anyhow::Result<&'a Value> {
    of_kind(objects, kind)
        .find(|object| object["metadata"]["name"] == name)
        .with_context(|| format!("no {kind} {name}"))
}

/// Returns the Corefile of a component as it is rendered.
pub(super) fn corefile<'a>(objects: &'a Value, name: &str) -> anyhow::Result<&'a str> {
    named(objects, "ConfigMap", name)?["data"]["Corefile"]
        .as_str()
        .context("no Corefile")
}

/// Returns the Corefile of a component for use outside a pod. It reads the file `kubeconfig`, and
/// the file `secret` instead of each Secret that the pod mounts.
pub(super) fn local_corefile(objects: &Value, name: &str) -> anyhow::Result<String> {
    let mut text = String::new();
    for line in corefile(objects, name)?.split_inclusive('\n') {
        text.push_str(line);
        if line.trim_start().starts_with("k8s_gateway ") {
            text.push_str("kubeconfig kubeconfig\n");
        }
    }
    let pod = &named(objects, "Deployment", name)?["spec"]["template"]["spec"];
    for mount in items(&pod["containers"][0]["volumeMounts"]) {
        let volume = items(&pod["volumes"]).find(|volume| volume["name"] == mount["name"]);
        let secret = &volume.context("no volume")?["secret"];
        let file = &secret["items"][0]["path"];
        if let (Some(directory), Some(file)) = (mount["mountPath"].as_str(), file.as_str()) {
            // The server warns about a secret that all users can read.
            ensure!(secret["defaultMode"] == 0o440, "{secret}");
            text = text.replace(&format!("{directory}/{file}"), "secret");
        }
    }
    Ok(text.replace("/etc/resolv.conf", "127.0.0.1"))
}

/// Fails unless `portolan check` accepts each Corefile without a warning.
pub(super) fn ensure_valid_corefiles(objects: &Value) -> anyhow::Result<()> {
    let kubeconfig = kubeconfig("server: 'http://127.0.0.1:1'", "");
    let key = "key portolan { algorithm hmac-sha256; \
               secret \"MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIzNDU2Nzg5MDE=\"; };";
    for map in of_kind(objects, "ConfigMap") {
        let name = map["metadata"]["name"].as_str().context("no name")?;
        let text = local_corefile(objects, name)?;
        let is_key = text.contains("key_file");
        let files = [
            ("Corefile", text.as_str()),
            ("kubeconfig", &kubeconfig),
            ("secret", if is_key { key } else { "token" }),
        ];
        let ended = run(&["check", "Corefile"], &files)?;
        // The mode of the file `secret` is not the one that it has in the pod.
        let mut lines = ended.stderr.lines();
        ensure!(
            ended.code == Some(0) && lines.all(|line| line.contains("can read secret")),
            "{text}\n{ended:?}"
        );
    }
    Ok(())
}
