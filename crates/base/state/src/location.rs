//! Chooses the path of the state directory.

use std::cmp::Reverse;
use std::env;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use crate::settings_file::SettingsDatabase;
use crate::store::FILE_NAME;

/// The state directory of the container image, and the parent of root's default ones.
pub(crate) const SYSTEM_DIRECTORY: &str = "/var/lib/portolan";

/// Returns the state directory of a server on the DNS `port`, or `None` if it stores nothing.
pub(crate) fn choose(
    variable: impl Fn(&str) -> Option<PathBuf>,
    uid: u32,
    port: u16,
) -> Option<PathBuf> {
    if let Some(list) = variable("STATE_DIRECTORY") {
        // systemd joins the paths with colons if a unit has several.
        return env::split_paths(&list).find(|path| !path.is_empty());
    }
    if uid == 0 {
        return Some(Path::new(SYSTEM_DIRECTORY).join(port.to_string()));
    }
    // The XDG Base Directory Specification says to ignore relative paths.
    let absolute = |name| variable(name).filter(|path| path.is_absolute());
    // A service's user often has no home, or has inherited that of root.
    let home = absolute("HOME").filter(|home| home.metadata().is_ok_and(|it| it.uid() == uid));
    let base = absolute("XDG_STATE_HOME").or_else(|| Some(home?.join(".local/state")))?;
    Some(base.join(format!("portolan/{port}")))
}

/// Returns the default directories of other ports that have settings, the latest first. There are none
/// if the operator has chosen the directory `own`. This blocks.
pub fn directories_of_other_ports(own: &Path) -> impl Iterator<Item = (u16, PathBuf)> {
    let mut found = Vec::new();
    if env::var_os("STATE_DIRECTORY").is_none()
        && let Some(parent) = own.parent()
        && let Ok(entries) = parent.read_dir()
    {
        for entry in entries.flatten() {
            if let Some(name) = entry.file_name().to_str()
                && let Ok(port) = name.parse()
            {
                found.push((port, entry.path()));
            }
        }
    }
    found.sort_by_cached_key(|(_, path)| {
        Reverse(path.metadata().ok().map(|metadata| metadata.mtime()))
    });
    found
        .into_iter()
        .filter(move |(_, path)| path != own && has_settings(path))
}

fn has_settings(directory: &Path) -> bool {
    let mut has_any = false;
    let copy = SettingsDatabase::open_copy(&directory.join(FILE_NAME));
    copy.and_then(|copy| copy.read(|_| has_any = true)).is_ok() && has_any
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_variable_wins_and_the_default_depends_on_the_user_and_the_port() {
        for (name, value, uid, expected) in [
            ("STATE_DIRECTORY", "/a", 0, Some("/a")),
            ("STATE_DIRECTORY", ":/a:/b", 7, Some("/a")),
            ("STATE_DIRECTORY", "", 0, None),
            ("XDG_STATE_HOME", "/a", 0, Some("/var/lib/portolan/53")),
            ("XDG_STATE_HOME", "/a", 7, Some("/a/portolan/53")),
            ("XDG_STATE_HOME", "a", 7, None),
            ("HOME", "/", 7, None),
        ] {
            let path = choose(|it| (it == name).then(|| value.into()), uid, 53);
            assert_eq!(path, expected.map(PathBuf::from), "{name}={value}");
        }
    }
}
