//! A small file system that can be filled or made read-only.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use anyhow::ensure;
use portolan_testkit::process::{ProcessBuilder, TestProcess};
use portolan_testkit::program::require_root;

use crate::deploy::files::files_below;

/// A tmpfs in the mount namespace of a process, so that it ends with the test.
pub(super) struct SmallDisk {
    holder: TestProcess,
    path: PathBuf,
}

impl SmallDisk {
    pub(super) fn new() -> anyhow::Result<Self> {
        require_root()?;
        let script =
            "mkdir disk && mount -t tmpfs -o size=16m tmpfs disk && echo mounted && exec sleep 600";
        let holder = ProcessBuilder::program("unshare")?
            .args(["--mount", "sh", "-c", script])
            .start()?;
        holder.wait_for_line("mounted")?;
        let path = format!("/proc/{}/cwd/disk", holder.pid()).into();
        Ok(Self { holder, path })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    pub(super) fn make_read_only(&self) -> anyhow::Result<()> {
        let pid = self.holder.pid().to_string();
        let mount = self.holder.directory().join("disk");
        let mount = mount.to_string_lossy();
        let arguments = [
            "--target",
            &pid,
            "--mount",
            "mount",
            "-o",
            "remount,ro",
            &mount,
        ];
        let mut remount = ProcessBuilder::program("nsenter")?
            .args(arguments)
            .start()?;
        ensure!(remount.wait()?.success(), "{:?}", remount.lines());
        Ok(())
    }

    pub(super) fn fill(&self) -> anyhow::Result<()> {
        let copied = io::copy(
            &mut io::repeat(1).take(u64::MAX),
            &mut File::create(self.path.join("filler"))?,
        );
        ensure!(copied.is_err_and(|error| error.kind() == io::ErrorKind::StorageFull));
        Ok(())
    }

    pub(super) fn free(&self) -> anyhow::Result<()> {
        Ok(fs::remove_file(self.path.join("filler"))?)
    }

    /// Returns the files whose paths end with `suffix`.
    pub(super) fn files(&self, suffix: &str) -> anyhow::Result<Vec<PathBuf>> {
        let mut files = files_below(&self.path)?;
        files.retain(|path| path.to_string_lossy().ends_with(suffix));
        files.sort();
        Ok(files)
    }

    /// Returns whether any file has exactly this content.
    pub(super) fn has(&self, content: &[u8]) -> anyhow::Result<bool> {
        Ok(self
            .files("")?
            .iter()
            .any(|path| fs::read(path).is_ok_and(|found| found == content)))
    }
}
