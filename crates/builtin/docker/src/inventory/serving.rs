//! Reconciles a container's rows in the record table with its tracked state.

use std::sync::Arc;
use std::time::Instant;

use portolan_table::HoldReason;

use super::ContainerInventory;
use super::actions::{ContainerInventoryActions, NameChangeNotice};
use super::container::ServedContainer;
use super::emitter::{ContainerRecordEmitter, default_addresses};
use crate::facts::{ContainerId, ProcessState};

/// Maximum number of a renamed container's previous names that are still served at the same time.
pub(super) const MAX_FORMER_NAMES: usize = 8;

impl ContainerInventory {
    /// Reconciles a container's DNS records with its state, requests missing information from the
    /// engine, and forgets the container once it is irrelevant.
    pub(super) fn reconcile(
        &mut self,
        id: &ContainerId,
        now: Instant,
        actions: &mut ContainerInventoryActions,
    ) {
        // Use the stored `Arc` of the ID, because it goes into the table.
        let Some((id, _)) = self.containers.get_key_value(id) else {
            return;
        };
        let id = &Arc::clone(id);
        let Some(container) = self.containers.get_mut(id) else {
            return;
        };
        self.overdue.remove(id);
        let may_clash = container.project.is_some();
        let change_count = actions.changes.len();
        let was_active = container.served.as_ref().is_some_and(|it| !it.is_standby);
        let goes_on_standby = was_active && container.process != ProcessState::Running;
        let is_eligible = container.is_eligible(&self.config);
        if container.process == ProcessState::Running && (is_eligible || container.has_no_rows()) {
            self.replacements.forget(id);
        }
        if (!is_eligible || goes_on_standby)
            && let Some(reason) = self.hold_reason(id, now)
        {
            self.hold(id, reason, actions);
        } else if is_eligible {
            self.serve(id, actions);
        } else {
            self.withdraw(id, actions);
        }
        self.expire_former_names(id, now, actions);
        self.update_claim(id, actions);
        if may_clash && actions.changes.len() > change_count {
            self.clashes.note_change(now);
        }
        let Some(container) = self.containers.get_mut(id) else {
            return;
        };
        let has_left = container.served.as_ref().is_some_and(|it| it.is_standby);
        let left = container.own_addresses().filter(|_| has_left);
        self.released_addresses.note(id, left);
        if container.uses_host() {
            self.host_users.insert(Arc::clone(id));
        } else {
            self.host_users.remove(id);
        }
        let matters =
            container.process == ProcessState::Running || container.lacks_kept_names(&self.config);
        // A container that needed an inspection stays tracked, so that it is inspected only once.
        let is_over = container.has_no_rows() && !self.config.needs_details();
        if container.served.is_none() && (!matters || is_over && !container.may_reuse_address) {
            self.containers.remove(id);
            self.faulty.remove(id);
            self.unused_networks.forget(id);
            return;
        }
        let is_overdue = self.overdue.contains(id);
        actions.relist |= is_overdue && container.inspection.has_failed();
        container.inspect_if_needed(id, &self.config, is_overdue, now, actions);
        if container.fault(id).is_some() {
            self.faulty.insert(Arc::clone(id));
        } else {
            self.faulty.remove(id);
        }
    }

    /// Emits a container's DNS records under its current container name.
    fn serve(&mut self, id: &ContainerId, actions: &mut ContainerInventoryActions) {
        let Some(container) = self.containers.get_mut(id) else {
            return;
        };
        let Some(records) = &container.records else {
            return;
        };
        let addresses = default_addresses(
            records,
            container.addresses.as_deref(),
            &self.config,
            &self.host_ips,
        );
        let emitter = ContainerRecordEmitter::for_container(id, &self.config, addresses)
            .with_placement(
                self.second
                    .placement(container.ports.as_ref(), &self.host_ips),
            );
        let name = Arc::clone(&container.name);
        let was_standby = container.served.as_ref().is_some_and(|it| it.is_standby);
        let is_standby = container.process != ProcessState::Running
            || was_standby && container.lacks_address(&self.config);
        let awaits_address =
            container.process == ProcessState::Running && container.lacks_address(&self.config);
        let (mut replaces, mut hold) = (false, None);
        match &mut container.served {
            Some(served) => {
                if let Some(at) = served.until.take() {
                    self.deadlines.remove(&(at, Arc::clone(id)));
                }
                served.is_standby = is_standby;
                // Rows stay held until the address of a restarted container is known.
                let was_held = served.hold.take_if(|_| !awaits_address).is_some();
                hold = served.hold;
                replaces = std::mem::take(&mut served.is_outdated) || was_held;
                if served.name != name {
                    let old = std::mem::replace(&mut served.name, name);
                    // Derived names of the previous container name linger under that name.
                    served.former.retain(|former| former.name != served.name);
                    let lingers = served.former.iter().any(|former| former.name == old);
                    emitter.withdraw(&old, !lingers, actions);
                } else if was_standby == is_standby && !replaces {
                    return;
                }
            }
            None => {
                container.served = Some(ServedContainer {
                    name: Arc::clone(&name),
                    is_standby,
                    hold: None,
                    is_outdated: false,
                    until: None,
                    former: Vec::new(),
                });
                let hostnames = records.names().clone();
                self.served_count += 1;
                self.name_count += hostnames.len();
                if hostnames.len() > 0 {
                    actions
                        .notices
                        .push(NameChangeNotice::Started { name, hostnames });
                }
            }
        }
        let mut emitted = ContainerInventoryActions::default();
        emitter
            .with_hold(hold)
            .emit(&container.name, records, is_standby, &mut emitted);
        // The container may have no names in one of the layers.
        emitted
            .changes
            .retain(|change| replaces || !change.rows.is_empty());
        actions.changes.append(&mut emitted.changes);
        actions.desired.append(&mut emitted.desired);
    }

    /// Holds the rows of a container, unless `linger` is explicit. Those that point to its own address go on
    /// standby when it exits, because the engine may reassign the address.
    fn hold(
        &mut self,
        id: &ContainerId,
        reason: HoldReason,
        actions: &mut ContainerInventoryActions,
    ) {
        let Some(container) = self.containers.get_mut(id) else {
            return;
        };
        let has_left =
            container.process != ProcessState::Running && container.own_addresses().is_some();
        let Some(served) = &mut container.served else {
            return;
        };
        let hold = (!self.config.settings.is_linger_explicit).then_some(reason);
        let marks = (served.is_standby || has_left, hold);
        if marks != (served.is_standby, served.hold) {
            (served.is_standby, served.hold) = marks;
            self.emit_again(id, &self.containers[id], actions);
        }
    }

    /// Withdraws the DNS names derived from a container's previous names once their grace period
    /// (`linger`) is over.
    fn expire_former_names(
        &mut self,
        id: &ContainerId,
        now: Instant,
        actions: &mut ContainerInventoryActions,
    ) {
        let container = self.containers.get_mut(id);
        let Some(served) = container.and_then(|container| container.served.as_mut()) else {
            return;
        };
        let emitter = ContainerRecordEmitter::for_container(id, &self.config, &self.host_ips);
        let excess = served.former.len().saturating_sub(MAX_FORMER_NAMES);
        let mut at = 0;
        served.former.retain(|former| {
            at += 1;
            let stays = former.until > now && at > excess;
            if stays {
                self.deadlines.insert((former.until, Arc::clone(id)));
            } else {
                emitter.withdraw_derived(&former.name, actions);
            }
            stays
        });
    }

    /// Withdraws all records of a container.
    pub(super) fn withdraw(&mut self, id: &ContainerId, actions: &mut ContainerInventoryActions) {
        let Some(container) = self.containers.get_mut(id) else {
            return;
        };
        let Some(served) = container.served.take() else {
            return;
        };
        if let Some(until) = served.until {
            self.deadlines.remove(&(until, Arc::clone(id)));
        }
        let emitter = ContainerRecordEmitter::for_container(id, &self.config, &self.host_ips);
        for former in &served.former {
            emitter.withdraw_derived(&former.name, actions);
        }
        emitter.withdraw(&served.name, true, actions);
        self.served_count -= 1;
        if let Some(records) = &container.records {
            let hostnames = records.names().clone();
            self.name_count -= hostnames.len();
            let name = Arc::clone(&container.name);
            if hostnames.len() > 0 {
                actions
                    .notices
                    .push(NameChangeNotice::Stopped { name, hostnames });
            }
        }
    }
}
