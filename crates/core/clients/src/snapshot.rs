//! The immutable map from address to client that workers read.

use std::net::IpAddr;
use std::sync::Arc;

use foldhash::HashMap;

use crate::configured::ConfiguredClients;
use crate::containers::HostContainers;
use crate::identity::{ClientIdentity, ClientNameSource, ClientRole};
use crate::links::HostLinks;
use crate::mac::MacAddress;
use crate::origin::ClientOrigin;
use crate::roles::ClientRoles;

/// The clients that were known at one moment.
#[derive(Debug, Default)]
pub(crate) struct ClientSnapshot {
    pub(crate) configured: Arc<ConfiguredClients>,
    pub(crate) clients: HashMap<IpAddr, ClientIdentity>,
    /// The names of this host's containers, which apply to their first queries too.
    pub(crate) containers: HostContainers,
    pub(crate) links: Arc<HostLinks>,
    pub(crate) roles: ClientRoles,
    /// Whether a task looks up new addresses.
    pub(crate) is_maintained: bool,
}

/// The clients with the names that they had at one moment.
#[derive(Debug)]
pub struct KnownClients(pub(crate) Arc<ClientSnapshot>);

impl KnownClients {
    /// Iterates over each address that has been seen, each container and each configured ID, with its
    /// MAC address.
    pub fn origins(&self) -> impl Iterator<Item = (IpAddr, Option<MacAddress>)> {
        self.0
            .clients
            .keys()
            .copied()
            .chain(self.0.containers.addresses())
            .chain(self.0.configured.sample_addresses())
            .map(|address| (address, self.identify(address, None).mac))
    }

    /// Identifies the client that has an address and, if one is given, a MAC address.
    pub fn identify(&self, address: IpAddr, mac: Option<MacAddress>) -> ClientIdentity {
        self.0.identify(ClientOrigin { address, mac })
    }
}

impl ClientSnapshot {
    #[inline]
    pub(crate) fn identify(&self, origin: ClientOrigin) -> ClientIdentity {
        match self.clients.get(&origin.address) {
            // If a forwarder reports another MAC address, another device has the address now.
            Some(known) if origin.mac.is_none() || origin.mac == known.mac => *known,
            _ => self.identify_unknown(origin),
        }
    }

    /// Returns whether the neighbor table may soon have a MAC address for an unknown client.
    pub(crate) fn may_learn_mac(&self, client: &ClientIdentity) -> bool {
        client.is_pending
            && client.mac.is_none()
            && self.links.has_neighbor(client.address)
            && !self.containers.contains(client.address)
    }

    fn identify_unknown(&self, ClientOrigin { address, mac }: ClientOrigin) -> ClientIdentity {
        // A forwarder that sends only a MAC address gives no address to look up.
        let has_no_address = mac.is_some() && self.configured.is_forwarder(address);
        let is_final = has_no_address || self.configured.is_placeholder(address);
        let role = if has_no_address {
            ClientRole::default()
        } else {
            self.roles.of(address)
        };
        let client = ClientIdentity {
            is_pending: self.is_maintained && !is_final,
            role,
            ..self.configured.identify(address, mac)
        };
        match self.containers.get(address) {
            Some(name) if client.name.is_none() && !has_no_address => {
                client.with_name(name, ClientNameSource::Container)
            }
            _ => client,
        }
    }
}
