//! The versions of transferred zones that several hosts serve from one store.
//!
//! The hosts may differ in their configuration, their containers and their signatures, so none of
//! them can choose a serial alone. Each version waits until the store has issued its serial.
//! Secondaries get the previous version meanwhile, and queries the current records.
//!
//! Each host makes its own signatures, so the hosts of a signed zone have different serials. If the
//! host with the highest serial stops, its secondaries follow another host from the next change on.

use std::collections::BTreeMap;
use std::sync::Arc;

use portolan_proto::Name;
use portolan_server::{SerialRequest, SharedSerials};
use portolan_zone::{Zone, ZoneMap, ZoneUnavailable};
use tokio::sync::watch;

use super::ZoneAssembler;
use super::names::LocalNameTracker;
use super::serials::ZoneSerialAssigner;
use crate::clock::ClockReading;

/// The versions of one zone whose serials a store issues.
pub(super) struct SharedZoneVersions {
    pub(super) store: Arc<dyn SharedSerials>,
    /// The zone of the feed, which differs for an alias.
    feed: Name,
    /// The latest version, or `None` unless the store has to number this zone.
    pub(super) latest: watch::Sender<Option<Arc<UnnumberedVersion>>>,
    /// The last version that has a serial.
    numbered: Option<Arc<Zone>>,
    /// Whether the store is expected to number the latest version soon.
    pub(super) is_waiting: bool,
}

/// A version of a zone that is complete but for its serial.
pub(super) struct UnnumberedVersion {
    pub(super) zone: Zone,
    pub(super) content: u64,
    /// The number that, added to the Unix time, gives the lowest new serial.
    pub(super) clock_offset: u32,
    pub(super) has_file: bool,
    commits: u64,
}

impl SharedZoneVersions {
    /// Returns an entry for each transferred zone whose feed has a shared store.
    pub(super) fn for_block(
        names: &LocalNameTracker,
        serials: &ZoneSerialAssigner,
    ) -> BTreeMap<Name, Self> {
        names
            .fed_zones()
            .filter(|(apex, _)| serials.is_transferred(apex))
            .filter_map(|(apex, feed)| {
                let versions = Self {
                    store: Arc::clone(feed.shared_serials()?),
                    feed: feed.apex().clone(),
                    latest: watch::Sender::default(),
                    numbered: None,
                    is_waiting: false,
                };
                Some((apex, versions))
            })
            .collect()
    }

    fn commits(&self, names: &LocalNameTracker) -> u64 {
        let content = names.feeds.dynamic_content(&self.feed);
        content.map_or(0, |content| content.commits)
    }

    fn is_latest(&self, version: &Arc<UnnumberedVersion>) -> bool {
        let latest = self.latest.borrow();
        latest.as_ref().is_some_and(|it| Arc::ptr_eq(it, version))
    }
}

impl ZoneAssembler {
    /// Passes the current content of a zone to the task that asks its store for a serial. Returns
    /// `false` if this host numbers the zone itself.
    pub(super) fn begin_shared_version(&mut self, apex: &Name, now: ClockReading) -> bool {
        let (Some(shared), Some(zone)) = (self.shared.get_mut(apex), self.zones.get_mut(apex))
        else {
            return false;
        };
        let Some(clock_offset) = self.serials.clock_offset(&zone.draft(), now) else {
            shared.latest.send_replace(None);
            shared.is_waiting = false;
            return false;
        };
        let serial = self.serials.provisional(&zone.draft(), now);
        zone.merged = zone.merged.with_serial(serial);
        let version = UnnumberedVersion {
            content: zone.draft().content(),
            zone: zone.served().clone(),
            clock_offset,
            has_file: zone.draft().origin.has_file(),
            commits: shared.commits(&self.names),
        };
        // A reload that changes nothing needs no store.
        if shared.numbered.is_none() && self.serials.shared_request(&version, 0).is_numbered {
            shared.numbered = Some(Arc::new(version.zone.clone()));
        }
        shared.is_waiting = true;
        shared.latest.send_replace(Some(Arc::new(version)));
        true
    }

    /// Returns the request for the serial of a version.
    pub(super) fn shared_request(&self, version: &Arc<UnnumberedVersion>) -> SerialRequest {
        let apex = version.zone.apex();
        // Later commits that have left the content as it was are included too.
        let is_unchanged = self.zones.get(apex).is_some_and(|zone| !zone.has_changed);
        let commits = self
            .shared
            .get(apex)
            .filter(|shared| is_unchanged && shared.is_latest(version))
            .map_or(version.commits, |shared| shared.commits(&self.names));
        self.serials.shared_request(version, commits)
    }

    /// Publishes a version with the serial that the store has issued, if it has.
    pub(super) fn finish_shared_version(
        &mut self,
        version: &Arc<UnnumberedVersion>,
        serial: Option<u32>,
    ) {
        let apex = version.zone.apex();
        let Some(shared) = self.shared.get_mut(apex) else {
            return;
        };
        shared.is_waiting &= serial.is_some() && !shared.is_latest(version);
        let (Some(serial), Some(zone)) = (serial, self.zones.get_mut(apex)) else {
            return;
        };
        self.serials
            .on_shared_serial(version, serial, self.versions.as_ref());
        let last_serial = shared.numbered.as_ref().map(|it| it.soa().serial);
        if last_serial == Some(serial) || shared.latest.borrow().is_none() {
            return;
        }
        let numbered = Arc::new(version.zone.with_serial(serial));
        zone.gauges.set(&numbered);
        shared.numbered = Some(Arc::clone(&numbered));
        zone.merged = zone.merged.with_serial(serial);
        let current = Arc::new(zone.served().clone());
        self.current.insert(apex.clone(), Ok(current));
        self.served.set_current(Arc::new(self.current.clone()));
        let mut published = ZoneMap::clone(&self.served.versions().borrow());
        published.insert(apex.clone(), Ok(numbered));
        self.served.publish(Arc::new(published));
    }

    /// Replaces each zone that a store numbers with its last numbered version.
    pub(super) fn with_numbered_versions(&self, mut zones: Arc<ZoneMap>) -> Arc<ZoneMap> {
        for (apex, shared) in &self.shared {
            if shared.latest.borrow().is_some() && zones.zone(apex).is_some() {
                let version = shared.numbered.clone().ok_or(ZoneUnavailable::NotReady);
                Arc::make_mut(&mut zones).insert(apex.clone(), version);
            }
        }
        zones
    }
}
