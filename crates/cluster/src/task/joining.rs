//! Finding other members and joining them.

use std::net::SocketAddr;
use std::sync::Arc;

use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::ClusterTask;
use super::now;
use crate::config::Seed;
use crate::discovery;
use crate::discovery::DiscoveredPeer;
use crate::gossip::JoinError;
use crate::member::MemberId;

/// How an attempt to join went.
pub(super) struct JoinResult {
    /// The member.
    pub(super) address: SocketAddr,
    /// Why it was not joined.
    pub(super) failure: Option<JoinError>,
}

/// Finds members on the network.
pub(super) struct DiscoveryControl {
    /// This member.
    pub(super) me: MemberId,
    /// Where others reach it.
    pub(super) advertised: SocketAddr,
    /// The port of discovery.
    pub(super) port: u16,
    /// Ends it.
    pub(super) stop: CancellationToken,
}

// === impl ClusterTask ===

impl ClusterTask {
    /// Begins to listen for members on the network, or ends it.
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

    /// An attempt to join is over.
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

    /// Says why a member could not be joined, once.
    pub(super) fn log_failure(&mut self, joined: &JoinResult) {
        let JoinResult { address, failure } = joined;
        if !self.join_errors.record(*address, failure.as_ref()) {
            return;
        }
        match failure {
            Some(error @ JoinError::Foreign(..)) => {
                tracing::warn!(plugin = "docker-cluster", %address, %error, "cannot join");
            }
            Some(error @ JoinError::Unreachable(_)) => {
                tracing::info!(plugin = "docker-cluster", %address, %error, "cannot join yet");
            }
            None => {}
        }
    }

    /// The addresses of the seeds are known.
    pub(super) async fn on_seeds(&mut self, addresses: Vec<SocketAddr>) {
        self.joiner.set_seeds(addresses);
        if self.start.waiting.is_none() {
            self.join().await;
        }
    }

    /// Somebody was heard.
    pub(super) async fn on_discovered(&mut self, discovered: DiscoveredPeer) {
        match discovered {
            DiscoveredPeer::Member { id, address } => {
                self.joiner.on_discovered(id, address, now());
                self.join().await;
            }
            DiscoveredPeer::Joyride { address, name } => tracing::info!(
                plugin = "docker-cluster",
                %address,
                member = name,
                "a Joyride server announces itself: its cluster speaks another protocol, records \
                 are not shared with it"
            ),
        }
    }

    /// Begins a round of joining: the names of the seeds are looked up anew.
    pub(super) async fn on_round(&mut self) {
        let seeds = self.settings.borrow().seeds.clone();
        self.find_seeds(seeds);
        if self.start.waiting.is_some() {
            self.join().await;
        }
    }

    /// Looks up the seeds; the result comes to [`on_seeds`](Self::on_seeds).
    pub(super) fn find_seeds(&self, wanted: Vec<Seed>) {
        let Ok(result) = self.lookup_results.clone().try_reserve_owned() else {
            // The look-up before is not over yet.
            return;
        };
        let seeds = self.seeds.clone();
        self.tasks.spawn(async move {
            result.send(seeds.resolve(&wanted).await);
        });
    }

    /// Tries to join whoever should be there and is not.
    pub(super) async fn join(&mut self) {
        let online = self.gossip.online().await.into_iter();
        let online: Vec<_> = online.map(|(id, address, _)| (id, address)).collect();
        let addresses = self.joiner.round(&online, now());
        self.join_errors
            .retain(|address| self.joiner.knows(address));
        *self.start.waiting.get_or_insert(0) += addresses.len();
        for address in addresses {
            let (gossip, result) = (Arc::clone(&self.gossip), self.join_results.clone());
            self.tasks.spawn(async move {
                let failure = gossip.join(address).await.err();
                // Nobody waits for it after the end.
                drop(result.send(JoinResult { address, failure }).await);
            });
        }
    }
}

/// Waits for somebody to be heard; for ever if nobody listens.
pub(super) async fn next_discovered(
    discovered: &mut Option<mpsc::Receiver<DiscoveredPeer>>,
) -> Option<DiscoveredPeer> {
    match discovered {
        Some(discovered) => discovered.recv().await,
        None => std::future::pending().await,
    }
}
