//! Decides when the names of a stopped container end.
//!
//! An engine that shuts down reports its containers as stopped, and keeps the event stream open
//! until the slowest has exited. Only a request shows that it is gone. So names end when their linger
//! time is over and the engine has responded since: to an inspection of the container, or if that
//! fails, to a request for the list.

use std::sync::Arc;
use std::time::{Duration, Instant};

use portolan_table::HoldReason;

use super::ContainerInventory;
use super::actions::ContainerInventoryActions;
use super::limits::MAX_LINGER;
use crate::facts::ContainerId;

/// A time during which the engine did not respond.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EngineAbsence {
    pub(crate) since: Instant,
    /// Whether a request has failed or the socket was gone. If not, a proxy may only have closed an
    /// idle connection.
    pub(crate) has_failed: bool,
}

impl ContainerInventory {
    /// Records that the engine has sent a list, and ends the names that only waited for that.
    pub(crate) fn handle_list_response(
        &mut self,
        now: Instant,
        actions: &mut ContainerInventoryActions,
    ) {
        self.responded_at = Some(now);
        for id in std::mem::take(&mut self.overdue) {
            self.reconcile(&id, now, actions);
        }
    }

    /// Gives stopped containers and services time to start, because the engine is back. After a mere
    /// reconnect their linger times only resume, or frequent reconnects would keep them from ending.
    pub(crate) fn handle_reconnect(&mut self, absence: EngineAbsence, now: Instant) {
        let (gap, linger) = (now.saturating_duration_since(absence.since), self.linger());
        let postpone = |until: Instant| match absence.has_failed || until <= absence.since {
            true => now + linger,
            false => until + gap,
        };
        for (id, container) in &mut self.containers {
            if let Some(until) = container.served.as_mut().and_then(|it| it.until.as_mut()) {
                self.deadlines.remove(&(*until, Arc::clone(id)));
                *until = postpone(*until);
                self.deadlines.insert((*until, Arc::clone(id)));
            }
        }
        self.services.postpone(postpone);
    }

    /// Starts the linger time of a stopped container if necessary, and starts it again while a
    /// replacement is pending. Returns why its names stay, or `None` if they do not.
    pub(super) fn hold_reason(&mut self, id: &ContainerId, now: Instant) -> Option<HoldReason> {
        let linger = self.linger();
        let container = self.containers.get_mut(id)?;
        let may_be_replaced = container.is_kept_restarting(&self.config);
        let served = container.served.as_mut()?;
        let mut until = *served.until.get_or_insert(now + linger);
        let mut reason = served.hold.unwrap_or(HoldReason::Stopped);
        let names = container
            .records
            .iter()
            .flat_map(|records| records.names().iter());
        if until <= now
            && may_be_replaced
            && self.replacements.has_one_for(&container.name, names, now)
        {
            (until, reason) = (now + linger, HoldReason::Replacement);
            served.until = Some(until);
        }
        if until > now {
            self.deadlines.insert((until, Arc::clone(id)));
        } else if linger.is_zero() || self.responded_at.is_some_and(|at| at >= until) {
            return None;
        } else {
            self.overdue.insert(Arc::clone(id));
        }
        Some(reason)
    }

    pub(crate) fn linger(&self) -> Duration {
        self.config.settings.linger.min(MAX_LINGER)
    }
}
