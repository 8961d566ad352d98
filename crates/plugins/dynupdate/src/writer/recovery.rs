//! Recovery from an etcd that was emptied, restored or replaced, and from a damaged database.
//!
//! The records in memory may be the last copy, so the writer keeps serving them and refuses
//! updates. It follows the store on the side, until that has the same records again or an operator
//! has decided on any host.

use std::sync::Arc;

use portolan_runtime::clock::wrapping_seconds;
use portolan_zone::newest;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::{ZoneWriter, refusal};
use crate::PLUGIN;
use crate::limits::UPDATE_TIMEOUT;
use crate::records::{DynamicRrset, ZoneChange, ZoneRecords};
use crate::refusal::{Refusal, RefusalKind};
use crate::rights::relative;
use crate::seed::SEED_AUTHOR;
use crate::store::format::validate;
use crate::store::{StoreChanges, StoreError, StoreHistory, StoredContent, ZoneCommit};

/// An operator's decision, and the channel for the number of records that the zone then has.
pub(crate) struct RecoveryRequest {
    pub(crate) choice: RecoveryChoice,
    pub(crate) reply: oneshot::Sender<Result<usize, Refusal>>,
}

/// The ways to go on after a store has lost records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RecoveryChoice {
    /// Write this host's records to the store.
    PutBack,
    /// Go on with the store's records or, if it has none, with the seed file.
    AcceptLoss,
}

impl ZoneWriter {
    /// Applies changes from the store, unless that would lose records. Returns whether they were
    /// applied.
    pub(super) fn accept(&mut self, update: Option<StoreChanges>) -> bool {
        let Some(StoreChanges { content, history }) = update else {
            return false;
        };
        let is_loaded = *self.zone.is_loaded.borrow();
        let history = self.compare_commits(history);
        let served = self.zone.records();
        let before = self.diverged.as_ref().unwrap_or(&served);
        // Someone has deleted the keys of the names, but not the head.
        let is_emptied = content.leaves_no_name(before)
            && !(is_loaded && served.tree().is_empty())
            && self.store.expects_names();
        if self.diverged.is_none() && history != StoreHistory::Broken && !is_emptied {
            drop(served);
            self.apply(content, is_loaded && self.store.properties().is_shared);
            return true;
        }
        let mut stored = self.diverged.take().unwrap_or_else(|| served.clone());
        content.apply_to(&mut stored);
        let is_harmless =
            stored.serial.is_some() && (!is_loaded || stored.has_same_records(&served));
        drop(served);
        if is_emptied || !(is_harmless || matches!(history, StoreHistory::Recovered(_))) {
            self.diverged = Some(stored);
            return false;
        }
        self.apply(StoredContent::Whole(Box::new(stored)), is_loaded);
        true
    }

    /// Returns the history as broken if the served records include more commits than the store's.
    fn compare_commits(&mut self, history: StoreHistory) -> StoreHistory {
        let stored = match history {
            _ if std::mem::take(&mut self.is_inherited) => self.store.commits(),
            // The host that has put its records back may have missed the last changes.
            StoreHistory::Recovered(Some(commits)) if self.diverged.is_some() => commits,
            _ => return history,
        };
        if stored < self.served_commits() {
            StoreHistory::Broken
        } else {
            history
        }
    }

    fn served_commits(&self) -> u64 {
        self.zone.feed.content().map_or(0, |it| it.commits)
    }

    /// Fails while the store lacks records that this host has seen there.
    pub(super) fn ensure_no_loss(&self) -> Result<(), StoreError> {
        let Some(stored) = &self.diverged else {
            return Ok(());
        };
        let cause = match (stored.serial, stored.tree().is_empty()) {
            (Some(_), true) => "the zone's names have vanished from etcd",
            (Some(_), false) => {
                "etcd has lost changes to the zone, because it was restored or replaced"
            }
            (None, true) => "the zone has vanished from etcd",
            (None, false) => "the zone's key 'head' in etcd is missing or invalid",
        };
        let command = format!("portolan record recover {}", relative(&self.zone.apex));
        let place = if *self.zone.is_loaded.borrow() {
            "here"
        } else {
            "on a host that still serves them"
        };
        let remedy = format!(
            "To put the records back, run '{command}' {place}. To go on with what etcd has, add \
             --accept-loss."
        );
        Err(StoreError::new(cause, remedy))
    }

    pub(super) async fn on_recovery(&mut self, request: RecoveryRequest) {
        let result = self.recover(request.choice).await;
        drop(request.reply.send(result));
    }

    async fn recover(&mut self, choice: RecoveryChoice) -> Result<usize, Refusal> {
        let deadline = Instant::now() + UPDATE_TIMEOUT;
        if self.zone.is_damaged() {
            return self.replace_damaged(choice, deadline).await;
        }
        let update = self.store.catch_up(deadline).await.map_err(refusal)?;
        if self.accept(update) && *self.zone.is_loaded.borrow() {
            self.publish().await.map_err(refusal)?;
        }
        let conflict = |reason| Refusal::new(RefusalKind::Conflict, reason);
        let Some(stored) = self.diverged.clone() else {
            return Err(conflict(
                "the store has lost no records that this host knows of",
            ));
        };

        let mut records = match choice {
            RecoveryChoice::PutBack if !*self.zone.is_loaded.borrow() => {
                let hint = "Run this on a host that still serves them, or add --accept-loss.";
                return Err(conflict("this host does not have the records").with_hint(hint));
            }
            RecoveryChoice::PutBack => self.served_with_later_changes(&stored),
            RecoveryChoice::AcceptLoss if stored.serial.is_none() && stored.tree().is_empty() => {
                self.read_seed()
                    .await
                    .map_err(refusal)?
                    .unwrap_or_else(|| stored.clone())
            }
            RecoveryChoice::AcceptLoss => stored.clone(),
        };

        let served = self.zone.records().clone();
        let versions = [&records, &served, &stored];
        let highest = versions
            .iter()
            .filter_map(|version| version.serial)
            .reduce(newest);
        let serial = self
            .store
            .properties()
            .next_serial(highest, wrapping_seconds());
        let serial_base = versions
            .iter()
            .filter_map(|version| version.serial_base)
            .reduce(newest)
            .or(Some(serial));
        records.serial = Some(serial);
        records.serial_base = serial_base;

        let totals = records.totals;
        let content = if records.has_same_records(&stored) && !stored.tree().is_empty() {
            StoredContent::Names(Arc::new(ZoneChange {
                serial: Some(serial),
                serial_base,
                ..ZoneChange::default()
            }))
        } else {
            StoredContent::Whole(Box::new(records))
        };
        let commit = ZoneCommit {
            content,
            is_recovery: true,
            restored_commits: (choice == RecoveryChoice::PutBack).then(|| self.served_commits()),
            totals,
            deadline,
        };
        if !self.commit(commit).await.map_err(refusal)? {
            let reason = "another host has changed the zone meanwhile";
            return Err(conflict(reason).with_hint("Run portolan status, and try again."));
        }

        tracing::info!(
            plugin = PLUGIN,
            zone = %self.zone.apex,
            records = totals.records,
            accepts_loss = choice == RecoveryChoice::AcceptLoss,
            "zone recovered"
        );
        Ok(totals.records)
    }

    /// Sets a damaged database aside, and writes the records that are still served to a new one.
    async fn replace_damaged(
        &mut self,
        choice: RecoveryChoice,
        deadline: Instant,
    ) -> Result<usize, Refusal> {
        if choice == RecoveryChoice::PutBack && !*self.zone.is_loaded.borrow() {
            let refusal =
                Refusal::new(RefusalKind::Conflict, "this host does not have the records");
            return Err(refusal.with_hint("Restore a backup, or add --accept-loss."));
        }
        self.store.replace_damaged().await.map_err(refusal)?;
        let served = self.zone.records().clone();
        let totals = served.totals;
        if served.serial.is_some() {
            let content = StoredContent::Whole(Box::new(served));
            let commit = ZoneCommit {
                content,
                is_recovery: true,
                restored_commits: None,
                totals,
                deadline,
            };
            self.commit(commit).await.map_err(refusal)?;
        }
        self.clear_error();
        Ok(totals.records)
    }

    /// Returns the served records, with the RRsets that a host without them has changed in `stored`
    /// since the loss.
    fn served_with_later_changes(&self, stored: &ZoneRecords) -> ZoneRecords {
        let mut records = self.zone.records().clone();
        let names = stored
            .iter()
            .filter_map(|(name, sets)| {
                let is_later = |set: &&DynamicRrset| {
                    set.origin.time > self.changed_at && set.origin.author != SEED_AUTHOR
                };
                let mut merged: Vec<_> = sets.iter().filter(is_later).cloned().collect();
                if merged.is_empty() {
                    return None;
                }
                // The sort is stable, so the later RRset of each type stays.
                merged.extend(records.rrsets(&name));
                merged.sort_by_key(DynamicRrset::rtype);
                merged.dedup_by_key(|set| set.rtype());
                let is_valid = validate(&merged, name == self.zone.apex).is_ok();
                Some((name, if is_valid { merged } else { sets }))
            })
            .collect();
        records.apply(&ZoneChange {
            names,
            serial: records.serial,
            serial_base: records.serial_base,
        });
        records
    }
}
