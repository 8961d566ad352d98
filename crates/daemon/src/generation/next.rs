//! What is built for a configuration, and not served yet.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;
use std::time::Duration;

use portolan_proto::Name;
use portolan_server::{ListenAddr, ListenerRouting};
use portolan_target::WanSettings;
use portolan_telemetry::admin::AdminEndpoint;
use portolan_telemetry::errors::ErrorReporter;
use portolan_telemetry::readiness::ReadinessMode;
use tokio_util::sync::CancellationToken;

use super::source_set::SourceSet;
use super::upstreams::RetainedCaches;
use crate::active_config::ActiveBlock;
use crate::clusters::RunningMember;
use crate::location::ListenerLocations;
use crate::publish::PlannedPublisher;
use crate::source::SourceIdentity;

/// What a generation has that the next one may keep.
#[derive(Default)]
pub(super) struct RetainedState {
    /// Its sources.
    pub(super) sources: SourceSet,
    /// Its members of clusters.
    pub(super) clusters: Vec<RunningMember>,
    /// Its caches.
    pub(super) caches: RetainedCaches,
}

/// A generation that is built and not served yet.
pub(crate) struct PendingGeneration {
    /// What it has that may last. Of its sources, these are the new ones: the others are
    /// still with the generation before.
    pub(super) retained: RetainedState,
    /// What each of its sources was made from.
    pub(super) identities: HashSet<SourceIdentity>,
    /// Ends what belongs to it alone.
    pub(super) stop: CancellationToken,
    /// Begins what has to wait until it is served.
    pub(super) activated: CancellationToken,
    /// What each listener routes, and where the admin endpoints are.
    pub(crate) plan: ListenPlan,
    /// How long to go on after the signal to stop.
    pub(super) lameduck: Duration,
    /// The `consolidate` windows.
    pub(super) reporters: Vec<Arc<ErrorReporter>>,
    /// Its server blocks, as people are told of them.
    pub(super) blocks: Vec<ActiveBlock>,
    /// Directives in effect: server, zone and view, and the name.
    pub(super) enabled: BTreeSet<([String; 3], &'static str)>,
    /// Its publishers.
    pub(super) publishers: Vec<PlannedPublisher>,
    /// How it finds the public address.
    pub(super) wan: Option<WanSettings>,
}

/// What is to be listened on.
#[derive(Default)]
pub(crate) struct ListenPlan {
    /// DNS listeners.
    pub(crate) routings: BTreeMap<ListenAddr, ListenerRouting>,
    /// Admin endpoints.
    pub(crate) endpoints: Vec<AdminEndpoint>,
    /// What `/ready` reports after it was ready once.
    pub(crate) monitor: ReadinessMode,
    /// Zones by listener, for the banner.
    pub(crate) zones: Vec<(Name, ListenAddr)>,
    /// Who asks for all that.
    pub(crate) locations: ListenerLocations,
}

// === impl Next ===

impl PendingGeneration {
    /// Nothing built yet. It ends with `stop`.
    pub(super) fn new(stop: &CancellationToken) -> Self {
        Self {
            retained: RetainedState::default(),
            identities: HashSet::new(),
            stop: stop.child_token(),
            activated: CancellationToken::new(),
            plan: ListenPlan::default(),
            lameduck: Duration::ZERO,
            reporters: Vec::new(),
            blocks: Vec::new(),
            enabled: BTreeSet::new(),
            publishers: Vec::new(),
            wan: None,
        }
    }
}
