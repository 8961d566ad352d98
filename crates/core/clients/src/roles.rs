//! Tells routers and servers from devices.

use std::net::IpAddr;

use foldhash::HashMap;

use crate::containers::HostContainers;
use crate::identity::ClientRole;

/// The addresses of the routers and the servers.
#[derive(Debug, Default)]
pub(crate) struct ClientRoles {
    /// All but this host's containers.
    pub(crate) listed: HashMap<IpAddr, ClientRole>,
    pub(crate) containers: HostContainers,
}

impl ClientRoles {
    pub(crate) fn of(&self, address: IpAddr) -> ClientRole {
        match self.listed.get(&address) {
            Some(role) => *role,
            None if self.containers.contains(address) => ClientRole::Server,
            None => ClientRole::default(),
        }
    }
}
