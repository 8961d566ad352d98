//! Decides whether the objects of watch events fit into the memory.

use std::time::Duration;

use portolan_memory::{GrowthBudget, NotEnoughMemory};
use tokio::time::Instant;

/// The estimated memory of a watcher's objects, and the room for more.
///
/// Most of that memory is taken a moment after an event, when the object becomes rows. The events of a
/// burst therefore share one budget, since the free memory does not yet show the earlier ones.
#[derive(Default)]
pub(super) struct EventAdmission {
    held: usize,
    burst: Option<Burst>,
}

struct Burst {
    budget: GrowthBudget,
    /// The highest estimate so far. Objects that come and go below it are not charged again.
    covered: usize,
    last_growth: Instant,
}

/// The time without growth after which all admitted objects have become rows.
const QUIET_TIME: Duration = Duration::from_secs(2);

impl EventAdmission {
    /// Starts again with a list of objects whose estimate is `held`.
    pub(super) fn after_list(held: usize) -> Self {
        Self { held, burst: None }
    }

    /// Records that the estimate of an object changes from `before` to `after`, if there is room for that.
    pub(super) fn resize(
        &mut self,
        before: usize,
        after: usize,
        now: Instant,
    ) -> Result<(), NotEnoughMemory> {
        let held = self.held.saturating_sub(before) + after;
        self.burst
            .take_if(|burst| now >= burst.last_growth + QUIET_TIME);
        let burst = self.burst.get_or_insert_with(|| Burst {
            budget: GrowthBudget::new(self.held),
            covered: self.held,
            last_growth: now,
        });
        if held > burst.covered {
            burst.budget.spend(held - burst.covered)?;
            burst.covered = held;
            burst.last_growth = now;
        }
        self.held = held;
        Ok(())
    }
}
