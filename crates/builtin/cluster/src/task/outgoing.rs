//! Sends records to the table's layers and to other members.

use std::net::SocketAddr;
use std::sync::Arc;

use portolan_replication::{
    LocalRecordChange, MemberId, OutgoingMessage, RemoteRecordChange, ReplicationActions,
    ReplicationNotice, is_derived,
};
use portolan_table::{
    RecordChangeBatch, RecordFeedSubscription, RecordSource, RemoteSourceDescription,
    SourceRecordsUpdate,
};

use super::{ClusterTask, now};
use crate::attachment::{TableAttachmentStage, TableAttachmentState};

/// The record table layer whose local records this member announces to the cluster, with
/// subscriptions to their changes.
pub(super) struct AnnouncedTableLayer {
    pub(super) layer: Arc<TableAttachmentState>,
    /// Yields the changed record sources with explicitly configured names.
    sources: RecordFeedSubscription,
    /// Yields the changed record sources with names derived from name patterns.
    derived: RecordFeedSubscription,
}

impl ClusterTask {
    /// Handles changes to the record table layers that are connected to the cluster, or to their
    /// sources.
    pub(super) async fn sync_layers(&mut self) {
        let layers = {
            let mut layers = self.shared.layers();
            layers.retain(|layer| layer.stage() != TableAttachmentStage::Detached);
            layers.clone()
        };
        for layer in &layers {
            if !self.known.iter().any(|known| Arc::ptr_eq(known, layer)) {
                send_to_table(layer, &self.replication.remote()).await;
            }
        }
        let current = layers
            .iter()
            .rfind(|layer| layer.stage() >= TableAttachmentStage::Published)
            .map(Arc::clone);
        self.known = layers;
        let Some(current) = current else {
            return;
        };
        // Read the stage before the sources, so that a complete layer is seen with all its records.
        let is_complete = current.stage() == TableAttachmentStage::Complete;
        let changes = match &self.published {
            Some(same) if Arc::ptr_eq(&same.layer, &current) => {
                let mut changes = self.locals.apply(same.sources.take());
                changes.extend(self.derived.apply(same.derived.take()));
                changes
            }
            _ => {
                let changed = || Arc::clone(&self.shared.changed);
                let sources = current.written.feed.subscribe(changed());
                let derived = current.derived.feed.subscribe(changed());
                let mut changes = self.locals.replace(sources.take());
                changes.extend(self.derived.replace(derived.take()));
                self.local_desired.follow(&current.desired);
                self.published = Some(AnnouncedTableLayer {
                    layer: current,
                    sources,
                    derived,
                });
                changes
            }
        };
        for change in &changes {
            let LocalRecordChange { key, origin, rows } = change;
            self.collisions.note(None, *key, origin, rows);
        }
        self.health.have_records_changed |= !changes.is_empty();
        let actions = self.replication.apply_local(changes, now());
        self.perform(actions).await;
        if is_complete {
            let actions = self.replication.complete(now());
            self.perform(actions).await;
        }
    }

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
        for change in &changes {
            self.collisions.note(
                Some(&change.member),
                change.key,
                &change.origin,
                &change.rows,
            );
        }
        if !changes.is_empty() {
            self.health.have_records_changed = true;
            for layer in &self.known {
                send_to_table(layer, &changes).await;
            }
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
        for notice in &notices {
            if let ReplicationNotice::Left {
                member,
                asks_for_hold,
            } = notice
            {
                self.joiner.on_leave(member);
                self.hosts.on_leave(member, *asks_for_hold);
            }
        }
        self.note_problems(&notices);
        self.notice_reporter.report(notices);
    }

    /// Announces zone versions to other members: all new ones if `are_new` is set, otherwise the
    /// next batch of those that are repeated periodically.
    pub(super) async fn announce_versions(&mut self, are_new: bool) {
        loop {
            let versions = if are_new {
                self.shared.versions.take_unannounced()
            } else {
                self.shared.versions.next_page()
            };
            if versions.is_empty() {
                return;
            }
            let actions = self.replication.announce_versions(&versions, now());
            self.perform(actions).await;
            if !are_new {
                return;
            }
        }
    }

    /// Probes the host of a member in the background.
    fn probe(&self, id: MemberId, address: SocketAddr) {
        let Ok(result) = self.probe_results.clone().try_reserve_owned() else {
            return;
        };
        let gossip = Arc::clone(&self.gossip);
        self.tasks.spawn(async move {
            result.send((id, gossip.probe_host(address).await));
        });
    }

    /// Sends a message to one member.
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
        let Ok(permit) = Arc::clone(&self.senders).try_acquire_owned() else {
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

/// Sends other members' record changes to the record table layers of `to`.
async fn send_to_table(to: &TableAttachmentState, changes: &[RemoteRecordChange]) {
    if changes.is_empty() {
        return;
    }
    let change = |change: &RemoteRecordChange| SourceRecordsUpdate {
        layer: if is_derived(change.key) {
            to.derived.layer
        } else {
            to.written.layer
        },
        source: RecordSource::Remote {
            member: change.member.shared(),
            key: change.key,
            caption: RemoteSourceDescription(change.origin.on_host(change.member.name())),
        },
        rows: change.rows.clone(),
    };
    let batch = RecordChangeBatch {
        changes: changes.iter().map(change).collect(),
        ..RecordChangeBatch::default()
    };
    // If the table is gone, no query needs the records.
    drop(to.table.send(batch).await);
}
