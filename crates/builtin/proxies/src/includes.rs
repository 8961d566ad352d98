//! Lists the files that an include names, without leaving the configured paths.
//!
//! The proxy may see its directory at another place than this server does. So this module follows links itself,
//! and moves the absolute paths in links and includes to the place where the directory is here.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::fs::{self, Metadata};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use glob::{MatchOptions, Pattern};
use portolan_file_watch::FileStamp;
use portolan_file_watch::paths::{ListedFile, PathListing, is_absent, is_pattern};
use portolan_sites::paths::normalize;

use crate::MAX_FILES;
use crate::layout::ContainerPaths;

/// The files that one include names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct IncludeListing {
    /// The files, in the order in which the proxy reads them.
    pub(crate) files: Vec<Arc<str>>,
    pub(crate) fault: Option<IncludeFault>,
    /// Whether a directory could not be read, which proves nothing about its files.
    pub(crate) is_partial: bool,
}

/// The reason why an include does not give all the files that the proxy finds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum IncludeFault {
    /// The directory of a pattern does not exist.
    NoDirectory,
    /// The file does not exist.
    NoFile,
    /// The name of a file is not UTF-8.
    BadName,
    /// The include, or a link that it names, leads out of the configured paths.
    Outside,
}

/// Lists the includes below one configured path, and collects their files for the monitor.
#[derive(Debug)]
pub(crate) struct IncludeLister<'a> {
    /// The directories whose files may be read.
    allowed: &'a [PathBuf],
    /// The [home](crate::layout::Layout::home) of the proxy.
    home: &'a Path,
    /// Its paths in its container, if that is known.
    container: Option<&'a ContainerPaths>,
    found: BTreeMap<Arc<str>, io::Result<FileStamp>>,
    /// The directories in which files may appear.
    directories: BTreeSet<PathBuf>,
    is_truncated: bool,
}

/// The reason why a path leads to no file.
enum PathFailure {
    Absent,
    Outside,
    Unreadable,
}

/// The directories in which packages and images keep the configuration of a proxy.
const USUAL_HOMES: [&str; 8] = [
    "/etc/caddy",
    "/etc/nginx",
    "/config/nginx",
    "/data/nginx",
    "/usr/local/etc/nginx",
    "/usr/local/nginx/conf",
    "/usr/local/openresty/nginx/conf",
    "/opt/bitnami/nginx/conf",
];

/// The maximum number of links in one path, as on Linux.
const MAX_LINKS: usize = 40;

/// The maximum length of a path, as on Linux.
const MAX_PATH_LENGTH: usize = 4096;

/// The rules of both proxies for patterns: a wildcard does not match a leading dot.
pub(crate) const MATCH_OPTIONS: MatchOptions = MatchOptions {
    case_sensitive: true,
    require_literal_separator: true,
    require_literal_leading_dot: true,
};

impl IncludeListing {
    pub(crate) const EMPTY: Self = Self {
        files: Vec::new(),
        fault: None,
        is_partial: false,
    };

    /// Adds the files of an `earlier` listing that may still exist, or for which `is_expected_back` is true. Blocks.
    pub(crate) fn keep_files_of(
        &mut self,
        earlier: &Self,
        is_expected_back: impl Fn(&str) -> bool,
    ) {
        if self.files == earlier.files {
            return;
        }
        let listed: BTreeSet<_> = self.files.iter().collect();
        let is_kept = |file: &str| match fs::metadata(file) {
            Err(error) if is_absent(&error) => is_expected_back(file),
            _ => self.is_partial,
        };
        let kept: Vec<_> = earlier
            .files
            .iter()
            .filter(|file| !listed.contains(file) && is_kept(file))
            .cloned()
            .collect();
        if !kept.is_empty() {
            self.files.extend(kept);
            self.files.sort_unstable();
        }
    }
}

/// Returns the directories whose files may be read: each configured directory, and the directory of each
/// configured file. They appear as they are written, and with their links resolved. Blocks.
pub(crate) fn allowed_directories(paths: &[String]) -> Vec<PathBuf> {
    let mut allowed = Vec::new();
    for path in paths
        .iter()
        .filter_map(|path| std::path::absolute(path).ok())
    {
        for mut form in fs::canonicalize(&path)
            .into_iter()
            .chain([normalize(&path)])
        {
            if form.is_file() {
                form.pop();
            }
            allowed.push(form);
        }
    }
    allowed
}

impl<'a> IncludeLister<'a> {
    pub(crate) fn new(
        allowed: &'a [PathBuf],
        home: &'a Path,
        container: Option<&'a ContainerPaths>,
    ) -> Self {
        Self {
            allowed,
            home,
            container,
            found: BTreeMap::new(),
            directories: BTreeSet::new(),
            is_truncated: false,
        }
    }

    /// Lists the files that match an absolute pattern of the proxy. Blocks.
    pub(crate) fn list(&mut self, pattern: &Path) -> IncludeListing {
        let mut listing = IncludeListing::EMPTY;
        let Some(container) = self.container else {
            self.add_matches(pattern, &mut listing);
            return listing;
        };
        let pattern = normalize(pattern);
        let mounted = container.mounts.local_patterns(&pattern);
        for local in &mounted {
            if self.split(local).is_some() {
                self.add_matches(local, &mut listing);
            } else {
                listing.fault = Some(IncludeFault::Outside);
            }
        }
        if mounted.iter().any(|local| self.split(local).is_some()) {
            return listing;
        }

        // The image may have a copy of our files, or a volume may stand for our directory.
        let mut guessed = IncludeListing::EMPTY;
        match pattern.strip_prefix(&container.home) {
            Ok(rest) => self.add_matches(&self.home.join(rest), &mut guessed),
            Err(_) => self.add_matches(&pattern, &mut guessed),
        }
        if guessed.files.is_empty() {
            guessed.fault = listing.fault.or(Some(IncludeFault::NoFile));
        }
        guessed
    }

    /// Adds the files that match a pattern to `listing`.
    fn add_matches(&mut self, pattern: &Path, listing: &mut IncludeListing) {
        let Some((start, rest)) = self.locate(pattern) else {
            listing.fault = Some(IncludeFault::Outside);
            return;
        };
        // Each match is a directory as the proxy knows it, and the one that this leads to.
        let mut matches = vec![(start.clone(), start)];
        let mut parts = rest.iter().peekable();
        while let Some(part) = parts.next() {
            let is_last = parts.peek().is_none();
            for (written, directory) in std::mem::take(&mut matches) {
                let Some(names) = self.matching_names(&directory, part) else {
                    listing.is_partial = true;
                    continue;
                };
                for name in names {
                    let Ok(name) = name.into_string() else {
                        listing.fault = listing.fault.max(Some(IncludeFault::BadName));
                        continue;
                    };
                    match self.enter(&directory, &name, &mut 0) {
                        Ok((path, metadata)) if is_last && metadata.is_file() => {
                            let file = self.add_file(written.join(name), path, metadata);
                            listing.files.extend(file);
                        }
                        Ok((path, metadata)) if metadata.is_dir() && matches.len() < MAX_FILES => {
                            matches.push((written.join(name), path));
                        }
                        Ok(_) => {}
                        Err(PathFailure::Absent) if has_wildcard(part) => {}
                        Err(PathFailure::Absent) if has_wildcard(rest.as_os_str()) => {
                            listing.fault = listing.fault.max(Some(IncludeFault::NoDirectory));
                        }
                        Err(PathFailure::Absent) => listing.fault = Some(IncludeFault::NoFile),
                        Err(PathFailure::Outside) => listing.fault = Some(IncludeFault::Outside),
                        Err(PathFailure::Unreadable) => listing.is_partial = true,
                    }
                }
            }
        }
    }

    /// Returns whether a file that has not been found is certain not to be included.
    pub(crate) fn is_complete(&self) -> bool {
        !self.is_truncated && self.found.values().all(Result::is_ok)
    }

    /// Returns the files of all includes, for the monitor.
    pub(crate) fn finish(self) -> PathListing {
        let complete = self.is_complete();
        let listed = |(path, stamp)| ListedFile { path, stamp };
        PathListing::Files {
            found: self.found.into_iter().map(listed).collect(),
            below: self.directories.into_iter().collect(),
            complete,
            truncated: self.is_truncated,
        }
    }

    /// Splits an absolute path of the proxy into an allowed directory and the rest.
    fn locate(&self, path: &Path) -> Option<(PathBuf, PathBuf)> {
        if path.as_os_str().len() > MAX_PATH_LENGTH {
            return None;
        }
        let path = normalize(path);
        self.split(&path).or_else(|| {
            let moved = self.home.join(self.part_in_home(&path)?);
            self.split(&normalize(&moved))
        })
    }

    fn split(&self, path: &Path) -> Option<(PathBuf, PathBuf)> {
        self.allowed.iter().find_map(|directory| {
            let rest = path.strip_prefix(directory).ok()?;
            Some((directory.clone(), rest.to_owned()))
        })
    }

    /// Returns the part of an absolute path that follows the proxy's name for its home, if it is in there.
    fn part_in_home<'p>(&self, path: &'p Path) -> Option<&'p Path> {
        let usual = USUAL_HOMES
            .iter()
            .find_map(|home| path.strip_prefix(home).ok());
        let directory = path.parent()?;
        let is_in_place = USUAL_HOMES.iter().any(|home| self.home == Path::new(home));
        if usual.is_some() || is_in_place || directory.exists() {
            return usual;
        }
        // Another home shows only in that the path ends with subdirectories that ours has.
        let home = directory.ancestors().skip(1).find(|home| {
            let rest = directory.strip_prefix(home);
            rest.is_ok_and(|rest| self.home.join(rest).is_dir())
        })?;
        path.strip_prefix(home).ok()
    }

    /// Returns the names in `directory` that match one part of a pattern, or `None` if it cannot be read.
    fn matching_names(&mut self, directory: &Path, part: &OsStr) -> Option<Vec<OsString>> {
        let part = part.to_str().unwrap_or_default();
        if !self.directories.contains(directory) {
            self.directories.insert(directory.to_owned());
        }
        let pattern = match Pattern::new(part) {
            Ok(pattern) if is_pattern(part) => pattern,
            _ => return Some(vec![part.into()]),
        };
        let entries = match fs::read_dir(directory) {
            Ok(entries) => entries,
            Err(error) if is_absent(&error) => return Some(Vec::new()),
            Err(error) => {
                self.add_unreadable(directory, error);
                return None;
            }
        };
        let mut names: Vec<_> = entries
            .filter_map(|entry| Some(entry.ok()?.file_name()))
            .filter(|name| pattern.matches_with(&name.to_string_lossy(), MATCH_OPTIONS))
            .collect();
        names.sort_unstable();
        Some(names)
    }

    /// Returns the entry `name` of an allowed directory, or the place that it links to. `links` counts the
    /// links on the way.
    fn enter(
        &mut self,
        directory: &Path,
        name: impl AsRef<Path>,
        links: &mut usize,
    ) -> Result<(PathBuf, Metadata), PathFailure> {
        let path = directory.join(name);
        let metadata = match fs::symlink_metadata(&path) {
            Ok(metadata) if metadata.is_symlink() => metadata,
            Ok(metadata) => return Ok((path, metadata)),
            Err(error) if is_absent(&error) => return Err(PathFailure::Absent),
            Err(error) if error.kind() == io::ErrorKind::InvalidFilename => {
                return Err(PathFailure::Absent);
            }
            Err(error) => {
                self.add_unreadable(directory, error);
                return Err(PathFailure::Unreadable);
            }
        };
        *links += 1;
        let target = match fs::read_link(&path) {
            Ok(target) if *links <= MAX_LINKS => target,
            _ => return Err(PathFailure::Absent),
        };
        let target = self
            .container
            .and_then(|container| container.mounts.local_path(&target))
            .unwrap_or_else(|| directory.join(target));
        let (start, rest) = self.locate(&target).ok_or(PathFailure::Outside)?;
        let mut reached = (start, metadata);
        for part in rest.parent().into_iter().flatten() {
            reached = match self.enter(&reached.0, part, links) {
                // A link outlasts the file of a deleted site, but hardly its directory.
                Err(PathFailure::Absent) => return Err(PathFailure::Outside),
                entered => entered?,
            };
        }
        if let Some(name) = rest.file_name() {
            reached = self.enter(&reached.0, name, links)?;
        }
        Ok(reached)
    }

    /// Adds the file at `target`, which the proxy knows as `written`. Returns the path by which it is read.
    fn add_file(
        &mut self,
        written: PathBuf,
        target: PathBuf,
        metadata: Metadata,
    ) -> Option<Arc<str>> {
        // A link that also works here is kept: in a `ConfigMap`, its target changes with each version.
        let stamp = FileStamp::from(metadata);
        let works_here = || fs::metadata(&written).is_ok_and(|own| FileStamp::from(own) == stamp);
        let path = if written == target || works_here() {
            written
        } else {
            target
        };
        let path: Arc<str> = path.to_str()?.into();
        if self.found.len() >= MAX_FILES && !self.found.contains_key(&path) {
            self.is_truncated = true;
            return None;
        }
        self.found.insert(Arc::clone(&path), Ok(stamp));
        Some(path)
    }

    fn add_unreadable(&mut self, directory: &Path, error: io::Error) {
        self.found
            .insert(directory.to_string_lossy().into(), Err(error));
    }
}

fn has_wildcard(text: &OsStr) -> bool {
    text.to_str().is_some_and(is_pattern)
}
