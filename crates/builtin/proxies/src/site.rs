//! The sites that are found in the files of proxies.

use std::fmt;
use std::sync::Arc;

use portolan_proto::Name;
pub(crate) use portolan_sites::Proxy;
use portolan_sites::{Listener, SiteAction};
use portolan_table::{SitePort, WildcardDepth};

/// One name that a proxy serves.
#[derive(Clone, Debug)]
pub(crate) struct Site {
    pub(crate) name: Name,
    pub(crate) proxy: Proxy,
    /// The configured path below which it was found.
    pub(crate) root: Arc<str>,
    pub(crate) place: Place,
    pub(crate) service: SiteService,
}

/// The way in which a proxy serves a name.
#[derive(Clone, Debug, Default)]
pub(crate) struct SiteService {
    /// The port for browsers, if it is known.
    pub(crate) port: Option<SitePort>,
    /// Whether that port is only a guess, because files that are not read may add TLS.
    pub(crate) is_port_guessed: bool,
    pub(crate) listeners: Arc<[Listener]>,
    pub(crate) action: SiteAction,
    /// The number of labels that the name matches if it is a wildcard.
    pub(crate) wildcard_depth: WildcardDepth,
    /// The server to which it passes requests, as `HOST` or `HOST:PORT`, if the files leave no doubt.
    pub(crate) backend: Option<Arc<str>>,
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
        self.name.is_wildcard() && self.service.wildcard_depth == WildcardDepth::One
    }

    /// Returns whether the name is a wildcard below which this site serves nothing.
    pub(crate) fn is_idle_wildcard(&self) -> bool {
        self.name.is_wildcard() && self.service.action == SiteAction::Rejects
    }

    /// Returns the key under which sites have the same name. Wildcards of two depths are written alike.
    pub(crate) fn name_key(&self) -> (&Name, bool) {
        (&self.name, self.is_narrow_wildcard())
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
