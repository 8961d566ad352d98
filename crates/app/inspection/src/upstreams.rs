//! The upstreams that the settings ask for, and how far this host has applied them.

mod item;

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use portolan_config::ValidatedConfig;
use portolan_forward::{ChoiceOverride, LoopWatch, NeighborNetworks, UpstreamChoice, UpstreamZone};
use portolan_household::upstreams::KnownUpstreams;
use portolan_runtime::clock::now;
use portolan_state::SharedSettings;
use tokio::sync::{Notify, watch};

pub use self::item::{UpstreamSettingItem, UpstreamSettingList, override_reason};

/// The meeting point of those who read or change the chosen upstreams, and the daemon, which applies them.
pub struct ChosenUpstreams {
    /// Sees the queries that miss the cache in the blocks that take the settings.
    pub loop_watch: Arc<LoopWatch>,
    /// The networks of this host.
    pub neighbors: NeighborNetworks,
    is_in_bridged_container: bool,
    settings: SharedSettings,
    known: Mutex<KnownUpstreams>,
    /// Notified when a zone has been forgotten, which can change the choices without a new snapshot.
    forgotten: Notify,
    applied: watch::Sender<AppliedUpstreams>,
}

/// The result of the daemon's last attempt to apply the choices.
#[derive(Clone, Default)]
pub struct AppliedUpstreams {
    /// The active configuration as it was written, if it asks for the settings.
    pub config: Option<Arc<ValidatedConfig>>,
    /// The choices that the daemon has tried to apply.
    pub choices: Vec<UpstreamChoice>,
    /// The choices with which the active configuration was built.
    pub active: Vec<UpstreamChoice>,
    /// The reason why these differ.
    pub failure: Option<String>,
}

impl ChosenUpstreams {
    /// Creates the state of a server that has no configuration yet.
    pub fn new(
        settings: SharedSettings,
        neighbors: NeighborNetworks,
        is_in_bridged_container: bool,
    ) -> Self {
        Self {
            loop_watch: Arc::default(),
            neighbors,
            is_in_bridged_container,
            settings,
            known: Mutex::default(),
            forgotten: Notify::new(),
            applied: watch::Sender::default(),
        }
    }

    /// Returns the choices of the current settings, and the last known ones where those lack them.
    pub fn choices(&self) -> Vec<UpstreamChoice> {
        self.lock_updated().choices()
    }

    /// Returns what [`Self::choices`] come from, to be stored.
    pub fn known(&self) -> KnownUpstreams {
        self.lock_updated().clone()
    }

    /// Returns whether some of the choices are only the last known ones.
    pub fn are_remembered(&self) -> bool {
        self.lock_updated()
            .differs_from(&self.settings.snapshot(), now())
    }

    /// Starts from what an earlier run has stored.
    pub fn recall(&self, known: KnownUpstreams) {
        *self.known.lock() = known;
    }

    /// Lets the settings alone decide for these zones, which a person has just changed.
    pub fn forget<'z>(&self, zones: impl Iterator<Item = &'z UpstreamZone>) {
        let mut known = self.known.lock();
        zones.for_each(|zone| known.forget(zone));
        self.forgotten.notify_one();
    }

    /// Waits for the next call of [`Self::forget`]. Only one task may wait.
    pub async fn forgotten(&self) {
        self.forgotten.notified().await;
    }

    /// Returns the result of the last attempt to apply the choices.
    pub fn applied(&self) -> AppliedUpstreams {
        self.applied.borrow().clone()
    }

    /// Publishes the result of an attempt to apply the choices.
    pub fn set_applied(&self, applied: AppliedUpstreams) {
        self.applied.send_replace(applied);
    }

    /// Waits until the daemon has applied the current choices, or has failed to.
    pub async fn catch_up(&self) {
        let mut applied = self.applied.subscribe();
        let is_current = |applied: &AppliedUpstreams| {
            applied.config.is_none() || applied.choices == self.choices()
        };
        // The sender lives as long as `self`.
        drop(applied.wait_for(is_current).await);
    }

    /// Returns whether the active configuration asks for the settings.
    pub fn are_enabled(&self) -> bool {
        self.applied.borrow().config.is_some()
    }

    /// Returns why servers that are chosen for `zone` have no effect on this host.
    pub fn override_of(&self, zone: &UpstreamZone) -> Option<ChoiceOverride> {
        let config = self.applied.borrow().config.clone();
        match config {
            Some(config) => config.choice_override(zone),
            None => Some(ChoiceOverride::NotAsked),
        }
    }

    /// Returns whether a router could be chosen here, and none is.
    pub fn can_offer_router(&self) -> bool {
        self.are_enabled() && !self.choices().iter().any(|choice| choice.is_router)
    }

    /// Returns the default gateway, if it may be the router of a home. This reads the routing table.
    pub fn gateway(&self) -> Option<IpAddr> {
        if self.is_on_container_network() {
            return None;
        }
        private_gateway().map(IpAddr::V4)
    }

    /// Returns whether the interfaces and the gateway are those of a container engine, and not of the house.
    pub fn is_on_container_network(&self) -> bool {
        // A container in the host network of an LXC guest looks bridged too, so the address must be one that
        // Docker or Podman gives out.
        self.is_in_bridged_container
            && private_gateway()
                .is_some_and(|gateway| matches!(gateway.octets(), [172, ..] | [10, 88 | 89, ..]))
    }

    fn lock_updated(&self) -> MutexGuard<'_, KnownUpstreams> {
        // The snapshot is taken under the lock, so that an older one cannot follow a newer one.
        let mut known = self.known.lock();
        known.update(&self.settings.snapshot(), now());
        known
    }
}

fn private_gateway() -> Option<Ipv4Addr> {
    portolan_host_network::default_gateways()
        .into_iter()
        .find_map(|gateway| match gateway {
            IpAddr::V4(address) if address.is_private() => Some(address),
            _ => None,
        })
}
