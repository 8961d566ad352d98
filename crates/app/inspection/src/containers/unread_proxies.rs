//! The hints about reverse proxies that run on this host, and whose files are not read.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use portolan_sites::{
    ContainerMount, EngineContainers, EngineState, ProxyContainer, ProxyNetwork, ProxyProduct,
    PublishedPort,
};
use portolan_text::shell_word;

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

/// The directories beside the main file of nginx or Caddy that usually have the sites, the most likely first.
const SITE_DIRECTORIES: [&str; 4] = ["conf.d", "sites-enabled", "templates", "sites"];

const SITE_EXTENSIONS: [&str; 3] = ["conf", "template", "caddy"];

/// The directories of a host that no single program has to itself.
const GENERAL_DIRECTORIES: [&str; 6] = ["/", "/etc", "/mnt", "/opt", "/root", "/srv"];

const TRAEFIK_EXTENSIONS: [&str; 3] = ["yml", "yaml", "toml"];

const WEB_PORTS: [u16; 2] = [80, 443];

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
fn hints(engine: &EngineContainers, read: &ReadFiles, host: &str) -> Vec<String> {
    let host_paths: Vec<_> = read
        .paths
        .iter()
        .map(|path| {
            ContainerMount::host_path(&engine.own_mounts, path).unwrap_or_else(|| path.clone())
        })
        .collect();
    let is_read = |path: &PathBuf| {
        host_paths
            .iter()
            .any(|read| read.starts_with(path) || path.starts_with(read))
    };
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
        WEB_PORTS.contains(&port.host.port()) && !port.host.ip().is_loopback()
    };
    match network {
        ProxyNetwork::Host | ProxyNetwork::Own(_) => true,
        ProxyNetwork::Bridge(ports) => ports.iter().any(is_web_port),
        ProxyNetwork::Unknown => false,
    }
}

/// Returns the narrowest paths on the host that have the sites of a proxy, the main one first. Returns `None` if
/// none is mounted, or if the proxy generates its files from other containers.
fn configuration_paths(container: &ProxyContainer, product: ProxyProduct) -> Option<Vec<PathBuf>> {
    let mounts = &container.mounts;
    let configuration = container.configuration.as_deref();
    // The rest of these volumes has keys.
    let in_volume = |path| ContainerMount::host_path(mounts, Path::new(path));
    let paths = match product {
        ProxyProduct::NginxProxy => return None,
        ProxyProduct::NginxProxyManager | ProxyProduct::NpmPlus => vec![in_volume("/data/nginx")?],
        ProxyProduct::Swag => vec![in_volume("/config/nginx")?],
        ProxyProduct::Traefik => traefik_paths(mounts, configuration?),
        ProxyProduct::Caddy | ProxyProduct::CaddyDockerProxy => {
            caddy_paths(mounts, configuration?)?
        }
        ProxyProduct::Nginx => nginx_paths(mounts, configuration?)?,
    };
    let paths = without_contained(paths);
    (!paths.is_empty()).then_some(paths)
}

/// Returns the file or directory of the file provider, or else the files that are mounted into it.
fn traefik_paths(mounts: &[ContainerMount], provider: &Path) -> Vec<PathBuf> {
    let files = mounted_below(mounts, provider)
        .filter(|mount| has_extension(&mount.destination, &TRAEFIK_EXTENSIONS));
    ContainerMount::host_path(mounts, provider)
        .into_iter()
        .chain(files.map(|mount| mount.source.clone()))
        .collect()
}

fn caddy_paths(mounts: &[ContainerMount], main_file: &Path) -> Option<Vec<PathBuf>> {
    // Configurations in JSON are not read.
    if has_extension(main_file, &["json"]) {
        return None;
    }
    let mut paths: Vec<_> = main_path(mounts, main_file).into_iter().collect();
    paths.extend(site_paths(mounts, main_file.parent()?));
    Some(paths)
}

fn nginx_paths(mounts: &[ContainerMount], main_file: &Path) -> Option<Vec<PathBuf>> {
    // A main file that is mounted beside directories of sites rarely has sites itself.
    let mut paths = site_paths(mounts, main_file.parent()?);
    paths.extend(main_path(mounts, main_file));
    Some(paths)
}

/// Returns the path for the main file, if that is mounted.
fn main_path(mounts: &[ContainerMount], main_file: &Path) -> Option<PathBuf> {
    ContainerMount::host_path(mounts, main_file).map(directory_of)
}

/// Returns the directory of a file, unless that has much else, as `/etc` or a home directory does. A container
/// that mounts a file misses its new versions, and cannot start while it is absent.
fn directory_of(file: PathBuf) -> PathBuf {
    let is_general = |directory: &Path| {
        GENERAL_DIRECTORIES
            .iter()
            .any(|general| directory == Path::new(general))
            || directory.parent() == Some(Path::new("/home"))
    };
    match file.parent() {
        Some(directory) if !is_general(directory) => directory.to_owned(),
        _ => file,
    }
}

/// Returns the sources of the mounts at or below the usual directories for sites in `home`.
fn site_paths(mounts: &[ContainerMount], home: &Path) -> Vec<PathBuf> {
    let mut paths = Vec::new();
    for name in SITE_DIRECTORIES {
        let directory = home.join(name);
        let mut inside: Vec<_> = mounted_below(mounts, &directory).collect();
        inside.sort_by_key(|mount| &mount.destination);
        for mount in inside {
            let source = mount.source.clone();
            let is_file = has_extension(&mount.destination, &SITE_EXTENSIONS);
            paths.push(if is_file {
                directory_of(source)
            } else {
                source
            });
        }
    }
    paths
}

fn mounted_below<'a>(
    mounts: &'a [ContainerMount],
    directory: &Path,
) -> impl Iterator<Item = &'a ContainerMount> {
    // People hide a file of the image with `/dev/null`.
    mounts.iter().filter(move |mount| {
        mount.destination.starts_with(directory) && !mount.source.starts_with("/dev")
    })
}

/// Removes the paths that lie in another one, or repeat one.
fn without_contained(paths: Vec<PathBuf>) -> Vec<PathBuf> {
    let mut kept: Vec<PathBuf> = Vec::new();
    for path in paths {
        if !kept.iter().any(|other| path.starts_with(other)) {
            kept.retain(|other| !other.starts_with(&path));
            kept.push(path);
        }
    }
    kept
}

fn has_extension(path: &Path, extensions: &[&str]) -> bool {
    path.extension()
        .is_some_and(|own| extensions.iter().any(|known| own == *known))
}

#[cfg(test)]
mod tests;
