//! DNSSEC keys generated with the BIND tools.

use std::fs;
use std::process::Command;

use anyhow::{Context as _, ensure};
use portolan_testkit::program;
use tempfile::TempDir;

/// The files of a DNSSEC key in a temporary directory.
pub(crate) struct DnssecKeyFiles {
    /// The path of the key's files, without the extension.
    pub(crate) stem: String,
    pub(crate) directory: TempDir,
}

impl DnssecKeyFiles {
    /// Generates the kind of key that the manual recommends, for `example.org`.
    pub(crate) fn recommended() -> anyhow::Result<Self> {
        Self::new("-a 13 -f KSK example.org")
    }

    /// Generates a key with `dnssec-keygen` and these arguments.
    pub(crate) fn new(arguments: &str) -> anyhow::Result<Self> {
        Self::generate_with("dnssec-keygen", arguments)
    }

    /// Generates a key with `program` and these arguments.
    pub(crate) fn generate_with(program: &str, arguments: &str) -> anyhow::Result<Self> {
        let directory = TempDir::new()?;
        let name = run(Command::new(program::find(program)?)
            .args(arguments.split(' '))
            .current_dir(&directory))?;
        let stem = format!("{}/{}", directory.path().display(), name.trim());
        Ok(Self { stem, directory })
    }

    pub(crate) fn tag(&self) -> anyhow::Result<u16> {
        Ok(self.stem.rsplit('+').next().context("no tag")?.parse()?)
    }

    /// Returns the key's DS record as computed by BIND.
    pub(crate) fn ds(&self) -> anyhow::Result<String> {
        let line = run(program::command("dnssec-dsfromkey").args(["-2", &self.stem]))?;
        Ok(line.trim().to_owned())
    }

    /// Changes the key's timing metadata with `dnssec-settime`.
    pub(crate) fn set_times(&self, arguments: &str) -> anyhow::Result<()> {
        run(program::command("dnssec-settime")
            .args(arguments.split(' '))
            .arg(&self.stem))
        .map(drop)
    }

    /// Replaces text in the key file with this extension.
    pub(crate) fn edit(&self, extension: &str, from: &str, to: &str) -> anyhow::Result<()> {
        let path = format!("{}.{extension}", self.stem);
        Ok(fs::write(
            &path,
            fs::read_to_string(&path)?.replace(from, to),
        )?)
    }
}

/// Runs a command and returns its stdout. Fails unless it exits successfully.
pub(crate) fn run(command: &mut Command) -> anyhow::Result<String> {
    let output = command.output()?;
    ensure!(output.status.success(), "{command:?}: {output:?}");
    Ok(String::from_utf8(output.stdout)?)
}
