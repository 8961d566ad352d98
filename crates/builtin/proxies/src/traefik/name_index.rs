//! An index of the names in all files of one directive.
//!
//! A name that is in several files is counted once, and the total number of names is limited.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use portolan_proto::Name;

use super::MAX_NAMES;

/// The names of each Traefik file, with a reference count per name.
#[derive(Debug, Default)]
pub(crate) struct TraefikNameIndex {
    /// The names of each loaded file.
    files: BTreeMap<Arc<str>, IndexedTraefikFile>,
    /// The number of files that contain each name.
    counts: HashMap<Name, usize>,
    /// The total number of routers that are skipped, wholly or in part.
    bad_count: usize,
}

/// The names and the number of bad routers of one Traefik file.
#[derive(Debug, Default)]
struct IndexedTraefikFile {
    /// The file's host names, except those beyond the directive's limit on names.
    names: Vec<Name>,
    /// The number of routers that were skipped, wholly or in part.
    bad_count: usize,
}

/// The effect of reloading one file on the name index.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct TraefikIndexUpdate {
    /// The file's names, or `None` if they are unchanged.
    pub(crate) names: Option<Vec<Name>>,
    /// The number of the file's names that were dropped because of the directive's limit on names.
    pub(crate) left_out: usize,
}

impl TraefikNameIndex {
    /// Replaces the names and the number of bad routers of a file.
    pub(crate) fn set(
        &mut self,
        path: Arc<str>,
        mut names: Vec<Name>,
        bad_count: usize,
    ) -> TraefikIndexUpdate {
        let before = self.take(&path);
        let all = names.len();
        let is_new = before.is_none();
        names.retain(|name| self.add_name(name));
        let update = TraefikIndexUpdate {
            names: (before.is_none_or(|entry| entry.names != names)
                && !(is_new && names.is_empty()))
            .then(|| names.clone()),
            left_out: all - names.len(),
        };
        self.bad_count += bad_count;
        self.files
            .insert(path, IndexedTraefikFile { names, bad_count });
        update
    }

    /// Removes a file, and returns whether it had names.
    pub(crate) fn remove(&mut self, path: &str) -> bool {
        self.take(path).is_some_and(|entry| !entry.names.is_empty())
    }

    /// Returns each file with its names.
    pub(crate) fn files(&self) -> impl Iterator<Item = (&Arc<str>, &[Name])> {
        self.files
            .iter()
            .map(|(path, entry)| (path, entry.names.as_slice()))
    }

    /// Returns the number of distinct names.
    pub(crate) fn name_count(&self) -> usize {
        self.counts.len()
    }

    /// Returns the number of routers that are skipped, wholly or in part.
    pub(crate) fn bad_count(&self) -> usize {
        self.bad_count
    }

    /// Removes a file and releases its names.
    fn take(&mut self, path: &str) -> Option<IndexedTraefikFile> {
        let entry = self.files.remove(path)?;
        self.bad_count -= entry.bad_count;
        for name in &entry.names {
            if let Some(count) = self.counts.get_mut(name) {
                *count -= 1;
                if *count == 0 {
                    self.counts.remove(name);
                }
            }
        }
        Some(entry)
    }

    /// Increments the reference count of `name`. Returns `false` if the name is new and the limit
    /// on names has been reached.
    fn add_name(&mut self, name: &Name) -> bool {
        if let Some(count) = self.counts.get_mut(name) {
            *count += 1;
            return true;
        }
        if self.counts.len() >= MAX_NAMES {
            return false;
        }
        self.counts.insert(name.clone(), 1);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_in_two_files_is_kept_until_both_drop_it() {
        let mut index = TraefikNameIndex::default();
        index.set("a".into(), names(0..2), 0);
        index.set("b".into(), names(1..3), 0);
        assert_eq!(index.name_count(), 3);
        assert!(index.remove("a"));
        assert_eq!(index.name_count(), 2);
        index.set("b".into(), names(2..3), 0);
        assert_eq!(index.name_count(), 1);
    }

    #[test]
    fn only_changed_names_are_an_update() {
        let mut index = TraefikNameIndex::default();
        for (file, expected) in [
            (0..1, true),
            (0..1, false),
            (0..2, true),
            (0..0, true),
            (0..0, false),
        ] {
            let update = index.set("a".into(), names(file.clone()), 0);
            assert_eq!(update.names.is_some(), expected, "{file:?}");
        }
        assert_eq!(index.set("b".into(), names(0..0), 0).names, None);
        assert!(!index.remove("a"), "it has no names left");
    }

    #[test]
    fn names_beyond_the_limit_are_skipped() {
        let mut index = TraefikNameIndex::default();
        let limit = u32::try_from(MAX_NAMES).unwrap() - 1;
        index.set("a".into(), names(0..limit), 0);
        let update = index.set("b".into(), names(limit - 1..limit + 2), 0);
        assert_eq!(update.left_out, 1);
        assert_eq!(update.names, Some(names(limit - 1..limit + 1)));
        assert_eq!(index.name_count(), MAX_NAMES);
    }

    #[test]
    fn bad_routers_are_removed_with_their_file() {
        let mut index = TraefikNameIndex::default();
        index.set("a".into(), names(0..1), 2);
        index.set("b".into(), names(0..1), 3);
        assert_eq!(index.bad_count(), 5);
        index.set("a".into(), names(0..1), 0);
        assert_eq!(index.bad_count(), 3);
        index.remove("b");
        assert_eq!(index.bad_count(), 0);
    }

    fn names(range: std::ops::Range<u32>) -> Vec<Name> {
        range
            .map(|n| format!("n{n}.example").parse().unwrap())
            .collect()
    }
}
