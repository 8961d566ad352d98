//! Reads the mount table, and detects a file that is bind-mounted on its own and whose source has been replaced.
//!
//! Such a mount keeps the old inode, so the process never sees the new content.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

/// A line of the mount table.
#[derive(Debug)]
pub struct Mount {
    /// The number by which the kernel knows the mount.
    pub id: u64,
    /// The path of the source within its file system, which need not be the path on the host.
    pub root: String,
    /// The path at which this process sees it.
    pub point: PathBuf,
}

/// The maximum number of bytes that are read from the mount table.
const MAX_MOUNT_TABLE: u64 = 16 << 20;

/// Returns whether `path` is a bind mount of a file that has since been replaced or deleted. Blocks
/// the thread.
pub fn is_stale_mount(path: &Path) -> bool {
    // The link count alone is not proof: it can also be 0 in the middle of an ordinary rename,
    // and on file systems that do not count links.
    if !fs::metadata(path).is_ok_and(|it| it.is_file() && it.nlink() == 0) {
        return false;
    }
    fs::canonicalize(path).is_ok_and(|path| has_deleted_source(&read_mount_table(), &path))
}

/// Returns the mount table of this process, which is empty if it cannot be read. Blocks the thread.
pub fn read_mount_table() -> String {
    let table = portolan_text::file::read("/proc/self/mountinfo", MAX_MOUNT_TABLE);
    String::from_utf8_lossy(&table.unwrap_or_default()).into_owned()
}

impl Mount {
    /// Parses a table in the format of `proc_pid_mountinfo(5)`.
    pub fn parse_table(table: &str) -> Vec<Self> {
        let parse = |line: &str| {
            let mut fields = line.split(' ');
            Some(Self {
                id: fields.next()?.parse().ok()?,
                root: fields.nth(2)?.to_owned(),
                point: unescape(fields.next()?).into(),
            })
        };
        table.lines().filter_map(parse).collect()
    }

    /// Returns whether the table marks the source as deleted.
    pub fn has_deleted_source(&self) -> bool {
        self.root.ends_with("//deleted")
    }
}

fn has_deleted_source(table: &str, mount_point: impl AsRef<Path>) -> bool {
    Mount::parse_table(table)
        .iter()
        .any(|mount| mount.point == mount_point.as_ref() && mount.has_deleted_source())
}

fn unescape(field: &str) -> String {
    field
        .replace(r"\040", " ")
        .replace(r"\011", "\t")
        .replace(r"\012", "\n")
        .replace(r"\134", r"\")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_mount_whose_source_is_deleted_is_stale() {
        let table = "71 48 254:0 /srv/lan//deleted /etc/my\\040hosts rw - ext4 /dev/vda rw\n\
                     72 48 254:0 /srv/db /etc/db rw - ext4 /dev/vda rw\n";
        assert!(has_deleted_source(table, "/etc/my hosts"));
        assert!(!has_deleted_source(table, "/etc/db"));
        assert!(!has_deleted_source(table, "/etc/hosts"));
    }
}
