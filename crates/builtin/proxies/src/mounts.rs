//! Translates between the paths that a proxy sees in its container, and those that this server sees.

use std::path::{Path, PathBuf};

use glob::Pattern;
use portolan_sites::ContainerMount;
use portolan_sites::paths::on_host;
use serde::{Deserialize, Serialize};

use crate::includes::MATCH_OPTIONS;

/// The mounts of a proxy's container, and those of this server's own if it has one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MountMap {
    pub(crate) proxy: Vec<ContainerMount>,
    pub(crate) own: Vec<ContainerMount>,
}

impl MountMap {
    /// Returns this server's path for a path of the proxy, unless that belongs to the proxy's image.
    pub(crate) fn local_path(&self, path: &Path) -> Option<PathBuf> {
        ContainerMount::host_path(&self.proxy, path).map(|path| self.local_of_host(path))
    }

    /// Returns the proxy's path for a path of this server, if the proxy sees it.
    pub(crate) fn proxy_path(&self, path: &Path) -> Option<PathBuf> {
        ContainerMount::container_path(&self.proxy, &on_host(&self.own, path))
    }

    /// Returns this server's patterns for a pattern of the proxy. There are several if the proxy mounts single files
    /// or directories that it matches.
    pub(crate) fn local_patterns(&self, pattern: &Path) -> Vec<PathBuf> {
        let matched_mounts = self
            .proxy
            .iter()
            .filter(|mount| !pattern.starts_with(&mount.destination))
            .filter_map(|mount| {
                let mut parts = pattern.iter();
                let is_match = mount.destination.iter().all(|name| {
                    let part = parts
                        .next()
                        .and_then(|part| Pattern::new(part.to_str()?).ok());
                    part.is_some_and(|part| part.matches_path_with(Path::new(name), MATCH_OPTIONS))
                });
                is_match.then(|| self.local_of_host(mount.source.iter().chain(parts).collect()))
            });
        self.local_path(pattern)
            .into_iter()
            .chain(matched_mounts)
            .collect()
    }

    fn local_of_host(&self, path: PathBuf) -> PathBuf {
        ContainerMount::container_path(&self.own, &path).unwrap_or(path)
    }
}
