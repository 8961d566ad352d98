//! The inventory's timers: linger times, retries and clash detection.

use std::time::Instant;

use super::ContainerInventory;
use super::actions::ContainerInventoryActions;
use super::emitter::default_addresses;
use super::placement::Placement;

impl ContainerInventory {
    /// Returns the time at which [`ContainerInventory::handle_timeout`] must be called next.
    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        let alarm = self.deadlines.first().map(|(at, _)| *at);
        let others = [self.clashes.due(), self.refusals.due()];
        alarm.into_iter().chain(others.into_iter().flatten()).min()
    }

    /// Returns the time at which a stopped service's records expire and a new service list is
    /// needed, if any.
    pub(crate) fn services_due(&self) -> Option<Instant> {
        self.services.due()
    }

    /// Handles all expired timers and returns the resulting actions.
    pub(crate) fn handle_timeout(&mut self, now: Instant) -> ContainerInventoryActions {
        let mut actions = ContainerInventoryActions::default();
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
                match self
                    .second
                    .placement(container.ports.as_ref(), &self.host_ips)
                {
                    Placement::At(second) => (&**container, second),
                    Placement::Own(own) => (&**container, own.to_vec()),
                    _ => (&**container, addresses.unwrap_or_default().to_vec()),
                }
            });
            self.clashes.find(now, derived, containers);
        }
        actions
    }
}
