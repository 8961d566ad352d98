//! What can be wrong with pools and the public address.

use super::{Health, Problem};

// === impl Health ===

impl Health {
    /// Pools that have no target up.
    pub(super) fn dead_pools(&self) -> Option<Problem> {
        let mut dead = self.pools.iter().filter(|it| it.all_down);
        let first = dead.next()?;
        let title = format!(
            "No target of {} is up.",
            and_more(&first.name, dead.count())
        );
        Some(Problem::new(
            "all_down",
            "critical",
            title,
            first.absences(),
            REMEDY.to_owned(),
        ))
    }

    /// Pools that do without some targets.
    pub(super) fn weak_pools(&self) -> Option<Problem> {
        let mut weak = self
            .pools
            .iter()
            .filter(|it| !it.all_down && !it.targets.is_empty() && it.is_degraded());
        let first = weak.next()?;
        let title = format!(
            "Not all targets of {} are up.",
            and_more(&first.name, weak.count())
        );
        Some(Problem::new(
            "target_down",
            "warning",
            title,
            first.absences(),
            REMEDY.to_owned(),
        ))
    }

    /// A public address that is not found.
    pub(super) fn public_address(&self) -> Option<Problem> {
        (self.lacks_quorum || self.pools.iter().any(|it| it.targets.is_empty())).then(|| {
            let title = "The public address cannot be found.".to_owned();
            let text = "Names keep the last one, if there was one.".to_owned();
            Problem::new(
                "no_public_address",
                "warning",
                title,
                text,
                "portolan wan tells why.".to_owned(),
            )
        })
    }
}

/// What to do about targets that are down.
const REMEDY: &str = "portolan pools shows each target.";

/// A pool, and how many more there are.
fn and_more(name: &str, more: usize) -> String {
    match more {
        0 => name.to_owned(),
        _ => format!("{name} and {more} more"),
    }
}
