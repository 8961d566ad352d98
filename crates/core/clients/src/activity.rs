//! What workers tell the background task: which clients are sending queries.
//!
//! Nearly all queries only read here. A client is reported once in each period of about a second,
//! and only the first queries of a period are added to the sample of recent queries.

use std::collections::BTreeSet;
use std::hash::BuildHasher as _;
use std::net::IpAddr;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};

use foldhash::quality::RandomState;
use tokio::sync::mpsc;

use crate::origin::ClientOrigin;

/// The state that workers share to report their clients.
#[derive(Debug)]
pub(crate) struct ClientActivity {
    hasher: RandomState,
    period: AtomicU64,
    /// A cache of the clients that have been reported, as hashes that include the period.
    reported: Box<[AtomicU64]>,
    reports: mpsc::Sender<ClientOrigin>,
    /// A ring with the hashed origins of recent queries.
    sample: Box<[AtomicU64]>,
    /// The number of queries that have been added to `sample`.
    sampled: AtomicUsize,
    /// The value of `sampled` at which sampling stops until the next period.
    sample_end: AtomicUsize,
}

/// The number of queries in the sample.
pub(crate) const SAMPLE_SIZE: usize = 1000;

/// The capacity of the channel to the task. A client that does not fit is reported with its next
/// query.
pub(crate) const MAX_WAITING_REPORTS: usize = 4096;

const REPORTED_SLOTS: u64 = 2048;

impl ClientActivity {
    pub(crate) fn new(reports: mpsc::Sender<ClientOrigin>) -> Self {
        Self {
            hasher: RandomState::default(),
            period: AtomicU64::new(0),
            reported: (0..REPORTED_SLOTS).map(|_| AtomicU64::new(0)).collect(),
            reports,
            sample: (0..SAMPLE_SIZE).map(|_| AtomicU64::new(0)).collect(),
            sampled: AtomicUsize::new(0),
            sample_end: AtomicUsize::new(SAMPLE_SIZE),
        }
    }

    /// Records a query. Returns whether it is the client's first in this period.
    #[inline]
    pub(crate) fn record(&self, origin: ClientOrigin) -> bool {
        if self.sampled.load(Relaxed) < self.sample_end.load(Relaxed) {
            let index = self.sampled.fetch_add(1, Relaxed) % SAMPLE_SIZE;
            self.sample[index].store(self.hasher.hash_one(origin), Relaxed);
        }
        let hash = self.hasher.hash_one((origin, self.period.load(Relaxed)));
        let slot = &self.reported[usize::try_from(hash % REPORTED_SLOTS).unwrap_or_default()];
        if slot.load(Relaxed) == hash {
            return false;
        }
        if self.reports.try_send(origin).is_ok() {
            slot.store(hash, Relaxed);
        }
        true
    }

    /// Starts a period, in which every client is reported again.
    pub(crate) fn start_period(&self) {
        self.period.fetch_add(1, Relaxed);
        let end = self.sampled.load(Relaxed).saturating_add(SAMPLE_SIZE);
        self.sample_end.store(end, Relaxed);
    }

    /// Returns the number of queries in the sample.
    pub(crate) fn sampled_queries(&self) -> usize {
        self.sampled.load(Relaxed).min(SAMPLE_SIZE)
    }

    /// Returns how many queries of the sample came from `addresses`, and named no other client.
    pub(crate) fn sampled_queries_from(
        &self,
        addresses: impl IntoIterator<Item = IpAddr>,
    ) -> usize {
        let hashes: BTreeSet<u64> = addresses
            .into_iter()
            .map(|address| self.hasher.hash_one(ClientOrigin { address, mac: None }))
            .collect();
        self.sample
            .iter()
            .filter(|slot| hashes.contains(&slot.load(Relaxed)))
            .count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn origin(last: u8) -> ClientOrigin {
        ClientOrigin {
            address: IpAddr::from([192, 0, 2, last]),
            mac: None,
        }
    }

    #[test]
    fn a_client_is_reported_once_in_each_period() {
        let (sender, reports) = mpsc::channel(MAX_WAITING_REPORTS);
        let activity = ClientActivity::new(sender);
        for period in 1..=3 {
            for _ in 0..100 {
                activity.record(origin(1));
            }
            assert_eq!(reports.len(), period);
            activity.start_period();
        }
    }

    #[test]
    fn the_sample_holds_the_most_recent_queries() {
        let activity = ClientActivity::new(mpsc::channel(1).0);
        for (client, queries) in [(1, 5000), (2, 300)] {
            for _ in 0..queries {
                activity.record(origin(client));
            }
            activity.start_period();
        }
        let counts =
            [1, 2, 3].map(|client| activity.sampled_queries_from([origin(client).address]));
        assert_eq!(counts, [700, 300, 0]);
    }
}
