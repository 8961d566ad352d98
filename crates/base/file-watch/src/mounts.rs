//! Detects a file that is bind-mounted on its own and whose source has been replaced.
//!
//! Such a mount keeps the old inode, so the process never sees the new content.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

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
    let table = portolan_text::file::read("/proc/self/mountinfo", MAX_MOUNT_TABLE);
    match (table, fs::canonicalize(path)) {
        (Ok(table), Ok(path)) => {
            has_deleted_source(&String::from_utf8_lossy(&table), &path.to_string_lossy())
        }
        _ => false,
    }
}

/// Returns whether the source of `mount_point` is marked as deleted in `table`, which has the
/// format of `proc_pid_mountinfo(5)`.
fn has_deleted_source(table: &str, mount_point: &str) -> bool {
    let escaped = mount_point
        .replace('\\', r"\134")
        .replace(' ', r"\040")
        .replace('\t', r"\011")
        .replace('\n', r"\012");
    table.lines().any(|line| {
        let mut fields = line.split(' ').skip(3);
        fields.next().is_some_and(|it| it.ends_with("//deleted")) && fields.next() == Some(&escaped)
    })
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
