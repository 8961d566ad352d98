//! Tracks this host's network: its own addresses, which names point to, and which clients are
//! neighbors.
//!
//! The interfaces are polled every second. A poll takes about 100 µs, cannot miss a notification,
//! and works the same in every kind of container.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use portolan_config::ValidatedConfig;
use portolan_forward::NeighborNetworks;
use portolan_host_network::{HostIps, LostAddressTracker, interfaces};
use portolan_runtime::Tasks;
use portolan_runtime::clock::{now, tick};
use portolan_server::HostNetworks;
use portolan_server::bind::BindTarget;
use tokio::sync::watch;

/// A handle to the current addresses and networks of this host. Clones share their state.
#[derive(Clone, Debug)]
pub(crate) struct NetworkMonitor {
    /// The addresses at which other hosts reach this host.
    addresses: watch::Receiver<Vec<IpAddr>>,
    /// The second addresses of this host, at which containers may publish ports.
    second: watch::Receiver<Vec<IpAddr>>,
    /// The clients that share a network with this host.
    neighbors: NeighborNetworks,
    /// All networks that this host is attached to.
    networks: HostNetworks,
    /// The IP addresses that this host used to have but no longer has, except those that `bind`
    /// directives name.
    lost: watch::Receiver<BTreeSet<IpAddr>>,
    /// The IP addresses listed in `bind` directives. They may move between hosts, as with
    /// keepalived.
    bound: watch::Sender<BTreeSet<IpAddr>>,
}

const POLL_INTERVAL: Duration = Duration::from_secs(1);

impl NetworkMonitor {
    /// Reads the network state, and spawns a task that polls it until `tasks` are cancelled.
    pub(crate) fn spawn(tasks: &Tasks) -> Self {
        let neighbors = NeighborNetworks::default();
        let networks = HostNetworks::default();
        let mut host_ips = HostIps::default();
        host_ips.refresh(now());
        let mut history = LostAddressTracker::default();
        history.update(
            read_interfaces(&neighbors, &networks).unwrap_or_default(),
            now(),
        );

        let (lost_sender, lost) = watch::channel(BTreeSet::new());
        let (bound, bound_receiver) = watch::channel(BTreeSet::new());
        let (addresses_sender, addresses) = watch::channel(host_ips.addresses());
        let (second_sender, second) = watch::channel(host_ips.second().to_vec());
        let network = Self {
            addresses,
            second,
            neighbors: neighbors.clone(),
            networks: networks.clone(),
            lost,
            bound,
        };

        tasks.spawn(async move {
            loop {
                tick(POLL_INTERVAL).await;
                if host_ips.refresh(now()) {
                    addresses_sender.send_replace(host_ips.addresses());
                }
                if host_ips.second() != *second_sender.borrow() {
                    second_sender.send_replace(host_ips.second().to_vec());
                }
                if let Some(present) = read_interfaces(&neighbors, &networks) {
                    let lost = &history.update(present, now()) - &*bound_receiver.borrow();
                    if lost != *lost_sender.borrow() {
                        lost_sender.send_replace(lost);
                    }
                }
            }
        });
        network
    }

    /// Returns the addresses at which other hosts reach this host. The list is empty until there is
    /// one.
    pub(crate) fn addresses(&self) -> watch::Receiver<Vec<IpAddr>> {
        self.addresses.clone()
    }

    /// Returns the second addresses of this host, at which containers may publish ports.
    pub(crate) fn second_addresses(&self) -> watch::Receiver<Vec<IpAddr>> {
        self.second.clone()
    }

    /// Returns a receiver of the IP addresses that this host used to have but no longer has, except
    /// those listed in `bind` directives.
    pub(crate) fn lost(&self) -> watch::Receiver<BTreeSet<IpAddr>> {
        self.lost.clone()
    }

    /// Records the addresses that `bind` names in the active configuration.
    pub(crate) fn set_bound(&self, config: &ValidatedConfig) {
        let bound = config
            .blocks
            .iter()
            .flat_map(|block| &block.bind)
            .flat_map(|bind| &bind.value.addresses)
            .filter_map(|target| match target {
                BindTarget::Address { address, .. } => Some(*address),
                BindTarget::Interface(_) => None,
            })
            .collect();
        self.bound.send_replace(bound);
    }

    /// Returns the set of clients that share a network with this host.
    pub(crate) fn neighbors(&self) -> NeighborNetworks {
        self.neighbors.clone()
    }

    /// Returns all networks that this host is attached to.
    pub(crate) fn networks(&self) -> HostNetworks {
        self.networks.clone()
    }
}

/// Updates `neighbors` and `networks` from the interfaces, and returns the host's addresses, or
/// `None` if they cannot be listed.
fn read_interfaces(
    neighbors: &NeighborNetworks,
    networks: &HostNetworks,
) -> Option<BTreeSet<IpAddr>> {
    // If the interfaces cannot be listed, keep the previous state.
    let interfaces = interfaces().ok()?;
    neighbors.set(&interfaces);
    networks.set(interfaces.iter().map(|own| own.network).collect());
    Some(interfaces.iter().map(|own| own.address).collect())
}
