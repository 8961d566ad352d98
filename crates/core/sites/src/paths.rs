//! Compares the paths of containers and of the host, as text. Links are not followed.

use std::path::{Component, Path, PathBuf};

use crate::container::ContainerMount;

/// Returns the path on the host for a path of this server, whose container has the mounts `own`.
pub fn on_host(own: &[ContainerMount], path: &Path) -> PathBuf {
    ContainerMount::host_path(own, path).unwrap_or_else(|| path.to_owned())
}

/// Returns whether one of two paths contains the other.
pub fn overlaps(one: &Path, other: &Path) -> bool {
    one.starts_with(other) || other.starts_with(one)
}

/// Returns a path from the root, without `.` and `..`.
pub fn normalize(path: &Path) -> PathBuf {
    let mut normal = PathBuf::from("/");
    for component in path.components() {
        match component {
            Component::Normal(name) => normal.push(name),
            Component::ParentDir => drop(normal.pop()),
            Component::Prefix(_) | Component::RootDir | Component::CurDir => {}
        }
    }
    normal
}
