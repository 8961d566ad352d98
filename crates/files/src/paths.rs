//! What a path stands for at the moment: a file, the files of a directory, or
//! the files that match a pattern.
//!
//! This is decided anew at each look, so that a path may appear late, or turn
//! from a file into a directory. Only `stat` and directory reads happen here.

use std::ffi::OsStr;
use std::fs;
use std::fs::Metadata;
use std::io;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt as _;
use std::path::Component;
use std::path::Path;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::SystemTime;

/// What a path stands for.
#[derive(Debug)]
pub(crate) enum PathListing {
    /// These files.
    Files {
        /// The files in the order of their names.
        found: Vec<ListedFile>,
        /// Directories below the one that was looked into, which may gain files.
        below: Vec<PathBuf>,
        /// Whether this is all, but for what is in directories that could not be
        /// looked into, which are among those found. A file that is missing from
        /// an incomplete listing may exist all the same.
        complete: bool,
        /// Whether there are more files than a selection takes.
        truncated: bool,
    },
    /// Nothing: the file, the directory or what a pattern begins with is not
    /// there.
    Missing,
    /// It is there and cannot be looked into.
    Unreadable(io::Error),
}

/// Which members of a directory, or matches of a pattern, count as files of
/// it. A path that is a file counts whatever its name.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FileSelection {
    /// Names have to have one of these extensions; none at all admits any.
    pub(crate) extensions: &'static [&'static str],
    /// Names that do not count.
    pub(crate) excluded: &'static [&'static str],
    /// How many count at most; the first by name.
    pub(crate) max_files: usize,
    /// What a directory stands for.
    pub(crate) directories: DirectoryMode,
}

/// What a directory stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DirectoryMode {
    /// The files in it.
    Files,
    /// The files in it and in the directories below.
    Tree,
    /// Nothing: it is there by mistake.
    Refused,
}

/// The members of a directory, or the matches of a pattern.
#[derive(Debug)]
struct ListingBuilder {
    /// Files that may count.
    candidates: Vec<PathBuf>,
    /// Directories that were looked into on the way.
    below: Vec<PathBuf>,
    /// Directories that could not be looked into.
    failed: Vec<ListedFile>,
    /// Whether this is all.
    complete: bool,
    /// Whether there are more than a selection takes.
    truncated: bool,
}

/// A file that was found.
#[derive(Debug)]
pub(crate) struct ListedFile {
    /// Its path: as configured, or below the configured directory.
    pub(crate) path: Arc<str>,
    /// What `stat` says of it.
    pub(crate) stamp: io::Result<FileStamp>,
}

/// Identity and age of a file's content as far as `stat` can tell: if none of
/// it differs, the file is taken not to have changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FileStamp {
    /// File system that holds it.
    pub(crate) device: u64,
    /// Number within the file system: another after a replacement by rename.
    pub(crate) inode: u64,
    /// Length in octets.
    pub(crate) size: u64,
    /// Last modification.
    pub(crate) modified: SystemTime,
}

/// Lists what a path stands for.
pub(crate) fn list(path: &str, selection: &FileSelection) -> PathListing {
    match fs::metadata(path) {
        Ok(metadata) if metadata.is_dir() => list_directory(path, selection),
        // `hosts /dev/null { ... }` is the usual way to serve only inline lines.
        Ok(_) if path == NULL_DEVICE && selection.directories == DirectoryMode::Files => {
            ListingBuilder::new().listing(selection)
        }
        Ok(metadata) => PathListing::Files {
            found: vec![ListedFile {
                path: path.into(),
                stamp: FileStamp::from_metadata(&metadata),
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

/// The directory that a pattern looks into first: its components up to the
/// first one with a wildcard.
pub(crate) fn pattern_base(path: &str) -> PathBuf {
    let base: PathBuf = Path::new(path)
        .components()
        .take_while(|component| !component.as_os_str().to_str().is_some_and(is_pattern))
        .collect();
    if base.as_os_str().is_empty() {
        return PathBuf::from(".");
    }
    base
}

/// Whether a path holds a wildcard.
pub(crate) fn is_pattern(path: &str) -> bool {
    path.contains(['*', '?', '['])
}

/// What matches a pattern, as a shell has it: no wildcard matches a slash or a
/// leading dot.
pub(crate) fn matches(
    pattern: &str,
) -> Result<impl Iterator<Item = glob::GlobResult>, glob::PatternError> {
    // The crate's own rule for leading dots would leave out what the pattern
    // names with its dot, and panics at a name that is no text.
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

/// Whether each name of a path is that of a hidden file.
fn hidden(path: &Path) -> impl Iterator<Item = bool> {
    path.components().filter_map(|component| match component {
        Component::Normal(name) => Some(name.as_encoded_bytes().starts_with(b".")),
        _ => None,
    })
}

// === impl Selection ===

impl FileSelection {
    /// Whether a name is that of a file that counts.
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

// === impl Members ===

impl ListingBuilder {
    /// None yet.
    fn new() -> Self {
        Self {
            candidates: Vec::new(),
            below: Vec::new(),
            failed: Vec::new(),
            complete: true,
            truncated: false,
        }
    }

    /// Adds the visible members of a directory; of those within, too, if the
    /// selection has them. Links to directories are not followed, so that none
    /// is seen twice.
    fn add(&mut self, directory: &Path, selection: &FileSelection) -> io::Result<()> {
        for entry in fs::read_dir(directory)? {
            let Ok(entry) = entry else {
                self.complete = false;
                continue;
            };
            if entry.file_name().as_encoded_bytes().starts_with(b".") {
                continue;
            }
            let path = entry.path();
            if selection.directories != DirectoryMode::Tree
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

    /// Keeps the files that count.
    fn listing(mut self, selection: &FileSelection) -> PathListing {
        let candidates = &mut self.candidates;
        candidates.retain(|path| path.file_name().is_some_and(|name| selection.admits(name)));
        candidates.sort_unstable();
        let mut found = self.failed;
        let directories = found.len();
        for path in self.candidates {
            // A path that is no text cannot be shown, configured or told apart in
            // a metric.
            let Some(path) = path.to_str() else {
                continue;
            };
            let stamp = match fs::metadata(path) {
                Ok(metadata) if !metadata.is_file() => continue,
                Ok(metadata) => FileStamp::from_metadata(&metadata),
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

// === impl Stamp ===

impl FileStamp {
    /// Takes the stamp of a regular file.
    pub(crate) fn from_metadata(metadata: &Metadata) -> io::Result<Self> {
        if !metadata.is_file() {
            return Err(io::Error::other("not a regular file"));
        }
        Ok(Self {
            device: metadata.dev(),
            inode: metadata.ino(),
            size: metadata.len(),
            modified: metadata.modified()?,
        })
    }
}

/// Lists the files of a directory.
fn list_directory(path: &str, selection: &FileSelection) -> PathListing {
    if selection.directories == DirectoryMode::Refused {
        return PathListing::Unreadable(io::Error::new(ErrorKind::IsADirectory, NOT_A_FILE));
    }
    let mut members = ListingBuilder::new();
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

/// Lists the files that match a pattern. It says itself whether it means hidden
/// ones.
fn list_matches(path: &str, selection: &FileSelection) -> PathListing {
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
    let mut members = ListingBuilder::new();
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

/// Whether a name is that of an editor's backup or a package manager's
/// left-over.
fn is_left_over(name: &str) -> bool {
    let extension = name.rsplit_once('.').map_or("", |(_, extension)| extension);
    name.ends_with('~')
        || (name.starts_with('#') && name.ends_with('#'))
        || ["bak", "swp", "tmp"].contains(&extension)
        || extension.starts_with("dpkg-")
        || extension.starts_with("rpm")
}

/// Whether an error says that nothing is there.
fn is_absent(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory)
}

/// The path that stands for no file at all.
pub(crate) const NULL_DEVICE: &str = "/dev/null";

/// Why a directory is refused. Whoever gets to see it has most likely not made
/// the directory.
const NOT_A_FILE: &str = "the path is a directory, not a file: Docker creates a \
                          directory when the file to mount does not exist";

#[cfg(test)]
impl FileSelection {
    /// Any name.
    pub(crate) const ANY: Self = Self {
        extensions: &[],
        excluded: &[],
        max_files: 16,
        directories: DirectoryMode::Files,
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
        let tree = FileSelection {
            directories: DirectoryMode::Tree,
            ..FileSelection::ANY
        };
        assert_eq!(selected(path, tree), ["1", "2", "3"]);
        assert_eq!(names(path), ["1"]);
    }

    #[test]
    fn a_directory_instead_of_a_file_is_refused() {
        let dir = TempDir::new().unwrap();
        let selection = FileSelection {
            directories: DirectoryMode::Refused,
            ..FileSelection::ANY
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
        let selection = FileSelection {
            extensions: &["yml", "toml"],
            excluded: &["b.yml"],
            max_files: 9,
            directories: DirectoryMode::Files,
        };
        let path = dir.path().to_str().unwrap();
        assert_eq!(selected(path, selection), ["D.YML", "a.toml", "c.yml"]);
        let few = FileSelection {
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
                matches!(list(&path, &FileSelection::ANY), PathListing::Missing),
                "{tail}"
            );
        }
    }

    #[test]
    fn a_special_file_is_listed_with_an_error() {
        let PathListing::Files { found, .. } = list("/dev/zero", &FileSelection::ANY) else {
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
        selected(path, FileSelection::ANY)
    }

    fn selected(path: &str, selection: FileSelection) -> Vec<String> {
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
