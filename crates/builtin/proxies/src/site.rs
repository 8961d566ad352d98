//! The proxies, and the sites that are found in their files.

use std::fmt;
use std::sync::Arc;

use portolan_proto::Name;
use portolan_table::SitePort;
use serde::{Deserialize, Serialize};

/// A reverse proxy whose files can be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Proxy {
    Nginx,
    Caddy,
    Traefik,
}

/// One name that a proxy serves.
#[derive(Clone, Debug)]
pub(crate) struct Site {
    pub(crate) name: Name,
    pub(crate) proxy: Proxy,
    /// The configured path below which it was found.
    pub(crate) root: Arc<str>,
    pub(crate) place: Place,
    /// The port for browsers, if it is known.
    pub(crate) port: Option<SitePort>,
}

/// A file, with a line in it if that is known.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Place {
    pub(crate) file: Arc<str>,
    pub(crate) line: Option<u32>,
}

/// The usual port for HTTP.
pub(crate) const HTTP: SitePort = SitePort {
    number: 80,
    is_https: false,
};

/// The usual port for HTTPS.
pub(crate) const HTTPS: SitePort = SitePort {
    number: 443,
    is_https: true,
};

impl Site {
    /// Returns whether the name is a wildcard that matches only one label.
    pub(crate) fn is_narrow_wildcard(&self) -> bool {
        self.name.is_wildcard() && self.proxy != Proxy::Nginx
    }
}

impl Place {
    pub(crate) fn new(file: &Arc<str>, line: u32) -> Self {
        Self {
            file: Arc::clone(file),
            line: Some(line),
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

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.line {
            Some(line) => write!(f, "{}:{line}", self.file),
            None => f.write_str(&self.file),
        }
    }
}

/// Returns a value that is least for the port that a link should use: HTTPS before HTTP, and then the usual
/// number before others.
pub(crate) fn link_order(port: Option<SitePort>) -> u8 {
    match port {
        Some(HTTPS) => 0,
        Some(port) if port.is_https => 1,
        Some(HTTP) => 2,
        Some(_) => 3,
        None => 4,
    }
}
