//! Versions of zones, as members tell them to each other.
//!
//! Secondaries may ask any member, so members that have one content have to number it
//! alike. What follows from what is heard is up to whoever serves the zones.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::MutexGuard;
use std::sync::PoisonError;

use portolan_proto::Name;
use tokio::sync::Notify;
use tokio::sync::broadcast;

use crate::member::MemberId;

/// A version of a zone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ZoneVersion {
    /// The apex.
    pub zone: Name,
    /// Its serial.
    pub serial: u32,
    /// A digest of its content.
    pub content: u64,
}

/// Where versions are told to other members, and heard of them. Clones are the same.
#[derive(Clone, Debug)]
pub struct ZoneVersionExchange(Arc<VersionExchangeState>);

/// What the clones share.
#[derive(Debug)]
struct VersionExchangeState {
    /// What this member has to tell.
    own: Mutex<LocalZoneVersions>,
    /// Says that there is something new to tell.
    changed: Notify,
    /// What others have told, and who.
    received: broadcast::Sender<(Arc<str>, ZoneVersion)>,
}

/// What this member has to tell.
#[derive(Debug, Default)]
struct LocalZoneVersions {
    /// Serials and contents by zone.
    versions: BTreeMap<Name, (u32, u64)>,
    /// The zones whose versions nobody was told yet.
    unannounced: BTreeSet<Name>,
    /// The zone that was told last of those that are told again and again.
    cursor: Option<Name>,
    /// The id of this member, and the number that it has chosen under that id.
    series: Option<(MemberId, u64)>,
}

// === impl Versions ===

impl ZoneVersionExchange {
    /// Tells others a version, in the place of the one before.
    pub fn announce(&self, version: ZoneVersion) {
        let ZoneVersion {
            zone,
            serial,
            content,
        } = version;
        let mut own = self.lock_own();
        if own.versions.len() < MAX_ZONES || own.versions.contains_key(&zone) {
            own.unannounced.insert(zone.clone());
            own.versions.insert(zone, (serial, content));
            self.0.changed.notify_one();
        }
    }

    /// Which series of serials this member uses.
    pub fn serial_series(&self) -> u64 {
        self.lock_own()
            .series
            .as_ref()
            .map_or(0, |(_, number)| *number)
    }

    /// Takes the number that follows from the id. Of two members with one number, that with the
    /// higher id moves to a free one, and stays there: the other may only be cut off.
    pub(crate) fn choose_serial_series(&self, me: &MemberId, members: &[&MemberId]) {
        let mut own = self.lock_own();
        let chosen = own.series.take().filter(|(id, _)| id == me);
        let number = chosen.map_or_else(|| default_series(me), |(_, number)| number);
        let is_free = |number: &u64| {
            let mut rivals = members.iter().filter(|id| default_series(id) == *number);
            rivals.all(|id| *number == default_series(me) && *id >= me)
        };
        let free = (number..SERIES_COUNT).chain(0..number).find(is_free);
        own.series = Some((me.clone(), free.unwrap_or(number)));
    }

    /// What others tell from now on, each with the name of the member. A version is told again and again, so that nothing
    /// is lost for good if some are missed.
    pub fn subscribe(&self) -> broadcast::Receiver<(Arc<str>, ZoneVersion)> {
        self.0.received.subscribe()
    }

    /// Passes on what another member has told.
    pub(crate) fn on_versions(&self, versions: Vec<(Arc<str>, ZoneVersion)>) {
        for version in versions {
            // Without zones nobody listens.
            let _ = self.0.received.send(version);
        }
    }

    /// Waits until there is something new to tell.
    pub(crate) async fn changed(&self) {
        self.0.changed.notified().await;
    }

    /// What has not been told yet, a part of it if that is much.
    pub(crate) fn take_unannounced(&self) -> Vec<ZoneVersion> {
        let mut own = self.lock_own();
        let zones = (0..VERSIONS_PER_MESSAGE).map_while(|_| own.unannounced.pop_first());
        let zones: Vec<Name> = zones.collect();
        own.versions_of(zones)
    }

    /// What is told again: each time the zones behind those of the last time.
    pub(crate) fn next_page(&self) -> Vec<ZoneVersion> {
        let mut own = self.lock_own();
        let start = own.cursor.take().map_or(Bound::Unbounded, Bound::Excluded);
        let rest = own.versions.range((start, Bound::Unbounded));
        let zones: Vec<Name> = rest
            .map(|(zone, _)| zone)
            .take(VERSIONS_PER_MESSAGE)
            .cloned()
            .collect();
        if zones.len() == VERSIONS_PER_MESSAGE {
            own.cursor = zones.last().cloned();
        }
        own.versions_of(zones)
    }

    /// What this member has to tell, locked.
    fn lock_own(&self) -> MutexGuard<'_, LocalZoneVersions> {
        self.0.own.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Default for ZoneVersionExchange {
    fn default() -> Self {
        Self(Arc::new(VersionExchangeState {
            own: Mutex::default(),
            changed: Notify::new(),
            received: broadcast::Sender::new(MAX_RECEIVED),
        }))
    }
}

// === impl Own ===

impl LocalZoneVersions {
    /// The versions of some zones.
    fn versions_of(&self, zones: Vec<Name>) -> Vec<ZoneVersion> {
        let versions = zones.into_iter().filter_map(|zone| {
            let (serial, content) = *self.versions.get(&zone)?;
            Some(ZoneVersion {
                zone,
                serial,
                content,
            })
        });
        versions.collect()
    }
}

/// The number that follows from an id, alike at all members.
fn default_series(id: &MemberId) -> u64 {
    let octets = id.as_str().bytes().map(u64::from);
    octets.fold(0, |sum, octet| (sum * 37 + octet) % SERIES_COUNT)
}

/// How many series of serials a zone has.
const SERIES_COUNT: u64 = 64;

/// Zones whose versions are told.
const MAX_ZONES: usize = 10_000;

/// Versions that are told at once.
const VERSIONS_PER_MESSAGE: usize = 100;

/// Versions that may wait to be taken.
const MAX_RECEIVED: usize = 1_024;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_members_that_have_met_never_share_a_serial_series() {
        let ids: Vec<_> = (0..100).map(|life| MemberId::new("host", life)).collect();
        let number = |me, other| {
            let versions = ZoneVersionExchange::default();
            versions.choose_serial_series(me, &[me, other]);
            versions.choose_serial_series(me, &[me]);
            versions.serial_series()
        };
        for (index, one) in ids.iter().enumerate() {
            for other in &ids[..index] {
                assert_ne!(number(one, other), number(other, one));
            }
        }
    }

    #[test]
    fn a_version_is_announced_immediately_and_then_page_by_page() {
        let versions = ZoneVersionExchange::default();
        let version = |number: usize, serial| ZoneVersion {
            zone: format!("z{number:03}").parse().unwrap(),
            serial,
            content: 1,
        };
        for number in 0..150 {
            versions.announce(version(number, 1));
        }
        assert_eq!(
            [
                versions.take_unannounced().len(),
                versions.take_unannounced().len()
            ],
            [100, 50]
        );
        versions.announce(version(7, 2));
        assert_eq!(versions.take_unannounced(), [version(7, 2)]);
        assert_eq!(versions.take_unannounced(), []);
        assert_eq!(versions.next_page()[0], version(0, 1));
        let rest = versions.next_page();
        assert_eq!((rest.len(), &rest[0]), (50, &version(100, 1)));
        assert_eq!(versions.next_page()[7], version(7, 2));
    }
}
