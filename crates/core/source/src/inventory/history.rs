//! Gives an inventory the items from before a reload or a restart.

use std::sync::Arc;

use portolan_memory::{GrowthBudget, NotEnoughMemory};
use portolan_runtime::Tasks;
use portolan_state::StateDirectory;
use portolan_table::LocalSource;

use super::Inventory;
use super::ledger::Tenure;
use crate::{Item, ItemStore, MemoryRefusal, StoredCopy};

/// The file for the items of one group, or for all items.
#[derive(Debug)]
pub(super) struct GroupStore {
    pub(super) group: Option<Arc<str>>,
    pub(super) store: ItemStore,
}

impl Inventory {
    /// Takes the items of the `predecessor`, and the stored ones for which that does not speak. From then on,
    /// the copies in `directory` are kept up to date.
    ///
    /// # Errors
    ///
    /// Fails if the predecessor's items do not fit into the memory twice.
    pub async fn take_over(
        &self,
        predecessor: Option<&Self>,
        directory: &StateDirectory,
        tasks: &Tasks,
    ) -> Result<(), NotEnoughMemory> {
        let predecessor = predecessor.filter(|predecessor| self.may_inherit(predecessor));
        if let Some(predecessor) = predecessor {
            self.inherit(predecessor)?;
            self.served().await;
        }

        let stores = self.stores(directory);
        let mut recalled: Option<StoredCopy> = None;
        for GroupStore { group, store } in &stores {
            let is_inherited = predecessor.is_some_and(|predecessor| {
                group.as_ref().is_none_or(|group| predecessor.covers(group))
            });
            if is_inherited {
                continue;
            }
            match store.try_read(self.0.settings.max_stored_days).await {
                Ok(Some(mut copy)) => {
                    if let Some(mut others) = recalled.take() {
                        copy.items.append(&mut others.items);
                        copy.day = copy.day.min(others.day);
                    }
                    recalled = Some(copy);
                }
                Ok(None) => {}
                Err(error) => self.note_unread(group.as_ref(), error),
            }
        }
        if let Some(copy) = recalled {
            self.recall(copy.items, copy.day);
        }
        if directory.path().is_some() {
            tasks.spawn_to_end(
                self.clone()
                    .keep_stored(stores, directory.clone(), tasks.clone()),
            );
        }
        Ok(())
    }

    /// Replaces the stored items, which are served from the end of the next edit on. They were last known to be
    /// right on `day`. An unspecified address in a row stands for those of [this
    /// host](crate::InventoryEdit::set_host_addresses).
    pub fn recall(&self, items: Vec<Item>, day: u64) {
        let mut state = self.0.state.lock();
        state.recalled = items.into_iter().map(|item| self.regrouped(item)).collect();
        state.confirmed_day = day;
        state.has_history = true;
    }

    /// Records that a copy is too large to read. An item with the name of its group stands for all of it.
    pub(super) fn note_unread(&self, group: Option<&Arc<str>>, error: NotEnoughMemory) {
        let settings = &self.0.settings;
        let group = group.map_or_else(|| settings.variant.as_str().into(), Arc::clone);
        self.0.state.lock().unrestored = settings.kinds.first().map(|kind| MemoryRefusal {
            source: LocalSource::new(kind, Arc::clone(&group), group),
            error,
        });
    }

    fn may_inherit(&self, predecessor: &Self) -> bool {
        // One that has had no edit yet knows no more than the stored copy.
        if *predecessor.0.edit_count.borrow() == 0 {
            return false;
        }
        let settings = &self.0.settings;
        settings.inherits_any_variant || predecessor.0.settings.variant == settings.variant
    }

    /// Serves the items of the inventory that this one replaces, in the layers at the same positions.
    pub(super) fn inherit(&self, predecessor: &Self) -> Result<(), NotEnoughMemory> {
        let previous = predecessor.0.state.lock();
        GrowthBudget::check(previous.ledger.bytes())?;
        let mut edit = self.edit();
        let state = &mut *edit.state;
        if let Some(addresses) = previous.ledger.host() {
            state.ledger.set_host(addresses);
        }
        for (mut item, tenure) in previous.ledger.lasting_items() {
            let mut layers = predecessor.0.layers.iter().zip(&self.0.layers);
            if self.covers(&item.source.group)
                && let Some((_, own)) = layers.find(|(old, _)| **old == item.layer)
            {
                item.layer = *own;
                let tenure = match tenure {
                    Tenure::Stored | Tenure::Kept => Tenure::Stored,
                    _ => Tenure::Inherited,
                };
                state.ledger.insert(self.regrouped(item), tenure);
            }
        }
        state.confirmed_day = previous.day();
        state.has_history = true;
        Ok(())
    }

    fn regrouped(&self, mut item: Item) -> Item {
        if let Some(group) = &self.0.settings.only_group {
            item.source.group = Arc::clone(group);
        }
        item
    }

    /// Returns whether its source may have items in a group.
    fn covers(&self, group: &Arc<str>) -> bool {
        let groups = &self.0.settings.separate_groups;
        groups.is_empty() || groups.contains(group)
    }

    pub(super) fn stores(&self, directory: &StateDirectory) -> Vec<GroupStore> {
        let settings = &self.0.settings;
        let store = |group: Option<&Arc<str>>| {
            let identity = [
                settings.directive,
                group.map_or("", |group| group),
                &settings.variant,
            ];
            GroupStore {
                group: group.cloned(),
                store: ItemStore::new(directory, &identity, settings.kinds, &self.0.layers),
            }
        };
        if settings.separate_groups.is_empty() {
            return vec![store(None)];
        }
        settings
            .separate_groups
            .iter()
            .map(Some)
            .map(store)
            .collect()
    }
}
