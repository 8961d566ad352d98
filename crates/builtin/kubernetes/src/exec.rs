//! Runs the credential plugin (`exec`) of a kubeconfig, and caches its result.
//!
//! kube-client's own runner is not used: it cannot stop a plugin that hangs, reads its output
//! without a limit, quotes that output in errors, and refuses X.509 version 1 certificates.

use std::io;
use std::process::Stdio;
use std::time::{Duration, SystemTime};

use k8s_openapi::jiff::Timestamp;
use kube_client::config::ExecConfig;
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use portolan_client::CertificateKeyPaths;
use portolan_runtime::clock::wall_time;
use secrecy::SecretString;
use serde_json::{Value, json};
use tokio::io::AsyncReadExt as _;
use tokio::process::{Child, Command};
use tokio::sync::{Mutex, watch};
use tokio::time::{Instant, timeout};

use crate::kubeconfig::{CredentialFile, bearer_token, non_empty};

/// The runner of one cluster's credential plugin. All watchers share it, and at most one process
/// runs at a time.
pub(crate) struct CredentialPlugin {
    /// Whether the process has switched to its final user, or has no switch to make.
    has_final_user: watch::Receiver<bool>,
    last: Mutex<Option<PluginRun>>,
}

/// The credentials that a plugin has printed.
#[derive(Clone)]
pub(crate) struct PluginCredentials {
    pub(crate) token: Option<SecretString>,
    /// The client certificate and its private key.
    pub(crate) identity: Option<(CredentialFile, CredentialFile)>,
    expires: Option<SystemTime>,
}

/// A finished run of a plugin.
struct PluginRun {
    /// The settings with which the plugin ran.
    settings: Value,
    finished: Instant,
    result: Result<PluginCredentials, String>,
}

/// A plugin's process, which is killed together with its children if it is dropped early.
struct PluginProcess(Child);

/// The time limit for one run.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The maximum size of a plugin's output, in bytes.
const MAX_OUTPUT: usize = 1 << 20;

/// The time before their expiry at which credentials are renewed.
const EXPIRY_MARGIN: Duration = Duration::from_secs(10);

/// The time for which a failure is cached, so that the watchers do not each repeat it.
const FAILURE_LIFETIME: Duration = Duration::from_secs(1);

impl CredentialPlugin {
    pub(crate) fn new(has_final_user: watch::Receiver<bool>) -> Self {
        Self {
            has_final_user,
            last: Mutex::default(),
        }
    }

    /// Returns the cached credentials, or runs the plugin. `refused` is the start of a request that
    /// got a 401: credentials from before that time are not used again.
    pub(crate) async fn credentials(
        &self,
        plugin: &ExecConfig,
        refused: Option<Instant>,
    ) -> Result<PluginCredentials, String> {
        let settings = json!([plugin, plugin.cluster]);
        let asked = Instant::now();
        let mut last = self.last.lock().await;
        let now = wall_time();
        if let Some(run) = &*last
            && run.settings == settings
            && run.is_current(asked, now, refused)
        {
            return run.result.clone();
        }
        let mut has_final_user = self.has_final_user.clone();
        if has_final_user.wait_for(|it| *it).await.is_err() {
            return Err("the server did not finish starting".to_owned());
        }
        let command = plugin.command.as_deref().unwrap_or_default();
        let result = timeout(TIMEOUT, run(command, plugin))
            .await
            .unwrap_or_else(|_| Err(format!("did not finish within {} s", TIMEOUT.as_secs())))
            .and_then(|output| parse(&output))
            .map_err(|error| format!("the credential plugin '{command}' {error}"));
        *last = Some(PluginRun {
            settings,
            finished: Instant::now(),
            result: result.clone(),
        });
        result
    }
}

impl PluginRun {
    /// Returns whether the result serves a caller that has been waiting since `asked`.
    fn is_current(&self, asked: Instant, now: SystemTime, refused: Option<Instant>) -> bool {
        match &self.result {
            _ if self.finished > asked => true,
            Ok(credentials) => {
                refused.is_none_or(|it| self.finished > it)
                    && credentials
                        .expires
                        .is_none_or(|it| now + EXPIRY_MARGIN < it)
            }
            Err(_) => asked < self.finished + FAILURE_LIFETIME,
        }
    }
}

impl Drop for PluginProcess {
    fn drop(&mut self) {
        // The ID is `None` once the process has been reaped, so it cannot belong to another one.
        if let Some(id) = self.0.id().and_then(|it| i32::try_from(it).ok()) {
            killpg(Pid::from_raw(id), Signal::SIGKILL).ok();
        }
    }
}

/// Runs a plugin and returns its standard output. An error continues a sentence about the plugin.
async fn run(command: &str, plugin: &ExecConfig) -> Result<Vec<u8>, String> {
    let mut request = json!({
        "apiVersion": plugin.api_version, "kind": "ExecCredential", "spec": {"interactive": false},
    });
    if let Some(cluster) = &plugin.cluster {
        request["spec"]["cluster"] = json!(cluster);
    }
    let variables = plugin
        .env
        .iter()
        .flatten()
        .filter_map(|variable| variable.get("name").zip(variable.get("value")));
    let child = Command::new(command)
        .args(plugin.args.iter().flatten())
        .envs(variables)
        .env("KUBERNETES_EXEC_INFO", request.to_string())
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        // A plugin's messages may contain secrets.
        .stderr(Stdio::null())
        .process_group(0)
        .spawn();
    let mut process = PluginProcess(child.map_err(|error| match &plugin.install_hint {
        Some(hint) if error.kind() == io::ErrorKind::NotFound => {
            let hint = hint.split_whitespace().collect::<Vec<_>>().join(" ");
            format!("cannot be started: {error} ({hint})")
        }
        _ => format!("cannot be started: {error}"),
    })?);
    let failed = |error: io::Error| format!("failed: {error}");
    let mut output = Vec::new();
    if let Some(stdout) = process.0.stdout.take() {
        let mut stdout = stdout.take(MAX_OUTPUT as u64 + 1);
        stdout.read_to_end(&mut output).await.map_err(failed)?;
    }
    if output.len() > MAX_OUTPUT {
        return Err(format!("printed more than {} MiB", MAX_OUTPUT >> 20));
    }
    match process.0.wait().await.map_err(failed)? {
        status if status.success() => Ok(output),
        status => Err(format!("failed ({status})")),
    }
}

/// Parses and checks an `ExecCredential`. An error continues a sentence about the plugin, and never
/// quotes the output.
fn parse(output: &[u8]) -> Result<PluginCredentials, String> {
    let output: Value = serde_json::from_slice(output).map_err(|_| "did not print JSON")?;
    let text = |key: &str| non_empty(output["status"][key].as_str());
    let file = |key: &str| {
        text(key).map(|text| CredentialFile {
            path: key.into(),
            text: text.into(),
        })
    };
    let identity = file("clientCertificateData").zip(file("clientKeyData"));
    if let Some((chain, key)) = &identity {
        let paths = CertificateKeyPaths {
            certificate: &chain.path,
            key: &key.path,
        };
        paths
            .parse_client(&chain.text, &key.text)
            .map_err(|error| format!("printed an unusable {error}"))?;
    } else if text("token").is_none() {
        return Err("printed neither a token nor a client certificate with its key".to_owned());
    }
    let token = text("token").map(bearer_token).transpose();
    let expires = text("expirationTimestamp").map(str::parse::<Timestamp>);
    Ok(PluginCredentials {
        token: token.map_err(|_| "printed a token that is not one line of text")?,
        identity,
        expires: expires
            .transpose()
            .map_err(|_| "printed an 'expirationTimestamp' that is not an RFC 3339 time")?
            .map(SystemTime::from),
    })
}

#[cfg(test)]
mod tests;
