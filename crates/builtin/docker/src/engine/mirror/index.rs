//! Finds the containers whose inspection needs attention, without a search through all of them.

use std::collections::BTreeSet;

use super::MirrorNeeds;
use super::container::{InspectionState, MirroredContainer};
use crate::facts::{ContainerId, set_membership};

/// The IDs of the containers of the mirror that are in certain states.
#[derive(Debug, Default)]
pub(super) struct MirrorIndex {
    pub(super) deferred: BTreeSet<ContainerId>,
    /// The containers with an inspection in flight that a name may wait for.
    pub(super) urgent: BTreeSet<ContainerId>,
    /// The stopped containers whose ports are still to be inspected.
    pub(super) lacking_bindings: BTreeSet<ContainerId>,
}

impl MirrorIndex {
    pub(super) fn update(&mut self, container: &MirroredContainer, needs: MirrorNeeds) {
        let id = &container.facts.id;
        let lacks_bindings = container.lacks_bindings(&container.facts, needs);
        set_membership(
            &mut self.deferred,
            id,
            container.inspection == InspectionState::Deferred,
        );
        set_membership(&mut self.urgent, id, container.inspection.is_urgent());
        set_membership(&mut self.lacking_bindings, id, lacks_bindings);
    }

    pub(super) fn remove(&mut self, id: &str) {
        self.deferred.remove(id);
        self.urgent.remove(id);
        self.lacking_bindings.remove(id);
    }
}
