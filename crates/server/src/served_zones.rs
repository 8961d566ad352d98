//! The zones that a server block serves, as queries, transfers and NOTIFY read them.

use std::ops::Deref;
use std::sync::Arc;

use arc_swap::ArcSwap;
use portolan_zone::ZoneMap;
use tokio::sync::watch;

/// The zones of a server block. Clones are the same zones.
///
/// Queries see each change at once. Transfers go by versions: each has a serial of its
/// own, so that a secondary never has two contents with one serial.
#[derive(Clone, Debug, Default)]
pub struct ServedZones {
    /// What queries see.
    current: Arc<ArcSwap<ZoneMap>>,
    /// The last version.
    versions: watch::Sender<Arc<ZoneMap>>,
}

// === impl ServedZones ===

impl ServedZones {
    /// What queries see now. Takes no lock.
    pub fn current(&self) -> impl Deref<Target = Arc<ZoneMap>> + use<> {
        self.current.load()
    }

    /// The versions: the last one, and a notice of each that follows. It ends when
    /// nobody serves the zones any more.
    pub fn versions(&self) -> watch::Receiver<Arc<ZoneMap>> {
        self.versions.subscribe()
    }

    /// Shows zones to queries. Gives those that they saw so far.
    pub fn set_current(&self, zones: Arc<ZoneMap>) -> Arc<ZoneMap> {
        self.current.swap(zones)
    }

    /// Hands a version on to those who transfer it. Gives the one before.
    pub fn publish(&self, zones: Arc<ZoneMap>) -> Arc<ZoneMap> {
        self.versions.send_replace(zones)
    }
}
