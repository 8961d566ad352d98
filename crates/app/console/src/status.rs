//! The server's status: this module collects the summary, and its children report on one
//! component each.

pub(crate) mod etcd;
mod failures;
pub(crate) mod members;
pub(crate) mod pools;
pub(crate) mod problems;
mod series;
mod sources;
pub(crate) mod summary;
mod top_names;
pub mod traffic;
pub(crate) mod upstreams;

use std::collections::BTreeSet;

use portolan_admin::AdminRequest;
use portolan_cluster::MemberStatus;
use portolan_forward::UpstreamStatus;
use portolan_runtime::readiness::ReadinessStatus as Readiness;
use portolan_table::{NameCounts, RecordSourceGroup};

use self::series::series;
use self::summary::{ServerStatus, ServerStatusOverview};
use self::traffic::TrafficHistory;
use self::upstreams::upstreams;
use crate::Console;
use crate::active::ActiveConfigSnapshot;
use crate::items::RecordSourceItem;
use crate::sources::kubernetes;
use crate::text::{elapsed_since, format_timestamp};

/// A plugin that adds to the status.
pub trait StatusPlugin: Send + Sync {
    /// Fills in the plugin's fields of the status.
    fn fill_status(&self, status: &mut ServerStatus, config: &ActiveConfigSnapshot);

    /// Returns the plugin's entries in the list of sources.
    fn sources(&self, _config: &ActiveConfigSnapshot) -> Vec<RecordSourceItem> {
        Vec::new()
    }
}

impl Console {
    /// Returns the server's current status, as anyone may see it.
    pub(crate) async fn status(&self) -> ServerStatus {
        self.status_with_details(None).await.0
    }

    /// Returns the status as the sender of `request` may see it, with the name counts and upstream states
    /// that it was computed from.
    pub(crate) async fn status_with_details(
        &self,
        request: Option<&AdminRequest>,
    ) -> (ServerStatus, NameCounts, Vec<UpstreamStatus>) {
        let is_authorized = request.is_some_and(|request| request.identity.author().is_some());
        let lost_changes = match request {
            Some(request) => self.lost_changes(request).await,
            None => Vec::new(),
        };
        let layout = self.view.active_config.load().clone();
        let (name_counts, stats) = self.view.builder.counts().await;
        let origins = || name_counts.origins.keys();
        let members = self.view.clusters.members();
        let (minute, span) = self.traffic.last_minute();
        let upstreams = upstreams(&layout).into_iter();
        let upstreams: Vec<UpstreamStatus> = upstreams.map(|(upstream, _)| upstream).collect();
        let has_docker = layout.has_docker();
        let is_docker_unreachable = layout.is_docker_unreachable();
        let readiness = self.readiness.status();
        let [entries, bytes, memory] = &self.series(&[
            "coredns_cache_entries",
            "portolan_cache_size_bytes",
            "process_resident_memory_bytes",
        ]);
        let sum = |series: &[(String, u64)]| series.iter().map(|(_, value)| value).sum();
        let unanswered = || upstreams.iter().filter(|it| it.round_trip.is_none());
        let mut status = ServerStatus::default();
        for plugin in &self.plugins.status {
            plugin.fill_status(&mut status, &layout);
        }
        status.offline.retain(|_| is_authorized);
        let (problems, omitted_problems) = self.all_problems(is_authorized);
        let overview = ServerStatusOverview {
            is_stopping: readiness == Readiness::ShuttingDown,
            is_starting: matches!(readiness, Readiness::Unready(_))
                && !is_docker_unreachable
                && kubernetes::handles(&layout).all(|source| source.errors().is_empty()),
            awaits_containers: is_docker_unreachable,
            problems,
            omitted_problems,
            names: name_counts.names,
            files: origins()
                .filter(|it| {
                    matches!(
                        it,
                        RecordSourceGroup::HostsFile(_) | RecordSourceGroup::TraefikFile(_)
                    )
                })
                .count(),
            hosts: count_hosts(&name_counts),
            clusters: origins()
                .filter(|it| matches!(it, RecordSourceGroup::Kubernetes(_)))
                .count(),
            has_inline_names: name_counts.origins.contains_key(&RecordSourceGroup::Inline),
            has_custom_names: name_counts.origins.contains_key(&RecordSourceGroup::Custom),
            zones: layout.blocks.iter().map(|it| it.zones.all().len()).sum(),
            etcd_keys: status
                .etcd
                .iter()
                .map(|it| it.keys)
                .reduce(usize::saturating_add),
            published_names: layout
                .blocks
                .iter()
                .any(|block| block.publishes)
                .then_some(status.published_names),
            upstreams: upstreams.len(),
            unconfirmed_upstreams: unanswered().count(),
            has_unanswered_queries: unanswered().any(|it| it.last_failure.is_some()),
            has_forwarded: minute.upstream > 0,
            label: layout.label(),
            accepts_custom_records: layout.custom_records().next().is_some(),
        };
        let is_unreachable =
            |member: &&MemberStatus| member.held || matches!(&*member.state, "failed" | "silent");
        let members_away = members.iter().filter(is_unreachable).count();
        let docker = match is_docker_unreachable {
            true => "away",
            false => "connected",
        };
        let mut status = ServerStatus {
            version: self.version.to_owned(),
            host: self.view.host(),
            uptime_s: elapsed_since(self.started).as_secs(),
            ready: readiness == Readiness::Ready,
            names: name_counts.names,
            rows: stats.rows,
            hidden: stats.hidden,
            docker: has_docker.then(|| docker.to_owned()),
            members: (!members.is_empty()).then_some(members.len()),
            members_away: (!members.is_empty()).then_some(members_away),
            not_reporting: self.reports.not_reporting(),
            lost_changes,
            upstreams: upstreams.len(),
            upstreams_down: upstreams.iter().filter(|it| it.fails()).count(),
            cache_entries: sum(entries),
            cache_bytes: sum(bytes),
            memory_bytes: memory.first().map(|(_, bytes)| *bytes),
            loaded: layout.loaded.map(format_timestamp),
            ..overview.describe(status)
        };
        if request.is_some_and(|request| request.identity.is_read_only()) {
            status.hide_problems();
        }
        let may_block = layout.has_block_lists() && !self.view.settings.is_on_standby();
        TrafficHistory::fill_status(&minute, span, may_block, &mut status);
        (status, name_counts, upstreams)
    }

    /// Returns the label and value pairs of each metric named in `names`; see [`series()`].
    pub(crate) fn series<const N: usize>(&self, names: &[&str; N]) -> [Vec<(String, u64)>; N] {
        series(&self.metrics, names)
    }
}

/// Returns the number of Docker Engines and cluster members that supply names.
fn count_hosts(name_counts: &NameCounts) -> usize {
    let hosts = name_counts
        .origins
        .keys()
        .filter_map(|origin| match origin {
            RecordSourceGroup::Engine(url) => Some(&**url),
            // A restarted member has a new ID, while the names of its former one are held.
            RecordSourceGroup::Member(id) => id.split('#').next(),
            _ => None,
        });
    hosts.collect::<BTreeSet<_>>().len()
}
