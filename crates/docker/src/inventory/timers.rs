//! What is due when time passes.

use std::time::Instant;

use super::ContainerInventory;
use super::actions::InventoryActions;
use super::emitter::default_addresses;

// === impl Inventory ===

impl ContainerInventory {
    /// When [`Inventory::handle_timeout`] is due.
    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        let alarm = self.deadlines.first().map(|(at, _)| *at);
        let others = [self.clashes.due(), self.refusals.due()];
        alarm.into_iter().chain(others.into_iter().flatten()).min()
    }

    /// When a list of services is due, because rows have lingered.
    pub(crate) fn services_due(&self) -> Option<Instant> {
        self.services.due()
    }

    /// Does what is due.
    pub(crate) fn handle_timeout(&mut self, now: Instant) -> InventoryActions {
        let mut actions = InventoryActions::default();
        while let Some((at, _)) = self.deadlines.first() {
            if *at > now {
                break;
            }
            let Some((_, id)) = self.deadlines.pop_first() else {
                break;
            };
            self.reconcile(&id, now, &mut actions);
        }
        self.retry_refused(now, &mut actions);
        if let Some(derived) = &self.config.derived {
            let containers = self.containers.values().map(|container| {
                let own = container.addresses.as_deref();
                let records = container.records.as_ref();
                let addresses = records
                    .map(|records| default_addresses(records, own, &self.config, &self.host_ips));
                (&**container, addresses.unwrap_or_default())
            });
            self.clashes.find(now, derived, containers);
        }
        actions
    }
}
