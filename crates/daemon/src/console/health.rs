//! Whether all is well, and the figures that go with it.

use portolan_cluster::Member;
use portolan_console::{Overview, Status};
use portolan_forward::UpstreamState;
use portolan_table::{Census, Origin};
use portolan_telemetry::readiness::Status as Readiness;

use super::series::series;
use super::traffic::Traffic;
use super::upstreams::upstreams;
use super::{Console, problems, since, stamp};
use crate::version;

// === impl Console ===

impl Console {
    /// Whether all is well.
    pub(super) async fn status(&self) -> Status {
        self.state().await.0
    }

    /// Whether all is well, and what that is made of.
    pub(super) async fn state(&self) -> (Status, Census, Vec<UpstreamState>) {
        let shared = &self.0;
        let layout = shared.at_work.load().clone();
        let (census, figures) = shared.builder.census().await;
        let origins = || census.origins.keys();
        let members = shared.clusters.members();
        let (minute, span) = shared.traffic.last_minute();
        let upstreams = upstreams(&layout).into_iter();
        let upstreams: Vec<UpstreamState> = upstreams.map(|(upstream, _)| upstream).collect();
        let has_docker = layout.has_docker();
        let away = layout
            .blocks
            .iter()
            .find_map(|block| layout.docker_away(block));
        let readiness = shared.readiness.status();
        let [entries, octets, memory] = &self.series(&[
            "coredns_cache_entries",
            "portolan_cache_size_bytes",
            "process_resident_memory_bytes",
        ]);
        let sum = |series: &[(String, u64)]| series.iter().map(|(_, value)| value).sum();
        let unheard = || upstreams.iter().filter(|it| it.round_trip.is_none());
        let overview = Overview {
            is_stopping: readiness == Readiness::ShuttingDown,
            is_starting: matches!(readiness, Readiness::Unready(_)) && away.is_none(),
            problems: problems::all(),
            names: census.names,
            files: origins()
                .filter(|it| matches!(it, Origin::HostsFile(_) | Origin::TraefikFile(_)))
                .count(),
            hosts: origins()
                .filter(|it| matches!(it, Origin::Engine(_) | Origin::Member(_)))
                .count(),
            clusters: origins()
                .filter(|it| matches!(it, Origin::Kubernetes(_)))
                .count(),
            has_inline_names: census.origins.contains_key(&Origin::Inline),
            zones: layout.blocks.iter().map(|it| it.zones.all().len()).sum(),
            is_publishing: !shared.publishers.summaries().is_empty(),
            upstreams: upstreams.len(),
            unheard_upstreams: unheard().count(),
            has_asked_in_vain: unheard().any(|it| it.last_failure.is_some()),
            label: layout.label(),
        };
        let is_away = |member: &&Member| matches!(&*member.state, "failed" | "silent");
        let members_away = members.iter().filter(is_away).count();
        let docker = if away.is_some() { "away" } else { "connected" };
        let mut status = Status {
            version: version::VERSION.to_owned(),
            host: self.host(),
            uptime_s: since(shared.started).as_secs(),
            ready: readiness == Readiness::Ready,
            names: census.names,
            rows: figures.rows,
            hidden: figures.hidden,
            docker: has_docker.then(|| docker.to_owned()),
            members: (!members.is_empty()).then_some(members.len()),
            members_away: (!members.is_empty()).then_some(members_away),
            upstreams: upstreams.len(),
            upstreams_down: upstreams.iter().filter(|it| it.fails()).count(),
            cache_entries: sum(entries),
            cache_bytes: sum(octets),
            memory_bytes: memory.first().map(|(_, octets)| *octets),
            loaded: layout.loaded.map(stamp),
            ..overview.into_status()
        };
        Traffic::tell(&minute, span, &mut status);
        (status, census, upstreams)
    }

    /// The series of some families: see [`series`].
    pub(super) fn series<const N: usize>(&self, names: &[&str; N]) -> [Vec<(String, u64)>; N] {
        series(&self.0.metrics, names)
    }
}
