//! The zones that a server block serves, as queries, transfers and NOTIFY read them.

use std::ops::Deref;
use std::sync::Arc;

use arc_swap::{ArcSwap, ArcSwapOption};
use portolan_proto::Name;
use portolan_zone::{ZoneMap, is_newer};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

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
    /// The versions before they are signed, if `versions` holds signed copies.
    unsigned: Option<watch::Sender<Arc<ZoneMap>>>,
    /// Set while an acknowledged change is in no version yet, and cancelled once it is.
    next_version: Arc<ArcSwapOption<CancellationToken>>,
}

impl ServedZones {
    /// Returns a handle to the same zones, through which signed copies of their versions are
    /// published.
    #[must_use]
    pub fn for_signed_versions(&self) -> Self {
        Self {
            versions: watch::Sender::default(),
            unsigned: Some(self.versions.clone()),
            ..self.clone()
        }
    }

    /// Makes transfers wait until [`Self::release_transfers`] is called, because a client that has
    /// changed a zone expects to find its change in a transfer.
    pub fn hold_transfers(&self) {
        if self.next_version.load().is_none() {
            self.next_version.store(Some(Arc::default()));
        }
    }

    /// Lets transfers continue, after a version with all changes has been published.
    pub fn release_transfers(&self) {
        if let Some(next_version) = self.next_version.swap(None) {
            next_version.cancel();
        }
    }

    /// Waits until there is a version of the zone `apex` that contains all acknowledged changes.
    pub(crate) async fn wait_for_version(&self, apex: &Name) {
        if let Some(next_version) = self.next_version.load_full() {
            next_version.cancelled().await;
        }
        let serial = |zones: &ZoneMap| Some(zones.zone(apex)?.soa().serial);
        let latest = self.unsigned.as_ref().and_then(|it| serial(&it.borrow()));
        let is_recent = |own| latest.is_none_or(|latest| !is_newer(latest, own));
        let mut versions = self.versions();
        drop(
            versions
                .wait_for(|it| serial(it).is_some_and(is_recent))
                .await,
        );
    }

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
