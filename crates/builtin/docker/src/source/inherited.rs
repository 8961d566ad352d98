//! Keeps an engine's names across a reload that replaces its watcher, and across a restart.
//!
//! The new watcher knows no container until the engine sends a list, which an engine that is away
//! does not. Meanwhile it serves the rows of the previous watcher, or those from the
//! [store](crate::source::store).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use portolan_table::{HoldReason, RecordRow, RecordSource, SourceRecordsUpdate, TableLayerId};
use serde::{Deserialize, Serialize};

use crate::config::DockerConfig;
use crate::facts::{ContainerId, ObservedContainer};
use crate::inventory::ContainerInventory;

/// The rows that a watcher has served, for the watcher that replaces it.
#[derive(Clone, Debug, Default)]
pub struct InheritedRows {
    pub(crate) rows: RowsBySource,
    /// Whether the rows come from the store. Their containers may have stopped long ago, so they do
    /// not linger.
    is_stored: bool,
    /// The containers that the engine no longer lists, whose rows linger.
    stopped: BTreeSet<ContainerId>,
    /// The time at which the remaining rows end, once the engine has sent its list.
    until: Option<Instant>,
}

/// The rows of each container or service in each layer.
pub(crate) type RowsBySource = BTreeMap<(RowKind, RecordSource), Vec<RecordRow>>;

/// The layer of a row, in terms that stay the same across a reload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum RowKind {
    Explicit,
    Derived,
}

impl InheritedRows {
    /// Returns these rows together with the `current` ones of a watcher with `config`.
    pub(crate) fn with(&self, current: Vec<SourceRecordsUpdate>, config: &DockerConfig) -> Self {
        let mut rows = self.rows.clone();
        for change in current.into_iter().filter(|it| !it.rows.is_empty()) {
            rows.insert(
                (RowKind::of(change.layer, config), change.source),
                change.rows,
            );
        }
        Self {
            is_stored: self.is_stored && rows == self.rows,
            rows,
            ..Self::default()
        }
    }

    /// Replaces the rows with `stored` ones. The sources that are left out get withdrawn.
    pub(crate) fn restore(&mut self, stored: RowsBySource) {
        self.rows.values_mut().for_each(Vec::clear);
        self.rows.extend(stored);
        self.is_stored = true;
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// Returns the time at which [`InheritedRows::settle`] must be called, if any.
    pub(crate) fn due(&self) -> Option<Instant> {
        self.until
    }

    /// Returns the changes that put the rows into the table.
    pub(crate) fn serve(&self, config: &DockerConfig) -> Vec<SourceRecordsUpdate> {
        let changes = self.rows.iter();
        changes
            .filter_map(|(key, rows)| change(key, rows.clone(), config))
            .collect()
    }

    /// Forgets the rows that the watcher's own `changes` replace.
    pub(crate) fn forget(&mut self, changes: &[SourceRecordsUpdate], config: &DockerConfig) {
        if self.rows.is_empty() {
            return;
        }
        for change in changes {
            self.rows
                .remove(&(RowKind::of(change.layer, config), change.source.clone()));
        }
    }

    /// Notes which of the containers do not run according to the engine's first list.
    pub(crate) fn handle_list(&mut self, list: &[ObservedContainer]) {
        if self.is_stored || self.until.is_some() {
            return;
        }
        self.stopped = self
            .rows
            .keys()
            .filter_map(|(_, source)| container_id(source))
            .cloned()
            .collect();
        for observed in list.iter().filter(|observed| observed.is_alive()) {
            self.stopped.remove(&observed.id);
        }
    }

    /// Returns the changes that end the first sync, or a linger time after it. The rows of a container
    /// are held for one linger time if it has stopped, and while its replacement is pending.
    pub(crate) fn settle(
        &mut self,
        inventory: &ContainerInventory,
        config: &DockerConfig,
        now: Instant,
    ) -> Vec<SourceRecordsUpdate> {
        let (stopped, linger) = (std::mem::take(&mut self.stopped), inventory.linger());
        for ((_, source), rows) in &mut self.rows {
            let names = rows.iter().map(|row| row.owner.clone());
            let reason = match source {
                _ if linger.is_zero() => None,
                RecordSource::Container { id, .. } if stopped.contains(id) => {
                    Some(HoldReason::Stopped)
                }
                RecordSource::Container { name, .. }
                    if inventory.replacements.has_one_for(name, names, now) =>
                {
                    Some(HoldReason::Replacement)
                }
                _ => None,
            };
            let mark = |row: RecordRow| match reason? {
                _ if config.settings.is_linger_explicit => Some(row.standby()),
                reason => Some(row.held(reason)),
            };
            *rows = rows.drain(..).filter_map(mark).collect();
        }
        let changes = self.serve(config);
        self.rows.retain(|_, rows| !rows.is_empty());
        self.until = (!self.rows.is_empty()).then(|| now + linger);
        changes
    }
}

impl RowKind {
    fn of(layer: TableLayerId, config: &DockerConfig) -> Self {
        match layer == config.layer {
            true => Self::Explicit,
            false => Self::Derived,
        }
    }
}

/// Returns the change that sets the rows of a source, or `None` if `config` lacks their layer.
fn change(
    (kind, source): &(RowKind, RecordSource),
    rows: Vec<RecordRow>,
    config: &DockerConfig,
) -> Option<SourceRecordsUpdate> {
    let layer = match kind {
        RowKind::Explicit => config.layer,
        RowKind::Derived => config.derived.as_ref()?.layer,
    };
    let source = source.clone();
    Some(SourceRecordsUpdate {
        layer,
        source,
        rows,
    })
}

fn container_id(source: &RecordSource) -> Option<&ContainerId> {
    match source {
        RecordSource::Container { id, .. } => Some(id),
        _ => None,
    }
}
