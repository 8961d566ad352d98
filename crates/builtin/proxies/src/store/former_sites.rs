//! Reads the files `recovery/HASH.sites`, in which release 0.3.0 has stored the sites of each path.
//!
//! A file is a [`RecoveryFile`] with an array of [`StoredSite`]s. `HASH` is the FNV-1a hash of the configured path,
//! followed by the settings that complete names if there are any.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

use portolan_file_watch::{FileTaskError, blocking};
use portolan_proto::Name;
use portolan_source::{Inventory, Item, SourceContext, hashed_file_name};
use portolan_state::{RecoveryFile, StateDirectory};
use portolan_table::{SitePort, WildcardDepth};
use serde::{Deserialize, Serialize};

use crate::decision::SiteOutcome;
use crate::items::ItemSettings;
use crate::reader::ReaderSettings;
use crate::site::{Place, Proxy, Site, SiteService};

/// The files of one directive. All methods block.
#[derive(Debug)]
struct FormerSites(Vec<(Arc<str>, RecoveryFile<Vec<StoredSite>>)>);

#[derive(Debug, Serialize, Deserialize)]
struct StoredSite {
    name: String,
    proxy: Proxy,
    file: String,
    line: Option<u32>,
    /// The number of the port, and whether it has TLS.
    port: Option<(u16, bool)>,
}

const REMOVAL_DELAY: Duration = Duration::from_secs(10);

/// Gives the sites in such files to the inventory, and removes the files once the server runs. They are newer than
/// the inventory's own copy, because they exist only after release 0.3.0 has run.
pub(crate) async fn take_over(
    inventory: &Inventory,
    reader: &ReaderSettings,
    items: ItemSettings,
    context: &SourceContext<'_>,
) -> Result<(), FileTaskError> {
    let directory = context.services.state_directory.clone();
    let files = FormerSites::new(&directory, &reader.monitor.paths, &reader.store_variant());
    let (stored, files) = blocking(move || (files.read(items), files)).await?;
    if stored.is_empty() {
        return Ok(());
    }
    inventory.recall(stored, 0);
    context.tasks.spawn(async move {
        // By then, the inventory has written its copy, and other server blocks have read these files.
        directory.wait_for_final_user().await;
        tokio::time::sleep(REMOVAL_DELAY).await;
        blocking(move || files.remove()).await
    });
    Ok(())
}

impl FormerSites {
    /// `variant` has the settings that complete names.
    fn new(directory: &StateDirectory, roots: &[String], variant: &str) -> Self {
        let files = roots.iter().map(|root| {
            let name = hashed_file_name(&format!("{root}{variant}"), "sites");
            (root.as_str().into(), RecoveryFile::new(directory, &name))
        });
        Self(files.collect())
    }

    /// Returns the sites as the items of an inventory.
    fn read(&self, settings: ItemSettings) -> Vec<Item> {
        let mut sites = Vec::new();
        for (root, file) in &self.0 {
            let stored = file.read().into_iter().flatten();
            sites.extend(stored.filter_map(|site| site.into_site(root)));
        }
        sites.sort_by(|one, other| one.place.file.cmp(&other.place.file));
        // The files have no addresses. For the inventory, this one stands for those of the host.
        let host = [IpAddr::V4(Ipv4Addr::UNSPECIFIED)];
        let outcomes = vec![SiteOutcome::Served(host.into()); sites.len()];
        settings.items(&sites, outcomes).collect()
    }

    fn remove(&self) {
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
            is_port_guessed: self.proxy == Proxy::Traefik,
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
        let items =
            FormerSites::new(&samples(), &["/srv/caddy".to_owned()], "").read(ITEM_SETTINGS);
        let [item] = &items[..] else {
            panic!("{items:?}");
        };
        assert_eq!(
            item.source.title(),
            "Caddy site /srv/caddy/Caddyfile:3 (https, port 443)"
        );
        assert_eq!(item.rows[0].owner.to_string(), "wiki.example.org.");
    }
}
