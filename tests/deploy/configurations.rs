//! Tests that each shipped Corefile is valid and has no unreachable directive.

use std::io::Write as _;
use std::path::Path;

use anyhow::ensure;
use portolan_testkit::program;
use tempfile::NamedTempFile;

use super::files::{deploy, files_below};
use crate::cli::fixture::{BINARY, run_to_completion};
use crate::dynupdate::fixture::key_file;

/// The environment variables that the deployments set for their servers.
const ENVIRONMENT: [&str; 6] = [
    "CF_API_TOKEN=example",
    "CLUSTER_SECRET=0123456789abcdef",
    "GANDI_PAT=example",
    "PORTOLAN_PUBLIC_SECRET=example",
    "KUBERNETES_SERVICE_HOST=127.0.0.1",
    "KUBERNETES_SERVICE_PORT=6443",
];

#[test]
fn every_corefile_is_valid_and_all_of_it_is_reached() -> anyhow::Result<()> {
    let mut files = files_below(&deploy(""))?;
    files.retain(|path| {
        path.file_name()
            .is_some_and(|name| name.to_string_lossy().starts_with("Corefile"))
    });
    ensure!(files.len() >= 3, "{files:?}");
    files.push(Path::new(env!("CARGO_MANIFEST_DIR")).join("Corefile.example"));
    let mut token = NamedTempFile::new()?;
    token.write_all(&[b'0'; 32])?;
    let mut keys = NamedTempFile::new()?;
    keys.write_all(key_file().as_bytes())?;
    for file in files {
        let mut command = program::command("env");
        command
            .current_dir(file.with_file_name(""))
            .args(ENVIRONMENT)
            .arg(format!("CONSOLE_TOKEN_FILE={}", token.path().display()))
            .arg(format!("TSIG_KEYS_FILE={}", keys.path().display()))
            .args([BINARY, "check"])
            .arg(&file);
        let ended = run_to_completion(command, "")?;
        ended.ensure_code(0)?;
        let warnings: Vec<&str> = ended
            .stderr
            .lines()
            .filter(|line| {
                // These directories exist only on the target host or pod.
                line.contains("Warning: ")
                    && !line.contains("File does not exist: /etc/hosts.d")
                    && !line.contains("/run/secrets/etcd-")
                    && !line.contains("/var/run/secrets/kubernetes.io/")
            })
            .collect();
        ensure!(warnings.is_empty(), "{warnings:?}");
    }
    Ok(())
}
