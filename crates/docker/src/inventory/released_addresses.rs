//! Addresses of containers that have lost their process.
//!
//! Names that point to one go on doing so for the linger time: whoever is restarted mostly
//! gets its address back. The engine may as well have given it to another container by
//! then, and clients must not be led there.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use crate::model::ContainerId;
use crate::network::ContainerNetworks;

/// The addresses that names still point to, by container.
#[derive(Debug, Default)]
pub(super) struct ReleasedAddresses(BTreeMap<ContainerId, Arc<[IpAddr]>>);

// === impl Vacant ===

impl ReleasedAddresses {
    /// Notes the addresses that a container has left; `None` if its names point to none.
    pub(super) fn note(&mut self, id: &ContainerId, left: Option<&Arc<[IpAddr]>>) {
        match left.filter(|addresses| !addresses.is_empty()) {
            Some(addresses) => drop(self.0.insert(Arc::clone(id), Arc::clone(addresses))),
            None => drop(self.0.remove(id)),
        }
    }

    /// Whether there are none.
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The containers whose addresses another one has now, which is in these networks.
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
