//! Reports objects to the inventory, and decides when the items from before a restart or a reload go.

use portolan_source::Item;
use portolan_table::LocalSource;

use super::KubernetesTask;
use crate::client::WatchHandle;

impl KubernetesTask {
    /// Reports the changed objects, and drops the earlier items that a list has not confirmed.
    pub(super) fn report_items(&mut self) {
        let has_earlier = self.handle.inventory.has_earlier(|_| true);
        // A route that is listed before its Gateway has no names yet, and must not replace its earlier item.
        let pending_kinds = self
            .pending
            .iter()
            .fold(0, |kinds, (watch, _)| kinds | watch.kind.bit());
        let ready = self.unreported.extract_if(.., |_, (_, needs)| {
            !has_earlier || *needs & pending_kinds == 0
        });

        let mut edit = self.handle.inventory.edit();
        for (source, (rows, _)) in ready {
            if rows.is_empty() {
                edit.remove(self.layer, source);
            } else {
                edit.put(Item::new(source, self.layer, rows));
            }
        }
        if has_earlier {
            edit.forget_earlier(|item| {
                let is_unlisted = self
                    .pending
                    .iter()
                    .any(|(watch, _)| self.supplies(watch, item));
                !is_unlisted && !self.unreported.contains_key(item)
            });
        }
    }

    /// Drops what the predecessor had of kinds, namespaces and zones that this directive does not have.
    pub(super) fn forget_excluded_items(&self) {
        let mut edit = self.handle.inventory.edit();
        edit.forget_earlier(|item| !self.watches.iter().any(|watch| self.supplies(watch, item)));
        edit.forget_earlier_names(|name| !self.handle.config().covers(name));
    }

    /// Returns whether the directive would get `item` from `watch`.
    fn supplies(&self, watch: &WatchHandle, item: &LocalSource) -> bool {
        self.handle.config().kinds().contains(&watch.kind)
            && item.name.starts_with(&watch.item_prefix)
    }
}
