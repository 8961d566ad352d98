//! What is known about the client that sent a query.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr};

use crate::mac::MacAddress;
use crate::name::ClientName;

/// A client's address, MAC address and name. It is displayed as its name, or else its address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClientIdentity {
    /// The client's address, which is not the sender's if the sender is a forwarder. It is never an
    /// IPv4-mapped address.
    pub address: IpAddr,
    /// The client's MAC address, if it is known.
    pub mac: Option<MacAddress>,
    /// Whether other devices use the MAC address too, as they do behind a Wi-Fi repeater.
    pub is_mac_shared: bool,
    /// The IPv4 address of the device, if it is known to have exactly one.
    pub device_ipv4: Option<Ipv4Addr>,
    /// The client's name, if it has one.
    pub name: Option<ClientName>,
    /// The origin of the name. It is set exactly if there is a name.
    pub source: Option<ClientNameSource>,
    /// Whether the operator chose the name, so that a device cannot have given it to itself.
    pub is_name_trusted: bool,
    /// Whether the name or the MAC address may still be found or change, because the lookups have
    /// not finished. They finish at most two seconds after the client's query has been answered.
    pub is_pending: bool,
    /// Its part in the network.
    pub role: ClientRole,
}

/// The part that a client has in the network.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ClientRole {
    /// Any client that is not one of the others.
    #[default]
    Device,
    /// A default gateway of this host.
    Router,
    /// The host or a container of any member.
    Server,
}

/// The origin of a client's name. The variants are in order of precedence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum ClientNameSource {
    /// A `name` line of the `clients` directive.
    Configuration,
    /// `portolan client set`.
    Settings,
    /// A container of this host.
    Container,
    /// A PTR record of this server.
    LocalRecord,
    /// The name of this host, for its own addresses.
    Host,
    /// Another address with the same MAC address.
    SameMac,
    /// A PTR record of an upstream.
    Upstream,
}

impl ClientIdentity {
    /// Creates the identity of a client of which only the address is known.
    pub fn unnamed(address: IpAddr) -> Self {
        Self {
            address: address.to_canonical(),
            mac: None,
            is_mac_shared: false,
            device_ipv4: None,
            is_name_trusted: false,
            name: None,
            source: None,
            is_pending: false,
            role: ClientRole::Device,
        }
    }

    /// Sets the name and its origin.
    #[must_use]
    pub fn with_name(self, name: ClientName, source: ClientNameSource) -> Self {
        Self {
            name: Some(name),
            source: Some(source),
            is_name_trusted: source.is_trusted(),
            ..self
        }
    }
}

impl fmt::Display for ClientIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.name {
            Some(name) => name.fmt(f),
            None => self.address.fmt(f),
        }
    }
}

impl ClientNameSource {
    /// Returns whether the operator chose the name, so that a device cannot have given it to itself.
    pub fn is_trusted(self) -> bool {
        self.is_assigned() || self == Self::Container
    }

    /// Returns whether the operator gave the name to an address or a MAC address.
    pub fn is_assigned(self) -> bool {
        matches!(self, Self::Configuration | Self::Settings)
    }

    /// Returns the words that complete the sentence "The name comes from".
    pub fn description(self) -> &'static str {
        match self {
            Self::Configuration => "the clients directive",
            Self::Settings => "portolan client set",
            Self::Container => "a container of this host",
            Self::LocalRecord => "a local PTR record",
            Self::Host => "this host's name",
            Self::SameMac => "another address with the same MAC address",
            Self::Upstream => "an upstream's PTR record",
        }
    }
}
