//! The hosts on which Joyride announces itself.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::{Duration, Instant};

/// The hosts that have sent a broadcast of Joyride, each with the time at which it ceases to count.
#[derive(Debug, Default)]
pub(super) struct JoyrideHosts(BTreeMap<IpAddr, Instant>);

/// The time for which a broadcast counts. Joyride sends one every five seconds.
const LIFETIME: Duration = Duration::from_secs(15);

const MAX_HOSTS: usize = 256;

impl JoyrideHosts {
    /// Records a broadcast, and returns whether its host is new.
    pub(super) fn insert(&mut self, ip: IpAddr, now: Instant) -> bool {
        self.0.retain(|_, expires| now < *expires);
        let has_room = self.0.len() < MAX_HOSTS || self.0.contains_key(&ip);
        has_room && self.0.insert(ip, now + LIFETIME).is_none()
    }

    pub(super) fn remove(&mut self, ip: IpAddr) {
        self.0.remove(&ip);
    }

    /// Returns the hosts whose last broadcast still counts.
    pub(super) fn current(&self, now: Instant) -> impl Iterator<Item = IpAddr> {
        self.0
            .iter()
            .filter(move |(_, expires)| now < **expires)
            .map(|(ip, _)| *ip)
    }
}
