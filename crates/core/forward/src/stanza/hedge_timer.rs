//! The timer of a query's newest attempt.

use std::time::Duration;

use tokio::time::Instant;

use crate::Transport;
use crate::upstream::Upstream;
use crate::upstream::hedge_delay::{HedgeDelay, overdue};

/// The deadlines at which a slow attempt triggers a probe or a hedged query to the next upstream.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HedgeTimer {
    /// The time at which the response is overdue and the upstream is probed.
    probe_at: Option<Instant>,
    /// The time at which the next upstream is queried too, if the hedge budget has enough credit.
    hedge_at: Instant,
    /// The time at which the next upstream is queried regardless of the budget.
    hedge_by: Instant,
}

impl HedgeTimer {
    /// Creates the timer for a query sent to `upstream` `at` the given time. `is_repeat` is set if
    /// every upstream has been tried before.
    pub(crate) fn new(
        upstream: &Upstream,
        transport: Transport,
        round: u32,
        is_repeat: bool,
        at: Instant,
    ) -> Self {
        let round_trip = upstream.transports.round_trip(transport);
        let mut delay = HedgeDelay::new(round_trip, round, is_repeat);
        if is_repeat && transport == Transport::Tcp {
            delay = delay.at_least(MIN_TCP_REPEAT_DELAY);
        }
        let probe_at = match transport {
            Transport::Udp => round_trip
                .map(overdue)
                .filter(|&overdue| overdue < delay.within_budget)
                .map(|overdue| at + overdue),
            Transport::Tcp => None,
        };
        Self {
            probe_at,
            hedge_at: at + delay.within_budget,
            hedge_by: at + delay.over_budget,
        }
    }

    /// Creates the timer for an upstream that has the query to itself. It is probed no later than
    /// another upstream would otherwise be queried.
    pub(crate) fn exclusive(
        upstream: &Upstream,
        transport: Transport,
        round: u32,
        at: Instant,
    ) -> Self {
        let repeat_at = Self::new(upstream, transport, round, true, at)
            .hedge_by
            .max(at + MIN_EXCLUSIVE_REPEAT_DELAY);
        Self {
            probe_at: Some(Self::new(upstream, transport, 0, false, at).due()),
            hedge_at: repeat_at,
            hedge_by: repeat_at,
        }
    }

    /// Handles the deadline, and returns whether to start the next attempt now. `can_spend` is whether
    /// the hedge budget allows that.
    pub(crate) fn handle_timeout(&mut self, can_spend: bool) -> bool {
        if self.probe_at.take().is_some() {
            return false;
        }
        let is_slow = can_spend || self.hedge_at >= self.hedge_by;
        self.hedge_at = self.hedge_by;
        is_slow
    }

    /// Returns the next deadline.
    pub(crate) fn due(&self) -> Instant {
        self.probe_at.unwrap_or(self.hedge_at)
    }
}

/// The minimum delay before a query is repeated over a connection. TCP retransmits lost data, so
/// only a dead connection justifies a repeat.
const MIN_TCP_REPEAT_DELAY: Duration = crate::upstream::stream::activity::SILENCE_TIMEOUT;

/// The minimum delay before a datagram is repeated to an upstream that has the query to itself. It
/// spreads the repeats over the time that a probe may take.
const MIN_EXCLUSIVE_REPEAT_DELAY: Duration = Duration::from_millis(300);
