//! Remembers the addresses that this host has had and no longer has.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::{Duration, Instant};

/// The time that an address must be missing before it is considered lost. Restarting an interface
/// takes less.
const GRACE_PERIOD: Duration = Duration::from_secs(10);

/// The maximum number of missing addresses that are remembered. Beyond that, the oldest is dropped.
const MAX_MISSING: usize = 1024;

/// The history of this host's addresses, which tells a lost address from a brief gap.
#[derive(Debug, Default)]
pub struct LostAddressTracker {
    present: BTreeSet<IpAddr>,
    missing_since: BTreeMap<IpAddr, Instant>,
}

impl LostAddressTracker {
    /// Records the host's current addresses, and returns those that it has lost.
    pub fn update(&mut self, present: BTreeSet<IpAddr>, now: Instant) -> BTreeSet<IpAddr> {
        let missing = &mut self.missing_since;
        missing.retain(|address, _| !present.contains(address));
        missing.extend(self.present.difference(&present).map(|it| (*it, now)));
        while missing.len() > MAX_MISSING
            && let Some((&oldest, _)) = missing.iter().min_by_key(|(_, since)| **since)
        {
            missing.remove(&oldest);
        }
        self.present = present;
        missing
            .iter()
            .filter(|(_, since)| **since + GRACE_PERIOD <= now)
            .map(|(address, _)| *address)
            .collect()
    }
}
