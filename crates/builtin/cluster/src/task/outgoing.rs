//! Carries out the actions of replication, and sends messages to other members.

use std::net::SocketAddr;
use std::sync::Arc;

use portolan_replication::{
    HostResponse, MAX_MEMBERS, MemberId, OutgoingMessage, ReplicationActions, ReplicationNotice,
};
use tokio::sync::Semaphore;

use super::result_queue::ResultQueue;
use super::{ClusterTask, MAX_CONCURRENT_SENDS, now};

/// The sends and probes that are under way in the background.
pub(super) struct MemberOutbox {
    /// The results of probing the hosts of members that have left or failed.
    pub(super) probes: ResultQueue<(MemberId, HostResponse)>,
    tcp_permits: Arc<Semaphore>,
}

/// Maximum number of concurrent probes of hosts. A probe may overlap with the next one.
const MAX_CONCURRENT_PROBES: usize = 2 * MAX_MEMBERS;

impl MemberOutbox {
    pub(super) fn new() -> Self {
        Self {
            probes: ResultQueue::new(MAX_CONCURRENT_PROBES),
            tcp_permits: Arc::new(Semaphore::new(MAX_CONCURRENT_SENDS)),
        }
    }
}

impl ClusterTask {
    /// Carries out the actions of the replication state machine.
    pub(super) async fn perform(&mut self, actions: ReplicationActions) {
        self.is_dirty = true;
        let ReplicationActions {
            changes,
            sends,
            gossip,
            probes,
            notices,
            versions,
        } = actions;
        self.shared.versions.on_versions(versions);
        if !changes.is_empty() {
            self.health.have_records_changed = true;
            self.tables.apply_remote(&changes).await;
        }

        for send in sends {
            self.send(send).await;
        }
        for octets in gossip {
            self.gossip.broadcast(octets);
        }
        for (id, address) in probes {
            self.probe(id, address);
        }

        self.note_leave_notices(&notices);
        self.note_problems(&notices);
        self.notice_reporter.report(notices);
    }

    fn note_leave_notices(&mut self, notices: &[ReplicationNotice]) {
        for notice in notices {
            if let ReplicationNotice::Left {
                member,
                asks_for_hold,
            } = notice
            {
                self.search.scheduler.on_leave(member);
                self.hosts.known.on_leave(member, *asks_for_hold);
            }
        }
    }

    /// Announces all zone versions that the other members have not been told yet.
    pub(super) async fn announce_new_versions(&mut self) {
        loop {
            let versions = self.shared.versions.take_unannounced();
            if versions.is_empty() {
                return;
            }
            let actions = self.replication.announce_versions(&versions, now());
            self.perform(actions).await;
        }
    }

    /// Announces the next batch of the zone versions, all of which are repeated in turn.
    pub(super) async fn repeat_next_versions(&mut self) {
        let versions = self.shared.versions.next_page();
        if !versions.is_empty() {
            let actions = self.replication.announce_versions(&versions, now());
            self.perform(actions).await;
        }
    }

    /// Probes the host of a member in the background.
    fn probe(&self, id: MemberId, address: SocketAddr) {
        let Some(result) = self.outbox.probes.try_reserve() else {
            return;
        };
        let gossip = Arc::clone(&self.gossip);
        self.tasks.spawn(async move {
            result.send((id, gossip.probe_host(address).await));
        });
    }

    /// Sends a message to one member: a datagram at once, and a reliable message in the background.
    pub(super) async fn send(&self, send: OutgoingMessage) {
        let OutgoingMessage {
            address,
            reliable,
            octets,
            ..
        } = send;
        let errors = self.notice_reporter.metrics.send_errors.clone();
        if !reliable {
            if self.gossip.send(address, false, octets).await.is_err() {
                errors.inc();
            }
            return;
        }

        // If too many sends are in flight, drop this one; the requester retries.
        let Ok(permit) = Arc::clone(&self.outbox.tcp_permits).try_acquire_owned() else {
            errors.inc();
            return;
        };
        let gossip = Arc::clone(&self.gossip);
        self.tasks.spawn(async move {
            let _permit = permit;
            if gossip.send(address, true, octets).await.is_err() {
                errors.inc();
            }
        });
    }
}
