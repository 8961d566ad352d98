//! The facts about an item that users see, and that other members get with its rows.

use std::fmt;
use std::sync::Arc;

/// The place, the link, the backend and the state of an item, and the origin of its addresses.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ItemFacts {
    /// Where it is defined or runs.
    pub place: Option<ItemPlace>,
    /// The web page to which it leads.
    pub link: Option<ItemLink>,
    /// The server to which it passes its requests, as `HOST` or `HOST:PORT`.
    pub backend: Option<Arc<str>>,
    /// Whether it works.
    pub state: ItemState,
    /// Where its source has found its addresses, if that has several ways.
    pub address_origin: Option<AddressOrigin>,
}

/// A file that defines an item, or a machine on which it runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ItemPlace {
    /// The path of the file, or the name of the machine.
    pub name: Arc<str>,
    /// The number of the line in the file.
    pub line: Option<u32>,
}

/// The web page of an item.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ItemLink {
    /// The item's own names are a web site at this port. One without TLS yields to one with TLS.
    Site(SitePort),
    /// The same, but the port is a guess, and so decides nothing.
    ProbableSite(SitePort),
    /// This page describes or manages the item.
    Page(PageUrl),
}

/// The port of a web site.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SitePort {
    /// The number of the port.
    pub number: u16,
    /// Whether it has TLS.
    pub is_https: bool,
}

/// An HTTP or HTTPS URL of limited length, which is safe to show in a terminal and to link to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PageUrl(Arc<str>);

/// The state of an item, as its source reports it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ItemState {
    /// It runs, or its source knows nothing to the contrary.
    #[default]
    Running,
    /// It runs, but fails its health check.
    Unhealthy,
    /// It has ended, and is about to be started again.
    Restarting,
    /// It does not run.
    Stopped,
}

/// The place where a source has found the addresses of a machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AddressOrigin {
    /// The machine has reported them.
    Reported,
    /// The neighbor table has them for its MAC address.
    Neighbor,
    /// They are written in its configuration.
    Configured,
}

impl ItemFacts {
    /// The facts of an item about which nothing more is known.
    pub const NONE: &Self = &Self {
        place: None,
        link: None,
        backend: None,
        state: ItemState::Running,
        address_origin: None,
    };

    /// Returns the port, or the probable one, if the item is a web site.
    pub fn site_port(&self) -> Option<SitePort> {
        match self.link {
            Some(ItemLink::Site(port) | ItemLink::ProbableSite(port)) => Some(port),
            _ => None,
        }
    }

    /// Returns whether the item has TLS, if it is a web site and that is certain.
    pub fn is_https(&self) -> Option<bool> {
        match self.link {
            Some(ItemLink::Site(port)) => Some(port.is_https),
            _ => None,
        }
    }
}

impl fmt::Display for ItemPlace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.line {
            Some(line) => write!(f, "{}:{line}", self.name),
            None => f.write_str(&self.name),
        }
    }
}

impl PageUrl {
    /// The maximum length of a URL, in octets.
    pub const MAX_LENGTH: usize = 512;

    /// Returns the URL, unless it has another scheme, is too long, or has a character that a URL must escape.
    pub fn new(text: &str) -> Option<Self> {
        let has_scheme = text.starts_with("https://") || text.starts_with("http://");
        let is_allowed = |octet: u8| octet.is_ascii_graphic() && !b"\"<>\\`".contains(&octet);
        let is_valid = has_scheme && text.len() <= Self::MAX_LENGTH && text.bytes().all(is_allowed);
        is_valid.then(|| Self(text.into()))
    }

    /// Returns the text of the URL.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_plain_web_address_is_a_link() {
        assert!(PageUrl::new("https://192.0.2.1:8006/#v1:0:=lxc%2F104").is_some());
        let long = format!("https://{}", "a".repeat(PageUrl::MAX_LENGTH));
        for text in [
            "javascript:alert(1)",
            "example.org",
            "http://a b",
            "http://a/\u{1b}[2J",
            "http://a/\"x",
            &long,
        ] {
            assert_eq!(PageUrl::new(text), None, "{text}");
        }
    }
}
