//! Tells from the names of its files which proxy a path belongs to, and where its configuration starts.
//!
//! No file is opened for that, because the directory may also have keys, a database or logs.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use portolan_sites::ProxyProduct;

use crate::container::KnownContainer;
use crate::mounts::MountMap;
use crate::site::{Place, Proxy};
use crate::traefik;

/// The arrangement of a proxy's files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Layout {
    pub(crate) proxy: Proxy,
    /// The directory that the proxy knows as `/etc/nginx` or `/etc/caddy`, or under another such name.
    pub(crate) home: PathBuf,
    /// The files that no other includes, as patterns in `home`. Traefik has none, and reads the whole path.
    pub(crate) entries: Vec<String>,
    pub(crate) evidence: Evidence,
    /// Whether the configured path is a file. A container then may not have the rest of its directory.
    pub(crate) is_single_file: bool,
    /// Whether a directory in `home` with an unusual name has `*.conf` files, which a container that we do not know
    /// may get as its `conf.d`.
    pub(crate) has_unread_sites: bool,
    /// The paths in the proxy's container, if that is known. All patterns are then paths in there.
    pub(crate) container: Option<ContainerPaths>,
}

/// The paths of a proxy in its container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ContainerPaths {
    /// The directory of its main file.
    pub(crate) home: PathBuf,
    pub(crate) mounts: MountMap,
}

/// The sign by which a layout was recognized, the weakest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Evidence {
    /// There is none. The files of Traefik can be at any depth, so it is the last guess.
    None,
    Extension,
    /// The name of a file or directory, or the configuration.
    Name,
}

/// A file or directory by which a layout is recognized.
struct Marker {
    name: &'static str,
    /// The extension that a file in the directory must have, because other programs use its name too.
    extension: Option<&'static str>,
    proxy: Proxy,
    entries: &'static [&'static str],
}

/// The markers, of which the first that exists decides.
const MARKERS: [Marker; 6] = [
    Marker::new("Caddyfile", Proxy::Caddy, &["Caddyfile"]),
    Marker::new(MAIN_FILE, Proxy::Nginx, &[MAIN_FILE]),
    Marker::new("proxy_host", Proxy::Nginx, PROXY_MANAGER_ENTRIES),
    Marker::new("sites-enabled", Proxy::Nginx, SITE_DIRECTORIES),
    Marker::new("conf.d", Proxy::Nginx, SITE_DIRECTORIES).with_extension("conf"),
    Marker::new("templates", Proxy::Nginx, SITE_DIRECTORIES).with_extension("template"),
];

/// The sites of Nginx Proxy Manager and NPMplus, whose main file is part of their image. Their directory `temp`
/// has only the challenges for certificates.
const PROXY_MANAGER_ENTRIES: &[&str] = &[
    "proxy_host/*.conf",
    "redirection_host/*.conf",
    "dead_host/*.conf",
    "custom/http_top.conf",
    "custom/http.conf",
];

/// The sites that people add to `NPMplus` by hand, which are beside its directory `nginx`.
const NPM_PLUS_ENTRIES: [&str; 2] = ["../custom_nginx/http_top.conf", "../custom_nginx/http.conf"];

/// The usual name of the main file of nginx.
pub(crate) const MAIN_FILE: &str = "nginx.conf";

/// The files whose variables the official image of nginx fills in, and which it then writes to `conf.d`.
pub(crate) const TEMPLATES: &str = "templates/*.conf.template";

/// The directories in which the packages of distributions keep the configuration.
const PACKAGE_HOMES: [&str; 2] = ["/etc/nginx", "/etc/caddy"];

/// The directories beside `nginx.conf` whose `*.conf` files are not meant to be sites.
const OTHER_DIRECTORIES: [&str; 5] = [
    "sites-available",
    "snippets",
    "modules-available",
    "modules-enabled",
    "default.d",
];

/// The sites of an nginx whose main file is part of its image.
pub(crate) const SITE_DIRECTORIES: &[&str] = &["conf.d/*.conf", "sites-enabled/*"];

/// The directories in which markers are searched. People often give the directory of the proxy's Compose file,
/// or that of all its data.
const HOMES: [&str; 5] = ["", "conf", "nginx", "data/nginx", "config/nginx"];

/// The extensions of the files that are read from a directory without a marker.
const EXTENSIONS: [(&str, Proxy); 3] = [
    ("caddy", Proxy::Caddy),
    ("caddyfile", Proxy::Caddy),
    ("conf", Proxy::Nginx),
];

/// The number of entries of a directory that are examined for their extensions.
const MAX_EXAMINED: usize = 1_000;

impl Layout {
    /// Returns the layout of `path`, which must be one of `chosen` if that is given. Returns `None` for a file
    /// with an unknown name. Blocks.
    pub(crate) fn detect(path: &Path, chosen: Option<Proxy>) -> io::Result<Option<Self>> {
        if chosen == Some(Proxy::Traefik) {
            return Ok(Some(Self::new(Proxy::Traefik, path, &[])));
        }
        let path = std::path::absolute(path)?;
        if !fs::metadata(&path)?.is_dir() {
            return Ok(Self::of_file(&path, chosen));
        }
        // Unlike the path itself, this needs the permission to enter it.
        fs::metadata(path.join("."))?;
        match Self::by_marker(&path, chosen) {
            Some(layout) => Ok(Some(layout)),
            None => Self::by_extension(&path, chosen).map(Some),
        }
    }

    /// Returns a guess for a file with an unknown name, by which its container can be found.
    pub(crate) fn of_unknown_file(path: &Path) -> Option<Self> {
        Some(Self {
            evidence: Evidence::None,
            ..Self::of_file(path, Some(Proxy::Nginx))?
        })
    }

    /// Returns the layout that the proxy has in its container, if the files at the absolute `path` are those that it
    /// starts with.
    pub(crate) fn in_container(&self, container: &KnownContainer, path: &Path) -> Option<Self> {
        let proxy = container.product.proxy();
        let mounts = &container.mounts;
        let configuration = container.configuration.as_ref()?;
        let is_read = |pattern: &Path| {
            let patterns = mounts.local_patterns(pattern);
            patterns.iter().any(|local| local.starts_with(path))
        };
        let is_json = configuration.extension().is_some_and(|end| end == "json");
        let home = configuration.parent()?;
        let entries = match container.product {
            ProxyProduct::Traefik | ProxyProduct::NginxProxyManager | ProxyProduct::NpmPlus => {
                return None;
            }
            _ if is_read(configuration) && !is_json => {
                vec![glob::Pattern::escape(configuration.file_name()?.to_str()?)]
            }
            // Only the main file of the image is known to include these.
            ProxyProduct::Nginx if mounts.local_path(configuration).is_none() => {
                let has_templates = is_read(&home.join(TEMPLATES));
                SITE_DIRECTORIES
                    .iter()
                    .filter(|entry| has_templates || is_read(&home.join(entry)))
                    .map(|entry| (*entry).to_owned())
                    .collect()
            }
            _ => return None,
        };
        (!entries.is_empty()).then(|| Self {
            entries,
            is_single_file: self.is_single_file,
            container: Some(ContainerPaths {
                home: home.to_owned(),
                mounts: mounts.clone(),
            }),
            ..Self::new(proxy, &self.home, &[])
        })
    }

    /// Returns whether the files are where the package of a proxy on the host has them.
    pub(crate) fn is_of_package(&self) -> bool {
        PACKAGE_HOMES.iter().any(|home| self.home.starts_with(home))
    }

    /// Returns the absolute pattern for one that may be relative to the home.
    pub(crate) fn pattern(&self, pattern: &str) -> PathBuf {
        match &self.container {
            Some(container) => container.home.join(pattern),
            None => self.home.join(pattern),
        }
    }

    /// Returns the mounts of the proxy's container, if that is known.
    pub(crate) fn mounts(&self) -> Option<&MountMap> {
        self.container.as_ref().map(|container| &container.mounts)
    }

    /// Returns the place that stands for an entry in messages.
    pub(crate) fn place(&self, entry: &str) -> Place {
        let pattern = self.pattern(entry);
        let local = self.mounts().and_then(|mounts| mounts.local_path(&pattern));
        Place {
            file: local.unwrap_or(pattern).to_string_lossy().into(),
            line: None,
        }
    }

    fn new(proxy: Proxy, home: &Path, entries: &[&str]) -> Self {
        Self {
            proxy,
            home: home.components().collect(),
            entries: entries.iter().map(|entry| (*entry).to_owned()).collect(),
            evidence: Evidence::Name,
            is_single_file: false,
            has_unread_sites: false,
            container: None,
        }
    }

    fn of_file(path: &Path, chosen: Option<Proxy>) -> Option<Self> {
        let home = path.parent()?;
        let name = path.file_name()?.to_str()?;
        let proxy = match chosen {
            Some(proxy) => proxy,
            None if name.to_lowercase().contains("caddyfile") => Proxy::Caddy,
            None if has_nginx_sites(home) => Proxy::Nginx,
            None => proxy_of_extension(path)?,
        };
        Some(Self {
            is_single_file: true,
            ..Self::new(proxy, home, &[&glob::Pattern::escape(name)])
        })
    }

    fn by_marker(path: &Path, chosen: Option<Proxy>) -> Option<Self> {
        for home in HOMES.map(|home| path.join(home)) {
            for marker in &MARKERS {
                if chosen.is_none_or(|chosen| chosen == marker.proxy) && marker.is_in(&home) {
                    return Some(marker.layout(&home, path));
                }
            }
        }
        None
    }

    fn by_extension(path: &Path, chosen: Option<Proxy>) -> io::Result<Self> {
        if chosen != Some(Proxy::Caddy) && has_nginx_sites(path) {
            return Ok(Self::new(Proxy::Nginx, path, &["*"]));
        }
        if chosen.is_none()
            && path.ends_with("conf.d")
            && let Some(home) = path.parent()
            && extensions(path)?.contains("conf")
        {
            // Its includes are written for the directory above.
            return Ok(Self {
                evidence: Evidence::Extension,
                ..Self::new(Proxy::Nginx, home, &["conf.d/*.conf"])
            });
        }
        let present = extensions(path)?;
        let found = EXTENSIONS
            .into_iter()
            .find(|(extension, _)| present.contains(*extension));
        Ok(match found {
            Some((extension, proxy)) => Self {
                evidence: Evidence::Extension,
                ..Self::new(chosen.unwrap_or(proxy), path, &[&format!("*.{extension}")])
            },
            None => Self {
                evidence: Evidence::None,
                ..Self::new(chosen.unwrap_or(Proxy::Traefik), path, &[])
            },
        })
    }
}

impl Marker {
    const fn new(name: &'static str, proxy: Proxy, entries: &'static [&'static str]) -> Self {
        Self {
            name,
            extension: None,
            proxy,
            entries,
        }
    }

    const fn with_extension(self, extension: &'static str) -> Self {
        Self {
            extension: Some(extension),
            ..self
        }
    }

    /// Returns the layout of a `home` that is at or below the configured `path`.
    fn layout(&self, home: &Path, path: &Path) -> Layout {
        let evidence = match self.extension {
            Some(_) => Evidence::Extension,
            None => Evidence::Name,
        };
        let mut layout = Layout {
            evidence,
            has_unread_sites: self.name == MAIN_FILE && has_unusual_site_directory(home),
            ..Layout::new(self.proxy, home, self.entries)
        };
        if self.entries == PROXY_MANAGER_ENTRIES && home != path {
            layout.entries.extend(NPM_PLUS_ENTRIES.map(str::to_owned));
        }
        layout
    }

    /// Returns whether `home` has the marker. A directory that cannot be read has none, because it may as well
    /// hold the keys of another proxy.
    fn is_in(&self, home: &Path) -> bool {
        let path = home.join(self.name);
        match self.extension {
            Some(extension) => extensions(&path).is_ok_and(|found| found.contains(extension)),
            None => fs::symlink_metadata(path).is_ok(),
        }
    }
}

/// Returns whether `home` lacks `conf.d`, and has another directory that could be mounted in its place.
fn has_unusual_site_directory(home: &Path) -> bool {
    if home.join("conf.d").exists() {
        return false;
    }
    fs::read_dir(home)
        .into_iter()
        .flatten()
        .take(MAX_EXAMINED)
        .flatten()
        .filter(|entry| {
            !OTHER_DIRECTORIES
                .iter()
                .any(|name| entry.file_name() == *name)
        })
        .any(|entry| extensions(&entry.path()).is_ok_and(|found| found.contains("conf")))
}

/// Returns whether a directory is one in which the files of nginx have no extension.
fn has_nginx_sites(directory: &Path) -> bool {
    directory.ends_with("sites-enabled") || directory.ends_with("sites-available")
}

fn proxy_of_extension(path: &Path) -> Option<Proxy> {
    let extension = path.extension()?;
    let traefik = traefik::EXTENSIONS.map(|known| (known, Proxy::Traefik));
    EXTENSIONS
        .into_iter()
        .chain(traefik)
        .find(|(known, _)| extension.eq_ignore_ascii_case(known))
        .map(|(_, proxy)| proxy)
}

/// Returns the extensions of the entries of a directory.
fn extensions(directory: &Path) -> io::Result<BTreeSet<String>> {
    let found = fs::read_dir(directory)?
        .take(MAX_EXAMINED)
        .filter_map(|entry| Some(entry.ok()?.path().extension()?.to_str()?.to_owned()));
    Ok(found.collect())
}
