//! What is known about members whose join event has not arrived yet.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use super::MAX_MEMBERS;
use crate::member::MemberId;
use crate::wire::RecordSetRequest;

/// The time to wait for the join event of a member that a peer has mentioned.
const AWAIT_JOIN_TIMEOUT: Duration = Duration::from_secs(2);

/// Maximum number of buffered record set requests from members that are not known yet.
const MAX_EARLY_PULLS: usize = 64;

/// The time for which a record set request from an unknown member is buffered.
const EARLY_PULL_TTL: Duration = Duration::from_secs(3);

/// The members whose join event is expected, and the requests that they have already sent.
#[derive(Debug, Default)]
pub(super) struct PendingJoins {
    /// Members that others have mentioned, with the time of the first mention.
    awaited: BTreeMap<MemberId, Instant>,
    /// Requests for a record set that arrived before their sender's join event, with their arrival
    /// time.
    early_pulls: VecDeque<(Instant, RecordSetRequest)>,
}

impl PendingJoins {
    pub(super) fn is_waiting(&self) -> bool {
        !self.awaited.is_empty()
    }

    pub(super) fn wait_for(&mut self, id: &MemberId, now: Instant) {
        if self.awaited.len() < MAX_MEMBERS {
            self.awaited.entry(id.clone()).or_insert(now);
        }
    }

    pub(super) fn stop_waiting_for(&mut self, id: &MemberId) {
        self.awaited.remove(id);
    }

    /// Keeps a request until its sender joins, and drops the oldest one if there are too many.
    pub(super) fn buffer_pull(&mut self, pull: RecordSetRequest, now: Instant) {
        if self.early_pulls.len() >= MAX_EARLY_PULLS {
            self.early_pulls.pop_front();
        }
        self.early_pulls.push_back((now, pull));
    }

    /// Removes the buffered requests of a member, and returns those that have not expired.
    pub(super) fn take_pulls(&mut self, from: &MemberId, now: Instant) -> Vec<RecordSetRequest> {
        let mut pulls = Vec::new();
        for (since, pull) in std::mem::take(&mut self.early_pulls) {
            if pull.from != *from {
                self.early_pulls.push_back((since, pull));
            } else if now.saturating_duration_since(since) <= EARLY_PULL_TTL {
                pulls.push(pull);
            }
        }
        pulls
    }

    pub(super) fn expire(&mut self, now: Instant) {
        self.awaited
            .retain(|_, since| now < *since + AWAIT_JOIN_TIMEOUT);
        while let Some((since, _)) = self.early_pulls.front()
            && *since + EARLY_PULL_TTL < now
        {
            self.early_pulls.pop_front();
        }
    }
}
