//! Decides whether the objects of watch events fit into the memory.

use std::time::Duration;

use portolan_memory::{GrowthBudget, NotEnoughMemory};
use tokio::time::Instant;

/// The estimated memory of a watcher's objects, and the room for more.
///
/// Most of that memory is taken a moment after an event, when the object becomes rows. The events of a
/// burst therefore share one budget, since the free memory does not yet show the earlier ones. A deletion gives
/// nothing back to it, because a deleted object lingers.
#[derive(Default)]
pub(super) struct EventAdmission {
    held: usize,
    burst: Option<Burst>,
}

struct Burst {
    budget: GrowthBudget,
    start: Instant,
    last_growth: Instant,
}

/// The time without growth after which all admitted objects have become rows.
const QUIET_TIME: Duration = Duration::from_secs(2);

/// The time after which a burst measures the memory again, although the events go on.
const MAX_BURST_TIME: Duration = Duration::from_secs(30);

impl EventAdmission {
    /// Starts again with a list of objects whose estimate is `held`. The next events share its `budget`.
    pub(super) fn after_list(held: usize, budget: GrowthBudget, now: Instant) -> Self {
        Self {
            held,
            burst: Some(Burst::new(budget, now)),
        }
    }

    /// Records that the estimate of an object changes from `before` to `after`, if there is room for that.
    pub(super) fn resize(
        &mut self,
        before: usize,
        after: usize,
        now: Instant,
    ) -> Result<(), NotEnoughMemory> {
        self.burst.take_if(|burst| burst.has_ended(now));
        let burst = self
            .burst
            .get_or_insert_with(|| Burst::new(GrowthBudget::new(self.held), now));
        if after > before {
            burst.budget.spend(after - before)?;
            burst.last_growth = now;
        }
        self.held = self.held.saturating_sub(before) + after;
        Ok(())
    }

    /// Records that an admitted object of `bytes` is not kept after all.
    pub(super) fn release(&mut self, bytes: usize) {
        self.held = self.held.saturating_sub(bytes);
    }
}

impl Burst {
    fn new(budget: GrowthBudget, now: Instant) -> Self {
        Self {
            budget,
            start: now,
            last_growth: now,
        }
    }

    fn has_ended(&self, now: Instant) -> bool {
        now >= self.last_growth + QUIET_TIME || now >= self.start + MAX_BURST_TIME
    }
}
