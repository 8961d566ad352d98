//! Keeps the cache of images in step with the verdicts, and takes in the inspections of images.

use std::sync::Arc;
use std::time::Instant;

use super::ContainerInventory;
use super::actions::ContainerInventoryActions;
use crate::engine::mirror::MirrorUpdate;
use crate::facts::ContainerFacts;
use crate::facts::image::{
    ImageDefaults, ImageId, ImageInspectResult, ImageStatus, ImageUnavailable,
};
use crate::verdict::Verdict;
use crate::verdict::origin::LabelOrigin;

impl ContainerInventory {
    /// Applies the result of an image's inspection, and judges its containers again.
    pub(crate) fn handle_image(
        &mut self,
        id: &ImageId,
        result: ImageInspectResult,
        now: Instant,
    ) -> ContainerInventoryActions {
        let update = MirrorUpdate {
            changed: self.images.handle_result(id, result, now),
            ..MirrorUpdate::default()
        };
        let actions = self.judge_changed(update, now);
        self.review_networks();
        actions
    }

    /// Returns whether a name may wait for an inspection of a container, or the first one of an image.
    pub(crate) fn is_inspecting(&self) -> bool {
        self.mirror.is_inspecting() || self.images.is_inspecting()
    }

    /// Returns the name of a container whose labels count although its image is unknown, and the cause.
    pub(crate) fn first_unchecked(&self) -> Option<(&str, ImageUnavailable)> {
        let verdict = self.verdicts.get(self.index.unchecked.first()?)?;
        match verdict.origin {
            LabelOrigin::Unchecked(cause) => Some((&verdict.name, cause)),
            _ => None,
        }
    }

    /// Returns what is known about the image of a container whose verdict was `last`. For a recreated
    /// one, that includes what it has from earlier images.
    pub(super) fn image_status(
        &self,
        facts: &ContainerFacts,
        last: &Verdict,
    ) -> Option<ImageStatus> {
        let status = self.images.status(facts)?;
        let recreated = &self.config.recreated;
        let mut copied = recreated.copied_to(&facts.id);
        if copied.is_none() && is_unseen(last) {
            copied = recreated.waiting_for(&facts.name);
        }
        Some(match (status, copied) {
            (ImageStatus::Known(image), Some(copied)) => {
                ImageStatus::Known(Arc::new(image.union(&copied)))
            }
            (status, _) => status,
        })
    }

    /// Notes the creation, the rename or the removal that lies between two verdicts.
    pub(super) fn follow_recreation(&self, before: &Verdict, next: &Verdict) {
        let recreated = &self.config.recreated;
        let Some(facts) = next.container_facts() else {
            if before.container_facts().is_some() {
                recreated.note_removal(&before.id, &before.name);
            }
            return;
        };
        if is_unseen(before) {
            recreated.note_creation(&next.id, &next.name);
        } else if before.name != next.name {
            recreated.note_rename(&before.name, &next.name, || self.inherited(facts, next));
        }
    }

    /// Returns the labels and variables that a container is known to have from images.
    fn inherited(&self, facts: &ContainerFacts, verdict: &Verdict) -> ImageDefaults {
        match (self.image_status(facts, verdict), facts.naming_inputs()) {
            (Some(ImageStatus::Known(image)), Some(inputs)) => image.inherited_by(inputs),
            _ => self
                .config
                .recreated
                .copied_to(&facts.id)
                .unwrap_or_default(),
        }
    }

    /// Requests what the `next` verdict lacks about its image, and releases the image of the one `before`.
    pub(super) fn follow_image(
        &mut self,
        before: &Verdict,
        next: &Verdict,
        now: Instant,
        actions: &mut ContainerInventoryActions,
    ) {
        let needed = next.needed_image();
        if needed.is_none() && next.origin.awaits_image() {
            let update = self.mirror.request_image_id(&next.id, now);
            actions.inspect.extend(update.inspect);
        }
        if before.needed_image() == needed {
            return;
        }
        self.release_image(before);
        if let Some(image) = needed {
            self.images.add_container(image, &next.id);
        }
    }

    /// Lets the cache forget the image of a verdict that is replaced or dropped.
    pub(super) fn release_image(&mut self, verdict: &Verdict) {
        if let Some(image) = verdict.needed_image() {
            self.images.remove_container(image, &verdict.id);
        }
    }
}

/// Returns whether the engine has yet to tell the name of a verdict's container.
fn is_unseen(verdict: &Verdict) -> bool {
    verdict.facts.is_none() || verdict.name.is_empty()
}
