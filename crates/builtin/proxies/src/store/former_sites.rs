//! Reads the files `recovery/HASH.sites`, in which release 0.3.0 has stored the sites of each path.
//!
//! A file is a [`RecoveryFile`] with an array of [`StoredSite`]s. `HASH` is the FNV-1a hash of the configured path,
//! followed by the settings that complete names if there are any.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

use portolan_proto::Name;
use portolan_source::StoredCopy;
use portolan_state::{RecoveryFile, StateDirectory};
use portolan_table::{SitePort, WildcardDepth};
use serde::{Deserialize, Serialize};

use crate::decision::SiteOutcome;
use crate::items::ItemSettings;
use crate::site::{Place, Proxy, Site, SiteService};

/// The files of one directive. All methods block.
#[derive(Debug)]
pub(crate) struct FormerSites(Vec<(Arc<str>, RecoveryFile<Vec<StoredSite>>)>);

#[derive(Debug, Serialize, Deserialize)]
struct StoredSite {
    name: String,
    proxy: Proxy,
    file: String,
    line: Option<u32>,
    /// The number of the port, and whether it has TLS.
    port: Option<(u16, bool)>,
}

/// The files have no addresses. The inventory replaces these with those that the host has.
const UNKNOWN_HOST: [IpAddr; 2] = [
    IpAddr::V4(Ipv4Addr::UNSPECIFIED),
    IpAddr::V6(Ipv6Addr::UNSPECIFIED),
];

impl FormerSites {
    /// `variant` has the settings that complete names.
    pub(crate) fn new(directory: &StateDirectory, roots: &[String], variant: &str) -> Self {
        let files = roots.iter().map(|root| {
            let name = super::file_name(&format!("{root}{variant}"), "sites");
            (root.as_str().into(), RecoveryFile::new(directory, &name))
        });
        Self(files.collect())
    }

    /// Returns the sites as the items of an inventory.
    pub(crate) fn read(&self, settings: ItemSettings) -> StoredCopy {
        let mut sites = Vec::new();
        for (root, file) in &self.0 {
            let stored = file.read().into_iter().flatten();
            sites.extend(stored.filter_map(|site| site.into_site(root)));
        }
        sites.sort_by(|one, other| one.place.file.cmp(&other.place.file));
        let outcomes = vec![SiteOutcome::Served(UNKNOWN_HOST.into()); sites.len()];
        StoredCopy {
            items: settings.items(&sites, outcomes).collect(),
            host_addresses: UNKNOWN_HOST.into(),
            day: 0,
        }
    }

    pub(crate) fn remove(&self) {
        for (_, file) in &self.0 {
            file.remove();
        }
    }
}

impl StoredSite {
    fn into_site(self, root: &Arc<str>) -> Option<Site> {
        let service = SiteService {
            port: self
                .port
                .map(|(number, is_https)| SitePort { number, is_https }),
            wildcard_depth: match self.proxy {
                Proxy::Nginx => WildcardDepth::Any,
                Proxy::Caddy | Proxy::Traefik => WildcardDepth::One,
            },
            ..SiteService::default()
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{ITEM_SETTINGS, samples};

    #[test]
    fn the_sample_of_version_1_is_read() {
        let copy = FormerSites::new(&samples(), &["/srv/caddy".to_owned()], "").read(ITEM_SETTINGS);
        let [item] = &copy.items[..] else {
            panic!("{copy:?}");
        };
        assert_eq!(
            item.source.title(),
            "Caddy site /srv/caddy/Caddyfile:3 (https, port 443)"
        );
        assert_eq!(item.rows[0].owner.to_string(), "wiki.example.org.");
    }
}
