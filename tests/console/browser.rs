//! The pages in a browser: Chromium, driven by `browser.py`.

use std::io::BufRead as _;
use std::io::BufReader;
use std::path::Path;
use std::process::Child;
use std::process::ChildStdout;
use std::process::Command;
use std::process::Stdio;

use anyhow::Context as _;
use anyhow::ensure;
use serde_json::Value;
use tempfile::TempDir;

use crate::support::needs;
use crate::support::skip;

/// A browser that looks at something.
pub(super) struct BrowserSession {
    /// The program that drives it.
    child: Child,
    /// What it says.
    stdout: BufReader<ChildStdout>,
    /// Its profile.
    _home: TempDir,
}

// === impl Browser ===

impl BrowserSession {
    /// Starts one with the arguments of `browser.py`; nothing where there is none, which is
    /// said.
    pub(super) fn start(arguments: &[&str]) -> anyhow::Result<Option<Self>> {
        let root = Path::new(env!("CARGO_MANIFEST_DIR"));
        // `scripts/setup test` puts them there.
        let modules = root.join("target/python");
        if !needs(&["chromium", "python3"]) {
            return Ok(None);
        }
        if !modules.join("playwright").exists() {
            skip("needs playwright: run scripts/setup test");
            return Ok(None);
        }
        let home = TempDir::new()?;
        let mut command = Command::new("python3");
        command
            .arg(root.join("tests/console/browser.py"))
            .args(arguments)
            .env("PYTHONPATH", modules)
            .env("PYTHONDONTWRITEBYTECODE", "1")
            .env("HOME", home.path())
            .stdout(Stdio::piped());
        let mut child = command.spawn()?;
        let stdout = BufReader::new(child.stdout.take().context("no output")?);
        Ok(Some(Self {
            child,
            stdout,
            _home: home,
        }))
    }

    /// What it says next.
    pub(super) fn next_message(&mut self) -> anyhow::Result<Value> {
        let mut line = String::new();
        self.stdout.read_line(&mut line)?;
        serde_json::from_str(&line).with_context(|| format!("it says {line:?}"))
    }

    /// What it says in the end.
    pub(super) fn finish(mut self) -> anyhow::Result<Value> {
        let result = self.next_message()?;
        self.end()?;
        Ok(result)
    }

    /// Waits until it has ended by itself.
    pub(super) fn end(mut self) -> anyhow::Result<()> {
        let status = self.child.wait()?;
        ensure!(status.success(), "{status}");
        Ok(())
    }
}

impl Drop for BrowserSession {
    fn drop(&mut self) {
        // It has ended already, unless the test has failed.
        drop(self.child.kill());
        drop(self.child.wait());
    }
}
