//! Follows when the restricted devices were last seen in the house. It does no I/O and reads no clock.
//! Times of day are in seconds since 1970.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use portolan_runtime::clock::TimeOfDay;

use crate::identity::ClientRole;
use crate::name::ClientName;
use crate::pattern::ClientId;
use crate::sightings::{Sighting, Sightings};
use crate::table::ClientTable;
use crate::table::naming::ClientNaming;

/// The activity of the restricted clients, and the sightings from which it is known.
#[derive(Debug, Default)]
pub(crate) struct RestrictedDevices {
    pub(crate) sightings: Sightings,
    /// The number of updates that have found a new or returning device.
    pub(crate) arrivals: u64,
    devices: BTreeMap<ClientName, RestrictedDevice>,
    /// The time up to which the table's queries are in `sightings`.
    pub(crate) recorded: Option<Instant>,
    /// The time of the last update.
    time: u64,
}

#[derive(Debug)]
struct RestrictedDevice {
    /// The time at which the process learned of the restriction.
    since: u64,
    last_query: Option<u64>,
    /// The last query to this member.
    last_query_here: Option<u64>,
}

/// The time within which a device that is in use sends a query.
const DAY: u64 = 86_400;

/// The time without a query after which a device is missing.
pub(crate) const MISSING_DAYS: u64 = 3;

impl RestrictedDevices {
    pub(crate) fn update(
        &mut self,
        table: &ClientTable,
        naming: &ClientNaming,
        now: Instant,
        time: TimeOfDay,
    ) {
        let stamp = time.latest().as_secs();
        self.time = time.earliest().as_secs();
        self.devices
            .retain(|name, _| table.restricted.contains(name));
        for name in &table.restricted {
            self.devices.entry(*name).or_insert(RestrictedDevice {
                since: stamp,
                last_query: None,
                last_query_here: None,
            });
        }

        let recorded = self.recorded.replace(now);
        let mut new = Vec::new();
        #[expect(clippy::iter_over_hash_type, reason = "only the latest times are kept")]
        for client in naming.clients.values() {
            let Some(query) = table
                .last_query(client.address)
                .filter(|query| Some(*query) >= recorded)
            else {
                continue;
            };
            let last = stamp.saturating_sub(now.saturating_duration_since(query).as_secs());
            if client.is_name_trusted
                && let Some(name) = client.name
                && let Some(device) = self.devices.get_mut(&name)
            {
                device.last_query_here = device.last_query_here.max(Some(last));
            }
            // An exclusion may select the client by a MAC address that is about to be found.
            let is_known = client.mac.is_some() || !client.is_pending;
            if is_known && !self.sightings.policy.excludes(client) {
                new.push(Sighting {
                    address: client.address,
                    mac: client.mac.map(|mac| mac.0),
                    first: last,
                    last,
                    is_local: true,
                });
            }
        }

        self.arrivals += u64::from(
            new.iter()
                .any(|sighting| self.sightings.is_arrival(sighting)),
        );
        self.sightings.merge(new, table, self.time);
        self.sightings.limit_times(stamp);

        for device in self.devices.values_mut() {
            device.since = device.since.min(stamp);
            device.last_query_here = device.last_query_here.min(Some(stamp));
            device.last_query = device.last_query_here;
        }
        for sighting in self.sightings.iter() {
            if let Some(device) = sighting
                .client(table)
                .name
                .and_then(|name| self.devices.get_mut(&name))
            {
                device.last_query = device.last_query.max(Some(sighting.last));
                device.last_query_here = device
                    .last_query_here
                    .max(sighting.is_local.then_some(sighting.last));
            }
        }
    }

    /// Returns whether there are restricted devices, and none has sent a query to any member for days.
    pub(crate) fn are_all_silent(&self) -> bool {
        let mut queries = self.devices.values().filter_map(|device| device.last_query);
        !self.devices.is_empty() && queries.all(|last| self.is_long_ago(last))
    }

    /// Returns whether no restricted device has used another member much more recently than this one.
    pub(crate) fn is_this_member_used(&self) -> bool {
        let devices = self.devices.values();
        let here = devices
            .clone()
            .filter_map(|device| device.last_query_here)
            .max();
        let anywhere = devices.filter_map(|device| device.last_query).max();
        !self.devices.is_empty() && here.map(|time| time + DAY / 24) >= anywhere
    }

    /// Returns the devices that are selected by MAC address, have been silent for days, and may be
    /// one of the unknown devices that have appeared since.
    pub(crate) fn missing(
        &self,
        table: &ClientTable,
        naming: &ClientNaming,
    ) -> BTreeSet<ClientName> {
        let is_silent = |device: &&RestrictedDevice| {
            self.is_long_ago(device.last_query.unwrap_or(device.since))
        };
        if !self.devices.values().any(|device| is_silent(&device)) {
            return BTreeSet::new();
        }
        let newest = self.newest_unknown_device(table, naming);
        table
            .configured
            .rules()
            .iter()
            .map(|(rule, _)| rule)
            .filter(|rule| {
                let has_mac = rule.ids.iter().any(|id| matches!(id, ClientId::Mac(_)));
                let device = self.devices.get(&rule.name).filter(is_silent);
                // Without stored sightings, all devices are new until each has had its turn.
                let left = device.map(|device| device.last_query.unwrap_or(device.since + DAY));
                has_mac && left.is_some() && left <= newest
            })
            .map(|rule| rule.name)
            .collect()
    }

    /// Returns the time at which the newest device appeared that is in use and has no name.
    fn newest_unknown_device(&self, table: &ClientTable, naming: &ClientNaming) -> Option<u64> {
        // After a holiday, the devices without restrictions are forgotten, and all seem new for a day.
        self.sightings.iter().find(|sighting| {
            let name = sighting.client(table).name;
            sighting.first + DAY <= self.time
                && name.is_none_or(|name| !self.devices.contains_key(&name))
        })?;
        let (known, unknown): (Vec<&Sighting>, Vec<_>) = self
            .sightings
            .iter()
            .filter(|sighting| sighting.mac.is_some() && self.time < sighting.last + DAY)
            .partition(|sighting| {
                naming.roles.of(sighting.address) != ClientRole::Device
                    || sighting.client(table).name.is_some()
            });
        let known: BTreeSet<_> = known.iter().map(|sighting| sighting.mac).collect();
        unknown
            .iter()
            .filter(|sighting| !known.contains(&sighting.mac))
            .map(|sighting| sighting.first)
            .max()
    }

    fn is_long_ago(&self, time: u64) -> bool {
        time + MISSING_DAYS * DAY <= self.time
    }
}
