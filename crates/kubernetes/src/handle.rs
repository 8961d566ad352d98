//! What others see of a source: how far it has come, and why objects are left out.

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use portolan_proto::{Name, Qname};
use portolan_table::RecordSource;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::config::KubernetesConfig;
use crate::inventory::{InventoryEntry, ObjectInventory};
use crate::kind::ResourceKind;
use crate::outcome::ObjectOmission;
use crate::records::ZoneRecords;

/// A source at work.
pub struct KubernetesHandle {
    /// Its directive.
    config: Arc<KubernetesConfig>,
    /// The name of its cluster.
    cluster: Arc<str>,
    /// Its objects. No query takes this lock.
    inventory: Mutex<ObjectInventory>,
    /// What keeps it from following them.
    pub(crate) errors: Mutex<Vec<KubernetesSourceError>>,
    /// See [`Self::records`].
    pub(crate) records: watch::Sender<Arc<ZoneRecords>>,
    /// See [`Self::has_begun`].
    pub(crate) has_begun: watch::Sender<bool>,
    /// See [`Self::is_ready`].
    pub(crate) is_ready: watch::Sender<bool>,
    /// See [`Self::is_complete`].
    pub(crate) is_complete: watch::Sender<bool>,
    /// Whether unknown names of its zones fail.
    pub(crate) holds_zones: AtomicBool,
    /// Whether they do so in the root zone, too.
    pub(crate) holds_root: AtomicBool,
}

/// What keeps a source from following its objects.
#[derive(Clone, Debug)]
pub enum KubernetesSourceError {
    /// Requests fail with this error; and what may help.
    Unreachable(String, &'static str),
    /// A kind may not be listed.
    Forbidden(ResourceKind),
}

/// Most objects that are told of for one name.
const MAX_REPORTED_OBJECTS: usize = 8;

// === impl Handle ===

impl KubernetesHandle {
    /// That of a source that knows nothing yet.
    pub(crate) fn new(config: KubernetesConfig, cluster: Arc<str>, now: Instant) -> Self {
        let config = Arc::new(config);
        Self {
            inventory: Mutex::new(ObjectInventory::new(Arc::clone(&config), now)),
            config,
            cluster,
            errors: Mutex::default(),
            records: watch::Sender::default(),
            has_begun: watch::Sender::new(false),
            is_ready: watch::Sender::new(false),
            is_complete: watch::Sender::new(false),
            holds_zones: AtomicBool::new(true),
            holds_root: AtomicBool::new(true),
        }
    }

    /// Its directive.
    pub fn config(&self) -> &KubernetesConfig {
        &self.config
    }

    /// The name of its cluster.
    pub fn cluster(&self) -> &Arc<str> {
        &self.cluster
    }

    /// Its records that only a zone can hold.
    pub fn records(&self) -> watch::Receiver<Arc<ZoneRecords>> {
        self.records.subscribe()
    }

    /// Whether it is ready, or queries have waited long enough.
    pub fn has_begun(&self) -> watch::Receiver<bool> {
        self.has_begun.subscribe()
    }

    /// Whether every kind was listed, absent or forbidden (but not all), or a minute has passed.
    pub fn is_ready(&self) -> watch::Receiver<bool> {
        self.is_ready.subscribe()
    }

    /// Whether every kind was listed or absent, so that publishers may delete.
    pub fn is_complete(&self) -> watch::Receiver<bool> {
        self.is_complete.subscribe()
    }

    /// Whether a name must not be denied yet, because the first lists may have it.
    pub fn awaits(&self, qname: &Qname) -> bool {
        let holds = |zone: &Name| {
            qname.is_within(zone) && (!zone.is_root() || self.holds_root.load(Ordering::Acquire))
        };
        self.holds_zones.load(Ordering::Acquire) && self.config.zones.iter().any(holds)
    }

    /// What keeps it from following its objects.
    pub fn errors(&self) -> Vec<KubernetesSourceError> {
        self.errors
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    /// The objects that have a name and give it no answer, and why.
    pub fn omissions_for(&self, name: &Name) -> Vec<(RecordSource, ObjectOmission)> {
        let explain = |entry: &InventoryEntry| {
            entry
                .omission_for(name, &self.config)
                .map(|it| (self.source(entry), it))
        };
        self.inventory()
            .entries()
            .iter()
            .filter_map(explain)
            .take(MAX_REPORTED_OBJECTS)
            .collect()
    }

    /// The objects that have lost one of these addresses, and for how long they keep it.
    pub fn address_holds(&self, values: &[String]) -> Vec<(RecordSource, Duration)> {
        let now = Instant::now();
        let remaining_hold = |entry: &InventoryEntry| {
            let left = entry.holds(values)?.saturating_duration_since(now);
            Some((self.source(entry), left))
        };
        self.inventory()
            .entries()
            .iter()
            .filter_map(remaining_hold)
            .collect()
    }

    /// An object as a source of the table.
    pub(crate) fn source(&self, entry: &InventoryEntry) -> RecordSource {
        RecordSource::Kubernetes {
            cluster: Arc::clone(&self.cluster),
            object: entry.key().to_string().into(),
        }
    }

    /// Its objects, locked.
    pub(crate) fn inventory(&self) -> MutexGuard<'_, ObjectInventory> {
        self.inventory
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for KubernetesHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Handle").field(&self.cluster).finish()
    }
}
