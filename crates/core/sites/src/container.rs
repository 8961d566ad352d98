//! The facts about a reverse proxy that only its container's engine knows.

use std::fmt;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::facts::ProxyNetwork;

/// A running container that is a reverse proxy, or that mounts the files of one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProxyContainer {
    /// The ID, which changes when the container is replaced.
    pub id: String,
    /// The name, without the leading slash.
    pub name: String,
    /// The proxy that it runs, if that is recognized.
    pub product: Option<ProxyProduct>,
    /// The path in the container of the file or directory that the proxy reads first, if that is known.
    pub configuration: Option<PathBuf>,
    /// Its bind mounts and volumes.
    pub mounts: Vec<ContainerMount>,
    /// The way in which the LAN reaches it.
    pub network: ProxyNetwork,
}

/// A file or directory of the host that a container sees.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ContainerMount {
    /// The path on the host. That of a named volume is in the engine's data directory.
    pub source: PathBuf,
    /// The path in the container.
    pub destination: PathBuf,
}

/// A reverse proxy, by the format of its configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Proxy {
    /// nginx, and the programs that are built on it.
    Nginx,
    /// Caddy.
    Caddy,
    /// Traefik.
    Traefik,
}

/// A program or image that runs a reverse proxy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ProxyProduct {
    /// Caddy with the plugin that reads labels.
    CaddyDockerProxy,
    /// Caddy.
    Caddy,
    /// Nginx Proxy Manager.
    NginxProxyManager,
    /// `NPMplus`, a fork of Nginx Proxy Manager.
    NpmPlus,
    /// SWAG, from linuxserver.io.
    Swag,
    /// Traefik.
    Traefik,
    /// nginx-proxy, which reads the variables of other containers.
    NginxProxy,
    /// nginx.
    Nginx,
}

impl ContainerMount {
    /// Returns the path on the host of a path in the container, unless that belongs to the container's image.
    pub fn host_path(mounts: &[Self], path: &Path) -> Option<PathBuf> {
        let (mount, rest) = mounts
            .iter()
            .filter_map(|mount| Some((mount, path.strip_prefix(&mount.destination).ok()?)))
            .min_by_key(|(_, rest)| rest.components().count())?;
        Some(mount.source.iter().chain(rest).collect())
    }

    /// Returns the path in the container of a path on the host, if the container sees it.
    pub fn container_path(mounts: &[Self], path: &Path) -> Option<PathBuf> {
        let (mount, rest) = mounts
            .iter()
            .filter_map(|mount| Some((mount, path.strip_prefix(&mount.source).ok()?)))
            .min_by_key(|(_, rest)| rest.components().count())?;
        Some(mount.destination.iter().chain(rest).collect())
    }
}

impl ProxyProduct {
    /// The variable with the domain of SWAG.
    pub const SWAG_DOMAIN: &str = "URL";

    /// The variable with the further names on the certificate of SWAG.
    pub const SWAG_EXTRA_NAMES: &str = "EXTRA_DOMAINS";

    /// Returns the proxy whose format its configuration has.
    pub fn proxy(self) -> Proxy {
        match self {
            Self::CaddyDockerProxy | Self::Caddy => Proxy::Caddy,
            Self::Traefik => Proxy::Traefik,
            Self::NginxProxyManager
            | Self::NpmPlus
            | Self::Swag
            | Self::NginxProxy
            | Self::Nginx => Proxy::Nginx,
        }
    }
}

impl fmt::Display for Proxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Nginx => "nginx",
            Self::Caddy => "Caddy",
            Self::Traefik => "Traefik",
        })
    }
}

impl fmt::Display for ProxyProduct {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::CaddyDockerProxy => "caddy-docker-proxy",
            Self::Caddy => "Caddy",
            Self::NginxProxyManager => "Nginx Proxy Manager",
            Self::NpmPlus => "NPMplus",
            Self::Swag => "SWAG",
            Self::Traefik => "Traefik",
            Self::NginxProxy => "nginx-proxy",
            Self::Nginx => "nginx",
        })
    }
}
