//! Reports the hosts that have failed or are absent, each with what is lost.

use portolan_replication::MemberReplicationStatus;
use portolan_state::MemberRole;

use super::ClusterTask;
use super::health::PeerConfigMismatches;
use crate::Absence;
use crate::known_hosts::{KnownHost, latest_by_name};
use crate::problems::absence::{self, AbsentMemberNames, HostLoss};
use crate::problems::{self, MemberIsolationCause, PLUGIN};
use crate::seeds::SeedLookup;

impl ClusterTask {
    pub(super) fn report_failures(
        &self,
        views: &[MemberReplicationStatus],
        mismatches: &PeerConfigMismatches,
    ) {
        let reporter = &self.health.reporter;
        let failed = latest_by_name(self.hosts.known.failed());
        reporter.retain(problems::MEMBER_FAILED, |name| failed.contains_key(name));
        for (member, host) in failed {
            let mismatch = mismatches.get(&host.address.ip());
            let problem = absence::member_failed(host, &self.loss_of(host, views), mismatch);
            reporter.raise_with(problem, |problem| {
                tracing::warn!(
                    plugin = PLUGIN,
                    member,
                    id = host.id.as_str(),
                    problem = problem.kind.code,
                    hint = problem.remedy,
                    "member failed"
                );
            });
        }
    }

    /// Reports the absent hosts that no other problem is about.
    pub(super) fn report_absences(
        &self,
        views: &[MemberReplicationStatus],
        seeds: &[SeedLookup],
        mismatches: &PeerConfigMismatches,
        isolation: Option<&MemberIsolationCause<'_>>,
    ) {
        let mut absent = latest_by_name(self.hosts.known.absent());
        absent.retain(|_, host| self.start.is_over && !host.has_failed());
        if let Some(MemberIsolationCause::MemberLeft { member, .. }) = isolation {
            absent.remove(member);
        }
        // A member that is alone for another reason does not report its seeds.
        let are_seeds_reported = isolation.is_none_or(MemberIsolationCause::concerns_seed);

        let mut found = Vec::new();
        for host in absent.into_values() {
            let is_refused = mismatches.contains_key(&host.address.ip());
            let is_reported_seed = are_seeds_reported && self.is_failing_seed(host, seeds);
            let judgment = host.absence(views);
            let problem = match judgment {
                Absence::Unexpected => absence::member_missing(host, &self.loss_of(host, views)),
                Absence::Excused => absence::member_absent(host),
                Absence::OftenOff => absence::member_off(host),
            };
            let is_excused_seed = judgment == Absence::Excused && is_reported_seed;
            found.push(problem.duplicate_if(is_refused || is_excused_seed));
        }
        for kind in [
            problems::MEMBER_MISSING,
            problems::MEMBER_ABSENT,
            problems::MEMBER_OFF,
        ] {
            let of_kind = found.extract_if(.., |problem| problem.kind == kind);
            self.health.reporter.replace(kind, of_kind);
        }
    }

    /// Returns whether a seed that leads to `host`, or that used to, cannot be joined.
    fn is_failing_seed(&self, host: &KnownHost, seeds: &[SeedLookup]) -> bool {
        seeds.iter().any(|seed| match &seed.addresses[..] {
            [] => seed.failure.is_some() && host.was_seed(),
            addresses => addresses.contains(&host.address) && self.join_error(seed).is_some(),
        })
    }

    /// Returns whether a host that is reported as missing has one of the addresses of `seed`.
    pub(super) fn is_missing_seed(
        &self,
        seed: &SeedLookup,
        views: &[MemberReplicationStatus],
    ) -> bool {
        self.hosts.known.absent().any(|host| {
            seed.addresses.contains(&host.address) && host.absence(views) == Absence::Unexpected
        })
    }

    /// Returns what the cluster lacks without an absent host.
    pub(super) fn loss_of(&self, host: &KnownHost, views: &[MemberReplicationStatus]) -> HostLoss {
        let name = host.id.name();
        let is_dns_host =
            |name| self.shared.services.requests.role(name) == Some(MemberRole::DnsHost);
        let other_dns_hosts = views
            .iter()
            .filter(|view| view.state.is_live() && is_dns_host(view.id.name()))
            .map(|view| view.id.name().to_owned());
        HostLoss {
            names: match host.served_process(views) {
                Some(view) if view.is_held => AbsentMemberNames::Held,
                Some(_) => AbsentMemberNames::Served,
                None => AbsentMemberNames::Withdrawn,
            },
            name_count: self.hosts.names.of(name).map(|names| names.count),
            other_dns_hosts: is_dns_host(name).then(|| other_dns_hosts.collect()),
        }
    }
}
