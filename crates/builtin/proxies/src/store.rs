//! Remembers the facts about each path's proxy across a restart, in the files `recovery/HASH.proxy`.
//!
//! A file is a [`RecoveryFile`] with [`ProxyFacts`]. `HASH` is the FNV-1a hash of the configured path, in 16
//! hexadecimal digits. The server works without these files, so it raises no problem if it cannot use them.

pub(crate) mod former_sites;

use std::collections::BTreeMap;
use std::sync::Arc;

use portolan_file_watch::{FileTaskError, blocking};
use portolan_source::hashed_file_name;
use portolan_state::{RecoveryFile, StateDirectory};

use crate::container::ProxyFacts;

/// The stored facts of one directive.
#[derive(Debug)]
pub(crate) struct FactsStore {
    directory: StateDirectory,
    roots: Vec<Arc<str>>,
    /// The latest facts about the proxy of each root, in their order.
    facts: Vec<ProxyFacts>,
    /// Those of them that have yet to be written.
    unsaved: BTreeMap<Arc<str>, ProxyFacts>,
}

impl FactsStore {
    /// Reads the stored facts of `roots`.
    pub(crate) async fn open(
        directory: StateDirectory,
        roots: Vec<Arc<str>>,
    ) -> Result<Self, FileTaskError> {
        blocking(move || Self {
            facts: roots
                .iter()
                .map(|root| file(&directory, root).read().unwrap_or_default())
                .collect(),
            unsaved: BTreeMap::new(),
            directory,
            roots,
        })
        .await
    }

    /// Returns the latest facts about the proxy of each root.
    pub(crate) fn facts(&self) -> &[ProxyFacts] {
        &self.facts
    }

    /// Takes the current facts of each root, which the next [`save`](Self::save) writes if they have changed.
    pub(crate) fn replace<'f>(&mut self, current: impl Iterator<Item = &'f ProxyFacts>) {
        for ((root, known), current) in self.roots.iter().zip(&mut self.facts).zip(current) {
            if known != current && self.directory.path().is_some() {
                known.clone_from(current);
                self.unsaved.insert(Arc::clone(root), current.clone());
            }
        }
    }

    /// Writes what has changed. Whatever cannot be written yet is tried again by the next call.
    pub(crate) async fn save(&mut self) -> Result<(), FileTaskError> {
        if self.unsaved.is_empty() {
            return Ok(());
        }
        let mut unsaved = std::mem::take(&mut self.unsaved);
        let directory = self.directory.clone();
        self.unsaved = blocking(move || {
            unsaved.retain(|root, facts| file(&directory, root).write(facts).is_err());
            unsaved
        })
        .await?;
        Ok(())
    }
}

fn file(directory: &StateDirectory, root: &str) -> RecoveryFile<ProxyFacts> {
    RecoveryFile::new(directory, &hashed_file_name(root, "proxy"))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::fixture::samples;

    #[tokio::test]
    async fn the_sample_with_a_container_is_read() {
        let store = FactsStore::open(samples(), vec!["/srv/swag".into()])
            .await
            .unwrap();
        let facts = &store.facts()[0];
        assert_eq!(facts.network.outer_port(8443), 443);
        assert_eq!(facts.swag_domains(), ["example.org".parse().unwrap()]);
        let mounts = &facts.container.as_ref().unwrap().mounts;
        let main_file = mounts.local_path(Path::new("/config/nginx/nginx.conf"));
        assert_eq!(main_file, Some("/srv/swag/nginx/nginx.conf".into()));
    }
}
