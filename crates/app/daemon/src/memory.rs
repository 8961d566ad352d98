//! Determines the memory limit of the process.
//!
//! A container may have less memory than its host, and is killed if it exceeds its limit. The limit
//! comes from cgroups v1 or v2. Cgroups are nested, and the limits of all ancestors apply too.

use std::fs;
use std::path::Path;

/// The mount point of the cgroup file system.
const CGROUP_ROOT: &str = "/sys/fs/cgroup";

/// Returns the memory available to the process, in bytes: the lowest cgroup limit or the machine's
/// total memory. Returns `None` if neither can be read.
pub(crate) fn limit() -> Option<u64> {
    let cgroup_bytes = fs::read_to_string("/proc/self/cgroup")
        .ok()
        .and_then(|groups| cgroup_limit(&groups, Path::new(CGROUP_ROOT)));
    let machine_bytes = fs::read_to_string("/proc/meminfo")
        .ok()
        .and_then(|text| total_memory(&text));
    cgroup_bytes.into_iter().chain(machine_bytes).min()
}

/// Returns the lowest limit of the cgroups listed in `groups`, which has the format of
/// /proc/PID/cgroup (`cgroups(7)`).
fn cgroup_limit(groups: &str, root: &Path) -> Option<u64> {
    let mut lowest: Option<u64> = None;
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
        let group = Path::new(path.trim_start_matches('/'));
        for group in group.ancestors() {
            let limit = fs::read_to_string(root.join(group).join(file))
                .ok()
                .and_then(|text| text.trim().parse().ok());
            lowest = lowest.into_iter().chain(limit).min();
        }
    }
    lowest
}

/// Parses the machine's total memory in bytes from the text of /proc/meminfo.
fn total_memory(text: &str) -> Option<u64> {
    let line = text
        .lines()
        .find_map(|line| line.strip_prefix("MemTotal:"))?;
    let kib: u64 = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
    kib.checked_mul(1024)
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
            assert_eq!(cgroup_limit(groups, root.path()), expected, "{groups}");
        }
    }

    #[test]
    fn total_memory_is_read_from_meminfo() {
        let text = "MemTotal:       24684956 kB\nMemFree: 1 kB\n";
        assert_eq!(total_memory(text), Some(24_684_956 * 1024));
        assert_eq!(total_memory("MemFree: 1 kB\n"), None);
        assert!(limit().is_some_and(|limit| limit > 1 << 20));
    }
}
