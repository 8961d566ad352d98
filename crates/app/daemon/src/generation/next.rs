//! A generation that has been built but is not served yet.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use portolan_admin::AdminEndpoint;
use portolan_certificates::ServerTls;
use portolan_inspection::ActiveServerBlock;
use portolan_proto::Name;
use portolan_runtime::Tasks;
use portolan_runtime::readiness::ReadinessMode;
use portolan_server::{ListenAddr, ListenerRouting, ServerBlockId};
use portolan_source::SourceInspector;
use portolan_targets::WanDiscoverySettings;
use portolan_telemetry::errors::QueryErrorLogger;
use tokio_util::sync::CancellationToken;

use super::clients::ClientDirectoryPlan;
use super::source_set::RecordSourceSet;
use super::upstreams::RetainedCaches;
use crate::clusters::RunningClusterMember;
use crate::comparison::MemberSetup;
use crate::location::ListenerConfigLocations;
use crate::services::EnabledDirective;
use crate::source::RunningRecordSource;
use crate::startup::BlockStartup;

/// The record sources, cluster members and caches of a running configuration, which a reload may
/// reuse.
#[derive(Default)]
pub(super) struct StateKeptAcrossReloads {
    pub(super) sources: RecordSourceSet,
    /// The sources of each server block in their order, from which their successors may take over.
    pub(super) inspectors: BTreeMap<ServerBlockId, Vec<DirectiveInspector>>,
    pub(super) clusters: Vec<RunningClusterMember>,
    pub(super) caches: RetainedCaches,
}

/// The name of a source's directive, and its inspector.
pub(super) type DirectiveInspector = (&'static str, Arc<dyn SourceInspector>);

/// The running state of a new configuration that has been built but does not serve queries yet.
pub(crate) struct PendingConfigGeneration {
    /// The state that later reloads may reuse.
    pub(super) retained: StateKeptAcrossReloads,
    /// The sources that the previous configuration does not have.
    pub(super) started: Vec<Arc<RunningRecordSource>>,
    /// The tasks that belong only to this configuration and do not survive a reload.
    pub(super) tasks: Tasks,
    /// A signal that is cancelled when this configuration starts serving queries, which wakes the
    /// tasks that wait for that moment.
    pub(super) activated: CancellationToken,
    /// The DNS listeners and admin endpoints to open.
    pub(crate) plan: ListenPlan,
    /// The startup phases of the server blocks.
    pub(super) startups: Vec<BlockStartup>,
    /// The time to keep serving after the shutdown signal.
    pub(super) lameduck: Duration,
    /// The reporters of the `errors` directives.
    pub(super) reporters: Vec<Arc<QueryErrorLogger>>,
    /// The server blocks, as the console sees them.
    pub(super) blocks: Vec<ActiveServerBlock>,
    pub(super) clients: ClientDirectoryPlan,
    /// The part of the configuration that is compared with other cluster members, if any.
    pub(super) setup: Option<MemberSetup>,
    /// The directives that are in effect on each listener.
    pub(super) enabled: BTreeSet<EnabledDirective>,
    /// The settings of public address discovery, if it is enabled.
    pub(super) wan: Option<WanDiscoverySettings>,
}

/// The DNS listeners and admin endpoints that a configuration needs.
#[derive(Default)]
pub(crate) struct ListenPlan {
    /// The routing of each DNS listener.
    pub(crate) routings: BTreeMap<ListenAddr, ListenerRouting>,
    pub(crate) endpoints: Vec<AdminEndpoint>,
    /// The behavior of `/ready` after the server has been ready once.
    pub(crate) monitor: ReadinessMode,
    /// Each served zone with its listener, for the startup banner.
    pub(crate) zones: Vec<(Name, ListenAddr)>,
    /// The configuration location that requested each address, for error messages.
    pub(crate) locations: ListenerConfigLocations,
    /// The certificates with which the console is served, if it has `tls`.
    pub(crate) console_tls: Option<Arc<ServerTls>>,
}

impl PendingConfigGeneration {
    /// Creates the empty state for a new configuration, whose tasks are cancelled with those of the
    /// process.
    pub(super) fn new(process: &Tasks) -> Self {
        Self {
            retained: StateKeptAcrossReloads::default(),
            started: Vec::new(),
            tasks: process.child(),
            activated: CancellationToken::new(),
            plan: ListenPlan::default(),
            startups: Vec::new(),
            lameduck: Duration::ZERO,
            reporters: Vec::new(),
            blocks: Vec::new(),
            clients: ClientDirectoryPlan::default(),
            setup: None,
            enabled: BTreeSet::new(),
            wan: None,
        }
    }
}
