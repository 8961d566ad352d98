//! Tests of the commands with which the manual and the shipped files make secrets.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use anyhow::{Context as _, ensure};
use portolan_testkit::program;
use tempfile::TempDir;

use super::files::{deploy, succeed};
use crate::cli::fixture::{BINARY, run_to_completion};

/// The pages that make a cluster secret, each with the file that its command writes.
const CLUSTER_PAGES: [(&str, &str); 7] = [
    ("../README.md", "cluster.secret"),
    ("../docs/tutorial.md", "cluster.secret"),
    ("../docs/guides/home.md", ".env"),
    ("../docs/guides/proxy.md", ".env"),
    ("compose/blocking.yml", ".env"),
    ("compose/cluster.yml", ".env"),
    ("compose/host.yml", ".env"),
];

/// The pages that make another key or a token.
const OTHER_PAGES: [&str; 5] = [
    "../docs/guides/dhcp.md",
    "../docs/guides/dns-01.md",
    "../docs/guides/secondary.md",
    "../docs/reference/directives/publish.md",
    "../docs/reference/directives/tsig.md",
];

#[test]
#[ignore = "needs openssl"]
fn each_command_makes_a_new_cluster_secret_that_only_its_owner_reads() -> anyhow::Result<()> {
    for (page, name) in CLUSTER_PAGES {
        let command = &commands(page)?[0];
        let mut contents = Vec::new();
        for exists in [false, true] {
            let directory = TempDir::new()?;
            let path = directory.path().join(name);
            if exists {
                // Some editors save no line ending at the end.
                fs::write(&path, "NODE_NAME=kept")?;
                fs::set_permissions(&path, fs::Permissions::from_mode(0o644))?;
            }
            succeed(
                program::command("sh")
                    .args(["-c", command])
                    .current_dir(&directory),
            )?;
            let mode = fs::metadata(&path)?.permissions().mode() & 0o777;
            ensure!(mode == 0o600, "{page}: mode {mode:o}");
            let text = fs::read_to_string(&path)?;
            ensure!(
                text.contains("kept\n") == (exists && name == ".env"),
                "{page}"
            );
            ensure_starts_a_cluster(&path, &text).context(page)?;
            contents.extend(text.lines().last().map(str::to_owned));
        }
        ensure!(contents[0] != contents[1], "{page} repeats its secret");
    }
    Ok(())
}

#[test]
fn each_command_fails_and_writes_nothing_without_its_generator() -> anyhow::Result<()> {
    let pages = CLUSTER_PAGES.map(|(page, _)| page);
    for page in pages.into_iter().chain(OTHER_PAGES) {
        for command in commands(page)? {
            let directory = TempDir::new()?;
            let script = command
                .replace("openssl", "./missing")
                .replace("tsig-keygen", "./missing")
                .replace("/etc/bind/", "");
            let output = program::command("sh")
                .args(["-c", &script])
                .current_dir(&directory)
                .output()?;
            ensure!(output.status.code() == Some(127), "{command}: {output:?}");
            ensure!(fs::read_dir(&directory)?.count() == 0, "{command}");
        }
    }
    Ok(())
}

/// Returns the lines of a page that take a secret from a generator. Fails if there are none.
fn commands(page: &str) -> anyhow::Result<Vec<String>> {
    let commands: Vec<_> = fs::read_to_string(deploy(page))?
        .lines()
        .filter(|line| line.contains("$(openssl rand") || line.contains("$(tsig-keygen"))
        .map(|line| line.trim_start_matches(['#', ' ']).to_owned())
        .collect();
    ensure!(!commands.is_empty(), "{page} makes no secret");
    Ok(commands)
}

/// Fails unless the home set-up accepts a file of secrets or of variables for a cluster.
fn ensure_starts_a_cluster(path: &Path, text: &str) -> anyhow::Result<()> {
    let mut command = program::command("env");
    command.arg("CLUSTER_ENABLED=true");
    if path.ends_with(".env") {
        command.args(text.lines().filter(|line| !line.is_empty()));
    } else {
        command.arg(format!("CLUSTER_SECRET_FILE={}", path.display()));
    }
    command.args([BINARY, "check"]).arg(deploy("home/Corefile"));
    run_to_completion(command, "")?.ensure_code(0)
}
