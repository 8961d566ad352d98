//! The zones that a server block serves, as queries, transfers and NOTIFY read them.

use std::ops::Deref;
use std::sync::Arc;

use arc_swap::ArcSwap;
use portolan_zone::ZoneMap;
use tokio::sync::watch;

/// A shared handle to the zones of a server block. Clones refer to the same zones.
///
/// Queries see each change at once. Transfers see only published versions, each with its own
/// serial, so that a secondary never receives two contents with the same serial.
#[derive(Clone, Debug, Default)]
pub struct ServedZones {
    /// The zones that queries are answered from.
    current: Arc<ArcSwap<ZoneMap>>,
    /// The version of the zones that was most recently published for transfers and NOTIFY.
    versions: watch::Sender<Arc<ZoneMap>>,
}

impl ServedZones {
    /// Returns the zones that queries are currently answered from, without locking.
    pub fn current(&self) -> impl Deref<Target = Arc<ZoneMap>> + use<> {
        self.current.load()
    }

    /// Subscribes to the published versions, starting with the latest. The channel closes when the
    /// zones are no longer served.
    pub fn versions(&self) -> watch::Receiver<Arc<ZoneMap>> {
        self.versions.subscribe()
    }

    /// Replaces the zones that queries are answered from, and returns the previous ones.
    pub fn set_current(&self, zones: Arc<ZoneMap>) -> Arc<ZoneMap> {
        self.current.swap(zones)
    }

    /// Publishes a version for zone transfers and NOTIFY, and returns the previous one.
    pub fn publish(&self, zones: Arc<ZoneMap>) -> Arc<ZoneMap> {
        self.versions.send_replace(zones)
    }
}
