//! Tracks the addresses of containers that have exited.
//!
//! Names keep pointing to such an address for the linger time, because a restarted container
//! usually gets it back. But the engine may assign it to another container in the meantime, and
//! clients must not be sent there.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use crate::facts::ContainerId;
use crate::facts::network::ContainerNetworks;

/// The addresses of exited containers that names still point to, by container.
#[derive(Debug, Default)]
pub(super) struct ReleasedAddresses(BTreeMap<ContainerId, Arc<[IpAddr]>>);

impl ReleasedAddresses {
    /// Records the addresses that a container has released. `None` means that its names point to no
    /// released address.
    pub(super) fn note(&mut self, id: &ContainerId, left: Option<&Arc<[IpAddr]>>) {
        match left.filter(|addresses| !addresses.is_empty()) {
            Some(addresses) => drop(self.0.insert(Arc::clone(id), Arc::clone(addresses))),
            None => drop(self.0.remove(id)),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the containers whose released addresses are now used by the container `id` in
    /// `networks`.
    pub(super) fn taken_by(
        &self,
        id: &ContainerId,
        networks: &ContainerNetworks,
    ) -> Vec<ContainerId> {
        if self.is_empty() {
            return Vec::new();
        }
        let taken = networks.all_addresses();
        let is_other = |left: &ContainerId| left != id && Some(left) != networks.host();
        let lost = self.0.iter().filter(|(left, addresses)| {
            is_other(left) && addresses.iter().any(|address| taken.contains(address))
        });
        lost.map(|(left, _)| Arc::clone(left)).collect()
    }
}
