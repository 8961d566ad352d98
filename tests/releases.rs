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
}

/// Runs `test` with each release, oldest first. Prints a notice instead if the releases have not
/// been built, which is also the case in CI.
#[expect(clippy::print_stderr, reason = "a test that is skipped says so")]
pub(crate) fn with_each_release(
    mut test: impl FnMut(&Release) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let Some(directory) = env::var_os(DIRECTORY) else {
        eprintln!("skipped: the released versions need {DIRECTORY}: just old-member");
        return Ok(());
    };
    let lines = include_str!("releases.txt").lines();
    let commits = lines.filter(|line| !line.is_empty() && !line.starts_with('#'));
    for (number, commit) in commits.enumerate() {
        let release = Release {
            binary: Path::new(&directory).join(commit),
            is_first: number == 0,
        };
        ensure!(
            release.binary.is_file(),
            "{} is missing: run scripts/old-releases debug",
            release.binary.display()
        );
        test(&release).with_context(|| format!("with release {commit}"))?;
        eprintln!("passed with release {commit}");
    }
    Ok(())
}
