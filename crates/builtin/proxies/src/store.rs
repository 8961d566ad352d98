//! Remembers the sites of each path across a restart, in the files `recovery/HASH.sites`.
//!
//! A proxy goes on with its last good configuration while a file is broken, and a volume may be mounted late.
//! The sites should not get their public addresses meanwhile.
//!
//! A file is a [`RecoveryFile`] with an array of [`StoredSite`]s. `HASH` is the FNV-1a hash of the configured path,
//! followed by the settings that complete names if there are any, in 16 hexadecimal digits.
//!
//! The facts about the proxy's container are in `recovery/HASH.proxy`. There, `HASH` covers only the path.
//!
//! The server works without these files, so it raises no problem if it cannot read or write them.

use std::collections::BTreeMap;
use std::hash::Hasher as _;
use std::net::IpAddr;
use std::sync::Arc;

use fnv::FnvHasher;
use portolan_file_watch::{FileTaskError, blocking};
use portolan_proto::Name;
use portolan_sites::{Listener, SiteAction};
use portolan_state::{RecoveryFile, StateDirectory};
use portolan_table::{SitePort, WildcardDepth};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::container::ProxyFacts;
use crate::site::{Place, Proxy, Site, SiteService};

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
    /// The latest facts about the proxy of each root, in their order.
    facts: Vec<ProxyFacts>,
    /// Those of them that have yet to be written.
    unsaved_facts: BTreeMap<Arc<str>, ProxyFacts>,
}

#[derive(Debug, Serialize, Deserialize)]
struct StoredSite {
    name: String,
    proxy: Proxy,
    file: String,
    line: Option<u32>,
    /// The number of the port, and whether it has TLS.
    port: Option<(u16, bool)>,
    /// The address, the port and the use of TLS of each listener, unless they are those of the site before.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    listeners: Option<Vec<(IpAddr, Option<u16>, bool)>>,
    /// Whether the name is a wildcard of Traefik with two stars.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    has_two_stars: bool,
}

/// The extensions of the files with the sites, and with the facts about their proxy.
const SITES: &str = "sites";
const FACTS: &str = "proxy";

impl SiteStore {
    /// Reads the stored sites of `roots`.
    pub(crate) async fn open(
        directory: StateDirectory,
        roots: Vec<Arc<str>>,
        variant: String,
    ) -> Result<Self, FileTaskError> {
        blocking(move || {
            let read = |root: &Arc<str>| {
                let stored: Vec<StoredSite> = file(&directory, root, &variant, SITES).read()?;
                let mut listeners = Arc::default();
                let sites = stored
                    .into_iter()
                    .filter_map(|site| site.into_site(root, &mut listeners));
                Some((Arc::clone(root), sites.collect()))
            };
            Self {
                earlier: roots.iter().filter_map(read).collect(),
                unsaved: BTreeMap::new(),
                facts: roots
                    .iter()
                    .map(|root| file(&directory, root, "", FACTS).read().unwrap_or_default())
                    .collect(),
                unsaved_facts: BTreeMap::new(),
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

    /// Returns whether a root has sites from before the start that still count.
    pub(crate) fn has_earlier_sites(&self, root: &str) -> bool {
        self.earlier
            .get(root)
            .is_some_and(|sites| !sites.is_empty())
    }

    /// Returns the latest facts about the proxy of each root.
    pub(crate) fn facts(&self) -> &[ProxyFacts] {
        &self.facts
    }

    /// Takes the current facts of each root, which the next [`save`](Self::save) writes if they have changed.
    pub(crate) fn replace_facts<'f>(&mut self, current: impl Iterator<Item = &'f ProxyFacts>) {
        for ((root, known), current) in self.roots.iter().zip(&mut self.facts).zip(current) {
            if known != current && self.directory.path().is_some() {
                known.clone_from(current);
                self.unsaved_facts.insert(Arc::clone(root), current.clone());
            }
        }
    }

    /// Takes the current sites, which the next [`save`](Self::save) writes.
    pub(crate) fn replace(&mut self, sites: &[Site]) {
        if self.directory.path().is_none() {
            return;
        }
        for root in &self.roots {
            let mut listeners: &[Listener] = &[];
            let stored = sites
                .iter()
                .filter(|site| site.root == *root && !site.is_idle_wildcard())
                .map(|site| {
                    StoredSite::of(
                        site,
                        std::mem::replace(&mut listeners, &site.service.listeners),
                    )
                })
                .collect();
            self.unsaved.insert(Arc::clone(root), stored);
        }
    }

    /// Writes what has changed. Whatever cannot be written yet is tried again by the next call.
    pub(crate) async fn save(&mut self) -> Result<(), FileTaskError> {
        let sites = std::mem::take(&mut self.unsaved);
        self.unsaved = self.write(sites, self.variant.clone(), SITES).await?;
        let facts = std::mem::take(&mut self.unsaved_facts);
        self.unsaved_facts = self.write(facts, String::new(), FACTS).await?;
        Ok(())
    }

    /// Writes a value for each of some roots, and returns those that have failed.
    async fn write<T: Serialize + DeserializeOwned + Send + 'static>(
        &self,
        mut values: BTreeMap<Arc<str>, T>,
        variant: String,
        extension: &'static str,
    ) -> Result<BTreeMap<Arc<str>, T>, FileTaskError> {
        if values.is_empty() {
            return Ok(values);
        }
        let directory = self.directory.clone();
        blocking(move || {
            values.retain(|root, value| {
                file(&directory, root, &variant, extension)
                    .write(value)
                    .is_err()
            });
            values
        })
        .await
    }
}

impl StoredSite {
    /// Converts a site that follows one with `earlier_listeners`.
    fn of(site: &Site, earlier_listeners: &[Listener]) -> Self {
        let service = &site.service;
        let listeners = (*service.listeners != *earlier_listeners).then(|| {
            service
                .listeners
                .iter()
                .map(|listener| (listener.address, listener.port, listener.is_https))
                .collect()
        });
        Self {
            name: site.name.to_string(),
            proxy: site.proxy,
            file: site.place.file.to_string(),
            line: site.place.line,
            port: service.port.map(|port| (port.number, port.is_https)),
            listeners,
            has_two_stars: site.proxy == Proxy::Traefik
                && service.wildcard_depth == WildcardDepth::Any,
        }
    }

    /// Converts a site that follows one with `listeners`, and replaces these with its own.
    fn into_site(self, root: &Arc<str>, listeners: &mut Arc<[Listener]>) -> Option<Site> {
        if let Some(own) = self.listeners {
            *listeners = own
                .into_iter()
                .map(|(address, port, is_https)| Listener {
                    address,
                    port,
                    is_https,
                })
                .collect();
        }
        let service = SiteService {
            port: self
                .port
                .map(|(number, is_https)| SitePort { number, is_https }),
            listeners: Arc::clone(listeners),
            action: SiteAction::Serves,
            wildcard_depth: if self.proxy == Proxy::Nginx || self.has_two_stars {
                WildcardDepth::Any
            } else {
                WildcardDepth::One
            },
        };
        Some(Site {
            name: Name::from_host(&self.name).ok()?,
            proxy: self.proxy,
            root: Arc::clone(root),
            place: Place {
                file: self.file.into(),
                line: self.line,
            },
            service,
        })
    }
}

fn file<T: Serialize + DeserializeOwned>(
    directory: &StateDirectory,
    root: &str,
    variant: &str,
    extension: &str,
) -> RecoveryFile<T> {
    let mut hasher = FnvHasher::default();
    hasher.write(root.as_bytes());
    hasher.write(variant.as_bytes());
    RecoveryFile::new(directory, &format!("{:016x}.{extension}", hasher.finish()))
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
                    site.service.port,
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

    #[tokio::test]
    async fn the_samples_with_listeners_and_with_a_container_are_read() {
        let samples =
            StateDirectory::new(Some(Path::new(env!("CARGO_MANIFEST_DIR")).join("samples")));
        let store = SiteStore::open(samples, vec!["/srv/swag".into()], String::new())
            .await
            .unwrap();
        let services: Vec<_> = store.earlier_sites().map(|site| &site.service).collect();
        assert_eq!(*services[0].listeners, [Listener::at_port(8443, true)]);
        assert_eq!(services[1].wildcard_depth, WildcardDepth::Any);

        let facts = &store.facts()[0];
        assert_eq!(facts.network.outer_port(8443), 443);
        assert_eq!(facts.swag_domains(), ["example.org".parse().unwrap()]);
        let mounts = &facts.container.as_ref().unwrap().mounts;
        let main_file = mounts.local_path(Path::new("/config/nginx/nginx.conf"));
        assert_eq!(main_file, Some("/srv/swag/nginx/nginx.conf".into()));
    }
}
