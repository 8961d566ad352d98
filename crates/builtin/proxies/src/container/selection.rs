//! Selects the container that runs the proxy of a path.
//!
//! An editor or a backup job may mount the same files, and many applications are built on nginx. Their ports say
//! nothing about the sites, so only a recognized proxy that has the files as its configuration is certain.

use std::path::Path;

use glob::Pattern;
use portolan_sites::paths::{on_host, overlaps};
use portolan_sites::{
    ContainerMount, EngineProxies, Proxy, ProxyContainer, ProxyNetwork, ProxyProduct,
};

use crate::layout::{Evidence, Layout};

/// The degree to which a container is known to be the proxy of a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Certainty {
    /// It mounts the files, so its variables are worth asking for.
    Possible,
    Proxy(ProxyProduct),
}

/// The files of one path, as the host has them.
struct HostFiles<'f> {
    /// The directory or file that is read.
    top: &'f Path,
    /// The [home](Layout::home) of the layout.
    home: &'f Path,
    layout: &'f Layout,
}

/// Returns the container that fits the files at `path` best, if any mounts them.
pub(super) fn select<'c>(
    listed: &'c EngineProxies,
    path: &Path,
    layout: &Layout,
) -> Option<(&'c ProxyContainer, Certainty)> {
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
    listed
        .containers
        .iter()
        .filter_map(|container| Some((&**container, files.certainty(container)?)))
        .max_by_key(|(container, certainty)| {
            (
                *certainty != Certainty::Possible,
                files.is_entry_mounted(container),
                container.product.is_some(),
                container.network != ProxyNetwork::Bridge(Vec::new()),
                &container.name,
            )
        })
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
    fn certainty(&self, container: &ProxyContainer) -> Option<Certainty> {
        let fits_layout = |product: &ProxyProduct| {
            product.proxy() == self.layout.proxy || self.layout.evidence != Evidence::Name
        };
        let mut mounts = container.mounts.iter();
        let Some(product) = container.product.filter(fits_layout) else {
            let is_inside = mounts.any(|mount| mount.source.starts_with(self.top));
            return is_inside.then_some(Certainty::Possible);
        };
        if self.is_configuration_of(container, product) {
            return Some(Certainty::Proxy(product));
        }
        mounts
            .any(|mount| overlaps(&mount.source, self.top))
            .then_some(Certainty::Possible)
    }

    fn is_configuration_of(&self, container: &ProxyContainer, product: ProxyProduct) -> bool {
        let Some(configuration) = &container.configuration else {
            return self.is_entry_mounted(container);
        };
        let main_file = ContainerMount::host_path(&container.mounts, configuration);
        if main_file.is_some_and(|file| file == self.top || file.parent() == Some(self.top)) {
            return true;
        }
        // Traefik may have a static file, which overrides what its arguments say. Caddy imports from anywhere.
        if product.proxy() != Proxy::Nginx {
            return product.proxy() == self.layout.proxy && self.is_entry_mounted(container);
        }
        let directory = match configuration.extension() {
            Some(_) => configuration.parent().unwrap_or(configuration),
            None => configuration,
        };
        let is_in_directory =
            container
                .mounts
                .iter()
                .any(|mount| match self.top.strip_prefix(&mount.source) {
                    Ok(rest) => overlaps(&mount.destination.join(rest), directory),
                    Err(_) => {
                        mount.source.starts_with(self.top)
                            && overlaps(&mount.destination, directory)
                    }
                });
        is_in_directory && self.is_entry_mounted(container)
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
