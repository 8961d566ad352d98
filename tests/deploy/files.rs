//! Helpers for finding the files in deploy/ and running programs on them.

use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, ensure};
use portolan_testkit::program;

/// Returns the absolute path of a file in deploy/.
pub(super) fn deploy(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("deploy")
        .join(path)
}

/// Lists all files under a directory, recursively and sorted.
pub(crate) fn files_below(directory: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    let mut directories = vec![directory.to_owned()];
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(&directory).with_context(|| directory.display().to_string())? {
            let path = entry?.path();
            if path.is_dir() {
                directories.push(path);
            } else {
                files.push(path);
            }
        }
    }
    files.sort();
    Ok(files)
}

/// Lists the files with this extension in a directory of deploy/. Fails if there are none.
pub(super) fn with_extension(directory: &str, extension: &str) -> anyhow::Result<Vec<PathBuf>> {
    let mut files = files_below(&deploy(directory))?;
    files.retain(|path| path.extension() == Some(OsStr::new(extension)));
    ensure!(!files.is_empty(), "no .{extension} in {directory}");
    Ok(files)
}

/// Runs a command and returns its stdout. Fails unless it exits successfully.
pub(crate) fn succeed(command: &mut Command) -> anyhow::Result<String> {
    let output = command.output().context("cannot run a program")?;
    ensure!(
        output.status.success(),
        "{command:?}: {}{}",
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(String::from_utf8(output.stdout)?)
}

/// Imports a minimal system from this machine's APT sources as the image `name`. `options` go to
/// mmdebstrap.
pub(crate) fn import_debian(name: &str, options: &[&str]) -> anyhow::Result<()> {
    const SOURCES: [&str; 3] = [
        "/etc/apt/sources.list.d/debian.sources",
        "/etc/apt/sources.list.d/ubuntu.sources",
        "/etc/apt/sources.list",
    ];
    succeed(program::command("mmdebstrap").arg("--version"))
        .context("mmdebstrap is missing: `scripts/setup packaged` installs it")?;
    let sources = SOURCES.iter().find(|path| Path::new(path).exists());
    let make = format!(
        ". /etc/os-release; mmdebstrap --quiet --mode=root --variant=essential \
         --dpkgopt=force-unsafe-io \"$@\" \"$VERSION_CODENAME\" - {} | docker import - {name}",
        sources.context("no sources of packages")?
    );
    let mut shell = program::command("bash");
    succeed(
        shell
            .args(["-o", "pipefail", "-c", &make, "bash"])
            .args(options),
    )
    .map(drop)
}
