//! Determines which files and directories to watch so that any change to a configured path is
//! noticed.
//!
//! Watching a file is not enough: it may be replaced, be reached through symbolic links that are
//! replaced (a Kubernetes `ConfigMap` swaps the link `..data`), or not exist yet. Watching its
//! directory is not enough either: a bind-mounted file (`docker run -v hosts:/etc/hosts`) changes
//! without any event in the directory where it appears. So a path is resolved component by
//! component, and the watches cover each directory that contains a link on the way, the last
//! directory that exists, and the file itself.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ffi::{OsStr, OsString};
use std::fs;
use std::fs::Metadata;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Component, Path, PathBuf};

use crate::paths::{PathListing, is_pattern, matches, pattern_base};

/// The files and directories to watch. Each has its device and inode, because a replacement at the
/// same path needs a new watch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct WatchPaths(BTreeMap<PathBuf, WatchedPath>);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct WatchedPath {
    identity: (u64, u64),
    /// The entries of a directory whose changes matter.
    names: BTreeSet<OsString>,
}

/// The name that stands for all entries of a directory. No file can have it.
pub(crate) const ANY_NAME: &str = "/";

impl WatchPaths {
    /// Adds the paths that the configured `path` depends on, given its current listing.
    pub(crate) fn add_configured(&mut self, path: &str, listing: &PathListing) {
        if is_pattern(path) {
            self.add_resolved(&pattern_base(path));
            self.add_wildcard_directories(path);
        } else {
            self.add_resolved(Path::new(path));
        }
        if let PathListing::Files { found, below, .. } = listing {
            let files = found.iter().map(|file| Path::new(&*file.path));
            for path in below.iter().map(PathBuf::as_path).chain(files) {
                if self.0.len() >= MAX_WATCH_PATHS {
                    return;
                }
                self.add_resolved(path);
            }
        }
    }

    /// Returns the paths to watch, in sorted order.
    pub(crate) fn paths(&self) -> impl Iterator<Item = &Path> {
        self.0.keys().map(PathBuf::as_path)
    }

    /// Returns the entries of a watched directory whose changes matter, which may include
    /// [`ANY_NAME`].
    pub(crate) fn names(&self, directory: &Path) -> impl Iterator<Item = &OsStr> {
        self.0
            .get(directory)
            .into_iter()
            .flat_map(|watched| &watched.names)
            .map(OsString::as_os_str)
    }

    /// Adds the paths that `path` depends on, resolving it from the root and following symbolic
    /// links as the kernel does.
    pub(crate) fn add_resolved(&mut self, path: &Path) {
        let Ok(path) = std::path::absolute(path) else {
            return;
        };
        let mut rest: VecDeque<OsString> = path.components().filter_map(step).collect();
        // `at` is always a directory with no symbolic link in its own path.
        let mut at = PathBuf::from("/");
        let mut links = 0;
        while let Some(next) = rest.pop_front() {
            if next == ".." {
                at.pop();
                continue;
            }
            let child = at.join(&next);
            let Ok(metadata) = fs::symlink_metadata(&child) else {
                // The rest of the path can only appear through a change in this directory.
                self.add(&at, &next);
                return;
            };
            if metadata.is_symlink() {
                self.add(&at, &next);
                links += 1;
                let Ok(target) = fs::read_link(&child) else {
                    return;
                };
                if links > MAX_LINKS {
                    return;
                }
                if target.is_absolute() {
                    at = PathBuf::from("/");
                }
                for component in target.components().rev().filter_map(step) {
                    rest.push_front(component);
                }
            } else if metadata.is_dir() {
                at = child;
            } else {
                self.add(&at, &next);
                self.insert(child, &metadata);
                return;
            }
        }
        // The path is a directory: watch its entries, and its own entry in its parent.
        self.add(&at, ANY_NAME.as_ref());
        if let Some((parent, name)) = at.parent().zip(at.file_name()) {
            self.add(parent, name);
        }
    }

    /// Adds the directories that the wildcard components of a pattern match.
    fn add_wildcard_directories(&mut self, path: &str) {
        let components: Vec<Component<'_>> = Path::new(path).components().collect();
        for end in 1..components.len() {
            let prefix: PathBuf = components.iter().take(end).collect();
            let Some(prefix) = prefix.to_str().filter(|prefix| is_pattern(prefix)) else {
                continue;
            };
            let Ok(matches) = matches(prefix) else {
                return;
            };
            for directory in matches.flatten().filter(|path| path.is_dir()) {
                self.add_resolved(&directory);
                if self.0.len() >= MAX_WATCH_PATHS {
                    return;
                }
            }
        }
    }

    /// Watches the entry `name` of `directory`.
    fn add(&mut self, directory: &Path, name: &OsStr) {
        if let Ok(metadata) = fs::metadata(directory) {
            self.insert(directory.to_owned(), &metadata);
        }
        if let Some(point) = self.0.get_mut(directory)
            && !point.names.contains(OsStr::new(ANY_NAME))
        {
            point.names.insert(name.to_owned());
        }
    }

    /// Adds a path, unless the limit has been reached.
    fn insert(&mut self, path: PathBuf, metadata: &Metadata) {
        if self.0.len() < MAX_WATCH_PATHS {
            self.0.entry(path).or_default().identity = (metadata.dev(), metadata.ino());
        }
    }
}

/// Returns the name of a path component, or `None` if it does not change the directory during
/// resolution.
fn step(component: Component<'_>) -> Option<OsString> {
    match component {
        Component::Normal(name) => Some(name.to_owned()),
        Component::ParentDir => Some(OsString::from("..")),
        Component::RootDir | Component::CurDir | Component::Prefix(_) => None,
    }
}

/// The maximum number of symbolic links in one path, as on Linux; see `path_resolution(7)`.
const MAX_LINKS: usize = 40;

/// The maximum number of paths that one directive watches; polling finds the changes to any others.
/// Linux allows each user at least 8192 watches.
const MAX_WATCH_PATHS: usize = 1024;

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use tempfile::TempDir;

    use super::*;
    use crate::paths;
    use crate::paths::FileSelectionRules;

    #[test]
    fn a_file_is_watched_with_its_directory() {
        let dir = TempDir::new().unwrap();
        fs::write(dir.path().join("hosts"), "").unwrap();
        assert_eq!(watched_paths(&dir, "hosts"), ["", "hosts"]);
    }

    #[test]
    fn the_last_existing_directory_of_a_missing_path_is_watched() {
        let dir = TempDir::new().unwrap();
        fs::create_dir(dir.path().join("a")).unwrap();
        assert_eq!(watched_paths(&dir, "a/b/c/hosts"), ["a"]);
    }

    #[test]
    fn the_directory_of_each_symlink_is_watched() {
        let dir = TempDir::new().unwrap();
        fs::create_dir_all(dir.path().join("config/..v1")).unwrap();
        fs::write(dir.path().join("config/..v1/hosts"), "").unwrap();
        symlink("..v1", dir.path().join("config/..data")).unwrap();
        symlink("..data/hosts", dir.path().join("config/hosts")).unwrap();
        symlink(
            dir.path().join("config/hosts"),
            dir.path().join("elsewhere"),
        )
        .unwrap();
        assert_eq!(
            watched_paths(&dir, "elsewhere"),
            ["", "config", "config/..v1", "config/..v1/hosts"]
        );
    }

    #[test]
    fn a_symlink_loop_ends_the_resolution() {
        let dir = TempDir::new().unwrap();
        symlink("b", dir.path().join("a")).unwrap();
        symlink("a", dir.path().join("b")).unwrap();
        assert_eq!(watched_paths(&dir, "a"), [""]);
    }

    #[test]
    fn a_pattern_is_watched_wherever_it_can_gain_a_match() {
        let dir = TempDir::new().unwrap();
        for site in ["one", "two"] {
            fs::create_dir(dir.path().join(site)).unwrap();
        }
        fs::write(dir.path().join("one/a.hosts"), "").unwrap();
        assert_eq!(
            watched_paths(&dir, "*/*.hosts"),
            ["", "one", "one/a.hosts", "two"]
        );
    }

    /// Returns the paths below `dir` that are watched for the path `tail`.
    fn watched_paths(dir: &TempDir, tail: &str) -> Vec<String> {
        let root = dir.path().canonicalize().unwrap();
        let path = format!("{}/{tail}", root.display());
        let mut points = WatchPaths::default();
        points.add_configured(&path, &paths::list(&path, &FileSelectionRules::ANY));
        points
            .paths()
            .filter_map(|watched| watched.strip_prefix(&root).ok())
            .map(|watched| watched.to_str().unwrap().to_owned())
            .collect()
    }
}
