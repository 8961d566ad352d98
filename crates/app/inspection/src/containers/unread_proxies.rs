//! The hints about reverse proxies that run on this host, and whose files are not read.

mod paths;

use std::collections::BTreeSet;
use std::path::PathBuf;

use portolan_sites::paths::{on_host, overlaps};
use portolan_sites::{
    EngineProxies, EngineState, HTTP_PORT, HTTPS_PORT, ProxyNetwork, PublishedPort,
};
use portolan_text::shell_word;

use self::paths::configuration_paths;
use crate::text::join_abridged;
use crate::view::ServerView;

/// The files that the sources of this server read.
#[derive(Clone, Debug, Default)]
struct ReadFiles {
    /// Their paths, as this process sees them.
    paths: BTreeSet<PathBuf>,
    setting: PathSetting,
}

/// The state of `PROXY_FILES`, or of the paths of `proxy-names`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum PathSetting {
    #[default]
    Unset,
    /// It gives no site, as after a typing mistake.
    WithoutSites,
    WithSites,
}

/// The maximum number of hints, and of the paths in one.
const MAX_LISTED: usize = 4;

/// The shipped Compose files mount only one path, so a list in `.env` would not work.
const AS_SECOND_PATH: &str = "as the reference of proxy-names describes for a second proxy";

impl ServerView {
    /// Returns a hint for each proxy on this host whose files are not read.
    pub(crate) async fn unread_proxy_hints(&self) -> Vec<String> {
        let EngineState::Listed(engine) = self.proxies.state() else {
            return Vec::new();
        };
        if engine.containers.is_empty() {
            return Vec::new();
        }
        let read = ReadFiles {
            paths: self.proxies.paths(),
            setting: self.path_setting().await,
        };
        hints(&engine, &read, &self.host())
    }

    async fn path_setting(&self) -> PathSetting {
        let (_, stats) = self.builder.counts().await;
        let config = self.active_config.load();
        let mut setting = PathSetting::Unset;
        for source in config.proxy_file_sources() {
            let has_rows = stats
                .layers
                .iter()
                .any(|layer| source.owns_layer(layer.layer) && layer.rows > 0);
            if has_rows || !source.inspector.left_out_sites().is_empty() {
                return PathSetting::WithSites;
            }
            setting = PathSetting::WithoutSites;
        }
        setting
    }
}

/// Returns a hint for each proxy that the LAN reaches, and whose mounted configuration is not read.
fn hints(engine: &EngineProxies, read: &ReadFiles, host: &str) -> Vec<String> {
    let host_paths: Vec<_> = read
        .paths
        .iter()
        .map(|path| on_host(&engine.own_mounts, path))
        .collect();
    let is_read = |path: &PathBuf| host_paths.iter().any(|read| overlaps(read, path));
    let (read_proxies, unread): (Vec<_>, Vec<_>) = engine
        .containers
        .iter()
        .filter_map(|container| {
            let product = container.product?;
            Some((container, product, configuration_paths(container, product)?))
        })
        .partition(|(_, _, paths)| paths.iter().any(is_read));

    // A new line in `.env` replaces the earlier one, and so would drop the sites of another proxy.
    let is_variable_free = match read.setting {
        PathSetting::Unset => true,
        PathSetting::WithoutSites => read_proxies.is_empty(),
        PathSetting::WithSites => false,
    };
    unread
        .into_iter()
        .filter(|(container, ..)| is_reached_from_lan(&container.network))
        .filter_map(|(container, product, paths)| Some((container, product, as_values(&paths)?)))
        .take(MAX_LISTED)
        .enumerate()
        .map(|(index, (container, product, values))| {
            let name = &container.name;
            let advice = advice(&values, is_variable_free && index == 0);
            format!(
                "{product} runs in container {name} on {host}, but its files are not read. {advice}"
            )
        })
        .collect()
}

/// Returns the sentences that say how to read `paths`, of which the first is the main one.
fn advice(paths: &[String], is_variable_free: bool) -> String {
    let (main, further) = match paths.split_first() {
        Some(parts) if is_variable_free => parts,
        _ => {
            let paths = join_abridged(paths, MAX_LISTED);
            return format!("To serve its sites too, add {paths} {AS_SECOND_PATH}.");
        }
    };
    let line = format!(
        "To have proxy-names serve its sites, put this line into Portolan's .env and run docker \
         compose up -d, or set it in Portolan's environment: PROXY_FILES={main}"
    );
    if further.is_empty() {
        return line;
    }
    let further = join_abridged(further, MAX_LISTED);
    format!("Some are in {further}, which you can add {AS_SECOND_PATH}. {line}")
}

/// Returns the paths as they are written in `.env`, unless one cannot be a value of `PROXY_FILES`.
fn as_values(paths: &[PathBuf]) -> Option<Vec<String>> {
    let is_forbidden = |character: char| matches!(character, ',' | '\'') || character.is_control();
    paths
        .iter()
        .map(|path| path.to_str().filter(|text| !text.contains(is_forbidden)))
        .map(|text| text.map(shell_word))
        .collect()
}

/// Returns whether browsers reach the container as they reach a proxy. Many applications are built on the images of
/// nginx and Caddy, but have another port.
fn is_reached_from_lan(network: &ProxyNetwork) -> bool {
    let is_web_port = |port: &PublishedPort| {
        [HTTP_PORT, HTTPS_PORT].contains(&port.host.port()) && !port.host.ip().is_loopback()
    };
    match network {
        ProxyNetwork::Host | ProxyNetwork::Own(_) => true,
        ProxyNetwork::Bridge(ports) => ports.iter().any(is_web_port),
        ProxyNetwork::Unknown => false,
    }
}

#[cfg(test)]
mod tests;
