//! What is built for a configuration, and not served yet.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;
use std::time::Duration;

use portolan_proto::Name;
use portolan_server::{ListenAddr, Routing};
use portolan_target::WanSettings;
use portolan_telemetry::admin::Endpoint;
use portolan_telemetry::errors::ErrorReporter;
use portolan_telemetry::readiness::Monitor;
use tokio_util::sync::CancellationToken;

use super::source_set::SourceSet;
use super::upstreams::Caches;
use crate::at_work::BlockAtWork;
use crate::clusters::Running;
use crate::place::Askers;
use crate::publish::Planned;
use crate::source::Identity;

/// What a generation has that the next one may keep.
#[derive(Default)]
pub(super) struct Lasting {
    /// Its sources.
    pub(super) sources: SourceSet,
    /// Its members of clusters.
    pub(super) clusters: Vec<Running>,
    /// Its caches.
    pub(super) caches: Caches,
}

/// A generation that is built and not served yet.
pub(crate) struct Next {
    /// What it has that may last. Of its sources, these are the new ones: the others are
    /// still with the generation before.
    pub(super) lasting: Lasting,
    /// What each of its sources was made from.
    pub(super) identities: HashSet<Identity>,
    /// Ends what belongs to it alone.
    pub(super) stop: CancellationToken,
    /// Begins what has to wait until it is served.
    pub(super) begun: CancellationToken,
    /// What each listener routes, and where the admin endpoints are.
    pub(crate) plan: Plan,
    /// How long to go on after the signal to stop.
    pub(super) lameduck: Duration,
    /// The `consolidate` windows.
    pub(super) reporters: Vec<Arc<ErrorReporter>>,
    /// Its server blocks, as people are told of them.
    pub(super) blocks: Vec<BlockAtWork>,
    /// Directives in effect: server, zone and view, and the name.
    pub(super) enabled: BTreeSet<([String; 3], &'static str)>,
    /// Its publishers.
    pub(super) publishers: Vec<Planned>,
    /// How it finds the public address.
    pub(super) wan: Option<WanSettings>,
}

/// What is to be listened on.
#[derive(Default)]
pub(crate) struct Plan {
    /// DNS listeners.
    pub(crate) routings: BTreeMap<ListenAddr, Routing>,
    /// Admin endpoints.
    pub(crate) endpoints: Vec<Endpoint>,
    /// What `/ready` reports after it was ready once.
    pub(crate) monitor: Monitor,
    /// Zones by listener, for the banner.
    pub(crate) zones: Vec<(Name, ListenAddr)>,
    /// Who asks for all that.
    pub(crate) askers: Askers,
}

// === impl Next ===

impl Next {
    /// Nothing built yet. It ends with `stop`.
    pub(super) fn new(stop: &CancellationToken) -> Self {
        Self {
            lasting: Lasting::default(),
            identities: HashSet::new(),
            stop: stop.child_token(),
            begun: CancellationToken::new(),
            plan: Plan::default(),
            lameduck: Duration::ZERO,
            reporters: Vec::new(),
            blocks: Vec::new(),
            enabled: BTreeSet::new(),
            publishers: Vec::new(),
            wan: None,
        }
    }
}
