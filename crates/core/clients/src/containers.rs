//! The names of this host's containers, by their addresses.

use std::net::IpAddr;
use std::sync::Arc;

use rpds::RedBlackTreeMapSync;

use crate::name::ClientName;

/// The names of one engine's containers, by their addresses. A copy shares all that later changes leave
/// alone, so it costs the same for any number of containers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ContainerNames(RedBlackTreeMapSync<IpAddr, ClientName>);

/// The containers of all engines. For an address that several have, the first engine counts.
#[derive(Clone, Debug, Default)]
pub(crate) struct HostContainers(pub(crate) Arc<[ContainerNames]>);

impl ContainerNames {
    /// Sets the name of an address, or removes the address.
    pub fn set(&mut self, address: IpAddr, name: Option<ClientName>) {
        match name {
            Some(name) => self.0.insert_mut(address, name),
            None => _ = self.0.remove_mut(&address),
        }
    }

    /// Returns the name of the container that has an address.
    pub fn get(&self, address: IpAddr) -> Option<ClientName> {
        self.0.get(&address).copied()
    }
}

impl FromIterator<(IpAddr, ClientName)> for ContainerNames {
    fn from_iter<I: IntoIterator<Item = (IpAddr, ClientName)>>(names: I) -> Self {
        Self(names.into_iter().collect())
    }
}

impl HostContainers {
    pub(crate) fn get(&self, address: IpAddr) -> Option<ClientName> {
        self.0.iter().find_map(|engine| engine.get(address))
    }

    pub(crate) fn contains(&self, address: IpAddr) -> bool {
        self.get(address).is_some()
    }

    /// Iterates over the addresses, each of them once.
    pub(crate) fn addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.0.iter().enumerate().flat_map(|(index, engine)| {
            let earlier = &self.0[..index];
            engine
                .0
                .keys()
                .copied()
                .filter(|address| earlier.iter().all(|other| other.get(*address).is_none()))
        })
    }
}
