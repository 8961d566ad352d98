//! Follows the networks of the reverse proxies that read labels, and judges their sites again when one changes.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use portolan_sites::{EngineProxies, EngineState, ProxyNetwork, ProxyProduct};

use super::ContainerInventory;
use super::actions::ContainerInventoryActions;
use crate::engine::mirror::MirrorUpdate;
use crate::facts::{ContainerId, WorkloadKind};
use crate::verdict::START_TIMEOUT;
use crate::verdict::sites::ProxyNetworks;

/// The times at which the inventory stops waiting for proxies.
#[derive(Debug, Default)]
pub(super) struct ProxyDeadlines {
    /// The end of the wait for their first description.
    first_list: Option<Instant>,
    /// The times at which the networks of those that no longer run are forgotten.
    missing: BTreeMap<ProxyProduct, Instant>,
}

/// The time after the first sync for which sites wait until the proxies are described.
const DESCRIPTION_WAIT: Duration = Duration::from_secs(1);

impl ProxyDeadlines {
    pub(super) fn next(&self) -> Option<Instant> {
        self.missing.values().copied().chain(self.first_list).min()
    }
}

impl ContainerInventory {
    /// Starts an empty inventory with the networks from before a reload, and the present `state`. Until the proxies
    /// are described, sites get no new names, because the description may withdraw them.
    pub(crate) fn begin_with_proxies(
        &mut self,
        earlier: Option<&ProxyNetworks>,
        state: &EngineState,
        now: Instant,
    ) {
        if let Some(networks) = earlier {
            self.recall_proxies(networks);
        }
        self.host.awaits_proxies =
            self.config.shares_ports() && self.config.label_proxies().next().is_some();
        self.handle_proxies(state, now);
    }

    /// Takes over the networks from before a restart or a reload. The proxies may start after this server.
    pub(crate) fn recall_proxies(&mut self, networks: &ProxyNetworks) {
        for proxy in self.config.label_proxies() {
            if let Some(network) = networks.get(&proxy) {
                self.host
                    .proxies
                    .entry(proxy)
                    .or_insert_with(|| network.clone());
            }
        }
    }

    /// Applies the state of this host's proxies. While it is unknown, their last networks stay.
    pub(crate) fn handle_proxies(
        &mut self,
        state: &EngineState,
        now: Instant,
    ) -> ContainerInventoryActions {
        let EngineState::Listed(listed) = state else {
            self.proxy_deadlines.missing.clear();
            return ContainerInventoryActions::default();
        };
        let mut has_changed = self.end_wait_for_proxies();
        for proxy in self.config.label_proxies() {
            let missing = &mut self.proxy_deadlines.missing;
            if let Some(network) = common_network(listed, proxy) {
                missing.remove(&proxy);
                has_changed |= self.host.proxies.get(&proxy) != Some(&network);
                self.host.proxies.insert(proxy, network);
            } else if self.host.proxies.contains_key(&proxy) {
                missing.entry(proxy).or_insert(now + START_TIMEOUT);
            }
        }
        if !has_changed {
            return ContainerInventoryActions::default();
        }
        let update = MirrorUpdate {
            changed: self.ids_with_sites().into_iter().collect(),
            ..MirrorUpdate::default()
        };
        self.judge_changed(update, now)
    }

    /// Limits the wait for the proxies, once the engine has listed its containers.
    pub(super) fn limit_wait_for_proxies(&mut self, now: Instant) {
        if self.host.awaits_proxies {
            let wait = if self.config.is_on_this_host() {
                DESCRIPTION_WAIT
            } else {
                Duration::ZERO
            };
            self.proxy_deadlines.first_list = Some(now + wait);
        }
    }

    /// Ends the waits that are over, and returns the containers that must be judged again.
    pub(super) fn expire_proxies(&mut self, now: Instant) -> Vec<ContainerId> {
        let mut has_changed = false;
        if self.proxy_deadlines.first_list.is_some_and(|at| at <= now) {
            has_changed = self.end_wait_for_proxies();
        }
        let expired = self
            .proxy_deadlines
            .missing
            .extract_if(.., |_, at| *at <= now);
        for (proxy, _) in expired {
            self.host.proxies.remove(&proxy);
            has_changed = true;
        }
        if has_changed {
            self.ids_with_sites()
        } else {
            Vec::new()
        }
    }

    /// Ends the wait for the first description of the proxies, and returns whether there was one.
    fn end_wait_for_proxies(&mut self) -> bool {
        self.proxy_deadlines.first_list = None;
        std::mem::take(&mut self.host.awaits_proxies)
    }

    fn ids_with_sites(&self) -> Vec<ContainerId> {
        self.ids_where(|verdict| {
            verdict.kind == WorkloadKind::Container
                && verdict
                    .requested_records()
                    .is_some_and(|records| !records.sites(&self.config).is_empty())
        })
    }
}

/// Returns the network of the running containers of `proxy`, which is unknown if they differ. Returns `None` if
/// the engine describes none, as while the container is replaced.
fn common_network(listed: &EngineProxies, proxy: ProxyProduct) -> Option<ProxyNetwork> {
    let mut networks = listed
        .containers
        .iter()
        .filter(|container| container.product == Some(proxy))
        .map(|container| &container.network);
    let known = networks
        .clone()
        .find(|network| **network != ProxyNetwork::Unknown)?;
    if networks.all(|network| network == known) {
        Some(known.clone())
    } else {
        Some(ProxyNetwork::Unknown)
    }
}
