//! The released versions that compatibility tests run against.

use std::env;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};

/// The environment variable with the directory that contains a binary for each released commit.
const DIRECTORY: &str = "PORTOLAN_RELEASES";

/// A commit of `releases.txt`, with its binary.
#[derive(Debug)]
pub(crate) struct Release {
    pub(crate) binary: PathBuf,
    /// Whether this is the first release, which does not know that a container can be restarting.
    pub(crate) is_first: bool,
    /// Whether the release shares rules and pauses with other members.
    pub(crate) has_rules: bool,
    /// Whether the release also knows groups, clients and the other settings.
    pub(crate) has_settings: bool,
}

/// Runs `test` with each release, oldest first. Fails if the releases have not been built, so a test
/// that calls this is marked with `#[ignore]`.
pub(crate) fn with_each_release(
    mut test: impl FnMut(&Release) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let directory = env::var_os(DIRECTORY)
        .with_context(|| format!("{DIRECTORY} is not set: run `just old-member`"))?;
    let lines = include_str!("releases.txt").lines();
    let commits = lines.filter(|line| !line.is_empty() && !line.starts_with('#'));
    for (number, commit) in commits.enumerate() {
        let release = Release {
            binary: Path::new(&directory).join(commit),
            is_first: number == 0,
            has_rules: number >= 2,
            has_settings: number >= 3,
        };
        ensure!(
            release.binary.is_file(),
            "{} is missing: run scripts/old-releases debug",
            release.binary.display()
        );
        test(&release).with_context(|| format!("with release {commit}"))?;
    }
    Ok(())
}
