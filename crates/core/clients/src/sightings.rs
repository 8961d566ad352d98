//! The first and the last query of each device, at any member. It does no I/O and reads no clock.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::identity::{ClientIdentity, ClientNameSource};
use crate::mac::MacAddress;
use crate::pattern::ClientPattern;
use crate::table::ClientTable;

/// The times at which an address has sent queries, as they are stored and sent to other members.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sighting {
    pub(crate) address: IpAddr,
    pub(crate) mac: Option<[u8; 6]>,
    /// The first query with this MAC address, or else from this address, in seconds since 1970.
    pub(crate) first: u64,
    pub(crate) last: u64,
    /// Whether the last query came to this member. The files of earlier releases do not say.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_local: bool,
}

/// The query log's settings for privacy, which sightings follow.
#[derive(Clone, Debug)]
pub struct SightingPolicy {
    /// Whether sightings may be written to the disk.
    pub is_stored: bool,
    /// The time after its last query at which a device without restrictions is forgotten.
    pub max_age: Duration,
    /// The clients of which nothing is kept.
    pub except: Vec<ClientPattern>,
}

/// The sightings of the house.
#[derive(Debug, Default)]
pub(crate) struct Sightings {
    /// The IPv6 addresses of one MAC address share a key, because they change daily.
    by_device: BTreeMap<(Option<[u8; 6]>, IpAddr), Sighting>,
    pub(crate) policy: SightingPolicy,
}

const MAX_SIGHTINGS: usize = 2_048;

/// The time after which any device is forgotten. The silence of a restricted one matters that long.
const MAX_AGE: Duration = Duration::from_hours(90 * 24);

/// The silence after which the other members must hear of a device's return. The warnings count in days.
const MIN_SILENCE: Duration = Duration::from_hours(12);

impl Sightings {
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Sighting> {
        self.by_device.values()
    }

    /// Returns whether a device is new, or back after a silence.
    pub(crate) fn is_arrival(&self, sighting: &Sighting) -> bool {
        let known = self.by_device.get(&sighting.key());
        known.is_none_or(|known| sighting.last.saturating_sub(known.last) >= MIN_SILENCE.as_secs())
    }

    /// Adds sightings, and applies the policy and the limits. `now` is in seconds since 1970.
    pub(crate) fn merge(
        &mut self,
        new: impl IntoIterator<Item = Sighting>,
        table: &ClientTable,
        now: u64,
    ) {
        for mut sighting in new {
            let mac = sighting.mac;
            let same_mac = self.by_device.range((mac, [0; 4].into())..).next();
            if let Some((_, known)) =
                same_mac.filter(|(_, known)| mac.is_some() && known.mac == mac)
            {
                sighting.first = sighting.first.min(known.first);
            }
            let known = self.by_device.entry(sighting.key()).or_insert(sighting);
            let latest = std::cmp::max_by_key(*known, sighting, |sighting| {
                (sighting.last, sighting.is_local)
            });
            *known = Sighting {
                first: known.first.min(sighting.first),
                ..latest
            };
        }
        let mut ranks = Vec::new();
        self.by_device.retain(|key, sighting| {
            let client = sighting.client(table);
            let is_restricted = client
                .name
                .is_some_and(|name| table.restricted.contains(&name));
            let max_age = if is_restricted {
                MAX_AGE
            } else {
                self.policy.max_age.min(MAX_AGE)
            };
            let is_kept = now.saturating_sub(sighting.last) < max_age.as_secs()
                && !self.policy.excludes(&client);
            // A flood of forged addresses has no MAC addresses, and so displaces no device.
            ranks.extend(is_kept.then_some((
                is_restricted,
                sighting.mac.is_some(),
                sighting.last,
                *key,
            )));
            is_kept
        });
        if ranks.len() > MAX_SIGHTINGS {
            ranks.sort_unstable();
        }
        for (.., key) in ranks.iter().rev().skip(MAX_SIGHTINGS) {
            self.by_device.remove(key);
        }
    }

    /// Moves the times that a clock which was ahead has given back to `now`.
    pub(crate) fn limit_times(&mut self, now: u64) {
        for sighting in self.by_device.values_mut() {
            sighting.first = sighting.first.min(now);
            sighting.last = sighting.last.min(now);
        }
    }

    pub(crate) fn retain(&mut self, is_kept: impl Fn(&Sighting) -> bool) {
        self.by_device.retain(|_, sighting| is_kept(sighting));
    }
}

impl Sighting {
    fn key(&self) -> (Option<[u8; 6]>, IpAddr) {
        match self.address {
            IpAddr::V6(_) if self.mac.is_some() => (self.mac, Ipv6Addr::UNSPECIFIED.into()),
            address => (self.mac, address),
        }
    }

    /// Identifies the client by the names that the operator has chosen.
    pub(crate) fn client(&self, table: &ClientTable) -> ClientIdentity {
        let client = table
            .configured
            .identify(self.address, self.mac.map(MacAddress));
        if let Some((name, source)) = table.configured.name_of_address(self.address)
            && table.restricted.contains(&name)
        {
            return client.with_name(name, source);
        }
        match table.containers.get(self.address) {
            Some(name) if client.name.is_none() => {
                client.with_name(name, ClientNameSource::Container)
            }
            _ => client,
        }
    }
}

impl SightingPolicy {
    pub(crate) fn excludes(&self, client: &ClientIdentity) -> bool {
        self.except
            .iter()
            .any(|pattern| pattern.matches_trusted(client))
    }
}

/// The policy of a server without a query log.
impl Default for SightingPolicy {
    fn default() -> Self {
        Self {
            is_stored: false,
            max_age: MAX_AGE,
            except: Vec::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    fn seen(address: u32, mac: Option<[u8; 6]>, time: u64) -> Sighting {
        Sighting {
            address: Ipv4Addr::from_bits(address).into(),
            mac,
            first: time,
            last: time,
            is_local: true,
        }
    }

    #[test]
    fn a_flood_of_addresses_displaces_no_device() {
        let mut sightings = Sightings::default();
        let device = seen(0, Some([2; 6]), 1);
        let flood = (1..5_000).map(|address| seen(address, None, 2));
        sightings.merge(flood.chain([device]), &ClientTable::default(), 2);
        assert_eq!(sightings.iter().count(), MAX_SIGHTINGS);
        assert!(sightings.iter().any(|sighting| *sighting == device));
    }

    #[test]
    fn old_and_excluded_clients_are_not_kept() {
        let mut sightings = Sightings::default();
        sightings.policy.max_age = Duration::from_mins(1);
        sightings.policy.except = vec!["0.0.0.2".parse().unwrap()];
        let all = [seen(1, None, 10), seen(2, None, 90), seen(3, None, 90)];
        sightings.merge(all, &ClientTable::default(), 100);
        assert!(sightings.iter().eq(&all[2..]));
    }
}
