//! Keys, as the tools of BIND make them.

use std::fs;
use std::process::Command;

use anyhow::Context as _;
use anyhow::ensure;
use tempfile::TempDir;

/// A key on disk.
pub(crate) struct DnssecKeyFiles {
    /// The path of its files, without their endings.
    pub(crate) stem: String,
    /// Where they are.
    pub(crate) directory: TempDir,
}

// === impl Key ===

impl DnssecKeyFiles {
    /// The key that the manual advises for `example.org`.
    pub(crate) fn recommended() -> anyhow::Result<Self> {
        Self::new("-a 13 -f KSK example.org")
    }

    /// The key that `dnssec-keygen` makes with these arguments.
    pub(crate) fn new(arguments: &str) -> anyhow::Result<Self> {
        Self::generate_with("dnssec-keygen", arguments)
    }

    /// The key that a program makes.
    pub(crate) fn generate_with(program: &str, arguments: &str) -> anyhow::Result<Self> {
        let directory = TempDir::new()?;
        let name = run(Command::new(program)
            .args(arguments.split(' '))
            .current_dir(&directory))?;
        let stem = format!("{}/{}", directory.path().display(), name.trim());
        Ok(Self { stem, directory })
    }

    /// Its tag.
    pub(crate) fn tag(&self) -> anyhow::Result<u16> {
        Ok(self.stem.rsplit('+').next().context("no tag")?.parse()?)
    }

    /// Its DS record, as BIND computes it.
    pub(crate) fn ds(&self) -> anyhow::Result<String> {
        let line = run(Command::new("dnssec-dsfromkey").args(["-2", &self.stem]))?;
        Ok(line.trim().to_owned())
    }

    /// Changes its times.
    pub(crate) fn set_times(&self, arguments: &str) -> anyhow::Result<()> {
        run(Command::new("dnssec-settime")
            .args(arguments.split(' '))
            .arg(&self.stem))
        .map(drop)
    }

    /// Replaces a text in one of its files.
    pub(crate) fn edit(&self, extension: &str, from: &str, to: &str) -> anyhow::Result<()> {
        let path = format!("{}.{extension}", self.stem);
        Ok(fs::write(
            &path,
            fs::read_to_string(&path)?.replace(from, to),
        )?)
    }
}

/// What a program prints that has to succeed.
pub(crate) fn run(command: &mut Command) -> anyhow::Result<String> {
    let output = command.output()?;
    ensure!(output.status.success(), "{command:?}: {output:?}");
    Ok(String::from_utf8(output.stdout)?)
}
