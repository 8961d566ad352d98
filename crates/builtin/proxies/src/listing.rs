//! Finds the layouts of the configured paths, and lists their files. Everything here blocks.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use portolan_file_watch::FileMonitorConfig;
use portolan_file_watch::paths::{self, FileSelectionRules, ListedFile, PathListing, is_absent};

use crate::includes::{IncludeLister, allowed_directories};
use crate::layout::Layout;
use crate::site::Proxy;
use crate::tree::{ConfigRoot, ConfigTree};

/// The state of a configured path on the disk.
pub(crate) struct DetectedRoot {
    /// Its layout without regard to a container, or the reason why it cannot be examined.
    layout: io::Result<Option<Layout>>,
    /// The stand-in for the layout of a file with an unknown name.
    guess: Option<Layout>,
    is_empty: bool,
}

/// The result of listing all roots.
#[derive(Default)]
pub(crate) struct RootListings {
    pub(crate) roots: Vec<ConfigRoot>,
    pub(crate) listings: Vec<PathListing>,
    pub(crate) owners: BTreeMap<Arc<str>, FileOwner>,
}

/// The first root that has a file.
#[derive(Clone, Copy)]
pub(crate) struct FileOwner {
    pub(crate) proxy: Proxy,
    pub(crate) root_index: usize,
}

impl DetectedRoot {
    /// Examines a path, which belongs to `proxy` if that is given.
    pub(crate) fn of(path: &str, proxy: Option<Proxy>) -> Self {
        let layout = Layout::detect(Path::new(path), proxy);
        let guess = match (&layout, std::path::absolute(path)) {
            (Ok(None), Ok(file)) => Layout::of_unknown_file(&file),
            _ => None,
        };
        Self {
            layout,
            guess,
            is_empty: fs::read_dir(path).is_ok_and(|mut entries| entries.next().is_none()),
        }
    }

    /// Returns the layout by which the container of the proxy is selected.
    pub(crate) fn layout_or_guess(&self) -> Option<&Layout> {
        self.layout.as_ref().ok()?.as_ref().or(self.guess.as_ref())
    }
}

impl RootListings {
    /// Lists the files of each root. `expects_sites` says whether a root that has become empty counts as missing.
    pub(crate) fn list(
        tree: &ConfigTree,
        detected: Vec<DetectedRoot>,
        target: &FileMonitorConfig,
        expects_sites: bool,
    ) -> Self {
        let allowed = allowed_directories(&target.paths);
        let mut result = Self::default();
        for (index, (root, detected)) in tree.roots.iter().zip(detected).enumerate() {
            // A root that cannot be listed keeps its files, because its volume may be away.
            let mut root = root.clone();
            root.is_empty = detected.is_empty;
            let adapted = detected
                .layout_or_guess()
                .and_then(|layout| layout_in_container(layout, &root));
            let layout = detected.layout.map(|layout| adapted.or(layout));
            let listing = match layout {
                Ok(_) if root.is_empty && root.has_sites && expects_sites => PathListing::Missing,
                Ok(layout) if let Some(lost) = root.lost_layout(layout.as_ref()) => {
                    list_lost_home(&lost.home)
                }
                Ok(layout) => {
                    root.update_layout(layout);
                    list_root(&mut root, tree, &allowed, &target.selection)
                }
                Err(error) if is_absent(&error) => PathListing::Missing,
                Err(error) => PathListing::Unreadable(error),
            };
            if let (Some(layout), PathListing::Files { found, .. }) = (&root.layout, &listing) {
                for file in found {
                    let path = Arc::clone(&file.path);
                    result.owners.entry(path).or_insert(FileOwner {
                        proxy: layout.proxy,
                        root_index: index,
                    });
                }
            }
            result.roots.push(root);
            result.listings.push(listing);
        }
        result
    }
}

/// Returns the layout that the root has in its container, if that is known and its first file is there.
fn layout_in_container(detected: &Layout, root: &ConfigRoot) -> Option<Layout> {
    let has_start = |layout: &Layout| match (&layout.entries[..], layout.mounts()) {
        ([entry], Some(mounts)) if !paths::is_pattern(entry) => mounts
            .local_path(&layout.pattern(entry))
            .is_some_and(|file| file.symlink_metadata().is_ok()),
        _ => !root.is_empty,
    };
    root.inputs
        .container
        .as_ref()
        .and_then(|container| detected.in_container(container, &root.absolute_path))
        .filter(has_start)
}

/// Returns the listing of a root in whose `home` the marker of its layout is no longer found.
fn list_lost_home(home: &Path) -> PathListing {
    match fs::read_dir(home) {
        Err(error) if !is_absent(&error) => PathListing::Files {
            found: vec![ListedFile {
                path: home.to_string_lossy().into(),
                stamp: Err(error),
            }],
            below: Vec::new(),
            complete: false,
            truncated: false,
        },
        _ => PathListing::Missing,
    }
}

/// Lists the files of a root that exists, and updates its includes.
fn list_root(
    root: &mut ConfigRoot,
    tree: &ConfigTree,
    allowed: &[PathBuf],
    selection: &FileSelectionRules,
) -> PathListing {
    let home = match &root.layout {
        Some(layout) if layout.proxy == Proxy::Traefik => {
            return paths::list(&root.path, selection);
        }
        Some(layout) => &layout.home,
        None => Path::new(&*root.path),
    };
    let container = root
        .layout
        .as_ref()
        .and_then(|layout| layout.container.as_ref());
    let mut lister = IncludeLister::new(allowed, home, container);
    let listings: Vec<_> = root
        .includes
        .keys()
        .map(|pattern| lister.list(pattern))
        .collect();
    // The monitor keeps a vanished file for a moment, because it may be about to be written again. After a listing
    // that is not complete, it keeps all of them.
    let is_complete = lister.is_complete();
    for (known, mut listing) in root.includes.values_mut().zip(listings) {
        listing.keep_files_of(known, |file| is_complete && tree.files.contains_key(file));
        *known = listing;
    }
    lister.finish()
}
