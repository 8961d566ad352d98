//! Reads this server's records from the record table, and writes those of other members to it.

use std::sync::Arc;

use portolan_replication::{
    DERIVED_KEY_BIT, LocalRecordChange, RemoteRecordChange, is_derived, shared_layer_of,
};
use portolan_table::{
    Annotation, RecordChangeBatch, RecordFeedSubscription, RecordSource, SourceRecordsUpdate,
};
use tokio::sync::Notify;

use super::desired::LocalDesiredRecords;
use super::{ClusterTask, now};
use crate::attachment::{TableAttachmentStage, TableAttachmentState};
use crate::collisions::NameCollisionDetector;
use crate::joined::JoinedNames;
use crate::local_sources::LocalSourceIds;
use crate::shared_layers::SharedLayerAnnouncer;

/// The attached layers of the record table, and the state of the records that pass to and from them.
pub(super) struct TableConnection {
    /// The replication keys of our record sources with explicitly configured names.
    explicit_keys: LocalSourceIds,
    /// The replication keys of our record sources with names derived from name patterns.
    derived_keys: LocalSourceIds,
    shared_layers: SharedLayerAnnouncer,
    joined: JoinedNames,
    /// Detects derived names that collide with those of other members.
    pub(super) collisions: NameCollisionDetector,
    /// The record table layers that have already been sent the other members' records.
    pub(super) layers: Vec<Arc<TableAttachmentState>>,
    announced: Option<AnnouncedTableLayer>,
    /// The records that our sources want `publish` to write to external DNS servers.
    pub(super) desired: LocalDesiredRecords,
}

/// The record table layer whose local records this member announces to the cluster, with
/// subscriptions to their changes.
struct AnnouncedTableLayer {
    layer: Arc<TableAttachmentState>,
    /// Yields the changed record sources with explicitly configured names.
    explicit: RecordFeedSubscription,
    /// Yields the changed record sources with names derived from name patterns.
    derived: RecordFeedSubscription,
}

impl ClusterTask {
    /// Handles changes to the record table layers that are connected to the cluster, or to their
    /// sources.
    pub(super) async fn sync_layers(&mut self) {
        self.follow_attachments().await;
        let Some(layer) = self.tables.latest_published_layer() else {
            return;
        };
        self.tables.desired.follow(&self.tables.layers);

        // Read the stage before the sources, so that a complete layer is seen with all its records.
        let is_complete = layer.stage() == TableAttachmentStage::Complete;
        let changed = &self.shared.changed;
        let mut changes = self.tables.take_local_changes(layer, changed);
        let shared_layers = Arc::clone(&self.shared.shared_layers.lock());
        let is_new_configuration = !self.tables.shared_layers.is_current(&shared_layers);
        let shared_changes = self
            .tables
            .shared_layers
            .take_changes(Arc::clone(&shared_layers), changed);
        if !shared_changes.is_empty() || is_new_configuration {
            self.update_joined_names(shared_layers.joined_names()).await;
        }
        changes.extend(shared_changes);
        for LocalRecordChange { key, origin, rows } in &changes {
            self.tables.collisions.note(None, *key, origin, rows);
        }
        self.health.have_records_changed |= !changes.is_empty();

        let actions = self.replication.apply_local(changes, now());
        self.perform(actions).await;
        if is_complete {
            let actions = self.replication.mark_complete(now());
            self.perform(actions).await;
        }
    }

    /// Replaces the joined names, and moves the rows of other members that now belong into another layer.
    async fn update_joined_names(&mut self, joined: JoinedNames) {
        let before = std::mem::replace(&mut self.tables.joined, joined);
        let joined = &self.tables.joined;
        if before == *joined {
            return;
        }
        let mut moved = self.replication.served_remote_records();
        moved.retain(|change| {
            let Some(shared) = shared_layer_of(change.key) else {
                return false;
            };
            let has_moved = |row| {
                before.layer_for(row, shared) != joined.layer_for(row, shared)
                    || before.supersedes(row, shared.0) != joined.supersedes(row, shared.0)
            };
            change.rows.iter().any(has_moved)
        });
        for layer in &self.tables.layers {
            send_to_table(layer, &moved, joined).await;
        }
    }

    /// Forgets the detached layers, and sends the records of all other members to the new ones.
    async fn follow_attachments(&mut self) {
        let layers = {
            let mut layers = self.shared.layers();
            layers.retain(|layer| layer.stage() != TableAttachmentStage::Detached);
            layers.clone()
        };
        for layer in &layers {
            if !self.tables.has_layer(layer) {
                let records = self.replication.served_remote_records();
                send_to_table(layer, &records, &self.tables.joined).await;
            }
        }
        self.tables.layers = layers;
    }
}

impl TableConnection {
    pub(super) fn new() -> Self {
        Self {
            explicit_keys: LocalSourceIds::default(),
            derived_keys: LocalSourceIds::with_bits(DERIVED_KEY_BIT),
            shared_layers: SharedLayerAnnouncer::default(),
            joined: JoinedNames::default(),
            collisions: NameCollisionDetector::default(),
            layers: Vec::new(),
            announced: None,
            desired: LocalDesiredRecords::new(),
        }
    }

    /// Checks the changes of other members for collisions, and sends them to every layer.
    pub(super) async fn apply_remote(&mut self, changes: &[RemoteRecordChange]) {
        for change in changes {
            self.collisions.note(
                Some(&change.member),
                change.key,
                &change.origin,
                &change.rows,
            );
        }
        for layer in &self.layers {
            send_to_table(layer, changes, &self.joined).await;
        }
    }

    fn has_layer(&self, layer: &Arc<TableAttachmentState>) -> bool {
        self.layers.iter().any(|known| Arc::ptr_eq(known, layer))
    }

    fn latest_published_layer(&self) -> Option<Arc<TableAttachmentState>> {
        self.layers
            .iter()
            .rfind(|layer| layer.stage() >= TableAttachmentStage::Published)
            .map(Arc::clone)
    }

    /// Returns how the local records of `layer` differ from those that were announced last. `changed` is
    /// notified of further changes.
    fn take_local_changes(
        &mut self,
        layer: Arc<TableAttachmentState>,
        changed: &Arc<Notify>,
    ) -> Vec<LocalRecordChange> {
        match &self.announced {
            Some(announced) if Arc::ptr_eq(&announced.layer, &layer) => {
                let mut changes = self.explicit_keys.apply(announced.explicit.take());
                changes.extend(self.derived_keys.apply(announced.derived.take()));
                changes
            }
            _ => self.switch_to_layer(layer, changed),
        }
    }

    /// Subscribes to `layer`, and returns the changes that replace the announced records with its own.
    fn switch_to_layer(
        &mut self,
        layer: Arc<TableAttachmentState>,
        changed: &Arc<Notify>,
    ) -> Vec<LocalRecordChange> {
        let explicit = layer.written.feed.subscribe(Arc::clone(changed));
        let derived = layer.derived.feed.subscribe(Arc::clone(changed));
        let mut changes = self.explicit_keys.replace(explicit.take());
        changes.extend(self.derived_keys.replace(derived.take()));
        self.announced = Some(AnnouncedTableLayer {
            layer,
            explicit,
            derived,
        });
        changes
    }
}

/// Sends other members' record changes to the record table layers of `to`.
async fn send_to_table(
    to: &TableAttachmentState,
    changes: &[RemoteRecordChange],
    joined: &JoinedNames,
) {
    if changes.is_empty() {
        return;
    }
    let to_updates = |change: &RemoteRecordChange| {
        let rows = &change.rows;
        let parts = match shared_layer_of(change.key) {
            Some(shared) => joined.divide(rows, shared, to.received),
            None if is_derived(change.key) => vec![(to.derived.layer, rows.clone())],
            None => vec![(to.written.layer, rows.clone())],
        };
        let source = remote_source(change);
        parts
            .into_iter()
            .map(move |(layer, rows)| SourceRecordsUpdate {
                layer,
                source: source.clone(),
                rows,
            })
    };
    let batch = RecordChangeBatch {
        changes: changes.iter().flat_map(to_updates).collect(),
        ..RecordChangeBatch::default()
    };
    // If the table is gone, no query needs the records.
    drop(to.table.send(batch).await);
}

/// Returns the source that the rows of another member have in the record table.
pub(crate) fn remote_source(change: &RemoteRecordChange) -> RecordSource {
    RecordSource::Remote {
        member: change.member.shared(),
        key: change.key,
        origin: Annotation(change.origin.on_host(change.member.name())),
    }
}
