//! Fixtures for CLI tests: commands that run to completion.

use std::fs;
use std::io::{Read as _, Write as _};
use std::process::{Command, Stdio};

use anyhow::{Context as _, bail, ensure};
use hickory_proto::op::{Message, ResponseCode};
use portolan_testkit::wait::eventually;
use tempfile::TempDir;

/// The program under test.
pub(crate) const BINARY: &str = env!("CARGO_BIN_EXE_portolan");

/// The exit code and output of a command that ran to completion.
#[derive(Debug)]
pub(crate) struct CommandOutput {
    /// The exit code, or `None` if a signal killed the process.
    pub(crate) code: Option<i32>,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

impl CommandOutput {
    pub(crate) fn ensure_code(&self, code: i32) -> anyhow::Result<()> {
        ensure!(self.code == Some(code), "not exit code {code}: {self:?}");
        Ok(())
    }
}

/// Runs the binary under test to completion in a temporary directory that contains `files`.
pub(crate) fn run(arguments: &[&str], files: &[(&str, &str)]) -> anyhow::Result<CommandOutput> {
    run_with_input(arguments, files, "")
}

/// Like [`run`], but pipes `input` to stdin.
pub(crate) fn run_with_input(
    arguments: &[&str],
    files: &[(&str, &str)],
    input: &str,
) -> anyhow::Result<CommandOutput> {
    let directory = TempDir::new()?;
    for (name, text) in files {
        fs::write(directory.path().join(name), text)?;
    }
    let mut command = Command::new(BINARY);
    command.args(arguments).current_dir(directory.path());
    run_to_completion(command, input)
}

/// Runs a command to completion, with `input` on stdin and only `PATH` in its environment.
pub(crate) fn run_to_completion(
    mut command: Command,
    input: &str,
) -> anyhow::Result<CommandOutput> {
    let mut child = command
        .env_clear()
        .env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .context("cannot run a program")?;
    if let Some(mut stdin) = child.stdin.take() {
        // The write fails if the program exits without reading its input.
        drop(stdin.write_all(input.as_bytes()));
    }
    let Some(status) = eventually(|| child.try_wait().ok().flatten()) else {
        child.kill()?;
        let output = child.wait_with_output()?;
        bail!("does not end: {}", String::from_utf8_lossy(&output.stdout));
    };
    let mut ended = CommandOutput {
        code: status.code(),
        stdout: String::new(),
        stderr: String::new(),
    };
    if let Some(mut stdout) = child.stdout.take() {
        stdout.read_to_string(&mut ended.stdout)?;
    }
    if let Some(mut stderr) = child.stderr.take() {
        stderr.read_to_string(&mut ended.stderr)?;
    }
    Ok(ended)
}

/// Fails unless a response has this code.
pub(crate) fn ensure_rcode(response: &Message, expected: ResponseCode) -> anyhow::Result<()> {
    let found = response.metadata.response_code;
    ensure!(
        found == expected,
        "{found} instead of {expected}: {response:?}"
    );
    Ok(())
}
