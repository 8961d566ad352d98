//! The network that this host is in, followed: what names point to, and who is
//! a neighbor.
//!
//! It is looked at every second. That takes some 100 µs, needs no notification
//! that may be lost, and sees the same in every kind of container.

mod lost;

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use ipnet::IpNet;
use portolan_config::{BindTarget, ValidatedConfig};
use portolan_docker::HostIps;
use portolan_forward::{HostInterfaceAddress, NeighborNetworks};
use portolan_server::HostNetworks;
use tokio::sync::watch;
use tokio::time::{Instant, MissedTickBehavior};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use self::lost::LostAddresses;
use crate::addresses;

/// The network of this host, as it changes. Clones are the same.
#[derive(Clone, Debug)]
pub(crate) struct NetworkMonitor {
    /// The addresses that others reach this host by.
    addresses: watch::Receiver<Vec<IpAddr>>,
    /// Who is in one network with it.
    neighbors: NeighborNetworks,
    /// All networks that it is in.
    networks: HostNetworks,
    /// The addresses that it has had and lost, without those in `bound`.
    lost: watch::Receiver<BTreeSet<IpAddr>>,
    /// The addresses that `bind` names. They may move between hosts, as with keepalived.
    bound: watch::Sender<BTreeSet<IpAddr>>,
}

/// How often the host is looked at.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

// === impl Network ===

impl NetworkMonitor {
    /// Looks at the network, and goes on to do so until `stop`.
    pub(crate) fn spawn(tasks: &TaskTracker, stop: CancellationToken) -> Self {
        let (neighbors, networks) = (NeighborNetworks::default(), HostNetworks::default());
        let mut host_ips = HostIps::default();
        host_ips.refresh(now());
        let mut history = LostAddresses::default();
        history.update(update(&neighbors, &networks).unwrap_or_default(), now());
        let (lost_sender, lost) = watch::channel(BTreeSet::new());
        let (bound, bound_receiver) = watch::channel(BTreeSet::new());
        let (sender, addresses) = watch::channel(host_ips.addresses());
        let network = Self {
            addresses,
            neighbors: neighbors.clone(),
            networks: networks.clone(),
            lost,
            bound,
        };
        tasks.spawn(stop.run_until_cancelled_owned(async move {
            let mut ticks = tokio::time::interval(POLL_INTERVAL);
            ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
            loop {
                ticks.tick().await;
                if host_ips.refresh(now()) {
                    sender.send_replace(host_ips.addresses());
                }
                if let Some(present) = update(&neighbors, &networks) {
                    let lost = &history.update(present, now()) - &*bound_receiver.borrow();
                    if lost != *lost_sender.borrow() {
                        lost_sender.send_replace(lost);
                    }
                }
            }
        }));
        network
    }

    /// The addresses that others reach this host by; none as long as there are
    /// none.
    pub(crate) fn addresses(&self) -> watch::Receiver<Vec<IpAddr>> {
        self.addresses.clone()
    }

    /// Returns the addresses that this host has had and lost, except those that `bind` names.
    pub(crate) fn lost(&self) -> watch::Receiver<BTreeSet<IpAddr>> {
        self.lost.clone()
    }

    /// Records the addresses that `bind` names in the configuration in effect.
    pub(crate) fn set_bound(&self, config: &ValidatedConfig) {
        let binds = config.blocks.iter().flat_map(|block| &block.bind);
        let targets = binds.flat_map(|bind| &bind.value.addresses);
        let bound = targets.filter_map(|target| match target {
            BindTarget::Address { address, .. } => Some(*address),
            BindTarget::Interface(_) => None,
        });
        self.bound.send_replace(bound.collect());
    }

    /// Who is in one network with this host.
    pub(crate) fn neighbors(&self) -> NeighborNetworks {
        self.neighbors.clone()
    }

    /// All networks that this host is in.
    pub(crate) fn networks(&self) -> HostNetworks {
        self.networks.clone()
    }
}

/// Brings the networks of this host up to date, and returns its addresses.
fn update(neighbors: &NeighborNetworks, networks: &HostNetworks) -> Option<BTreeSet<IpAddr>> {
    // Where the system does not tell, they stay as they are.
    let interfaces = addresses::interfaces().ok()?;
    neighbors.set(&interfaces);
    let network = |own: &HostInterfaceAddress| IpNet::new(own.address, own.prefix).ok();
    networks.set(interfaces.iter().filter_map(network).collect());
    Some(interfaces.iter().map(|own| own.address).collect())
}

/// The time.
fn now() -> std::time::Instant {
    Instant::now().into_std()
}
