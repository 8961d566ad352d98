//! A memory limit that can change while a server runs.

use std::path::{Path, PathBuf};
use std::{fs, io, process};

use portolan_testkit::program::require_root;

/// A cgroup of version 1 or 2. It can be removed only after its processes have ended.
pub(crate) struct MemoryGroup {
    directory: PathBuf,
    limit_file: &'static str,
}

impl MemoryGroup {
    pub(crate) fn new(bytes: usize) -> anyhow::Result<Self> {
        require_root()?;
        let groups = fs::read_to_string("/proc/self/cgroup")?;
        let own = groups.lines().find_map(|line| line.split_once(":memory:"));
        let (parent, limit_file) = match own {
            Some((_, path)) => (
                format!("/sys/fs/cgroup/memory{path}"),
                "memory.limit_in_bytes",
            ),
            None => ("/sys/fs/cgroup".to_owned(), "memory.max"),
        };
        let directory = Path::new(&parent).join(format!("portolan-test-{}", process::id()));
        fs::create_dir(&directory)?;
        let group = Self {
            directory,
            limit_file,
        };
        group.set_limit(bytes)?;
        Ok(group)
    }

    pub(crate) fn add(&self, pid: u32) -> io::Result<()> {
        fs::write(self.directory.join("cgroup.procs"), pid.to_string())
    }

    pub(crate) fn set_limit(&self, bytes: usize) -> io::Result<()> {
        fs::write(self.directory.join(self.limit_file), bytes.to_string())
    }
}

impl Drop for MemoryGroup {
    fn drop(&mut self) {
        drop(fs::remove_dir(&self.directory));
    }
}
