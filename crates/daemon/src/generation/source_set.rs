//! The sources of a generation.

use std::collections::HashMap;

use portolan_table::LayerId;

use crate::source::{Identity, Source};

/// Sources in the order in which they were added, indexed by identity and by layer.
#[derive(Default)]
pub(super) struct SourceSet {
    sources: Vec<Source>,
    by_identity: HashMap<Identity, usize>,
    by_layer: HashMap<LayerId, usize>,
}

impl SourceSet {
    pub(super) fn push(&mut self, source: Source) {
        let index = self.sources.len();
        self.by_identity.insert(source.identity().clone(), index);
        self.by_layer.insert(source.layer, index);
        self.sources.push(source);
    }

    pub(super) fn with_identity(&self, identity: &Identity) -> Option<&Source> {
        self.sources.get(*self.by_identity.get(identity)?)
    }

    pub(super) fn with_layer(&self, layer: LayerId) -> Option<&Source> {
        self.sources.get(*self.by_layer.get(&layer)?)
    }

    pub(super) fn all(&self) -> &[Source] {
        &self.sources
    }

    pub(super) fn into_vec(self) -> Vec<Source> {
        self.sources
    }
}
