//! Forgets dead members by replacing the memberlist instance.
//!
//! When memberlist 0.8.5 removes a dead member from its list, it can leave a wrong index for a live
//! one. Using that index panics, or applies a suspicion or a death to the wrong member. memberlist
//! is therefore configured never to remove a member. But every process has a new ID, so dead
//! members would accumulate, take gossip away from live ones and slow down failure detection.
//!
//! Instead, a new instance with the same ID joins the old one through a pipe and takes over its
//! sockets. A join copies only live members. Other members notice nothing.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use memberlist::Memberlist;
use memberlist_core::Options;
use memberlist_proto::MaybeResolvedAddress;
use tokio::time::{sleep, timeout};

use super::delegate::GossipDelegate;
use super::guard::GossipConnection;
use super::transport::GossipTransport;
use super::{GossipNode, JOIN_TIMEOUT, MemberlistInstance, options, stop};

/// A pure state machine that decides when the memberlist instance is replaced.
#[derive(Debug, Default)]
pub(super) struct RenewalTimer {
    /// The time since which the list has contained dead members.
    dead_since: Option<Instant>,
    /// The numbers of live and dead members, and the time since which they are unchanged.
    counts: Option<((usize, usize), Instant)>,
    /// The time of the last observation before any freeze.
    observed: Option<Instant>,
}

/// How urgently the memberlist instance must be replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RenewalUrgency {
    /// It is replaced unless a member is suspect. The new instance would not know that member, and
    /// so would not report its death.
    Due,
    /// It is replaced in any case. A suspect that does not refute the suspicion is then found to be
    /// missing from the list, which takes a few seconds longer.
    Overdue,
}

/// The reason why the memberlist instance was not replaced.
#[derive(Debug, thiserror::Error)]
pub(super) enum RenewalError {
    #[error("a member is suspect, or the members have just changed")]
    Unsettled,
    #[error("the member list is not running")]
    Stopped,
    #[error("{0}")]
    Memberlist(String),
}

/// The time for which a dead member is remembered, so that late gossip cannot revive it, and is
/// sent gossip, so that it can refute its death.
pub(super) const DEAD_RETENTION: Duration = Duration::from_secs(30);

/// The time without a change of membership that a renewal waits for. By then, all members have
/// heard of the last change.
const SETTLING_TIME: Duration = Duration::from_secs(5);

/// The time after which dead members are forgotten even if membership keeps changing.
const MAX_DEAD_RETENTION: Duration = Duration::from_secs(60);

/// The number of dead members at which they are forgotten at once.
const MAX_DEAD_MEMBERS: usize = 256;

/// The time without running after which the instance is replaced. Its timers would otherwise make up for
/// every probe and every round of gossip that they have missed.
const MAX_FREEZE: Duration = Duration::from_mins(1);

/// The time in which a replaced instance handles the traffic that was already delivered to it.
const DRAIN_TIME: Duration = Duration::from_millis(20);

/// The capacity in octets of the pipe between two instances.
const PIPE_CAPACITY: usize = 64 << 10;

impl GossipNode {
    /// Forgets the dead members if that is due. Call this about once a second, and never at the
    /// same time as [`set_keys`](Self::set_keys), [`leave`](Self::leave) or
    /// [`shutdown`](Self::shutdown).
    pub(crate) async fn forget_dead(&self, now: Instant) {
        let list = self.list();
        let live = list.num_online_members().await;
        let dead = list.num_members().await.saturating_sub(live);
        let timer = || self.renewal.lock();
        let Some(urgency) = timer().observe(live, dead, now) else {
            return;
        };
        match self.renew(urgency).await {
            Ok(()) => {
                *timer() = RenewalTimer::default();
                tracing::debug!(plugin = "docker-cluster", dead, "forgot dead members");
            }
            Err(error) => {
                tracing::debug!(
                    plugin = "docker-cluster",
                    %error,
                    "cannot forget dead members yet"
                );
            }
        }
    }

    /// Replaces the memberlist instance by one that knows only the live members.
    pub(super) async fn renew(&self, urgency: RenewalUrgency) -> Result<(), RenewalError> {
        let old = self.list();
        let (Some(old_delegate), Some(old_inbox)) = (old.delegate(), self.sockets.inbox()) else {
            return Err(RenewalError::Stopped);
        };

        // The new instance learns the members by joining the old one through a pipe.
        let address = self.sockets.advertise;
        let connection = |end| GossipConnection::new(end, address, Arc::clone(&self.gate), None);
        let (new_end, old_end) = tokio::io::duplex(PIPE_CAPACITY);
        let accepted = old_inbox.streams.send(address, connection(old_end));
        if !matches!(timeout(JOIN_TIMEOUT, accepted).await, Ok(Ok(()))) {
            return Err(RenewalError::Stopped);
        }

        let keys = self.gate.keys();
        let (transport, inbox) = GossipTransport::with_inbox(
            Arc::clone(old.local_id()),
            options::max_packet(self.options.label(), !keys.is_empty()),
            &self.gate,
            &self.sockets,
            Some(connection(new_end)),
        );
        let options = options::with_keys(Options::clone(&self.options), &keys);
        let starting = Memberlist::with_delegate(old_delegate.successor(), transport, options);
        let new = Box::pin(starting)
            .await
            .map_err(|error| RenewalError::Memberlist(error.to_string()))?;

        if let Err(error) = take_over(&new, old_delegate, address, urgency).await {
            stop(&new).await;
            return Err(error);
        }
        self.sockets.deliver_to(inbox);
        self.list.store(Arc::new(new));
        self.tracker.spawn(async move {
            sleep(DRAIN_TIME).await;
            stop(&old).await;
        });
        Ok(())
    }
}

/// Joins `new` to the instance that it replaces, and makes its delegate the active one.
async fn take_over(
    new: &MemberlistInstance,
    old_delegate: &GossipDelegate,
    own_address: SocketAddr,
    urgency: RenewalUrgency,
) -> Result<(), RenewalError> {
    // The join also raises the new instance's incarnation number to that of the old one.
    Box::pin(new.join(MaybeResolvedAddress::resolved(own_address)))
        .await
        .map_err(|error| RenewalError::Memberlist(error.to_string()))?;
    let delegate = new.delegate().ok_or(RenewalError::Stopped)?;
    if urgency == RenewalUrgency::Due && !delegate.has_members_of(old_delegate) {
        return Err(RenewalError::Unsettled);
    }
    old_delegate.hand_over(delegate);
    Ok(())
}

impl RenewalTimer {
    /// Records the numbers of live and dead members, and returns whether a renewal is needed.
    fn observe(&mut self, live: usize, dead: usize, now: Instant) -> Option<RenewalUrgency> {
        let last_observed = *self.observed.get_or_insert(now);
        let was_frozen = now > last_observed + MAX_FREEZE;
        if was_frozen {
            return Some(RenewalUrgency::Overdue);
        }
        self.observed = Some(now);
        if dead == 0 {
            self.dead_since = None;
            self.counts = None;
            return None;
        }

        // Any change of the numbers starts the settling time again.
        self.counts.take_if(|(counts, _)| *counts != (live, dead));
        let (_, unchanged_since) = *self.counts.get_or_insert(((live, dead), now));
        let dead_since = *self.dead_since.get_or_insert(now);
        let dead_for = now.saturating_duration_since(dead_since);
        if dead_for >= MAX_DEAD_RETENTION || dead >= MAX_DEAD_MEMBERS {
            return Some(RenewalUrgency::Overdue);
        }
        let is_settled = now.saturating_duration_since(unchanged_since) >= SETTLING_TIME;
        (dead_for >= DEAD_RETENTION && is_settled).then_some(RenewalUrgency::Due)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the first second at which a renewal is needed, given the number of dead members at
    /// each second.
    fn first_renewal(dead: impl Fn(usize) -> usize) -> Option<(usize, RenewalUrgency)> {
        let mut timer = RenewalTimer::default();
        let start = tokio::time::Instant::now();
        (0..1_000).find_map(|second| {
            let now = start + Duration::from_secs(u64::try_from(second).unwrap());
            Some((second, timer.observe(3, dead(second), now.into_std())?))
        })
    }

    #[test]
    fn a_dead_member_is_forgotten_after_thirty_seconds() {
        let renewal = first_renewal(|second| usize::from(second >= 100));
        assert_eq!(renewal, Some((130, RenewalUrgency::Due)));
    }

    #[test]
    fn a_long_freeze_causes_a_renewal() {
        let mut timer = RenewalTimer::default();
        let start = tokio::time::Instant::now().into_std();
        let renewals =
            [0, 20, 43_200].map(|second| timer.observe(3, 0, start + Duration::from_secs(second)));
        assert_eq!(renewals, [None, None, Some(RenewalUrgency::Overdue)]);
    }

    #[test]
    fn members_that_come_back_cause_no_renewal() {
        assert_eq!(first_renewal(|second| usize::from(second % 30 > 0)), None);
    }

    #[test]
    fn a_renewal_waits_for_the_last_death_to_become_known() {
        let renewal = first_renewal(|second| 1 + usize::from(second >= 28));
        assert_eq!(renewal, Some((33, RenewalUrgency::Due)));
    }

    #[test]
    fn dead_members_are_limited_in_age_and_number() {
        let overdue = |second| Some((second, RenewalUrgency::Overdue));
        assert_eq!(first_renewal(|second| 1 + second), overdue(60));
        assert_eq!(first_renewal(|second| 64 * second), overdue(4));
    }
}
