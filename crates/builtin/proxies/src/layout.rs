//! Tells from the names of its files which proxy a path belongs to, and where its configuration starts.
//!
//! No file is opened for that, because the directory may also have keys, a database or logs.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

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
    Marker::new("nginx.conf", Proxy::Nginx, &["nginx.conf"]),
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

/// The sites of an nginx whose main file is part of its image.
const SITE_DIRECTORIES: &[&str] = &["conf.d/*.conf", "sites-enabled/*"];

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

    /// Returns the absolute pattern for one that may be relative to the home.
    pub(crate) fn pattern(&self, pattern: &str) -> PathBuf {
        self.home.join(pattern)
    }

    /// Returns the place that stands for an entry in messages.
    pub(crate) fn place(&self, entry: &str) -> Place {
        Place {
            file: self.pattern(entry).to_string_lossy().into(),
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
                    return Some(marker.layout(&home));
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

    fn layout(&self, home: &Path) -> Layout {
        let evidence = match self.extension {
            Some(_) => Evidence::Extension,
            None => Evidence::Name,
        };
        Layout {
            evidence,
            ..Layout::new(self.proxy, home, self.entries)
        }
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
