//! What people are told of the server: the API below `/api/v1/`, which the commands
//! `explain`, `records` and `status` ask as well, and the pages, which say the same.
//!
//! The shapes and sentences are those of the crate `console`; here is gathered what they are
//! made of. Nothing of that is kept ready: whoever asks waits for it.

mod asked;
mod changes;
mod events;
mod explain;
mod facts;
mod health;
mod held;
mod hidden;
mod kubernetes;
mod members;
mod owner;
mod pages;
mod parameters;
mod pools;
mod problems;
mod publish;
mod records;
mod routes;
mod search;
mod series;
mod signing;
mod sources;
mod split;
mod steps;
mod traffic;
mod unreachable;
mod upstreams;
mod witnesses;
mod zone_records;
mod zones;

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use portolan_pool::Pools;
use portolan_proto::Name;
use portolan_server::Server;
use portolan_table::is_reverse;
use portolan_telemetry::metrics::Metrics;
use portolan_telemetry::readiness::Readiness;
use portolan_wan::Wan;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::at_work::AtWork;
use crate::builder::BuilderHandle;
use crate::clusters;
use crate::flush::Caches;
use crate::parts::Parts;
use crate::publish::Publishers;
use crate::turnover::now;

pub(crate) use self::asked::Asked;
use self::traffic::Traffic;

/// What people are told is made of this. Clones are the same.
#[derive(Clone)]
pub(crate) struct Console(Arc<Shared>);

/// What the clones share.
struct Shared {
    /// Answers queries.
    server: Arc<Server>,
    /// Knows who says what.
    builder: BuilderHandle,
    /// The members of clusters.
    clusters: clusters::Shown,
    /// The configuration in effect.
    at_work: AtWork,
    /// Whether the server is ready.
    readiness: Readiness,
    /// What is counted.
    metrics: Metrics,
    /// What became of questions.
    traffic: Traffic,
    /// The caches, which may be told to forget something.
    caches: Caches,
    /// What tells other servers names.
    publishers: Publishers,
    /// The pools.
    pools: Pools,
    /// The public address.
    wan: Wan,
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
    pub(crate) fn new(parts: &Parts, metrics: &Metrics, readiness: &Readiness) -> Self {
        let traffic = Traffic::new(parts);
        parts
            .tasks
            .spawn(traffic.clone().follow(parts.stop.clone()));
        let shared = Arc::new(Shared {
            server: Arc::clone(&parts.server),
            builder: parts.sources.builder.clone(),
            clusters: parts.clusters.clone(),
            at_work: parts.at_work.clone(),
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
        let check = unreachable::follow(Arc::clone(&shared));
        let check = parts.stop.clone().run_until_cancelled_owned(check);
        parts.tasks.spawn(check);
        Self(shared)
    }

    /// The name of this host, as people know it.
    fn host(&self) -> String {
        let members = self.0.clusters.members();
        let own = members.into_iter().find(|member| member.state == "self");
        own.map_or_else(|| self.0.at_work.load().host.clone(), |member| member.name)
    }
}

/// A point in time as the API has it: RFC 3339 in UTC, in whole seconds.
fn stamp(time: SystemTime) -> String {
    humantime::format_rfc3339_seconds(time).to_string()
}

/// How long ago something was.
fn since(time: SystemTime) -> Duration {
    now().duration_since(time).unwrap_or_default()
}

/// Whether a name is one of something, and not that of an address.
fn is_host(name: &Name) -> bool {
    !name.is_root() && !is_reverse(name.as_wire())
}

/// A name as people write it, without the final dot.
fn plain(name: &Name) -> String {
    if name.is_root() {
        return ".".to_owned();
    }
    let text = name.to_string();
    text.strip_suffix('.').unwrap_or(&text).to_owned()
}
