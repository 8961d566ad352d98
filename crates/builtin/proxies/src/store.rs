//! Remembers the sites of each path across a restart, in the files `recovery/HASH.sites`.
//!
//! A proxy goes on with its last good configuration while a file is broken, and a volume may be mounted late.
//! The sites should not get their public addresses meanwhile.
//!
//! A file is a [`RecoveryFile`] with an array of [`StoredSite`]s. `HASH` is the FNV-1a hash of the configured path,
//! followed by the settings that complete names if there are any, in 16 hexadecimal digits. The server works without the files, so a failure to use them raises no problem.

use std::collections::BTreeMap;
use std::hash::Hasher as _;
use std::sync::Arc;

use fnv::FnvHasher;
use portolan_file_watch::{FileTaskError, blocking};
use portolan_proto::Name;
use portolan_state::{RecoveryFile, StateDirectory};
use portolan_table::SitePort;
use serde::{Deserialize, Serialize};

use crate::site::{Place, Proxy, Site};

/// The stored sites of one directive.
#[derive(Debug)]
pub(crate) struct SiteStore {
    directory: StateDirectory,
    roots: Vec<Arc<str>>,
    /// The settings that complete names. Two views may read the same path with different ones.
    variant: String,
    /// The sites from before the start, for each root that has not been read completely since.
    earlier: BTreeMap<Arc<str>, Vec<Site>>,
    /// The sites of each root that have yet to be written.
    unsaved: BTreeMap<Arc<str>, Vec<StoredSite>>,
}

#[derive(Debug, Serialize, Deserialize)]
struct StoredSite {
    name: String,
    proxy: Proxy,
    file: String,
    line: Option<u32>,
    /// The number of the port, and whether it has TLS.
    port: Option<(u16, bool)>,
}

impl SiteStore {
    /// Reads the stored sites of `roots`.
    pub(crate) async fn open(
        directory: StateDirectory,
        roots: Vec<Arc<str>>,
        variant: String,
    ) -> Result<Self, FileTaskError> {
        blocking(move || {
            let read = |root: &Arc<str>| {
                let stored = file(&directory, root, &variant).read()?;
                let sites = stored.into_iter().filter_map(|site| site.into_site(root));
                Some((Arc::clone(root), sites.collect()))
            };
            Self {
                earlier: roots.iter().filter_map(read).collect(),
                unsaved: BTreeMap::new(),
                directory,
                roots,
                variant,
            }
        })
        .await
    }

    /// Forgets the earlier sites of the roots that are no longer in doubt. Returns whether there were any.
    pub(crate) fn forget_unless(&mut self, is_in_doubt: impl Fn(&str) -> bool) -> bool {
        let count_before = self.earlier.len();
        self.earlier.retain(|root, _| is_in_doubt(root));
        self.earlier.len() < count_before
    }

    /// Forgets the earlier sites of the files that have now been read.
    pub(crate) fn forget_files(&mut self, is_read: impl Fn(&str) -> bool) {
        for sites in self.earlier.values_mut() {
            sites.retain(|site| !is_read(&site.place.file));
        }
    }

    /// Iterates over the sites from before the start whose roots are still in doubt.
    pub(crate) fn earlier_sites(&self) -> impl Iterator<Item = &Site> {
        self.earlier.values().flatten()
    }

    /// Takes the current sites, which the next [`save`](Self::save) writes.
    pub(crate) fn replace(&mut self, sites: &[Site]) {
        if self.directory.path().is_none() {
            return;
        }
        for root in &self.roots {
            let of_root = sites.iter().filter(|site| site.root == *root);
            self.unsaved
                .insert(Arc::clone(root), of_root.map(StoredSite::of).collect());
        }
    }

    /// Writes the sites that have changed. Those that cannot be written yet are tried again by the next call.
    pub(crate) async fn save(&mut self) -> Result<(), FileTaskError> {
        if self.unsaved.is_empty() {
            return Ok(());
        }
        let mut unsaved = std::mem::take(&mut self.unsaved);
        let directory = self.directory.clone();
        let variant = self.variant.clone();
        self.unsaved = blocking(move || {
            unsaved.retain(|root, sites| file(&directory, root, &variant).write(sites).is_err());
            unsaved
        })
        .await?;
        Ok(())
    }
}

impl StoredSite {
    fn of(site: &Site) -> Self {
        Self {
            name: site.name.to_string(),
            proxy: site.proxy,
            file: site.place.file.to_string(),
            line: site.place.line,
            port: site.port.map(|port| (port.number, port.is_https)),
        }
    }

    fn into_site(self, root: &Arc<str>) -> Option<Site> {
        Some(Site {
            name: Name::from_host(&self.name).ok()?,
            proxy: self.proxy,
            root: Arc::clone(root),
            place: Place {
                file: self.file.into(),
                line: self.line,
            },
            port: self
                .port
                .map(|(number, is_https)| SitePort { number, is_https }),
        })
    }
}

fn file(directory: &StateDirectory, root: &str, variant: &str) -> RecoveryFile<Vec<StoredSite>> {
    let mut hasher = FnvHasher::default();
    hasher.write(root.as_bytes());
    hasher.write(variant.as_bytes());
    RecoveryFile::new(directory, &format!("{:016x}.sites", hasher.finish()))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::site::HTTPS;

    #[tokio::test]
    async fn the_sample_of_version_1_is_read() {
        let samples =
            StateDirectory::new(Some(Path::new(env!("CARGO_MANIFEST_DIR")).join("samples")));
        let store = SiteStore::open(samples, vec!["/srv/caddy".into()], String::new())
            .await
            .unwrap();
        let sites: Vec<_> = store
            .earlier_sites()
            .map(|site| {
                (
                    site.name.to_string(),
                    site.proxy,
                    site.place.to_string(),
                    site.port,
                )
            })
            .collect();
        let place = "/srv/caddy/Caddyfile:3".to_owned();
        assert_eq!(
            sites,
            [(
                "wiki.example.org.".to_owned(),
                Proxy::Caddy,
                place,
                Some(HTTPS)
            )]
        );
    }
}
