//! Reads where a site of Caddy listens, from its addresses and its `bind`.

use std::net::{IpAddr, Ipv4Addr};

use crate::facts::Listener;
use crate::{HTTP_PORT, HTTPS_PORT};

/// The parts of an address such as `https://wiki.example.org:8443/docs`.
#[derive(Clone, Debug)]
pub struct SiteAddress {
    /// The host, which is empty in a site for all hosts.
    pub host: String,
    /// The port that browsers use, unless it is a placeholder.
    pub port: Option<u16>,
    /// Whether browsers use TLS.
    pub is_https: bool,
    /// Whether the port is written, and does not just follow from the scheme.
    has_port: bool,
    has_scheme: bool,
}

/// The ports of the addresses that have none, which global options can change. `None` stands for a placeholder.
#[derive(Clone, Copy, Debug)]
pub struct DefaultPorts {
    /// The option `http_port`.
    pub http: Option<u16>,
    /// The option `https_port`.
    pub https: Option<u16>,
}

impl Default for DefaultPorts {
    fn default() -> Self {
        Self {
            http: Some(HTTP_PORT),
            https: Some(HTTPS_PORT),
        }
    }
}

impl SiteAddress {
    /// Parses an address, in which placeholders stay as they are.
    pub fn parse(text: &str) -> Self {
        let (scheme, rest) = text.split_once("://").unwrap_or(("", text));
        let authority = rest.split('/').next().unwrap_or_default();
        let (host, port) = match authority.rsplit_once(':') {
            Some((host, port)) if !port.ends_with(']') => (host, Some(port)),
            _ => (authority, None),
        };
        let is_https = match scheme {
            "" => port != Some("80"),
            scheme => !scheme.eq_ignore_ascii_case("http"),
        };
        Self {
            host: host.to_owned(),
            port: match port {
                Some(port) => port.parse().ok(),
                None if is_https => Some(HTTPS_PORT),
                None => Some(HTTP_PORT),
            },
            is_https,
            has_port: port.is_some(),
            has_scheme: !scheme.is_empty(),
        }
    }

    /// Returns whether the site may get the requests for all that `host` matches. A star stands for one label.
    pub fn covers(&self, host: &str) -> bool {
        if self.host.is_empty() || self.host == "*" || self.host.contains('{') {
            return true;
        }
        let own = self.host.split('.');
        let other = host.split('.');
        own.clone().count() == other.clone().count()
            && own
                .zip(other)
                .all(|(own, other)| own == "*" || own.eq_ignore_ascii_case(other))
    }

    /// Returns the socket of the address, without regard to `bind`. `has_tls` says whether the site has that directive.
    pub fn listener(&self, defaults: DefaultPorts, has_tls: bool) -> Listener {
        let Some(port) = self.port else {
            return Listener::UNKNOWN;
        };
        if self.has_port {
            // Without a host, there is nothing to get a certificate for.
            let is_bare_port = self.host.is_empty() && !self.has_scheme && !has_tls;
            let is_https = self.is_https && (!is_bare_port || Some(port) == defaults.https);
            return Listener::at_port(port, is_https);
        }
        if self.is_https {
            return Listener {
                port: defaults.https,
                ..Listener::at_port(port, true)
            };
        }
        if defaults.http == Some(port) {
            Listener::at_port(port, false)
        } else {
            // Caddy expects that something forwards port 80 to its own.
            Listener::UNKNOWN
        }
    }
}

/// Returns the listeners of a site that has `listener` without `bind`, and these arguments of `bind`.
pub fn listeners<'b>(
    binds: impl IntoIterator<Item = &'b str>,
    listener: Listener,
) -> Vec<Listener> {
    let mut listeners: Vec<_> = binds
        .into_iter()
        .map(|bind| match bound_address(bind) {
            // Caddy takes both families at either of the unspecified addresses, unless the network is named.
            Some(address) if address.is_unspecified() && !bind.starts_with("tcp6/") => listener,
            Some(address) => Listener {
                address,
                ..listener
            },
            None => Listener::UNKNOWN,
        })
        .collect();
    if listeners.is_empty() {
        listeners.push(listener);
    }
    listeners
}

/// Parses an argument of `bind`, unless it is a Unix socket, a host name or the network of a plugin.
fn bound_address(bind: &str) -> Option<IpAddr> {
    let host = match bind.split_once('/') {
        Some(("tcp" | "tcp4" | "tcp6", host)) => host,
        _ => bind,
    };
    match host {
        "localhost" => Some(Ipv4Addr::LOCALHOST.into()),
        _ => host.trim_matches(['[', ']']).parse().ok(),
    }
}
