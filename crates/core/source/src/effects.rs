//! The facts about a source that concern the rest of the server.

use std::path::PathBuf;

use portolan_corefile::host_ip::HostAddresses;
use portolan_corefile::position::SourcePosition;

/// The facts about a source that concern the rest of the server.
#[derive(Debug, Default)]
pub struct SourceEffects<'a> {
    /// What its names are used for.
    pub usage: SourceUsage,
    /// The way in which its names reach the publishers of its server block.
    pub publishing: Publishing,
    /// The addresses of this host to which its names point.
    pub host: Option<&'a HostAddresses>,
    /// Whether its names point to the [addresses of the block's containers](crate::SourceContext::container_host).
    pub follows_containers: bool,
    /// Whether some of its names may be sites of a reverse proxy.
    pub has_sites: bool,
    /// The first place at which it uses the public address of `wan-address`.
    pub public_address_use: Option<&'a SourcePosition>,
    /// Whether it gives this host's address to the name servers of the block's zones.
    pub serves_name_servers: bool,
    /// Whether it needs the settings that the members of a cluster share.
    pub uses_shared_settings: bool,
    /// Whether it keeps its names in the state directory, if there is one.
    pub stores_names: bool,
    /// The local sockets that it must be able to open after the server has switched users.
    pub sockets: Vec<PathBuf>,
}

/// What the names of a source are used for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SourceUsage {
    /// Queries are answered with them.
    #[default]
    Answers,
    /// They are only published to other servers.
    PublishOnly,
    /// The source does not run. `portolan check` shows this reason.
    Disabled(&'static str),
}

/// The way in which the names of a source reach the publishers of its server block.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Publishing {
    /// Publishers with `names all` get the rows of its layers.
    #[default]
    Rows,
    /// Publishers with `names all` get what it writes to [`desired`](crate::SourceContext::desired).
    DesiredRecords,
    /// The same, but every publisher gets the records that ask to be published.
    ByDefault,
}
