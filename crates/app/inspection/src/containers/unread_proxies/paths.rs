//! Works out the paths on the host that have the sites of a proxy's container.

use std::path::{Path, PathBuf};

use portolan_sites::{ContainerMount, ProxyContainer, ProxyProduct};

/// The directories beside the main file of nginx or Caddy that usually have the sites, the most likely first.
const SITE_DIRECTORIES: [&str; 4] = ["conf.d", "sites-enabled", "templates", "sites"];

const SITE_EXTENSIONS: [&str; 3] = ["conf", "template", "caddy"];

/// The directories of a host that no single program has to itself.
const GENERAL_DIRECTORIES: [&str; 6] = ["/", "/etc", "/mnt", "/opt", "/root", "/srv"];

const TRAEFIK_EXTENSIONS: [&str; 3] = ["yml", "yaml", "toml"];

/// Returns the narrowest paths on the host that have the sites of a proxy, the main one first. Returns `None` if
/// none is mounted, or if the proxy generates its files from other containers.
pub(super) fn configuration_paths(
    container: &ProxyContainer,
    product: ProxyProduct,
) -> Option<Vec<PathBuf>> {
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
