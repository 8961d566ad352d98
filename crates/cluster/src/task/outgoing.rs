//! What leaves: records to the layers of the table and to other members.

use std::sync::Arc;

use portolan_feed::Listener;
use portolan_table::Batch;
use portolan_table::Caption;
use portolan_table::Change;
use portolan_table::Source;

use super::ClusterTask;
use super::now;
use crate::attachment::SharedLayer;
use crate::attachment::Stage;
use crate::features::is_derived;
use crate::ledger::Actions;
use crate::ledger::LocalChange;
use crate::ledger::Notice;
use crate::ledger::RemoteChange;
use crate::ledger::Send;

/// The layer whose sources are what this member says.
pub(super) struct Published {
    /// The layer.
    pub(super) layer: Arc<SharedLayer>,
    /// Gives the sources that changed.
    sources: Listener,
    /// Gives those of derived names.
    derived: Listener,
}

// === impl ClusterTask ===

impl ClusterTask {
    /// Sources of this server, or layers, have changed.
    pub(super) async fn look_at_layers(&mut self) {
        let layers = {
            let mut layers = self.shared.layers();
            layers.retain(|layer| layer.stage() != Stage::Detached);
            layers.clone()
        };
        for layer in &layers {
            if !self.known.iter().any(|known| Arc::ptr_eq(known, layer)) {
                pass_on(layer, &self.ledger.remote()).await;
            }
        }
        let is_published = |layer: &&Arc<SharedLayer>| layer.stage() >= Stage::Published;
        let current = layers.iter().rfind(is_published).map(Arc::clone);
        self.known = layers;
        let Some(current) = current else {
            return;
        };
        // Asked first: the records of a complete layer have all been noted.
        let is_complete = current.stage() == Stage::Complete;
        let changes = match &self.published {
            Some(same) if Arc::ptr_eq(&same.layer, &current) => {
                let mut changes = self.locals.apply(same.sources.take());
                changes.extend(self.derived.apply(same.derived.take()));
                changes
            }
            _ => {
                let changed = || Arc::clone(&self.shared.changed);
                let sources = current.written.feed.listen(changed());
                let derived = current.derived.feed.listen(changed());
                let mut changes = self.locals.replace(sources.take());
                changes.extend(self.derived.replace(derived.take()));
                self.wished.follow(&current.wishes);
                self.published = Some(Published {
                    layer: current,
                    sources,
                    derived,
                });
                changes
            }
        };
        for change in &changes {
            let LocalChange { key, origin, rows } = change;
            self.namesakes.note(None, *key, origin, rows);
        }
        let actions = self.ledger.local(changes, now());
        self.perform(actions).await;
        if is_complete {
            let actions = self.ledger.complete(now());
            self.perform(actions).await;
        }
    }

    /// Does what the protocol decided.
    pub(super) async fn perform(&mut self, actions: Actions) {
        self.stirred = true;
        let Actions {
            changes,
            sends,
            gossip,
            notices,
            versions,
        } = actions;
        self.shared.versions.hear(versions);
        for change in &changes {
            let (member, origin) = (Some(&change.member), &change.origin);
            self.namesakes
                .note(member, change.key, origin, &change.rows);
        }
        if !changes.is_empty() {
            for layer in &self.known {
                pass_on(layer, &changes).await;
            }
        }
        for send in sends {
            self.send(send).await;
        }
        for octets in gossip {
            self.gossip.broadcast(octets);
        }
        for notice in &notices {
            if let Notice::Left(id) = notice {
                self.joiner.forget(id);
            }
        }
        self.note_problems(&notices);
        self.outlet.tell(notices);
    }

    /// Tells others which versions of zones are served: those that are new, or some of all.
    pub(super) async fn tell_versions(&mut self, are_new: bool) {
        loop {
            let versions = match are_new {
                true => self.shared.versions.fresh(),
                false => self.shared.versions.again(),
            };
            if versions.is_empty() {
                return;
            }
            let actions = self.ledger.tell_versions(&versions, now());
            self.perform(actions).await;
            if !are_new {
                return;
            }
        }
    }

    /// Sends a message to one member.
    pub(super) async fn send(&self, send: Send) {
        let Send {
            address,
            reliable,
            octets,
            ..
        } = send;
        let errors = self.outlet.metrics.send_errors.clone();
        if !reliable {
            if self.gossip.send(address, false, octets).await.is_err() {
                errors.inc();
            }
            return;
        }
        // Whoever is not served now asks again.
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

/// Tells a layer what other members assert.
async fn pass_on(to: &SharedLayer, changes: &[RemoteChange]) {
    if changes.is_empty() {
        return;
    }
    let change = |change: &RemoteChange| Change {
        layer: match is_derived(change.key) {
            true => to.derived.layer,
            false => to.written.layer,
        },
        source: Source::Remote {
            member: change.member.shared(),
            key: change.key,
            caption: Caption(format!("{} on {}", change.origin, change.member.name()).into()),
        },
        rows: change.rows.clone(),
    };
    let batch = Batch {
        changes: changes.iter().map(change).collect(),
        published: None,
    };
    // Without a table nobody asks.
    drop(to.table.send(batch).await);
}
