//! Lists the files that a path currently refers to: a file, the files of a directory, or the
//! matches of a pattern.
//!
//! Each scan does this again, so a path may appear late or change from a file into a directory.
//! This module only calls `stat` and reads directories.

use std::ffi::OsStr;
use std::io::ErrorKind;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use crate::FileStamp;

/// The result of listing the files that a configured path refers to.
#[derive(Debug)]
pub enum PathListing {
    /// The path exists and refers to these files.
    Files {
        /// The files, sorted by name.
        found: Vec<ListedFile>,
        /// The subdirectories that were searched, in which files may appear later.
        below: Vec<PathBuf>,
        /// Whether the listing is exhaustive, apart from unreadable directories, which are included
        /// in `found`. A file that is missing from an incomplete listing may still exist.
        complete: bool,
        /// Whether files were left out because there are more than `max_files`.
        truncated: bool,
    },
    /// The file, the directory or the base directory of the pattern does not exist.
    Missing,
    /// The path exists but cannot be listed.
    Unreadable(io::Error),
}

/// The rules that select files from a directory or from the matches of a pattern. A path that names
/// a file directly is always selected.
#[derive(Clone, Copy, Debug)]
pub struct FileSelectionRules {
    /// The allowed extensions. An empty list allows any.
    pub extensions: &'static [&'static str],
    /// The file names to skip.
    pub excluded: &'static [&'static str],
    /// The maximum number of files. The first ones by name are selected.
    pub max_files: usize,
    /// The treatment of a path that is a directory.
    pub directories: DirectoryScanMode,
}

/// The treatment of a configured path that is a directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DirectoryScanMode {
    /// Read the files directly in the directory.
    Files,
    /// Read the files in the directory and its subdirectories.
    Tree,
    /// Report an error, because the path must be a file.
    Refused,
}

/// The entries collected from a directory or a glob pattern, before the `FileSelectionRules` rules are
/// applied.
#[derive(Debug)]
struct PathListingBuilder {
    /// The paths that may be selected.
    candidates: Vec<PathBuf>,
    /// The subdirectories that were searched.
    below: Vec<PathBuf>,
    /// The directories that could not be read.
    failed: Vec<ListedFile>,
    /// Whether all entries could be read.
    complete: bool,
    /// Whether directory entries were left out because of the limit on files.
    truncated: bool,
}

/// A file found by listing a path, with its metadata.
#[derive(Debug)]
pub struct ListedFile {
    /// The path as configured, or joined to the configured directory.
    pub path: Arc<str>,
    /// The result of `stat`.
    pub stamp: io::Result<FileStamp>,
}

/// Lists the files that `path` refers to.
pub fn list(path: &str, selection: &FileSelectionRules) -> PathListing {
    match fs::metadata(path) {
        Ok(metadata) if metadata.is_dir() => list_directory(path, selection),
        // `hosts /dev/null { ... }` is the usual way to serve only inline lines.
        Ok(_) if path == NULL_DEVICE && selection.directories == DirectoryScanMode::Files => {
            PathListingBuilder::new().listing(selection)
        }
        Ok(metadata) => PathListing::Files {
            found: vec![ListedFile {
                path: path.into(),
                stamp: FileStamp::of_regular_file(metadata),
            }],
            below: Vec::new(),
            complete: true,
            truncated: false,
        },
        Err(error) if is_absent(&error) && is_pattern(path) => list_matches(path, selection),
        Err(error) if is_absent(&error) => PathListing::Missing,
        Err(error) => PathListing::Unreadable(error),
    }
}

/// Returns the directory in which a pattern starts: its components before the first one with a
/// wildcard.
pub(crate) fn pattern_base(path: &str) -> PathBuf {
    let base: PathBuf = Path::new(path)
        .components()
        .take_while(|component| !component.as_os_str().to_str().is_some_and(is_pattern))
        .collect();
    if base.is_empty() {
        return PathBuf::from(".");
    }
    base
}

/// Returns whether a path contains a wildcard.
pub fn is_pattern(path: &str) -> bool {
    path.contains(['*', '?', '['])
}

/// Expands a pattern as a shell does: wildcards match neither a slash nor a leading dot.
pub(crate) fn matches(
    pattern: &str,
) -> Result<impl Iterator<Item = glob::GlobResult>, glob::PatternError> {
    // The `glob` crate's own rule for leading dots would skip names that the pattern spells with
    // their dot, and panics on names that are not UTF-8.
    let options = glob::MatchOptions {
        case_sensitive: true,
        require_literal_separator: true,
        require_literal_leading_dot: false,
    };
    let written: Vec<bool> = hidden(Path::new(pattern)).collect();
    let is_meant = move |path: &Path| {
        let mut written = written.iter().chain(std::iter::repeat(&false));
        hidden(path).all(|is_hidden| written.next() == Some(&true) || !is_hidden)
    };
    let found = glob::glob_with(pattern, options)?;
    Ok(found.filter(move |found| match found {
        Ok(path) => is_meant(path),
        Err(error) => is_meant(error.path()),
    }))
}

/// Yields, for each component of a path, whether it starts with a dot.
fn hidden(path: &Path) -> impl Iterator<Item = bool> {
    path.components().filter_map(|component| match component {
        Component::Normal(name) => Some(name.as_encoded_bytes().starts_with(b".")),
        _ => None,
    })
}

impl FileSelectionRules {
    /// Returns whether a file with this name is selected.
    fn admits(&self, name: &OsStr) -> bool {
        let Some(name) = name.to_str().filter(|name| !is_left_over(name)) else {
            return false;
        };
        let is_one_of =
            |all: &[&str], text: &str| all.iter().any(|one| text.eq_ignore_ascii_case(one));
        let has_extension = self.extensions.is_empty()
            || name
                .rsplit_once('.')
                .is_some_and(|(_, extension)| is_one_of(self.extensions, extension));
        has_extension && !is_one_of(self.excluded, name)
    }
}

impl PathListingBuilder {
    fn new() -> Self {
        Self {
            candidates: Vec::new(),
            below: Vec::new(),
            failed: Vec::new(),
            complete: true,
            truncated: false,
        }
    }

    /// Adds the non-hidden entries of a directory, and queues its subdirectories if the selection
    /// is recursive. Symlinks to directories are not followed, so that none is visited twice.
    fn add(&mut self, directory: &Path, selection: &FileSelectionRules) -> io::Result<()> {
        for entry in fs::read_dir(directory)? {
            let Ok(entry) = entry else {
                self.complete = false;
                continue;
            };
            if entry.file_name().as_encoded_bytes().starts_with(b".") {
                continue;
            }
            let path = entry.path();
            if selection.directories != DirectoryScanMode::Tree
                || !entry.file_type().is_ok_and(|kind| kind.is_dir())
            {
                self.candidates.push(path);
            } else if self.below.len() < selection.max_files {
                self.below.push(path);
            } else {
                self.truncated = true;
            }
        }
        Ok(())
    }

    /// Filters the collected paths by `selection`, and calls `stat` on the remaining files.
    fn listing(mut self, selection: &FileSelectionRules) -> PathListing {
        let candidates = &mut self.candidates;
        candidates.retain(|path| path.file_name().is_some_and(|name| selection.admits(name)));
        candidates.sort_unstable();
        let mut found = self.failed;
        let directories = found.len();
        for path in self.candidates {
            // A path that is not UTF-8 cannot be displayed, configured or used as a metric label.
            let Some(path) = path.to_str() else {
                continue;
            };
            let stamp = match fs::metadata(path) {
                Ok(metadata) if !metadata.is_file() => continue,
                Ok(metadata) => FileStamp::of_regular_file(metadata),
                Err(error) if is_absent(&error) => continue,
                Err(error) => Err(error),
            };
            if found.len() - directories == selection.max_files {
                self.truncated = true;
                break;
            }
            found.push(ListedFile {
                path: path.into(),
                stamp,
            });
        }
        PathListing::Files {
            found,
            below: self.below,
            complete: self.complete && !self.truncated,
            truncated: self.truncated,
        }
    }
}

/// Lists the files of a directory.
fn list_directory(path: &str, selection: &FileSelectionRules) -> PathListing {
    if selection.directories == DirectoryScanMode::Refused {
        return PathListing::Unreadable(io::Error::new(ErrorKind::IsADirectory, NOT_A_FILE));
    }
    let mut members = PathListingBuilder::new();
    match members.add(Path::new(path), selection) {
        Ok(()) => {}
        Err(error) if is_absent(&error) => return PathListing::Missing,
        Err(error) => return PathListing::Unreadable(error),
    }
    let mut looked_into = 0;
    while let Some(directory) = members.below.get(looked_into).cloned() {
        looked_into += 1;
        match members.add(&directory, selection) {
            Ok(()) => {}
            Err(error) if is_absent(&error) => {}
            Err(error) => members.failed.push(ListedFile {
                path: directory.to_string_lossy().into(),
                stamp: Err(error),
            }),
        }
    }
    members.listing(selection)
}

/// Lists the files that match a pattern. Hidden files match only if the pattern spells out their
/// dot.
fn list_matches(path: &str, selection: &FileSelectionRules) -> PathListing {
    if let Err(error) = fs::metadata(pattern_base(path)) {
        return if is_absent(&error) {
            PathListing::Missing
        } else {
            PathListing::Unreadable(error)
        };
    }
    let matches = match matches(path) {
        Ok(matches) => matches,
        Err(error) => {
            return PathListing::Unreadable(io::Error::new(ErrorKind::InvalidInput, error));
        }
    };
    let mut members = PathListingBuilder::new();
    for found in matches {
        match found {
            Ok(path) => members.candidates.push(path),
            Err(error) => {
                members.complete = false;
                members.failed.push(ListedFile {
                    path: error.path().to_string_lossy().into(),
                    stamp: Err(error.into()),
                });
            }
        }
    }
    members.listing(selection)
}

/// Returns whether a name belongs to an editor's backup or a package manager's leftover file.
fn is_left_over(name: &str) -> bool {
    let extension = name.rsplit_once('.').map_or("", |(_, extension)| extension);
    name.ends_with('~')
        || (name.starts_with('#') && name.ends_with('#'))
        || ["bak", "swp", "tmp"].contains(&extension)
        || extension.starts_with("dpkg-")
        || extension.starts_with("rpm")
}

/// Returns whether an error means that the path does not exist.
pub fn is_absent(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory)
}

/// The path that is configured to mean no file at all.
pub const NULL_DEVICE: &str = "/dev/null";

/// The error for a directory in place of a file. The user has most likely not created the directory
/// on purpose.
const NOT_A_FILE: &str = "the path is a directory, not a file: Docker creates a \
                          directory when the file to mount does not exist";

#[cfg(test)]
impl FileSelectionRules {
    /// A file selection that accepts any file name.
    pub(crate) const ANY: Self = Self {
        extensions: &[],
        excluded: &[],
        max_files: 16,
        directories: DirectoryScanMode::Files,
    };
}

#[cfg(test)]
mod tests {
    use std::os::unix::ffi::OsStrExt as _;
    use std::os::unix::fs::symlink;

    use tempfile::TempDir;

    use super::*;

    #[test]
    fn a_directory_lists_its_visible_files() {
        let dir = TempDir::new().unwrap();
        for name in [
            "b",
            "a.hosts",
            ".hidden",
            "a~",
            "a.bak",
            "a.swp",
            "a.tmp",
            "#a#",
            "a.dpkg-old",
            "a.rpmsave",
        ] {
            fs::write(dir.path().join(name), "").unwrap();
        }
        fs::create_dir(dir.path().join("nested")).unwrap();
        fs::write(dir.path().join("nested/c"), "").unwrap();
        symlink("b", dir.path().join("link")).unwrap();
        symlink("nowhere", dir.path().join("dangling")).unwrap();
        symlink("nested", dir.path().join("to-a-directory")).unwrap();
        assert_eq!(
            names(dir.path().to_str().unwrap()),
            ["a.hosts", "b", "link"]
        );
    }

    #[test]
    fn a_pattern_lists_its_matches() {
        let dir = TempDir::new().unwrap();
        for name in ["b.hosts", "a.hosts", "a.hosts~", ".c.hosts", "a.txt"] {
            fs::write(dir.path().join(name), "").unwrap();
        }
        let pattern = |tail: &str| format!("{}/{tail}", dir.path().display());
        assert_eq!(names(&pattern("*.hosts")), ["a.hosts", "b.hosts"]);
        assert_eq!(names(&pattern("*")), ["a.hosts", "a.txt", "b.hosts"]);
        assert_eq!(names(&pattern("[b-z].hosts")), ["b.hosts"]);
        assert_eq!(names(&pattern("x*")), [""; 0]);
        assert_eq!(names(&pattern(".*.hosts")), [".c.hosts"]);
        assert_eq!(names(&pattern("./.*.hosts")), [".c.hosts"]);
        fs::write(dir.path().join(OsStr::from_bytes(b"caf\xe9")), "").unwrap();
        assert_eq!(names(&pattern("*.txt")), ["a.txt"]);
    }

    #[test]
    fn a_tree_lists_visible_files_recursively() {
        let dir = TempDir::new().unwrap();
        for directory in ["a/b", ".hidden"] {
            fs::create_dir_all(dir.path().join(directory)).unwrap();
        }
        for name in ["1", "a/2", "a/b/3", ".hidden/4", "a/b/.5"] {
            fs::write(dir.path().join(name), "").unwrap();
        }
        symlink(dir.path(), dir.path().join("a/round")).unwrap();
        let path = dir.path().to_str().unwrap();
        let tree = FileSelectionRules {
            directories: DirectoryScanMode::Tree,
            ..FileSelectionRules::ANY
        };
        assert_eq!(selected(path, tree), ["1", "2", "3"]);
        assert_eq!(names(path), ["1"]);
    }

    #[test]
    fn a_directory_instead_of_a_file_is_refused() {
        let dir = TempDir::new().unwrap();
        let selection = FileSelectionRules {
            directories: DirectoryScanMode::Refused,
            ..FileSelectionRules::ANY
        };
        let PathListing::Unreadable(error) = list(dir.path().to_str().unwrap(), &selection) else {
            panic!("it is a directory");
        };
        assert!(error.to_string().starts_with("the path is a directory"));
    }

    #[test]
    fn a_selection_takes_the_first_names_with_its_extensions() {
        let dir = TempDir::new().unwrap();
        for name in [
            "b.yml",
            "a.toml",
            "c.yml",
            "D.YML",
            "yml",
            "a.json",
            "c.yml.old",
        ] {
            fs::write(dir.path().join(name), "").unwrap();
        }
        let selection = FileSelectionRules {
            extensions: &["yml", "toml"],
            excluded: &["b.yml"],
            max_files: 9,
            directories: DirectoryScanMode::Files,
        };
        let path = dir.path().to_str().unwrap();
        assert_eq!(selected(path, selection), ["D.YML", "a.toml", "c.yml"]);
        let few = FileSelectionRules {
            max_files: 2,
            ..selection
        };
        assert_eq!(selected(path, few), ["D.YML", "a.toml"]);
    }

    #[test]
    fn a_file_whose_name_looks_like_a_pattern_is_that_file() {
        let dir = TempDir::new().unwrap();
        let path = dir.path().join("what?");
        fs::write(&path, "").unwrap();
        fs::write(dir.path().join("whatx"), "").unwrap();
        assert_eq!(names(path.to_str().unwrap()), ["what?"]);
    }

    #[test]
    fn nonexistent_paths_are_listed_as_missing() {
        let dir = TempDir::new().unwrap();
        fs::write(dir.path().join("file"), "").unwrap();
        for tail in ["none", "none/hosts", "file/hosts", "none/*.hosts"] {
            let path = format!("{}/{tail}", dir.path().display());
            assert!(
                matches!(list(&path, &FileSelectionRules::ANY), PathListing::Missing),
                "{tail}"
            );
        }
    }

    #[test]
    fn a_special_file_is_listed_with_an_error() {
        let PathListing::Files { found, .. } = list("/dev/zero", &FileSelectionRules::ANY) else {
            panic!("a device is there");
        };
        assert!(found.first().unwrap().stamp.is_err());
    }

    #[test]
    fn the_base_of_a_pattern_ends_before_its_first_wildcard() {
        for (path, expected) in [
            ("/etc/hosts.d/*", "/etc/hosts.d"),
            ("/etc/*/hosts/x?", "/etc"),
            ("*.hosts", "."),
            ("sub/*.hosts", "sub"),
            ("/*", "/"),
        ] {
            assert_eq!(pattern_base(path), Path::new(expected), "{path}");
        }
    }

    fn names(path: &str) -> Vec<String> {
        selected(path, FileSelectionRules::ANY)
    }

    fn selected(path: &str, selection: FileSelectionRules) -> Vec<String> {
        let PathListing::Files {
            found,
            complete,
            truncated,
            ..
        } = list(path, &selection)
        else {
            panic!("{path} is there");
        };
        assert_eq!(complete, !truncated);
        assert_eq!(truncated, found.len() == selection.max_files);
        found
            .iter()
            .map(|file| file.path.rsplit('/').next().unwrap().to_owned())
            .collect()
    }
}
