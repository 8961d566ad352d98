//! The sources of a generation.

use std::collections::HashMap;

use portolan_table::TableLayerId;

use crate::source::{RecordSourceIdentity, RunningRecordSource};

/// The running record sources in the order in which they were added, indexed by identity and by
/// record table layer.
#[derive(Default)]
pub(super) struct RecordSourceSet {
    sources: Vec<RunningRecordSource>,
    by_identity: HashMap<RecordSourceIdentity, usize>,
    by_layer: HashMap<TableLayerId, usize>,
}

impl RecordSourceSet {
    pub(super) fn push(&mut self, source: RunningRecordSource) {
        let index = self.sources.len();
        self.by_identity.insert(source.identity().clone(), index);
        self.by_layer.insert(source.layer, index);
        self.sources.push(source);
    }

    pub(super) fn with_identity(
        &self,
        identity: &RecordSourceIdentity,
    ) -> Option<&RunningRecordSource> {
        self.sources.get(*self.by_identity.get(identity)?)
    }

    pub(super) fn with_layer(&self, layer: TableLayerId) -> Option<&RunningRecordSource> {
        self.sources.get(*self.by_layer.get(&layer)?)
    }

    pub(super) fn all(&self) -> &[RunningRecordSource] {
        &self.sources
    }

    pub(super) fn into_vec(self) -> Vec<RunningRecordSource> {
        self.sources
    }
}
