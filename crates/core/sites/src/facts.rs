//! The inputs of the decision about a site.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use portolan_corefile::host_ip::HostAddresses;
use portolan_proto::Name;
use serde::{Deserialize, Serialize};

use crate::HTTP_PORT;

/// The facts that a reader has found about one name of a proxy.
#[derive(Clone, Copy, Debug)]
pub struct SiteFacts<'a> {
    /// The name, which may be a wildcard.
    pub name: &'a Name,
    /// The proxy's treatment of requests for it.
    pub action: SiteAction,
    /// The sockets at which the proxy accepts them. There is none if the reader cannot tell.
    pub listeners: &'a [Listener],
}

/// The treatment of the requests that only a site's wildcard matches.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SiteAction {
    /// The proxy passes them on or serves files, or the reader cannot tell.
    #[default]
    Serves,
    /// It ignores, aborts or redirects them, or answers with a fixed status.
    Rejects,
}

/// A socket at which a proxy accepts the requests for a site, as the proxy's configuration has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Listener {
    /// The address. `0.0.0.0` stands for all addresses, and `::` for only those of IPv6.
    pub address: IpAddr,
    /// The port, unless the reader cannot tell at which one browsers arrive.
    pub port: Option<u16>,
    /// Whether it has TLS.
    pub is_https: bool,
}

/// The way in which the LAN reaches the sockets of a proxy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ProxyNetwork {
    /// It is not known whether the proxy has a network of its own.
    #[default]
    Unknown,
    /// The proxy runs on the host, or in the host's network.
    Host,
    /// Its container is in a bridge network, and publishes these TCP ports.
    Bridge(Vec<PublishedPort>),
    /// Its container has these addresses in the LAN, as in a macvlan network.
    Own(Vec<IpAddr>),
}

/// A TCP port of the host that leads to a port of a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PublishedPort {
    /// The address and the port of the host.
    pub host: SocketAddr,
    /// The port of the container.
    pub container: u16,
}

/// The host on which a proxy runs.
#[derive(Clone, Copy, Debug)]
pub struct ProxyHost<'a> {
    /// The configured and the detected addresses to which names point by default.
    pub usual: &'a [IpAddr],
    /// All addresses of this host at which other hosts can reach it.
    pub own: &'a [IpAddr],
    /// The user's wishes for these addresses.
    pub policy: &'a AddressPolicy,
}

/// The user's wishes for the addresses of sites.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AddressPolicy {
    /// The addresses that are written in the configuration.
    pub(crate) configured: Vec<IpAddr>,
    /// Whether detected IPv6 addresses are wanted beside those of IPv4.
    pub(crate) wants_ipv6: bool,
    /// Whether the names point to the public address, behind which a router forwards the ports.
    pub(crate) is_public: bool,
    /// Whether the user has said where the proxy is, so that no rule about addresses or ports applies.
    pub(crate) is_stated: bool,
}

impl Listener {
    /// Stands for a socket of which the reader knows nothing.
    pub const UNKNOWN: Self = Self {
        address: IpAddr::V4(Ipv4Addr::UNSPECIFIED),
        port: None,
        is_https: false,
    };

    /// Creates the listener for a port at all addresses.
    pub const fn at_port(port: u16, is_https: bool) -> Self {
        Self {
            port: Some(port),
            is_https,
            ..Self::UNKNOWN
        }
    }
}

impl ProxyNetwork {
    /// Returns whether port 80 of the host leads to another port of the container.
    pub fn moves_http_port(&self) -> bool {
        let Self::Bridge(published) = self else {
            return false;
        };
        published
            .iter()
            .any(|port| port.host.port() == HTTP_PORT && port.container != HTTP_PORT)
    }

    /// Returns the port at which the LAN reaches a port of the proxy, which is the same unless it is published.
    pub fn outer_port(&self, port: u16) -> u16 {
        let Self::Bridge(published) = self else {
            return port;
        };
        published
            .iter()
            .filter(|published| published.container == port)
            .map(|published| published.host.port())
            .min()
            .unwrap_or(port)
    }
}

impl AddressPolicy {
    /// Creates the policy for names that point to the addresses of `host`. `exports_names` says whether the
    /// server block has `publish` or `transfer`, whose clients are not in the LAN.
    pub fn of_host(host: &HostAddresses, exports_names: bool) -> Self {
        Self {
            configured: host.addresses.clone(),
            wants_ipv6: host.asks_for_ipv6 || exports_names,
            is_public: !host.public.is_empty(),
            is_stated: false,
        }
    }

    /// Creates the policy for names that point to the addresses which the user has given for the proxy itself.
    pub fn of_proxy(proxy: &HostAddresses, exports_names: bool) -> Self {
        Self {
            is_stated: true,
            ..Self::of_host(proxy, exports_names)
        }
    }
}
