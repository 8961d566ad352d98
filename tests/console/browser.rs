//! Drives Chromium through `browser.py` for tests of the console pages.

use std::io::{BufRead as _, BufReader, Write as _};
use std::path::Path;
use std::process::{Child, ChildStdout, Stdio};

use anyhow::{Context as _, ensure};
use portolan_testkit::program;
use serde_json::Value;
use tempfile::TempDir;

/// A running `browser.py` script that controls Chromium and reports its results as JSON lines.
pub(crate) struct BrowserSession {
    child: Child,
    /// The script's standard output.
    stdout: BufReader<ChildStdout>,
    /// The temporary home directory for the browser profile.
    _home: TempDir,
}

impl BrowserSession {
    /// Runs `browser.py` with these arguments.
    pub(crate) fn start(arguments: &[&str]) -> anyhow::Result<Self> {
        Self::start_script("browser.py", arguments)
    }

    /// Runs another script of this folder.
    pub(crate) fn start_script(script: &str, arguments: &[&str]) -> anyhow::Result<Self> {
        program::require(&["python3"])?;
        let root = Path::new(env!("CARGO_MANIFEST_DIR"));
        let home = TempDir::new()?;
        let mut command = program::command("python3");
        command
            .arg(root.join("tests/console").join(script))
            .args(arguments)
            .env("CHROMIUM", program::find("chromium-headless-shell")?)
            .env("PYTHONPATH", program::python_modules("playwright")?)
            .env("PYTHONDONTWRITEBYTECODE", "1")
            .env("HOME", home.path())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped());
        let mut child = command.spawn()?;
        let stdout = BufReader::new(child.stdout.take().context("no output")?);
        Ok(Self {
            child,
            stdout,
            _home: home,
        })
    }

    /// Reads the script's next line of JSON.
    pub(crate) fn next_message(&mut self) -> anyhow::Result<Value> {
        let mut line = String::new();
        self.stdout.read_line(&mut line)?;
        serde_json::from_str(&line).with_context(|| format!("it says {line:?}"))
    }

    /// Lets a script continue that waits for a line.
    pub(crate) fn proceed(&mut self) -> anyhow::Result<()> {
        Ok(writeln!(self.child.stdin.as_mut().context("no input")?)?)
    }

    /// Reads the script's last message and waits for it to exit.
    pub(crate) fn finish(mut self) -> anyhow::Result<Value> {
        let result = self.next_message()?;
        self.end()?;
        Ok(result)
    }

    /// Waits for the script to exit successfully.
    pub(crate) fn end(mut self) -> anyhow::Result<()> {
        let status = self.child.wait()?;
        ensure!(status.success(), "{status}");
        Ok(())
    }
}

impl Drop for BrowserSession {
    fn drop(&mut self) {
        // The script has already exited unless the test failed.
        drop(self.child.kill());
        drop(self.child.wait());
    }
}
