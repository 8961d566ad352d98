//! Selects the container that runs the proxy of a path.
//!
//! An editor or a backup job may mount the same files, and many applications are built on nginx. Their ports say
//! nothing about the sites, so only a recognized proxy that has the files as its configuration is certain.

use std::cmp::Reverse;
use std::path::Path;

use glob::Pattern;
use portolan_sites::paths::{on_host, overlaps};
use portolan_sites::{
    ContainerMount, EngineProxies, Proxy, ProxyContainer, ProxyNetwork, ProxyProduct,
};
use serde::{Deserialize, Serialize};

use crate::layout::{Evidence, Layout};

/// The degree to which a container is known to be the proxy of a path, the lowest first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Certainty {
    /// There is no such container.
    #[default]
    None,
    /// It mounts the files, so its variables are worth asking for.
    Possible,
    /// It is a proxy, and has some of the files as its configuration.
    Proxy,
    /// It is a proxy, and starts with the file with which the layout does.
    MainProxy,
}

/// The files of one path, as the host has them.
struct HostFiles<'f> {
    /// The directory or file that is read.
    top: &'f Path,
    /// The [home](Layout::home) of the layout.
    home: &'f Path,
    layout: &'f Layout,
}

/// Returns the containers that mount the files at `path`, the most likely proxy first.
pub(super) fn select<'c>(
    listed: &'c EngineProxies,
    path: &Path,
    layout: &Layout,
) -> Vec<(&'c ProxyContainer, Certainty)> {
    let top = if layout.home.starts_with(path) {
        &layout.home
    } else {
        path
    };
    let files = HostFiles {
        top: &on_host(&listed.own_mounts, top),
        home: &on_host(&listed.own_mounts, &layout.home),
        layout,
    };
    let mut candidates: Vec<_> = listed
        .containers
        .iter()
        .map(|container| (&**container, files.certainty(container)))
        .filter(|(_, certainty)| *certainty != Certainty::None)
        .collect();
    // Of two that fit equally, the one with ports leaves out fewer sites.
    candidates.sort_by_key(|(container, certainty)| {
        let port_count = match &container.network {
            ProxyNetwork::Bridge(ports) => ports.len(),
            _ => usize::MAX,
        };
        (Reverse((*certainty, port_count)), &container.name)
    });
    candidates
}

/// Returns the network of a proxy whose files no container mounts.
pub(super) fn host_network(listed: &EngineProxies) -> ProxyNetwork {
    // A container may reach the files by another path, through a link. That matters only if it moves port 80.
    let moves_http_port = listed
        .containers
        .iter()
        .any(|container| container.network.moves_http_port());
    if moves_http_port {
        ProxyNetwork::Unknown
    } else {
        ProxyNetwork::Host
    }
}

impl HostFiles<'_> {
    fn certainty(&self, container: &ProxyContainer) -> Certainty {
        let fits_layout = |product: &ProxyProduct| {
            product.proxy() == self.layout.proxy || self.layout.evidence != Evidence::Name
        };
        let product = container.product.filter(fits_layout);
        if let Some(product) = product {
            let main_file = container
                .configuration
                .as_ref()
                .and_then(|file| ContainerMount::host_path(&container.mounts, file));
            match main_file {
                Some(file) if self.is_entry(&file) => return Certainty::MainProxy,
                Some(file) if file.parent() == Some(self.top) => return Certainty::Proxy,
                _ if self.is_read_by(container, product) => return Certainty::Proxy,
                _ => {}
            }
        }
        // A proxy may reach the files from above, but so do many tools that mount all of `/srv`.
        let is_mounted = container.mounts.iter().any(|mount| match product {
            Some(_) => overlaps(&mount.source, self.top),
            None => mount.source.starts_with(self.top),
        });
        if is_mounted {
            Certainty::Possible
        } else {
            Certainty::None
        }
    }

    fn is_entry(&self, file: &Path) -> bool {
        file == self.top
            || self
                .layout
                .entries
                .iter()
                .any(|entry| self.home.join(entry) == file)
    }

    /// Returns whether a proxy whose main file is elsewhere includes the files.
    fn is_read_by(&self, container: &ProxyContainer, product: ProxyProduct) -> bool {
        if !self.is_entry_mounted(container) {
            return false;
        }
        let Some(configuration) = &container.configuration else {
            return true;
        };
        let directory = match configuration.extension() {
            None if product.proxy() != Proxy::Caddy => configuration,
            _ => configuration.parent().unwrap_or(configuration),
        };
        // Caddy imports from anywhere, and the static file of Traefik overrides what its arguments say.
        let reads_any_mount =
            product.proxy() != Proxy::Nginx && product.proxy() == self.layout.proxy;
        container.mounts.iter().any(|mount| {
            if mount.source.starts_with(self.top) {
                return reads_any_mount || overlaps(&mount.destination, directory);
            }
            self.top
                .strip_prefix(&mount.source)
                .is_ok_and(|rest| overlaps(&mount.destination.join(rest), directory))
        })
    }

    /// Returns whether a container sees one of the files with which the layout starts.
    fn is_entry_mounted(&self, container: &ProxyContainer) -> bool {
        let entries = &self.layout.entries;
        container.mounts.iter().any(|mount| {
            if entries.is_empty() {
                return overlaps(&mount.source, self.top);
            }
            let Ok(mounted) = mount.source.strip_prefix(self.home) else {
                return self.home.starts_with(&mount.source);
            };
            entries.iter().any(|entry| {
                Path::new(entry).starts_with(mounted)
                    || Pattern::new(entry).is_ok_and(|entry| entry.matches_path(mounted))
            })
        })
    }
}
