//! Finds and describes stored files that belong to another user.

use std::path::{Path, PathBuf};

use rustix::fs::{Access, access};
use rustix::io::Errno;
use rustix::process::{getegid, geteuid};

use crate::location::SYSTEM_DIRECTORY;

/// Returns whether the permissions keep this process from reading or writing `path`.
pub(crate) fn is_denied(path: &Path) -> bool {
    access(path, Access::READ_OK | Access::WRITE_OK) == Err(Errno::ACCESS)
}

/// Returns an entry of `directory` that [is denied](is_denied).
pub(crate) fn denied_entry(directory: &Path) -> Option<PathBuf> {
    directory
        .read_dir()
        .ok()?
        .flatten()
        .map(|entry| entry.path())
        .find(|path| is_denied(path))
}

/// Returns the advice for giving the state directory `root` to the user of this process.
pub(crate) fn remedy(root: &Path) -> String {
    let uid = geteuid().as_raw();
    let gid = getegid().as_raw();
    let absolute = root
        .canonicalize()
        .or_else(|_| std::path::absolute(root))
        .unwrap_or_else(|_| root.to_owned());
    let mut path = absolute.display().to_string();
    if path.contains(|it: char| !it.is_alphanumeric() && !"/._-".contains(it)) {
        path = format!("'{}'", path.replace('\'', r"'\''"));
    }
    let command = match root.try_exists() {
        Ok(true) => format!("chown -R {uid}:{gid} {path}"),
        Ok(false) => format!("install -d -o {uid} -g {gid} {path}"),
        Err(_) => {
            return format!(
                "Let user {uid} enter the directories above {path}, and restart the server."
            );
        }
    };
    let in_container = if root == Path::new(SYSTEM_DIRECTORY) {
        " (for a container, put this before it: docker run --rm --volumes-from CONTAINER busybox)"
    } else {
        ""
    };
    format!("Run this as root, and restart the server: {command}{in_container}")
}
