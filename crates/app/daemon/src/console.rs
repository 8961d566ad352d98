//! The backend of the web console and of the API under `/api/v1/`, which the commands `explain`,
//! `records` and `status` also use.
//!
//! The `console` crate defines the response types and their wording; this module collects the data
//! for them. Nothing is precomputed: the data is collected for each request.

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
use std::time::Duration;
use std::time::SystemTime;

pub(crate) use portolan_console::TopName;
use portolan_pool::PoolRegistry;
use portolan_proto::Name;
use portolan_server::Server;
use portolan_table::change_history::now;
use portolan_table::is_reverse;
use portolan_table::writer::BuilderHandle;
use portolan_telemetry::metrics::MetricsRegistry;
use portolan_telemetry::readiness::Readiness;
use portolan_wan::WanMonitor;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use self::traffic::TrafficHistory;
use crate::active_config::ActiveConfig;
use crate::clusters;
use crate::flush::ActiveCaches;
use crate::publish::Publishers;
use crate::services::SharedServices;

/// The request handler of the console and the API. Clones share their state.
#[derive(Clone)]
pub(crate) struct Console(Arc<ConsoleState>);

/// The server components that the console reads from.
struct ConsoleState {
    server: Arc<Server>,
    /// The table builder, which knows the source of each record.
    builder: BuilderHandle,
    clusters: clusters::ActiveClusters,
    /// The active configuration.
    active_config: ActiveConfig,
    readiness: Readiness,
    metrics: MetricsRegistry,
    /// Recent query statistics.
    traffic: TrafficHistory,
    /// The response caches, for flush requests.
    caches: ActiveCaches,
    publishers: Publishers,
    pools: PoolRegistry,
    wan: WanMonitor,
    /// Tracks the tasks that stream events to clients.
    tasks: TaskTracker,
    /// Cancels the event streams at shutdown.
    stop: CancellationToken,
    started: SystemTime,
}

impl Console {
    /// Creates the console, and spawns the tasks that sample traffic and run the reachability
    /// check.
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

    /// Returns the display name of this host: its cluster member name if it has one, otherwise its
    /// host name.
    fn host(&self) -> String {
        let members = self.0.clusters.members();
        let own = members.into_iter().find(|member| member.state == "self");
        own.map_or_else(
            || self.0.active_config.load().host.clone(),
            |member| member.name,
        )
    }
}

/// Formats a time for the API: RFC 3339 in UTC, in whole seconds.
fn format_timestamp(time: SystemTime) -> String {
    humantime::format_rfc3339_seconds(time).to_string()
}

/// Returns the time elapsed since `time`, or zero if it is in the future.
fn elapsed_since(time: SystemTime) -> Duration {
    now().duration_since(time).unwrap_or_default()
}

/// Returns whether `name` is a forward name, that is, neither the root nor a reverse name.
fn is_forward_name(name: &Name) -> bool {
    !name.is_root() && !is_reverse(name.as_wire())
}

/// Formats a name for display, without the trailing dot.
fn display_name(name: &Name) -> String {
    if name.is_root() {
        return ".".to_owned();
    }
    let text = name.to_string();
    text.strip_suffix('.').unwrap_or(&text).to_owned()
}
