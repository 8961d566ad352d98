//! Whether all is well, and the figures that go with it.

use portolan_console::{Health, Status, age};
use portolan_forward::UpstreamState;
use portolan_table::{Census, Origin};
use portolan_telemetry::readiness::Status as Readiness;

use super::members::clashes;
use super::series::series;
use super::sources::BAD_LINES;
use super::traffic::Traffic;
use super::upstreams::{failure, upstreams};
use super::{Console, kubernetes, since, stamp, zones};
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
        let [
            bad_lines,
            bad_routers,
            bad_labels,
            entries,
            octets,
            memory,
            expiry,
        ] = &self.series(&[
            BAD_LINES,
            BAD_ROUTERS,
            "portolan_docker_mislabeled_containers",
            "coredns_cache_entries",
            "portolan_cache_size_bytes",
            "process_resident_memory_bytes",
            "portolan_tls_certificate_expiry_seconds",
        ]);
        let expired = expiry.iter().filter(|(_, seconds)| *seconds == 0);
        let sum = |series: &[(String, u64)]| series.iter().map(|(_, value)| value).sum();
        let bad_lines = bad_lines.iter().filter(|(_, lines)| *lines > 0);
        let bad_files = layout.broken_files();
        let [wan4, wan6] = shared.wan.families();
        let unheard = || upstreams.iter().filter(|it| it.round_trip.is_none());
        let health = Health {
            host: self.host(),
            is_stopping: readiness == Readiness::ShuttingDown,
            is_starting: matches!(readiness, Readiness::Unready(_)) && away.is_none(),
            names: census.names,
            files: origins()
                .filter(|it| matches!(it, Origin::HostsFile(_) | Origin::TraefikFile(_)))
                .count(),
            hosts: origins()
                .filter(|it| matches!(it, Origin::Engine(_) | Origin::Member(_)))
                .count(),
            docker_away: away.map(|time| (age(since(time)), stamp(time))),
            lacks_host_address: layout.engines().any(|it| it.reasons.lacks_host_address()),
            is_alone: members.len() == 1,
            upstreams: upstreams
                .iter()
                .map(|upstream| (upstream.address.clone(), failure(upstream)))
                .collect(),
            unheard_upstreams: unheard().count(),
            has_asked_in_vain: unheard().any(|it| it.last_failure.is_some()),
            has_reload_failed: shared.at_work.has_failed(),
            bad_lines: bad_lines.cloned().collect(),
            bad_routers: sum(bad_routers),
            bad_files: bad_files.iter().map(ToString::to_string).collect(),
            bad_labels: sum(bad_labels),
            label: layout.label(),
            expired_certificates: expired.map(|(name, _)| name.clone()).collect(),
            zones: zones::all(&layout),
            unnotified: zones::unnotified(&layout),
            publishing: shared.publishers.summaries(),
            pools: self.degraded_pools(),
            kubernetes: kubernetes::troubles(&layout),
            bad_objects: kubernetes::mistakes(&layout),
            lacks_quorum: wan4.is_troubled(&wan6) || wan6.is_troubled(&wan4),
            members_away: self.absent(&members),
            name_clashes: clashes(&members),
            ..shared.traffic.health(&minute)
        };
        let docker = if away.is_some() { "away" } else { "connected" };
        let mut status = Status {
            version: version::VERSION.to_owned(),
            host: health.host.clone(),
            uptime_s: since(shared.started).as_secs(),
            ready: readiness == Readiness::Ready,
            names: census.names,
            rows: figures.rows,
            hidden: figures.hidden,
            docker: has_docker.then(|| docker.to_owned()),
            members: (!members.is_empty()).then_some(members.len()),
            members_away: (!members.is_empty()).then_some(health.members_away.len()),
            upstreams: upstreams.len(),
            upstreams_down: upstreams.iter().filter(|it| it.fails()).count(),
            cache_entries: sum(entries),
            cache_bytes: sum(octets),
            memory_bytes: memory.first().map(|(_, octets)| *octets),
            loaded: layout.loaded.map(stamp),
            ..health.judge()
        };
        Traffic::tell(&minute, span, &mut status);
        (status, census, upstreams)
    }

    /// The series of some families: see [`series`].
    pub(super) fn series<const N: usize>(&self, names: &[&str; N]) -> [Vec<(String, u64)>; N] {
        series(&self.0.metrics, names)
    }
}

/// Routers of Traefik's files that are left out.
const BAD_ROUTERS: &str = "portolan_traefik_externals_bad_routers";
