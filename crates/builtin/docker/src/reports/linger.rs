//! Says for `explain` why a container still has names that it no longer earns, and what follows.

use std::time::{Duration, Instant};

use portolan_table::HoldReason;

use crate::facts::ProcessState;
use crate::snapshot::EngineSnapshot;
use crate::verdict::state::Entitlement;
use crate::verdict::{Reason, Verdict, hold};

/// The situation of a container or service during its linger time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Linger {
    /// It has stopped, and its names end after this time.
    Stopped(Duration),
    /// It fails its health check, and its names end after this time.
    Unhealthy(Duration),
    /// The engine is restarting it, so its names stay.
    Restarting,
    /// Its replacement is about to start, so its names stay.
    AwaitsReplacement,
    /// It has stopped, and its names stay because of `linger until-removed`.
    UntilRemoved,
}

impl EngineSnapshot {
    /// Returns the situation of the container or service `id`, if its linger time is running. That
    /// time does not run while the engine is away.
    pub fn linger(&self, id: &str, now: Instant) -> Option<Linger> {
        let verdict = self.verdicts.iter().find(|verdict| *verdict.id == *id)?;
        let hold = verdict.hold()?;
        if self.is_away || hold.reason != HoldReason::Stopped || hold.until <= now {
            return None;
        }
        let left = hold.until - now;
        match (verdict.entitlement, verdict.reason) {
            (Entitlement::MayReturn, _) if verdict.process() == ProcessState::Restarting => {
                Some(Linger::Restarting)
            }
            (Entitlement::MayReturn, _) => Some(Linger::UntilRemoved),
            (Entitlement::Lost, _) if self.awaits_replacement(verdict, now) => {
                Some(Linger::AwaitsReplacement)
            }
            (Entitlement::Lost, Reason::Unhealthy) => Some(Linger::Unhealthy(left)),
            (Entitlement::Lost, Reason::NotRunning) => Some(Linger::Stopped(left)),
            _ => None,
        }
    }

    fn awaits_replacement(&self, held: &Verdict, now: Instant) -> bool {
        held.served
            .as_ref()
            .is_some_and(|served| hold::waits_for_replacement(served.health, &self.config))
            && self.verdicts.iter().any(|other| other.replaces(held, now))
    }
}
