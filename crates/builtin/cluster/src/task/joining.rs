//! Finds other members and joins them.

use std::net::SocketAddr;
use std::sync::Arc;

use portolan_replication::MemberId;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::{ClusterTask, now};
use crate::config::SeedAddress;
use crate::discovery;
use crate::discovery::DiscoveredPeer;
use crate::gossip::JoinError;

/// The result of one attempt to join a member.
pub(super) struct JoinResult {
    pub(super) address: SocketAddr,
    /// The error, or `None` if the join succeeded.
    pub(super) failure: Option<JoinError>,
}

/// The parameters and stop token of broadcast discovery.
pub(super) struct DiscoveryControl {
    pub(super) me: MemberId,
    pub(super) advertised: SocketAddr,
    /// The UDP port for discovery.
    pub(super) port: u16,
    /// Stops the current discovery task.
    pub(super) stop: CancellationToken,
}

impl ClusterTask {
    /// Starts or stops broadcast discovery.
    pub(super) fn set_discovery(&mut self, wanted: bool) {
        if wanted == self.discovered.is_some() {
            return;
        }
        let DiscoveryControl {
            me,
            advertised,
            port,
            stop,
        } = &mut self.discovery;
        if wanted {
            *stop = self.stop.child_token();
            let discovered = discovery::listen(me, *advertised, *port, &self.tasks, stop.clone());
            self.discovered = Some(discovered);
        } else {
            stop.cancel();
            self.discovered = None;
        }
    }

    pub(super) fn on_join(&mut self, joined: &JoinResult) {
        let succeeded = joined.failure.is_none();
        self.notice_reporter.metrics.tried_to_join(succeeded);
        self.joiner.record_attempt(joined.address, succeeded, now());
        self.log_failure(joined);
        self.start.last_change = Instant::now();
        if let Some(waiting) = &mut self.start.waiting {
            *waiting = waiting.saturating_sub(1);
        }
    }

    /// Logs a join failure, unless it repeats the previous one.
    pub(super) fn log_failure(&mut self, joined: &JoinResult) {
        let JoinResult { address, failure } = joined;
        if !self.join_errors.record(*address, failure.as_ref()) {
            return;
        }
        match failure {
            Some(error @ JoinError::Foreign(..)) => {
                tracing::warn!(plugin = "docker-cluster", %address, %error, "cannot join");
            }
            Some(error @ (JoinError::Unreachable(_) | JoinError::Closed)) => {
                tracing::info!(plugin = "docker-cluster", %address, %error, "cannot join yet");
            }
            None => {}
        }
    }

    pub(super) async fn on_seeds(&mut self, addresses: Vec<SocketAddr>) {
        self.joiner.set_seeds(addresses);
        if self.start.waiting.is_none() {
            self.join().await;
        }
    }

    /// Handles a peer that discovery has found.
    pub(super) async fn on_discovered(&mut self, discovered: DiscoveredPeer) {
        match discovered {
            DiscoveredPeer::Member { id, address } => {
                self.joiner.on_discovered(id, address, now());
                self.join().await;
            }
            DiscoveredPeer::Joyride { address, name } => {
                if self.health.joyrides.insert(address.ip(), now()) {
                    tracing::info!(
                        plugin = "docker-cluster",
                        %address,
                        member = name,
                        "a Joyride server announces itself: its cluster speaks another protocol, records \
                         are not shared with it"
                    );
                }
            }
        }
    }

    /// Starts a round of join attempts, and resolves the seeds again.
    pub(super) async fn on_round(&mut self) {
        let seeds = self.settings.borrow().seeds.clone();
        self.find_seeds(seeds);
        if self.start.waiting.is_some() {
            self.join().await;
        }
    }

    /// Resolves the seeds in the background. The result goes to [`on_seeds`](Self::on_seeds).
    pub(super) fn find_seeds(&self, wanted: Vec<SeedAddress>) {
        let Ok(result) = self.lookup_results.clone().try_reserve_owned() else {
            // The previous lookup has not finished yet.
            return;
        };
        let seeds = self.seeds.clone();
        self.tasks.spawn(async move {
            result.send(seeds.resolve(&wanted).await);
        });
    }

    /// Tries to join all expected members that are not online.
    pub(super) async fn join(&mut self) {
        let online: Vec<_> = self
            .gossip
            .online()
            .await
            .into_iter()
            .map(|(id, address, _)| (id, address))
            .collect();
        // The start does not wait for a host that has been away for long.
        let hosts = self
            .hosts
            .joinable()
            .filter(|host| self.start.is_over || host.is_recent())
            .map(|host| (host.address, host.is_recent()));
        self.joiner.set_hosts(hosts);
        let addresses = self.joiner.round(&online, now());
        self.join_errors
            .retain(|address| self.joiner.knows(address));
        *self.start.waiting.get_or_insert(0) += addresses.len();
        for address in addresses {
            let gossip = Arc::clone(&self.gossip);
            let result = self.join_results.clone();
            self.tasks.spawn(async move {
                let failure = gossip.join(address).await.err();
                // The receiver is gone after shutdown.
                drop(result.send(JoinResult { address, failure }).await);
            });
        }
    }
}

/// Waits for a discovered peer, or forever if discovery is off.
pub(super) async fn next_discovered(
    discovered: &mut Option<mpsc::Receiver<DiscoveredPeer>>,
) -> Option<DiscoveredPeer> {
    match discovered {
        Some(discovered) => discovered.recv().await,
        None => std::future::pending().await,
    }
}
