//! Brings the rows of a container in line with what is known of it.

use std::sync::Arc;
use std::time::Instant;

use super::Inventory;
use super::actions::Actions;
use super::actions::Notice;
use super::bounds::MAX_LINGER;
use super::container::Served;
use super::teller::Teller;
use super::teller::points_to;
use crate::model::Id;
use crate::model::Process;

/// How many of the names that a container had before linger at a time.
pub(super) const MAX_FORMER: usize = 8;

// === impl Inventory ===

impl Inventory {
    /// Brings what is served in line with what should be, asks for what is
    /// not known, and forgets a container that matters no more.
    pub(super) fn settle(&mut self, id: &Id, now: Instant, actions: &mut Actions) {
        // The id that is kept, as it goes into the table.
        let Some((id, _)) = self.containers.get_key_value(id) else {
            return;
        };
        let id = &Arc::clone(id);
        let Some(container) = self.containers.get_mut(id) else {
            return;
        };
        let may_clash = container.project.is_some();
        let change_count = actions.changes.len();
        let was_active = container.served.as_ref().is_some_and(|it| !it.is_standby);
        let goes_on_standby = was_active && container.process != Process::Running;
        if !container.is_eligible(&self.config) {
            self.retire(id, now, actions);
        } else if goes_on_standby && self.lingers(id, now) {
            self.step_back(id, actions);
        } else {
            self.serve(id, actions);
        }
        self.forget_former(id, now, actions);
        if may_clash && actions.changes.len() > change_count {
            self.clashes.note_change(now);
        }
        let Some(container) = self.containers.get_mut(id) else {
            return;
        };
        let has_left = container.served.as_ref().is_some_and(|it| it.is_standby);
        let has_left = has_left && container.has_own_target(&self.config);
        let left = container.addresses.as_ref().filter(|_| has_left);
        self.vacant.note(id, left);
        if container.uses_host() {
            self.host_users.insert(Arc::clone(id));
        } else {
            self.host_users.remove(id);
        }
        let matters =
            container.process == Process::Running || container.lacks_kept_names(&self.config);
        // An inspection is asked for once, whatever it says.
        let is_over = container.has_no_rows() && !self.config.needs_details();
        if container.served.is_none() && (!matters || is_over && !container.may_replace) {
            self.containers.remove(id);
            self.troubled.remove(id);
            self.unseen.forget(id);
            return;
        }
        container.ask(id, &self.config, now, actions);
        if container.fault(id).is_some() {
            self.troubled.insert(Arc::clone(id));
        } else {
            self.troubled.remove(id);
        }
    }

    /// Serves a container, under its present name.
    fn serve(&mut self, id: &Id, actions: &mut Actions) {
        let Some(container) = self.containers.get_mut(id) else {
            return;
        };
        let Some(records) = &container.records else {
            return;
        };
        let addresses = points_to(
            records,
            container.addresses.as_deref(),
            &self.config,
            &self.host_ips,
        );
        let teller = Teller::of_container(id, &self.config, addresses);
        let name = Arc::clone(&container.name);
        let was_standby = container.served.as_ref().is_some_and(|it| it.is_standby);
        let is_standby = container.process != Process::Running
            || was_standby && container.lacks_address(&self.config);
        let mut replaces = false;
        match &mut container.served {
            Some(served) => {
                if let Some(at) = served.until.take() {
                    self.alarms.remove(&(at, Arc::clone(id)));
                }
                served.is_standby = is_standby;
                replaces = std::mem::take(&mut served.is_outdated);
                if served.name != name {
                    let old = std::mem::replace(&mut served.name, name);
                    // What it was called before lingers under that name.
                    served.former.retain(|former| former.name != served.name);
                    let lingers = served.former.iter().any(|former| former.name == old);
                    teller.withdraw(&old, !lingers, actions);
                } else if was_standby == is_standby && !replaces {
                    return;
                }
            }
            None => {
                container.served = Some(Served {
                    name: Arc::clone(&name),
                    is_standby,
                    is_outdated: false,
                    until: None,
                    former: Vec::new(),
                });
                let hostnames = records.names().clone();
                self.served_count += 1;
                self.name_count += hostnames.len();
                if hostnames.len() > 0 {
                    actions.notices.push(Notice::Started { name, hostnames });
                }
            }
        }
        let mut told = Actions::default();
        teller.tell(&container.name, records, is_standby, &mut told);
        // A host without an address may get one yet.
        told.changes
            .retain(|change| replaces || !change.rows.is_empty());
        actions.changes.append(&mut told.changes);
        actions.wishes.append(&mut told.wishes);
    }

    /// Puts rows with the own address of a container on standby as soon as its process has
    /// ended: its engine may give the address to another container, and whoever was made in
    /// its place has its names alone.
    fn step_back(&mut self, id: &Id, actions: &mut Actions) {
        let Some(container) = self.containers.get_mut(id) else {
            return;
        };
        let has_gone =
            container.process != Process::Running && container.has_own_target(&self.config);
        if let (Some(served), Some(records), true) =
            (&mut container.served, &container.records, has_gone)
            && !std::mem::replace(&mut served.is_standby, true)
        {
            let own = container.addresses.as_deref();
            let addresses = points_to(records, own, &self.config, &self.host_ips);
            let teller = Teller::of_container(id, &self.config, addresses);
            teller.tell(&served.name, records, true, actions);
        }
    }

    /// Withdraws what a container was called before, once that has lingered.
    fn forget_former(&mut self, id: &Id, now: Instant, actions: &mut Actions) {
        let container = self.containers.get_mut(id);
        let Some(served) = container.and_then(|container| container.served.as_mut()) else {
            return;
        };
        let teller = Teller::of_container(id, &self.config, &self.host_ips);
        let excess = served.former.len().saturating_sub(MAX_FORMER);
        let mut at = 0;
        served.former.retain(|former| {
            at += 1;
            let stays = former.until > now && at > excess;
            if stays {
                self.alarms.insert((former.until, Arc::clone(id)));
            } else {
                teller.withdraw_derived(&former.name, actions);
            }
            stays
        });
    }

    /// Whether the rows of a container that has lost its process stay as they are for
    /// now.
    fn lingers(&mut self, id: &Id, now: Instant) -> bool {
        let container = self.containers.get_mut(id);
        let Some(served) = container.and_then(|container| container.served.as_mut()) else {
            return false;
        };
        let linger = self.config.linger.min(MAX_LINGER);
        let until = *served.until.get_or_insert(now + linger);
        let lingers = until > now;
        if lingers {
            self.alarms.insert((until, Arc::clone(id)));
        }
        lingers
    }

    /// Lets a container's rows linger, and withdraws them once that is over.
    fn retire(&mut self, id: &Id, now: Instant, actions: &mut Actions) {
        if self.lingers(id, now) {
            self.step_back(id, actions);
            return;
        }
        let Some(container) = self.containers.get_mut(id) else {
            return;
        };
        let Some(served) = container.served.take() else {
            return;
        };
        let teller = Teller::of_container(id, &self.config, &self.host_ips);
        for former in &served.former {
            teller.withdraw_derived(&former.name, actions);
        }
        teller.withdraw(&served.name, true, actions);
        self.served_count -= 1;
        if let Some(records) = &container.records {
            let hostnames = records.names().clone();
            self.name_count -= hostnames.len();
            let name = Arc::clone(&container.name);
            if hostnames.len() > 0 {
                actions.notices.push(Notice::Stopped { name, hostnames });
            }
        }
    }
}
