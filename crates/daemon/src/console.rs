//! What people are told of the server: the API below `/api/v1/`, which the commands
//! `explain`, `records` and `status` ask as well, and the pages, which say the same.
//!
//! The shapes and sentences are those of the crate `console`; here is gathered what they are
//! made of. Nothing of that is kept ready: whoever asks waits for it.

mod changes;
mod events;
mod explain;
mod facts;
mod health;
mod hidden;
mod kubernetes;
mod matches;
mod members;
mod owner;
mod pages;
mod parameters;
mod pools;
mod problems;
mod publish;
mod records;
mod routes;
mod rows;
mod search;
mod series;
mod signing;
mod sources;
mod split;
mod steps;
mod top_names;
mod traffic;
mod unreachable;
mod upstreams;
mod zone_records;
mod zones;

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use portolan_pool::PoolRegistry;
use portolan_proto::Name;
use portolan_server::Server;
use portolan_table::is_reverse;
use portolan_telemetry::metrics::MetricsRegistry;
use portolan_telemetry::readiness::Readiness;
use portolan_wan::WanMonitor;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::active_config::ActiveConfig;
use crate::builder::BuilderHandle;
use crate::change_log::now;
use crate::clusters;
use crate::flush::ActiveCaches;
use crate::publish::Publishers;
use crate::services::SharedServices;

pub(crate) use self::top_names::TopName;
use self::traffic::TrafficHistory;

/// What people are told is made of this. Clones are the same.
#[derive(Clone)]
pub(crate) struct Console(Arc<ConsoleState>);

/// What the clones share.
struct ConsoleState {
    /// Answers queries.
    server: Arc<Server>,
    /// Knows who says what.
    builder: BuilderHandle,
    /// The members of clusters.
    clusters: clusters::ActiveClusters,
    /// The configuration in effect.
    active_config: ActiveConfig,
    /// Whether the server is ready.
    readiness: Readiness,
    /// What is counted.
    metrics: MetricsRegistry,
    /// What became of questions.
    traffic: TrafficHistory,
    /// The caches, which may be told to forget something.
    caches: ActiveCaches,
    /// What tells other servers names.
    publishers: Publishers,
    /// The pools.
    pools: PoolRegistry,
    /// The public address.
    wan: WanMonitor,
    /// Tasks that tell clients what happens.
    tasks: TaskTracker,
    /// Ends them.
    stop: CancellationToken,
    /// When the process started.
    started: SystemTime,
}

// === impl Console ===

impl Console {
    /// Tells of what generations share, and follows what becomes of questions.
    pub(crate) fn new(
        parts: &SharedServices,
        metrics: &MetricsRegistry,
        readiness: &Readiness,
    ) -> Self {
        let traffic = TrafficHistory::new(parts);
        parts.tasks.spawn(traffic.clone().run(parts.stop.clone()));
        let shared = Arc::new(ConsoleState {
            server: Arc::clone(&parts.server),
            builder: parts.sources.builder.clone(),
            clusters: parts.clusters.clone(),
            active_config: parts.active_config.clone(),
            readiness: readiness.clone(),
            metrics: metrics.clone(),
            traffic,
            caches: parts.caches.clone(),
            publishers: parts.publishers.clone(),
            pools: parts.sources.pools.clone(),
            wan: parts.sources.wan.clone(),
            tasks: parts.tasks.clone(),
            stop: parts.stop.clone(),
            started: now(),
        });
        let check = unreachable::run(Arc::clone(&shared));
        let check = parts.stop.clone().run_until_cancelled_owned(check);
        parts.tasks.spawn(check);
        Self(shared)
    }

    /// The name of this host, as people know it.
    fn host(&self) -> String {
        let members = self.0.clusters.members();
        let own = members.into_iter().find(|member| member.state == "self");
        own.map_or_else(
            || self.0.active_config.load().host.clone(),
            |member| member.name,
        )
    }
}

/// A point in time as the API has it: RFC 3339 in UTC, in whole seconds.
fn format_timestamp(time: SystemTime) -> String {
    humantime::format_rfc3339_seconds(time).to_string()
}

/// How long ago something was.
fn elapsed_since(time: SystemTime) -> Duration {
    now().duration_since(time).unwrap_or_default()
}

/// Whether a name is one of something, and not that of an address.
fn is_forward_name(name: &Name) -> bool {
    !name.is_root() && !is_reverse(name.as_wire())
}

/// A name as people write it, without the final dot.
fn display_name(name: &Name) -> String {
    if name.is_root() {
        return ".".to_owned();
    }
    let text = name.to_string();
    text.strip_suffix('.').unwrap_or(&text).to_owned()
}
