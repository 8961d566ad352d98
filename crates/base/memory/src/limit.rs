//! Determines the memory limit of the process.
//!
//! A container may have less memory than its host, and is killed if it exceeds its limit. The limit
//! comes from cgroups v1 or v2. Cgroups are nested, and the limits of all ancestors apply too.

use std::fs;
use std::path::{Path, PathBuf};

/// The lowest limit that applies to the process.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct MemoryLimit {
    pub(crate) bytes: u64,
    /// The directory of the cgroup that has the limit, or `None` if it is the machine's memory.
    group: Option<PathBuf>,
}

/// The mount point of the cgroup file system.
const CGROUP_ROOT: &str = "/sys/fs/cgroup";

/// Returns the memory available to the process, in bytes: the lowest cgroup limit or the machine's
/// total memory. Returns `None` if neither can be read.
pub fn limit() -> Option<u64> {
    MemoryLimit::read().map(|limit| limit.bytes)
}

/// Returns the lowest cgroup limit in bytes, or `None` if only the machine limits the process.
pub fn cgroup_limit() -> Option<u64> {
    MemoryLimit::of_cgroup().map(|limit| limit.bytes)
}

impl MemoryLimit {
    pub(crate) fn of_cgroup() -> Option<Self> {
        Self::read().filter(|limit| limit.group.is_some())
    }

    pub(crate) fn read() -> Option<Self> {
        let of_cgroup = fs::read_to_string("/proc/self/cgroup")
            .ok()
            .and_then(|groups| lowest_limit(&groups, Path::new(CGROUP_ROOT)));
        let of_machine =
            read_kib("/proc/meminfo", "MemTotal:").map(|bytes| Self { bytes, group: None });
        of_cgroup
            .into_iter()
            .chain(of_machine)
            .min_by_key(|limit| limit.bytes)
    }

    /// Returns the memory that counts against the limit and that the kernel cannot reclaim. A command
    /// that runs in the server's container shares its cgroup, so this includes other processes.
    pub(crate) fn used_bytes(&self) -> u64 {
        let of_group = self.group.as_ref().and_then(|group| {
            let text = fs::read_to_string(group.join("memory.stat")).ok()?;
            field(&text, "anon").or_else(|| field(&text, "total_rss"))
        });
        of_group
            .max(read_kib("/proc/self/status", "RssAnon:"))
            .unwrap_or(0)
    }
}

/// Returns the lowest limit of the cgroups listed in `groups`, which has the format of
/// /proc/PID/cgroup (`cgroups(7)`).
fn lowest_limit(groups: &str, root: &Path) -> Option<MemoryLimit> {
    let mut limits = Vec::new();
    for line in groups.lines() {
        let mut fields = line.splitn(3, ':').skip(1);
        let (Some(controllers), Some(path)) = (fields.next(), fields.next()) else {
            continue;
        };
        let (root, file) = if controllers.is_empty() {
            (root.to_owned(), "memory.max")
        } else if controllers.split(',').any(|name| name == "memory") {
            (root.join("memory"), "memory.limit_in_bytes")
        } else {
            continue;
        };
        // A container may see the host's path, while its own cgroup is mounted at the root.
        let groups = Path::new(path.trim_start_matches('/')).ancestors();
        limits.extend(groups.map(|group| root.join(group)).filter_map(|group| {
            Some(MemoryLimit {
                bytes: fs::read_to_string(group.join(file))
                    .ok()?
                    .trim()
                    .parse()
                    .ok()?,
                group: Some(group),
            })
        }));
    }
    limits.into_iter().min_by_key(|limit| limit.bytes)
}

/// Reads a field of a file in /proc, such as `MemTotal: 16 kB`, in bytes.
fn read_kib(path: &str, name: &str) -> Option<u64> {
    field(&fs::read_to_string(path).ok()?, name)?.checked_mul(1024)
}

/// Returns the number that follows `name` at the start of a line.
fn field(text: &str, name: &str) -> Option<u64> {
    text.lines().find_map(|line| {
        let mut words = line.split_whitespace();
        words.next().filter(|word| *word == name)?;
        words.next()?.parse().ok()
    })
}

#[cfg(test)]
mod tests {
    use tempfile::TempDir;

    use super::*;

    #[test]
    fn the_lowest_cgroup_limit_applies() {
        for (groups, files, expected) in [
            ("0::/a/b\n", &[("a/b/memory.max", "max\n")][..], None),
            (
                "0::/a/b\n",
                &[("a/b/memory.max", "52428800\n")],
                Some(52_428_800),
            ),
            (
                "0::/a/b\n",
                &[("a/b/memory.max", "900\n"), ("a/memory.max", "800\n")],
                Some(800),
            ),
            // In a container whose group looks like the root.
            ("0::/\n", &[("memory.max", "700\n")], Some(700)),
            (
                "9:cpu,cpuacct:/x\n4:memory:/docker/1\n0::/\n",
                &[
                    ("memory/docker/1/memory.limit_in_bytes", "600\n"),
                    ("memory/memory.limit_in_bytes", "9223372036854771712\n"),
                    ("cpu/x/memory.limit_in_bytes", "1\n"),
                ],
                Some(600),
            ),
            // The path is the host's, but the container's cgroup is mounted at the root.
            (
                "4:memory:/docker/1\n",
                &[("memory/memory.limit_in_bytes", "500\n")],
                Some(500),
            ),
            ("nonsense\n4:memory\n", &[], None),
        ] {
            let root = TempDir::new().unwrap();
            for (name, text) in files {
                let path = root.path().join(name);
                fs::create_dir_all(path.parent().unwrap()).unwrap();
                fs::write(path, text).unwrap();
            }
            let limit = lowest_limit(groups, root.path());
            assert_eq!(limit.map(|limit| limit.bytes), expected, "{groups}");
        }
    }

    #[test]
    fn total_memory_is_read_from_meminfo() {
        let text = "MemTotal:       24684956 kB\nMemFree: 1 kB\n";
        assert_eq!(field(text, "MemTotal:"), Some(24_684_956));
        assert_eq!(field("anon_thp 1\n", "anon"), None);
        assert!(limit().is_some_and(|limit| limit > 1 << 20));
    }
}
