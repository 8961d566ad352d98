//! Decides which sites from before a restart or a reload may still be right.
//!
//! A proxy goes on with its last good configuration while a file is broken, and a volume may be mounted late.
//! The sites should not get their public addresses meanwhile.

use portolan_file_watch::{PathError, PathErrorKind};
use portolan_table::LocalSource;

use super::ProxyReader;
use crate::layout::Evidence;
use crate::traefik::TRAEFIK_FILE;
use crate::tree::ConfigRoot;
use crate::words::file_of;

impl ProxyReader {
    /// Returns a function that tells whether the last scan may have missed an earlier site.
    pub(crate) fn doubts(&self) -> impl Fn(&LocalSource) -> bool {
        let errors = self.monitor.errors();
        let roots: Vec<_> = self
            .tree
            .roots
            .iter()
            .filter(|root| self.is_in_doubt(root, &errors))
            .collect();
        move |site| roots.iter().any(|root| is_below(site, root)) && !self.has_read(file_of(site))
    }

    /// Returns whether a configured path has earlier sites that stay.
    pub(super) fn has_earlier_sites(&self, path: &str) -> bool {
        let root = self.tree.roots.iter().find(|root| *root.path == *path);
        let (Some(inventory), Some(root)) = (&self.inventory, root) else {
            return false;
        };
        let is_in_doubt = self.doubts();
        inventory.has_earlier(|site| is_below(site, root) && is_in_doubt(site))
    }

    fn is_in_doubt(&self, root: &ConfigRoot, errors: &[PathError]) -> bool {
        // A volume that is not mounted yet is an empty directory.
        let has_no_files = !self.tree.files.keys().any(|file| root.contains(file));
        let is_unrecognized = root
            .layout
            .as_ref()
            .is_none_or(|layout| layout.evidence == Evidence::None);
        (has_no_files && (is_unrecognized || root.is_empty))
            || self.was_cut_short
            || !self.environment.has_read_all()
            || self.broken.iter().any(|file| root.contains(file))
            || errors
                .iter()
                .any(|error| error.kind != PathErrorKind::Empty && root.contains(&error.path))
    }

    /// Returns whether all sites of a file are known. They can come from a snippet in another file.
    fn has_read(&self, file: &str) -> bool {
        self.environment.has_read_all()
            && !self.was_cut_short
            && self.tree.files.contains_key(file)
            && !self.broken.contains(file)
            && !self.incomplete_files.contains(file)
    }
}

/// Returns whether a site comes from a configured path. A file of `traefik-externals` is a group by itself.
fn is_below(site: &LocalSource, root: &ConfigRoot) -> bool {
    site.group == root.path || (*site.kind == TRAEFIK_FILE && root.contains(&site.name))
}
