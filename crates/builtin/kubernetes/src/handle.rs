//! The state of a source that other components can read: its readiness, its errors, and why objects
//! are skipped.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use portolan_proto::{Name, Qname};
use portolan_source::Inventory;
use portolan_table::{LoadPolicy, LoadState, LocalSource, RecordSource, SourceLoad};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::access::ApiCredentialSource;
use crate::directive::K8sGateway;
use crate::kind::ResourceKind;
use crate::outcome::SkippedNamesReport;
use crate::records::ZoneRecords;
use crate::tracker::{ObjectTracker, TrackedKubeObject};
use crate::words::OBJECT;

/// The shared state of a running `k8s_gateway` source, used for readiness checks and diagnostics.
pub struct KubernetesHandle {
    config: Arc<K8sGateway>,
    pub(crate) access: ApiCredentialSource,
    /// The objects that have rows, including those from before a restart or a reload.
    pub(crate) inventory: Inventory,
    /// The source's objects. DNS queries never take this lock.
    tracker: Mutex<ObjectTracker>,
    /// The errors that currently prevent watching the objects.
    pub(crate) errors: Mutex<Vec<KubernetesSourceError>>,
    /// The records, such as TXT and MX, that are served from a zone rather than from the record
    /// table.
    pub(crate) records: watch::Sender<Arc<ZoneRecords>>,
    /// Whether the API server has yet to list the objects, which queries read without a lock.
    pub(crate) is_unlisted: AtomicBool,
    pub(crate) began: Instant,
}

/// An error that prevents a Kubernetes source from watching its objects.
#[derive(Clone, Debug)]
pub enum KubernetesSourceError {
    /// Requests to the API server fail. Contains the error message and a hint.
    Unreachable(String, &'static str),
    /// The API server forbids listing this kind.
    Forbidden(ResourceKind),
}

/// The maximum number of objects that are reported for one name.
const MAX_REPORTED_OBJECTS: usize = 8;

/// The time for which unknown names in the root zone do not fall through while the first lists are
/// pending.
const ROOT_HOLD_TIMEOUT: Duration = Duration::from_secs(5);

/// The time for which unknown names in other zones do not fall through. It is limited, because
/// their public names must keep working, and the API server's own name may be among them.
const ZONE_HOLD_TIMEOUT: Duration = Duration::from_mins(1);

impl KubernetesHandle {
    pub(crate) fn new(
        config: K8sGateway,
        access: ApiCredentialSource,
        inventory: Inventory,
    ) -> Self {
        let config = Arc::new(config);
        let began = Instant::now();
        Self {
            tracker: Mutex::new(ObjectTracker::new(Arc::clone(&config), began)),
            config,
            access,
            inventory,
            errors: Mutex::default(),
            records: watch::Sender::default(),
            is_unlisted: AtomicBool::new(true),
            began,
        }
    }

    /// Returns the configuration of the source's directive.
    pub fn config(&self) -> &K8sGateway {
        &self.config
    }

    /// Returns the name of the cluster, which is that of its kubeconfig context.
    pub fn cluster(&self) -> &Arc<str> {
        &self.access.cluster
    }

    /// Returns a receiver for the records that need a zone, such as TXT and MX, and cannot be
    /// stored in the record table.
    pub fn records(&self) -> watch::Receiver<Arc<ZoneRecords>> {
        self.records.subscribe()
    }

    /// Returns the progress of the first lists.
    pub fn load(&self) -> SourceLoad {
        SourceLoad {
            subject: format!("the Kubernetes cluster {}", self.cluster()).into(),
            policy: LoadPolicy {
                transfer_wait: LoadPolicy::WHOLE_ZONE_WAIT,
                changes_only_by_edit: false,
                // One kind of object may fail while the others are still being listed.
                attempted: LoadState::Partial,
                incomplete_hint: "Kubernetes has not listed every kind of object that 'resources' \
                                  names: see the log for the cause",
                ..LoadPolicy::FILES
            },
            zones: if self.config.publish_only {
                Vec::new()
            } else {
                self.config.zones.clone()
            },
            state: self.inventory.load_state(),
        }
    }

    /// Returns whether `qname` must not get a negative answer yet, because the initial lists from
    /// the API server are pending and may contain it.
    pub fn awaits(&self, qname: &Qname) -> bool {
        self.is_in_unlisted_zone(qname, |zone| {
            !zone.is_root() || self.began.elapsed() < ROOT_HOLD_TIMEOUT
        })
    }

    /// Returns whether a query for `qname` fails if the name is unknown, instead of going on.
    pub(crate) fn must_fail_if_unknown(&self, qname: &Qname) -> bool {
        self.awaits(qname)
            && self.is_in_unlisted_zone(qname, |_| self.began.elapsed() < ZONE_HOLD_TIMEOUT)
    }

    /// Returns whether the lists are pending for a zone of `qname`. For a name that falls through,
    /// only the zones that `is_held` selects count.
    fn is_in_unlisted_zone(&self, qname: &Qname, is_held: impl Fn(&Name) -> bool) -> bool {
        if !self.is_unlisted.load(Ordering::Acquire) {
            return false;
        }
        let falls_through = self
            .config
            .fallthrough
            .as_ref()
            .is_some_and(|fallthrough| fallthrough.covers(&qname.to_name()));
        self.config
            .zones
            .iter()
            .any(|zone| qname.is_within(zone) && (!falls_through || is_held(zone)))
    }

    /// Returns the errors that currently prevent watching the objects.
    pub fn errors(&self) -> Vec<KubernetesSourceError> {
        self.errors.lock().clone()
    }

    /// Returns the objects that mention `name` but provide no answer for it, each with the reason.
    pub fn omissions_for(&self, name: &Name) -> Vec<(RecordSource, SkippedNamesReport)> {
        let explain = |entry: &TrackedKubeObject| {
            entry
                .omission_for(name, &self.config)
                .map(|it| (RecordSource::Local(self.source(entry)), it))
        };
        self.tracker()
            .entries()
            .iter()
            .filter_map(explain)
            .take(MAX_REPORTED_OBJECTS)
            .collect()
    }

    /// Returns the objects that have lost one of the addresses in `values` but are still served
    /// with it, each with the time remaining.
    pub fn address_holds(&self, values: &[String]) -> Vec<(RecordSource, Duration)> {
        let now = Instant::now();
        let remaining_hold = |entry: &TrackedKubeObject| {
            let left = entry.holds(values)?.saturating_duration_since(now);
            Some((RecordSource::Local(self.source(entry)), left))
        };
        self.tracker()
            .entries()
            .iter()
            .filter_map(remaining_hold)
            .collect()
    }

    /// Returns the identifier of an object as a source in the record table.
    pub(crate) fn source(&self, entry: &TrackedKubeObject) -> LocalSource {
        let object = entry.key().to_string().into();
        LocalSource::new(&OBJECT, Arc::clone(self.cluster()), object)
    }

    pub(crate) fn tracker(&self) -> MutexGuard<'_, ObjectTracker> {
        self.tracker.lock()
    }
}

impl fmt::Debug for KubernetesHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("KubernetesHandle")
            .field(self.cluster())
            .finish()
    }
}
