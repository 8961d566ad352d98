//! Following the address that others reach this member by.
//!
//! Members are known by their address, too: one that has moved is another one.
//! It says good-bye, and joins again with another id and the same records. Others
//! keep the records of the id before until then.

use std::sync::Arc;
use std::time::Duration;

use portolan_problems::ProblemReporter;
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::ClusterTask;
use super::GOSSIP_LEAVE_TIMEOUT;
use super::MAX_QUEUED_EVENTS;
use super::keys;
use super::now;
use super::start_gossip;
use crate::advertise;
use crate::advertise::AdvertisedAddress;
use crate::config::ClusterConfig;
use crate::gossip::GossipNode;
use crate::member::MemberId;
use crate::panics::take_panic;
use crate::shared::report_not_started;
use crate::start_error::ClusterStartError;

/// How long an address has to be gone before the member moves. By then names point
/// to the next address, and others have been told.
const MOVE_DELAY: Duration = Duration::from_millis(900);

/// How long it has to be gone before the member moves to another interface.
const INTERFACE_CHANGE_DELAY: Duration = Duration::from_secs(3);

/// How long others keep the records of the id before.
const MOVE_HOLD: Duration = Duration::from_secs(3);

/// Pause before membership is begun again, if it could not be.
const RETRY_DELAY: Duration = Duration::from_millis(200);

// === impl ClusterTask ===

impl ClusterTask {
    /// Moves on if this machine has another address than others were told.
    pub(super) async fn follow_address(&mut self) {
        if !advertise::is_lost(&self.advertised) {
            self.lost = None;
            return;
        }
        let gone = self.lost.get_or_insert_with(Instant::now).elapsed();
        if gone < MOVE_DELAY {
            return;
        }
        // The seeds may be others than at the start.
        let config = ClusterConfig {
            settings: self.settings.borrow().clone(),
            ..self.config.clone()
        };
        let next = advertise::find_replacement(
            &self.advertised,
            gone >= INTERFACE_CHANGE_DELAY,
            &config,
            &self.seeds,
        );
        if let Some(next) = next.await {
            self.lost = None;
            self.move_to(next).await;
        }
    }

    /// Begins membership anew at the same address, if one of its tasks has panicked.
    pub(super) async fn recover(&mut self) {
        if take_panic() {
            self.move_to(self.advertised.clone()).await;
        }
    }

    /// Says good-bye, and comes back as another member.
    async fn move_to(&mut self, next: AdvertisedAddress) {
        let actions = self.replication.leave_for(MOVE_HOLD, now());
        self.perform(actions).await;
        self.gossip.leave(GOSSIP_LEAVE_TIMEOUT).await;
        self.gossip.shutdown().await;
        // What has panicked up to now is replaced.
        take_panic();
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

    /// Begins membership as `me`.
    async fn restart_gossip(
        &mut self,
        me: &MemberId,
        next: &AdvertisedAddress,
    ) -> Result<GossipNode, ClusterStartError> {
        let keys = keys(self.secrets.clone()).await;
        let keys = keys.ok_or(ClusterStartError::Interrupted)?;
        let (events_out, events) = mpsc::channel(MAX_QUEUED_EVENTS);
        self.events = events;
        start_gossip(&self.config, me, next, keys, events_out, &self.exchange).await
    }
}
