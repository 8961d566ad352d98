//! Handles changes of the advertised address.
//!
//! A member's address is part of its identity. So a member whose address changes leaves, and
//! rejoins with a new ID and the same records. Others keep the old ID's records until then.

use std::sync::Arc;
use std::time::Duration;

use portolan_problems::ProblemReporter;
use portolan_replication::MemberId;
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::shared_address::SharedAddressDetector;
use super::{ClusterTask, GOSSIP_LEAVE_TIMEOUT, MAX_QUEUED_EVENTS, keys, now, start_gossip};
use crate::advertise;
use crate::advertise::AdvertisedAddress;
use crate::gossip::GossipNode;
use crate::shared::report_not_started;
use crate::start_error::ClusterStartError;

/// The time for which the advertised address must be missing from this machine before the member
/// rejoins at a new one. By then DNS names point to the new address, and that has been announced.
const MOVE_DELAY: Duration = Duration::from_millis(900);

/// The time for which an address must be missing before the member moves to another interface.
const INTERFACE_CHANGE_DELAY: Duration = Duration::from_secs(3);

/// The number of checks without a message from any member, one each second, after which the advertised
/// address is chosen again.
const MAX_SILENT_CHECKS: u8 = 5;

/// The time for which other members keep the records of our old member ID when we rejoin at a new
/// address.
const MOVE_HOLD: Duration = Duration::from_secs(3);

/// The delay before a failed restart of the membership layer is retried.
const RETRY_DELAY: Duration = Duration::from_millis(200);

impl ClusterTask {
    /// Moves to a new address if the advertised one has disappeared, or if it does not connect this member
    /// to its cluster and the routes lead to another interface.
    pub(super) async fn follow_address(&mut self) {
        self.silent_checks = self.silent_checks.saturating_add(1);
        self.lost =
            advertise::is_lost(&self.advertised).then(|| self.lost.unwrap_or_else(Instant::now));
        let current = &self.advertised;
        let seeds = self.joiner.seeds();
        // Two hosts on one LAN still hear each other while their tunnels to the seeds are down.
        let has_other_seeds = seeds.iter().any(|seed| *seed != current.address);
        let is_cut_off = self.silent_checks > MAX_SILENT_CHECKS
            || has_other_seeds && !self.hosts.is_any_live(seeds);
        let reconsider = || {
            let seeds = self.seeds.route_targets();
            advertise::reconsider(&self.config, current, &seeds, &self.hosts.addresses())
        };
        let next = match self.lost.map(|since| since.elapsed()) {
            Some(gone) if gone >= INTERFACE_CHANGE_DELAY => {
                advertise::find_replacement(current).or_else(reconsider)
            }
            Some(gone) if gone >= MOVE_DELAY => advertise::find_replacement(current),
            None if is_cut_off => reconsider().filter(|next| next.interface != current.interface),
            _ => None,
        };
        if let Some(next) = next.filter(|next| next.address != self.advertised.address) {
            self.lost = None;
            self.silent_checks = 0;
            self.move_to(next).await;
        }
    }

    /// Leaves the cluster and rejoins under a new ID at the address `next`.
    async fn move_to(&mut self, next: AdvertisedAddress) {
        let actions = self.replication.leave_for(MOVE_HOLD, now());
        self.perform(actions).await;
        self.gossip.leave(GOSSIP_LEAVE_TIMEOUT).await;
        self.gossip.shutdown().await;
        let me = MemberId::new(&self.config.name, rand::random());
        let reporter = ProblemReporter::new();
        let gossip = loop {
            match self.restart_gossip(&me, &next).await {
                Ok(gossip) => break gossip,
                Err(error) => report_not_started(&reporter, &self.config, &error),
            }
            let pause = tokio::time::sleep(RETRY_DELAY);
            if self.stop.run_until_cancelled(pause).await.is_none() {
                return;
            }
        };
        self.gossip = Arc::new(gossip);
        self.joiner.set_own(next.address);
        self.seeds.set_own_address(next.address);
        self.health.shared_address = SharedAddressDetector::default();
        let was_listening = self.discovered.is_some();
        self.set_discovery(false);
        self.discovery.me = me.clone();
        self.discovery.advertised = next.address;
        self.set_discovery(was_listening);
        self.advertised = next;
        let actions = self.replication.return_as(me, now());
        self.perform(actions).await;
        self.join().await;
    }

    /// Starts a new membership layer with the ID `me`.
    async fn restart_gossip(
        &mut self,
        me: &MemberId,
        next: &AdvertisedAddress,
    ) -> Result<GossipNode, ClusterStartError> {
        let keys = keys(self.secrets.clone())
            .await
            .ok_or(ClusterStartError::Interrupted)?;
        let (events_out, events) = mpsc::channel(MAX_QUEUED_EVENTS);
        self.events = events;
        start_gossip(&self.config, me, next, keys, events_out, &self.exchange).await
    }
}
