//! The sources of a generation.

use std::collections::HashMap;

use portolan_table::LayerId;

use crate::source::{RunningSource, SourceIdentity};

/// The running record sources in the order in which they were added, indexed by identity and by
/// record table layer.
#[derive(Default)]
pub(super) struct SourceSet {
    sources: Vec<RunningSource>,
    by_identity: HashMap<SourceIdentity, usize>,
    by_layer: HashMap<LayerId, usize>,
}

impl SourceSet {
    pub(super) fn push(&mut self, source: RunningSource) {
        let index = self.sources.len();
        self.by_identity.insert(source.identity().clone(), index);
        self.by_layer.insert(source.layer, index);
        self.sources.push(source);
    }

    pub(super) fn with_identity(&self, identity: &SourceIdentity) -> Option<&RunningSource> {
        self.sources.get(*self.by_identity.get(identity)?)
    }

    pub(super) fn with_layer(&self, layer: LayerId) -> Option<&RunningSource> {
        self.sources.get(*self.by_layer.get(&layer)?)
    }

    pub(super) fn all(&self) -> &[RunningSource] {
        &self.sources
    }

    pub(super) fn into_vec(self) -> Vec<RunningSource> {
        self.sources
    }
}
