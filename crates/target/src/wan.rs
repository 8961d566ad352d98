//! How the public address is found, and the records that follow it.

use std::net::{IpAddr, Ipv6Addr};
use std::time::Duration;

use portolan_proto::Name;

/// How the public address is found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WanSettings {
    /// Who is asked.
    pub servers: Vec<WanServer>,
    /// An interface that has the address. It counts as a server.
    pub interface: Option<String>,
    /// From one round to the next. Default 5 minutes.
    pub interval: Duration,
    /// How long a server may take. Default 3 s.
    pub timeout: Duration,
    /// How many have to agree. Default more than half.
    pub quorum: Option<usize>,
    /// The host part that is put behind the IPv6 prefix.
    pub suffix: Option<Ipv6Addr>,
    /// How many bits that prefix has. Default 64.
    pub prefix: u8,
    /// Whether addresses are taken that are not globally reachable.
    pub allows_private: bool,
}

/// A server that tells its clients their addresses.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct WanServer {
    /// How it is asked.
    pub protocol: WanProtocol,
    /// Its name or address, without brackets.
    pub host: String,
    /// Its port.
    pub port: u16,
    /// The path, for HTTP.
    pub path: String,
}

/// How a server is asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum WanProtocol {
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
    /// The address.
    pub address: IpAddr,
    /// The interface.
    pub interface: String,
    /// Whether it is neither temporary nor deprecated.
    pub is_stable: bool,
    /// Whether the default route sends from it.
    pub is_routed: bool,
}

/// A record that is to have the public address, here or at another server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PublicRecord {
    /// Its name.
    pub name: Name,
    /// Its zone.
    pub zone: Name,
    /// The address that it was compared with last.
    pub address: IpAddr,
    /// Its TTL in seconds.
    pub ttl: u32,
    /// Whether it has that address.
    pub state: RecordSyncState,
    /// Whether a publisher has written that address since it last reported the record.
    pub was_written: bool,
}

/// Whether a record has the address that it should.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordSyncState {
    /// It has.
    InSync,
    /// It has not.
    Differs,
    /// The other server cannot be read or changed.
    Failed,
    /// The other server has refused the change.
    Refused,
}

// === impl WanSettings ===

impl Default for WanSettings {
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
