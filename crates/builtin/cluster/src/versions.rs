//! The exchange of zone versions between members.
//!
//! A secondary may query any member, so members that serve the same content must use the same
//! serial. The code that serves the zones decides how to react to a received version.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use parking_lot::Mutex;
use portolan_proto::Name;
use portolan_replication::{MemberId, ZoneVersion};
use tokio::sync::{Notify, broadcast};

/// A handle for announcing zone versions to other members and receiving theirs. Clones share their
/// state.
#[derive(Clone, Debug)]
pub struct ZoneVersionExchange(Arc<ZoneVersionExchangeState>);

#[derive(Debug)]
struct ZoneVersionExchangeState {
    own: Mutex<LocalZoneVersions>,
    /// Notified when there is a new version to announce.
    changed: Notify,
    /// Versions received from other members, each with the sender's name.
    received: broadcast::Sender<(Arc<str>, ZoneVersion)>,
}

/// The zone versions that this member announces.
#[derive(Debug, Default)]
struct LocalZoneVersions {
    /// The serial and content digest of each zone.
    versions: BTreeMap<Name, (u32, u64)>,
    /// The zones whose current version has not been announced yet.
    unannounced: BTreeSet<Name>,
    /// The last zone in the previous periodic announcement; the next one continues after it.
    cursor: Option<Name>,
    /// This member's ID, and the series of SOA serials that it chose under that ID so that its
    /// serials differ from other members'.
    series: Option<(MemberId, u64)>,
}

impl ZoneVersionExchange {
    /// Announces a zone version to the other members, replacing the previous version of that zone.
    pub fn announce(&self, version: ZoneVersion) {
        let ZoneVersion {
            zone,
            serial,
            content,
        } = version;
        let mut own = self.0.own.lock();
        if own.versions.len() < MAX_ZONES || own.versions.contains_key(&zone) {
            own.unannounced.insert(zone.clone());
            own.versions.insert(zone, (serial, content));
            self.0.changed.notify_one();
        }
    }

    /// Returns the number of this member's series of SOA serials, which keeps its serials distinct
    /// from other members'.
    pub fn serial_series(&self) -> u64 {
        self.0
            .own
            .lock()
            .series
            .as_ref()
            .map_or(0, |(_, number)| *number)
    }

    /// Chooses this member's series of SOA serials from its ID. If two members choose the same
    /// series, the one with the higher ID moves to a free one and keeps it even when the other
    /// disappears, since that may only be a partition.
    pub(crate) fn choose_serial_series(&self, me: &MemberId, members: &[&MemberId]) {
        let mut own = self.0.own.lock();
        let preferred = match &own.series {
            Some((id, series)) if id == me => *series,
            _ => default_series(me),
        };
        let chosen = (preferred..SERIES_COUNT)
            .chain(0..preferred)
            .find(|series| is_series_free(*series, me, members))
            .unwrap_or(preferred);
        own.series = Some((me.clone(), chosen));
    }

    /// Subscribes to the zone versions that other members announce, each with the member's name.
    /// Versions are announced periodically, so a missed one arrives again later.
    pub fn subscribe(&self) -> broadcast::Receiver<(Arc<str>, ZoneVersion)> {
        self.0.received.subscribe()
    }

    /// Forwards versions received from another member to the subscribers.
    pub(crate) fn on_versions(&self, versions: Vec<(Arc<str>, ZoneVersion)>) {
        for version in versions {
            // There are no subscribers if no zones are served.
            let _ = self.0.received.send(version);
        }
    }

    /// Waits until there is a new version to announce.
    pub(crate) async fn changed(&self) {
        self.0.changed.notified().await;
    }

    /// Removes and returns up to `VERSIONS_PER_MESSAGE` versions that have not been announced yet.
    pub(crate) fn take_unannounced(&self) -> Vec<ZoneVersion> {
        let mut own = self.0.own.lock();
        let zones: Vec<Name> = (0..VERSIONS_PER_MESSAGE)
            .map_while(|_| own.unannounced.pop_first())
            .collect();
        own.versions_of(zones)
    }

    /// Returns the next batch of zone versions for the periodic announcement to other members.
    pub(crate) fn next_page(&self) -> Vec<ZoneVersion> {
        let mut own = self.0.own.lock();
        let start = own.cursor.take().map_or(Bound::Unbounded, Bound::Excluded);
        let zones: Vec<Name> = own
            .versions
            .range((start, Bound::Unbounded))
            .map(|(zone, _)| zone)
            .take(VERSIONS_PER_MESSAGE)
            .cloned()
            .collect();
        if zones.len() == VERSIONS_PER_MESSAGE {
            own.cursor = zones.last().cloned();
        }
        own.versions_of(zones)
    }
}

impl Default for ZoneVersionExchange {
    fn default() -> Self {
        Self(Arc::new(ZoneVersionExchangeState {
            own: Mutex::default(),
            changed: Notify::new(),
            received: broadcast::Sender::new(MAX_RECEIVED),
        }))
    }
}

impl LocalZoneVersions {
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

/// Returns whether `me` may use a series. It belongs to the lowest ID that has it as its default.
fn is_series_free(series: u64, me: &MemberId, members: &[&MemberId]) -> bool {
    members
        .iter()
        .filter(|id| default_series(id) == series)
        .all(|id| series == default_series(me) && *id >= me)
}

/// Derives a member's default series of SOA serials from its ID. Every member computes the same
/// result.
fn default_series(id: &MemberId) -> u64 {
    id.as_str()
        .bytes()
        .map(u64::from)
        .fold(0, |sum, octet| (sum * 37 + octet) % SERIES_COUNT)
}

/// The number of distinct series of SOA serials that members can choose from, so that their serials
/// do not collide.
const SERIES_COUNT: u64 = 64;

/// Maximum number of zones whose versions are announced.
const MAX_ZONES: usize = 10_000;

const VERSIONS_PER_MESSAGE: usize = 100;

/// Capacity of the channel for received versions.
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
