//! Settings for discovering the public address, and the state of records that track it.

use std::net::{IpAddr, Ipv6Addr};
use std::time::Duration;

use portolan_proto::Name;

/// The settings for discovering this host's public address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WanDiscoverySettings {
    /// The STUN or HTTP servers to query for this host's public address.
    pub servers: Vec<WanDiscoveryServer>,
    /// The name of a local interface that has the public address. Its address counts toward the
    /// quorum like one server's answer.
    pub interface: Option<String>,
    /// The time between discovery rounds. Default 5 minutes.
    pub interval: Duration,
    /// The timeout for each server. Default 3 s.
    pub timeout: Duration,
    /// The number of servers that must report the same public address; `None`, the default, means a
    /// majority.
    pub quorum: Option<usize>,
    /// The host part to append to the discovered public IPv6 prefix.
    pub suffix: Option<Ipv6Addr>,
    /// The IPv6 prefix length in bits. Default 64.
    pub prefix: u8,
    /// Whether addresses that are not globally reachable are accepted.
    pub allows_private: bool,
}

/// A STUN or HTTP server that reports the public address of its clients.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct WanDiscoveryServer {
    /// The protocol used to query the server.
    pub protocol: WanDiscoveryProtocol,
    /// The host name or IP address, without brackets.
    pub host: String,
    /// The server's port.
    pub port: u16,
    /// The URL path to request from an HTTP or HTTPS server.
    pub path: String,
}

/// The protocol for querying a server for the public address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum WanDiscoveryProtocol {
    /// STUN over UDP.
    Stun,
    /// STUN over TCP.
    StunTcp,
    /// HTTP.
    Http,
    /// HTTP over TLS.
    Https,
}

/// An address of one of this host's interfaces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InterfaceAddress {
    /// The IP address.
    pub address: IpAddr,
    /// The name of the interface.
    pub interface: String,
    /// Whether the address is neither temporary nor deprecated.
    pub is_stable: bool,
    /// Whether this is the source address of the default route.
    pub is_routed: bool,
}

/// A DNS record, served locally or published to an external server, that should hold this host's
/// public address, and whether it does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PublicAddressRecord {
    /// The owner name.
    pub name: Name,
    /// The zone that contains the record.
    pub zone: Name,
    /// The public address that the record was last compared with.
    pub address: IpAddr,
    /// The TTL in seconds.
    pub ttl: u32,
    /// Whether the record holds `address`.
    pub state: RecordSyncState,
    /// Whether `address` has been written to the external DNS server since the record's state was
    /// last reported.
    pub was_written: bool,
}

/// The sync state of a record that should hold the public address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordSyncState {
    /// The record holds the expected address.
    InSync,
    /// The record does not hold the expected address.
    Differs,
    /// The external server cannot be read or updated.
    Failed,
    /// The external server refused the update.
    Refused,
}

impl Default for WanDiscoverySettings {
    fn default() -> Self {
        Self {
            servers: Vec::new(),
            interface: None,
            interval: Duration::from_mins(5),
            timeout: Duration::from_secs(3),
            quorum: None,
            suffix: None,
            prefix: 64,
            allows_private: false,
        }
    }
}
